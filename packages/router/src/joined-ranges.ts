import { EMPTY_KEY, lastAtOrBelow } from '@meridian/topology'
import type { Key, RangeDescriptor, RegionId } from '@meridian/topology'
import { KEYS_MAX } from './key-level.ts'
import { KeyTable } from './key-table.ts'
import type { RegionMap } from './region-map.ts'
import type { IndexedPage } from './indexed-page.ts'
import { want } from './wanted-key.ts'

/** The ranges of a keyspace, each joined with its page at the first look-up that needs it. */
export class JoinedRanges {
  readonly ranges: readonly RangeDescriptor[]
  readonly #pages: (IndexedPage | undefined)[]
  readonly #regionOf: (region: RegionId) => RegionMap
  #table: KeyTable | undefined
  /** Look-ups that may still search the list itself. Ranges may change again before a table has paid for itself. */
  #searches: number

  /** @param ranges in key order */
  constructor(ranges: readonly RangeDescriptor[], regionOf: (region: RegionId) => RegionMap) {
    this.ranges = ranges
    this.#pages = ranges.map(() => undefined)
    this.#regionOf = regionOf
    this.#searches = ranges.length > KEYS_MAX ? Infinity : ranges.length
  }

  startsAbove(index: number, key: Key): boolean {
    return (this.ranges[index]?.start ?? EMPTY_KEY) > key
  }

  /** The page of the range that has `key`, if it has the generation of the range. It can then be searched for `key`. */
  find(key: Key): IndexedPage | undefined {
    if (this.#table === undefined && (this.#searches -= 1) === 0 && this.ranges[0]?.start === EMPTY_KEY)
      this.#table = new KeyTable(
        this.ranges.map(({ start }) => start),
        EMPTY_KEY,
      )
    want(key)
    const index = this.#table?.find(key, this) ?? lastAtOrBelow(this.ranges, key)
    const known = this.#pages[index]
    return known?.isCurrent === true ? known : this.#join(index, key)
  }

  #join(index: number, key: Key): IndexedPage | undefined {
    const range = this.ranges[index]
    if (range === undefined || (range.end !== EMPTY_KEY && key >= range.end)) return undefined
    const { pages } = this.#regionOf(range.owner)
    const packed = pages.packed(range.rangeId)
    if (packed?.generation !== range.generation || packed.start !== range.start || packed.end !== range.end)
      return undefined
    const page = pages.indexed(range.rangeId)
    // If the record of the next range cannot be read, its keys come here too.
    if (range.end === (this.ranges[index + 1]?.start ?? EMPTY_KEY)) this.#pages[index] = page
    want(key)
    return page
  }
}
