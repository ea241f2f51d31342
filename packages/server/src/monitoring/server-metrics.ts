import type { CalledListener, ProcessPlace } from '@meridian/deploy'
import type { TlsIdentity } from '@meridian/loop'
import type { MetricSources, OperationMetrics, ServerFacts } from '@meridian/region-server'
import type { TxnOutcome } from '@meridian/store'
import type { TaxRecord } from '@meridian/tax'
import { Counter, Gauge, Histogram } from 'prom-client'
import type { Registry } from 'prom-client'
import { countFeedRefusals } from './feed-refusals.ts'
import { showListeners } from './listener-metrics.ts'
import { FAILING_DUTIES, ProcessMetrics } from './process-metrics.ts'
import type { GaugeRow, Labels } from './process-metrics.ts'
import { ROLLOUT_GAUGES } from './rollout-metrics.ts'
import { serveMonitoring } from './serve.ts'

/** From a commit on one machine to one that crosses the world twice, seconds. */
const SECONDS_BUCKETS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.15, 0.2, 0.3, 0.5, 0.75, 1, 2.5, 5, 10]
const RATIO_BUCKETS = [1, 1.01, 1.03, 1.05, 1.1, 1.2, 1.5, 2, 3, 5, 10]

export const SERVER_GAUGES: readonly GaugeRow<ServerFacts>[] = [
  {
    name: 'meridian_region_ready',
    help: '1 if the region can write, as this server sees it; /readyz says why not.',
    read: ({ isReady }) => (isReady ? 1 : 0),
  },
  {
    name: 'meridian_region_lease_remaining_seconds',
    help: 'Remaining time of the region lease, as known by this server.',
    read: ({ leaseMs }) => leaseMs / 1000,
  },
  {
    name: 'meridian_rtt_seconds',
    help: 'Round trip to another region over the last minute, measured by this server.',
    labels: ['source', 'target', 'figure'],
    read: ({ rtts }) =>
      rtts.flatMap(({ source, target, minMs, p50Ms, p99Ms }) =>
        Object.entries({ min: minMs, p50: p50Ms, p99: p99Ms }).map(([figure, ms]): [Labels, number] => [
          { source, target, figure },
          ms / 1000,
        ]),
      ),
  },
  {
    name: 'meridian_clock_offset_seconds',
    help: 'How far the clock of another region is ahead. Exact to half a round trip.',
    labels: ['target'],
    read: ({ clockOffsets }) => clockOffsets.map(({ region, offsetMs }) => [{ target: region }, offsetMs / 1000]),
  },
  {
    name: 'meridian_store_bytes',
    help: 'Size of the etcd of a tier.',
    labels: ['tier'],
    read: ({ stores }) => stores.map(({ tier, storedBytes }) => [{ tier }, storedBytes]),
  },
  {
    name: 'meridian_store_quota_bytes',
    help: 'Size from which on the etcd of a tier accepts no changes.',
    labels: ['tier'],
    read: ({ stores }) => stores.map(({ tier, quotaBytes }) => [{ tier }, quotaBytes]),
  },
  {
    name: 'meridian_store_raft_term',
    help: 'Raft term of the etcd of a tier: rises with each election of its leader.',
    labels: ['tier'],
    read: ({ stores }) => stores.map(({ tier, raftTerm }) => [{ tier }, Number(raftTerm)]),
  },
  {
    name: 'meridian_nodes',
    help: 'Data nodes of the region by status.',
    labels: ['status'],
    read: ({ nodes }) => [...nodes].map(([status, count]) => [{ status }, count]),
  },
  {
    name: 'meridian_nodes_held_back',
    help: 'Silent nodes that are not given up yet, because too many fell silent at once. Only the controller tells them.',
    read: ({ nodesHeldBack }) => nodesHeldBack,
  },
  {
    name: 'meridian_stale_leader_epochs',
    help: 'By how many epochs a node that still serves a shard is behind the region. Only the controller reports it, for at most four nodes. There is no series while no node is behind.',
    labels: ['node'],
    read: ({ staleLeaders = [] }) => staleLeaders.map(({ nodeId, epochs }) => [{ node: nodeId }, epochs]),
  },
  {
    name: 'meridian_shards',
    help: 'Shards that the region owns.',
    read: ({ replicas }) => replicas.shards,
  },
  {
    name: 'meridian_shards_leaderless',
    help: 'Shards that the region owns and that no node leads.',
    read: ({ replicas }) => replicas.leaderless,
  },
  {
    name: 'meridian_replicas_wanted',
    help: 'Replicas that the shards of the region should have.',
    read: ({ replicas }) => replicas.replicasWanted,
  },
  {
    name: 'meridian_replicas_up',
    help: 'Replicas that the shards of the region have on nodes that are up.',
    read: ({ replicas }) => replicas.replicasUp,
  },
  {
    name: 'meridian_operations',
    help: 'Transfers of ranges, takeovers of regions and moves of replicas that run or ended in the last hour.',
    labels: ['kind', 'outcome'],
    read: ({ operations }) => operations.map(({ kind, outcome, count }) => [{ kind, outcome }, count]),
  },
  {
    name: 'meridian_feed_age_seconds',
    help: 'Time since the feed of a region, or of the global tier, proved to this server that nothing is missing.',
    labels: ['source'],
    read: ({ feeds }) => feeds.map(({ source, ageMs }) => [{ source }, ageMs / 1000]),
  },
  {
    name: 'meridian_feed_lag_revisions',
    help: 'Revisions that the router furthest behind has still to apply, of those that report to this server.',
    labels: ['source'],
    read: ({ feeds }) => feeds.map(({ source, lagRevisions }) => [{ source }, Number(lagRevisions)]),
  },
  {
    name: 'meridian_feed_followers',
    help: 'Routers that report to this server.',
    read: ({ followers }) => followers,
  },
  {
    name: 'meridian_feed_lag_seconds',
    help: 'Time since the map of the router furthest behind was complete, of those that report to this server.',
    read: ({ oldestMapMs }) => oldestMapMs / 1000,
  },
  {
    name: 'meridian_audit_late_seconds',
    help: 'For how long this server has failed to copy the audit records of a store to its disk. 0 if it copies.',
    labels: ['store'],
    read: ({ auditLate }) => auditLate.map(({ store, lateMs }) => [{ store }, lateMs / 1000]),
  },
  {
    name: 'meridian_webhook_pending_events',
    help: 'Events that the receiver of a webhook has not accepted yet.',
    labels: ['webhook'],
    read: ({ webhooks = [] }) => webhooks.map(({ name, pending }) => [{ webhook: name }, pending]),
  },
  {
    name: 'meridian_webhook_late_seconds',
    help: 'For how long the oldest pending event of a webhook has waited. 0 if none is pending.',
    labels: ['webhook'],
    read: ({ webhooks = [] }) => webhooks.map(({ name, lateMs }) => [{ webhook: name }, Number(lateMs) / 1000]),
  },
  {
    name: 'meridian_webhook_failing',
    help: '1 if the last attempt to deliver to a webhook has failed.',
    labels: ['webhook'],
    read: ({ webhooks = [] }) => webhooks.map(({ name, state }) => [{ webhook: name }, state === 'failing' ? 1 : 0]),
  },
  {
    name: 'meridian_records_unreadable',
    help: 'Records of both tiers that this version cannot read and passes over.',
    read: ({ unreadable }) => unreadable,
  },
  {
    name: 'meridian_ranges_awaiting_failover',
    help: 'Ranges of a silent region that only a person can fail over, because that may lose writes.',
    labels: ['owner'],
    read: ({ forPerson = [] }) => forPerson.map(([owner, ranges]) => [{ owner }, ranges]),
  },
  {
    name: 'meridian_takeovers_paused',
    help: '1 while automatic takeovers of regions are paused.',
    read: ({ takeoversPaused }) => (takeoversPaused === true ? 1 : 0),
  },
  {
    name: 'meridian_databases_forced_open',
    help: 'Databases of any region that are known to be forced open.',
    read: ({ forcedOpen = 0 }) => forcedOpen,
  },
  {
    name: 'meridian_backup_age_seconds',
    help: 'Age of the last good backup of a place with a schedule. Without one: the age of the schedule.',
    labels: ['place'],
    read: ({ backups = [] }) => backups.map(({ place, ageMs }) => [{ place }, ageMs / 1000]),
  },
  {
    name: 'meridian_backup_max_age_seconds',
    help: 'Age above which the backups of a place are overdue.',
    labels: ['place'],
    read: ({ backups = [] }) => backups.map(({ place, maxAgeMs }) => [{ place }, maxAgeMs / 1000]),
  },
  ...ROLLOUT_GAUGES,
  {
    name: 'meridian_drills_allowed',
    help: '1 if the cluster allows drills.',
    read: ({ drillsAllowed }) => (drillsAllowed === true ? 1 : 0),
  },
  {
    name: 'meridian_drill_rehearsed_timestamp_seconds',
    help: 'When the last drill ended that lost or evacuated this region, and passed. 0: never.',
    read: ({ lastDrill }) => (lastDrill?.rehearsedWallMs ?? 0) / 1000,
  },
  {
    name: 'meridian_drill_last_timestamp_seconds',
    help: 'When the last drill of this region ended, with its name and verdict.',
    labels: ['drill', 'verdict'],
    read: ({ lastDrill: last }) =>
      last === undefined ? [] : [[{ drill: last.name, verdict: last.verdict }, last.endedWallMs / 1000]],
  },
  {
    name: 'meridian_drill_last_recovery_seconds',
    help: 'The RTO that the last drill of this region measured, if it did.',
    labels: ['drill'],
    read: ({ lastDrill: last }) =>
      last?.recoveryMs === undefined ? [] : [[{ drill: last.name }, last.recoveryMs / 1000]],
  },
  FAILING_DUTIES,
]

