import { EndlessKeys } from '@meridian/agent'
import type { ShardPosition } from '@meridian/protocol'
import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { overlapping, union } from '../../src/db/key-sets.ts'
import { memo } from '../../src/db/memo.ts'
import type { DatabaseState } from '../../src/stored/state.ts'
import { FenceAssignments } from '../../src/streams/fence-assignments.ts'
import { isCalledOff } from '../../src/streams/plan/call-off.ts'
import { needsPeers } from '../../src/streams/plan/owner.ts'
import { plan } from '../../src/streams/plan/plan.ts'
import { AGENT_LIMITS } from '../../src/streams/plan/step.ts'
import type { Assignment, Facts, Planned, Step } from '../../src/streams/plan/step.ts'
import { positionsOf } from '../../src/streams/positions.ts'
import { Schedule } from '../../src/streams/schedule.ts'
import type { Batch } from '../../src/streams/schedule.ts'
import { KnownRecord } from '../../src/streams/standby-record.ts'
import type { Database } from './database.ts'
import { OUTDATED, StepFailure } from './steps/context.ts'
import type { Work } from './steps/context.ts'
import { runSteps } from './steps/run-step.ts'
import type { World } from './world.ts'

/**
 * The agent's delays, scaled to the simulation. A step takes a whole tick here, so `settleMs` is longer than the real
 * one.
 */
const LIMITS = { ...AGENT_LIMITS, idleMs: 5_000, deleteAfterMs: 8_000, synchronousWaitMs: 6_000, settleMs: 6_000 }

const SLOW_STEP_MS = 15_000
const LOGGED_FIELDS = new Set(['why', 'standing', 'gap', 'lsn', 'names', 'peer'])
const NONE: ReadonlyMap<never, never> = new Map<never, never>()

const leaseKeyOf = memo(({ shard, generation }: Assignment): string => `${shard} ${generation}`)
const textOf = memo((assignments: readonly Assignment[]): string => JSON.stringify(assignments))

/** Makes the retention slot, which retains WAL for listing lost transactions, advance as often as under a heavy load. */
const withFastRetentionSlot = (step: Step): Step =>
  step.kind === 'advance-retention-slot' ? { ...step, afterMs: 2_000 } : step

/**
 * One simulated run of a database's agent, from its start until it is killed. It models `AgentRun`, `Reconciler` and
 * `Peer`, but calls the real planner and schedule. `World` calls its methods in a random order in each tick.
 *
 * An assignment is the control plane's order to own a key range (a shard), or to be its standby. A fence row permits
 * writes to a shard until its lease ends. The lease of a range without standbys is endless, once the global tier (the
 * consensus store of all regions) has recorded that.
 */
export class Agent {
  assignments: readonly Assignment[] | undefined
  planned: readonly Planned[] = []
  /** If set, random steps hang for up to 8 s. */
  isSlow = false
  /** Each step of this kind hangs for `SLOW_STEP_MS` before it begins. */
  slowKind: string | undefined
  /** The agent receives no new assignments until this time. */
  noAssignmentsUntilMs = 0
  /** The agent's polls of other databases time out until this time. */
  noPollsUntilMs = 0
  /** The agent writes no heartbeat row (mark) until this time. */
  noMarksUntilMs = 0
  readonly #world: World
  readonly #db: Database
  readonly #schedule: Schedule
  readonly #peers = new Map<NodeId, DatabaseState | string | undefined>()
  readonly #running = new Map<Batch, Work>()
  readonly #leases = new Map<string, number>()
  readonly #fenceAssignments = new FenceAssignments()
  readonly #endless = new EndlessKeys()
  readonly #record = new KnownRecord()
  #assignmentsJson = ''
  readonly #stuckUntilMs = new WeakMap<Batch, number>()

  constructor(world: World, db: Database) {
    this.#world = world
    this.#db = db
    this.#schedule = new Schedule(() => world.random.next())
    for (const other of world.databases) if (other !== db) this.#peers.set(other.node, undefined)
    db.recordBoot()
    this.#endless.grant(union(this.#endlessRows()))
  }

