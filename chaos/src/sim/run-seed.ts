import { formatEvent, GLOBAL_TIER } from '@meridian/history'
import type { HistoryEvent } from '@meridian/history'
import { ALL_CHECKERS, BOUNDS, judgeAll, livenessCheckers, SENT_AGAIN } from '@meridian/history/checkers'
import type { Judged } from '@meridian/history/checkers'
import { fromWireToken } from '@meridian/protocol'
import type { RenewNodeRequest } from '@meridian/protocol'
import { formatToken, SETTINGS_KEY } from '@meridian/topology'
import { aimedFaults } from './faults/aimed-faults.ts'
import { drawForgeries, drawRejections, drawSchedule, drawUpgrades } from './faults/schedule.ts'
import type { FaultKind, FaultStep } from './faults/fault-step.ts'
import { drawLosses } from './faults/losses.ts'
import { Nemesis } from './faults/nemesis.ts'
import { drawUpkeep } from './faults/upkeep.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { clockOf } from './kernel/machine-clock.ts'
import { Machine } from './kernel/machine.ts'
import type { Life } from './kernel/process.ts'
import { SimRandom } from './kernel/random.ts'
import type { Mutant } from './mutants/mutant.ts'
import { clockTapOf } from './record/clock-recording.ts'
import { DiskRecording } from './record/disk-recording.ts'
import { recordFeed } from './record/feed-recording.ts'
import { hasFinalState, newestGenerations, recordFinalState } from './record/final-state.ts'
import { LedgerRecording } from './record/ledger-recording.ts'
import { MergeRecording } from './record/merge-recording.ts'
import { MoveRecording } from './record/move-recording.ts'
import { NetRecording } from './record/net-recording.ts'
import { recordOffer, recordRoutes } from './record/route-recording.ts'
import { SchemaRecording } from './record/schema-recording.ts'
import { SimRecorder } from './record/sim-recorder.ts'
import { StoreRecording } from './record/store-recording.ts'
import { valueRecording } from './record/value-recording.ts'
import { SimWitnesses } from './record/witnesses.ts'
import { runReplicas } from './replicas/run-replicas.ts'
import type { SimEtcd } from './store/sim-etcd.ts'
import { Aftermath } from './workload/aftermath.ts'
import { DataWorkers } from './workload/data-worker.ts'
import type { WorkCounts } from './workload/data-worker.ts'
import { Operator } from './workload/operator.ts'
import type { UnansweredOperations } from './workload/operator.ts'
import { RuleSetter } from './workload/rule-setter.ts'
import { SchemaChanger } from './workload/schema-changer.ts'
import { KEYSPACE, keysOf, PROFILES } from './cluster/plan.ts'
import type { Profile } from './cluster/plan.ts'
import { NEXT_RELEASE } from './cluster/next-release.ts'
import { Processes } from './cluster/start.ts'
import { SimCluster } from './cluster/sim-cluster.ts'
import type { Failure } from './cluster/sim-cluster.ts'

/** A cluster that has not started by then never will. */
const SETUP_MS_MAX = 60_000
/**
 * A request may need two hops around the world: one to a server that refuses it, and one to the server that answers.
 */
const REDIRECT_MS = 200 + 2 * 250
/** A run has fewer than a hundred commits, so its 99th percentile is its slowest one. */
const SEEN_MS = BOUNDS.seenHealedMs
/**
 * G may first have to elect a leader before it can notice a silent region. In such a small cluster, the last range
 * follows soon after the first.
 */
const FIRST_OF_REGION_MS = BOUNDS.firstOfRegionMs + 4500
const ALL_OF_REGION_MS = 24_000
/** Simulated regions wait only seconds before they even out leaderships. */
const BALANCED_MS = 12_000
/** Shards are small, so copies are made at once. */
const REPLICATED_MS = 15_000
/** In the profile `upkeep`, a node is replaced after 15 s. A copy to it that ran is given up after 30 s. */
const REPAIRED_MS = 45_000
/** Then replicas are evened out, and what they leave is deleted after 5 s. */
const SETTLED_MS = 75_000
const CHECKERS = [
  SENT_AGAIN,
  ...ALL_CHECKERS.filter(({ invariant }) => !invariant.startsWith('J')),
  ...livenessCheckers({
    ...BOUNDS,
    redirectMs: REDIRECT_MS,
    seenMs: SEEN_MS,
    firstOfRegionMs: FIRST_OF_REGION_MS,
    allOfRegionMs: ALL_OF_REGION_MS,
    balancedMs: BALANCED_MS,
    replicatedMs: REPLICATED_MS,
    repairedMs: REPAIRED_MS,
    settledMs: SETTLED_MS,
  }),
]
/** Requests of clients that still run when the run ends. */
const DRAIN_MS_MAX = 30_000
const FIRST_GATE_MS_MAX = 30_000
/** Nodes that a rollout has passed over catch up by themselves. */
const CATCH_UP_MS = 3000
const FINISH_MS_MAX = 15_000

