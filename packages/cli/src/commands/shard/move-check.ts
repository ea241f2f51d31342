import { MeridianError, packedOf, shardAt } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { RouteMap, ShardView } from '../../ask/map-view.ts'

export interface MoveOrder {
  readonly from: NodeId
  readonly to?: NodeId
}

/** True if the map has the result of this move: no replica on `from`, and one on `to`. */
export function isMoved(map: RouteMap, { region, rangeId, shardId }: ShardView, { from, to }: MoveOrder): boolean {
  const { pages, nodes } = map.region(region)
  const page = pages.get(rangeId)
  const index = page && packedOf(page).indexOf(shardId)
  if (page === undefined || index === undefined)
    throw new MeridianError('SHARD_UNKNOWN', `the map has no shard ${shardId}`)
  const shard = shardAt(page, index)
  // A mistyped name holds no replica either.
  if (shard.change !== undefined || nodes.get(from) === undefined) return false
  return !shard.replicas.includes(from) && (to === undefined || shard.replicas.includes(to))
}
