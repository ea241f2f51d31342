import {
  EMPTY_KEY,
  encodeNode,
  encodePage,
  encodeRange,
  encodeRegion,
  epoch,
  generation,
  keyOfText,
  keyspaceName,
  memberKey,
  nodeEpoch,
  nodeId,
  nodeKey,
  pageKey,
  rangeContains,
  rangeKey,
  regionId,
  shardId,
  zoneId,
} from '@meridian/topology'
import type { Key, Page, RangeDescriptor } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { RouteMap } from './map.ts'
import { RouteChanges } from './route-changes.ts'
import type { IntervalRoute } from './route-changes.ts'
import type { RouteResult } from './route.ts'

const CITIES = keyspaceName('cities')
const REGIONS = ['us', 'eu'].map(regionId)
const NODES = ['n1', 'n2'].map(nodeId)
const KEYS = ['', 'a', 'g', 'm', 's', 'z'].map(keyOfText)
const STARTS = ['', 'g', 'm', 's'].map(keyOfText)

/** A small world whose ranges and shards change at random, as both tiers would change them. */
class World {
  readonly map = new RouteMap()
  #generation = 1
  #epoch = 1
  #ranges: RangeDescriptor[] = []

  constructor() {
    for (const region of REGIONS) {
      const value = encodeRegion({ region, displayName: region, servers: [] })
      this.map.global.apply([{ key: memberKey(region), value }])
      for (const id of NODES) this.address(region, id, 0)
    }
  }

  address(region: (typeof REGIONS)[number], id: (typeof NODES)[number], port: number): void {
    const life = { nodeEpoch: nodeEpoch(1), status: 'up', duty: 'serving' } as const
    const value = encodeNode({
      nodeId: id,
      region,
      zone: zoneId('a'),
      address: `h:${7000 + port}`,
      capacity: 1,
      ...life,
    })
    this.map.region(region).put(nodeKey(id), value)
  }

  /** New ranges with these starts, as splits, merges and assignments make them. */
  cut(starts: readonly Key[], owner: number, status: 'vacant' | 'active'): void {
    this.#generation += 1
    const sorted = [EMPTY_KEY, ...starts.toSorted()]
    const ranges = sorted.map((start, index) =>
      rangeSample(index + 1, {
        start,
        end: sorted[index + 1] ?? EMPTY_KEY,
        owner: REGIONS[owner] ?? regionId('us'),
        standbys: [],
        generation: generation(this.#generation),
        status,
      }),
    )
    const removes = this.#ranges.map(({ start }) => ({ key: rangeKey(CITIES, start), value: undefined }))
    const puts = ranges.map((range) => ({ key: rangeKey(CITIES, range.start), value: encodeRange(range) }))
    this.map.global.apply([...removes, ...puts])
    this.#ranges = ranges
  }

  /** The owner writes the page of a range: one shard for each start in it. */
  page(index: number, leader: number): void {
    const range = this.#ranges[index % Math.max(1, this.#ranges.length)]
    if (range === undefined || range.status === 'vacant') return
    this.#epoch += 1
    const page: Page = {
      ...range,
      role: 'owner',
      freeze: undefined,
      nextOrdinal: 9,
      shards: [range.start, ...STARTS.filter((key) => key !== range.start && rangeContains(range, key))].map(
        (start, ordinal) => {
          // Only the first shard changes its leader.
          const at = ordinal === 0 ? this.#epoch : 1
          const facts = { shardId: shardId(range.rangeId, ordinal), start, epoch: epoch(at), replicas: NODES }
          const node = ordinal === 0 ? NODES[leader] : NODES[0]
          return node === undefined
            ? { ...facts, status: 'leaderless' }
            : { ...facts, status: 'assigned', leader: node, leaderNodeEpoch: nodeEpoch(1) }
        },
      ),
    }
    this.map.region(range.owner).put(pageKey(range.rangeId), encodePage(page))
  }

  forgetAll(): void {
    // The regions stay: the owner of a range is always a member.
    const members = REGIONS.map(
      (region) => [memberKey(region), encodeRegion({ region, displayName: region, servers: [] })] as const,
    )
    this.map.global.reset(members)
    this.#ranges = []
  }
}

/** What a client in another language does with the stream: an interval replaces what was known of its keys. */
class Reader {
  #known: IntervalRoute[] = []

