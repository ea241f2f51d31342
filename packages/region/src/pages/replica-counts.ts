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

/** Costs a few steps per page and node, because the facts of a page are cached. */
export function replicaCounts(
  view: Pick<RegionView, 'pages' | 'nodeRecords'>,
  ranges: Pick<OwnedRanges, 'get'>,
): ReplicaCounts {
  const up = new Set(view.nodeRecords().flatMap(({ nodeId, status }) => (status === 'up' ? [nodeId] : [])))
  let [shards, leaderless, wanted, replicasUp] = [0, 0, 0, 0]
  for (const { page } of view.pages.values()) {
    if (page.role !== 'owner') continue
    const facts = factsOf(page)
    shards += shardCount(page)
    wanted += shardCount(page) * replicasWanted(ranges, page)
    leaderless += facts.leaderless
    for (const [node, held] of facts.held) if (up.has(node)) replicasUp += held
  }
  return { shards, leaderless, replicasWanted: wanted, replicasUp }
}
