import { compareTimestamps, parseTimestamp } from '@meridian/hlc'
import type { Timestamp } from '@meridian/hlc'
import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'

const STEPS = ['hlc.stamp', 'hlc.recv', 'hlc.merge', 'hlc.ceil'] as const
export type ClockStep = EventOf<(typeof STEPS)[number]>

/** The events of each process's clock, in the process's own order, over all its lives. */
export function clocksOf(history: readonly HistoryEvent[]): ReadonlyMap<string, readonly ClockStep[]> {
  const steps = STEPS.flatMap<ClockStep>((kind) => eventsOf(history, kind))
  return Map.groupBy(
    steps.toSorted((a, b) => a.pinc - b.pinc || a.seq - b.seq),
    ({ proc }) => proc,
  )
}

/** Undefined for a text that is not a valid stamp, for example after the overflow of a counter. */
export function stampOf(text: string): Timestamp | undefined {
  try {
    return parseTimestamp(text)
  } catch {
    return undefined
  }
}

/** Whether `a` is certainly earlier; false also when one of them is not a valid stamp. */
export function isBefore(a: string, b: string): boolean {
  const [x, y] = [stampOf(a), stampOf(b)]
  return x !== undefined && y !== undefined && compareTimestamps(x, y) < 0
}
