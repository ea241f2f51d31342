import { KEY_BYTES_MAX } from '@meridian/topology'
import type { Key } from '@meridian/topology'

/** Bytes of a key that one entry holds. */
const PIECE = 11
/** In the place of a piece's length: the key goes on. */
const LONGER = PIECE + 1
/** Words of an entry: three for its piece, one for its value. */
const ENTRY = 4
/** Up to this many words are read in a row: the processor then fetches their memory at once. */
const ROW = 48 * ENTRY
const LOWEST = -(2 ** 31)

/** Words of a piece of memory that several tables share. An array for each table would be one more object to read. */
const SLAB = 16_384

let slab = new Int32Array(0)
let slabUsed = 0

/** To copy so many bytes one by one takes less time than a call of `Buffer.write`. */
const SHORT_KEY = 20

/** The key of the last `want`, followed by zeros. */
const WANTED = Buffer.alloc(KEY_BYTES_MAX + 2 * LONGER)
const WANTED_VIEW = new DataView(WANTED.buffer, WANTED.byteOffset)

/** Call this before a search, and again after a table was made. */
export function want(key: Key): void {
  if (key.length > SHORT_KEY) WANTED.write(key, 0, KEY_BYTES_MAX, 'latin1')
  else for (let at = 0; at < key.length; at += 1) WANTED[at] = key.charCodeAt(at)
  for (let at = key.length; at < key.length + LONGER; at += 4) WANTED_VIEW.setInt32(at, 0)
}

/** Four bytes of the wanted key, as a signed number in the same order. */
const wordAt = (at: number): number => WANTED_VIEW.getInt32(at) ^ LOWEST

/** The last three bytes of the piece at `depth`, and its length. */
const lastWordAt = (depth: number, length: number): number =>
  (wordAt(depth + 8) & ~0xff) | Math.min(LONGER, length - depth)

/** Compares the keys of a table, by their index. */
export interface Starts {
  startsAbove(index: number, key: Key): boolean
}

/**
 * Finds the last of some sorted keys that is at or below a wanted key. Most of a large map is not in the processor's cache, so a
 * search reads few places of memory, compares numbers instead of strings, and allocates nothing.
 *
 * The keys are cut into _pieces_ of 11 bytes, after the bytes that all have in common. A _level_ is a sorted list of entries: a piece,
 * its length, and a value. Keys with the same piece share one entry, which names a level for their next pieces.
 *
 *     keys      ant   order/00042/x   order/00042/y   zoo
 *     level     "ant" 0   "order/00042" ->   (just above it) 2   "zoo" 3
 *     ->        (lowest) 0   "/x" 1   "/y" 2
 *
 * In the first level, a straight line through the pieces tells where to look. With hashed keys, it is wrong by a few entries.
 *
 * Each key also has a _label_, a number that a search finds together with the index.
 */
export class KeyTable {
  readonly #words: Int32Array
  /** Where the table begins in `#words`, where the last entry of its first level is, and where it ends. */
  readonly #begin: number
  readonly #last: number
  readonly #end: number
  readonly #common: number
  /** The straight line: the first word of the first entry, and by how much it rises from entry to entry. */
  readonly #first: number
  readonly #step: number
  /** How far the answer can be from the guess, in words. */
  readonly #before: number
  readonly #behind: number
  readonly #indexBits: number

  /** @param end no wanted key is at or above it. Empty: there is no such bound */
  constructor(sorted: readonly Key[], end: Key) {
    const [lowest = ''] = sorted
    let common = 0
    while (common < end.length && end[common] === lowest[common]) common += 1
    const words: number[] = []
    const size = addLevel(words, sorted, 0, sorted.length, common)
    if (slabUsed + words.length > slab.length) [slab, slabUsed] = [new Int32Array(Math.max(SLAB, words.length)), 0]
    slab.set(words, slabUsed)
    this.#words = slab
    this.#begin = slabUsed
    this.#last = slabUsed + size - ENTRY
    this.#end = slabUsed += words.length
    this.#common = common
    this.#indexBits = 32 - Math.clz32(sorted.length)
    this.#first = (words[0] ?? 0) | 0
    this.#step = Math.min(~LOWEST, 1 + ((words[size - ENTRY] ?? 0) - this.#first) / (size / ENTRY)) | 0
    let [before, behind] = [0, 0]
    for (let at = this.#begin; at <= this.#last; at += ENTRY) {
      const error = this.#guess(slab[at] ?? 0) - at
      before = Math.max(before, error + ENTRY)
      behind = Math.max(behind, -error)
    }
    this.#before = before
    this.#behind = behind
  }

