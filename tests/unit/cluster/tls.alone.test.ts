import { copyFile, cp, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { loadTopology } from '@meridian/deploy'
import { addRoot, initCerts, issueCerts, retireRoot, switchRoot } from '@meridian/deploy/certs'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { ChannelPool, isServing, serve } from '@meridian/rpc'
import { tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { probe } from '../../support/listener-probe.ts'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const LOOK_EVERY_MS = 50

it('a server shows a renewed certificate to new connections, and keeps the old one while its key is missing', async () => {
  await using folder = await tempDir('tls-')
  const topology = await loadTopology(TOPOLOGY)
  await initCerts(folder.path, topology, Date.now())
  const issued = await issueCerts(folder.path, topology, 'us-east', { nowMs: Date.now(), lifeMs: 3_600_000 })
  const [own = '', next = '', other = ''] = issued.map((each) => each.folder)
  const warnings: string[] = []
  const log = { ...silentLogger, warn: (_: object, event: string) => void warnings.push(event) }
  using tls = await TlsIdentity.open(own, log, LOOK_EVERY_MS)
  await using server = await serve({ listen: '127.0.0.1:0', services: [], log: silentLogger, tls })
  const listener = {
    what: 'server',
    kind: 'grpc',
    host: '127.0.0.1',
    port: Number(server.address.split(':')[1]),
  } as const
  const shown = async () => (await probe(listener, { folder: other })).certificate
  const before = await shown()
  using caller = await TlsIdentity.open(other, silentLogger)
  await using pool = new ChannelPool({ tls: caller })
  await using stranger = new ChannelPool()
  expect(await isServing(pool.channel(server.address), 20_000)).toBe(true)
  expect(await isServing(stranger.channel(server.address), 500)).toBe(false)

  await copyFile(join(next, 'tls.crt'), join(own, 'tls.crt'))
  await waitFor('a warning', () => warnings.length > 0)
  expect(await shown()).toBe(before)
  await copyFile(join(next, 'tls.key'), join(own, 'tls.key'))
  await waitFor('the new certificate', async () => (await shown()) !== before)
  expect(await isServing(pool.channel(server.address), 20_000)).toBe(true)
})

it('a retired root ends the connections that it has admitted, and the others connect again', async () => {
  await using folder = await tempDir('tls-')
  await using copy = await tempDir('stolen-')
  const topology = await loadTopology(TOPOLOGY)
  await initCerts(folder.path, topology, Date.now())
  const issued = await issueCerts(folder.path, topology, 'us-east', { nowMs: Date.now(), lifeMs: 3_600_000 })
  const [own = '', other = ''] = issued.map((each) => each.folder)
  await cp(other, copy.path, { recursive: true })
  using tls = await TlsIdentity.open(own, silentLogger, LOOK_EVERY_MS)
  using honest = await TlsIdentity.open(other, silentLogger, LOOK_EVERY_MS)
  using stolen = await TlsIdentity.open(copy.path, silentLogger)
  await using server = await serve({ listen: '127.0.0.1:0', services: [], log: silentLogger, tls })
  await using pool = new ChannelPool({ tls: honest })
  await using thief = new ChannelPool({ tls: stolen })
  for (const each of [pool, thief]) expect(await isServing(each.channel(server.address), 20_000)).toBe(true)

  await addRoot(folder.path, Date.now())
  await switchRoot(folder.path, Date.now())
  await waitFor('the new certificate', async () => tls.pems.cert.equals(await readFile(join(own, 'tls.crt'))))
  expect(await isServing(thief.channel(server.address), 20_000)).toBe(true)
  await retireRoot(folder.path)
  await waitFor('the end of the thief', async () => !(await isServing(thief.channel(server.address), 5000)))
  await waitFor('the others', () => isServing(pool.channel(server.address), 5000))
})
