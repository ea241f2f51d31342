import type { KeyType } from '@meridian/postgres'
import type { Router } from '@meridian/router'
import { EMPTY_KEY } from '@meridian/topology'
import type { Key, KeyspaceName, RegionId } from '@meridian/topology'

export interface ServedKeyspace {
  readonly name: KeyspaceName
  /** The name of its database, in every region. */
  readonly database: string
  readonly keyType: KeyType
}

/** What the proxy needs of the map. */
export interface Routes extends Pick<Router, 'route' | 'replicas' | 'subscribe'> {
  /** Sessions without a tenant go where this key is. */
  homeKey(keyspace: KeyspaceName): Key
}

/** Sessions without a tenant stay in `region` if it owns a range: then they need no other region to log in. */
export function routesOf(router: Router, region: RegionId | undefined): Routes {
  return {
    route: (keyspace, key) => router.route(keyspace, key),
    replicas: (keyspace, key) => router.replicas(keyspace, key),
    subscribe: (listener) => router.subscribe(listener),
    homeKey: (keyspace) =>
      router.map.global.ranges.list(keyspace).find(({ owner, status }) => owner === region && status !== 'vacant')
        ?.start ?? EMPTY_KEY,
  }
}
