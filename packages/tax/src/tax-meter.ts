import { LogHistogram } from './log-histogram.ts'

/** Limit for rows: operations times tiers times pairs of regions. Further operations only count in `dropped`. */
export const TAX_KEYS_MAX = 512

export interface TaxRecord {
  readonly operation: string
  readonly tier: 'global' | 'regional'
  readonly clientRegion: string
  /** Region of the tier's leader. */
  readonly leaderRegion: string
  /** Undefined while a needed value is unknown. */
  readonly floorMs: number | undefined
  /** How the floor was computed, or why there is none. */
  readonly floorReason: string
  readonly actualMs: number
}

/** Control operations of one kind since the meter was created. */
export interface TaxRow extends Omit<TaxRecord, 'actualMs'> {
  readonly count: number
  /** Mean of the known floors, and at most the median time. */
  readonly floorMs: number | undefined
  /** The text of the newest operation. */
  readonly floorReason: string
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  /** Median of actual time divided by floor, with each operation's own floor. Undefined without a floor above 0. */
  readonly ratioP50: number | undefined
}

interface Cell {
  readonly kind: Pick<TaxRecord, 'operation' | 'tier' | 'clientRegion' | 'leaderRegion'>
  readonly actual: LogHistogram
  readonly ratio: LogHistogram
  floorsMs: number
  floors: number
  floorReason: string
}

/** By this share an operation may be faster than the probes, because round trips vary. */
const JITTER_SHARE = 0.05

/**
 * A floor comes from probes. An operation that was a little faster is at its floor. If it was much faster, the probes were slow or
 * the leader has moved, and the floor is not known. So no ratio is below 1.
 */
export function withoutRefutedFloor(record: TaxRecord): TaxRecord {
  if (record.floorMs === undefined || record.floorMs <= record.actualMs) return record
  if (record.actualMs >= (1 - JITTER_SHARE) * record.floorMs) return { ...record, floorMs: record.actualMs }
  return { ...record, floorMs: undefined, floorReason: 'not known: an operation was faster than the last probes' }
}

/** Compares the time of control operations with their floors. Percentiles are within 1 %, the maximum is exact. */
export class TaxMeter {
  readonly #keysMax: number
  readonly #cells = new Map<string, Cell>()
  #dropped = 0

  /** @param options.keysMax limit for kinds of operations; default 512. */
  constructor(options: { readonly keysMax?: number } = {}) {
    this.#keysMax = options.keysMax ?? TAX_KEYS_MAX
  }

  /** Operations that were not recorded because there were too many kinds. */
  get dropped(): number {
    return this.#dropped
  }

  /** Records one successful operation. Do not record failed ones: their time has other causes. */
  record(record: TaxRecord): void {
    const { operation, tier, clientRegion, leaderRegion, floorMs, floorReason, actualMs } = withoutRefutedFloor(record)
    const key = [tier, operation, leaderRegion, clientRegion].join(' ')
    let cell = this.#cells.get(key)
    if (cell === undefined) {
      if (this.#cells.size >= this.#keysMax) {
        this.#dropped += 1
        return
      }
      const kind = { operation, tier, clientRegion, leaderRegion }
      cell = { kind, actual: new LogHistogram(), ratio: new LogHistogram(), floorsMs: 0, floors: 0, floorReason }
      this.#cells.set(key, cell)
    }
    cell.actual.record(actualMs)
    cell.floorReason = floorReason
    if (floorMs === undefined) return
    cell.floorsMs += floorMs
    cell.floors += 1
    if (floorMs > 0) cell.ratio.record(actualMs / floorMs)
  }

  /** Sorted by tier, operation, leader and client. */
  rows(): TaxRow[] {
    return [...this.#cells]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([, { kind, actual, ratio, floorsMs, floors, floorReason }]) => ({
        ...kind,
        count: actual.count,
        floorMs: floors === 0 ? undefined : Math.min(floorsMs / floors, actual.quantile(0.5)),
        floorReason,
        p50Ms: actual.quantile(0.5),
        p99Ms: actual.quantile(0.99),
        maxMs: actual.max,
        ratioP50: ratio.count === 0 ? undefined : ratio.quantile(0.5),
      }))
  }
}
