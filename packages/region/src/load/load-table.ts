import { getOrInsert, shardIdParts, sum } from '@meridian/topology'
import type { RangeId, ShardId } from '@meridian/topology'
import { WINDOW } from './shard-load.ts'
import type { ShardLoad } from './shard-load.ts'

/** Regions whose writes a row can tell apart. */
const WRITERS = 3
const NAMES_MAX = 200_000
/** The places in a row. Each writer has three: its name, its count and its rate. */
const [AT, SOURCE, READS, BYTES, MEASUREMENTS, PEAK, RATE_COUNT, RATES] = [0, 1, 2, 3, 4, 5, 6, 7]
const WRITES = RATES + WINDOW
const ROW = WRITES + 3 * WRITERS

/** The rows of the shards that were created in one range, by their ordinals. */
interface Block {
  rows: Float64Array
  atMs: number
}

/**
 * The loads of all shards of a region. Most are a row of numbers: as a million objects they would hold the garbage collector for a
 * tenth of a second at a time. A row does not have the keys at which to split.
 */
export class LoadTable {
  readonly #notable = new Map<ShardId, ShardLoad>()
  readonly #blocks = new Map<RangeId, Block>()
  /** Sources and regions; a row has their places here. Place 0 is none. */
  readonly #names = ['']
  readonly #places = new Map<string, number>()
  #sinceMs = -Infinity

  /** The loads that are kept whole: those that were set as notable, and those that fit in no row. */
  get notable(): ReadonlyMap<ShardId, ShardLoad> {
    return this.#notable
  }

  get(id: ShardId): ShardLoad | undefined {
    const whole = this.#notable.get(id)
    if (whole !== undefined) return whole
    const { range, ordinal } = shardIdParts(id)
    const rows = this.#blocks.get(range)?.rows
    const read = (place: number): number => rows?.[ROW * ordinal + place] ?? 0
    if (read(SOURCE) === 0 || read(AT) < this.#sinceMs) return undefined
    const rates: number[] = []
    while (rates.length < read(RATE_COUNT)) rates.push(read(RATES + rates.length))
    const writes: Record<string, number> = {}
    const writesPerS = new Map<string, number>()
    for (let place = WRITES; place < ROW && read(place) > 0; place += 3) {
      const region = this.#names[read(place)] ?? ''
      if (read(place + 1) >= 0) writes[region] = read(place + 1)
      if (read(place + 2) >= 0) writesPerS.set(region, read(place + 2))
    }
    return {
      counts: { shardId: id, reads: read(READS), writes, bytes: read(BYTES) },
      source: this.#names[read(SOURCE)] ?? '',
      atMs: read(AT),
      measurements: read(MEASUREMENTS),
      rates,
      requestsPerS: rates.length === 0 ? 0 : sum(rates) * (1 / rates.length),
      peakPerS: read(PEAK),
      writesPerS,
    }
  }

  set(id: ShardId, load: ShardLoad, isNotable: boolean): void {
    const { counts, rates, writesPerS } = load
    const writers = Object.keys(counts.writes)
    for (const region of writesPerS.keys()) if (!writers.includes(region)) writers.push(region)
    const { range, ordinal } = shardIdParts(id)
    const [rows, row] = [this.#rowsFor(range, ordinal, load.atMs), ROW * ordinal]
    rows.fill(0, row, row + ROW)
    if (isNotable || writers.length > WRITERS || !writers.every((region) => this.#fits(region)))
      return void this.#notable.set(id, load)
    this.#notable.delete(id)
    rows[row + AT] = load.atMs
    rows[row + SOURCE] = this.#placeOf(load.source)
    rows[row + READS] = counts.reads
    rows[row + BYTES] = counts.bytes
    rows[row + MEASUREMENTS] = load.measurements
    rows[row + PEAK] = load.peakPerS
    rows[row + RATE_COUNT] = rates.length
    for (const [at, rate] of rates.entries()) rows[row + RATES + at] = rate
    for (const [at, region] of writers.entries()) {
      rows[row + WRITES + 3 * at] = this.#placeOf(region)
      rows[row + WRITES + 3 * at + 1] = counts.writes[region] ?? -1
      rows[row + WRITES + 3 * at + 2] = writesPerS.get(region) ?? -1
    }
  }

  /** Forgets the loads that were reported before this time. */
  forgetBefore(sinceMs: number): void {
    this.#sinceMs = sinceMs
    for (const [id, { atMs }] of this.#notable) if (atMs < sinceMs) this.#notable.delete(id)
    for (const [id, { atMs }] of this.#blocks) if (atMs < sinceMs) this.#blocks.delete(id)
  }

  #rowsFor(range: RangeId, ordinal: number, atMs: number): Float64Array {
    const block = getOrInsert(this.#blocks, range, () => ({ rows: new Float64Array(0), atMs }))
    block.atMs = atMs
    if (block.rows.length <= ROW * ordinal) {
      const larger = new Float64Array(ROW * 2 ** Math.ceil(Math.log2(ordinal + 1)))
      larger.set(block.rows)
      block.rows = larger
    }
    return block.rows
  }

  /** Clients say their region themselves, and names are never forgotten. So there is a limit for new ones. */
  #fits(name: string): boolean {
    return this.#names.length < NAMES_MAX || this.#places.has(name)
  }

  #placeOf(name: string): number {
    return getOrInsert(this.#places, name, () => this.#names.push(name) - 1)
  }
}