/** What a region server counts as it happens. */
export class ServerEvents {
  readonly #operations: Histogram
  readonly #ratio: Histogram
  readonly #commits: Histogram
  readonly #waiting: Gauge
  readonly #elections: Counter
  readonly #leads: Gauge
  /** Call it for each message of the feed that was refused. */
  readonly feedRefused: () => void

  constructor(registry: Registry) {
    const registers = [registry]
    const labelNames = ['operation', 'tier', 'client_region', 'leader_region']
    this.#operations = new Histogram({
      name: 'meridian_control_operation_seconds',
      help: 'Duration of successful control operations, measured by this server.',
      labelNames,
      buckets: SECONDS_BUCKETS,
      registers,
    })
    this.#ratio = new Histogram({
      name: 'meridian_tax_ratio',
      help: 'Duration of control operations divided by the least that distance allows, if that is known and not 0.',
      labelNames,
      buckets: RATIO_BUCKETS,
      registers,
    })
    this.#commits = new Histogram({
      name: 'meridian_commit_seconds',
      help: 'Duration of transactions of this server by tier. Refused: a guard did not hold. Failed: no answer, or an error.',
      labelNames: ['tier', 'outcome'],
      buckets: SECONDS_BUCKETS,
      registers,
    })
    this.#waiting = new Gauge({
      name: 'meridian_commits_waiting',
      help: 'Transactions of this server that wait for an answer, by tier.',
      labelNames: ['tier'],
      registers,
    })
    this.#elections = new Counter({
      name: 'meridian_elections_won_total',
      help: 'Elections that this server won, by role.',
      labelNames: ['role'],
      registers,
    })
    this.#leads = new Gauge({
      name: 'meridian_leads',
      help: '1 while this server leads a role.',
      labelNames: ['role'],
      registers,
    })
    this.feedRefused = countFeedRefusals(registry)
  }

  operation({ operation, tier, clientRegion, leaderRegion, floorMs, actualMs }: TaxRecord): void {
    const labels = { operation, tier, client_region: clientRegion, leader_region: leaderRegion }
    this.#operations.observe(labels, actualMs / 1000)
    if (floorMs !== undefined && floorMs > 0) this.#ratio.observe(labels, actualMs / floorMs)
  }

  elected(role: string, ended: AbortSignal): void {
    this.#elections.inc({ role })
    this.#leads.set({ role }, 1)
    ended.addEventListener('abort', () => this.#leads.set({ role }, 0), { once: true })
  }

  /** Measures one transaction. */
  txn(tier: 'global' | 'regional', outcome: Promise<TxnOutcome>): void {
    const begunMs = performance.now()
    this.#waiting.inc({ tier })
    const ended = (how: string): void => {
      this.#waiting.dec({ tier })
      this.#commits.observe({ tier, outcome: how }, (performance.now() - begunMs) / 1000)
    }
    outcome.then(
      ({ committed }) => ended(committed ? 'committed' : 'refused'),
      () => ended('failed'),
    )
  }
}

