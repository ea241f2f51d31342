import { pageOfPacked, PackedPage, PAGE_PREFIX } from '@meridian/topology'
import type { Page, RangeId } from '@meridian/topology'

/** Undefined: nobody has asked for it yet. Null: this version cannot read it. */
interface StoredPage {
  readonly bytes: Uint8Array
  packed: PackedPage | null | undefined
  page: Page | undefined
}

/**
 * The pages of a region as the bytes in which they arrived. Each is prepared for look-ups at the first one: to do this for a whole
 * region at once would hold the event loop.
 */
export class StoredPages {
  readonly #pages = new Map<RangeId, StoredPage>()

  /** Undefined if there is none, or if this version cannot read it. */
  packed(id: RangeId): PackedPage | undefined {
    const stored = this.#pages.get(id)
    if (stored === undefined) return undefined
    if (stored.packed === undefined) stored.packed = readable(() => new PackedPage(stored.bytes))
    return stored.packed ?? undefined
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

  /** The bytes of each page: the same object until the page changes. */
  *bytes(): Generator<readonly [RangeId, Uint8Array]> {
    for (const [id, { bytes }] of this.#pages) yield [id, bytes]
  }

  /** @param bytes undefined: the page was deleted */
  put(key: string, bytes: Uint8Array | undefined): void {
    const id = Number(key.slice(PAGE_PREFIX.length)) as RangeId
    if (bytes === undefined) {
      this.#pages.delete(id)
      return
    }
    const before = this.#pages.get(id)
    if (before === undefined || Buffer.compare(before.bytes, bytes) !== 0)
      this.#pages.set(id, { bytes, packed: undefined, page: undefined })
  }

  /** Keeps only the pages of these ranges. */
  retain(isKept: (id: RangeId) => boolean): void {
    for (const id of this.#pages.keys()) if (!isKept(id)) this.#pages.delete(id)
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
