import { MeridianError, waitMsOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { PlannedStop, RegionLeaseRecord } from './region-lease.ts'

/** The lease that a planned stop buys, ms. */
export const STOP_LEASE_MS = 120_000
/** Most stops that one region records at a time. */
export const STOPS_MAX = 256

/** What a renewal does to the stops of its region. */
export type StopChange = { readonly begins: PlannedStop } | { readonly ends: readonly string[]; readonly node: NodeId }

const nameOf = ({ node, id }: PlannedStop): string => `${node} ${id}`

/**
 * Carries the planned stops of a region from one renewal to the next, until their leases have surely run out (SPEC G17).
 * Pure: every question brings its own clock sample.
 */
export class PlannedStops {
  /** By the clock of this server, the lease of each stop has ended by then. */
  #endsMs = new Map<string, number>()

  /** What was counted so far proves nothing. */
  clockJumped(): void {
    this.#endsMs.clear()
  }

  /**
   * @param before a committed record, which this server had before `nowMs`
   * @param next its successor, if there were no stops
   * @throws MeridianError OVERLOADED if one more stop would be too many
   */
  carry(
    before: RegionLeaseRecord | undefined,
    next: RegionLeaseRecord,
    nowMs: number,
    change?: StopChange,
  ): RegionLeaseRecord {
    // A taker has waited for all leases of a silent region.
    const recorded = before?.status === 'silent' ? [] : (before?.plannedStops ?? [])
    const recordedMs = before?.leaseMs ?? 0
    const endOf = (stop: PlannedStop): number =>
      Math.min(this.#endsMs.get(nameOf(stop)) ?? Infinity, nowMs + waitMsOf(recordedMs))
    this.#endsMs = new Map(recorded.map((stop) => [nameOf(stop), endOf(stop)]))
    const isEnded = ({ node, id }: PlannedStop): boolean =>
      change !== undefined && 'ends' in change && change.node === node && change.ends.includes(id)
    const stops = recorded.filter((stop) => endOf(stop) > nowMs && !isEnded(stop))
    const lengths = stops.map((stop) => Math.min(recordedMs, Math.ceil(endOf(stop) - nowMs)))
    if (change !== undefined && 'begins' in change && !stops.map(nameOf).includes(nameOf(change.begins))) {
      if (stops.length >= STOPS_MAX)
        throw new MeridianError(
          'OVERLOADED',
          `the region has ${STOPS_MAX} planned stops; try again when some have ended`,
        )
      stops.push(change.begins)
      lengths.push(STOP_LEASE_MS)
    }
    if (stops.length === 0) return next
    return { ...next, leaseMs: Math.max(next.leaseMs, ...lengths), usualLeaseMs: next.leaseMs, plannedStops: stops }
  }
}