  /**
   * @param key that of the last `want`: not below the first key, and below `end`
   * @param keys those of the table. They are needed only if the wanted key has a whole piece in common with one of them
   * @returns what `indexOf` and `labelOf` read
   */
  find(key: Key, keys: Starts): number {
    const words = this.#words
    let depth = this.#common
    let first = wordAt(depth)
    const guess = this.#guess(first)
    let low = Math.max(this.#begin, guess - this.#before)
    let high = Math.min(this.#last, guess + this.#behind)
    for (;;) {
      const second = wordAt(depth + 4)
      const third = lastWordAt(depth, key.length)
      while (high - low > ROW) {
        const middle = ((low + high) >>> 3) << 2
        if (isAbove(words, middle, first, second, third)) high = middle - ENTRY
        else low = middle
      }
      while (low < high && (words[low + ENTRY] ?? 0) < first) low += ENTRY
      while (low < high && !isAbove(words, low + ENTRY, first, second, third)) low += ENTRY
      const value = words[low + 3] ?? 0
      if (value >= 0) {
        const isOpen =
          words[low + 2] === third && (third & 0xff) === LONGER && words[low + 1] === second && words[low] === first
        return isOpen && keys.startsAbove(this.indexOf(value), key) ? (words[low - 1] ?? 0) : value
      }
      const head = this.#begin - value
      low = head + ENTRY
      high = head + (words[head] ?? 0)
      depth += PIECE
      first = wordAt(depth)
    }
  }

  indexOf(found: number): number {
    return found & ((1 << this.#indexBits) - 1)
  }

  /** 0 until `relabel` is called. */
  labelOf(found: number): number {
    return found >> this.#indexBits
  }

  /** @param labelOf index and label must fit into 31 bits together */
  relabel(labelOf: (index: number) => number): void {
    const words = this.#words
    for (let at = this.#begin + 3; at < this.#end; at += ENTRY) {
      const value = words[at] ?? -1
      if (value >= 0) words[at] = this.indexOf(value) | (labelOf(this.indexOf(value)) << this.#indexBits)
    }
  }

  #guess(first: number): number {
    return this.#begin + ENTRY * (Math.min((this.#last - this.#begin) >> 2, (first - this.#first) / this.#step) | 0)
  }
}

function isAbove(words: Int32Array, at: number, first: number, second: number, third: number): boolean {
  const own = words[at] ?? 0
  if (own !== first) return own > first
  const next = words[at + 1] ?? 0
  return next === second ? (words[at + 2] ?? 0) > third : next > second
}

/**
 * Appends the level of the keys `from` to `to`, and the levels below it. Each of these begins with its number of words.
 *
 * @returns the words of this level
 */
function addLevel(words: number[], keys: readonly Key[], from: number, to: number, depth: number): number {
  const begin = words.length
  const below: { readonly at: number; readonly from: number; to: number }[] = []
  for (let index = from; index < to; index += 1) {
    const key = keys[index] as Key
    want(key)
    const first = wordAt(depth)
    const second = wordAt(depth + 4)
    const third = lastWordAt(depth, key.length)
    const run = below.at(-1)
    const last = words.length - (run?.to === index ? 2 : 1) * ENTRY
    if (index === from || words[last] !== first || words[last + 1] !== second || words[last + 2] !== third)
      words.push(first, second, third, index)
    else if (run?.to === index) {
      run.to += 1
      words[words.length - 1] = index
    } else {
      below.push({ at: last + 3, from: index - 1, to: index + 1 })
      words.push(first, second, third + 1, index)
    }
  }
  const size = words.length - begin
  for (const { at, from: first, to: end } of below) {
    const head = words.length
    words[at] = -head
    words.push(0, 0, 0, -1, LOWEST, LOWEST, LOWEST, Math.max(0, first - 1))
    words[head] = ENTRY + addLevel(words, keys, first, end, depth + PIECE)
  }
  return size
}
