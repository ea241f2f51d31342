import { drillsOf, lastDrillOf, pauseOf, toWireResult } from '@meridian/global'
import type { RegionSight } from '@meridian/global'
import type { Operation, Overview, RegionCounts, RegionOverview, RoundTrip, WitnessOverview } from '@meridian/protocol'
import { placeOf } from '@meridian/tax'
import { EMPTY_KEY, getOrInsert, httpAddressOf, tenantTypeOf } from '@meridian/topology'
import type { KeyspaceName, NodeRecord, RangeMap, RegionId, RegionRecord } from '@meridian/topology'
import { factsFrom, ownRegion } from '../region-health/handlers.ts'
import type { PageFindings } from '../region-health/handlers.ts'
import { IMPAIRMENTS } from '../region-health/impairments.ts'
import type { Impairment } from '../region-health/impairments.ts'
import { rangeTally } from '../region-health/range-tally.ts'
import { regionWords, TIER_SILENT_MS, withoutEffects } from '../region-health/region-health.ts'
import { ofCluster, ofServer, problemsOf, seenInMap } from './problems.ts'
import { mapAgeMs } from './view-parts.ts'
import type { ViewParts } from './view-parts.ts'

const OPERATIONS_MAX = 20
const KEYSPACES_MAX = 200
/** A witness is asked every 5 s. */
const WITNESS_SILENT_MS = 20_000

/** Its work grows with the number of regions. Whatever needs a look at all ranges or nodes is kept until they change. */
export function overviewOf(server: ViewParts, findings: PageFindings, running: readonly Operation[]): Overview {
  const { globalView, views } = server
  const own = ownRegion(server, findings)
  const reachable = own.globalAgeMs <= TIER_SILENT_MS
  const pause = pauseOf(globalView)
  const factsOf = factsFrom(server)
  const sights = new Map(server.authority.regions().map((sight) => [sight.region, sight]))
  const records = [...globalView.regions.values()].toSorted((a, b) => (a.region < b.region ? -1 : 1))
  const regions = records.map(
    (record): { readonly shown: RegionOverview; readonly impaired: readonly Impairment[] } => {
      const { region, displayName } = record
      const isOwn = region === server.region
      const seen = sights.get(region)
      // While G does not answer, nobody can be seen to renew. That says nothing about the other regions.
      const sight = seen && { ...seen, verdict: seen.provenVerdict }
      const facts = { ...factsOf(region), sight, own: isOwn ? own : undefined }
      const counts = countsOf(server, region)
      const words = regionWords(facts)
      const nodesDown = counts === undefined ? 0 : counts.nodes - counts.nodesUp
      const more = isOwn ? ofServer(server) : withoutEffects(seenInMap(counts), facts.databases ?? [], nodesDown)
      const impaired = [...words.impaired, ...more]
      const { owned, followed } = rangeTally(facts.ranges, region, facts.store)
      const lastDrill = lastDrillOf(globalView, region)
      const isKnown = isOwn || reachable
      const shown = {
        region,
        displayName,
        site: record.site ?? region,
        ...coordinatesOf(record),
        state: stateOf(sight, isKnown, impaired),
        drained: facts.drained,
        leaseMarginMs: isOwn ? Math.floor(own.leaseMs) : isKnown ? marginMs(sight) : undefined,
        leaseMs: sight?.record.leaseMs ?? 0,
        silentMs: Math.max(0, sight?.stillMs ?? 0),
        rangesOwned: owned.length,
        rangesFollowed: followed.length,
        counts,
        works: isKnown ? words.works : [],
        lastDrill: lastDrill && toWireResult(lastDrill),
        httpAddresses: record.servers.map(httpAddressOf),
      }
      return { shown, impaired }
    },
  )
  const sums = getOrInsert(keyspaceSums, globalView.ranges, keyspacesOf)
  return {
    server: server.server,
    region: server.region,
    wallMs: server.wallMs(),
    global: {
      reachable,
      ageMs: Math.round(own.globalAgeMs),
      leader: reachable ? views.voters.leader : undefined,
      revision: globalView.revision,
    },
    regions: regions.map(({ shown }) => shown),
    witnesses: witnessesOf(server),
    roundTrips: roundTripsOf(server),
    problems: problemsOf([
      [undefined, ofCluster(server)],
      ...regions.map(({ shown, impaired }) => [shown.region as RegionId, impaired] as const),
      ...records.map(({ region }) => [region, server.refusalWatch?.findingsIn(region) ?? []] as const),
    ]),
    flows: views.moves.flows(),
    operations: running.slice(0, OPERATIONS_MAX),
    operationsRunning: running.length,
    ...sums,
    keyspaces: sums.keyspaces.map((each) => (hasTenants(server, each.keyspace) ? { ...each, hasTenants: true } : each)),
    pause: pause && { reason: pause.reason, requester: pause.by ?? '', untilWallMs: Date.parse(pause.until) || 0 },
    drillsAllowed: drillsOf(globalView).allowed,
  }
}

