import { setImmediate as turn } from 'node:timers/promises'
import type { GlobalView } from '@meridian/global'
import type { Clock } from '@meridian/loop'
import { ShardCounts } from '@meridian/region'
import type { OtherRegions, RegionView } from '@meridian/region'
import { factsOf, getOrInsert, shardCount } from '@meridian/topology'
import type { Page, RangeId, RegionId } from '@meridian/topology'
import type { RegionSight } from '../region-sights.ts'

/** Longest work in one turn of the event loop, ms. */
const SLICE_MS = 5

export interface PageSources {
  readonly globalView: Pick<GlobalView, 'ranges' | 'range' | 'regions' | 'subscribe'>
  readonly regionView: Pick<RegionView, 'subscribe'>
  readonly others: Pick<OtherRegions, 'subscribe'>
  readonly sightOf: (region: RegionId) => Pick<RegionSight, 'page'>
  readonly clock: Pick<Clock, 'nowMs'>
}

/** Sums over the pages of one region. */
export class PageSums {
  /** Of the ranges that it owns. */
  shards = 0
  leaderless = 0
  readonly byNode = new ShardCounts()
  /** Rises with each change. */
  version = 0
  readonly #counted = new Map<RangeId, { readonly page: Page; readonly isOwned: boolean }>()

  /** @param isOwned a lost region still has the pages of the ranges that were taken from it */
  set(id: RangeId, page: Page | undefined, isOwned: boolean): void {
    const before = this.#counted.get(id)
    if (before?.page === page && (before === undefined || before.isOwned === isOwned)) return
    this.version += 1
    this.byNode.replace(before?.page, page)
    if (before?.isOwned === true) this.#add(before.page, -1)
    if (page !== undefined && isOwned) this.#add(page, 1)
    if (page === undefined) this.#counted.delete(id)
    else this.#counted.set(id, { page, isOwned })
  }

  #add(page: Page, sign: 1 | -1): void {
    if (page.role !== 'owner') return
    this.shards += sign * shardCount(page)
    this.leaderless += sign * factsOf(page).leaderless
  }
}

/**
 * Keeps the sums over the pages of all regions. It does nothing before the first question. After that it notes which ranges
 * change, and looks only at those when it is asked again.
 */
export class PageCounts implements Disposable {
  readonly #sources: PageSources
  readonly #sums = new Map<RegionId, PageSums>()
  readonly #changed = new Set<RangeId>()
  readonly #subscriptions = new DisposableStack()
  #isAllDue = true
  #hasBegun = false
  #hasCountedAll = false
  #isWorking = false
  #ownVersion = 0

  constructor(sources: PageSources) {
    this.#sources = sources
  }

  /** Rises when a page or node of the server's own region changes after the first `catchUp`. */
  get ownVersion(): number {
    return this.#ownVersion
  }

  /** As of the last `catchUp`. Undefined until all ranges have been counted once. */
  of(region: RegionId): PageSums | undefined {
    return this.#hasCountedAll ? this.#sumsOf(region) : undefined
  }

  /** Counts what has changed. What takes longer than a few ms goes on in the background. */
  catchUp(): void {
    if (!this.#hasBegun) this.#begin()
    if (!this.#isWorking) void this.#work()
  }

  [Symbol.dispose](): void {
    this.#subscriptions.dispose()
  }

  #begin(): void {
    const { globalView, regionView, others } = this.#sources
    this.#hasBegun = true
    if (this.#subscriptions.disposed) return
    const note = (ids: readonly RangeId[] | undefined): void => {
      if (ids === undefined) this.#isAllDue = true
      else for (const id of ids) this.#changed.add(id)
    }
    this.#subscriptions.defer(globalView.subscribe(note))
    this.#subscriptions.defer(others.subscribe(note))
    this.#subscriptions.defer(
      regionView.subscribe(({ pages, nodes }) => {
        if (pages.length + nodes.length > 0) this.#ownVersion += 1
        note(pages)
      }),
    )
  }

  async #work(): Promise<void> {
    const { clock } = this.#sources
    this.#isWorking = true
    let untilMs = clock.nowMs() + SLICE_MS
    for (const id of this.#due()) {
      if (this.#subscriptions.disposed) return
      this.#count(id)
      if (clock.nowMs() < untilMs) continue
      await turn()
      untilMs = clock.nowMs() + SLICE_MS
    }
    this.#isWorking = false
  }

  *#due(): Generator<RangeId> {
    if (this.#isAllDue) {
      this.#isAllDue = false
      for (const { rangeId } of this.#sources.globalView.ranges.list()) yield rangeId
      this.#hasCountedAll = true
    }
    for (const id of this.#changed) {
      this.#changed.delete(id)
      yield id
    }
  }

  #count(id: RangeId): void {
    const { globalView, sightOf } = this.#sources
    const range = globalView.range(id)
    for (const region of globalView.regions.keys()) {
      const page = range && readable(sightOf(region).page(id))
      this.#sumsOf(region).set(id, page, range?.owner === region)
    }
  }

  #sumsOf(region: RegionId): PageSums {
    return getOrInsert(this.#sums, region, () => new PageSums())
  }
}

/** Undefined also if this version cannot read a shard of it: the page of another region has not been checked before. */
export function readable(page: Page | undefined): Page | undefined {
  try {
    if (page !== undefined) factsOf(page)
    return page
  } catch {
    return undefined
  }
}
