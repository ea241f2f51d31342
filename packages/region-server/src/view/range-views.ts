import { shownLagMs, toWireOperation } from '@meridian/global'
import { toWireRange, toWireToken } from '@meridian/protocol'
import type {
  DescribeRangeRequest,
  DescribeRangeResponse,
  GetKeyStripRequest,
  GetKeyStripResponse,
  KeySegment,
  RangeCopy,
  RangeSummary,
  ReplicaSummary,
  SearchRangesRequest,
  SearchRangesResponse,
  ShardSummary,
} from '@meridian/protocol'
import {
  EMPTY_KEY,
  factsOf,
  getOrInsert,
  invalidField,
  isLostRange,
  keyBytes,
  keyOfBytes,
  keyOfHex,
  keyspaceName,
  MeridianError,
  packedOf,
  regionId,
  shardAt,
  shardCount,
  shardCreatedMs,
  shardEnd,
  shardIndexOf,
  shardToken,
} from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  NodeId,
  NodeRecord,
  Page,
  RangeDescriptor,
  RangePlace,
  RegionId,
} from '@meridian/topology'
import { MAP_OLD_MS } from '../region-health/region-health.ts'
import { Cached, driftMsOf } from './cached.ts'
import { chosenUpTo, pageToken, readPageToken } from './limits.ts'
import { readable } from './page-counts.ts'
import { isLeaving } from './range-moves.ts'
import { mapAgeMs } from './view-parts.ts'
import type { ViewParts } from './view-parts.ts'

const TRANSFERS_MAX = 20

type Ranges = readonly RangeDescriptor[]

const wireKey = (key: Key): Buffer => Buffer.from(keyBytes(key))

const strips = new WeakMap<Ranges, Cached<GetKeyStripResponse>>()

export function keyStrip(server: ViewParts, request: GetKeyStripRequest): GetKeyStripResponse {
  const wanted = chosenUpTo('segments', request.segments, 200, 500)
  const ranges = rangesOf(server, keyspaceName(request.keyspace))
  return getOrInsert(strips, ranges, () => new Cached<GetKeyStripResponse>()).get(
    server.clock,
    [wanted],
    driftMsOf(ranges.length),
    () => {
      const count = Math.min(wanted, ranges.length)
      const bound = (at: number): number => Math.floor((at * ranges.length) / count)
      return {
        segments: Array.from({ length: count }, (_, at) => segmentOf(server, ranges.slice(bound(at), bound(at + 1)))),
      }
    },
  )
}

function segmentOf({ copies }: ViewParts, ranges: Ranges): KeySegment {
  const loads = ranges.map(({ rangeId }) => copies.load(rangeId)).filter((load) => load !== undefined)
  return {
    start: wireKey(ranges[0]?.start ?? EMPTY_KEY),
    end: wireKey(ranges.at(-1)?.end ?? EMPTY_KEY),
    ranges: ranges.length,
    owners: [...Map.groupBy(ranges, ({ owner }) => owner)]
      .map(([region, { length }]) => ({ region, ranges: length }))
      .toSorted((a, b) => b.ranges - a.ranges),
    writesPerS:
      loads.length === 0 || ranges[0]?.pool !== undefined
        ? undefined
        : loads.reduce((sum, load) => sum + load.writesPerS, 0),
    moving: ranges.filter(isLeaving).length,
    integerKeys: ranges[0]?.integerKeys,
  }
}

const byOwner = new WeakMap<Ranges, ReadonlyMap<RegionId, Ranges>>()

export function searchRanges(server: ViewParts, request: SearchRangesRequest): SearchRangesResponse {
  const size = chosenUpTo('pageSize', request.pageSize, 50, 500)
  const keyspace = request.keyspace === '' ? undefined : keyspaceName(request.keyspace)
  if (keyspace === undefined && request.key.length > 0) throw invalidField('keyspace', 'key needs a keyspace')
  const all = keyspace === undefined ? server.globalView.ranges.list() : rangesOf(server, keyspace)
  const ranges =
    request.owner === ''
      ? all
      : (getOrInsert(byOwner, all, () => Map.groupBy(all, ({ owner }) => owner)).get(regionId(request.owner)) ?? [])
  const [name, hex = ''] = readPageToken(request.pageToken, /^(\S+) ((?:[\da-f]{2})*)$/) ?? []
  const place =
    name === undefined
      ? keyspace && server.globalView.ranges.find(keyspace, keyOfBytes(request.key))
      : { keyspace: name as KeyspaceName, start: keyOfHex(hex) }
  const from = place === undefined ? 0 : firstFrom(ranges, place)
  const next = ranges[from + size]
  return {
    ranges: ranges.slice(from, from + size).map((range) => summaryOf(server, range)),
    nextPageToken: next === undefined ? '' : pageToken(next.keyspace, wireKey(next.start).toString('hex')),
    totalSize: ranges.length,
  }
}

/** The index of the first range at or after the place. */
function firstFrom(ranges: Ranges, { keyspace, start }: RangePlace): number {
  let [low, high] = [0, ranges.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    const range = ranges[middle]
    const isBefore =
      range !== undefined && (range.keyspace === keyspace ? range.start < start : range.keyspace < keyspace)
    if (isBefore) low = middle + 1
    else high = middle
  }
  return low
}

