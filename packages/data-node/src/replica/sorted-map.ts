import { EMPTY_KEY } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'

/** Never empty. Only the map that has the same `owner` may change it; others copy it first. */
interface Chunk<V> {
  readonly owner: symbol
  readonly keys: Key[]
  readonly values: V[]
  bytes: number
}

/**
 * A map in key order, of which a part can be copied without a step for each key: both maps share their chunks until one of them
 * changes. Writes wait for that copy when a shard is split. `sorted-btree` shares nodes too, but needs a step for each key to
 * cut a part out, or to count its bytes.
 */
export class SortedMap<V> {
  readonly #bytesOf: (key: Key, value: V) => number
  readonly #chunkMax: number
  #chunks: Chunk<V>[] = []
  #owner = Symbol()

  constructor(bytesOf: (key: Key, value: V) => number = () => 0, chunkMax = 256) {
    this.#bytesOf = bytesOf
    this.#chunkMax = chunkMax
  }

  get size(): number {
    return this.#chunks.reduce((sum, { keys }) => sum + keys.length, 0)
  }

  get bytes(): number {
    return this.#chunks.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  get(key: Key): V | undefined {
    const chunk = this.#chunks[this.#chunkOf(key)]
    if (chunk === undefined) return undefined
    const at = placeOf(chunk, key)
    return chunk.keys[at] === key ? chunk.values[at] : undefined
  }

  /** @param value undefined deletes the key */
  set(key: Key, value: V | undefined): void {
    const index = this.#chunkOf(key)
    const found = this.#chunks[index] ?? { owner: this.#owner, keys: [], values: [], bytes: 0 }
    const chunk = found.owner === this.#owner ? found : this.#slice(found, 0)
    const at = placeOf(chunk, key)
    const old = chunk.keys[at] === key ? chunk.values[at] : undefined
    const removed = old === undefined ? 0 : 1
    chunk.keys.splice(at, removed, ...(value === undefined ? [] : [key]))
    chunk.values.splice(at, removed, ...(value === undefined ? [] : [value]))
    if (old !== undefined) chunk.bytes -= this.#bytesOf(key, old)
    if (value !== undefined) chunk.bytes += this.#bytesOf(key, value)
    const { length } = chunk.keys
    if (length === 0) this.#chunks.splice(index, 1)
    else if (length <= this.#chunkMax) this.#chunks[index] = chunk
    else this.#chunks.splice(index, 1, this.#slice(chunk, 0, length >> 1), this.#slice(chunk, length >> 1))
  }

  /** A copy with the keys of `range`. */
  part(range: KeyRange): SortedMap<V> {
    const part = new SortedMap(this.#bytesOf, this.#chunkMax)
    this.#owner = Symbol()
    for (const [chunk, from, to] of this.#within(range))
      part.#chunks.push(to - from === chunk.keys.length ? chunk : part.#slice(chunk, from, to))
    return part
  }

  /** In key order. The map must not change meanwhile. */
  *entries(range: KeyRange): Generator<[Key, V]> {
    for (const [{ keys, values }, from, to] of this.#within(range))
      for (let at = from; at < to; at += 1) yield [keys[at] as Key, values[at] as V]
  }

  /** The chunks that have keys of the range, and where in them these are. */
  *#within({ start, end }: KeyRange): Generator<readonly [chunk: Chunk<V>, from: number, to: number]> {
    const first = this.#chunkOf(start)
    const last = end === EMPTY_KEY ? Infinity : this.#chunkOf(end)
    for (const [offset, chunk] of this.#chunks.slice(first, last + 1).entries()) {
      const from = offset === 0 ? placeOf(chunk, start) : 0
      const to = first + offset === last ? placeOf(chunk, end) : chunk.keys.length
      if (from < to) yield [chunk, from, to]
    }
  }

  /** The last chunk that begins at or below `key`, or else the first. */
  #chunkOf(key: Key): number {
    return Math.max(0, countWhile(this.#chunks, ({ keys }) => (keys[0] ?? key) <= key) - 1)
  }

  #slice(chunk: Chunk<V>, from: number, to?: number): Chunk<V> {
    const [keys, values] = [chunk.keys.slice(from, to), chunk.values.slice(from, to)]
    const bytes = keys.reduce((sum, key, at) => sum + this.#bytesOf(key, values[at] as V), 0)
    return { owner: this.#owner, keys, values, bytes }
  }
}

const placeOf = ({ keys }: Chunk<unknown>, key: Key): number => countWhile(keys, (each) => each < key)

/** Binary search: the number of items for which `holds` is true. They must all come first. */
function countWhile<T>(items: readonly T[], holds: (item: T) => boolean): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(items[middle] as T)) low = middle + 1
    else high = middle
  }
  return low
}