/**
 * Events that faults are meant to cause. If one of them never occurs in many runs, these runs prove nothing about it.
 */
export const EXERCISED = [
  'refusals',
  'unknown',
  'nodeTakeovers',
  'earlyDeaths',
  'plannedStops',
  'regionTakeovers',
  'transfers',
  'abortedWhileFrozen',
  'quarantined',
  'finalizedUpgrades',
] as const

/** The same for the profile `upkeep`, in which no region fails. */
export const UPKEEP_EXERCISED = ['nodeTakeovers', 'transfers', 'deletions'] as const

/** The same for the profile `rollouts`, besides `EXERCISED`. */
export const ROLLOUTS_EXERCISED = ['gates', 'halts', 'rollbacks', 'rangeChangesInRollouts', 'schemaRefusals'] as const

export interface SimOptions {
  /** Used instead of the schedule drawn from the seed. */
  readonly faults?: readonly FaultStep[]
  readonly mutant?: Mutant
  readonly trace?: (sim: SimCluster, processes: Processes) => void
  /** Called when the cluster is up, and the faults begin. */
  readonly onFaults?: (sim: SimCluster) => void
}

export interface SimRun {
  readonly seed: number
  readonly profile: string
  readonly traceHash: string
  readonly faults: readonly FaultStep[]
  readonly verdicts: readonly Judged[]
  /** Errors that must never occur, with their process, and reasons why the run could not be judged; normally empty. */
  readonly failures: readonly string[]
  /** Set when nothing happened that would prove anything. */
  readonly voidBecause: string | undefined
  readonly counts: Readonly<Record<string, number>>
  readonly faultCounts: ReadonlyMap<FaultKind, number>
  readonly history: readonly HistoryEvent[]
  readonly virtualMs: number
}

/**
 * Runs one simulated cluster, or the replicas of one shard, from the start of the first process to the last verdict.
 * The seed determines everything.
 */
