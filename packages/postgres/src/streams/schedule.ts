import { backoffMs } from '@meridian/loop'
import { lastAtOrBelow } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { overlapping, union } from '../db/key-sets.ts'
import type { Step } from './plan/step.ts'

// The agent, the process that manages a database, plans its replication steps anew in every round of its control loop. Each step
// works `on` a range of tenant keys, or on a named object such as a subscription. This file picks the steps that start now, and
// groups them into batches. For example, 100 ranges to copy from one peer become one batch, and a step that deletes one of them
// waits until that has ended.
//
// In the names of steps, a stream is a subscription to a peer (another region's database), a copy is this database's rows of a
// range, and a filter is a publication's row filter. To seal a copy is to stop applying changes to it.

const RETRY = { delayMsMin: 100, delayMsMax: 5_000 }
/** Steps that may take minutes. They have their own concurrency limit, so that they cannot prolong a move's pause of writes. */
const LONG: ReadonlySet<Step['kind']> = new Set([
  'claim-keys',
  'copy-rows',
  'replace-copy',
  'create-stream',
  'narrow-filter',
  'fetch-rows',
  'finish-fetch',
  'refresh-stream',
  'unfollow-owner',
  'release-copy',
  'delete-rows',
  'list-lost',
  'save-rows',
  'create-retention-slot',
  'advance-retention-slot',
])
/** How long a failure is remembered for a step that is missing from the plan, as it is while a peer is read again. */
const FAILURE_KEPT_MS = 2_000
const RUNNING_MAX = { long: 6, short: 8 }
const BATCH_MAX = 4_096
/**
 * For each kind of step, the kinds of running steps that keep it from starting.
 *
 * - The fence, the database's check of writes, must not open while another step is pausing or stopping all writes.
 * - The retention slot keeps WAL for listing the transactions that a failover loses. It must not advance while this database
 *   begins to own a range, because the plan does not know yet at which LSN that happens.
 * - No subscription starts while this database begins to own a range. In a failover, it could confirm commits to the former
 *   owner that the new owner will never have.
 */
const WAITS_FOR: Partial<Record<Step['kind'], readonly Step['kind'][]>> = {
  'pause-writes': ['begin-ownership', 'open-fence'],
  'stop-writes': ['begin-ownership', 'open-fence'],
  'begin-ownership': ['pause-writes', 'stop-writes', 'start-stream'],
  'start-stream': ['begin-ownership'],
  'open-fence': ['pause-writes', 'stop-writes'],
  'advance-retention-slot': ['begin-ownership'],
}

/** What is remembered of a planned step from round to round: when it may start, when it was last planned, and how it has failed. */
interface Pending {
  readonly step: Step
  dueMs: number
  plannedMs: number
  failures: number
  failure?: string
}

/** Steps of one kind that run together. */
export type Batch<T = Step> = readonly [T, ...T[]]

/** Identifies a step from round to round. The length of `start` keeps two ranges from having the same text. */
const idOf = ({ kind, on }: Step): string =>
  typeof on === 'string' ? `${kind} ${on}` : `${kind}:${on.start.length}:${on.start}${on.end}`

/**
 * The key by which steps are grouped into batches. A step on a named object or on the tenantless rows (`isHome`) runs
 * alone.
 */
function groupOf(step: Step): string {
  // One batch changes one publication: that of the subscriber `reader`.
  if (step.kind === 'narrow-filter') return `narrow ${step.reader}`
  return typeof step.on === 'string' || 'isHome' in step
    ? idOf(step)
    : `${step.kind} ${'peer' in step ? step.peer : ''}`
}

/**
 * One range can fail a whole batch. So batches shrink with each failure, unless another database is the likely cause. A
 * deletion only watches its peer, and does all its work in this database.
 */
const sizeMax = (step: Step, failures: number): number =>
  'peer' in step && step.kind !== 'delete-rows' ? BATCH_MAX : Math.ceil(BATCH_MAX / 16 ** failures)

/**
 * Chooses between the remembered and the newly planned version of a step. It is the new one, except that the retention slot
 * advances only as far as every plan has allowed since the step's delay began. So the slot always keeps the last seconds of WAL,
 * which have the replicated transactions that their owner may lose in a failover to its physical standby.
 */
const laggingStep = (earlier: Step, step: Step): Step =>
  earlier.kind === 'advance-retention-slot' && step.kind === 'advance-retention-slot' && earlier.lsn < step.lsn
    ? earlier
    : step

/** The key ranges, object names and kinds of steps that running steps occupy. */
class Claims {
  readonly #names = new Set<string>()
  readonly #kinds = new Set<Step['kind']>()
  readonly #keys: KeyRange[]

  constructor(steps: readonly Step[]) {
    this.#keys = union(steps.flatMap(({ on }) => (typeof on === 'string' ? [] : [on])))
    for (const { kind, on } of steps) {
      this.#kinds.add(kind)
      if (typeof on === 'string') this.#names.add(on)
    }
  }

