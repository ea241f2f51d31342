import { LoopScope, silentLogger as log } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { coordinate } from '@meridian/store'
import { MemoryCluster } from '@meridian/store/memory'
import {
  encodeRange,
  keyOfBytes,
  nodeId,
  operationId,
  poolName,
  rangeId,
  rangeKey,
  shardId,
  shardIdParts,
  token,
} from '@meridian/topology'
import type { Key, RangeDescriptor, ShardId } from '@meridian/topology'
import { describe, expect, it, vi } from 'vitest'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'
import { registerRegion } from '../region-lease/region-registry.ts'
import { FROZEN_MAX } from './freeze-pace.ts'
import { BATCH } from './move-pace.ts'
import { TransferDriver } from './transfer-driver.ts'
import type { TransferPorts } from './transfer-driver.ts'
import { Transfers } from './transfer-requests.ts'

const keyOf = (at: number): Key => keyOfBytes(Buffer.from(at === 0 ? '' : String(at).padStart(5, '0')))

/** Ranges of a pool that share one stream. Its marks count milliseconds. */
async function tenantsWorld(count: number) {
  const clock = new ManualClock()
  const stack = new AsyncDisposableStack()
  const server = stack.use(await openGlobalServer(new MemoryCluster({ clock }), 'a', undefined, { clock }))
  const { store, view, service: ownership, signal } = server
  for (const region of [EAST, WEST]) await registerRegion(store, { region, displayName: region, servers: [] })
  const create = { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [WEST] } as const
  const [whole] = (await ownership.mutate(nextOperation(), create, signal)).ranges as [RangeDescriptor]
  for (let at = 0; at < count; at++) {
    const keys = { start: keyOf(at), end: keyOf((at + 1) % count) }
    const value = encodeRange({ ...whole, ...keys, rangeId: rangeId(at + 1), status: 'active', pool: poolName('pg') })
    await store.txn({ guards: [], operations: [{ kind: 'put', key: rangeKey(CITIES, keys.start), value }] })
  }
  await ownership.catchUp(signal)
  const stream = {
    appliedMs: (): number => clock.nowMs(),
    writingSinceMs: Infinity,
    questions: 0,
    drainMs: 0,
    answerMs: 50,
    hasPages: true,
  }
  const freezes = new Map<string, { fromMs: number; toMs?: number }>()
  let mostFrozen = 0
  view.subscribe(() => {
    const frozen = view.ranges.list().flatMap(({ freezeId }): string[] => (freezeId ? [freezeId] : []))
    mostFrozen = Math.max(mostFrozen, frozen.length)
    for (const id of frozen) if (!freezes.has(id)) freezes.set(id, { fromMs: clock.nowMs() })
    for (const [id, freeze] of freezes) if (!frozen.includes(id)) freeze.toMs ??= clock.nowMs()
  })
  const answer = async <T>(shards: readonly ShardId[], late: AbortSignal, of: (id: ShardId) => T[]): Promise<T[]> => {
    stream.questions++
    await clock.sleep(stream.answerMs, late)
    return shards.flatMap(of)
  }
  const ports: TransferPorts = {
    subscribe: () => () => {},
    page: (id, region) => {
      if (!stream.hasPages) return undefined
      const { owner, generation, freezeId } = view.range(id) as RangeDescriptor
      const leader = { nodeId: nodeId(region), address: '' }
      const shards = [{ shardId: shardId(id, 0), leader, replicas: [leader] }]
      return { role: owner === region ? 'owner' : 'standby', generation, frozenFor: freezeId, shards }
    },
    askBarriers: (_, freeze, shards, late) =>
      answer(shards, late, (id) => {
        if (view.range(shardIdParts(id).range)?.freezeId !== freeze) return []
        if (clock.nowMs() < (freezes.get(freeze)?.fromMs ?? 0) + stream.drainMs) return []
        return [{ shardId: id, token: token(1, 1), index: BigInt((freezes.get(freeze)?.fromMs ?? 0) + 30) }]
      }),
    askPositions: (node, shards, late) =>
      answer(shards, late, (id) => {
        const [nowMs, index] = [clock.nowMs(), BigInt(stream.appliedMs())]
        const own =
          node.nodeId === nodeId(EAST)
            ? { writingMs: nowMs - stream.writingSinceMs }
            : { behindMs: nowMs - stream.appliedMs() }
        return [
          { shardId: id, lastIndex: index, commitIndex: index, lastToken: token(1, 1), installing: false, ...own },
        ]
      }),
  }
  const means = { store, view, ownership, clock, log, wallMs: () => clock.nowMs() }
  const newDriver = () => new TransferDriver({ ...means, ports, objection: () => undefined })
  const driver = newDriver()
  const candidate = { role: 'driver', value: 'a', ttlMs: 5000, clock, log, random: () => 0.5 }
  stack
    .use(new LoopScope(log))
    .start('driver', (ended) =>
      coordinate(store, { ...candidate, signal: ended }, [(...leading) => driver.run(...leading)]),
    )
  const transfers = new Transfers(means)
  const pass = async (ms: number, isDone = (): boolean => false): Promise<void> => {
    for (let at = 0; at < ms && !isDone(); at += 25) await clock.advance(25)
  }
  return {
    view,
    newDriver,
    clock,
    stream,
    pass,
    commits: vi.spyOn(store, 'txn').mock.calls,
    mostFrozen: () => mostFrozen,
    pausesMs: () => [...freezes.values()].map(({ fromMs, toMs = Infinity }) => toMs - fromMs),
    entry: () => transfers.get(operationId('move-0')),
    begin: (at: number, id = `move-${at}`) =>
      transfers.begin(
        { operation: operationId(id), keyspace: CITIES, key: keyOf(at), target: WEST, reason: 'test' },
        signal,
      ),
    end: (ms: number) => pass(ms, () => transfers.list(false).length === 0),
    /** The stream stands still from the next freeze on. */
    async stall(): Promise<void> {
      await pass(60_000, () => view.ranges.list()[0]?.status === 'frozen')
      const atMs = clock.nowMs()
      stream.appliedMs = () => atMs
    },
    flow: () => void (stream.appliedMs = () => clock.nowMs()),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}

describe('many transfers', () => {
  it('share their commits and questions, and freeze in turns', async () => {
    await using w = await tenantsWorld(1000)
    await Promise.all(Array.from({ length: 1000 }, (_, at) => w.begin(at)))
    await w.end(4000)
    expect([...w.view.journal.values()].filter(({ phase }) => phase === 'done')).toHaveLength(1000)
    expect(w.view.ranges.list().filter(({ owner }) => owner !== WEST)).toEqual([])
    expect(w.commits.length).toBeLessThan(200)
    expect(w.stream.questions).toBeLessThan(150)
    expect(w.mostFrozen()).toBe(FROZEN_MAX)
    expect(Math.max(...w.pausesMs())).toBeLessThanOrEqual(150)
  }, 60_000)

  it('learn from each other that freezes are slow here', async () => {
    await using w = await tenantsWorld(300)
    w.stream.drainMs = 2000
    await Promise.all(Array.from({ length: 300 }, (_, at) => w.begin(at)))
    await w.end(20_000)
    expect(w.view.ranges.list().filter(({ owner }) => owner !== WEST)).toHaveLength(0)
    expect(w.pausesMs().filter((ms) => ms < 2000).length).toBeLessThanOrEqual(4)
  }, 60_000)

  it('freeze in smaller batches when the nodes answer late, and still end', async () => {
    await using w = await tenantsWorld(120)
    w.stream.writingSinceMs = w.clock.nowMs() - 60_000
    await Promise.all(Array.from({ length: 120 }, (_, at) => w.begin(at)))
    await w.pass(1000)
    w.stream.answerMs = 700
    await w.pass(6000)
    w.stream.writingSinceMs = Infinity
    await w.end(60_000)
    expect(w.view.ranges.list().filter(({ owner }) => owner !== WEST)).toEqual([])
    expect(w.mostFrozen()).toBeLessThanOrEqual(60)
  })

  it('commit a limited number of steps at a time', async () => {
    await using w = await tenantsWorld(150)
    w.stream.hasPages = false
    await Promise.all(Array.from({ length: 150 }, (_, at) => w.begin(at)))
    vi.spyOn(w.view.mirror, 'waitFor').mockImplementation((_, signal) => w.clock.sleep(1000, signal))
    w.stream.hasPages = true
    await w.pass(500)
    expect([...w.view.journal.values()].filter(({ phase }) => phase !== 'prepare')).toHaveLength(BATCH.most)
  })

  it('are left to the elected server by the others', async () => {
    const counts = []
    for (const isAssisted of [false, true]) {
      await using w = await tenantsWorld(70)
      await using scope = new LoopScope(log)
      w.stream.writingSinceMs = w.clock.nowMs() - 60_000
      await Promise.all(Array.from({ length: 70 }, (_, at) => w.begin(at)))
      await w.pass(500)
      if (isAssisted) scope.start('assistant', (signal) => w.newDriver().commitFrom(WEST, signal))
      await w.pass(500)
      counts.push(w.stream.questions)
    }
    expect(counts[1]).toBe(counts[0])
  })

  it('are refused one by one', async () => {
    await using w = await tenantsWorld(20)
    const begun = Array.from({ length: 20 }, (_, at) => (at === 10 ? w.begin(3, 'twice') : w.begin(at)))
    const refused = (await Promise.allSettled(begun)).filter(({ status }) => status === 'rejected')
    expect(refused).toMatchObject([{ reason: { code: 'RANGE_BUSY' } }])
    expect(w.view.journal.size).toBe(19)
  })
})

describe('a large transaction', () => {
  it('before the barrier thaws the range; the same transfer goes on after it', async () => {
    await using w = await tenantsWorld(1)
    await w.begin(0)
    await w.stall()
    await w.pass(45_000)
    expect(w.entry()).toMatchObject({ phase: 'follow', thaws: 1 })
    w.flow()
    // The target now holds the first barrier, which lacks the writes since the thaw.
    await w.stall()
    await w.pass(3000)
    expect(w.view.ranges.list()).toMatchObject([{ owner: EAST, status: 'moving' }])
    w.flow()
    await w.end(5000)
    expect(w.entry()).toMatchObject({ phase: 'done', thaws: 2 })
    expect(Math.max(...w.pausesMs())).toBeLessThan(1000)
  })

  it('in every freeze ends the transfer at last', async () => {
    await using w = await tenantsWorld(1)
    await w.begin(0)
    for (let round = 0; round < 12 && w.entry()?.phase !== 'aborted'; round++) {
      await w.stall()
      await w.pass(11_000, () => w.entry()?.phase !== 'freeze')
      w.flow()
    }
    expect(w.entry()).toMatchObject({ phase: 'aborted', abortCause: 'late' })
  })

  it('that is open in the range puts the freeze off', async () => {
    await using w = await tenantsWorld(1)
    w.stream.writingSinceMs = w.clock.nowMs() - 1000
    await w.begin(0)
    await w.pass(45_000)
    expect(w.entry()?.note).toContain('for a long transaction in us-east')
    expect(w.pausesMs()).toEqual([])
    w.stream.writingSinceMs = Infinity
    await w.end(1000)
    expect(w.entry()?.phase).toBe('done')
  })
})
