/** Rows of one table. With their names, they fit into one message. */
const USAGE_ROWS_MAX = 20_000
const NAME_CHARS_MAX = 1_000_000
/** Where `waitedMs` is among the counts. */
const WAITED = 8

/**
 * As the message `UsageRow`.
 */
export interface UsageRow {
  readonly tenant?: string | undefined
  readonly isRest: boolean
  readonly owner: string
  readonly counts: number[]
  readonly estimated: boolean
}

/** The counts of one tenant at one owner. Most tenants have only one. */
interface Cell {
  readonly owner: string
  readonly counts: number[]
  next: Cell | undefined
}

interface Entry extends Cell {
  /** How many of the table's cuts have left this tenant's counts whole. */
  spared: number
}

/**
 * Counts by tenant and owner, in bounded memory. The tenants that waited longest keep their names, and the others add to a rest.
 * So sums are always exact.
 */
export class UsageTable {
  readonly #entries = new Map<string | undefined, Entry>()
  readonly #rest = new Map<string, number[]>()
  #cuts = 0
  #size = 0

  /** Of rows that another table has given. */
  static of(rows: readonly UsageRow[]): UsageTable {
    const table = new UsageTable()
    table.#cuts = rows.some(({ isRest }) => isRest) ? 1 : 0
    for (const { tenant, isRest, owner, counts, estimated } of rows)
      if (isRest) table.#addRest(owner, counts)
      else table.#add(tenant, owner, counts).spared = estimated ? 0 : table.#cuts
    return table
  }

  /** Rows, without those of the rest. */
  get size(): number {
    return this.#size
  }

  get isEmpty(): boolean {
    return this.#size + this.#rest.size === 0
  }

  /** @param tenant undefined: sessions without one @param counts see `countsOf` */
  add(tenant: string | undefined, owner: string, counts: readonly number[]): void {
    this.#add(tenant, owner, counts)
    if (this.#size >= 2 * USAGE_ROWS_MAX) this.cut()
  }

  /** It does not cut: which tenants are the largest shows only after the last table. */
  merge(other: UsageTable): void {
    this.#cuts += other.#cuts
    for (const [owner, counts] of other.#rest) this.#addRest(owner, counts)
    for (const [tenant, entry] of other.#entries) {
      this.#add(tenant, entry.owner, entry.counts).spared += entry.spared
      for (let cell = entry.next; cell; cell = cell.next) this.#add(tenant, cell.owner, cell.counts)
    }
  }

  /** Leaves at most `rowsMax` rows of tenants. */
  cut(rowsMax: number = USAGE_ROWS_MAX): void {
    let chars = 0
    for (const tenant of this.#entries.keys()) chars += tenant?.length ?? 0
    if (this.#size <= rowsMax && chars * Math.ceil(this.#size / (this.#entries.size || 1)) <= NAME_CHARS_MAX) return
    const ranked = Array.from(this.#entries, ([tenant, entry]) => {
      const cells = cellsOf(entry)
      return { tenant, entry, cells, waitedMs: cells.reduce((sum, { counts }) => sum + (counts[WAITED] ?? 0), 0) }
    }).sort((a, b) => b.waitedMs - a.waitedMs)
    let [rowsLeft, charsLeft] = [rowsMax, NAME_CHARS_MAX]
    this.#cuts++
    for (const { tenant, entry, cells } of ranked) {
      if (tenant !== undefined) {
        rowsLeft -= cells.length
        charsLeft -= cells.length * tenant.length
      }
      if (tenant === undefined || (rowsLeft >= 0 && charsLeft >= 0)) {
        entry.spared++
        continue
      }
      for (const { owner, counts } of cells) this.#addRest(owner, counts)
      this.#entries.delete(tenant)
      this.#size -= cells.length
    }
  }

  /** They share their counts with the table. */
  rows(): UsageRow[] {
    return [...this.#entries.keys().flatMap((tenant) => this.rowsOf(tenant)), ...this.restRows()]
  }

  restRows(): UsageRow[] {
    return Array.from(this.#rest, ([owner, counts]) => ({ isRest: true, owner, counts, estimated: false }))
  }

  rowsOf(tenant: string | undefined): UsageRow[] {
    const entry = this.#entries.get(tenant)
    if (entry === undefined) return []
    const estimated = tenant !== undefined && entry.spared < this.#cuts && this.#rest.size > 0
    return cellsOf(entry).map(({ owner, counts }) => ({ tenant, isRest: false, owner, counts, estimated }))
  }

  #add(tenant: string | undefined, owner: string, counts: readonly number[]): Entry {
    const entry = this.#entries.get(tenant)
    if (entry === undefined) {
      const first = { owner, counts: counts.slice(), next: undefined, spared: 0 }
      this.#entries.set(tenant, first)
      this.#size++
      return first
    }
    let cell: Cell | undefined = entry
    while (cell !== undefined && cell.owner !== owner) cell = cell.next
    if (cell === undefined) {
      entry.next = { owner, counts: counts.slice(), next: entry.next }
      this.#size++
    } else addTo(cell.counts, counts)
    return entry
  }

  #addRest(owner: string, counts: readonly number[]): void {
    const rest = this.#rest.get(owner)
    if (rest === undefined) this.#rest.set(owner, counts.slice())
    else addTo(rest, counts)
  }
}

const cellsOf = (cell: Cell | undefined): Cell[] => (cell === undefined ? [] : [cell, ...cellsOf(cell.next)])

function addTo(sum: number[], counts: readonly number[]): void {
  for (let at = 0; at < counts.length; at++) sum[at] = (sum[at] ?? 0) + (counts[at] ?? 0)
}
