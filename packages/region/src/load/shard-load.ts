import type { ShardCounts } from '@meridian/protocol'
import { sum } from '@meridian/topology'

/** Measurements over which rates are averaged. Nothing is decided by a rate before there are that many. */
export const WINDOW = 6
/** Share of the peak that is left after one more measurement: half of it after 69. */
const PEAK_KEPT = 0.99

/** One report of the leader of a shard. */
export interface ShardReport {
  readonly counts: ShardCounts
  /** The process that counted. Counts of different processes cannot be compared. */
  readonly source: string
  readonly atMs: number
}

/** The measured load of a shard. It is in the memory of the controller only. */
export interface ShardLoad extends ShardReport {
  readonly measurements: number
  /** Requests per second in the last WINDOW measurements, oldest first. */
  readonly rates: readonly number[]
  /** The mean of `rates`. */
  readonly requestsPerS: number
  /** The highest rate, which is forgotten slowly. */
  readonly peakPerS: number
  /** A moving average, by the region of the client; '' if it is not known. */
  readonly writesPerS: ReadonlyMap<string, number>
}

const UNMEASURED = { measurements: 0, rates: [], requestsPerS: 0, peakPerS: 0, writesPerS: new Map<string, number>() }

const requestsOf = ({ reads, writes }: ShardCounts): number => reads + sum(Object.values(writes))

/** The load after one more report. A shard keeps its rates when it gets another leader. */
export function loadAfter(before: ShardLoad | undefined, report: ShardReport): ShardLoad {
  if (before?.source !== report.source) return { ...(before ?? UNMEASURED), ...report }
  const seconds = (report.atMs - before.atMs) / 1000
  const rate = (requestsOf(report.counts) - requestsOf(before.counts)) / seconds
  // A node counts from 0 again if the shard has left it and come back.
  if (rate < 0 || !Number.isFinite(rate)) return { ...before, ...report }
  const rates = [...before.rates, rate].slice(-WINDOW)
  const weight = 1 / rates.length
  const writesPerS = new Map<string, number>()
  for (const [region, perS] of before.writesPerS) writesPerS.set(region, perS * (1 - weight))
  for (const [region, count] of Object.entries(report.counts.writes)) {
    const counted = Object.hasOwn(before.counts.writes, region) ? before.counts.writes[region] : 0
    const perS = Math.max(0, count - (counted ?? 0)) / seconds
    writesPerS.set(region, (writesPerS.get(region) ?? 0) + perS * weight)
  }
  return {
    ...report,
    measurements: before.measurements + 1,
    rates,
    requestsPerS: sum(rates) * weight,
    peakPerS: Math.max(rate, before.peakPerS * PEAK_KEPT),
    writesPerS,
  }
}

/** For people. */
export const rateText = (perS: number): string => `${perS.toFixed(perS > 0 && perS < 10 ? 1 : 0)} requests/s`
