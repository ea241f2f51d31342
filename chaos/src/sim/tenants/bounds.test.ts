import { isRunning } from '@meridian/global'
import type { ShardPosition, ShardRecord } from '@meridian/protocol'
import { EMPTY_KEY, isMeridianError, keyOfBytes, keyOfText, KEY_BYTES_MAX, rangesOverlap } from '@meridian/topology'
import type { Key, KeyRange, OperationId } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { KEYSPACE as keyspace } from '../cluster/plan.ts'
import { tenant, TenantWorld } from './tenant-world.ts'

vi.setConfig({ testTimeout: 300_000 })

const keysOf = ({ start, end }: ShardRecord): KeyRange => ({ start: keyOfBytes(start), end: keyOfBytes(end) })
const startsOf = (world: TenantWorld): number[] => world.ranges.map(({ start }) => Number(start))

/** Until every node has so many shards, and all of them can be written. */
const served = (world: TenantWorld, count: number): Promise<void> =>
  world.until(
    `${count} shards`,
    () =>
      world.nodes.every(({ shards }) => shards.size === count) &&
      world.nodes.flatMap((node) => node.writable()).length === count,
  )

async function cutAt(world: TenantWorld, ...ids: number[]): Promise<OperationId> {
  const job = world.operation()
  await world.finish(world.cut(job, ids.map(tenant)))
  return job
}

async function move(world: TenantWorld, id: number, to: number): Promise<void> {
  await world.finish(world.beginMove(tenant(id), to))
  await world.until('the move', () =>
    world.ranges.some(({ start, owner }) => start === tenant(id) && owner === world.region(to)),
  )
}

test('a tenant that moves back leaves no trace, and the shards of the opening stay', async () => {
  const world = await new TenantWorld(1).open([tenant(100)])
  const job = await cutAt(world, 43, 42, 42)
  await move(world, 42, 1)
  await world.finish(world.end(job))
  await world.pass(10_000)
  expect(startsOf(world)).toEqual([0, 42, 43])
  await move(world, 42, 0)
  await served(world, 2)
  expect(world.ranges).toMatchObject([{ shards: [{ start: EMPTY_KEY }, { start: tenant(100), shardId: '1.1' }] }])
})

test('a bound stays while any job needs it, and that of a person until a person merges', async () => {
  const world = await new TenantWorld(2).open()
  const [first, second] = [await cutAt(world, 1, 2, 7, 8), await cutAt(world, 2, 3)]
  await world.finish(world.mutate({ kind: 'split', keyspace, at: [EMPTY_KEY, tenant(7), tenant(9)] }))
  await world.finish(world.end(first))
  await world.pass(10_000)
  expect(startsOf(world)).toEqual([0, 2, 3, 7, 9])
  await world.finish(world.end(second))
  await world.pass(10_000)
  expect(startsOf(world)).toEqual([0, 7, 9])
  await world.finish(world.mutate({ kind: 'merge', keyspace, at: tenant(7) }))
  for (const id of [7, 9]) {
    const { parts, shardId } = await world.finish(world.server(0).merger.mergeAt(keyspace, tenant(id), world.signal))
    expect(new Set([...parts, shardId]).size).toBe(3)
  }
  await served(world, 1)
})

test.each<[string, Partial<ShardPosition>]>([
  ['is not finished', { installing: true }],
  ['has stopped', { obstacle: 'a bad row' }],
  ['has not caught up with the last takeover', { lastToken: { generation: 0n, epoch: 1n } }],
])('nothing merges with a shard whose copy %s', async (why, trouble) => {
  const world = await new TenantWorld(3).open()
  let isTroubled = true
  for (const node of world.nodes.slice(2))
    node.trouble = (shard) => (isTroubled && keysOf(shard).start === tenant(2) ? trouble : {})
  await world.finish(world.end(await cutAt(world, 1, 2, 3, 4)))
  await served(world, 3)
  await expect(world.finish(world.server(0).merger.mergeAt(keyspace, tenant(2), world.signal))).rejects.toThrow(why)
  expect(startsOf(world)).toEqual([0, 2, 3])
  isTroubled = false
  await served(world, 1)
})

test('500 cuts give each key at most two new tokens, a repetition none, and a region that was away catches up', async () => {
  const world = await new TenantWorld(4).open()
  const ids = Array.from({ length: 500 }, (_, at) => at + 1)
  world.kill(1)
  const job = await cutAt(world, ...ids)
  const { ranges } = world
  expect(startsOf(world)).toEqual([0, ...ids])
  expect(ranges.filter(({ generation }) => generation > 3n)).toEqual([])
  expect(new Set(ranges.map(({ operation }) => operation)).size).toBe(5)
  await world.finish(world.cut(job, ids.map(tenant)))
  expect(world.ranges).toBe(ranges)
  world.start(1)
  await served(world, 501)
  await world.finish(world.end(job))
  await served(world, 1)
  expect(world.sim.failures).toEqual([])
})

