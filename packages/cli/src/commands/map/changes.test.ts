import { describe, expect, it } from 'vitest'
import { MeridianClient, silentBus } from '@meridian/client'
import {
  encodeNode,
  encodePage,
  encodeRange,
  epoch,
  generation,
  keyOfText,
  nodeEpoch,
  nodeId,
  nodeKey,
  pageKey,
  rangeId,
  rangeKey,
  regionId,
  shardId,
  zoneId,
} from '@meridian/topology'
import type { NodeRecord, Page, RangeDescriptor } from '@meridian/topology'
import { packedSamples, rangeSample } from '@meridian/topology/testing'
import { carriedOver, mapChanges } from './changes.ts'
import type { SeenView } from './changes.ts'
import { shardsOf, viewOf } from '../../ask/map-view.ts'
import type { MapView } from '../../ask/map-view.ts'
import { changeJson, changeLine } from './print-changes.ts'
import { plain } from '../../print/paint.ts'
import { keyspaceLines, rangeLines, summarizeKeyspaces } from '../../print/ranges.ts'
import { shardJson, shardLines } from '../shard/print.ts'

const layout = { width: 80, paint: plain }

const range = (id: number, start: string, end: string, change: Partial<RangeDescriptor> = {}): RangeDescriptor =>
  rangeSample(id, { start: keyOfText(start), end: keyOfText(end), generation: generation(1), ...change })

/** One shard per range, led by `leader`. */
function page(of: RangeDescriptor, leader: string, ep: bigint): Page {
  const shard = {
    shardId: shardId(of.rangeId, 0),
    start: of.start,
    epoch: epoch(ep),
    replicas: [nodeId('n1'), nodeId('n2')],
    status: 'assigned' as const,
    leader: nodeId(leader),
    leaderNodeEpoch: nodeEpoch(1),
  }
  const { rangeId: id, keyspace, generation: gen, start, end } = of
  return {
    rangeId: id,
    keyspace,
    role: 'owner',
    generation: gen,
    freeze: undefined,
    start,
    end,
    nextOrdinal: 1,
    shards: [shard],
  }
}

const node = (id: string, region: string): NodeRecord => ({
  nodeId: nodeId(id),
  region: regionId(region),
  zone: zoneId('a'),
  address: `${id}.test:1`,
  capacity: 1,
  nodeEpoch: nodeEpoch(1),
  status: 'up',
  duty: 'serving',
})

/** The view of a real map that has received these records. */
async function view(ranges: readonly RangeDescriptor[], pages: readonly Page[]): Promise<MapView> {
  await using client = new MeridianClient({ servers: [], bus: silentBus })
  const { map } = client.router
  map.global.reset(ranges.map((each) => [rangeKey(each.keyspace, each.start), encodeRange(each)]))
  for (const region of ['us', 'eu']) {
    const regional = map.region(regionId(region))
    for (const id of ['n1', 'n2']) regional.put(nodeKey(nodeId(id)), encodeNode(node(id, region)))
  }
  for (const each of pages) {
    const owner = ranges.find(({ rangeId: id }) => id === each.rangeId)?.owner ?? regionId('us')
    map.region(owner).put(pageKey(each.rangeId), encodePage(each))
  }
  return viewOf(map)
}

const told = (before: MapView, after: MapView): string[] => mapChanges(before, after).map(changeLine)

describe('the printed map', () => {
  it('leaves out a page whose generation differs from that of its range', async () => {
    const one = range(1, '', 'm')
    const two = range(2, 'm', '', { generation: generation(5) })
    const seen = await view([one, two], [page(one, 'n1', 1n), page({ ...two, generation: generation(4) }, 'n1', 1n)])
    expect(Array.from(shardsOf(seen.pages.values()), (shard) => shard.shardId)).toEqual(['1.0'])
    expect(seen.unseen).toEqual([2])
    expect(shardLines([...shardsOf(seen.pages.values())], layout)).toEqual([
      'shard  keyspace  start  end  region  leader  token  copies  created',
      '1.0    cities           m    us      n1      g1.e1       2  unknown',
    ])
  })

  it('shows when a shard was created, or that this is not known', async () => {
    const one = range(1, '', 'm', { births: [{ rangeId: rangeId(1), wallMs: Date.UTC(2027, 0, 5, 9, 30, 0, 250) }] })
    const two = range(2, 'm', '')
    const seen = await view([one, two], [page(one, 'n1', 1n), page(two, 'n1', 1n)])
    const shards = [...shardsOf(seen.pages.values())]
    expect(shards.map((shard) => shardJson(shard).createdAt)).toEqual(['2027-01-05T09:30:00.250Z', null])
    expect(shardLines(shards, layout)[1]).toMatch(/ 2027-01-05T09:30:00Z$/)
  })

  it('lists ranges and keyspaces', () => {
    const ranges = [range(1, '', 'm\u0001'), range(2, 'm\u0001', '', { status: 'vacant', owner: regionId('ap') })]
    expect(rangeLines(ranges, layout)).toEqual([
      'range  keyspace  start  end    owner  standbys  gen  status',
      '    1  cities           m\\x01  us     eu          1  active',
      '    2  cities    m\\x01  ∞      ap     eu          1  vacant',
    ])
    expect(keyspaceLines(summarizeKeyspaces(ranges), layout)).toEqual([
      'keyspace  ranges  active  vacant  owners',
      'cities         2       1       1  us 1, ap 1',
    ])
  })

  it('fits into 80 columns with the longest keys', () => {
    const ranges = [range(1, '', 'k'.repeat(1024)), range(2 ** 32 - 1, 'k'.repeat(1024), '\u001b'.repeat(400))]
    for (const line of rangeLines(ranges, layout)) expect(line.length).toBeLessThanOrEqual(80)
  })
})

