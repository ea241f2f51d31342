import { regionLeaseKey, UnreadableRecords } from '@meridian/topology'
import type { RegionId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { decodeRegionLease, usualLeaseMsOf } from '../region-lease/region-lease.ts'

// Prevents a move of thousands of ranges from costing a lease or an election. Renewals wait in the same event loops,
// commits and watches as the steps of the move, so the move must keep those queues short.
//
// Example: an agent that has answered in 80 ms now takes 900 ms. The move starts nothing new for 820 ms, and then goes on
// with half as many ranges at a time. Each second without such a delay adds 16 ranges again.

/** A move of at most this many ranges is not paced. */
export const UNPACED_MAX = 16

/** How many ranges may take a step at a time. Smaller batches would save little, because each batch has a fixed cost. */
export const BATCH = { least: 28, most: 112, growth: 16 }
/** The renewal of an election waits 1.25 s for its response by default, so the move gives way well before that. */
const DELAY_MS_MAX = 500
/**
 * A delay counts twice with this many ranges in the map, three times with twice as many, and so on. A garbage collection
 * and each pass over the map take longer as the map grows. With 10,000 ranges, a shortage of CPU time that delays a request
 * by 200 ms stretches them to more than a second.
 */
const RANGES_PER_WEIGHT = 5000
/** Distance explains at most this much of a duration, even if no faster one has been seen. */
const DISTANCE_MS_MAX = 1000
const REST_MS_MAX = 5000
/** The size of a batch changes at most this often. After a rest, the move works for this long, so that it always ends. */
const PERIOD_MS = 1000
/** A region renews its lease at least this often in the length of a lease. */
const RENEWALS_PER_LEASE = 3

type PacedView = Pick<GlobalView, 'regions' | 'record' | 'ranges'>

interface Renewal {
  readonly modRevision: Revision
  readonly seenMs: number
  /** 0 if the region is not expected to renew. */
  readonly leaseMs: number
}

/** Decides from measured delays how many ranges of a large move may take their next step. */
export class MovePace {
  /** How many ranges may take a step at a time while the move does not rest. */
  batch: number = BATCH.most
  readonly #view: PacedView
  readonly #fastestMs = new Map<string, number>()
  readonly #renewals = new Map<RegionId, Renewal>()
  /** The longest delay of this period, weighted by the size of the map. */
  #delayMs = 0
  #periodEndMs = -Infinity
  #restEndMs: number | undefined

  constructor(view: PacedView) {
    this.#view = view
  }

  /** Notes how long a request took. What it took longer than the fastest of its `kind` was spent in queues. */
  took(kind: string, ms: number): void {
    const fastestMs = Math.min(ms, this.#fastestMs.get(kind) ?? DISTANCE_MS_MAX)
    this.#fastestMs.set(kind, fastestMs)
    this.delayed(ms - fastestMs)
  }

  /** Notes that something, such as a timer, was this late. */
  delayed(ms: number): void {
    const weight = 1 + this.#view.ranges.size / RANGES_PER_WEIGHT
    this.#delayMs = Math.max(this.#delayMs, ms * weight)
  }

  /** How many ranges may take a step now: `batch`, or 0 during a rest and while a region's renewal is overdue. */
  allowance(nowMs: number): number {
    const overdueMs = this.#overdueMs(nowMs)
    this.#delayMs = Math.max(this.#delayMs, overdueMs)
    if (this.#restEndMs !== undefined) {
      if (nowMs >= this.#restEndMs) this.#beginPeriod(nowMs)
    } else if (nowMs >= this.#periodEndMs) {
      if (this.#delayMs > DELAY_MS_MAX) {
        this.batch = Math.max(BATCH.least, Math.floor(this.batch / 2))
        this.#restEndMs = nowMs + Math.min(REST_MS_MAX, this.#delayMs)
      } else {
        this.batch = Math.min(BATCH.most, this.batch + BATCH.growth)
        this.#beginPeriod(nowMs)
      }
    }
    return this.#restEndMs !== undefined || overdueMs > DELAY_MS_MAX ? 0 : this.batch
  }

  #beginPeriod(nowMs: number): void {
    this.#restEndMs = undefined
    this.#periodEndMs = nowMs + PERIOD_MS
    this.#delayMs = 0
  }

  /** By how much the latest renewal of any region is overdue. A lease that has run out no longer counts: its region may be lost. */
  #overdueMs(nowMs: number): number {
    let overdueMs = 0
    for (const region of this.#view.regions.keys()) {
      const { seenMs = nowMs, leaseMs = 0 } = this.#lastRenewal(region, nowMs) ?? {}
      if (nowMs - seenMs < leaseMs) overdueMs = Math.max(overdueMs, nowMs - seenMs - leaseMs / RENEWALS_PER_LEASE)
    }
    return overdueMs
  }

  #lastRenewal(region: RegionId, nowMs: number): Renewal | undefined {
    const stored = this.#view.record(regionLeaseKey(region))
    if (stored !== undefined && stored.modRevision !== this.#renewals.get(region)?.modRevision) {
      const lease = new UnreadableRecords().read(stored.key, stored.value, decodeRegionLease)
      const leaseMs = lease?.status === 'live' ? usualLeaseMsOf(lease) : 0
      this.#renewals.set(region, { modRevision: stored.modRevision, seenMs: nowMs, leaseMs })
    }
    return this.#renewals.get(region)
  }
}
