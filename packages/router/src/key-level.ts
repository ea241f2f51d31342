/**
 * One level of a `KeyTable`, as words of 32 bits. Its _depth_ is the place in the keys where it compares them.
 *
 *     [ buckets | entries | common bytes ]
 *               ^ begin
 *
 *     entry of one key:  bytes 0-3, bytes 4-7, bytes 8-11,               value
 *     entry of several:  bytes 0-3, distance to their level, its shape,  SIGN + value of the last key
 *
 * - Entries are sorted, and their first words differ. Keys count as if zeros followed them. So keys that differ only by zeros at
 *   their end have one entry, that of the last.
 * - The common bytes are those that all keys have between the level above and the depth. The last word ends at the depth.
 * - Only a level with more than a `ROW` has buckets. They divide the span of its first words evenly. From `begin` backwards: the
 *   lowest first word; `(last bucket << 5) | log2(width of a bucket)`; and for each bucket, the place where its search begins. One
 *   more place ends the last search.
 */
import { KEY_BYTES_MAX } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { want, WORD, wordAt } from './wanted-key.ts'

/** Words of an entry. */
export const ENTRY = 4
export const SIGN = 1 << 31

/** Up to this many words are read in a row: the processor then fetches their memory at once. */
const ROW = 32 * ENTRY
/** Words of entries for each bucket, about. More buckets would not stay in the processor's cache. */
const BUCKET = 16 * ENTRY
const DEPTH_BITS = 32 - Math.clz32(KEY_BYTES_MAX)

/** The most keys of a table: a _shape_ has the number of a level's entries and its depth in one word. */
export const KEYS_MAX = 2 ** (31 - DEPTH_BITS) - 1

export const depthOf = (shape: number): number => shape & ((1 << DEPTH_BITS) - 1)

/** The words of all entries. */
export const sizeOf = (shape: number): number => (shape >> DEPTH_BITS) * ENTRY

/** The place of the last entry whose first word is at or below `first`. Below `begin` if there is none. */
export function lastAtOrBelow(words: Int32Array, begin: number, size: number, first: number): number {
  let at = begin - ENTRY
  let last = at + size
  if (size > ROW) {
    const lowest = words[begin - 1] ?? 0
    if (first < lowest) return at
    const buckets = words[begin - 2] ?? 0
    const bucket = begin - 3 - Math.min(buckets >> 5, (first - lowest) >>> (buckets & 31))
    at = begin + (words[bucket] ?? 0)
    last = begin + (words[bucket - 1] ?? 0)
    while (last - at > ROW) {
      const middle = ((at + last) >>> 3) << 2
      if ((words[middle] ?? 0) > first) last = middle - ENTRY
      else at = middle
    }
  }
  while (at < last && (words[at + ENTRY] ?? 0) <= first) at += ENTRY
  return at
}

/** The keys `from` up to `to` are equal before `depth`. The levels above have compared the bytes before `known`. */
interface Group {
  readonly keys: readonly Key[]
  readonly from: number
  readonly to: number
  readonly known: number
  readonly depth: number
}

/** Appends the level of a group, and the levels below it. Each entry begins at a multiple of `ENTRY`. Values are indexes. */
export function addLevel(words: number[], { keys, from, to, known, depth }: Group): { begin: number; shape: number } {
  const entries: number[] = []
  for (let index = from; index < to; index += 1) {
    want(keys[index] as Key)
    if (entries.at(-ENTRY) === wordAt(depth)) entries[entries.length - 1] = index
    else entries.push(wordAt(depth), wordAt(depth + WORD), wordAt(depth + 2 * WORD), index)
  }
  const buckets = entries.length > ROW ? bucketsOf(entries) : []
  while ((words.length + buckets.length) % ENTRY !== 0) words.push(0)
  for (const word of buckets.toReversed()) words.push(word)
  const begin = words.length
  for (const word of entries) words.push(word)
  // The last key of the group is still the wanted one.
  for (let at = known; at < depth; at += WORD) words.push(wordAt(Math.min(at, depth - WORD)))
  while (words.length % ENTRY !== 0) words.push(0)

  for (let at = begin, first = from; first < to; at += ENTRY) {
    const last = words[at + 3] ?? 0
    const branch = last > first ? firstDifference(keys[first] as Key, keys[last] as Key, depth) : undefined
    if (branch !== undefined) {
      const below = addLevel(words, { keys, from: first, to: last + 1, known: depth + WORD, depth: branch })
      words[at + 1] = below.begin - at
      words[at + 2] = below.shape
      words[at + 3] = last | SIGN
    }
    first = last + 1
  }
  return { begin, shape: ((entries.length / ENTRY) << DEPTH_BITS) | depth }
}

/** Undefined if `high` is `low` with zeros after it. */
function firstDifference(low: Key, high: Key, from: number): number | undefined {
  for (let at = from; at < high.length; at += 1)
    if ((at < low.length ? low.charCodeAt(at) : 0) !== high.charCodeAt(at)) return at
  return undefined
}

function bucketsOf(entries: readonly number[]): number[] {
  const lowest = entries[0] ?? 0
  const span = (entries.at(-ENTRY) ?? 0) - lowest
  const bits = Math.max(0, Math.clz32(entries.length / BUCKET) - Math.clz32(span))
  const last = span >>> bits
  const buckets = [lowest, (last << 5) | bits]
  for (let bucket = 0, at = 0; bucket <= last + 1; bucket += 1) {
    while (at + ENTRY < entries.length && ((entries[at + ENTRY] ?? 0) - lowest) >>> bits < bucket) at += ENTRY
    buckets.push(at)
  }
  return buckets
}
