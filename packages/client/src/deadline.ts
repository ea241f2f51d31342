import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'

/** Without a reason, each abort would make an error with a stack trace. */
const DONE = new Error('done')

/** The time limit of one call: the time left, and a signal that aborts at the end. The caller disposes it. */
export class Deadline implements Disposable {
  readonly #clock: Clock
  readonly #untilMs: number
  readonly #done = new AbortController()
  readonly #late: LinkedAbort
  readonly signal: AbortSignal

  constructor(clock: Clock, timeoutMs: number, signal?: AbortSignal) {
    this.#clock = clock
    this.#untilMs = clock.nowMs() + timeoutMs
    this.#late = new LinkedAbort(signal)
    clock.sleep(timeoutMs, this.#done.signal).then(
      () => this.#late.abort(new DOMException('The deadline has passed.', 'TimeoutError')),
      () => {}, // the call ended first
    )
    this.signal = this.#late.signal
  }

  get remainingMs(): number {
    return Math.max(0, this.#untilMs - this.#clock.nowMs())
  }

  get passed(): boolean {
    return this.signal.aborted || this.remainingMs <= 0
  }

  [Symbol.dispose](): void {
    this.#done.abort(DONE)
    this.#late[Symbol.dispose]()
  }
}
