import { DataServiceDefinition } from '@meridian/protocol'
import type { PackedRoute, Route, Router, RouteResult } from '@meridian/router'
import type { ChannelPool } from '@meridian/rpc'
import { designatedLeader, token } from '@meridian/topology'
import type { Key, KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'

/** A route that no region has committed yet, as far as this client knows. The node checks it like every other. */
export interface ExpectedRoute extends Route {
  readonly isExpected: true
}

export const isExpected = (route: object): boolean => 'isExpected' in route

/**
 * The routes of the map, and one more kind. When a range has a new owner, its page needs a trip across the WAN to get here. Meanwhile
 * requests go to the designated leaders, which hold them until they lead.
 */
export class ExpectedRoutes implements Pick<Router, 'route' | 'replicas' | 'subscribe'> {
  readonly #router: Router
  readonly #pool: Pick<ChannelPool, 'channel'>

  constructor(router: Router, pool: Pick<ChannelPool, 'channel'>) {
    this.#router = router
    this.#pool = pool
  }

  route(keyspace: KeyspaceName, key: Key, into?: PackedRoute): RouteResult {
    const result = this.#router.route(keyspace, key, into)
    const range = this.#router.map.global.ranges.find(keyspace, key)
    if (range === undefined) return result
    if (range.status === 'moving' || range.status === 'frozen') this.#connect(range, key)
    if (result.ok || result.reason !== 'in-transition') return result
    const route = this.#designated(range, key, range.owner, range.generation)
    return route === undefined ? result : { ok: true, route }
  }

  replicas(keyspace: KeyspaceName, key: Key): readonly Route[] {
    return this.#router.replicas(keyspace, key)
  }

  subscribe(listener: () => void): () => void {
    return this.#router.subscribe(listener)
  }

  /** A handshake takes two round trips. They should not be part of the pause. */
  #connect(range: RangeDescriptor, key: Key): void {
    for (const region of range.standbys) {
      const route = this.#designated(range, key, region, range.generation + 1n)
      if (route !== undefined) this.#pool.channel(route.address).prepare?.(DataServiceDefinition)
    }
  }

  /** The first route of `generation`, if `region` gets the range with it and has been its standby until then. */
  #designated(range: RangeDescriptor, key: Key, region: RegionId, generation: bigint): ExpectedRoute | undefined {
    const { pages, nodes } = this.#router.map.region(region)
    const { keyspace, rangeId } = range
    const page = pages.packed(rangeId)
    if (page?.role !== 'standby' || page.generation + 1n !== generation) return undefined
    if (page.start !== range.start || page.end !== range.end) return undefined
    const at = page.find(key)
    const shard = page.shard(at)
    const leader = designatedLeader(shard)
    const node = leader && nodes.get(leader)
    // A database has its own protocol.
    if (!node || node.status !== 'up' || node.address === '' || node.clientAddress !== undefined) return undefined
    const place = { keyspace, region, rangeId, shardId: shard.shardId, start: shard.start, end: page.endOf(at) }
    return { ...place, token: token(generation, 1), leader: node.nodeId, address: node.address, isExpected: true }
  }
}