  blocks({ kind, on }: Step): boolean {
    if (WAITS_FOR[kind]?.some((other) => this.#kinds.has(other))) return true
    return typeof on === 'string' ? this.#names.has(on) : overlapping(this.#keys, on).length > 0
  }

  add({ kind, on }: Step): void {
    this.#kinds.add(kind)
    if (typeof on === 'string') this.#names.add(on)
    else this.#keys.splice(lastAtOrBelow(this.#keys, on.start) + 1, 0, on)
  }
}

/** Decides when planned steps start: after their delay, after a pause if they failed, and never two on the same thing. */
export class Schedule {
  readonly #random: () => number
  readonly #running = new Set<Batch>()
  #pending = new Map<string, Pending>()

  constructor(random: () => number) {
    this.#random = random
  }

  get running(): Batch[] {
    return [...this.#running]
  }

  /** The errors of the steps that are still planned and whose last attempt failed. */
  get failures(): { readonly on: KeyRange | string; readonly obstacle: string }[] {
    return [...this.#pending.values()].flatMap(({ step, failure }) =>
      failure === undefined ? [] : [{ on: step.on, obstacle: `the step "${step.kind}" fails: ${failure}` }],
    )
  }

  /**
   * Returns the batches to start now. They count as running until {@link ended}. A step starts if its delay or backoff is over,
   * no running step conflicts with it, and there is room in a batch or for a new one.
   *
   * @param planned the steps of the present plan, the most urgent first
   * @param busy the batches that were running when the agent began to read the state. The plan may not know what they have done.
   */
  take(planned: readonly Step[], busy: readonly Batch[], nowMs: number): Batch[] {
    // Steps that are no longer planned are forgotten, except that a recent failure keeps its backoff.
    const before = this.#pending
    this.#pending = new Map()
    for (const [id, each] of before)
      if (each.failures > 0 && nowMs - each.plannedMs < FAILURE_KEPT_MS) this.#pending.set(id, each)
    let occupied: Claims | undefined
    const taken: Batch[] = []
    const openBatches = new Map<string, [Step, ...Step[]]>()
    for (const step of planned) {
      const id = idOf(step)
      const known = before.get(id)
      // A step starts once it has been planned for `afterMs`. A change of its `progress`, such as an LSN, restarts that
      // delay.
      const isSame = known !== undefined && known.step.progress === step.progress && known.step.afterMs === step.afterMs
      const pending: Pending = isSame
        ? { ...known, step: known.failures > 0 ? step : laggingStep(known.step, step), plannedMs: nowMs }
        : { step, dueMs: nowMs + (step.afterMs ?? 0), plannedMs: nowMs, failures: 0 }
      this.#pending.set(id, pending)
      // `soonerMs` is a shorter delay that replaces `afterMs`. It does not shorten the backoff after a failure.
      const savedMs = step.soonerMs === undefined || pending.failures > 0 ? 0 : (step.afterMs ?? 0) - step.soonerMs
      if (pending.dueMs - savedMs > nowMs) continue
      occupied ??= new Claims(busy.flat())
      if (occupied.blocks(step)) continue
      const size = sizeMax(step, pending.failures)
      const group = `${groupOf(step)} ${size}`
      const batch = openBatches.get(group)
      if (batch !== undefined && batch.length < size) batch.push(pending.step)
      else if (this.#hasRoom(step, [...busy, ...taken])) {
        const begun: [Step] = [pending.step]
        openBatches.set(group, begun)
        this.#running.add(begun)
        taken.push(begun)
      } else continue
      occupied.add(step)
    }
    return taken
  }

  /**
   * Whether a new batch may start. Long steps wait for the running batch of their group, so that they gather in the
   * next one. So does `seal-copy`, because two batches would both stop the same subscription.
   */
  #hasRoom(step: Step, others: readonly Batch[]): boolean {
    const isLong = LONG.has(step.kind)
    if (
      (isLong || step.kind === 'seal-copy') &&
      others.some(([first]) => first.kind === step.kind && groupOf(first) === groupOf(step))
    )
      return false
    return (
      this.running.filter(([{ kind }]) => LONG.has(kind) === isLong).length < RUNNING_MAX[isLong ? 'long' : 'short']
    )
  }

  ended(batch: Batch, nowMs: number, failure?: string): void {
    this.#running.delete(batch)
    // One jitter for the whole batch, so that its steps are retried together.
    const chance = this.#random()
    for (const id of batch.map(idOf)) {
      const pending = this.#pending.get(id)
      if (failure === undefined || pending === undefined) this.#pending.delete(id)
      else Object.assign(pending, { failure, dueMs: nowMs + backoffMs(RETRY, pending.failures++, () => chance) })
    }
  }
}
