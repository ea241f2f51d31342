import { backoffMs } from '@meridian/loop'
import { rangesOverlap } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import type { Step } from './plan/step.ts'

const RETRY = { delayMsMin: 100, delayMsMax: 5_000 }
/** These may take minutes. They have their own limit, so that a freeze never waits for them. */
const LONG: ReadonlySet<Step['kind']> = new Set([
  'claim',
  'copy',
  'continue',
  'fetch',
  'fetched',
  'refresh',
  'unfollow',
  'release',
  'forget',
  'list',
  'save',
  'create-spare',
  'advance-spare',
])
/** A step is missing from the plan while another database is read again. Its failure is remembered for so long, ms. */
const FAILURE_KEPT_MS = 2_000
const RUNNING_MAX = { long: 4, short: 8 }

interface Pending {
  readonly step: Step
  dueMs: number
  plannedMs: number
  failures: number
  failure?: string
}

const idOf = ({ kind, on }: Step): string => JSON.stringify([kind, typeof on === 'string' ? on : [on.start, on.end]])

const collide = ({ on: a }: Step, { on: b }: Step): boolean =>
  typeof a === 'string' || typeof b === 'string' ? a === b : rangesOverlap(a, b)

/** Decides when planned steps start: after their delay, after a pause if they failed, and never two on the same thing. */
export class Schedule {
  readonly #random: () => number
  readonly #running = new Set<Step>()
  #pending = new Map<string, Pending>()

  constructor(random: () => number) {
    this.#random = random
  }

  get running(): Step[] {
    return [...this.#running]
  }

  /** Of the steps that are still planned, those that failed last time. */
  get failures(): { readonly on: KeyRange | string; readonly obstacle: string }[] {
    return [...this.#pending.values()].flatMap(({ step, failure }) =>
      failure === undefined ? [] : [{ on: step.on, obstacle: `the step "${step.kind}" fails: ${failure}` }],
    )
  }

  /**
   * The steps to start now. They count as running until {@link ended}.
   *
   * @param busy what ran when the reading of the state began. The plan may not know what these steps have done.
   */
  take(planned: readonly Step[], busy: readonly Step[], nowMs: number): Step[] {
    const before = this.#pending
    this.#pending = new Map(
      [...before].filter(([, each]) => each.failures > 0 && nowMs - each.plannedMs < FAILURE_KEPT_MS),
    )
    const taken: Step[] = []
    for (const step of planned) {
      const id = idOf(step)
      const known = before.get(id)
      const isSame = known !== undefined && known.step.progress === step.progress && known.step.afterMs === step.afterMs
      const pending = {
        ...(isSame ? known : { dueMs: nowMs + (step.afterMs ?? 0), failures: 0 }),
        step,
        plannedMs: nowMs,
      }
      this.#pending.set(id, pending)
      if (pending.dueMs > nowMs || [...busy, ...taken].some((other) => collide(step, other))) continue
      // The spare slot must not pass the start of a term that the plan does not know yet.
      if (step.kind === 'advance-spare' && busy.some(({ kind }) => kind === 'begin')) continue
      const isLong = LONG.has(step.kind)
      const alike = this.running.filter(({ kind }) => LONG.has(kind) === isLong)
      if (alike.length >= RUNNING_MAX[isLong ? 'long' : 'short']) continue
      this.#running.add(step)
      taken.push(step)
    }
    return taken
  }

  ended(step: Step, nowMs: number, failure?: string): void {
    this.#running.delete(step)
    const pending = this.#pending.get(idOf(step))
    if (failure === undefined || pending === undefined) {
      this.#pending.delete(idOf(step))
      return
    }
    pending.dueMs = nowMs + backoffMs(RETRY, pending.failures++, this.#random)
    pending.failure = failure
  }
}