export async function runSeed(seed: number, profile: Profile, options: SimOptions = {}): Promise<SimRun> {
  if (profile.name === PROFILES.replicas.name) return runReplicas(seed, options.mutant?.replicas)
  using _ = forgettableSignals()
  // Objects that a mutant may use; they exist only later.
  const late: { sim?: SimCluster; processes?: Processes } = {}
  const bends = options.mutant?.bends?.({
    random: SimRandom.of(seed, 'mutant'),
    node: (name) => late.processes?.node(name),
    store: (name) => {
      if (late.sim === undefined) throw new Error('assertion: a mutant before its cluster')
      return late.sim.store(name)
    },
    after: (ms, act) => void late.sim?.scheduler.after(ms, 'mutant', act),
  })
  const sim = new SimCluster(seed, profile, bends)
  late.sim = sim
  const recorder = new SimRecorder(sim.scheduler)
  const { timing } = sim.plans[0]?.config ?? { timing: undefined }
  if (timing === undefined) throw new Error('assertion: a cluster without regions')
  const drawn = drawFaults(sim)
  const isAimed = sim.random('aimed').chance(profile.aimedShare ?? 0)
  const faults = options.faults ?? options.mutant?.faults?.(sim, sim.random('nemesis')) ?? (isAimed ? [] : drawn)
  const longestMs = (setting: 'regionLeaseMs' | 'nodeLeaseMs'): number =>
    Math.max(timing[setting], ...faults.flatMap(({ target, amount }) => (target === setting ? [amount] : [])))
  const constants = {
    regionLeaseMs: longestMs('regionLeaseMs'),
    nodeLeaseMs: longestMs('nodeLeaseMs'),
    leadMs: timing.maxClockOffsetMs,
  }
  recorder.record({ kind: 'run', seed: String(seed), exact: true, constants })
  // Deadlines do not apply before the cluster has started.
  const start = { id: 'start', fault: 'storm', target: 'world:start' } as const
  recorder.record({ kind: 'fault.on', ...start, params: {} })
  const processes = new Processes(sim)
  late.processes = processes
  const stores = new StoreRecording(
    recorder,
    (revision) => sim.store(GLOBAL_TIER).cluster.history.at(SETTINGS_KEY, revision),
    sim.limits === undefined,
  )
  sim.storeTap = stores
  const workers: DataWorkers[] = []
  const workersOf = (client: string): DataWorkers | undefined => workers.find(({ name }) => name === client)
  const answeredAt = new Set<string>()
  const moves = new MoveRecording(recorder, sim.store(GLOBAL_TIER), sim.disks)
  const net = new NetRecording(recorder, {
    moves,
    node: (name) => processes.node(name),
    disk: (name) => sim.disks.get(name),
    store: (region) => sim.store(region),
    onRead: (client, node, request, response) => workersOf(client)?.onRead(node, request, response),
    onWrite: (client, node, request, response) => {
      workersOf(client)?.onWrite(node, request, response)
      if (response.outcome?.$case !== 'results') return
      const token = formatToken(fromWireToken(response.outcome.value.token))
      for (const { sequence, index, duplicate } of response.outcome.value.items)
        if (!duplicate) answeredAt.add(`${request.shardId} ${request.session}/${sequence} ${index} ${token}`)
    },
  })
  const ledger = new LedgerRecording(sim, recorder)
  const schemas = profile.rollouts ? new SchemaRecording(sim, recorder) : undefined
  sim.network.tap = {
    arrived: (life, method, request) => {
      if (method === 'NodeService/RenewNode') stores.renewing(request as RenewNodeRequest)
      return net.arrived(life, method, request)
    },
    refused: (caller, server) => stores.refused(caller, server),
    handled: (call) => {
      net.handled(call)
      ledger.handled(call)
      schemas?.handled(call)
    },
    answered: (call) => {
      net.answered(call)
      recordOffer(call, recorder)
    },
  }
  const disks = profile.upkeep ? new DiskRecording(sim, recorder) : undefined
  const recordValues = profile.residency ? valueRecording(sim, recorder) : undefined
  processes.tap = {
    begun: (life) => {
      recorder.begin(life)
      schemas?.look(life.process.name)
    },
    gaveUp: (life) => recorder.end(life),
    clock: (life) => clockTapOf(recorder, life),
    ceiling: (life, ceilingMs) => recorder.by(life, { kind: 'hlc.ceil', ceilingMs }),
    synced: (life, shard, before, promised, lastIndex) => {
      net.synced(life, shard, before, promised, lastIndex)
      disks?.synced(life.process.name, shard, lastIndex)
      recordValues?.(life.process.name, shard)
    },
    flushed: (life) => schemas?.look(life.process.name),
  }
  recordLeaders(sim.store(GLOBAL_TIER), recorder)
  const trueClock = clockOf(new Machine(sim.scheduler, 'witnesses', 0, 0), (event) => event())
  const witnesses = new SimWitnesses(sim.stores.values(), recorder, trueClock)
  options.trace?.(sim, processes)

  processes.startAll(faults.flatMap(({ kind, target }) => (kind === 'node-joins' ? [target] : [])))
  const leaseReads = options.mutant === undefined ? drawLeaseReads(sim) : profile.leaseReads
  const clients = sim.plans.map((plan) => {
    const client = processes.startClient(plan, () => {})
    const life = lifeOf(sim, plan.client)
    recordFeed(client.router, life, recorder)
    recordRoutes(sim, client.router, life, recorder)
    const own = new DataWorkers(client, life, recorder, keysOf(profile), {
      ...profile,
      ...(leaseReads && { leaseReads }),
    })
    workers.push(own)
    return { client, life }
  })
  const unanswered: UnansweredOperations = new Map()
  const operators = clients.map(
    ({ client, life }) =>
      new Operator(client, life, recorder, profile, sim.plans, sim.random(`operator ${life.process.name}`), unanswered),
  )
  const [first] = operators
  if (first === undefined) throw new Error('assertion: a cluster without clients')
  const heir = clients[1]
  const aftermath = profile.aftermaths && heir && new Aftermath(heir.client, heir.life, sim.plans)
  const rules =
    profile.residency && heir ? new RuleSetter(heir.client, heir.life, sim.plans, sim.random('rules')) : undefined
  const changer = schemas && heir && new SchemaChanger(heir.client, heir.life, sim.random('schemas'))
  if (changer) for (const own of workers) own.versionToName = (...request) => changer.versionToName(...request)

  const nemesis = new Nemesis(sim, processes, recorder)
  let aim: ReturnType<typeof aimedFaults> | undefined
  const merges = new MergeRecording(sim.store(GLOBAL_TIER), sim.disks, (range) => nemesis.begin(aim?.(range) ?? []))
  const failures: string[] = []
  let quarantined = 0
  let finalized = 0
  const unhandled = (error: unknown): void => {
    failures.push(`unhandled rejection: ${textOf(error)}`)
  }
  process.on('unhandledRejection', unhandled)
  try {
    let up = false
    void first.setUp().then(() => {
      up = true
    })
    await sim.scheduler.run(SETUP_MS_MAX, () => up && workers.every(({ ready }) => ready))
    if (!up) failures.push('the cluster did not start')
    else {
      recorder.record({ kind: 'fault.off', ...start })
      for (const own of workers) own.start(profile.workersPerRegion)
      for (const operator of operators) operator.start()
      if (changer) {
        // Few rollouts get through the faults. So the first passes before them, and each fault meets an active version.
        void changer.run()
        await sim.scheduler.run(sim.nowMs + FIRST_GATE_MS_MAX, () => changer.hasActive)
        if (!changer.hasActive) failures.push('the first rollout did not pass its gate')
      }
      nemesis.begin(faults)
      options.onFaults?.(sim)
      void aftermath?.run(sim.random('aftermath').pick(profile.aftermaths ?? []))
      void rules?.run()
      processes.targetsFail = true
      if (isAimed) aim = aimedFaults(sim)
      await sim.scheduler.run(sim.nowMs + profile.faultyMs + 1)
      nemesis.healAll()
      rules?.stop()
      processes.targetsFail = false
      if (profile.upkeep) for (const operator of operators) operator.stop()
      const isUpgraded = sim.plans.every(({ region }) => processes.releases.get(region) === NEXT_RELEASE)
      if (isUpgraded) void first.finalizeUpgrade().then((version) => (finalized = version))
      await sim.scheduler.run(sim.nowMs + profile.healedMs)
      if (isUpgraded && finalized !== NEXT_RELEASE.format) failures.push('the upgrade was not finalized')
      for (const own of workers) own.stop()
      aftermath?.stop()
      for (const operator of operators) operator.stop()
      await sim.scheduler.run(sim.nowMs + DRAIN_MS_MAX, () => [...operators, ...workers].every(({ idle }) => idle))
      // A mutant's run has no time to heal.
      if (changer && options.mutant === undefined) {
        changer.windUp()
        await sim.scheduler.run(sim.nowMs + DRAIN_MS_MAX, () => changer.isDone)
        if (!changer.isDone) failures.push('the last rollout did not end')
        await sim.scheduler.run(sim.nowMs + CATCH_UP_MS)
        schemas?.finish()
      }
    }
    const sources = {
      newest: () => newestGenerations(sim.store(GLOBAL_TIER)),
      disks: sim.disks,
      lostDisks: sim.lostDisks,
      node: (name: string) => processes.node(name),
    }
    if (up) await sim.scheduler.run(sim.nowMs + DRAIN_MS_MAX, () => hasFinalState(sources))
    quarantined = recordFinalState(recorder, {
      ...sources,
      ended: merges.ended,
      keyspace: KEYSPACE,
      requestOf: ({ value }) => requestOfValue(value),
      answeredAt,
    })
    disks?.finish(processes)
    let finished = false
    void witnesses.finish(new AbortController().signal).then(() => {
      finished = true
    })
    await sim.scheduler.run(sim.nowMs + FINISH_MS_MAX, () => finished)
    if (!finished) failures.push('the store witnesses did not finish')
  } finally {
    process.off('unhandledRejection', unhandled)
  }
  recorder.endAll()
  failures.push(...sim.failures.map(failureText))
  const history = recorder.recorder.events
  const { trace } = sim.scheduler
  for (const event of history) trace.text(formatEvent(event))
  const work = workSum(workers)
  const verdicts = judgeAll(history, CHECKERS)
  const counts = {
    events: sim.scheduler.fired,
    ...work,
    ...disks?.counts,
    metadata: operators.reduce((sum, { counts: { done } }) => sum + done, 0),
    handOvers: operators.reduce((sum, { counts: { handOvers } }) => sum + handOvers, 0),
    cuts: operators.reduce((sum, { counts: { cuts } }) => sum + cuts, 0),
    ...merges.counts,
    ...aftermath?.counts,
    ...rules?.counts,
    ...schemas?.counts,
    served: net.counts.served,
    refusals: net.counts.refused,
    leaseReads: net.counts.leaseReads,
    nodeTakeovers: stores.counts.takes,
    earlyDeaths: verdicts.find(({ name }) => name === 'takeovers')?.counts['refusal'] ?? 0,
    plannedStops: stores.counts.surrenders,
    regionTakeovers: stores.counts.regionTakes,
    transfers: moves.counts.committed,
    abortedTransfers: moves.counts.aborted,
    abortedWhileFrozen: moves.counts.abortedFrozen,
    quarantined,
    moratoriumPromises: stores.counts.promises,
    refusedCommits: stores.counts.refusedCommits,
    storeElections: [...sim.stores.values()].reduce((sum, store) => sum + store.counts.elections, 0),
    lostMessages: sim.network.counts.lost,
    repeatedRequests: sim.network.counts.repeated,
    brokenCalls: sim.network.counts.broken,
    finalizedUpgrades: finalized === 0 ? 0 : 1,
    faults: [...nemesis.counts.values()].reduce((sum, count) => sum + count, 0),
  }
  return {
    seed,
    profile: profile.name,
    traceHash: trace.value,
    faults,
    verdicts,
    failures,
    voidBecause: voidOf(counts),
    counts,
    faultCounts: nemesis.counts,
    history,
    virtualMs: sim.nowMs,
  }
}

