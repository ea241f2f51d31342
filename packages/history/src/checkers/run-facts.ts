import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { DEFAULT_CONSTANTS } from '../events/run-event.ts'
import type { Constants, FaultName, FaultOnEvent } from '../events/run-event.ts'

/** The constants of the run. */
export function constantsOf(history: readonly HistoryEvent[]): Constants {
  return { ...DEFAULT_CONSTANTS, ...eventsOf(history, 'run').at(-1)?.constants }
}

/** Whether `t` is the time of the event itself, also for commits that a witness saw later. */
export function isExact(history: readonly HistoryEvent[]): boolean {
  return eventsOf(history, 'run').at(-1)?.exact === true
}

/** How long a takeover waits for a holder that counts `leaseMs` from sending: W = L (1+d)/(1-d) + e. */
export function waitMs(leaseMs: number, { rate, allowanceMs }: Constants): number {
  return (leaseMs * (1 + rate)) / (1 - rate) + allowanceMs
}

export const NS_PER_MS = 1e6

/** One fault from its effect to its end, nanoseconds. */
export interface FaultInterval {
  readonly id: string
  readonly fault: FaultName
  readonly target: string
  readonly from: number
  /** Infinity: it did not end. */
  readonly to: number
  readonly params: FaultOnEvent['params']
}

export function faultsOf(history: readonly HistoryEvent[]): readonly FaultInterval[] {
  const ends = new Map(eventsOf(history, 'fault.off').map((off) => [off.id, off.t]))
  return eventsOf(history, 'fault.on').map(({ id, fault, target, params, t }) => ({
    id,
    fault,
    target,
    from: t,
    to: ends.get(id) ?? Infinity,
    params,
  }))
}

/**
 * True if the clock that `node` uses for leases may have been frozen at or before `t`. A lease that was granted with a frozen clock
 * stays valid until the next renewal. So a freeze counts until the length of a lease after its end.
 */
export function frozen(history: readonly HistoryEvent[]): (node: string, t: number) => boolean {
  const freezes = faultsOf(history).filter(({ fault }) => fault === 'clock-freeze')
  const { regionLeaseMs, nodeLeaseMs } = constantsOf(history)
  const afterNs = Math.max(regionLeaseMs, nodeLeaseMs) * NS_PER_MS
  return (node, t) =>
    freezes.some(({ target, from, to }) => target === `node:${node}` && from <= t && t <= to + afterNs)
}
