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
import type { AgentLimits, Assignment, Facts, Step, Wait } from './plan/step.ts'
import { Schedule } from './schedule.ts'
import type { Batch } from './schedule.ts'
import type { StepContext } from './steps/context.ts'
import { isOutdatedPlan } from './steps/copies.ts'
import { runSteps } from './steps/run-step.ts'
import { PAUSING, warmUp } from './steps/warm-up.ts'
import { StreamUpkeep } from './stream-upkeep.ts'
import { planWithOldStreams } from './upgrade/old-plan.ts'

const AT_REST_MS = 500
/** For so long after a change, the databases are read more often, ms. */
const HURRY_MS = 3_000
const HURRIED_MS = 50
/** A plan with more steps is followed by a rest. Otherwise planning would leave no time for them, or for the leases. */
const LARGE_PLAN = { steps: 16, restFactor: 3, restMsMax: 500 }
/** For so long after the server has refused the synchronous mode, the agent does without, ms. */
const REFUSAL_KEPT_MS = 60_000
/** A job says again and again which keys are forbidden. Its word counts for so long, ms. */
const FORBIDDEN_KEPT_MS = 15_000
/** Steps that run all the time. */
const ROUTINE: ReadonlySet<Step['kind']> = new Set([
  'advance-spare',
  'remove-fence-row',
  'unfollow-owner',
  'release-copy',
  'read-record',
])

export interface ReconcilerOptions extends Pick<StepContext, 'self' | 'leaseLeft' | 'isReleased' | 'record'> {
  readonly connections: Connections
  readonly observe: () => Promise<DatabaseState>
  /** The last state that anybody has read. */
  readonly observed: () => DatabaseState
  readonly peers: ReadonlyMap<NodeId, DatabaseAddress>
  /** Undefined until the region has told them all. */
  readonly assignments: () => readonly Assignment[] | undefined
  readonly synchronousStandby: NodeId | undefined
  readonly isStrict?: boolean | undefined
  readonly limits: AgentLimits
  readonly clock: Clock
  readonly log: Logger
  readonly random: () => number
  /** Called before each plan. */
  readonly onState?: (local: DatabaseState) => void
}

/** Reads the state, plans, and starts the steps. It remembers nothing that a restart would need. */
export class Reconciler {
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly #options: ReconcilerOptions
  readonly #schedule: Schedule
  readonly #sleep: InterruptibleSleep
  readonly #upkeep: StreamUpkeep
  readonly #forPauses: Connections
  readonly #callOffs = new Map<Batch, AbortController>()
  #refusedMs = -Infinity
  #warmedFor: string | undefined
  #waits: readonly Wait[] = []
  #forbidden: readonly { readonly keys: readonly KeyRange[]; readonly untilMs: number }[] = []
  #isUnsettled = false
  #changedMs = -Infinity
  /** When the last reading ended. Undefined: the database has changed since it began. */
  #readMs: number | undefined

