import type { UsageTable } from './usage-table.ts'

/** How often a proxy reports, and the length of the newest slices, ms. */
export const USAGE_EVERY_MS = 2000
export const USAGE_KEPT_MS = 86_400_000
/** Two slices become one when that would end this many of its lengths ago. */
const AGE_IN_LENGTHS = 3
/** Of all slices. Above it, the oldest keep only their largest tenants. */
const ROWS_MAX = 400_000
const ROWS_OF_OLD_SLICE = 1000

/** Its bounds are multiples of its length, so those of all regions nest. */
interface Slice {
  readonly fromMs: number
  readonly toMs: number
  /** Where its first report begins. */
  firstMs: number
  readonly table: UsageTable
}

/**
 * A day of usage, in slices that get longer with their age. Times are those of a wall clock.
 */
export class UsageHistory {
  /** Oldest first. Times without transactions have none. */
  #slices: Slice[] = []

  get rows(): number {
    return this.#slices.reduce((sum, { table }) => sum + table.size, 0)
  }

  add(table: UsageTable, fromMs: number, toMs: number, nowMs: number): void {
    if (!table.isEmpty) {
      const start = Math.floor((fromMs + toMs) / 2 / USAGE_EVERY_MS) * USAGE_EVERY_MS
      this.#slices.push({ fromMs: start, toMs: start + USAGE_EVERY_MS, firstMs: fromMs, table })
    }
    this.#age(nowMs)
  }

  /** Those that lie mostly after that time, oldest first. */
  since(sinceMs: number): readonly Readonly<Slice>[] {
    return this.#slices.filter(({ fromMs, toMs }) => fromMs + toMs >= 2 * sinceMs)
  }

  #age(nowMs: number): void {
    const aged = this.#slices
      .filter(({ toMs }) => toMs > nowMs - USAGE_KEPT_MS)
      .map((slice) => grown(slice, nowMs))
      .sort((a, b) => a.fromMs - b.fromMs || b.toMs - a.toMs)
    this.#slices = []
    for (const slice of aged) {
      const last = this.#slices.at(-1)
      if (last === undefined || slice.fromMs >= last.toMs) this.#slices.push(slice)
      else {
        last.table.merge(slice.table)
        last.table.cut()
        last.firstMs = Math.min(last.firstMs, slice.firstMs)
      }
    }
    let excess = this.rows - ROWS_MAX
    for (const { table } of this.#slices) {
      if (excess <= 0) break
      excess -= table.size
      table.cut(ROWS_OF_OLD_SLICE)
      excess += table.size
    }
  }
}

function grown(slice: Slice, nowMs: number): Slice {
  const lengthMs = 2 * (slice.toMs - slice.fromMs)
  const fromMs = Math.floor(slice.fromMs / lengthMs) * lengthMs
  const toMs = fromMs + lengthMs
  return nowMs - toMs < AGE_IN_LENGTHS * lengthMs ? slice : grown({ ...slice, fromMs, toMs }, nowMs)
}
