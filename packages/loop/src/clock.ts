/**
 * The clock for loops and leases: milliseconds that only go forward, independent of the wall clock.
 *
 * NOT promised: that time while the machine is suspended counts (Linux's CLOCK_MONOTONIC stops then). So a lease
 * deadline on this clock holds only while the machine runs. Tokens, not leases, keep writes safe.
 */
export interface Clock {
  /** Monotonic milliseconds with fractions, from an arbitrary start in this process. */
  nowMs(): number
  /** Resolves after `ms`; rejects with the signal's reason when aborted first. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>
}

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  // Not `timers/promises`: it makes an error with a stack trace for each abort, and most time limits end with one.
  sleep: (ms, signal) =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const abort = (): void => {
        clearTimeout(timer)
        reject(signal?.reason)
      }
      const timer = setTimeout(() => {
        signal?.removeEventListener('abort', abort)
        resolve()
      }, ms)
      signal?.addEventListener('abort', abort, { once: true })
    }),
}
