import type { MirrorEvent } from '@meridian/store/mirror'
import { RANGE_PREFIX } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { takeoverKey, TAKEOVER_PREFIX } from '../journal/journal.ts'

/**
 * Counts the ranges of each takeover by its commits, which write them together with its journal entry. Answers would
 * not do: one can be lost, or go to another server. Nor would the entry: batches run at once, and commit in any order.
 */
export class TakenRanges {
  readonly #view: GlobalView
  /** By the key of the journal entry. */
  readonly #counts = new Map<string, number>()

  constructor(view: GlobalView) {
    this.#view = view
  }

  of(region: RegionId, term: bigint): number {
    return this.#counts.get(takeoverKey(region, term)) ?? 0
  }

  follow(): Disposable {
    this.#readJournal()
    const end = this.#view.mirror.subscribe((event) => (event.relisted ? this.#readJournal() : this.#count(event)))
    return { [Symbol.dispose]: end }
  }

  /** For the commits that this server has not seen one by one. */
  #readJournal(): void {
    this.#counts.clear()
    for (const entry of this.#view.journal.values()) {
      if (entry.kind === 'takeover') this.#counts.set(takeoverKey(entry.region, entry.term), entry.ranges)
    }
  }

  #count({ changes }: MirrorEvent): void {
    for (const { key, value } of changes.filter((each) => each.key.startsWith(TAKEOVER_PREFIX))) {
      const ranges = changes.filter((each) => each.key.startsWith(RANGE_PREFIX)).length
      if (value === undefined) this.#counts.delete(key)
      else this.#counts.set(key, (this.#counts.get(key) ?? 0) + ranges)
    }
  }
}
