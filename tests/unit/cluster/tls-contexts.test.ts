import nodeTls from 'node:tls'
import { fileURLToPath } from 'node:url'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts } from '@meridian/deploy/certs'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { isServing, openChannel, serve } from '@meridian/rpc'
import { tempDir } from '@meridian/testkit'
import { expect, it, vi } from 'vitest'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))

it('the channels of a process share one TLS context', async () => {
  await using folder = await tempDir('tls-')
  const topology = await loadTopology(TOPOLOGY)
  await initCerts(folder.path, topology, Date.now())
  const issued = await issueCerts(folder.path, topology, 'us-east', { nowMs: Date.now(), lifeMs: 3_600_000 })
  const own = issued.find(({ identity }) => identity.endsWith('-s1'))?.folder ?? ''
  using tls = await TlsIdentity.open(own, silentLogger)
  await using server = await serve({ listen: '127.0.0.1:0', services: [], log: silentLogger, tls })
  using connect = vi.spyOn(nodeTls, 'connect')
  await using first = openChannel(server.address, tls)
  await using second = openChannel(server.address, tls)
  for (const channel of [first, second]) expect(await isServing(channel, 60_000)).toBe(true)
  const used = connect.mock.calls.map(([options]) => (options as nodeTls.ConnectionOptions).secureContext)
  expect([used.length, new Set(used).size]).toEqual([2, 1])
})