/** The metrics of a region server. They count from the beginning, and are told once the server opens them. */
export class ServerMetrics {
  readonly events: ServerEvents
  readonly #place: ProcessPlace
  readonly #tls: TlsIdentity | undefined
  readonly #metrics: ProcessMetrics<ServerFacts>
  #facts: MetricSources['facts'] = () => undefined

  constructor(region: string, place: ProcessPlace, dataDir: string, tls?: TlsIdentity) {
    this.#place = place
    this.#tls = tls
    this.#metrics = new ProcessMetrics({
      labels: { region, id: place.id },
      dataDir,
      tls,
      gauges: SERVER_GAUGES,
      facts: () => this.#facts(),
    })
    this.events = new ServerEvents(this.#metrics.registry)
  }

  /** Adds what other listeners present. Call it once. */
  watchListeners(ask: () => Promise<readonly CalledListener[]>): void {
    showListeners(this.#metrics.registry, ask)
  }

  /** @throws MeridianError PORT_IN_USE */
  async open({ readiness, facts }: MetricSources): Promise<OperationMetrics> {
    this.#facts = facts
    const serving = await serveMonitoring(this.#place, { readiness, metrics: () => this.text(), tls: this.#tls })
    return {
      operation: (record) => this.events.operation(record),
      elected: (role, ended) => this.events.elected(role, ended),
      [Symbol.asyncDispose]: async () => {
        this.#metrics[Symbol.dispose]()
        await serving[Symbol.asyncDispose]()
      },
    }
  }

  text(): Promise<string> {
    return this.#metrics.text()
  }
}
