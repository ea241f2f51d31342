import { factsOf, shardCount } from '@meridian/topology'
import { replicasWanted } from '../owned-ranges.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import type { RegionView } from '../region-view.ts'

/** Shards that the region owns, and their replicas. */
export interface ReplicaCounts {
  readonly shards: number
  readonly leaderless: number
  readonly replicasWanted: number
  /** Replicas on nodes that are up. */
  readonly replicasUp: number
}

/** Costs one step per page and one per node. */
export function replicaCounts(
  view: Pick<RegionView, 'pages' | 'nodeRecords' | 'counts'>,
  ranges: Pick<OwnedRanges, 'get'>,
): ReplicaCounts {
  let [shards, leaderless, wanted, replicasUp] = [0, 0, 0, 0]
  for (const { page } of view.pages.values()) {
    if (page.role !== 'owner') continue
    shards += shardCount(page)
    wanted += shardCount(page) * replicasWanted(ranges, page)
    leaderless += factsOf(page).leaderless
  }
  for (const { nodeId, status } of view.nodeRecords()) if (status === 'up') replicasUp += view.counts.owned(nodeId)
  return { shards, leaderless, replicasWanted: wanted, replicasUp }
}
