import { shardIdParts } from '@meridian/topology'
import type { RangeId, ShardId } from '@meridian/topology'

/** The range in which the shard was created. */
export function rangeOfShard(shard: string): RangeId {
  return shardIdParts(shard as ShardId).range
}
