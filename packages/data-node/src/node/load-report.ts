import type { GetLoadRequest, ShardCounts } from '@meridian/protocol'
import type { Key } from '@meridian/topology'
import { toWireKey } from '../wire.ts'
import type { ShardHost } from './shard-host.ts'

/** Shards of which one report reads all keys. */
const LARGE_SHARDS_MAX = 4

const wireOf = (key: Key | undefined) => (key === undefined ? undefined : toWireKey(key))

/** The counts of the shards that this node leads. */
export function shardCounts(hosts: Iterable<ShardHost>, { largeShardIds }: GetLoadRequest): ShardCounts[] {
  const large = largeShardIds.slice(0, LARGE_SHARDS_MAX)
  return [...hosts]
    .filter(({ view }) => view?.role === 'serving')
    .map(({ shardId, shard, requests, newest }) => ({
      shardId,
      reads: requests.reads,
      writes: Object.fromEntries(requests.writes),
      bytes: shard.bytes,
      middleByRequests: wireOf(requests.middle),
      middleBySize: large.includes(shardId) ? wireOf(shard.middle(newest)) : undefined,
    }))
}
