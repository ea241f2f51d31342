import { decodeRegionLease, isHeld } from '@meridian/global'
import type { GlobalView, StandbyFacts } from '@meridian/global'
import type { GlobalRowsPosition } from '@meridian/protocol'
import { shardsStopped } from '@meridian/region'
import {
  budgetOf,
  factsOf,
  getOrInsert,
  nodesById,
  nodesIn,
  regionLeaseKey,
  UnreadableRecords,
} from '@meridian/topology'
import type { Generation, NodeRecord, Page, RangeDescriptor, RangeId, RegionId } from '@meridian/topology'
import type { Heard, LogPosition, RangePlaces } from './range-loads.ts'

/** While the owner answers, a copy that is at most this far behind keeps up with it, ms. */
const STREAMING_MS_MAX = 1000

type CopyPosition = NonNullable<StandbyFacts['position']>

/**
 * What the nodes of a range have told about time. All times are of the wall clock, ms. They are moments and not durations, so
 * they stay true when the owner is gone.
 */
export interface Freshness {
  readonly generation: Generation
  readonly copies: ReadonlyMap<RegionId, CopyFreshness>
  /** The leaders' commit indexes added up, when they all last answered. */
  readonly led?: { readonly commits: bigint; readonly atMs: number } | undefined
  /** The owner has written after this. */
  readonly wroteAfterMs: number
}

interface CopyFreshness {
  /** A quorum of the region's replicas has every write that was acknowledged before. */
  readonly upToMs: number
  readonly toldMs: number
  readonly position: CopyPosition
  readonly globalRows?: GlobalRowsPosition | undefined
  readonly synchronous: boolean
  /** See `ShardPosition.steady`. */
  readonly isSteady?: boolean
  /** See `ShardPosition.owner_forced`. */
  readonly ownerForced?: string
}

/** @param askedMs read before the nodes were asked, so that a slow answer does not make a copy look fresher */
export function freshnessAfter(
  earlier: Freshness | undefined,
  { generation, shards }: RangePlaces,
  heard: Heard,
  askedMs: number,
): Freshness {
  const before = earlier?.generation === generation ? earlier : undefined
  const told = (address: string | undefined, shard: string): LogPosition | undefined =>
    address === undefined ? undefined : heard.get(address)?.get(shard)
  const leaders = shards.flatMap(({ shardId, leader }) => told(leader, shardId) ?? [])
  const copies = new Map<RegionId, CopyFreshness>()
  for (const region of shards[0]?.standbys.keys() ?? []) {
    const replicas = shards.map(({ shardId, standbys }) => (standbys.get(region) ?? []).map((at) => told(at, shardId)))
    const quorums = replicas.map(slowestOfQuorum).filter((position) => position !== undefined)
    // What a silent node had, it still has. One that answers without a figure may be copying again.
    const known = replicas.flat().every((position) => position === undefined) ? before?.copies.get(region) : undefined
    const ownerForced = known?.ownerForced ?? replicas.flat().find((position) => position?.ownerForced)?.ownerForced
    const forced = ownerForced === undefined ? {} : { ownerForced }
    if (known !== undefined)
      copies.set(region, {
        upToMs: known.upToMs,
        toldMs: known.toldMs,
        position: { ...known.position, isStreaming: false },
        globalRows: known.globalRows,
        synchronous: false,
        ...forced,
      })
    if (quorums.length < shards.length) continue
    const behindMs = Math.max(...quorums.map((position) => position.behindMs ?? Infinity))
    const synchronous = quorums.every((position) => position.synchronous === true)
    const isSteady = quorums.every(({ steady }) => steady === true)
    copies.set(region, {
      upToMs: askedMs - behindMs,
      toldMs: askedMs,
      position: {
        generation: quorums.map(({ lastToken }) => lastToken?.generation ?? 0n).reduce((a, b) => (a < b ? a : b)),
        index: quorums.reduce((sum, { lastIndex }) => sum + lastIndex, 0n),
        isStreaming: leaders.length === shards.length && behindMs <= STREAMING_MS_MAX,
      },
      globalRows: quorums[0]?.globalRows,
      synchronous,
      ...(isSteady && { isSteady }),
      ...forced,
    })
  }
  const commits = leaders.reduce((sum, { commitIndex }) => sum + commitIndex, 0n)
  const led = leaders.length === shards.length ? { commits, atMs: askedMs } : before?.led
  const hasWritten = before?.led !== undefined && led !== undefined && led.commits > before.led.commits
  return { generation, copies, led, wroteAfterMs: hasWritten ? before.led.atMs : (before?.wroteAfterMs ?? 0) }
}

