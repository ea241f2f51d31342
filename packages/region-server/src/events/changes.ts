import { InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock, DutyReport, SideDuty } from '@meridian/loop'

/** Lets any number of loops wait for conditions, without a timer. Call `tell` whenever one may have changed. */
export class Changes {
  readonly #clock: Clock
  readonly #listeners = new Set<() => void>()
  #count = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get count(): number {
    return this.#count
  }

  tell(): void {
    this.#count += 1
    for (const listener of this.#listeners) listener()
  }

  /** Resolves once the condition holds, or after `ms`. @throws the reason of `signal` */
  async until(holds: () => boolean, signal: AbortSignal, ms = Infinity): Promise<void> {
    signal.throwIfAborted()
    if (holds()) return
    const pause = new InterruptibleSleep(this.#clock)
    using _ = this.#when(holds, () => pause.interrupt())
    await pause.wait(Math.max(0, Math.ceil(ms)), signal)
  }

  /** Runs `work` whenever the condition holds, and aborts it when it no longer does. Returns when the work ends by itself. */
  async during(holds: () => boolean, work: SideDuty, signal: AbortSignal, report: DutyReport): Promise<void> {
    const isOver = (): boolean => !holds()
    for (;;) {
      await this.until(holds, signal)
      if (isOver()) continue
      using over = new LinkedAbort(signal)
      using _ = this.#when(isOver, () => over.abort(new Error('this is no longer the duty of this server')))
      await work(over.signal, report).catch((error: unknown) => {
        if (!over.signal.aborted) throw error
      })
      if (!over.signal.aborted) return
      report.worked()
    }
  }

  #when(holds: () => boolean, act: () => void): Disposable {
    const listener = (): void => {
      if (holds()) act()
    }
    this.#listeners.add(listener)
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) }
  }
}