  constructor(options: ReconcilerOptions) {
    const { clock, log } = options
    this.#options = options
    this.#schedule = new Schedule(options.random)
    this.#sleep = new InterruptibleSleep(clock)
    this.#forPauses = options.connections.apart()
    this.#upkeep = new StreamUpkeep(options)
    const isAwaited = (): boolean => this.#isHurried
    const onRead = (): void => (this.#isUnsettled ? this.planAgain() : undefined)
    this.peers = new Map(
      [...options.peers].map(([node, address]) => [node, new Peer({ node, address, clock, log, isAwaited, onRead })]),
    )
  }

  get obstacles(): Obstacle[] {
    const waits = this.#waits.flatMap(({ on, obstacle }) => (obstacle === undefined ? [] : [{ on, obstacle }]))
    return [...this.#schedule.failures, ...this.#upkeep.obstacles, ...waits]
  }

  get #isHurried(): boolean {
    return this.#isUnsettled && this.#options.clock.nowMs() - this.#changedMs < HURRY_MS
  }

  /** Until the own database is read again. */
  get #restMs(): number {
    return (this.#readMs ?? -Infinity) + (this.#isHurried ? HURRIED_MS : AT_REST_MS) - this.#options.clock.nowMs()
  }

  /** The own database has changed. */
  wake(): void {
    this.#readMs = undefined
    this.#sleep.interrupt()
  }

  /** Something else has changed. To plan by the last reading is as if that had taken longer, and writes may be waiting. */
  planAgain(): void {
    this.#sleep.interrupt()
  }

  /** The node has other shards or generations. @param needsPeers what was read of the other databases is too old for them */
  reassigned(needsPeers = true): void {
    this.#changedMs = this.#options.clock.nowMs()
    for (const peer of this.peers.values()) peer[needsPeers ? 'forget' : 'wake']()
  }

  /** A transfer is about to pause writes. */
  expectPause(operation: string): void {
    if (operation === this.#warmedFor) return
    this.#warmedFor = operation
    const { observed, log } = this.#options
    this.#forPauses
      .use((db) => warmUp(db, observed()))
      .catch((err: unknown) => log.debug({ err }, 'no warm connection'))
  }

  /** Rows of these keys that are not assigned here go without the usual delay. All other conditions of a deletion stay. */
  forbid(keys: readonly KeyRange[]): void {
    this.#forbidden = [...this.#forbidden, { keys, untilMs: this.#options.clock.nowMs() + FORBIDDEN_KEPT_MS }]
    this.wake()
  }

  factsOf(observed: DatabaseState, assignments: readonly Assignment[]): Facts {
    const { self, synchronousStandby, isStrict, record, limits, clock } = this.#options
    const local = clock.nowMs() - this.#refusedMs < REFUSAL_KEPT_MS ? { ...observed, maySynchronize: false } : observed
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

  /** @throws what the reading of the own database throws */
  async run(signal: AbortSignal): Promise<void> {
    const { observed, assignments: assignmentsNow, clock } = this.#options
    await this.#upkeep.start(signal)
    for (;;) {
      const busy = this.#schedule.running
      const local = this.#restMs > 0 ? observed() : await this.#read()
      this.#options.onState?.(local)
      const assignments = assignmentsNow()
      if (assignments !== undefined) {
        const begunMs = clock.nowMs()
        this.#callOff(assignments)
        const planned = planWithOldStreams(this.factsOf(local, assignments))
        const steps = planned.filter((each) => each.kind !== 'wait')
        this.#waits = planned.filter((each) => each.kind === 'wait')
        // The end of a step wakes the loop. Only waits need polling.
        this.#isUnsettled = planned.some(
          (each) =>
            each.kind === 'wait' ||
            ((each.kind === 'begin-ownership' || each.kind === 'seal-copy') && each.afterMs !== undefined),
        )
        for (const batch of this.#schedule.take(steps, busy, clock.nowMs())) void this.#carryOut(batch, local, signal)
        if (planned.length > LARGE_PLAN.steps)
          await clock.sleep(Math.min(LARGE_PLAN.restMsMax, LARGE_PLAN.restFactor * (clock.nowMs() - begunMs)), signal)
      }
      await this.#sleep.wait(Math.max(0, Math.ceil(this.#restMs)), signal)
    }
  }

  async #read(): Promise<DatabaseState> {
    this.#readMs = Infinity
    const local = await this.#options.observe()
    if (this.#readMs === Infinity) this.#readMs = this.#options.clock.nowMs()
    return local
  }

  #callOff(assignments: readonly Assignment[]): void {
    for (const [batch, callOff] of this.#callOffs)
      if (batch.some((step) => isCalledOff(step, assignments))) callOff.abort(new Error('it was called off'))
  }

  #peer(node: NodeId): Peer {
    const peer = this.peers.get(node)
    if (peer === undefined) throw new MeridianError('CONFIG_INVALID', `${node} is not among the peers of this agent`)
    return peer
  }

  async #carryOut(batch: Batch, local: DatabaseState, ended: AbortSignal): Promise<void> {
    const [step] = batch
    const { self, clock, log, leaseLeft, isReleased, record } = this.#options
    const connections = PAUSING.has(step.kind) ? this.#forPauses : this.#options.connections
    const peer = 'peer' in step ? this.peers.get(step.peer) : undefined
    // A step that hangs on a lost region must not keep its keys from a takeover.
    using done = new LinkedAbort(ended, peer?.silence)
    const { signal } = done
    const addressOf = (node: NodeId): DatabaseAddress => this.#peer(node).address
    const connectTo: StepContext['connectTo'] = (node, options) =>
      connectUntil(addressOf(node), { applicationName: 'meridian peer', ...options }, signal)
    const fields = {
      step: step.kind,
      on: typeof step.on === 'string' ? step.on : formatKeyRange(step.on),
      ...(batch.length > 1 && { ranges: batch.length }),
      ...('why' in step && { why: step.why }),
    }
    const nodes = [self, ...this.peers.keys()].toSorted()
    const hasTwin = [...this.peers.values()].some(({ system = local.system }) => system === local.system)
    const twin = hasTwin ? { place: nodes.indexOf(self), count: nodes.length } : undefined
    const begunMs = clock.nowMs()
    if (mayBeCalledOff(step)) this.#callOffs.set(batch, new AbortController())
    const calledOff = this.#callOffs.get(batch)?.signal
    let failure: string | undefined
    try {
      log.debug(fields, 'step begun')
      const context = { self, local, clock, log, signal, connectTo, addressOf, twin, leaseLeft, isReleased, record }
      await connections.use((db) => runSteps({ ...context, db, ...(calledOff && { calledOff }) }, batch), signal)
      if (step.afterMs === undefined) this.#changedMs = clock.nowMs()
      const isWarning =
        (step.kind === 'drop-slot' && step.overLimit) ||
        step.kind === 'stop-writes' ||
        (step.kind === 'set-synchronous' && step.names === '')
      const level = isWarning
        ? 'warn'
        : ROUTINE.has(step.kind) || (step.kind === 'start-stream' && step.afterMs !== undefined)
          ? 'debug'
          : 'info'
      log[level]({ ...fields, tookMs: Math.round(clock.nowMs() - begunMs) }, 'step done')
    } catch (error) {
      failure = isOutdatedPlan(error) || calledOff?.aborted ? undefined : messageOf(error)
      if (step.kind === 'set-synchronous' && isMeridianError(error, 'FORBIDDEN')) this.#refusedMs = clock.nowMs()
      // Only the message: the details of a database's error may hold the application's rows.
      if (!ended.aborted && failure !== undefined) log.warn({ ...fields, reason: failure }, 'step failed')
    }
    done.abort(new Error('the step has ended'))
    this.#callOffs.delete(batch)
    peer?.wake()
    this.#schedule.ended(batch, clock.nowMs(), failure)
    this.wake()
  }
}
