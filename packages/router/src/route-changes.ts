import { shardEnd, shardIndexOf } from '@meridian/topology'
import type { Key, KeyRange, KeyspaceName, NodeId, Page, RangeDescriptor, RangeId, RegionId } from '@meridian/topology'
import type { RouteMap } from './map.ts'
import type { RouteResult } from './route.ts'
import { addressesOf } from './stored-nodes.ts'

/** What the map says about every key of an interval. */
export interface IntervalRoute extends KeyRange {
  readonly keyspace: KeyspaceName
  readonly result: RouteResult
}

/** What was last told about a range. */
interface Told {
  readonly range: RangeDescriptor
  /** Undefined: the range had no shards then. */
  readonly page: Page | undefined
}

/**
 * The changes of a map for one reader. A reader that lets each interval replace what it knew of these keys has the same
 * routes as the map. A slow reader gets fewer changes, not late ones: nothing is queued for it.
 */
export class RouteChanges {
  readonly #map: RouteMap
  readonly #keyspace: KeyspaceName | undefined
  readonly #told = new Map<RangeId, Told>()
  readonly #addresses = new Map<RegionId, Map<NodeId, string>>()

  /** @param keyspace undefined: all */
  constructor(map: RouteMap, keyspace?: KeyspaceName) {
    this.#map = map
    this.#keyspace = keyspace
  }

  /** What has changed since the last call. The first call gives the whole map. The map may change meanwhile. */
  *next(): Generator<IntervalRoute> {
    const { ranges } = this.#map.global
    const moved = this.#movedNodes()
    const present = new Set<RangeId>()
    for (const range of ranges.list(this.#keyspace)) {
      present.add(range.rangeId)
      yield* this.#changesOf(range, moved)
    }
    for (const [id, { range }] of this.#told) {
      if (present.has(id)) continue
      this.#told.delete(id)
      const { keyspace, start, end } = range
      // After a merge, another range has these keys and was told above.
      if (ranges.find(keyspace, start) !== undefined) continue
      // The map may have the keyspace again by now. That is left to the next call, which notes it in `#told`.
      yield { keyspace, start, end, result: { ok: false, reason: 'keyspace-unknown', region: undefined } }
    }
  }

  *#changesOf(range: RangeDescriptor, moved: ReadonlySet<NodeId>): Generator<IntervalRoute> {
    const stored = this.#map.region(range.owner).pages.get(range.rangeId)
    const page = stored?.generation === range.generation ? stored : undefined
    const told = this.#told.get(range.rangeId)
    if (told?.range === range && told.page === page && moved.size === 0) return
    this.#told.set(range.rangeId, { range, page })
    if (page === undefined) {
      if (told?.range !== range || told.page !== undefined) yield this.#at(range.keyspace, range.start, range.end)
      return
    }
    const before = told?.range.generation === range.generation ? told.page : undefined
    for (const [index, shard] of page.shards.entries()) {
      if (before !== undefined && !isOther(before, page, index, moved)) continue
      if (shard.status === 'assigned') this.#noteIfMoved(range.owner, shard.leader)
      yield this.#at(range.keyspace, shard.start, shardEnd(page, index))
    }
  }

  /** A node that has moved since this call of `next` began counts as moved in the next one, even if it is back by then. */
  #noteIfMoved(region: RegionId, id: NodeId): void {
    const noted = this.#addresses.get(region)
    const node = this.#map.region(region).nodes.get(id)
    if (noted?.get(id) !== (node && addressesOf(node))) noted?.set(id, '')
  }

  #at(keyspace: KeyspaceName, start: Key, end: Key): IntervalRoute {
    const result = this.#map.route(keyspace, start)
    // The map may have other shards by now than when this call of `next` began.
    const bounds = result.ok ? result.route : { start, end }
    return { keyspace, start: bounds.start, end: bounds.end, result }
  }

  /** Nodes that came, went or have another address than before. */
  #movedNodes(): ReadonlySet<NodeId> {
    const moved = new Set<NodeId>()
    for (const region of this.#map.global.regions.keys()) {
      const before = this.#addresses.get(region)
      const now = new Map<NodeId, string>()
      for (const node of this.#map.region(region).nodes.values()) {
        const [id, address] = [node.nodeId, addressesOf(node)]
        now.set(id, address)
        if (before?.get(id) !== address) moved.add(id)
      }
      for (const id of before?.keys() ?? []) if (!now.has(id)) moved.add(id)
      this.#addresses.set(region, now)
    }
    return moved
  }
}

/** Whether shard `index` of `page` has another route than under `before`, a page of the same generation. */
function isOther(before: Page, page: Page, index: number, moved: ReadonlySet<NodeId>): boolean {
  const shard = page.shards[index]
  if (shard === undefined) throw new Error(`assertion: page ${page.rangeId} has no shard ${index}`)
  const old = before.shards[shardIndexOf(before, shard.start)]
  if (shard.status === 'assigned' && moved.has(shard.leader)) return true
  // A token names one leader. Bounds of shards change only with the generation.
  return old?.status !== shard.status || old.epoch !== shard.epoch
}