  take(told: IntervalRoute): void {
    this.#known.push(told)
  }

  route(key: Key) {
    return this.#known.findLast((each) => rangeContains(each, key))?.result
  }
}

function factsOf(result: RouteResult) {
  if (!result.ok) return result
  const { region, shardId: shard, start, end, token, leader, address } = result.route
  return { region, shard, start, end, token, leader, address }
}

const pick = fc.nat(3)
const change = fc.oneof(
  fc.tuple(fc.constant('cut' as const), fc.uniqueArray(fc.constantFrom(...STARTS.slice(1))), fc.nat(1), fc.boolean()),
  fc.tuple(fc.constant('page' as const), pick, fc.nat(2)),
  fc.tuple(fc.constant('address' as const), fc.nat(1), fc.nat(1), fc.nat(9)),
  fc.tuple(fc.constant('forget' as const)),
  /** The reader takes at most so many changes before the map changes again. */
  fc.tuple(fc.constant('read' as const), fc.nat(6)),
)

type Step = typeof change extends fc.Arbitrary<infer T> ? T : never

function apply(world: World, step: Exclude<Step, ['read', number]>) {
  if (step[0] === 'cut') world.cut(step[1], step[2], step[3] ? 'active' : 'vacant')
  else if (step[0] === 'page') world.page(step[1], step[2])
  else if (step[0] === 'address')
    world.address(REGIONS[step[1]] ?? regionId('us'), NODES[step[2]] ?? nodeId('n1'), step[3])
  else world.forgetAll()
}

function expectSameRoutes(steps: readonly Step[]): void {
  const world = new World()
  const changes = new RouteChanges(world.map)
  const reader = new Reader()
  let open = changes.next()
  for (const step of steps) {
    if (step[0] !== 'read') apply(world, step)
    else {
      for (let left = step[1]; left > 0; left -= 1) {
        const told = open.next()
        if (told.done === true) open = changes.next()
        else reader.take(told.value)
      }
    }
  }
  for (const told of open) reader.take(told)
  for (const told of changes.next()) reader.take(told)
  for (const key of KEYS) {
    // Of a keyspace that never was, nothing is told.
    const told = reader.route(key) ?? { ok: false, reason: 'keyspace-unknown', region: undefined }
    expect(factsOf(told)).toEqual(factsOf(world.map.route(CITIES, key)))
  }
  expect([...changes.next()]).toEqual([])
}

describe('RouteChanges', () => {
  it('a reader that applies the changes routes as the map does, however slowly it reads', () => {
    fc.assert(fc.property(fc.array(change, { maxLength: 30 }), expectSameRoutes), { numRuns: 200 })
  })

  it('a keyspace comes and goes again while the reader is told that it is gone', () => {
    expectSameRoutes([
      ['cut', ['g', 's'].map(keyOfText), 0, false],
      ['read', 3],
      ['forget'],
      ['read', 2],
      ['cut', [], 0, false],
      ['read', 1],
      ['forget'],
    ])
  })

  it('a node has another address while one of its shards is told, and then the first again', () => {
    expectSameRoutes([
      ['cut', [], 0, true],
      ['page', 0, 0],
      ['read', 1],
      ['address', 0, 0, 5],
      ['read', 1],
      ['address', 0, 0, 0],
    ])
  })

  it('one new leader is one change, and a keyspace that is not asked for gives none', () => {
    const world = new World()
    world.cut([keyOfText('m')], 0, 'active')
    for (const index of [0, 1]) world.page(index, 0)
    const changes = new RouteChanges(world.map, CITIES)
    expect([...changes.next()].map(({ start }) => start)).toEqual(['', 'g', 'm', 's'])
    world.page(1, 1)
    expect([...changes.next()]).toMatchObject([{ start: 'm', end: 's', result: { ok: true, route: { leader: 'n2' } } }])
    expect([...new RouteChanges(world.map, keyspaceName('other')).next()]).toEqual([])
  })
})