  facts(): Facts {
    const [self, assignments, local] = [this.#db.node, this.assignments ?? [], this.#db.observe()]
    const synchronousStandby = this.#world.synchronousStandbyOf(self)
    const isStrict = synchronousStandby && this.#world.isStrict
    const recorded = synchronousStandby && this.#record.recorded
    return { self, assignments, local, peers: this.#peers, synchronousStandby, isStrict, recorded, limits: LIMITS }
  }

  position(shard: ShardId): ShardPosition | undefined {
    const waits = this.planned.flatMap((it) =>
      it.kind === 'wait' && it.obstacle ? { on: it.on, obstacle: it.obstacle } : [],
    )
    const obstacles = [...this.#schedule.failures, ...waits]
    return positionsOf(Object.assign(this.facts(), { obstacles, lost: NONE, copiedBytes: NONE }), new Set([shard]))[0]
  }

  assign(assignments: readonly Assignment[]): void {
    const assignmentsJson = textOf(assignments)
    if (assignmentsJson === this.#assignmentsJson || this.#db.clock.nowMs < this.noAssignmentsUntilMs) return
    this.#assignmentsJson = assignmentsJson
    const added = assignments.filter(
      (assignment) =>
        !this.assignments?.some((it) => leaseKeyOf(it) === leaseKeyOf(assignment) && it.role === assignment.role),
    )
    if (added.some((assignment) => needsPeers(this.#db.observe(), assignment)))
      for (const [node, state] of this.#peers) if (typeof state === 'object') this.#peers.set(node, undefined)
    const isLeased = (assignment: Assignment) => (this.#leases.get(leaseKeyOf(assignment)) ?? 0) > this.#db.clock.nowMs
    this.assignments = assignments.map((assignment) =>
      Object.defineProperty({ ...assignment }, 'leased', { get: () => isLeased(assignment) }),
    )
    this.renewLeases([], 0)
  }

  /**
   * Extends the leases of the `granted` assignments, and applies all leases to the fence rows, as `FenceLeases` does.
   *
   * @returns false if an open fence row still has the lease that an earlier run of the agent gave it
   */
  renewLeases(granted: readonly Assignment[], untilMs: number): boolean {
    const { disk, leases } = this.#db
    for (const assignment of granted) this.#leases.set(leaseKeyOf(assignment), untilMs)
    const byShard = this.#fenceAssignments.of(disk.fenceRows, this.assignments)
    const ends = disk.fenceRows.map((row) => {
      const assignment = byShard.get(row.shard)
      const endMs = assignment === null ? 0 : this.#leaseEnd(assignment, row, leases.get(row.shard) === Infinity)
      if (endMs !== undefined) leases.set(row.shard, endMs)
      return row.isOpen ? endMs : 0
    })
    return !ends.includes(undefined)
  }

  /**
   * Models one round of `recordEndlessKeys`: shortens leases that must no longer be endless, and then updates the
   * record.
   */
  recordEndless(): void {
    const [{ node }, { ranges, endlessKeys, mutant }] = [this.#db, this.#world]
    const wanted = union(ranges.all.filter(({ owner, standbys }) => owner === node && standbys.length === 0))
    if (!this.#endless.narrow(wanted, endlessKeys.get(node) ?? [])) return
    if (mutant.flaw !== 'no shortening') {
      this.renewLeases([], 0)
      if (!this.#endlessRows().every((row) => this.#endless.has(row))) return
    }
    if (mutant.flaw !== 'endless not recorded') endlessKeys.set(node, wanted)
    this.#endless.grant(wanted)
  }

  #endlessRows(): KeyRange[] {
    const { disk, leases } = this.#db
    return disk.fenceRows.filter(({ shard }) => leases.get(shard) === Infinity)
  }

  read(peer: Database): void {
    if (this.#db.reaches(peer) && this.#db.clock.nowMs >= this.noPollsUntilMs)
      return void this.#peers.set(peer.node, peer.observe(true))
    this.#peers.set(peer.node, 'no answer')
    for (const batch of this.#running.keys())
      if ('peer' in batch[0] && batch[0].peer === peer.node) this.#end(batch, 'no answer')
  }

  reconcile(): void {
    if (this.assignments === undefined) return
    const [world, db, facts] = [this.#world, this.#db, this.facts()]
    this.planned = (world.mutant.plan ?? plan)(facts)
    const steps = this.planned.filter((each) => each.kind !== 'wait').map(withFastRetentionSlot)
    world.ledger.checkPlan(db, facts, steps)
    const leaseEnd = (assignment: Assignment) => this.#leaseEnd(assignment, assignment) ?? 0
    const context = { world, db, local: facts.local, leaseEnd, record: this.#record }
    for (const batch of this.#schedule.take(steps, this.#schedule.running, db.clock.nowMs))
      this.#running.set(
        batch,
        runSteps({ ...context, peers: new Map(facts.peers), isCalledOff: () => this.#isCalledOff(batch) }, batch),
      )
  }

  /** Advances each running step by up to two transactions. */
  work(): void {
    const { random, clock } = this.#world
    for (const [batch, work] of this.#running) {
      if (batch[0].kind === this.slowKind && !this.#stuckUntilMs.has(batch))
        this.#stuckUntilMs.set(batch, clock.nowMs + SLOW_STEP_MS)
      if ((this.#stuckUntilMs.get(batch) ?? 0) > clock.nowMs) continue
      if (this.isSlow && random.int(5) === 0) {
        this.#stuckUntilMs.set(batch, clock.nowMs + random.int(8_000))
        continue
      }
      const count = random.pick([0, 1, 1, 2, 2, 2, 2, 2])
      try {
        if ((count > 0 && work.next().done) || (count > 1 && work.next().done)) this.#end(batch)
      } catch (error) {
        if (!(error instanceof StepFailure)) throw error
        this.#end(batch, error.message)
      }
    }
  }

  #isCalledOff(batch: Batch): boolean {
    return this.#world.mutant.flaw !== 'no call-off' && batch.some((step) => isCalledOff(step, this.assignments ?? []))
  }

  #leaseEnd(assignment: Assignment | undefined, keys: KeyRange, isEndless = false): number | undefined {
    if (this.#world.mutant.flaw === 'endless leases') return Infinity
    const leads = !assignment || overlapping(this.assignments ?? [], assignment).some(({ role }) => role === 'leader')
    if (!leads || this.#db.disk.boot.standing !== 'resumed') return 0
    const endMs = assignment && this.#leases.get(leaseKeyOf(assignment))
    return (isEndless || (endMs ?? 0) > this.#db.clock.nowMs) && this.#endless.has(keys) ? Infinity : endMs
  }

  #end(batch: Batch, failure?: string): void {
    this.#running.delete(batch)
    this.#schedule.ended(batch, this.#db.clock.nowMs, failure === OUTDATED ? undefined : failure)
    for (const step of batch) {
      const on = typeof step.on === 'string' ? step.on : `[${step.on.start},${step.on.end})`
      const fields = Object.keys(step).filter((field) => LOGGED_FIELDS.has(field))
      const how =
        failure === undefined
          ? fields.map((field): unknown => Reflect.get(step, field)).join(' ')
          : `FAILED: ${failure}`
      this.#world.say(`  ${this.#db.node} ${step.kind} ${on} ${how}`)
    }
  }
}
