import { isDeepStrictEqual } from 'node:util'
import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { RouteMap } from '@meridian/router'
import {
  encodeNode,
  encodePage,
  epoch,
  generation,
  MeridianError,
  nodeEpoch,
  nodeId,
  nodeKey,
  pageKey,
  rangeId,
  regionId,
  shardId,
  zoneId,
} from '@meridian/topology'
import type { Page, RangeDescriptor, ShardId } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { describe, expect, it } from 'vitest'
import { placesIn, RangeLoads } from './range-loads.ts'
import type { LogPosition, RangePlaces } from './range-loads.ts'

const US = regionId('us')
const EU = regionId('eu')

/** One shard, led at `us-1`, copied at three addresses of `eu`. */
const places = (of: RangeDescriptor, change: Partial<RangePlaces> = {}): RangePlaces => ({
  generation: of.generation,
  shards: [{ shardId: shardId(of.rangeId, 0), leader: 'us-1', standbys: new Map([[EU, ['eu-1', 'eu-2', 'eu-3']]]) }],
  ...change,
})

function loads(ranges: readonly RangeDescriptor[], placesOf = (of: RangeDescriptor) => places(of)) {
  let shown: readonly RangeDescriptor[] = []
  const clock = new ManualClock()
  const indexes = new Map<string, bigint>()
  const silent = new Set<string>()
  const installing = new Set<string>()
  const questions: { address: string; shards: readonly ShardId[] }[] = []
  const heard = new RangeLoads({
    ranges: () => (shown = isDeepStrictEqual(shown, ranges) ? shown : [...ranges]),
    places: placesOf,
    ask: (address, shards) => {
      questions.push({ address, shards })
      if (silent.has(address)) return Promise.reject(new MeridianError('UNAVAILABLE', 'nobody there'))
      const index = indexes.get(address) ?? 0n
      return Promise.resolve(
        shards.map((shard): LogPosition => ({
          shardId: shard,
          lastIndex: index,
          commitIndex: index,
          installing: installing.has(address),
        })),
      )
    },
    clock,
    log: silentLogger,
  })
  const round = (at: Readonly<Record<string, bigint>>): Promise<void> => {
    for (const [address, index] of Object.entries(at)) indexes.set(address, index)
    return heard.round(AbortSignal.timeout(5000))
  }
  return { heard, round, clock, silent, installing, questions }
}

describe('the load of a range', () => {
  it('is the commit rate of its leaders, and the entries that a quorum of a standby lacks', async () => {
    const { heard, round, clock } = loads([rangeSample(1)])
    expect(heard.load(rangeId(1))).toBeUndefined()
    await round({ 'us-1': 1000n, 'eu-1': 1000n, 'eu-2': 940n, 'eu-3': 0n })
    expect(heard.load(rangeId(1))).toMatchObject({ writesPerS: 0, lagEntries: new Map([[EU, 60n]]) })
    await clock.advance(5000)
    await round({ 'us-1': 2000n })
    expect(heard.load(rangeId(1))).toMatchObject({ writesPerS: 200, lagEntries: new Map([[EU, 1060n]]) })
  })

  it('is measured again under a new generation, and the old rate is kept until then', async () => {
    const of = rangeSample(1)
    let now = of
    const { heard, round, clock } = loads([of], () => places(now))
    await round({ 'us-1': 0n })
    await clock.advance(1000)
    await round({ 'us-1': 50n })
    now = rangeSample(1, { generation: generation(5) })
    await clock.advance(1000)
    await round({ 'us-1': 9000n })
    expect(heard.load(rangeId(1))?.writesPerS).toBe(50)
  })

  it('lacks the lag if too few standby nodes answer, and is unknown if the leader is silent or the answer is old', async () => {
    const { heard, round, clock, silent } = loads([rangeSample(1)])
    silent.add('eu-1').add('eu-2')
    await round({ 'us-1': 10n, 'eu-3': 10n })
    expect(heard.load(rangeId(1))?.lagEntries).toEqual(new Map())
    await clock.advance(121_000)
    expect(heard.load(rangeId(1))).toBeUndefined()
    silent.add('us-1')
    await round({})
    expect(heard.load(rangeId(1))).toBeUndefined()
  })

  it('is requested for a limited number of shards at a time, and deleted together with the range', async () => {
    const ranges = [1, 2, 3].map((id) => rangeSample(id))
    const wide = (of: RangeDescriptor): RangePlaces => ({
      generation: of.generation,
      shards: Array.from({ length: 1024 }, (_, at) => ({
        shardId: shardId(of.rangeId, at),
        leader: 'us-1',
        standbys: new Map(),
      })),
    })
    const { heard, round, questions } = loads(ranges, wide)
    const known = () => ranges.map(({ rangeId: id }) => heard.load(id) !== undefined)
    await round({ 'us-1': 1n })
    expect(known()).toEqual([true, true, false])
    expect(questions.map(({ shards }) => shards.length)).toEqual([512, 512, 512, 512])
    await round({})
    expect(known()).toEqual([true, true, true])
    ranges.length = 1
    await round({})
    expect(heard.load(rangeId(2))).toBeUndefined()
  })

  it('is measured in turns, between which the server can renew its leases', async () => {
    const ranges = Array.from({ length: 2000 }, (_, at) => rangeSample(at + 1))
    let looked = 0
    const { heard, round } = loads(ranges, (range) => (looked++, places(range)))
    const work = () => looked + ranges.filter(({ rangeId: id }) => heard.load(id) !== undefined).length
    const seen = [0]
    let next
    const look = () => {
      seen.push(work())
      next = setImmediate(look)
    }
    next = setImmediate(look)
    await round({})
    clearImmediate(next)
    seen.push(work())
    expect(seen.at(-1)).toBe(2 * ranges.length)
    expect(Math.max(...seen.slice(1).map((each, at) => each - seen[at]))).toBeLessThanOrEqual(512)
  })

  it('is unknown for a vacant range and for a range without a known page', async () => {
    const { heard, round, questions } = loads(
      [rangeSample(1, { status: 'vacant' }), rangeSample(2)],
      () => undefined as never,
    )
    await round({ 'us-1': 1n })
    expect(questions).toEqual([])
    expect(heard.load(rangeId(1))).toBeUndefined()
  })
})

