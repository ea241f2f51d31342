import { canGetReplicas, EMPTY_KEY, factsOf, nodeSchemaObjection } from '@meridian/topology'
import type { Page, RangeDescriptor, RangeId, RegionId } from '@meridian/topology'
import type { OtherRegions } from '../other-regions.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import type { RegionView, RegionViewEvent, StoredPage } from '../region-view.ts'
import { hasOtherShards } from './page-adoption.ts'
import { dutyOf } from './page-world.ts'
import type { PageWorld } from './page-world.ts'

export interface AgendaSources {
  readonly region: RegionId
  readonly view: Pick<RegionView, 'pages' | 'nodes' | 'pagesOf'>
  readonly ranges: Pick<OwnedRanges, 'ranges' | 'get' | 'find' | 'openings'>
  readonly others: Pick<OtherRegions, 'ownerPage'>
}

/**
 * The ranges that the controller has to look at: those that changed, and those that are not as they should be. So a round costs what
 * has happened, and not what the region has.
 */
export class Agenda {
  readonly #sources: AgendaSources
  readonly #open = new Set<RangeId>()

  constructor(sources: AgendaSources) {
    this.#sources = sources
    this.note(undefined)
  }

  get isEmpty(): boolean {
    return this.#open.size === 0
  }

  /** The number of ranges to look at. */
  get size(): number {
    return this.#open.size
  }

  /** G or another region changed these ranges. Undefined: any of them. */
  note(ids: Iterable<RangeId> | undefined): void {
    const { view, ranges } = this.#sources
    for (const id of ids ?? view.pages.keys()) this.#open.add(id)
    if (ids === undefined) for (const { rangeId } of ranges.ranges()) this.#open.add(rangeId)
  }

  viewChanged({ pages, nodes }: Pick<RegionViewEvent, 'pages' | 'nodes'>): void {
    this.note(pages)
    for (const node of nodes) for (const { rangeId } of this.#sources.view.pagesOf(node)) this.#open.add(rangeId)
  }

  /**
   * The part of the world for the next round. `planPages` makes the same plan of it as of the whole. A range that needs nothing is in it
   * once more, and then only after its next change.
   *
   * @param also further ranges that the round needs
   */
  next(also: Iterable<RangeId>): Pick<PageWorld, 'ranges' | 'pages'> {
    const { view, ranges } = this.#sources
    const ids = new Set([...this.#open, ...also])
    for (const id of this.#open) {
      const [range, page] = [ranges.get(id), view.pages.get(id)?.page]
      if (page?.generation !== range?.generation)
        for (const keys of [range, page]) for (const neighbour of this.#around(keys)) ids.add(neighbour)
      if (this.#needsNothing(range, page)) this.#open.delete(id)
    }
    const part = { ranges: [] as RangeDescriptor[], pages: new Map<RangeId, StoredPage>() }
    for (const id of ids) {
      const [range, stored] = [ranges.get(id), view.pages.get(id)]
      if (range !== undefined) part.ranges.push(range)
      if (stored !== undefined) part.pages.set(id, stored)
    }
    return part
  }

  /** The ranges that have these keys, and the next one: a shard that is cut is named after it. */
  *#around(keys: Pick<Page, 'keyspace' | 'start' | 'end'> | undefined): Generator<RangeId> {
    if (keys === undefined) return
    const { ranges } = this.#sources
    for (let range = ranges.find(keys.keyspace, keys.start); range !== undefined;) {
      yield range.rangeId
      if (range.end === EMPTY_KEY || (keys.end !== EMPTY_KEY && range.start >= keys.end)) return
      range = ranges.find(keys.keyspace, range.end)
    }
  }

  #needsNothing(range: RangeDescriptor | undefined, page: Page | undefined): boolean {
    const { region, view, ranges, others } = this.#sources
    const duty = range && dutyOf(region, range)
    if (range === undefined || duty === undefined) return page === undefined
    if (page?.generation !== range.generation || page.role !== duty) return false
    if (duty === 'standby') return !hasOtherShards(page, range, others.ownerPage(range.rangeId))
    if (page.freeze !== undefined || range.status === 'frozen' || ranges.openings.has(range.rangeId)) return false
    const { leaderless, leaders } = factsOf(page)
    return (
      leaderless === 0 &&
      leaders.every(({ nodeId, nodeEpoch }) => {
        const node = view.nodes.get(nodeId)?.node
        return node?.nodeEpoch === nodeEpoch && canGetReplicas(node) && nodeSchemaObjection(node, range) === undefined
      })
    )
  }
}
