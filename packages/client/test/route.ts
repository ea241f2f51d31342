import type { Route } from '@meridian/router'
import { EMPTY_KEY, keyspaceName, nodeId, parseShardId, rangeId, regionId, token } from '@meridian/topology'

/** The route of a keyspace with one shard. */
export const ROUTE: Route = {
  keyspace: keyspaceName('k'),
  shardId: parseShardId('1.0'),
  rangeId: rangeId(1),
  region: regionId('east'),
  leader: nodeId('n1'),
  address: 'n1:1',
  token: token(1, 1),
  start: EMPTY_KEY,
  end: EMPTY_KEY,
}