describe('the changes between two maps', () => {
  const one = range(1, '', '')

  it('are empty if the maps are equal', async () => {
    expect(told(await view([one], [page(one, 'n1', 1n)]), await view([one], [page(one, 'n1', 1n)]))).toEqual([])
  })

  it('are looked for only in the pages that changed', () => {
    const { pages, unpacked } = packedSamples(8, [{ replicas: [nodeId('n1')] }])
    const viewWith = (own: readonly Page[]): MapView => ({
      ranges: new Map(),
      pages: new Map(own.map((each) => [each.rangeId, { page: each, region: regionId('us'), addressOf: () => '' }])),
      unseen: [],
    })
    expect(told(viewWith(pages), viewWith(pages.with(0, page(one, 'n2', 2n))))).toHaveLength(1)
    expect(unpacked()).toBe(1)
  })

  it('show a new leader', async () => {
    const after = await view([one], [page(one, 'n2', 2n)])
    expect(told(await view([one], [page(one, 'n1', 1n)]), after)).toEqual([
      'shard 1.0 cities [, ∞): leader n1 -> n2, g1.e2, us',
    ])
  })

  it('show a new owner at once, and its shards when their page is known', async () => {
    const moved = range(1, '', '', { owner: regionId('eu'), standbys: [regionId('us')], generation: generation(2) })
    const before = await view([one], [page(one, 'n1', 1n)])
    const between = await view([moved], [])
    expect(told(before, between)).toEqual([
      'range 1 cities [, ∞): owner us -> eu, generation 1 -> 2, standbys eu -> us',
    ])
    const after = await view([moved], [page(moved, 'n2', 1n)])
    expect(told(carriedOver(before, between), after)).toEqual(['shard 1.0 cities [, ∞): leader n1 -> n2, g2.e1, eu'])
  })

  it.each([0, 1])(
    'know the former leaders if the halves of a split arrive one by one, half %i first',
    async (first) => {
      const [left, right] = [
        range(1, '', 'm', { generation: generation(2) }),
        range(2, 'm', '', { generation: generation(2) }),
      ]
      const halves = [page(left, 'n1', 1n), page(right, 'n1', 1n)]
      const whole = { ...page(one, 'n1', 1n), shards: halves.flatMap(({ shards }) => shards) }
      const views = [
        await view([left, right], halves.slice(first, first + 1)),
        // Another map, so its pages count as changed.
        await view([left, right], halves.slice(first, first + 1)),
        await view([left, right], halves),
      ]
      let before: SeenView = await view([one], [whole])
      const leaders = views.map((after) => {
        const changes = mapChanges(before, after)
        before = carriedOver(before, after)
        return changes.flatMap((change) =>
          change.kind === 'leader-changed' ? `${change.shard.shardId} ${change.before}` : [],
        )
      })
      expect(leaders).toEqual([[`${first + 1}.0 n1`], [], [`${2 - first}.0 n1`]])
      expect(before.earlier).toEqual([])
    },
  )

  it('show new bounds after a split', async () => {
    const left = range(1, '', 'm', { generation: generation(2) })
    const right = range(2, 'm', '', { generation: generation(2), status: 'vacant' })
    const changes = mapChanges(await view([one], []), await view([left, right], []))
    expect(changes.map(changeLine)).toEqual([
      'range 1 cities [, m): generation 1 -> 2, was [, ∞)',
      'range 2 cities [m, ∞): new, vacant, owner us, generation 2',
    ])
    expect(changes.map((change) => changeJson(change, 'T'))).toMatchObject([
      { time: 'T', kind: 'range-changed', range: { rangeId: 1, end: 'm' }, before: { end: null } },
      { time: 'T', kind: 'range-created', range: { rangeId: 2, start: 'm', status: 'vacant' }, before: null },
    ])
  })
})
