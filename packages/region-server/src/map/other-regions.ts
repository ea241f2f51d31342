import type { OtherRegions, OwnerPage, StandbyPage } from '@meridian/region'
import type { RegionMap, Router } from '@meridian/router'
import { regionStream } from '@meridian/topology'
import type { RangeId, RegionId } from '@meridian/topology'

/** What this server needs of its own router. */
export type FollowedMap = Pick<Router, 'map' | 'subscribe' | 'follower'>

/** The pages and nodes of other regions, as this server's own router gets them from the feed. */
export class FedRegions implements OtherRegions, Disposable {
  readonly #own: RegionId
  readonly #router: FollowedMap
  readonly #listeners = new Set<(changed: readonly RangeId[] | undefined) => void>()
  readonly #unsubscribe: () => void

  constructor(own: RegionId, router: FollowedMap) {
    this.#own = own
    this.#router = router
    this.#compare()
    this.#unsubscribe = router.subscribe(() => {
      const changed = this.#compare()
      if (changed?.length === 0) return
      for (const listener of this.#listeners) listener(changed)
    })
  }

  ownerPage(id: RangeId): OwnerPage | undefined {
    let best: OwnerPage | undefined
    for (const { region, pages, nodes } of this.#others()) {
      const page = pages.get(id)
      if (page?.role !== 'owner' || (best !== undefined && best.page.generation >= page.generation)) continue
      best = { region, page, addressOf: (node) => nodes.get(node)?.address }
    }
    return best
  }

  standbyPages(id: RangeId): readonly StandbyPage[] {
    const found: StandbyPage[] = []
    for (const { region, pages, nodes } of this.#others()) {
      const page = pages.get(id)
      if (page?.role === 'standby') found.push({ region, page, addressOf: (node) => nodes.get(node)?.address })
    }
    return found
  }

  ageMs(region: RegionId): number | undefined {
    const ageMs = this.#router.follower(regionStream(region))?.ageMs()
    return ageMs === Infinity ? undefined : ageMs
  }

  subscribe(listener: (changed: readonly RangeId[] | undefined) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }

  *#others(): Generator<RegionMap> {
    for (const region of this.#router.map.global.regions.keys()) {
      if (region !== this.#own) yield this.#router.map.region(region)
    }
  }

  /**
   * Ranges whose pages have changed since the last call. Undefined if an address has changed: that can affect any
   * range.
   */
  #compare(): RangeId[] | undefined {
    const changes = [...this.#others()].map((region) => region.takeChanges())
    return changes.includes(undefined) ? undefined : [...new Set(changes.flatMap((ids) => ids ?? []))]
  }
}
