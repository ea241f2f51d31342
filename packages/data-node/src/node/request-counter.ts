import type { Key } from '@meridian/topology'

/** Keys of the last requests that are kept. */
const SAMPLE = 128
/** A key is a middle only if each side of it gets at least this share of the requests. */
const SIDE_SHARE_MIN = 0.2
/** Clients say their region themselves, so there are limits for what they can make a node keep. */
const REGIONS_MAX = 32
const REGION_LENGTH_MAX = 63

/** Counts the requests that a node has served for one shard, and finds the key that divides them. */
export class RequestCounter {
  reads = 0
  /** By the region of the client; '' if it is not known. */
  readonly writes = new Map<string, number>()
  readonly #keys: Key[] = []
  #sampled = 0

  read(key: Key | undefined): void {
    this.reads += 1
    this.#sample(key)
  }

  wrote(key: Key | undefined, region = ''): void {
    const fits = this.writes.has(region) || (this.writes.size < REGIONS_MAX && region.length <= REGION_LENGTH_MAX)
    const from = fits ? region : ''
    this.writes.set(from, (this.writes.get(from) ?? 0) + 1)
    this.#sample(key)
  }

  /**
   * The key at which a split would halve the requests. Undefined if no split would help: most requests are for one key, or the
   * keys only rise. So the key must divide the older requests and also the newer ones.
   */
  get middle(): Key | undefined {
    if (this.#keys.length < SAMPLE) return undefined
    const oldest = this.#sampled % SAMPLE
    const byAge = [...this.#keys.slice(oldest), ...this.#keys.slice(0, oldest)]
    const halves = [byAge.slice(0, SAMPLE / 2), byAge.slice(SAMPLE / 2)]
    const divides = (at: Key): boolean =>
      halves.every((keys) => {
        const left = keys.filter((key) => key < at).length / keys.length
        return Math.min(left, 1 - left) >= SIDE_SHARE_MIN
      })
    // If the median is a busy key, the split can be before it or after it.
    return [...new Set(byAge.toSorted().slice(SAMPLE / 2))].slice(0, 2).find(divides)
  }

  #sample(key: Key | undefined): void {
    if (key !== undefined) this.#keys[this.#sampled++ % SAMPLE] = key
  }
}