function drawFaults(sim: SimCluster): FaultStep[] {
  const random = sim.random('nemesis')
  if (sim.profile.upkeep) return drawUpkeep(sim, random)
  if (sim.profile.aftermaths) return drawLosses(sim, random)
  return [
    ...drawSchedule(sim, random),
    ...drawUpgrades(sim, sim.random('upgrades')),
    ...drawForgeries(sim, sim.random('forger')),
    ...drawRejections(sim, sim.random('firewall')),
  ]
}

/** In half of the runs, clients send lease reads only for a while. So nodes begin and cease to rely on their leases. */
function drawLeaseReads(sim: SimCluster): Profile['leaseReads'] {
  const random = sim.random('lease reads')
  const fromMs = random.between(0, sim.profile.faultyMs)
  return sim.profile.leaseReads ?? (random.chance(0.5) ? [fromMs, fromMs + random.between(2000, 10_000)] : undefined)
}

/** Why the run proves nothing; undefined if it does. */
function voidOf(counts: Readonly<Record<string, number>>): string | undefined {
  if (counts['ok'] === 0) return 'no write was acknowledged'
  if (counts['reads'] === 0) return 'no read was answered'
  // Clients that met no unusual event tested nothing. Runs without faults are not meant to.
  if (counts['faults'] !== 0 && EXERCISED.every((what) => counts[what] === 0)) return 'no fault had an effect'
  return undefined
}

