/** Work in one turn of the event loop, counted in records to send: about 10 ms. */
const COST_PER_TURN_MAX = 512

/**
 * Runs work in portions, so that thousands of simultaneous requests do not block the event loop. Urgent work goes
 * first, the rest in the order of arrival. Work runs at once while little was done in this turn of the loop.
 */
export class WorkGate {
  readonly #urgent: (() => void)[] = []
  readonly #waiting: (() => void)[] = []
  #spent = 0
  #isCounting = false

  /** `work` is synchronous and must not throw. */
  run<T>(work: () => T, costOf: (result: T) => number, isUrgent = false): Promise<T> {
    return new Promise((resolve) => {
      const queue = isUrgent ? this.#urgent : this.#waiting
      queue.push(() => {
        const result = work()
        this.#spent += costOf(result)
        resolve(result)
      })
      this.#serve()
    })
  }

  #serve(): void {
    while (this.#spent < COST_PER_TURN_MAX) {
      const next = this.#urgent.shift() ?? this.#waiting.shift()
      if (next === undefined) break
      next()
    }
    if (this.#isCounting || this.#spent === 0) return
    this.#isCounting = true
    setImmediate(() => {
      this.#isCounting = false
      this.#spent = 0
      this.#serve()
    })
  }
}
