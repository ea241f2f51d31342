import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { EMPTY_KEY, keyspaceName, nodeEpoch, nodeId, rangeId, regionId, shardId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { MemoryDisk, MemoryStorage } from '../storage/memory-storage.ts'
import { ShardHost } from './shard-host.ts'

it('of the appends that wait for the next token, only that of its leader is stored', async () => {
  const [id, next] = [shardId(rangeId(1), 0), token(1, 2)]
  const host = new ShardHost({
    shardId: id,
    self: nodeId('n1'),
    storage: new MemoryStorage(new MemoryDisk(), (flush) => queueMicrotask(flush)),
    peers: { ask: () => new Promise(() => {}), confirmedIndex: () => new Promise(() => {}) },
    clock: new ManualClock(),
    log: silentLogger,
    bounds: undefined,
    rules: undefined,
    confirm: () => new Promise(() => {}),
    onBroken: (error) => {
      throw error
    },
  })
  const append = (from: string, ...indexes: number[]) =>
    host.leaderRequest(from, {
      kind: 'append',
      token: next,
      previous: { index: 0, token: token(0, 0) },
      entries: indexes.map((index) => ({ index, token: next, session: '', items: [] })),
      commitIndex: 0,
      install: false,
    })
  const [forged, real] = [append('n3', 1, 2), append('n2', 1)]
  host.learn(
    {
      shardId: id,
      rangeId: rangeId(1),
      keyspace: keyspaceName('k'),
      start: EMPTY_KEY,
      end: EMPTY_KEY,
      token: next,
      region: regionId('eu'),
      leader: { nodeId: nodeId('n2'), address: '', nodeEpoch: nodeEpoch(1) },
      replicas: ['n1', 'n2', 'n3'].map((name) => ({ nodeId: nodeId(name), address: '' })),
      prior: undefined,
      role: 'owner',
      freeze: undefined,
      learners: [],
    },
    nodeEpoch(1),
  )
  await expect(forged).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(await real).toMatchObject({ matched: true })
  expect(host.status.lastIndex).toBe(1)
})
