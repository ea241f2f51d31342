import { NODE_PREFIX, PAGE_PREFIX } from '@meridian/topology'
import type { NodeId, RangeId, RegionId } from '@meridian/topology'
import { StoredNodes } from './stored-nodes.ts'
import { StoredPages } from './stored-pages.ts'

/** The stream of one region: its pages by range, its nodes by id. */
export class RegionMap {
  readonly region: RegionId
  readonly pages: StoredPages
  readonly nodes = new StoredNodes()
  readonly #changed = new Set<RangeId>()
  #hasMoved = false

  constructor(region: RegionId) {
    this.region = region
    this.pages = new StoredPages(region, this.nodes)
  }

  /**
   * The ranges whose pages have changed since the last call. Undefined if a node came or has another address: that can concern any
   * range. Only one reader may call it.
   */
  takeChanges(): RangeId[] | undefined {
    const changed = this.#hasMoved ? undefined : [...this.#changed]
    this.#changed.clear()
    this.#hasMoved = false
    return changed
  }

  /** Replaces everything with the records of a snapshot. What is equal is kept, because a region is large. */
  reset(records: ReadonlyMap<string, Uint8Array>): void {
    for (const key of [...this.pages.keys(), ...this.nodes.keys()]) if (!records.has(key)) this.put(key, undefined)
    for (const [key, value] of records) this.put(key, value)
  }

  /**
   * Ignores records with other prefixes: a newer publisher may send kinds that this version does not know. If a record
   * cannot be read, its old content is removed.
   *
   * @param value undefined if the record was deleted
   */
  put(key: string, value: Uint8Array | undefined): void {
    if (key.startsWith(PAGE_PREFIX)) {
      const id = Number(key.slice(PAGE_PREFIX.length)) as RangeId
      if (this.pages.put(id, value)) this.#changed.add(id)
    } else if (key.startsWith(NODE_PREFIX) && this.nodes.put(key.slice(NODE_PREFIX.length) as NodeId, value))
      this.#hasMoved = true
  }
}
