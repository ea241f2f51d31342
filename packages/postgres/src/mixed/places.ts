import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'

/**
 * A counting semaphore whose waiters are served in the order of their arrival, and can time out. A place is one permit, and a
 * holder is the id of whoever has or wants one. `home-link.ts` uses it to keep the number of its prepared transactions within
 * the `max_prepared_transactions` of another database.
 */
export class Places {
  limit: number
  readonly #clock: Clock
  readonly #holders = new Set<string>()
  /** For each holder that waits, the function that ends its wait. */
  readonly #waiting = new Map<string, () => void>()

  constructor(limit: number, clock: Clock) {
    this.limit = limit
    this.#clock = clock
  }

  /** Returns whether the holder has got a place within `waitMs`. */
  async take(holder: string, waitMs: number, signal: AbortSignal): Promise<boolean> {
    if (this.#waiting.size === 0 && this.#holders.size < this.limit) this.#holders.add(holder)
    if (this.#holders.has(holder)) return true
    using admitted = new LinkedAbort(signal)
    this.#waiting.set(holder, () => admitted.abort(new Error('admitted')))
    // `release` ends this sleep early by aborting it. The set of holders then shows whether that has happened.
    await this.#clock.sleep(waitMs, admitted.signal).catch(() => {})
    this.#waiting.delete(holder)
    signal.throwIfAborted()
    return this.#holders.has(holder)
  }

  /** Passes the holder's place on, if it has one. */
  release(holder: string): void {
    this.#holders.delete(holder)
    for (const [next, admit] of this.#waiting) {
      if (this.#holders.size >= this.limit) return
      this.#waiting.delete(next)
      this.#holders.add(next)
      admit()
    }
  }
}
