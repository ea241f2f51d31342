import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { nodeEpoch, nodeId, rangeId, shardId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { MemoryDisk, MemoryStorage } from '../storage/memory-storage.ts'
import { NODE_LIMITS } from './node-config.ts'
import { ShardHost } from './shard-host.ts'

it.each([
  ['until it serves', ['n1'], 0, 'serving'],
  ['only for a moment if it has no quorum', ['n1', 'n2'], NODE_LIMITS.holdWritesMs, 'sealing'],
])('writes wait for a new leader %s', async (_, nodes, waitMs, role) => {
  const clock = new ManualClock()
  const never = () => new Promise<never>(() => {})
  const host = new ShardHost({
    shardId: shardId(rangeId(1), 0),
    self: nodeId('n1'),
    storage: new MemoryStorage(new MemoryDisk(), queueMicrotask),
    peers: { ask: never, confirmedIndex: never },
    clock,
    log: silentLogger,
    bounds: undefined,
    rules: undefined,
    confirm: never,
    onBroken: (error) => expect.unreachable(String(error)),
  })
  const replicas = nodes.map((id) => ({ nodeId: id, address: '' }))
  host.learn(
    { token: token(1, 1), role: 'owner', leader: { nodeId: 'n1', nodeEpoch: 1n }, replicas, learners: [] } as never,
    nodeEpoch(1),
  )
  const found = host.starting?.then(() => host.view?.role)
  await clock.advance(waitMs)
  host.tick()
  expect([await found, host.starting]).toEqual([role, undefined])
})
