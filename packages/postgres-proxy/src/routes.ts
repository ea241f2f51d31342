// The proxy's interface to the map, the control plane's record of which region owns each range of keys (encoded tenants). A
// keyspace is one sharded database. A range's page, which its owner region publishes, lists its shards and the agent (the
// manager of a database) that leads each. Tests implement `Routes` themselves, so they need only PostgreSQL.

import type { KeyType } from '@meridian/postgres'
import type { Route, Router, RouteResult } from '@meridian/router'
import { EMPTY_KEY, losslessSince, shardId, token } from '@meridian/topology'
import type { Key, KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'

const CACHED_ROUTES_MAX = 10_000
const CACHED_KEY_BYTES_MAX = 256

export interface ServedKeyspace {
  readonly name: KeyspaceName
  /** The name of the keyspace's PostgreSQL database, in every region. */
  readonly database: string
  readonly keyType: KeyType
  /** The application's own name for `meridian.key`, until a database reports another. */
  readonly setting?: string | undefined
  /**
   * The `host:port` of the database's servers in the proxy's region. Until the map arrives, the proxy asks them what they
   * own.
   */
  readonly ownMembers?: readonly string[]
}

/** A region that owns tenants. */
export interface OwnerRegion {
  /** One of the keys that the region owns, by which a transaction can be routed there. */
  readonly key: Key
  /** The region is the owner or a standby of every range. */
  readonly holdsAll: boolean
}

/** What the proxy needs of the map. */
export interface Routes extends Pick<Router, 'route' | 'replicas'> {
  /** @param listener gets the first keys of the shards whose pages have changed. Undefined: any may have */
  subscribe(listener: (starts?: readonly Key[]) => void): () => void
  /** Sessions without a tenant go where this key is. */
  homeKey(keyspace: KeyspaceName): Key
  /** Returns the regions that own ranges. Without this method, no statement is forwarded to a complete copy. */
  owners?(keyspace: KeyspaceName): readonly OwnerRegion[]
  /** Whether a region is the owner or a standby of a key. Without this method, no partial copy is read. */
  holds?(keyspace: KeyspaceName, key: Key, region: RegionId): boolean
  /** Whether the map has arrived. Without this method, it is assumed to have. */
  hasMap?(keyspace: KeyspaceName): boolean
  /** Whether a transfer of the key has begun. */
  isMoving?(keyspace: KeyspaceName, key: Key): boolean
  /** Returns the first keys of all ranges whose transfer has begun. */
  moving?(keyspace: KeyspaceName): Key[]
  /** Returns the generation (a counter of changes of owner or bounds) since which the key has seen no region failover. */
  losslessSince?(keyspace: KeyspaceName, key: Key): bigint | undefined
}

/**
 * Adapts a router's copy of the map for one proxy. Sessions without a tenant stay in `region` if it owns a range: then they
 * need no other region to log in.
 */
export function routesOf(router: Router, region: RegionId | undefined): Routes {
  const { global } = router.map
  const isOwnedByRegion = (range?: RangeDescriptor): boolean => range?.owner === region && range?.status !== 'vacant'
  // The cached key for sessions without a tenant, and the list of ranges from which it was chosen.
  let defaultRoute: { readonly key: Key; readonly among?: readonly RangeDescriptor[] } = { key: EMPTY_KEY }
  let cachedOwners: { readonly owners: OwnerRegion[]; readonly among: readonly RangeDescriptor[] } | undefined
  // The routes that were found since the map last changed. The cache exists only while a subscription reports each change.
  let cachedRoutes: Map<Key, RouteResult> | undefined
  let hasMap = false
  return {
    route: (keyspace, key) => {
      const cached = cachedRoutes?.get(key)
      if (cached?.ok === true && cached.route.keyspace === keyspace) return cached
      const found = findRoute(router, keyspace, key)
      // The key is cloned, because a substring would keep its whole SQL text in memory.
      if (cachedRoutes !== undefined && cachedRoutes.size < CACHED_ROUTES_MAX && key.length <= CACHED_KEY_BYTES_MAX)
        cachedRoutes.set(structuredClone(key), found)
      return found
    },
    replicas: (keyspace, key) => router.replicas(keyspace, key),
    subscribe: (listener) => {
      cachedRoutes = new Map()
      const unsubscribe = router.subscribe(() => {
        cachedRoutes?.clear()
        listener(changedStarts(router))
      })
      return () => {
        cachedRoutes = undefined
        unsubscribe()
      }
    },
    homeKey: (keyspace) => {
      const among = global.ranges.list(keyspace)
      if (among !== defaultRoute.among && !isOwnedByRegion(global.ranges.find(keyspace, defaultRoute.key)))
        defaultRoute = { key: among.find(isOwnedByRegion)?.start ?? EMPTY_KEY, among }
      return defaultRoute.key
    },
    owners: (keyspace) => {
      const among = global.ranges.list(keyspace)
      if (cachedOwners?.among !== among) cachedOwners = { owners: ownersOf(among), among }
      return cachedOwners.owners
    },
    holds: (keyspace, key, holder) => {
      const range = global.ranges.find(keyspace, key)
      return range !== undefined && isHeldBy(range, holder)
    },
    hasMap: (keyspace) => (hasMap ||= router.doubtAbout(keyspace) !== 'no-map'),
    isMoving: (keyspace, key) => isInTransfer(global.ranges.find(keyspace, key)),
    moving: (keyspace) =>
      global.ranges
        .list(keyspace)
        .filter(isInTransfer)
        .map(({ start }) => start),
    losslessSince: (keyspace, key) => {
      const range = global.ranges.find(keyspace, key)
      return range && losslessSince(range)
    },
  }
}

function findRoute(router: Router, keyspace: KeyspaceName, key: Key): RouteResult {
  const found = router.route(keyspace, key)
  const isOwned = !found.ok && (found.reason === 'in-transition' || found.reason === 'leaderless')
  const range = isOwned ? router.map.global.ranges.find(keyspace, key) : undefined
  const route = range && expectedRoute(router, range)
  return route === undefined ? found : { ok: true, route }
}

const isHeldBy = ({ owner, standbys }: RangeDescriptor, region: RegionId): boolean =>
  owner === region || standbys.includes(region)

const isInTransfer = (range?: RangeDescriptor): boolean => range?.status === 'moving' || range?.status === 'frozen'

function ownersOf(ranges: readonly RangeDescriptor[]): OwnerRegion[] {
  const chosen = new Map<RegionId, RangeDescriptor>()
  // A transaction fails if the key of its route moves, so a range that stays is preferred.
  for (const range of ranges)
    if (range.status !== 'vacant' && (!chosen.has(range.owner) || isInTransfer(chosen.get(range.owner))))
      chosen.set(range.owner, range)
  return Array.from(chosen, ([region, { start }]) => ({
    key: start,
    holdsAll: ranges.every((range) => isHeldBy(range, region)),
  }))
}

/**
 * Predicts a route whose page is missing. After a move, a split or a merge, the new page may still cross the WAN. It can
 * only name the one agent that the pool has in the owner region. While that agent is down, its database may go on. The proxy
 * confirms this route with the database, like every other.
 */
function expectedRoute({ map }: Router, range: RangeDescriptor): Route | undefined {
  const { keyspace, rangeId, start, end, owner: region, pool } = range
  const nodes = map.region(region).nodes.values()
  const agents = nodes.filter((each) => each.pool === pool && each.duty !== 'decommissioned')
  const up = agents.filter(({ status }) => status === 'up')
  const [node, other] = up.length > 0 ? up : agents
  if (node?.clientAddress === undefined || other !== undefined) return undefined
  const { nodeId: leader, address, clientAddress } = node
  const shard = { shardId: shardId(rangeId, 0), start, end, token: token(range.generation, 1) }
  return { keyspace, region, rangeId, ...shard, leader, address, clientAddress, frozen: range.status === 'frozen' }
}

function changedStarts({ map }: Router): Key[] | undefined {
  const starts = Array.from(map.global.regions.keys(), (id) => {
    const region = map.region(id)
    const pages = region
      .takeChanges()
      ?.flatMap((range) => (map.global.range(range)?.pool === undefined ? [] : (region.pages.get(range) ?? [])))
    return pages?.flatMap(({ shards }) => shards.map(({ start }) => start))
  })
  return starts.includes(undefined) ? undefined : starts.flatMap((each) => each ?? [])
}