describe('the copy of a standby region', () => {
  const range = rangeSample(1, { owner: US, standbys: [EU] })

  it.each<[string, Record<string, bigint>, string[], boolean]>([
    ['a majority has no log', { 'eu-1': 90n }, [], true],
    ['a majority fetches a state', { 'eu-1': 90n, 'eu-2': 90n, 'eu-3': 90n }, ['eu-2', 'eu-3'], true],
    ['one replica has no log', { 'eu-1': 90n, 'eu-2': 90n }, [], false],
  ])('is judged without the owner: %s', async (_, indexes, fetching, isUnfinished) => {
    const { heard, round, silent, installing } = loads([range])
    silent.add('us-1')
    for (const address of fetching) installing.add(address)
    await round(indexes)
    expect(heard.isUnfinished(range.rangeId, EU)).toBe(isUnfinished)
  })

  it('is finished once it has caught up, and stays so if it lags or does not answer', async () => {
    const { heard, round, silent } = loads([range])
    const isUnfinishedAt = async (leader: bigint, copy: bigint): Promise<boolean> => {
      await round({ 'us-1': leader, 'eu-1': copy, 'eu-2': copy })
      return heard.isUnfinished(range.rangeId, EU)
    }
    expect(await isUnfinishedAt(900n, 0n)).toBe(true)
    expect(await isUnfinishedAt(950n, 300n)).toBe(true)
    expect(await isUnfinishedAt(1000n, 990n)).toBe(false)
    expect(await isUnfinishedAt(9000n, 990n)).toBe(false)
    silent.add('eu-1').add('eu-2')
    expect(await isUnfinishedAt(9000n, 0n)).toBe(false)
    expect(heard.isUnfinished(range.rangeId, regionId('added'))).toBe(true)
  })
})

describe('the places of a range', () => {
  const page = (of: RangeDescriptor, role: Page['role'], nodes: readonly string[], gen = 4): Page => {
    const shard = { shardId: shardId(of.rangeId, 0), start: of.start, epoch: epoch(1), replicas: nodes.map(nodeId) }
    const leader = { status: 'assigned' as const, leader: nodeId(nodes[0] ?? ''), leaderNodeEpoch: nodeEpoch(1) }
    return {
      rangeId: of.rangeId,
      keyspace: of.keyspace,
      role,
      generation: generation(gen),
      freeze: undefined,
      start: of.start,
      end: of.end,
      nextOrdinal: 1,
      shards: [role === 'owner' ? { ...shard, ...leader } : { ...shard, status: 'leaderless' }],
    }
  }

  it('are read from pages of its generation and from known nodes', () => {
    const map = new RouteMap()
    const of = rangeSample(1)
    for (const [region, id] of [
      [US, 'us-n1'],
      [EU, 'eu-n1'],
    ] as const) {
      const node = {
        nodeId: nodeId(id),
        region,
        zone: zoneId('a'),
        address: `${id}.test:1`,
        capacity: 1,
        nodeEpoch: nodeEpoch(1),
        status: 'up' as const,
        duty: 'serving' as const,
      }
      map.region(region).put(nodeKey(node.nodeId), encodeNode(node))
    }
    const placesOf = placesIn((region) => ({
      page: (id) => map.region(region).pages.get(id),
      addressOf: (node) => map.region(region).nodes.get(node)?.address,
    }))
    expect(placesOf(of)).toBeUndefined()
    map.region(US).put(pageKey(of.rangeId), encodePage(page(of, 'owner', ['us-n1', 'us-n2'])))
    map.region(EU).put(pageKey(of.rangeId), encodePage(page(of, 'standby', ['eu-n1', 'eu-n2'])))
    expect(placesOf(of)).toEqual({
      generation: 4n,
      shards: [{ shardId: '1.0', leader: 'us-n1.test:1', standbys: new Map([[EU, ['eu-n1.test:1', undefined]]]) }],
    })
    map.region(EU).put(pageKey(of.rangeId), encodePage(page(of, 'standby', ['eu-n1'], 3)))
    expect(placesOf(of)?.shards[0]?.standbys).toEqual(new Map())
    expect(placesOf({ ...of, generation: generation(5) })).toBeUndefined()
  })
})

it.each([
  ['fit into one round', 4, 3],
  ['need several rounds', 8, 1],
])('100 nodes whose ranges %s (%i ranges) are asked %i times within 11 s', async (_, count, rounds) => {
  const ranges = Array.from({ length: count }, (_each, at) => rangeSample(at + 1, { standbys: [] }))
  const { heard, clock, questions } = loads(ranges, (of) => ({
    generation: of.generation,
    shards: Array.from({ length: 512 }, (_each, at) => ({
      shardId: shardId(of.rangeId, at),
      leader: `us-${at % 100}`,
      standbys: new Map(),
    })),
  }))
  const stop = new AbortController()
  const running = heard.run(stop.signal)
  for (let second = 0; second < 11; second += 1) await clock.advance(1000)
  expect(questions).toHaveLength(100 * rounds)
  stop.abort()
  await running
})
