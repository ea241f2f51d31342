import { join } from 'node:path'
import { TLSSocket } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { LeadershipServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf, implement, isServing, serve } from '@meridian/rpc'
import type { Authorize, Call } from '@meridian/rpc'
import { tempDir } from '@meridian/testkit'
import { expect, it, vi } from 'vitest'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const call = { timeoutMs: 20_000 }

it('a server knows its callers by their certificates, and refuses before it reads the message', async () => {
  await using folder = await tempDir('callers-')
  const topology = await loadTopology(TOPOLOGY)
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await initCerts(folder.path, topology, life.nowMs)
  await issueCerts(folder.path, topology, 'us-east', life)
  for (const name of ['alice', 'bob']) await issueClient(folder.path, topology, { region: 'us-east', name }, life)
  await using opened = new AsyncDisposableStack()
  const certificate = async (path: string) =>
    opened.use(await TlsIdentity.open(join(folder.path, 'issued', path), silentLogger))

  const callers: Call['caller'][] = []
  using decode = vi.spyOn(LeadershipServiceDefinition.methods.handOverShard.requestType, 'decode')
  // Clients decode an empty message for its default values.
  const parsed = () => decode.mock.calls.filter(([bytes]) => bytes.length > 0).length
  const authorize: Authorize = (caller, permission) =>
    Promise.resolve(caller.name === 'bob' ? `bob lacks ${permission}` : caller)
  const heard = (_: unknown, { caller }: Call) => {
    callers.push(caller)
    return Promise.reject(new Error('not part of this test'))
  }
  const server = opened.use(
    await serve({
      listen: '127.0.0.1:0',
      log: silentLogger,
      tls: await certificate('us-east/us-east-s1'),
      authorize,
      services: [implement(LeadershipServiceDefinition, { handOverShard: heard })],
    }),
  )
  const as = async (path: string, { address } = server) => {
    const pool = opened.use(new ChannelPool({ tls: await certificate(path) }))
    const channel = pool.channel(address)
    const order = { operation: 'move', shardId: '', target: '' }
    return {
      handOver: () => clientOf(LeadershipServiceDefinition, channel).handOverShard(order, call),
      isServing: () => isServing(channel, call.timeoutMs),
    }
  }
  const [alice, bob, node] = [await as('clients/alice'), await as('clients/bob'), await as('us-east/us-east-n1')]
  using reads = vi.spyOn(TLSSocket.prototype, 'getPeerCertificate')
  await expect(alice.handOver()).rejects.toMatchObject({ code: 'INTERNAL' })
  const readOnce = reads.mock.calls.length
  await expect(alice.handOver()).rejects.toMatchObject({ code: 'INTERNAL' })
  expect(callers).toEqual([callers[0], { world: topology.name, region: 'us-east', role: 'client', name: 'alice' }])
  expect([reads.mock.calls.length, parsed()]).toEqual([readOnce, 2])

  await expect(bob.handOver()).rejects.toMatchObject({ code: 'FORBIDDEN', message: 'bob lacks shard:move' })
  await expect(node.handOver()).rejects.toMatchObject({
    code: 'FORBIDDEN',
    message: expect.stringContaining('node us-east-n1 may not call LeadershipService/HandOverShard'),
  })
  expect(await node.isServing()).toBe(true)

  // A node of the same machine has got the port of the server.
  const services = [implement(LeadershipServiceDefinition, { handOverShard: heard })]
  const tls = await certificate('us-east/us-east-n1')
  const misled = await as(
    'clients/alice',
    opened.use(await serve({ listen: '127.0.0.1:0', log: silentLogger, tls, services })),
  )
  expect(await misled.isServing()).toBe(true)
  await expect(misled.handOver()).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect(parsed()).toBe(2)
})
