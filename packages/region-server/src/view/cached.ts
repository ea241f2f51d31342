import type { Clock } from '@meridian/loop'

/** One result, which is made again only when something that it depends on is another object, or when it is too old. */
export class Cached<T> {
  #kept: { readonly inputs: readonly unknown[]; readonly value: T; readonly madeMs: number } | undefined

  get(clock: Pick<Clock, 'nowMs'>, inputs: readonly unknown[], ageMsMax: number, make: () => T): T {
    const nowMs = clock.nowMs()
    const kept = this.#kept
    const isSame = kept?.inputs.length === inputs.length && kept.inputs.every((input, at) => input === inputs[at])
    if (isSame && nowMs - kept.madeMs < ageMsMax) return kept.value
    const value = make()
    this.#kept = { inputs, value, madeMs: nowMs }
    return value
  }
}

/** For figures that drift all the time: loads, lags, lease margins and ages. */
export const DRIFT_MS = 5000

/** For such figures that need a look at each range. Each range adds 1 ms, so their share of a core has a bound. */
export const driftMsOf = (ranges: number): number => DRIFT_MS + ranges