/** Equal for two overviews that differ only in figures that always drift. */
export function fingerprintOf({
  global,
  regions,
  problems,
  operations,
  roundTrips,
  witnesses,
  ...rest
}: Overview): string {
  return JSON.stringify([
    { ...rest, wallMs: 0 },
    [global?.reachable, global?.leader],
    regions.map(({ region, state, drained, rangesOwned, rangesFollowed, counts, lastDrill }) => [
      [region, state, drained, rangesOwned, rangesFollowed],
      { ...counts, ageMs: 0 },
      lastDrill,
    ]),
    problems.map(({ kind, region }) => [kind, region]),
    operations.map(({ operation, phase, moved, left }) => [operation, phase, moved, left]),
    roundTrips.length,
    witnesses.map(({ witness, rttMs }) => [witness, rttMs === undefined]),
  ])
}

function stateOf(sight: RegionSight | undefined, isKnown: boolean, impaired: readonly Impairment[]): string {
  if (sight !== undefined && sight.record.status !== 'live') return 'lost'
  if (sight === undefined || !isKnown) return 'unknown'
  if (sight.verdict !== 'renewing') return 'late'
  return impaired.some(({ kind }) => IMPAIRMENTS[kind][0] !== 'notice' && kind !== 'takeovers-paused')
    ? 'impaired'
    : 'healthy'
}

const marginMs = (sight: RegionSight | undefined): number | undefined =>
  sight && (sight.record.status === 'live' ? Math.max(0, sight.record.leaseMs - sight.stillMs) : 0)

function coordinatesOf({
  region,
  displayName,
  latitude,
  longitude,
}: RegionRecord): Pick<RegionOverview, 'latitude' | 'longitude'> {
  if (latitude !== undefined) return { latitude, longitude }
  const place = placeOf(region) ?? placeOf(displayName)
  return { latitude: place?.latitude, longitude: place?.longitude }
}

const nodeSums = new WeakMap<Iterable<NodeRecord>, Pick<RegionCounts, 'nodes' | 'nodesUp'>>()

function countsOf(server: ViewParts, region: RegionId): RegionCounts | undefined {
  const [nodes, sums, ageMs] = [server.nodesOf(region), server.views.counts.of(region), mapAgeMs(server, region)]
  if (nodes === undefined || sums === undefined || ageMs === undefined) return undefined
  const counted = getOrInsert(nodeSums, nodes, () => {
    const used = [...nodes].filter(({ duty }) => duty !== 'decommissioned')
    return { nodes: used.length, nodesUp: used.filter(({ status }) => status === 'up').length }
  })
  return { ...counted, shards: sums.shards, shardsLeaderless: sums.leaderless, ageMs }
}

/** Of the two measurements of a pair, that of this server, or else the newer one. */
function roundTripsOf({ region, rtts, globalView }: ViewParts): RoundTrip[] {
  const known: ReadonlyMap<string, unknown> = globalView.regions
  const rows = rtts.rows().filter(({ source, target }) => known.has(source) && known.has(target))
  return [...Map.groupBy(rows, ({ source, target }) => [source, target].toSorted().join(' ')).values()].map((pair) => {
    const best = pair.find((row) => row.source === region) ?? pair.reduce((a, b) => (a.ageMs <= b.ageMs ? a : b))
    return { source: best.source, target: best.target, rttMs: best.p50Ms, ageMs: Math.round(best.ageMs) }
  })
}

function witnessesOf({ region, rtts, globalView, views }: ViewParts): WitnessOverview[] {
  const known: ReadonlyMap<string, unknown> = globalView.regions
  const names = views.voters.regions.filter((voter) => !known.has(voter)).toSorted()
  return names.map((witness) => {
    const place = placeOf(witness)
    const trip = rtts.rows().find(({ source, target }) => source === region && target === witness)
    const rttMs = trip !== undefined && trip.ageMs <= WITNESS_SILENT_MS ? trip.p50Ms : undefined
    return { witness, latitude: place?.latitude, longitude: place?.longitude, rttMs }
  })
}

function hasTenants({ globalView, nodesOf }: ViewParts, keyspace: string): boolean {
  const first = globalView.ranges.find(keyspace as KeyspaceName, EMPTY_KEY)
  if (first?.pool === undefined) return false
  return [...globalView.regions.keys()].some((region) => tenantTypeOf(nodesOf(region) ?? [], first) !== undefined)
}

type KeyspaceSums = Pick<Overview, 'keyspaces' | 'keyspaceCount' | 'ranges'>
const keyspaceSums = new WeakMap<RangeMap, KeyspaceSums>()

function keyspacesOf(ranges: RangeMap): KeyspaceSums {
  const names = ranges.keyspaces()
  return {
    keyspaces: names.slice(0, KEYSPACES_MAX).map((keyspace) => ({ keyspace, ranges: ranges.list(keyspace).length })),
    keyspaceCount: names.length,
    ranges: ranges.size,
  }
}
