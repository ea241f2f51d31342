import { EMPTY_KEY, KEY_BYTES_MAX, keyBytes } from './key.ts'
import type { Key } from './key.ts'

/** Keys per block. */
const BLOCK = 8
/** Words before the text of a block: two for each key. */
const HEAD = 2 * BLOCK

/**
 * A sorted list of keys, each with a number, as one piece of memory. A search allocates nothing, and reads few places of it: most
 * of a large map is not in the processor's cache.
 *
 * - Eight keys are a _block_. The first one is whole, each other one is a number of bytes shared with the key before, and the rest.
 * - A tree tells which bytes decide between the blocks. Each node splits a part of the list where neighbours differ earliest, as near
 *   to the middle as possible. So a search reads one byte of the wanted key per node, and only one block.
 *
 *     table = place of block {blocks}, node {blocks - 1}, block {blocks}
 *     node  = blocks left of the split, 256 times the place of the byte that decides, plus the lowest such byte on the right;
 *             the nodes of the left part follow, and then those of the right part
 *     block = (number, 65,536 times the shared length, plus the length of the rest) {8}, bytes of the keys;
 *             the first key shares nothing, and has there the last byte that a node looks at on the way to the block
 *
 * All but the bytes are words of 32 bits.
 */
export class KeyTable {
  readonly #words: Uint32Array
  readonly #blocks: number
  readonly #count: number

  /** @param keys sorted, at least one, each with its number */
  static of(keys: Iterable<readonly [Key, number]>): KeyTable {
    const writer = new KeyTableWriter()
    let before = Buffer.alloc(0)
    for (const [key, number] of keys) {
      const bytes = Buffer.from(keyBytes(key))
      let shared = 0
      while (shared < before.length && before[shared] === bytes[shared]) shared += 1
      writer.add(shared, bytes, shared, bytes.length - shared, number)
      before = bytes
    }
    return writer.finish()
  }

  /** Use `KeyTableWriter`. */
  constructor(words: Uint32Array, count: number) {
    this.#words = words
    this.#blocks = Math.ceil(count / BLOCK)
    this.#count = count
  }

  /** Key `index`. */
  at(index: number): Key {
    const block = this.#words[index >>> 3] ?? 0
    let text = 4 * (block + HEAD)
    let length = 0
    for (let place = 0; place <= (index & 7); place += 1) {
      const facts = this.#words[block + 2 * place + 1] ?? 0
      const shared = place === 0 ? 0 : facts >>> 16
      length = shared + (facts & 0xffff)
      for (let at = shared; at < length; at += 1) KEY[at] = byteAt(this.#words, text++)
    }
    return KEY.toString('latin1', 0, length) as Key
  }

  /** The number of key `index`. */
  number(index: number): number {
    return this.#words[(this.#words[index >>> 3] ?? 0) + 2 * (index & 7)] ?? 0
  }

  setNumber(index: number, number: number): void {
    this.#words[(this.#words[index >>> 3] ?? 0) + 2 * (index & 7)] = number
  }

  /** Index of the last key at or below `key`, which must not be below the first one. */
  find(key: Key): number {
    if (key !== wanted) {
      WANTED.write(key, 'latin1')
      wanted = key
    }
    const words = this.#words
    let block = this.#descend(KEY_BYTES_MAX, false)
    let begin = words[block] ?? 0
    let common = this.#commonLength(begin)
    const facts = words[begin + 1] ?? 0
    const isBelow = common < (facts & 0xffff) && !isAbove(byteAt(words, 4 * (begin + HEAD) + common), common)
    // The first key of the block has the same bytes as `key` where a node looked. If one before those differs, `key` is beside all
    // blocks that have that byte in common.
    if (isBelow || common < facts >>> 16) {
      block = this.#descend(common, isBelow)
      begin = words[block] ?? 0
      common = this.#commonLength(begin)
    }
    return BLOCK * block + this.#scan(begin, Math.min(BLOCK, this.#count - BLOCK * block), common)
  }

  /** Goes down while nodes look at one of the first bytes. @returns the last block there, or the one before the first */
  #descend(most: number, isBelow: boolean): number {
    const words = this.#words
    const { length } = wanted
    let first = 0
    let count = this.#blocks
    for (let node = count; count > 1;) {
      const split = words[node] ?? 0
      const decides = words[node + 1] ?? 0
      const place = decides >>> 8
      if (place > most) break
      if (place < length && (WANTED[place] ?? 0) >= (decides & 0xff)) {
        first += split
        count -= split
        node += 2 * split
      } else {
        count = split
        node += 2
      }
    }
    return isBelow ? first - 1 : first + count - 1
  }

  /** How many first bytes the wanted key has in common with the first one of a block. */
  #commonLength(begin: number): number {
    const words = this.#words
    const most = Math.min(wanted.length, (words[begin + 1] ?? 0) & 0xffff)
    for (let word = 0; 4 * word < most; word += 1) {
      const other = (words[begin + HEAD + word] ?? 0) ^ (WANTED_WORDS[word] ?? 0)
      // The lowest bit that differs is in the first byte that does.
      if (other !== 0) return Math.min(most, 4 * word + ((31 - Math.clz32(other & -other)) >>> 3))
    }
    return most
  }

  /** The last of the `count` keys of a block that is not above the wanted one. @param already what that has in common with the first */
  #scan(begin: number, count: number, already: number): number {
    const words = this.#words
    let common = already
    let at = 4 * (begin + HEAD) + ((words[begin + 1] ?? 0) & 0xffff)
    for (let index = 1; index < count; index += 1) {
      const facts = words[begin + 2 * index + 1] ?? 0
      const next = at + (facts & 0xffff)
      if (facts >>> 16 < common) return index - 1
      // If more is shared, the wanted key is above the one before at a byte that this one has too: it is above this one as well.
      if (facts >>> 16 === common) {
        while (at < next && common < wanted.length && byteAt(words, at) === WANTED[common]) {
          at += 1
          common += 1
        }
        if (at < next && !isAbove(byteAt(words, at), common)) return index - 1
      }
      at = next
    }
    return count - 1
  }
}