export function describeRange(server: ViewParts, request: DescribeRangeRequest): DescribeRangeResponse {
  const size = chosenUpTo('pageSize', request.pageSize, 50, 500)
  const [keyspace, key] = [keyspaceName(request.keyspace), keyOfBytes(request.key)]
  const [token] = readPageToken(request.pageToken, /^shard (\d{1,9})$/) ?? []
  const range = server.globalView.ranges.find(keyspace, key)
  if (range === undefined) throw unknownKeyspace(server, keyspace)
  const page = pageIn(server, range, range.owner)
  const count = page === undefined ? 0 : shardCount(page)
  const from =
    token === undefined ? (page === undefined ? 0 : Math.floor(shardIndexOf(page, key) / size) * size) : Number(token)
  const length = Math.max(0, Math.min(size, count - from))
  const transfers = server.globalView.journal
    .values()
    .filter((entry) => entry.kind === 'transfer' && entry.rangeId === range.rangeId)
    .toArray()
  return {
    summary: summaryOf(server, range),
    shards: page === undefined ? [] : Array.from({ length }, (_, at) => shardOf(server, range, page, from + at, key)),
    nextPageToken: from + size < count ? pageToken('shard', String(from + size)) : '',
    copies: [range.owner, ...range.standbys].map((region) => copyOf(server, range, region)),
    transfers: transfers
      .toSorted((a, b) => b.updatedWallMs - a.updatedWallMs)
      .slice(0, TRANSFERS_MAX)
      .map(toWireOperation),
  }
}

function summaryOf(server: ViewParts, range: RangeDescriptor): RangeSummary {
  const page = pageIn(server, range, range.owner)
  const [own, ...others] = (range.pool === undefined ? [] : [range.owner, ...range.standbys]).map(
    (region) => server.copies.standbyFacts(range.rangeId, region).trouble,
  )
  return {
    range: toWireRange(range),
    shards: page && shardCount(page),
    shardsLeaderless: page && factsOf(page).leaderless,
    // The log positions of a named pool are no numbers of writes.
    writesPerS: range.pool === undefined ? server.copies.load(range.rangeId)?.writesPerS : undefined,
    lost: isLostRange(server.globalView.regionStores.get(range.owner), range),
    trouble: own ?? others.find((each) => each?.state === 'stopped') ?? others.find((each) => each !== undefined),
  }
}

function shardOf(server: ViewParts, range: RangeDescriptor, page: Page, index: number, key: Key): ShardSummary {
  const shard = shardAt(page, index)
  const inStandby = (region: RegionId): ReplicaSummary[] => {
    const copy = pageIn(server, range, region)
    const at = copy && packedOf(copy).indexOf(shard.shardId)
    return copy === undefined || at === undefined ? [] : replicasIn(server, region, shardAt(copy, at).replicas)
  }
  return {
    shardId: shard.shardId,
    start: wireKey(shard.start),
    end: wireKey(shardEnd(page, index)),
    token: toWireToken(shardToken(page, shard)),
    leader: shard.status === 'assigned' ? shard.leader : undefined,
    replicas: [...replicasIn(server, range.owner, shard.replicas), ...range.standbys.flatMap(inStandby)],
    hasKey: shardIndexOf(page, key) === index,
    createdWallMs: shardCreatedMs(range, shard.shardId),
  }
}

const nodesById = new WeakMap<Iterable<NodeRecord>, ReadonlyMap<NodeId, NodeRecord>>()

function replicasIn(server: ViewParts, region: RegionId, ids: readonly NodeId[]): ReplicaSummary[] {
  const nodes = server.nodesOf(region) ?? []
  const known = getOrInsert(nodesById, nodes, () => new Map([...nodes].map((node) => [node.nodeId, node])))
  // The nodes of a region that is cut off are still up in its last map.
  const isOld = (mapAgeMs(server, region) ?? Infinity) > MAP_OLD_MS
  return ids.map((nodeId) => {
    const { zone = '', status = 'unknown' } = known.get(nodeId) ?? {}
    return { nodeId, region, zone, status: isOld ? 'unknown' : status }
  })
}

function copyOf(server: ViewParts, range: RangeDescriptor, region: RegionId): RangeCopy {
  const isOwner = region === range.owner
  const facts = server.copies.standbyFacts(range.rangeId, region)
  return {
    region,
    role: isOwner ? 'owner' : 'standby',
    current: pageIn(server, range, region) !== undefined,
    lagEntries: isOwner ? undefined : server.copies.load(range.rangeId)?.lagEntries.get(region),
    lagMs: isOwner ? undefined : shownLagMs(facts),
    trouble: facts.trouble,
    ageMs: mapAgeMs(server, region),
  }
}

/** A page counts only under the generation of its range, and in the role that its region has. */
function pageIn(
  { views }: ViewParts,
  { rangeId, generation, owner }: RangeDescriptor,
  region: RegionId,
): Page | undefined {
  const page = readable(views.sightOf(region).page(rangeId))
  return page?.generation === generation && (page.role === 'owner') === (region === owner) ? page : undefined
}

function rangesOf(server: ViewParts, keyspace: KeyspaceName): Ranges {
  const ranges = server.globalView.ranges.list(keyspace)
  if (ranges.length === 0) throw unknownKeyspace(server, keyspace)
  return ranges
}

const unknownKeyspace = ({ server }: ViewParts, keyspace: KeyspaceName): MeridianError =>
  new MeridianError('KEYSPACE_UNKNOWN', `${server} knows no keyspace ${keyspace}`)