function slowestOfQuorum(replicas: readonly (LogPosition | undefined)[]): LogPosition | undefined {
  return replicas
    .filter((told) => told?.installing !== true && told?.behindMs !== undefined && told.behindMs >= 0)
    .toSorted((a, b) => (a?.behindMs ?? 0) - (b?.behindMs ?? 0))
    .at(Math.floor(replicas.length / 2))
}

export interface StandbyLag {
  /** See `StandbyFacts.lagMs`. */
  readonly lagMs: number
  readonly lagMsMax: number
  readonly lossMsMax: number
  readonly position?: CopyPosition
  readonly globalRows?: GlobalRowsPosition
  readonly synchronous?: boolean
  readonly isSteady?: boolean
  readonly ownerForced?: string
}

export interface LagSources {
  readonly globalView: Pick<GlobalView, 'record' | 'settings' | 'budgetHolds'>
  readonly wallMs: () => number
  readonly freshness: (range: RangeId) => Freshness | undefined
  readonly ownerPage: (range: RangeId) => Page | undefined
  readonly nodesOf: (region: RegionId) => Iterable<NodeRecord> | undefined
}

/**
 * How far a standby is behind the last sign of life of the owner. Behind the present, every standby of a lost region would be as far
 * as the takeover has waited. The sign is the owner's last renewal, which every server can read, also one that started later.
 */
export function standbyLags(sources: LagSources): (range: RangeDescriptor, region: RegionId) => StandbyLag | undefined {
  const leases = new WeakMap<object, ReturnType<typeof decodeRegionLease> | undefined>()
  return (range, region) => {
    const known = sources.freshness(range.rangeId)
    const copy = known?.generation === range.generation ? known.copies.get(region) : undefined
    const stored = copy && sources.globalView.record(regionLeaseKey(range.owner))
    const lease =
      stored &&
      getOrInsert(leases, stored, () => new UnreadableRecords().read(stored.key, stored.value, decodeRegionLease))
    if (known === undefined || copy === undefined || lease?.renewedWallMs === undefined) return undefined
    const stoppedMs = stoppedSinceMs(range, sources)
    // During a moratorium the owner writes without renewals.
    const aliveMs = Math.max(known.wroteAfterMs, Math.min(lease.renewedWallMs, stoppedMs))
    // While the owner lives, the copy has gone on since it was asked. A takeover does not count on that.
    const untilMs = lease.status === 'live' ? Math.min(aliveMs, copy.toldMs) : aliveMs
    const { moratorium = false, maxClockOffsetMs = 0 } = sources.globalView.settings ?? {}
    const holds = [...sources.globalView.budgetHolds.values()].filter((hold) => isHeld(hold, range))
    // `leaseMs` covers planned stops.
    const rightMs = Math.max(lease.leaseMs, budgetOf(range), ...holds.map(({ budgetMs }) => budgetMs))
    // Nobody records how long a moratorium has lasted, only that it was over when the region was declared silent.
    const promisedMs = moratorium && lease.status !== 'live' ? (lease.endedWallMs ?? sources.wallMs()) : 0
    const endMs = Math.max(aliveMs, Math.min(stoppedMs + rightMs, Math.max(lease.renewedWallMs + rightMs, promisedMs)))
    const behind = (atMs: number): number => Math.max(0, Math.ceil(atMs - copy.upToMs))
    const isLive = lease.status === 'live'
    return {
      lagMs: behind(untilMs),
      lagMsMax: behind(
        Math.max(untilMs, Math.min(endMs, isLive ? Math.min(copy.toldMs, stoppedMs) : sources.wallMs())),
      ),
      // The owner, the standby and the server that asked it each have a clock.
      lossMsMax: behind(isLive ? untilMs + endMs - aliveMs : endMs) + 2 * maxClockOffsetMs,
      position: copy.position,
      ...(copy.globalRows && { globalRows: copy.globalRows }),
      ...(copy.synchronous && { synchronous: true }),
      ...(copy.isSteady && { isSteady: true }),
      ...(copy.ownerForced !== undefined && { ownerForced: copy.ownerForced }),
    }
  }
}

/** A region renews its lease for another minute after its nodes have died. Infinity: some shard can be written. */
function stoppedSinceMs(range: RangeDescriptor, { ownerPage, nodesOf }: LagSources): number {
  const own = nodesIn(nodesOf(range.owner) ?? [], range)
  const page = own.some(({ downSinceMs }) => downSinceMs !== undefined) ? ownerPage(range.rangeId) : undefined
  if (page?.generation !== range.generation) return Infinity
  const nodes = nodesById(own)
  const times = [...factsOf(page).held.keys()].flatMap((id) => nodes.get(id)?.downSinceMs ?? [])
  const isStopped = times.length > 0 && shardsStopped(page, (id) => nodes.get(id)?.downSinceMs === undefined) === 'all'
  return isStopped ? Math.max(...times) : Infinity
}