/** A value of the workload contains the identity of its request. */
function requestOfValue(value: Uint8Array | undefined): { client: string; cseq: string } | undefined {
  if (value === undefined) return undefined
  const text = Buffer.from(value).toString('latin1')
  const slash = text.lastIndexOf('/')
  return { client: text.slice(0, slash), cseq: text.slice(slash + 1) }
}

/** Times at which a store got another leader. */
function recordLeaders(store: SimEtcd, recorder: SimRecorder): void {
  let told = store.term
  let goneAt: number | undefined
  store.onChange(() => {
    if (store.leader === undefined) goneAt ??= recorder.nowNs()
    if (store.leader === undefined || store.term === told) return
    const awayMs = goneAt === undefined ? 0 : (recorder.nowNs() - goneAt) / 1e6
    told = store.term
    goneAt = undefined
    recorder.record({ kind: 'store.led', tier: store.name, term: String(told), awayMs })
  })
}

function lifeOf(sim: SimCluster, name: string): Life {
  const { life } = sim.process(name)
  if (life === undefined) throw new Error(`assertion: ${name} does not run`)
  return life
}

function workSum(workers: readonly DataWorkers[]): WorkCounts {
  const sum: WorkCounts = { ok: 0, failed: 0, unknown: 0, reads: 0, refusedReads: 0 }
  for (const { counts } of workers) {
    sum.ok += counts.ok
    sum.failed += counts.failed
    sum.unknown += counts.unknown
    sum.reads += counts.reads
    sum.refusedReads += counts.refusedReads
  }
  return sum
}

const textOf = (error: unknown): string =>
  error instanceof Error
    ? `${error.message}${error.cause === undefined ? '' : ` (${textOf(error.cause)})`}`
    : String(error)

const failureText = ({ process, what, error, atMs }: Failure): string =>
  `${process}, ${what}, at ${atMs.toFixed(0)} ms: ${textOf(error)}`
