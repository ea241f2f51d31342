import type { KeyspaceName, RangeId } from '../ids.ts'
import { EMPTY_KEY, formatKey, formatKeyRange, lastAtOrBelow, rangeContains, rangeIsEmpty } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import type { RangeDescriptor } from './range-descriptor.ts'

const NONE: readonly RangeDescriptor[] = []

/**
 * All ranges of all keyspaces at one revision. The map is immutable: `apply` returns a new one, which shares unchanged
 * keyspaces with the old one.
 *
 * `apply` does not check that the ranges of a keyspace are a partition of the key space (T1). Ownership decisions guarantee
 * this, and `violation` checks it.
 */
export class RangeMap {
  static readonly empty: RangeMap = new RangeMap(new Map())

  readonly #keyspaces: ReadonlyMap<KeyspaceName, readonly RangeDescriptor[]>
  #all: readonly RangeDescriptor[] | undefined

  private constructor(keyspaces: ReadonlyMap<KeyspaceName, readonly RangeDescriptor[]>) {
    this.#keyspaces = keyspaces
  }

  /**
   * The map after `removes` and then `puts`. Keyspace and start identify a record. A put replaces it, and a remove of a missing
   * record changes nothing. If two puts have the same place, the later one counts.
   */
  apply(puts: readonly RangeDescriptor[], removes: readonly RangePlace[] = []): RangeMap {
    if (puts.length === 0 && removes.length === 0) return this
    const changes = new Map<KeyspaceName, Map<Key, RangeDescriptor | undefined>>()
    const changesOf = (keyspace: KeyspaceName): Map<Key, RangeDescriptor | undefined> => {
      const known = changes.get(keyspace)
      if (known !== undefined) return known
      const fresh = new Map<Key, RangeDescriptor | undefined>()
      changes.set(keyspace, fresh)
      return fresh
    }
    for (const { keyspace, start } of removes) changesOf(keyspace).set(start, undefined)
    for (const range of puts) changesOf(range.keyspace).set(range.start, range)

    const keyspaces = new Map(this.#keyspaces)
    for (const [keyspace, changed] of changes) {
      const ranges = merge(this.list(keyspace), changed)
      if (ranges.length === 0) keyspaces.delete(keyspace)
      else keyspaces.set(keyspace, ranges)
    }
    return new RangeMap(keyspaces)
  }

  /** The range that contains `key`. */
  find(keyspace: KeyspaceName, key: Key): RangeDescriptor | undefined {
    const sorted = this.list(keyspace)
    const range = sorted[lastAtOrBelow(sorted, key)]
    return range !== undefined && rangeContains(range, key) ? range : undefined
  }

  /** The range that starts at `start`. */
  get(keyspace: KeyspaceName, start: Key): RangeDescriptor | undefined {
    const range = this.find(keyspace, start)
    return range?.start === start ? range : undefined
  }

  /** The range that ends where this one starts. */
  before({ keyspace, start }: RangePlace): RangeDescriptor | undefined {
    const sorted = this.list(keyspace)
    const range = sorted[lastAtOrBelow(sorted, start) - 1]
    return range?.end === start ? range : undefined
  }

  /** The ranges of a keyspace in key order: the same list until one of them changes. Without a keyspace, all ranges by keyspace and key. */
  list(keyspace?: KeyspaceName): readonly RangeDescriptor[] {
    if (keyspace !== undefined) return this.#keyspaces.get(keyspace) ?? NONE
    return (this.#all ??= NONE.concat(...this.keyspaces().map((each) => this.list(each))))
  }

  keyspaces(): readonly KeyspaceName[] {
    return [...this.#keyspaces.keys()].toSorted()
  }

  get size(): number {
    let size = 0
    for (const ranges of this.#keyspaces.values()) size += ranges.length
    return size
  }

  /** Says where the ranges are not a partition of the key space (T1); undefined if they are one. */
  violation(): string | undefined {
    const ids = new Map<RangeId, RangeDescriptor>()
    for (const keyspace of this.keyspaces()) {
      const complaint = partitionComplaint(this.list(keyspace))
      if (complaint !== undefined) return `keyspace ${keyspace}: ${complaint}`
      for (const range of this.list(keyspace)) {
        const other = ids.get(range.rangeId)
        if (other !== undefined) {
          return `${named(other)} of keyspace ${other.keyspace} and ${named(range)} of keyspace ${keyspace} share an id`
        }
        ids.set(range.rangeId, range)
      }
    }
    return undefined
  }
}

/** Identifies a range record. */
export type RangePlace = Pick<RangeDescriptor, 'keyspace' | 'start'>

/** Looks only at the changed places. The rest is copied as a block of memory. */
function merge(
  old: readonly RangeDescriptor[],
  changed: ReadonlyMap<Key, RangeDescriptor | undefined>,
): readonly RangeDescriptor[] {
  const result = old.slice()
  for (const start of [...changed.keys()].toSorted()) {
    const range = changed.get(start)
    const below = lastAtOrBelow(result, start)
    const isThere = result[below]?.start === start
    if (range === undefined) result.splice(below, Number(isThere))
    else if (isThere) result[below] = range
    else result.splice(below + 1, 0, range)
  }
  return result
}

function named(range: RangeDescriptor): string {
  return `range ${range.rangeId} ${formatKeyRange(range)}`
}

function partitionComplaint(sorted: readonly RangeDescriptor[]): string | undefined {
  let previous: RangeDescriptor | undefined
  for (const range of sorted) {
    if (rangeIsEmpty(range)) return `${named(range)} is empty`
    if (previous === undefined && range.start !== EMPTY_KEY) {
      return `gap [, ${formatKey(range.start)}) before ${named(range)}`
    }
    if (previous !== undefined && previous.end !== range.start) {
      return previous.end === EMPTY_KEY || previous.end > range.start
        ? `${named(previous)} and ${named(range)} overlap`
        : `gap [${formatKey(previous.end)}, ${formatKey(range.start)}) between ${named(previous)} and ${named(range)}`
    }
    previous = range
  }
  if (previous !== undefined && previous.end !== EMPTY_KEY) {
    return `gap [${formatKey(previous.end)}, ∞) after ${named(previous)}`
  }
  return undefined
}
