import { aborted } from './aborted.ts'
import type { Clock } from './clock.ts'
import { LinkedAbort } from './linked-abort.ts'

/** A sleep that another part of the program can end early. If nobody waits, `interrupt` ends the next sleep. */
export class InterruptibleSleep {
  readonly #clock: Clock
  #interrupted = false
  #wake: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  interrupt(): void {
    this.#interrupted = true
    this.#wake?.()
  }

  /** Resolves after `ms`, which may be infinite, or at `interrupt`. Rejects with the signal's reason. Only one caller may wait at a time. */
  async wait(ms: number, signal: AbortSignal): Promise<void> {
    if (!this.#interrupted)
      await this.during(signal, (cut) => (ms === Infinity ? aborted(cut) : this.#clock.sleep(ms, cut)))
    this.#interrupted = false
    signal.throwIfAborted()
  }

  /**
   * Runs `work`. `interrupt` aborts its signal; the result is then undefined, and the next `wait` returns at once.
   * Earlier interrupts are cleared, because this work handles them.
   */
  async during<T>(signal: AbortSignal, work: (cut: AbortSignal) => Promise<T>): Promise<T | undefined> {
    this.#interrupted = false
    using cut = new LinkedAbort(signal)
    this.#wake = () => cut.abort(new Error('interrupted'))
    try {
      return await work(cut.signal)
    } catch (error) {
      signal.throwIfAborted()
      if (!cut.signal.aborted) throw error
      return undefined
    } finally {
      this.#wake = undefined
    }
  }
}
