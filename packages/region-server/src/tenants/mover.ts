import { hash } from 'node:crypto'
import { hasEnded, MovePace, UNPACED_MAX } from '@meridian/global'
import type { JobRecord, JournalEntry } from '@meridian/global'
import {
  counted,
  cutText,
  formatTenant,
  getOrInsert,
  isMeridianError,
  MeridianError,
  operationId,
  OWNERSHIP_BATCH_MAX,
  transferWords,
} from '@meridian/topology'
import type { Key, KeyspaceName, OperationId, OwnershipCommand, RangeDescriptor, RegionId } from '@meridian/topology'
import { REASON_CHARS_MAX } from '@meridian/protocol'
import { LATE_LEASE, leaseObjection, wasAbortedByLateLease } from '../lease-objection.ts'
import type { ServerParts } from '../server-parts.ts'
import { tenantBytes } from './tenant-bytes.ts'
import { CopyWatch } from './copy-watch.ts'
import type { Goal } from './goals.ts'
import { flatMapInTurns } from '../in-turns.ts'
import { hasForeignRule, nextStep, withRuns } from './next-step.ts'
import type { GoalInRun, Step } from './next-step.ts'
import { Waves } from './waves.ts'

/** After so many ranges have failed in a row, no more begin. */
const FAILURES_MAX = 16
/** Transfers of one range, if a late lease of the target aborts them. Each may have paused its writes. */
const TRIES_MAX = 5
/** Changes of rules at a time: each is a commit. */
const RULES_MAX = 32
/** A tenant is given up when its next step has failed for so long, ms. */
const PATIENCE_MS = 60_000
const PAUSE_MS = { least: 25, most: 250, afterError: 500 }

const STEP_WORDS: Readonly<Record<Exclude<Step['kind'], 'copy'>, string>> = {
  cut: 'giving it a range of its own',
  rule: 'changing its residency',
  standbys: 'changing its standbys',
  transfer: 'beginning its move',
  busy: 'waiting for another change of its range',
  done: 'done',
}

/** The next step of one range, and the tenants in it. */
interface Task {
  readonly range: RangeDescriptor
  readonly step: Step
  readonly goal: GoalInRun
  readonly goals: GoalInRun[]
}

/** Brings the tenants of one job to their goals. It reads all progress from the ranges, so any server can go on. */
export class Mover {
  /** Why tenants were given up. */
  readonly failed = new Map<string, string>()
  /** A key that is cut together with the first tenants. Two cuts in quick succession would make the owner's writes wait. */
  alsoCut: Key | undefined
  readonly #server: ServerParts
  readonly #job: JobRecord
  readonly #keyspace: KeyspaceName
  readonly #signal: AbortSignal
  /** The ids of its transfers and changes begin with this. */
  readonly #prefix: string
  readonly #troubles = new Map<Goal, { readonly sinceMs: number; readonly why: string }>()
  readonly #copies: CopyWatch
  readonly #pace: MovePace
  #waves = new Waves([])
  #failures = 0
  #hasErred = false

  constructor(server: ServerParts, job: JobRecord, keyspace: KeyspaceName, signal: AbortSignal) {
    this.#server = server
    this.#job = job
    this.#keyspace = keyspace
    this.#signal = signal
    this.#copies = new CopyWatch(server, signal)
    this.#pace = new MovePace(server.globalView)
    this.#prefix = `${job.operation.slice(0, 30)}:${hash('sha256', `${job.operation} ${job.startedWallMs}`).slice(0, 8)}:`
  }

