import type { DrillResult, GlobalView } from '@meridian/global'
import type { FailingDuty } from '@meridian/loop'
import type { RolloutCounts, Webhook } from '@meridian/protocol'
import { nodesByStatus, replicaCounts, replicasUp } from '@meridian/region'
import type { RegionView, ReplicaCounts, StaleLeader } from '@meridian/region'
import type { StreamReport } from '@meridian/router'
import type { RttRow } from '@meridian/tax'
import { streamRegion } from '@meridian/topology'
import type { SubjectRecord } from '@meridian/topology'
import { FEATURES } from './features/list.ts'
import type { BackupAge } from './jobs/backup-schedule.ts'
import { REPORT_MS_MAX } from './map/follower-registry.ts'
import type { Follower } from './map/follower-registry.ts'
import { readiness } from './region-health/handlers.ts'
import type { ServerParts } from './server-parts.ts'
import type { StoreSight } from './space-keeper.ts'
import type { ClockOffset } from './tax/rtt-prober.ts'

/** Operations that ended longer ago are not counted, ms. */
const RECENT_MS = 3_600_000

/** What a server knows at the moment of a scrape. */
export interface ServerFacts {
  readonly isReady: boolean
  /** Time left of the region lease, ms. */
  readonly leaseMs: number
  /** Round trips that this server measured. */
  readonly rtts: readonly RttRow[]
  readonly clockOffsets: readonly ClockOffset[]
  readonly stores: readonly StoreSight[]
  /** Number of nodes by status. */
  readonly nodes: ReadonlyMap<string, number>
  /** Silent nodes that the controller does not give up yet. 0 if another server is the controller. */
  readonly nodesHeldBack: number
  /** At most four. Empty if another server is the controller. */
  readonly staleLeaders?: readonly StaleLeader[]
  readonly replicas: ReplicaCounts & { readonly replicasUp: number }
  readonly operations: readonly OperationCount[]
  readonly feeds: readonly FeedSight[]
  readonly followers: number
  /** Since the map of the follower that is furthest behind was last known to be complete, ms. */
  readonly oldestMapMs: number
  /** For how long this server has failed to copy audit records, by log, ms. */
  readonly auditLate: readonly { readonly store: string; readonly lateMs: number }[]
  /** Records of both tiers that this version cannot read. */
  readonly unreadable: number
  readonly failingDuties?: readonly FailingDuty[]
  readonly takeoversPaused?: boolean
  /** For each region, its ranges that wait for a failover by hand. */
  readonly forPerson?: readonly (readonly [region: string, ranges: number])[]
  /** Databases, of all regions. */
  readonly forcedOpen?: number
  readonly webhooks?: readonly Pick<Webhook, 'name' | 'pending' | 'lateMs' | 'state'>[]
  /** Of the places with a schedule. */
  readonly backups?: readonly BackupAge[]
  /** Only the controller has `counts`. */
  readonly rollouts?: readonly { readonly record: SubjectRecord; readonly counts: RolloutCounts | undefined }[]
  readonly drillsAllowed?: boolean
  /** Of this region. */
  readonly lastDrill?: DrillResult | undefined
}

/** Operations that run, or ended within the last hour. */
export interface OperationCount {
  readonly kind: 'transfer' | 'takeover' | 'move'
  /** `aborted` does not count those that somebody asked to abort. */
  readonly outcome: 'running' | 'done' | 'aborted'
  readonly count: number
}

export interface FeedSight {
  /** The region whose changes it carries; `global` for the global tier. */
  readonly source: string
  /** Time since the feed last proved to this server that nothing is missing, ms. */
  readonly ageMs: number
  /** How many revisions the follower that is furthest behind has still to apply. */
  readonly lagRevisions: bigint
}

/** Answers from memory, and waits for nothing. */
export function serverFacts(server: ServerParts): ServerFacts {
  const { region, clock, wallMs, agent, rtts, globalView, regionView } = server
  const nowMs = clock.nowMs()
  // The lag of one that has ended would only grow.
  const followers = server.followers.list(nowMs).filter(({ heardMs }) => nowMs - heardMs < REPORT_MS_MAX)
  const shared: ServerFacts = {
    isReady: readiness(server).isReady,
    leaseMs: agent.remainingMs(),
    rtts: rtts.rows().filter(({ source }) => source === region),
    clockOffsets: server.clockOffsets(),
    stores: server.stores(),
    nodes: nodesByStatus(regionView),
    nodesHeldBack: server.controller.health()?.brake?.silent.length ?? 0,
    replicas: {
      ...replicaCounts(regionView, { get: (id) => globalView.range(id) }),
      replicasUp: replicasUp(regionView),
    },
    operations: recentOperations(globalView, regionView, wallMs()),
    feeds: feedSights(server.reports(), followers),
    followers: followers.length,
    oldestMapMs: Math.max(0, ...followers.map(({ ageMs, heardMs }) => (ageMs ?? 0) + nowMs - heardMs)),
    auditLate: Object.values(server.audit ?? {}).map(({ name: store, lateMs }) => ({ store, lateMs })),
    unreadable: globalView.unreadable.size + regionView.unreadable.size,
    failingDuties: server.sideDuties.failing(),
  }
  return FEATURES.reduce((facts, { metrics }) => ({ ...facts, ...metrics?.(server) }), shared)
}

export function recentOperations(
  { journal }: Pick<GlobalView, 'journal'>,
  { moves }: Pick<RegionView, 'moves'>,
  wallMs: number,
): OperationCount[] {
  const counts = new Map<string, OperationCount>()
  const add = (kind: OperationCount['kind'], phase: string, updatedWallMs: number, wasRequested: boolean): void => {
    const outcome = phase === 'done' || phase === 'stopped' ? 'done' : phase === 'aborted' ? 'aborted' : 'running'
    if (outcome !== 'running' && updatedWallMs < wallMs - RECENT_MS) return
    if (outcome === 'aborted' && wasRequested) return
    const key = `${kind} ${outcome}`
    counts.set(key, { kind, outcome, count: (counts.get(key)?.count ?? 0) + 1 })
  }
  for (const entry of journal.values()) {
    add(entry.kind, entry.phase, entry.updatedWallMs, entry.kind === 'transfer' && entry.abortCause === 'requested')
  }
  for (const { move } of moves.values()) add('move', move.phase, move.updatedWallMs, move.withdrawn === true)
  return [...counts.values()]
}

/** @param reports of this server's own map. What it has not seen yet itself does not count as a lag of others. */
export function feedSights(reports: readonly StreamReport[], followers: readonly Follower[]): FeedSight[] {
  return reports.map(({ stream, position, ageMs }) => {
    let lagRevisions = 0n
    for (const { positions } of followers) {
      const at = positions.get(stream)
      // A follower of an earlier incarnation starts again from a snapshot: its revision cannot be compared.
      if (at === undefined || at.incarnation !== position.incarnation) continue
      const lag = position.revision - at.revision
      if (lag > lagRevisions) lagRevisions = lag
    }
    return { source: streamRegion(stream) ?? 'global', ageMs, lagRevisions }
  })
}
