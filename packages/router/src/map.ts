import { compareTokens, GlobalMap, nodeNumber, token } from '@meridian/topology'
import type { Key, KeyspaceName, RegionId, Token } from '@meridian/topology'
import type { ShardRecord } from '@meridian/protocol'
import { AdoptedRecords } from './adopted-records.ts'
import { JoinedRanges } from './joined-ranges.ts'
import { PackedRoute } from './packed-route.ts'
import { plainRoute } from './plain-route.ts'
import { RegionMap } from './region-map.ts'
import type { Route, RouteResult } from './route.ts'

/**
 * The whole map, joined from two tiers. The tiers have no common order, so they are joined on the generation: a page
 * counts only if it has the same generation as its range (safety I26). A lower generation means that the range is in
 * transition. A higher one means that the global stream is behind. In both cases there is no route yet, but never a
 * wrong one.
 */
export class RouteMap {
  readonly global = new GlobalMap()
  readonly #regions = new Map<RegionId, RegionMap>()
  readonly #joined = new Map<KeyspaceName, JoinedRanges>()
  /** All of `#joined` have their ranges from this map. */
  #joinedFrom = this.global.ranges
  readonly #adopted: AdoptedRecords
  readonly #regionOf = (region: RegionId): RegionMap => this.region(region)

  /** @param nowMs a monotonic clock */
  constructor(nowMs = () => performance.now()) {
    this.#adopted = new AdoptedRecords(nowMs)
  }

  region(region: RegionId): RegionMap {
    let map = this.#regions.get(region)
    if (map === undefined) {
      map = new RegionMap(region)
      this.#regions.set(region, map)
    }
    return map
  }

  /** @param into is filled, if the map has a route. Without it, the route is a new plain object */
  route(keyspace: KeyspaceName, key: Key, into?: PackedRoute): RouteResult {
    const result = this.#route(keyspace, key, into ?? new PackedRoute())
    return result.ok && into === undefined ? { ok: true, route: plainRoute(result.route) } : result
  }

  #route(keyspace: KeyspaceName, key: Key, into: PackedRoute): RouteResult {
    const adopted = this.#adopted.find(keyspace, key)
    if (adopted === undefined) return this.#mapped(keyspace, key, into)
    const known = this.#tokenOf(keyspace, key)
    const isNewer = known === undefined || compareTokens(adopted.token, known) > 0
    return isNewer ? { ok: true, route: adopted } : this.#mapped(keyspace, key, into)
  }

  /**
   * One route for each replica of `key`'s shard that is up, in any region; `leader` then names the replica. Only for
   * stale reads, which need no token. Empty if no replica is known.
   */
  replicas(keyspace: KeyspaceName, key: Key): readonly Route[] {
    const range = this.global.ranges.find(keyspace, key)
    if (range === undefined) return []
    const routes: Route[] = []
    for (const regional of this.#regions.values()) {
      const page = regional.pages.packed(range.rangeId)
      if (page === undefined || page.generation !== range.generation) continue
      const shard = page.find(key)
      for (const replica of page.shard(shard).replicas) {
        const node = regional.nodes.get(replica)
        if (node?.status !== 'up' || node.address === '') continue
        const { region, nodes } = regional
        routes.push(plainRoute(new PackedRoute().set(region, page, shard, nodeNumber(replica), node.address, nodes)))
      }
    }
    return routes
  }

  /** Takes the newer record of a refusal. True if it was new. */
  adopt(record: ShardRecord): boolean {
    return this.#adopted.adopt(record, (keyspace, key) => this.#tokenOf(keyspace, key))
  }

  /** Call this after each change of the maps. */
  changed(): void {
    this.#adopted.prune((keyspace, key) => this.#tokenOf(keyspace, key))
  }

  /**
   * The token that the map has for `key`, with or without a leader. If the page of the generation has not arrived yet,
   * this is a token just below all tokens of that generation. So records of earlier generations are no longer used.
   */
  #tokenOf(keyspace: KeyspaceName, key: Key): Token | undefined {
    const page = this.#joinedRanges(keyspace).find(key)
    if (page !== undefined) return page.packed.token(page.indexOf(page.find(key, page.packed)))
    const range = this.global.ranges.find(keyspace, key)
    return range && token(range.generation, 0)
  }

  #mapped(keyspace: KeyspaceName, key: Key, into: PackedRoute): RouteResult {
    const page = this.#joinedRanges(keyspace).find(key)
    if (page === undefined) return this.#missing(keyspace, key)
    const { packed, region, nodes } = page
    const found = page.find(key, packed)
    const leader = page.labelOf(found) - 1
    const address = leader < 0 ? undefined : nodes.address(leader)
    if (address === undefined) return { ok: false, reason: 'leaderless', region }
    return into.set(region, packed, page.indexOf(found), leader, address, nodes)
  }

  #missing(keyspace: KeyspaceName, key: Key): RouteResult {
    const range = this.global.ranges.find(keyspace, key)
    if (range === undefined) return { ok: false, reason: 'keyspace-unknown', region: undefined }
    return { ok: false, reason: range.status === 'vacant' ? 'vacant' : 'in-transition', region: range.owner }
  }

  #joinedRanges(keyspace: KeyspaceName): JoinedRanges {
    if (this.#joinedFrom !== this.global.ranges) {
      this.#joinedFrom = this.global.ranges
      for (const [name, { ranges }] of this.#joined)
        if (ranges !== this.#joinedFrom.list(name)) this.#joined.delete(name)
    }
    const known = this.#joined.get(keyspace)
    if (known !== undefined) return known
    const joined = new JoinedRanges(this.#joinedFrom.list(keyspace), this.#regionOf)
    if (joined.ranges.length > 0) this.#joined.set(keyspace, joined)
    return joined
  }
}