  /** Until each goal is reached or given up, or `isStopped`. @param tell gets a line of progress */
  async reach(goals: readonly Goal[], tell: (note: string) => void, isStopped = (): boolean => false): Promise<void> {
    // Those that an earlier server has placed would look like a fast wave.
    const open = await flatMapInTurns(withRuns(goals), (goal) => {
      const range = this.#server.globalView.ranges.find(this.#keyspace, goal.key)
      return range === undefined || this.#stepOf(range, goal).kind !== 'done' ? [goal] : []
    })
    this.#waves = new Waves(open)
    this.#failures = 0
    this.#troubles.clear()
    while (!isStopped()) {
      await this.#waves.advance(this.#server.clock.nowMs(), (runs) =>
        tenantBytes(this.#server, this.#keyspace, runs, this.#signal),
      )
      const tasks = this.#tasks()
      if (this.#waves.left === 0) return
      tell(this.#progress(goals.length, tasks))
      this.#hasErred = false
      await this.#carryOut(this.#allowed(tasks))
      const pauseMs = Math.min(PAUSE_MS.most, PAUSE_MS.least + this.#waves.begun.size / 5)
      await this.#server.clock.sleep(this.#hasErred ? PAUSE_MS.afterError : pauseMs, this.#signal)
    }
  }

  /** Its transfers that have not ended. */
  transfers(): JournalEntry[] {
    const { journal } = this.#server.globalView
    return [...journal.values()].filter((entry) => entry.operation.startsWith(this.#prefix) && !hasEnded(entry))
  }

  #tasks(): Task[] {
    const { ranges } = this.#server.globalView
    const tasks = new Map<string, Task>()
    for (const goal of this.#waves.begun) {
      const range = ranges.find(this.#keyspace, goal.key)
      if (range === undefined || range.status === 'vacant') {
        this.#giveUp([goal], 'its range was deleted or marked as lost')
        continue
      }
      if (hasForeignRule(range, goal)) {
        this.#giveUp([goal], 'its rule was changed meanwhile')
        continue
      }
      const step = this.#stepOf(range, goal)
      if (step.kind === 'done') {
        this.#waves.begun.delete(goal)
        this.#failures = 0
      } else
        getOrInsert(tasks, `${range.rangeId} ${goal.run.start}`, () => ({ range, step, goal, goals: [] })).goals.push(
          goal,
        )
    }
    return [...tasks.values()]
  }

  #stepOf(range: RangeDescriptor, goal: GoalInRun): Step {
    const { globalView, copies } = this.#server
    // The old owner stays a standby until the new one serves.
    const last = globalView.journal.get(range.operation)
    if (last?.kind === 'transfer' && !hasEnded(last)) return { kind: 'busy' }
    return nextStep(range, goal, (region) => {
      const { hasPage, unfinished, trouble } = copies.standbyFacts(range.rangeId, region)
      return hasPage && unfinished !== true && trouble === undefined
    })
  }

  /** The tasks that the pace allows now. Transfers that the elected server has not taken up yet count against it. */
  #allowed(tasks: readonly Task[]): readonly Task[] {
    const { clock, globalView } = this.#server
    if (this.#waves.left <= UNPACED_MAX) return tasks
    const allowance = this.#pace.allowance(clock.nowMs())
    const preparing = tasks.filter(({ range }) => globalView.journal.get(range.operation)?.phase === 'prepare')
    let left = allowance - preparing.length
    return tasks.filter(({ step: { kind } }) => {
      if (kind === 'busy' || kind === 'copy') return true
      // The ranges of a wave are cut together, at the pace of their owners.
      return kind === 'cut' ? allowance > 0 : left-- > 0
    })
  }

  async #carryOut(tasks: readonly Task[]): Promise<void> {
    const keyspace = this.#keyspace
    const work: Promise<void>[] = []
    const assigned: (Task & { readonly standbys: readonly RegionId[] })[] = []
    let rules = 0
    for (const task of tasks) {
      const { range, step } = task
      if (step.kind === 'busy') this.#note(task, undefined)
      if (step.kind === 'transfer') work.push(this.#attempt([task], () => this.#transfer(task)))
      if (step.kind === 'standbys') assigned.push({ ...task, standbys: step.standbys })
      if (step.kind === 'copy') {
        const { trouble } = this.#server.copies.standbyFacts(range.rangeId, step.region)
        this.#note(task, trouble && `its copy in ${step.region}: ${trouble.why}`)
      }
      if (step.kind === 'rule' && rules++ < RULES_MAX) {
        const { regions } = step
        work.push(
          this.#change([task], { kind: 'set-residency', keyspace, key: range.start, ...(regions && { regions }) }),
        )
      }
    }
    while (assigned.length > 0) {
      const batch = assigned.splice(0, OWNERSHIP_BATCH_MAX)
      const assignments = batch.map(({ range: { start, owner }, standbys }) => ({ start, owner, standbys }))
      work.push(this.#change(batch, { kind: 'assign', keyspace, assignments }))
    }
    const uncut = tasks.filter(({ step }) => step.kind === 'cut')
    const keys = uncut.flatMap(({ goal: { run } }) => [run.start, run.end])
    if (this.alsoCut !== undefined) keys.push(this.alsoCut)
    this.alsoCut = undefined
    if (keys.length > 0)
      work.push(this.#attempt(uncut, () => this.#server.bounds.cut(keyspace, keys, this.#job.operation, this.#signal)))
    await Promise.all(work)
  }

  async #transfer({ range, goal, goals }: Task): Promise<void> {
    const { keyspace, start: key, generation } = range
    const target = goal.to.owner
    if (leaseObjection(this.#server.authority, target) === LATE_LEASE)
      throw new MeridianError('UNAVAILABLE', `${target} ${LATE_LEASE}`)
    const { reason, requester } = this.#job
    const operation = this.#transferId(range)
    const { phase, note } = await this.#server.transfers.begin(
      {
        operation,
        keyspace,
        key,
        target,
        reason: cutText(`for ${requester}${reason && `: ${reason}`}`, REASON_CHARS_MAX),
        expectedGeneration: generation,
        // Two tenants with a fault of their own must not stop all others.
        evenSuspect: true,
      },
      this.#signal,
    )
    if (phase === 'aborted' && operation === this.#transferId(range))
      this.#giveUp(goals, `its transfer was aborted: ${note}`)
  }

  /** Only a late lease earns a new try. After any other abort, the transfer has waited already, or would be refused again. */
  #transferId({ rangeId, generation }: RangeDescriptor): OperationId {
    const idOf = (tries: number): OperationId => this.#idOf([rangeId, generation, ...(tries > 1 ? [tries] : [])].join())
    // The journal forgets the oldest tries first.
    for (let tries = TRIES_MAX; tries > 0; tries--) {
      const entry = this.#server.globalView.journal.get(idOf(tries))
      if (entry?.kind === 'transfer') return idOf(tries < TRIES_MAX && wasAbortedByLateLease(entry) ? tries + 1 : tries)
    }
    return idOf(1)
  }

  /** It is refused if a range has other bounds or another rule by now, so it reaches no neighbour and undoes no rule. */
  #change(
    tasks: readonly Task[],
    command: Extract<OwnershipCommand, { kind: 'assign' | 'set-residency' }>,
  ): Promise<void> {
    const { ownership, globalView } = this.#server
    const expected = tasks.map(({ range: { start, generation, residency = [] } }) => ({ start, generation, residency }))
    const operation = this.#idOf(JSON.stringify([command, String(globalView.revision)]))
    return this.#attempt(tasks, async () => {
      const { revision } = await ownership.mutate(operation, { ...command, expected }, this.#signal)
      await globalView.mirror.waitFor(revision, this.#signal)
    })
  }

  #idOf(what: string): OperationId {
    return operationId(this.#prefix + hash('sha256', what).slice(0, 12))
  }

  async #attempt(tasks: readonly Task[], work: () => Promise<void>): Promise<void> {
    const begunMs = this.#server.clock.nowMs()
    let why: string | undefined
    try {
      await work()
    } catch (error) {
      if (this.#signal.aborted || !isMeridianError(error)) throw error
      this.#hasErred = true
      why = error.message
    }
    const kind = tasks[0]?.step.kind ?? 'cut'
    if (why === undefined && kind !== 'cut') this.#pace.took(kind, this.#server.clock.nowMs() - begunMs)
    for (const task of tasks) this.#note(task, why)
  }

  #note({ goal, goals }: Task, why: string | undefined): void {
    if (why === undefined) return void this.#troubles.delete(goal)
    const nowMs = this.#server.clock.nowMs()
    const sinceMs = this.#troubles.get(goal)?.sinceMs ?? nowMs
    this.#troubles.set(goal, { sinceMs, why })
    if (nowMs - sinceMs >= PATIENCE_MS) this.#giveUp(goals, why)
  }

  #giveUp(goals: readonly GoalInRun[], why: string): void {
    this.#failures += 1
    for (const goal of [...goals, ...(this.#failures < FAILURES_MAX ? [] : this.#waves.cancel())]) {
      this.#waves.begun.delete(goal)
      getOrInsert(this.failed, goal.tenant, () => why)
    }
  }

  #progress(all: number, tasks: readonly Task[]): string {
    const task = tasks.find(({ goal }) => this.#troubles.has(goal)) ?? tasks[0]
    const failed = this.failed.size > 0 ? `, ${this.failed.size} failed` : ''
    const doing = task === undefined ? '' : `; tenant ${formatTenant(task.goal.tenant)}: ${this.#doing(task)}`
    return `${this.#waves.left} of ${counted(all, 'tenant')} left${failed}${doing}`
  }

  #doing({ range, step, goal }: Task): string {
    const trouble = this.#troubles.get(goal)
    if (trouble !== undefined) return trouble.why
    if (step.kind === 'copy') return this.#copies.textOf(range, step.region)
    const entry = step.kind === 'busy' ? this.#server.globalView.journal.get(range.operation) : undefined
    return entry?.kind === 'transfer' ? transferWords(entry) : STEP_WORDS[step.kind]
  }
}