test('many cuts wait for an owner that has not opened the ranges of the last commit', async () => {
  const world = await new TenantWorld(6).open()
  world.nodes[0].trouble = () => ({ role: 'none' })
  const keys = Array.from({ length: 120 }, (_, at) => tenant(at + 1))
  const cutting = world.cut(world.operation(), keys)
  await world.pass(3000)
  expect(world.ranges).toHaveLength(2)
  world.nodes[0].trouble = () => ({})
  await world.finish(cutting)
  expect(world.ranges).toHaveLength(121)
})

test('ranges with the longest keys are cut, taken over and merged', async () => {
  const world = await new TenantWorld(5).open()
  const job = world.operation()
  await world.finish(
    world.cut(
      job,
      Array.from({ length: 120 }, (_, at) => keyOfText(String(at).padStart(KEY_BYTES_MAX, '0'))),
    ),
  )
  world.kill(0)
  await world.until('the takeover', () => world.nodes[1]?.writable().length === 121)
  world.start(0)
  await world.finish(world.end(job))
  await served(world, 1)
})

test.each([11, 12, 13])(
  'seed %i: cuts and merges beside moves and lost regions keep T1, T2, T6 and T16, and one writer',
  async (seed) => {
    const world = await new TenantWorld(seed).open()
    const random = world.sim.random('jobs')
    const broken = new Set<string>()
    const needed = new Map<OperationId, readonly Key[]>()
    const seen = { cuts: 0, merges: 0, takeovers: 0 }
    const named = new Map<string, string>()
    for (const node of world.nodes)
      node.onShard = (shard) => {
        const keys = JSON.stringify(keysOf(shard))
        if ((named.get(shard.shardId) ?? keys) !== keys) broken.add(`T6: shard ${shard.shardId} has other keys`)
        named.set(shard.shardId, keys)
      }
    const { globalView, clock } = world.server()
    let before = world.ranges
    globalView.subscribe(() => {
      const { ranges } = world
      if (globalView.ranges.violation() !== undefined) broken.add('T1')
      for (const range of ranges.filter((each) => !before.includes(each))) {
        if (range.operation.startsWith('takeover')) seen.takeovers += 1
        for (const old of before.filter((each) => rangesOverlap(each, range))) {
          const isSame = old.start === range.start && old.end === range.end && old.owner === range.owner
          if (range.generation < old.generation + (isSame ? 0n : 1n)) broken.add(`T2: range ${range.rangeId}`)
        }
      }
      for (const key of [...needed.values()].flat())
        if (!ranges.some(({ start }) => start === key)) broken.add(`T16: ${key}`)
      if (ranges.length !== before.length) seen[ranges.length > before.length ? 'cuts' : 'merges'] += 1
      before = ranges
    })
    const refused = (error: unknown): void => {
      if (!isMeridianError(error)) throw error
    }
    const endMs = world.sim.nowMs + 70_000
    const work = async (): Promise<void> => {
      while (world.sim.nowMs < endMs) {
        const [job, id] = [world.operation(), 1 + random.int(12)]
        const keys = [tenant(id), tenant(id + 1)]
        await world.cut(job, keys).then(() => needed.set(job, keys), refused)
        if (random.chance(0.3)) await world.beginMove(tenant(id), random.int(2)).catch(refused)
        await clock.sleep(random.between(0, 3000))
        needed.delete(job)
        await world.end(job).catch(refused)
      }
    }
    const lostMs = random.between(5000, 20_000)
    world.sim.scheduler.after(lostMs, 'loss', () => world.kill(0))
    world.sim.scheduler.after(lostMs + 25_000, 'return', () => world.start(0))
    const workers = Promise.all([work(), work(), work()])
    await world.until('the end', () => {
      const [a = [], b = []] = world.nodes.map((node) => node.writable().map(keysOf))
      if (a.some((one) => b.some((other) => rangesOverlap(one, other)))) broken.add('two regions write one key')
      return world.sim.nowMs > endMs
    })
    await world.finish(workers)
    for (const job of globalView.jobs.values().filter(isRunning)) await world.finish(world.end(job.operation))
    await world.pass(20_000)
    await served(world, world.ranges.length)
    expect([...broken, ...world.sim.failures]).toEqual([])
    const placements = world.ranges.map(({ owner, standbys, returnTo = owner }) => [owner, standbys, returnTo].join())
    expect(placements.filter((placement, at) => placement === placements[at - 1])).toEqual([])
    expect(Math.min(...Object.values(seen))).toBeGreaterThan(0)
  },
)
