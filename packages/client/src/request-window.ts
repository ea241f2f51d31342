import type { Deadline } from './deadline.ts'
import { ANSWER_FACTOR } from './retry.ts'

/** A request that takes longer than this is a sign of overload, ms. */
const SLOW_MS = 2000
/** Requests at once after a slow one. Each fast one allows one more. */
const LIMIT_MIN = 16
/** An idle window ends this long after its last slow request, ms. */
const KEPT_MS = 30_000

export type TimeLeft = Pick<Deadline, 'remainingMs' | 'signal' | 'passed'>

interface Window {
  limit: number
  running: number
  slowAtMs: number
  /** The time to allow for the next answer. */
  answerMs: number
  /** Oldest first: a node refuses a write if thousands of later ones have passed it. */
  readonly waiting: Set<() => void>
}

/**
 * Limits the requests that run at once to a target that answers slowly. Without a limit, an overloaded client or node never recovers:
 * each request times out before its turn, and is sent again. There is no limit while all answers are fast.
 */
export class RequestWindows {
  readonly #nowMs: () => number
  /** By target, in the order of their last slow request. */
  readonly #windows = new Map<string, Window>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /**
   * Calls `send` when the target has room.
   *
   * @param isWanted asked after a wait. Undefined: the caller does not wait
   * @returns undefined if `send` was not called: it is not wanted any more, or no time is left for its answer
   */
  async run<T>(
    target: string,
    left: TimeLeft,
    isWanted: (() => boolean) | undefined,
    send: () => Promise<T>,
  ): Promise<T | undefined> {
    this.#forget()
    const window = this.#windows.get(target)
    if (window !== undefined && window.running < window.limit) window.running += 1
    else if (window !== undefined && !(isWanted && (await waitForRoom(window, left, isWanted)))) return undefined
    const sentMs = this.#nowMs()
    try {
      return await send()
    } finally {
      const tookMs = this.#nowMs() - sentMs
      if (tookMs > SLOW_MS) this.#narrow(target)
      if (window !== undefined) leave(window, tookMs, left)
    }
  }

  #narrow(target: string): void {
    const window = this.#windows.get(target) ?? { running: 0, answerMs: 0, waiting: new Set() }
    this.#windows.delete(target)
    this.#windows.set(target, Object.assign(window, { limit: LIMIT_MIN, slowAtMs: this.#nowMs() }))
  }

  #forget(): void {
    for (const [target, { slowAtMs, running }] of this.#windows) {
      if (this.#nowMs() - slowAtMs < KEPT_MS) return
      if (running === 0) this.#windows.delete(target)
    }
  }
}

/** @returns true if the caller has a place in the window now */
function waitForRoom(window: Window, left: TimeLeft, isWanted: () => boolean): Promise<boolean> {
  if (left.signal.aborted) return Promise.resolve(false)
  return new Promise((resolve) => {
    const wake = (): void => {
      window.waiting.delete(wake)
      left.signal.removeEventListener('abort', wake)
      const goes = !left.signal.aborted && left.remainingMs > ANSWER_FACTOR * window.answerMs && isWanted()
      if (goes) window.running += 1
      resolve(goes)
    }
    left.signal.addEventListener('abort', wake)
    window.waiting.add(wake)
  })
}

function leave(window: Window, tookMs: number, left: TimeLeft): void {
  // If the caller has given up, the answer would have taken longer.
  const isFast = tookMs <= SLOW_MS && !left.passed
  window.running -= 1
  window.answerMs = isFast ? tookMs : Math.max(window.answerMs, Math.min(tookMs, SLOW_MS))
  if (isFast) window.limit += 1
  for (const wake of window.waiting) {
    if (window.running >= window.limit) return
    wake()
  }
}
