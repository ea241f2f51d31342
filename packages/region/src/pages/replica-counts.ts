import { factsOf, shardCount } from '@meridian/topology'
import { replicasWanted } from '../owned-ranges.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import type { RegionView } from '../region-view.ts'

/** Shards that the region owns, and their replicas. */
export interface ReplicaCounts {
  readonly shards: number
  readonly leaderless: number
  readonly replicasWanted: number
}

/** Costs one step per page. */
export function replicaCounts(view: Pick<RegionView, 'pages'>, ranges: Pick<OwnedRanges, 'get'>): ReplicaCounts {
  let [shards, leaderless, wanted] = [0, 0, 0]
  for (const { page } of view.pages.values()) {
    if (page.role !== 'owner') continue
    shards += shardCount(page)
    wanted += shardCount(page) * replicasWanted(ranges, page)
    leaderless += factsOf(page).leaderless
  }
  return { shards, leaderless, replicasWanted: wanted }
}

/** The replicas of those shards that are on nodes that are up. Costs one step per node. */
export function replicasUp(view: Pick<RegionView, 'nodeRecords' | 'counts'>): number {
  let replicas = 0
  for (const { nodeId, status } of view.nodeRecords()) if (status === 'up') replicas += view.counts.owned(nodeId)
  return replicas
}
