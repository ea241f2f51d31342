import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { keyOfText, nodeEpoch, nodeId, rangeId, shardId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { TOLD_OF_ALL } from '../../test/test-trio.ts'
import { REPLICA_BOUNDS } from '../replica/bounds.ts'
import { MemoryDisk, MemoryStorage } from '../storage/memory-storage.ts'
import { CopyBudget } from './copy-budget.ts'
import { ShardHost } from './shard-host.ts'

const ID = shardId(rangeId(1), 0)

/** Node a leads a shard of 100 kB. It may send 10 kB per second to the learner b. */
async function copying(logEntriesMax: number, role = 'standby', logEntriesHeld = 32_768) {
  const clock = new ManualClock()
  const hosts = new Map<string, ShardHost>()
  const budgets = new Map(['a', 'b'].map((id) => [id, new CopyBudget(clock, { perLink: 10_000, atLeast: 500 })]))
  const open = (id: string): ShardHost =>
    new ShardHost({
      shardId: ID,
      self: nodeId(id),
      storage: new MemoryStorage(new MemoryDisk(), (flush) => queueMicrotask(flush)),
      peers: {
        ask: (to, _, request) =>
          hosts.get(to)?.[request.kind === 'append' ? 'leaderRequest' : 'replicaRequest'](nodeId(id), request) ??
          Promise.reject(new Error('down')),
        confirmedIndex: () => new Promise(() => {}),
      },
      clock,
      log: silentLogger,
      bounds: {
        ...REPLICA_BOUNDS,
        logEntriesMax,
        logEntriesHeld,
        logEntriesKept: 1,
        appendBytesMax: 2200,
        installBytesMax: 2200,
      },
      rules: TOLD_OF_ALL,
      budget: budgets.get(id) as CopyBudget,
      confirm: () => new Promise(() => {}),
      onBroken: (error) => {
        throw error
      },
    })
  const leader = open('a')
  hosts.set('a', leader).set('b', open('b'))
  const [a, b] = ['a', 'b'].map((id) => ({ nodeId: id, address: id, nodeEpoch: 1n }))
  const record = { shardId: ID, token: token(1, 1), role: 'owner', leader: a, replicas: [a], learners: [] }
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= 50) {
      await clock.advance(50)
      for (const host of hosts.values()) host.tick()
    }
    return leader.replicas[0]
  }
  /** Clients write to other shards of b, and each write takes so long. */
  const serve = async (ms: number, tookMs: number) => {
    for (let left = ms; left > 0; left -= 50) {
      await pass(50)
      budgets.get('b')?.wrote(tookMs)
    }
    return leader.replicas[0]
  }
  const write = (at: number) =>
    leader.write('s', [{ sequence: BigInt(at), key: keyOfText(`k${at}`), value: Buffer.alloc(1000) }], () => undefined)
  leader.learn(record as never, nodeEpoch(1))
  await pass(100)
  for (let at = 1; at <= 100; at += 1) await write(at)
  await serve(2000, 5)
  for (const host of hosts.values())
    host.learn({ ...record, role, learners: [b], ownerToken: record.token, ownerLeader: 'a' } as never, nodeEpoch(1))
  return { hosts, pass, serve, write }
}

it.each([
  ['its log', 1000, false],
  ['its state', 10, true],
])(
  'a leader that copies %s keeps to its budget, and tells how far the copy is',
  async (_, logEntriesMax, installing) => {
    const { hosts, pass, write } = await copying(logEntriesMax)
    const half = await pass(5000)
    expect(hosts.get('b')?.position.installing).toBe(installing)
    expect(half).toMatchObject({ nodeId: 'b', state: 'catching-up', copied: expect.closeTo(0.47, 1) })
    expect(await pass((half?.remainingMs ?? 0) - 1000)).toMatchObject({ state: 'catching-up' })
    expect(await pass(2000)).toMatchObject({ state: 'in-sync', lagEntries: 0, copied: 1, remainingMs: undefined })
    hosts.delete('b')
    await write(101)
    expect(await pass(100)).toMatchObject({ state: 'offline', remainingMs: undefined })
  },
)

it.each([
  ['its log to a node of its region gives way', 1000, 'owner', 'catching-up'],
  ['its state to a node of its region gives way', 10, 'owner', 'catching-up'],
  ['its log to a standby region does not give way', 1000, 'standby', 'in-sync'],
])('a leader that copies %s to the writes there', async (_, logEntriesMax, role, state) => {
  const { pass, serve } = await copying(logEntriesMax, role)
  expect(await serve(20_000, 10)).toMatchObject({ state })
  expect(await pass(30_000)).toMatchObject({ state: 'in-sync' })
})

it('a copy ends although its shard is written faster than the other node wants to get it', async () => {
  const { serve, write } = await copying(10, 'owner', 400)
  const states = new Set<string | undefined>()
  for (let at = 101; at <= 600; at += 1) {
    await write(at)
    states.add((await serve(200, 10))?.state)
  }
  expect([...states]).toEqual(['catching-up', 'in-sync'])
})

it('new writes do not lower the share of a state that was copied, and a part that had its turn does not wait again', async () => {
  const { hosts, serve, write } = await copying(10, 'owner')
  const before = await serve(5000, 10)
  for (let at = 101; at <= 150; at += 1) await write(at)
  expect((await serve(50, 10))?.copied).toBeGreaterThanOrEqual(before?.copied ?? Infinity)
  const request = { kind: 'state', token: token(1, 1), at: undefined, part: 0, through: 0, have: 0 } as const
  const ask = () => hosts.get('a')?.replicaRequest(nodeId('c'), request)
  hosts.delete('b')
  await Promise.all([ask(), serve(2000, 10)])
  // Without time passing, these would wait for ever.
  for (let again = 0; again < 3; again += 1) expect(await ask()).toMatchObject({ part: 0 })
})
