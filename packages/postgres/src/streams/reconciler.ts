import { InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { formatKeyRange, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import type { DatabaseAddress } from '../db/address.ts'
import { connectUntil } from '../db/connections.ts'
import type { Connections } from '../db/connections.ts'
import { union } from '../db/key-sets.ts'
import { Peer } from '../stored/peers.ts'
import type { DatabaseState } from '../stored/state.ts'
import type { Obstacle } from './obstacles.ts'
import { isCalledOff, mayBeCalledOff } from './plan/call-off.ts'
import { plan } from './plan/plan.ts'
import type { AgentLimits, Assignment, Facts, Step, Wait } from './plan/step.ts'
import { confirmBoots } from './proof/still-held.ts'
import { Schedule } from './schedule.ts'
import type { Batch } from './schedule.ts'
import type { StepContext } from './steps/context.ts'
import { isOutdatedPlan } from './steps/copies.ts'
import { runSteps } from './steps/run-step.ts'
import { PAUSING, warmUp } from './steps/warm-up.ts'
import { StreamUpkeep } from './stream-upkeep.ts'

/** The polling interval when nothing is awaited. */
const AT_REST_MS = 500
/** For this long after a change, a plan that waits for something polls every `HURRIED_MS`. */
const HURRY_MS = 3_000
const HURRIED_MS = 50
/**
 * After a plan with more than `steps` entries, the loop sleeps `restFactor` times as long as the planning took. Otherwise
 * planning would leave no CPU time for steps or lease renewals.
 */
const LARGE_PLAN = { steps: 16, restFactor: 3, restMsMax: 500 }
/** For this long after PostgreSQL has refused to set `synchronous_standby_names`, the agent does not try again. */
const REFUSAL_KEPT_MS = 60_000
/** How long a call of `forbid` stays in effect. The job that forbids keys repeats its request. */
const FORBIDDEN_KEPT_MS = 15_000
/** Steps that run so often that they are logged only at debug level. */
const ROUTINE: ReadonlySet<Step['kind']> = new Set([
  'advance-retention-slot',
  'remove-fence-row',
  'unfollow-owner',
  'release-copy',
  'read-record',
])

/**
 * The inherited options are only passed to the steps: the time left of a shard's write lease, the region's word that rows are no
 * longer needed here (`isReleased`), and the global tier's `record` of whether commits wait for the synchronous standby.
 */
export interface ReconcilerOptions extends Pick<StepContext, 'self' | 'leaseLeft' | 'isReleased' | 'record'> {
  readonly connections: Connections
  /** Reads the local state. `isRoutine` says that no step or notification has announced a change, which allows a cheaper read. */
  readonly observe: (isRoutine?: boolean) => Promise<DatabaseState>
  /** Returns the most recently read state, without a query. */
  readonly observed: () => DatabaseState
  readonly peers: ReadonlyMap<NodeId, DatabaseAddress>
  /** The shards that this database is to own or replicate. Undefined until the region has sent the complete list. */
  readonly assignments: () => readonly Assignment[] | undefined
  readonly synchronousStandby: NodeId | undefined
  /** Whether the database refuses writes while its synchronous standby is away. */
  readonly isStrict?: boolean | undefined
  readonly limits: AgentLimits
  readonly clock: Clock
  readonly log: Logger
  readonly random: () => number
  /** Awaited before the first plan. */
  readonly beforeFirstPlan?: (assignments: readonly Assignment[]) => Promise<void>
  /** Called before each plan. */
  readonly onState?: (local: DatabaseState) => void
}

/**
 * The control loop of replication, which runs in the agent, the process that manages a database. Each round:
 *
 * 1. reads the state of this database, and takes the last polled state of its peers, the databases of other regions;
 * 2. lets a pure planner compare that with the assignments: the shards that the control plane wants this database to own or to
 *    replicate. The plan has steps, and waits, which say why nothing can be done yet for some keys;
 * 3. starts the steps that `Schedule` finds due, in concurrent batches. A step may create a subscription, stop writes for a move,
 *    or delete a range's rows. Its end starts the next round.
 *
 * Every step can be repeated, and all progress is stored in the database, so the agent may be restarted at any time.
 */
export class Reconciler {
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly #options: ReconcilerOptions
  readonly #schedule: Schedule
  readonly #sleep: InterruptibleSleep
  /** Background loops that keep the subscriptions' settings, URLs and passwords current. */
  readonly #upkeep: StreamUpkeep
  /** Connections reserved for the steps during which application writes are paused. */
  readonly #forPauses: Connections
  /** Cancels running batches that a change of the assignments has made pointless. */
  readonly #cancellations = new Map<Batch, AbortController>()
  #synchronousRefusedMs = -Infinity
  /** The id of the last move for which a connection was warmed up. */
  #warmedFor: string | undefined
  #waits: readonly Wait[] = []
  /** The keys passed to `forbid`, each until its request expires. */
  #forbidden: readonly { readonly keys: readonly KeyRange[]; readonly untilMs: number }[] = []
  #isPlanWaiting = false
  /** When the assignments last changed, or a step without a delay last succeeded. */
  #changedMs = -Infinity
  /** When the last read of the local state ended. Undefined if the database has changed since that read began. */
  #readMs: number | undefined

  constructor(options: ReconcilerOptions) {
    const { clock, log } = options
    this.#options = options
    this.#schedule = new Schedule(options.random)
    this.#sleep = new InterruptibleSleep(clock)
    this.#forPauses = options.connections.separatePool()
    this.#upkeep = new StreamUpkeep(options)
    // While the plan waits, each peer is polled faster, and each poll of a peer starts a new plan.
    const isAwaited = (): boolean => this.#isHurried
    const onRead = (): void => (this.#isPlanWaiting ? this.planAgain() : undefined)
    this.peers = new Map(
      [...options.peers].map(([node, address]) => [node, new Peer({ node, address, clock, log, isAwaited, onRead })]),
    )
  }

  /** Messages for the operator about steps that fail or wait. */
  get obstacles(): Obstacle[] {
    const waits = this.#waits.flatMap(({ on, obstacle }) => (obstacle === undefined ? [] : [{ on, obstacle }]))
    return [...this.#schedule.failures, ...this.#upkeep.obstacles, ...waits]
  }

  get #isHurried(): boolean {
    return this.#isPlanWaiting && this.#options.clock.nowMs() - this.#changedMs < HURRY_MS
  }

  /** The time until the local database is read again. */
  get #restMs(): number {
    return (this.#readMs ?? -Infinity) + (this.#isHurried ? HURRIED_MS : AT_REST_MS) - this.#options.clock.nowMs()
  }

  /** Reads the state and plans at once. Call it when the local database has changed. */
  wake(): void {
    this.#readMs = undefined
    this.#sleep.interrupt()
  }

  /**
   * Plans at once from the last state, after a change outside the local database. That is as safe as a slow read, and
   * saves time while writes may be waiting.
   */
  planAgain(): void {
    this.#sleep.interrupt()
  }

  /**
   * Call it when the node's shards or their generations have changed.
   *
   * @param needsPeers discards the known state of the other databases, because it is too old for the new assignments
   */
  reassigned(needsPeers = true): void {
    this.#changedMs = this.#options.clock.nowMs()
    for (const peer of this.peers.values()) peer[needsPeers ? 'forget' : 'wake']()
  }

  /** Warms a connection up for a transfer (the planned move of a range) that is about to pause writes, to shorten that pause. */
  warmUpForPause(operation: string): void {
    if (operation === this.#warmedFor) return
    this.#warmedFor = operation
    const { observed, log } = this.#options
    this.#forPauses
      .use((db) => warmUp(db, observed()))
      .catch((err: unknown) => log.debug({ err }, 'no warm connection'))
  }

  /**
   * Marks keys (tenants) as forbidden in this region, as by a residency rule. Their rows are then deleted without the usual
   * delay, once they are no longer assigned here. All other conditions for a deletion still hold.
   */
  forbid(keys: readonly KeyRange[]): void {
    this.#forbidden = [...this.#forbidden, { keys, untilMs: this.#options.clock.nowMs() + FORBIDDEN_KEPT_MS }]
    this.wake()
  }

  /** Assembles the planner's input. */
  factsOf(observed: DatabaseState, assignments: readonly Assignment[]): Facts {
    const { self, synchronousStandby, isStrict, record, limits, clock } = this.#options
    // After PostgreSQL has refused it, tell the planner for a while that the agent may not set `synchronous_standby_names`.
    const local =
      clock.nowMs() - this.#synchronousRefusedMs < REFUSAL_KEPT_MS ? { ...observed, maySynchronize: false } : observed
    const peers = new Map([...this.peers].map(([node, { state }]) => [node, state]))
    this.#forbidden = this.#forbidden.filter(({ untilMs }) => untilMs > clock.nowMs())
    const forbidden = union(this.#forbidden.flatMap(({ keys }) => keys))
    return {
      self,
      assignments,
      local,
      peers,
      synchronousStandby,
      isStrict,
      recorded: record?.recorded,
      limits,
      forbidden,
    }
  }

  /** Runs until the signal aborts, and rejects if the local database cannot be read. */
  async run(signal: AbortSignal): Promise<void> {
    const { observed, assignments: assignmentsNow, clock } = this.#options
    let { beforeFirstPlan } = this.#options
    await this.#upkeep.start(signal)
    for (;;) {
      // Note the running steps before the read. One that ends during the read may be missing from the state, and be planned
      // again.
      const busy = this.#schedule.running
      const local = this.#restMs > 0 ? observed() : await this.#read()
      this.#options.onState?.(local)
      const assignments = assignmentsNow()
      if (assignments !== undefined && beforeFirstPlan !== undefined) {
        await beforeFirstPlan(assignments)
        beforeFirstPlan = undefined
        // The assignments may have changed meanwhile.
        continue
      }
      if (assignments !== undefined) {
        const begunMs = clock.nowMs()
        this.#cancelObsolete(assignments)
        const facts = this.factsOf(local, assignments)
        const planned = plan(facts)
        const steps = planned.filter((each) => each.kind !== 'wait')
        this.#waits = planned.filter((each) => each.kind === 'wait')
        // The end of a step wakes the loop, so only waits need fast polling. A delayed step (`afterMs`) counts as a wait if it
        // begins to own a range, or stops replicating one (`seal-copy`), because a later poll may end its delay.
        this.#isPlanWaiting = planned.some(
          (each) =>
            each.kind === 'wait' ||
            ((each.kind === 'begin-ownership' || each.kind === 'seal-copy') && each.afterMs !== undefined),
        )
        for (const batch of this.#schedule.take(steps, busy, clock.nowMs()))
          void this.#carryOut(batch, local, facts.peers, signal)
        if (planned.length > LARGE_PLAN.steps)
          await clock.sleep(Math.min(LARGE_PLAN.restMsMax, LARGE_PLAN.restFactor * (clock.nowMs() - begunMs)), signal)
      }
      await this.#sleep.wait(Math.max(0, Math.ceil(this.#restMs)), signal)
    }
  }

  async #read(): Promise<DatabaseState> {
    const isRoutine = this.#readMs !== undefined && this.#schedule.running.length === 0
    // Infinity stands for a read in progress. If `wake` clears it meanwhile, the loop reads again at once.
    this.#readMs = Infinity
    const local = await this.#options.observe(isRoutine)
    if (this.#readMs === Infinity) this.#readMs = this.#options.clock.nowMs()
    return local
  }

  #cancelObsolete(assignments: readonly Assignment[]): void {
    for (const [batch, cancellation] of this.#cancellations)
      if (batch.some((step) => isCalledOff(step, assignments))) cancellation.abort(new Error('it was called off'))
  }

  #peer(node: NodeId): Peer {
    const peer = this.peers.get(node)
    if (peer === undefined) throw new MeridianError('CONFIG_INVALID', `${node} is not among the peers of this agent`)
    return peer
  }

  /** Runs one batch, logs its outcome, and tells the schedule. A step that fails is planned again, and retried after a backoff. */
  async #carryOut(batch: Batch, local: DatabaseState, polled: Facts['peers'], ended: AbortSignal): Promise<void> {
    const [step] = batch
    const { self, clock, log, leaseLeft, isReleased, record } = this.#options
    const connections = PAUSING.has(step.kind) ? this.#forPauses : this.#options.connections
    const peer = 'peer' in step ? this.peers.get(step.peer) : undefined
    // Abort when the peer goes silent: a step that hangs on a lost region must not block a takeover of its keys.
    using done = new LinkedAbort(ended, peer?.silence)
    const { signal } = done
    const addressOf = (node: NodeId): DatabaseAddress => this.#peer(node).address
    const connectTo: StepContext['connectTo'] = (node, options) =>
      connectUntil(addressOf(node), { applicationName: 'meridian peer', ...options }, signal)
    const confirmPeers = (): Promise<void> => confirmBoots(polled, (node) => this.#peer(node).pollAgain(signal))
    const fields = {
      step: step.kind,
      on: typeof step.on === 'string' ? step.on : formatKeyRange(step.on),
      ...(batch.length > 1 && { ranges: batch.length }),
      ...('why' in step && { why: step.why }),
    }
    const nodes = [self, ...this.peers.keys()].toSorted()
    // PostgreSQL names a table synchronization slot after the subscriber's system identifier and the subscription's oid. Clones
    // of one server (twins) share that identifier, so their slot names could collide. Each twin therefore picks different oids,
    // by its `place` among the nodes. A peer whose identifier is not known yet counts as a twin.
    const hasTwin = [...this.peers.values()].some(({ system = local.system }) => system === local.system)
    const twin = hasTwin ? { place: nodes.indexOf(self), count: nodes.length } : undefined
    const begunMs = clock.nowMs()
    // Some steps wait for applications' transactions. `calledOff` ends that wait if the assignments no longer ask for the step.
    if (mayBeCalledOff(step)) this.#cancellations.set(batch, new AbortController())
    const calledOff = this.#cancellations.get(batch)?.signal
    let failure: string | undefined
    try {
      log.debug(fields, 'step begun')
      const context = { self, local, clock, log, signal, connectTo, addressOf, twin, leaseLeft, isReleased, record }
      const waiting = { graceMs: this.#options.limits.writerGraceMs, ...(calledOff && { calledOff }) }
      await connections.use((db) => runSteps({ ...context, ...waiting, confirmPeers, db }, batch), signal)
      if (step.afterMs === undefined) this.#changedMs = clock.nowMs()
      // The operator should see that a lagging standby has lost its slot, that writes have stopped, or that commits no longer
      // wait for a synchronous standby.
      const isWarning =
        (step.kind === 'drop-slot' && step.overLimit) ||
        step.kind === 'stop-writes' ||
        (step.kind === 'set-synchronous' && step.names === '')
      // A delayed `start-stream` is repeated for as long as an apply worker does not run, so it counts as routine.
      const level = isWarning
        ? 'warn'
        : ROUTINE.has(step.kind) || (step.kind === 'start-stream' && step.afterMs !== undefined)
          ? 'debug'
          : 'info'
      log[level]({ ...fields, tookMs: Math.round(clock.nowMs() - begunMs) }, 'step done')
    } catch (error) {
      // A step that was cancelled, or planned from an outdated state, has not failed, and gets no backoff.
      failure = isOutdatedPlan(error) || calledOff?.aborted ? undefined : messageOf(error)
      if (step.kind === 'set-synchronous' && isMeridianError(error, 'FORBIDDEN'))
        this.#synchronousRefusedMs = clock.nowMs()
      // Log only the message: the details of a PostgreSQL error may contain the application's rows.
      if (!ended.aborted && failure !== undefined) log.warn({ ...fields, reason: failure }, 'step failed')
    }
    done.abort(new Error('the step has ended'))
    this.#cancellations.delete(batch)
    peer?.wake()
    this.#schedule.ended(batch, clock.nowMs(), failure)
    this.wake()
  }
}
