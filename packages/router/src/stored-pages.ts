import { PackedPage, pageKey, pageOfPacked } from '@meridian/topology'
import type { Page, RangeId, RegionId } from '@meridian/topology'
import { IndexedPage } from './indexed-page.ts'
import type { StoredNodes } from './stored-nodes.ts'

/** Undefined: nobody has asked for it yet. Null: this version cannot read it. */
interface StoredPage {
  readonly bytes: Uint8Array
  packed: PackedPage | null | undefined
  page: Page | undefined
  /** Of these bytes, or of an earlier version. */
  indexed: IndexedPage | undefined
}

/**
 * The pages of a region as the bytes in which they arrived. Each is prepared for look-ups at the first one: to do this for a whole
 * region at once would hold the event loop.
 */
export class StoredPages {
  readonly #pages = new Map<RangeId, StoredPage>()
  readonly #region: RegionId
  readonly #nodes: StoredNodes

  constructor(region: RegionId, nodes: StoredNodes) {
    this.#region = region
    this.#nodes = nodes
  }

  /** Undefined if there is none, or if this version cannot read it. */
  packed(id: RangeId): PackedPage | undefined {
    const stored = this.#pages.get(id)
    if (stored === undefined) return undefined
    if (stored.packed === undefined)
      stored.packed = readable(() => new PackedPage(stored.bytes, stored.indexed?.packed))
    return stored.packed ?? undefined
  }

  /** Undefined if there is none, or if this version cannot read it. */
  indexed(id: RangeId): IndexedPage | undefined {
    const stored = this.#pages.get(id)
    const packed = this.packed(id)
    if (stored === undefined || packed === undefined) return undefined
    const before = stored.indexed
    const index = () => (before?.follow(packed) === true ? before : new IndexedPage(packed, this.#region, this.#nodes))
    return before?.isCurrent === true ? before : (stored.indexed = readable(index) ?? undefined)
  }

  /** The page as an object: the same one until the page changes. */
  get(id: RangeId): Page | undefined {
    const stored = this.#pages.get(id)
    const packed = this.packed(id)
    return stored && packed && (stored.page ??= pageOfPacked(packed))
  }

  /** All pages that this version can read. */
  *values(): Generator<PackedPage> {
    for (const id of this.#pages.keys()) {
      const page = this.packed(id)
      if (page !== undefined) yield page
    }
  }

  /** The keys of the records. */
  keys(): Iterable<string> {
    return this.#pages.keys().map(pageKey)
  }

  /**
   * @param bytes undefined: the page was deleted
   * @returns whether it has changed
   */
  put(id: RangeId, bytes: Uint8Array | undefined): boolean {
    const before = this.#pages.get(id)
    if (before !== undefined && bytes !== undefined && Buffer.compare(before.bytes, bytes) === 0) return false
    if (before?.indexed !== undefined) before.indexed.isCurrent = false
    if (bytes === undefined) this.#pages.delete(id)
    else this.#pages.set(id, { bytes, packed: undefined, page: undefined, indexed: before?.indexed })
    return true
  }
}

/** Null if this version cannot read it. */
export function readable<T>(read: () => T): T | null {
  try {
    return read()
  } catch {
    return null
  }
}