/** The key that was looked for last, and its bytes: reading them from the string one by one takes longer. */
let wanted = EMPTY_KEY
const WANTED_WORDS = new Uint32Array(KEY_BYTES_MAX / 4)
const WANTED = Buffer.from(WANTED_WORDS.buffer)

/** Whether the wanted key has a higher byte there than another one, which it equals up to there. */
function isAbove(byte: number, place: number): boolean {
  return place < wanted.length && (WANTED[place] ?? 0) > byte
}

/** The low byte of a word comes first, as on x64 and arm64. A second view of the memory would be one more object to read. */
function byteAt(words: Uint32Array, at: number): number {
  return ((words[at >>> 2] ?? 0) >>> (8 * (at & 3))) & 0xff
}

/** Used within one call, by all tables. */
const KEY = Buffer.alloc(KEY_BYTES_MAX)

/** Makes a table out of keys that come in order. It can be used again. */
export class KeyTableWriter {
  #words = new Uint32Array(WORDS_INITIAL)
  #bytes = new Uint8Array(this.#words.buffer)
  /** Where each block begins, and how many bytes its first key has in common with that of the block before. */
  #blocks: number[] = []
  #commons: number[] = []
  #block = 0
  readonly #key = new Uint8Array(KEY_BYTES_MAX)
  #count = 0
  #common = 0
  /** Of the last key. */
  #length = 0
  /** Bytes written so far. */
  #end = 0

  /** Forgets the keys that were added. */
  clear(): void {
    this.#blocks = []
    this.#commons = []
    this.#count = 0
    this.#common = 0
    this.#length = 0
    this.#end = 0
  }

  /**
   * The next key: the first `shared` bytes of the one before, and `length` bytes of `source`.
   *
   * @throws Error if it is too long, or not above the one before
   */
  add(shared: number, source: Uint8Array, from: number, length: number, number: number): void {
    const key = this.#key
    if (shared + length > KEY_BYTES_MAX) throw new Error(`a key has ${shared + length} bytes`)
    const isAbove = length > 0 && (shared === this.#length || (source[from] ?? 0) > (key[shared] ?? 0))
    if (!isAbove && this.#count > 0) throw new Error('a key is not above the one before')
    this.#length = shared + length
    this.#common = Math.min(this.#common, shared)
    const place = this.#count % BLOCK
    if (place === 0) this.#begin()
    const bytes = this.#bytes
    let end = this.#end
    const whole = place === 0 ? shared : 0
    for (let at = 0; at < whole; at += 1) bytes[end++] = key[at] ?? 0
    for (let at = 0; at < length; at += 1) {
      const byte = source[from + at] ?? 0
      key[shared + at] = byte
      bytes[end++] = byte
    }
    this.#end = end
    const word = this.#block + 2 * place
    this.#words[word] = number
    this.#words[word + 1] = 65_536 * (shared - whole) + whole + length
    this.#count += 1
  }

  finish(): KeyTable {
    const blocks = this.#blocks
    const first = 3 * blocks.length - 2
    const words = new Uint32Array(first + Math.ceil(this.#end / 4))
    words.set(this.#words.subarray(0, words.length - first), first)
    for (const [index, begin] of blocks.entries()) {
      words[index] = first + begin
      // The last byte that a node looks at on the way to this block.
      const deepest = Math.max(this.#commons[index] ?? 0, this.#commons[index + 1] ?? 0)
      words[first + begin + 1] = 65_536 * deepest + (words[first + begin + 1] ?? 0)
    }
    this.#split(words, 0, blocks.length, blocks.length)
    const table = new KeyTable(words, this.#count)
    this.clear()
    return table
  }

  #begin(): void {
    const begin = Math.ceil(this.#end / 4)
    this.#blocks.push(begin)
    this.#block = begin
    this.#commons.push(this.#common)
    this.#common = KEY_BYTES_MAX
    this.#end = 4 * (begin + HEAD)
    const most = this.#end + BLOCK * KEY_BYTES_MAX
    if (most <= this.#bytes.length) return
    const larger = new Uint32Array(2 * Math.max(this.#words.length, most / 4))
    larger.set(this.#words)
    this.#words = larger
    this.#bytes = new Uint8Array(larger.buffer)
  }

  /** Writes the nodes between blocks `from` and `to`. It calls itself for the smaller part, so the stack stays short. */
  #split(words: Uint32Array, from: number, to: number, at: number): void {
    const commons = this.#commons
    let first = from
    let end = to
    let node = at
    while (end - first > 1) {
      const middle = (first + end) >>> 1
      let split = middle
      for (let index = first + 1; index < end; index += 1) {
        const more = (commons[index] ?? 0) - (commons[split] ?? 0)
        if (more < 0 || (more === 0 && Math.abs(index - middle) < Math.abs(split - middle))) split = index
      }
      const common = commons[split] ?? 0
      const byte = this.#bytes[4 * ((this.#blocks[split] ?? 0) + HEAD) + common] ?? 0
      words[node] = split - first
      words[node + 1] = 256 * common + byte
      const right = node + 2 * (split - first)
      if (split - first < end - split) {
        this.#split(words, first, split, node + 2)
        first = split
        node = right
      } else {
        this.#split(words, split, end, right)
        end = split
        node += 2
      }
    }
  }
}

const WORDS_INITIAL = 16_384
