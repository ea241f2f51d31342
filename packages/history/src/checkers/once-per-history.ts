import type { HistoryEvent } from '../events/event.ts'

/** Keeps the last result for each history, because many checkers need the same one. */
export function oncePerHistory<T>(compute: (history: readonly HistoryEvent[]) => T) {
  const known = new WeakMap<readonly HistoryEvent[], { readonly length: number; readonly result: T }>()
  return (history: readonly HistoryEvent[]): T => {
    const before = known.get(history)
    // A recorder may have added events.
    if (before?.length === history.length) return before.result
    const result = compute(history)
    known.set(history, { length: history.length, result })
    return result
  }
}
