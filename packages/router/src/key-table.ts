import type { Key } from '@meridian/topology'
import { addLevel, depthOf, ENTRY, lastAtOrBelow, SIGN, sizeOf } from './key-level.ts'
import { WORD, wordAt } from './wanted-key.ts'

/** Words of a piece of memory that several tables share. An array for each table would be one more object to read. */
const SLAB = 16_384

let slab = new Int32Array(0)
let slabUsed = 0

/** Compares the keys of a table, by their index. */
export interface Starts {
  startsAbove(index: number, key: Key): boolean
}

const noLabel = (_index: number): number => 0

/**
 * Finds the last of some sorted keys that is at or below a wanted key. Most of a large map is not in the processor's cache, so a
 * search reads few places of memory, compares numbers instead of strings, and allocates nothing.
 *
 * It is a trie. Each level sorts its keys by four bytes, and keys with the same four bytes go on in a level below. That level begins
 * where they differ. The entry of a key has twelve bytes from there. The key itself is read only if the wanted key has these bytes too.
 *
 *     keys          ant   order/00042/x   order/00042/y   zoo
 *     level         "ant" 0   "orde" -> 2   "zoo" 3
 *     ->            common "r/00042/"   "x" 1   "y" 2
 *
 * Each key also has a _label_, a number that a search finds together with the index. `key-level.ts` has the layout.
 */
export class KeyTable {
  readonly #words: Int32Array
  /** Of the first level. */
  readonly #begin: number
  readonly #shape: number
  readonly #indexBits: number
  #labelOf = noLabel

  /** @param sorted at most `KEYS_MAX` @param end no wanted key is at or above it. Empty: there is no such bound */
  constructor(sorted: readonly Key[], end: Key) {
    const [lowest = ''] = sorted
    let depth = 0
    while (depth < end.length && end[depth] === lowest[depth]) depth += 1
    const words: number[] = []
    const { begin, shape } = addLevel(words, { keys: sorted, from: 0, to: sorted.length, known: depth, depth })
    if (slabUsed + words.length > slab.length) [slab, slabUsed] = [new Int32Array(Math.max(SLAB, words.length)), 0]
    slab.set(words, slabUsed)
    this.#words = slab
    this.#begin = slabUsed + begin
    this.#shape = shape
    this.#indexBits = 32 - Math.clz32(sorted.length)
    slabUsed += words.length
  }

  /**
   * @param key that of the last `want`: not below the first key, and below `end`
   * @param keys those of the table. They are needed only if the wanted key has all bytes of an entry
   * @returns what `indexOf` and `labelOf` read
   */
  find(key: Key, keys: Starts): number {
    const words = this.#words
    let begin = this.#begin
    let shape = this.#shape
    // The value of the last key before this level.
    let below = 0
    for (;;) {
      const depth = depthOf(shape)
      const first = wordAt(depth)
      const at = lastAtOrBelow(words, begin, sizeOf(shape), first)
      if (at < begin) return below
      const value = words[at + 3] ?? 0
      if (words[at] !== first) return value & ~SIGN
      if (at > begin) below = (words[at - 1] ?? 0) & ~SIGN
      if (value >= 0) {
        for (let word = 1; word < ENTRY - 1; word += 1) {
          const own = words[at + word] ?? 0
          const wanted = wordAt(depth + word * WORD)
          if (own !== wanted) return own < wanted ? value : below
        }
        return this.#compare(this.indexOf(value), key, keys)
      }
      begin = at + (words[at + 1] ?? 0)
      shape = words[at + 2] ?? 0
      const next = depthOf(shape)
      for (let from = depth + WORD, common = begin + sizeOf(shape); from < next; from += WORD, common += 1) {
        const own = words[common] ?? 0
        const wanted = wordAt(Math.min(from, next - WORD))
        if (own !== wanted) return own < wanted ? value & ~SIGN : below
      }
    }
  }

  indexOf(found: number): number {
    return found & ((1 << this.#indexBits) - 1)
  }

  /** 0 until `relabel` is called. */
  labelOf(found: number): number {
    return found >> this.#indexBits
  }

  /** @param labelOf is kept. Index and label must fit into 31 bits together */
  relabel(labelOf: (index: number) => number): void {
    this.#labelOf = labelOf
    this.#relabel(this.#begin, this.#shape)
  }

  #relabel(begin: number, shape: number): void {
    const words = this.#words
    for (let at = begin; at < begin + sizeOf(shape); at += ENTRY) {
      const value = words[at + 3] ?? 0
      words[at + 3] = (value & SIGN) | this.#valueOf(this.indexOf(value))
      if (value < 0) this.#relabel(at + (words[at + 1] ?? 0), words[at + 2] ?? 0)
    }
  }

  /** Searches the keys themselves, from `last` down. */
  #compare(last: number, key: Key, keys: Starts): number {
    let index = last
    while (index > 0 && keys.startsAbove(index, key)) index -= 1
    return this.#valueOf(index)
  }

  #valueOf(index: number): number {
    return index | (this.#labelOf(index) << this.#indexBits)
  }
}
