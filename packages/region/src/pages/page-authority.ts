import { compareEnds, shardAt, shardEnd } from '@meridian/topology'
import type { Page, RegionId } from '@meridian/topology'
import type { OwnedRanges } from '../owned-ranges.ts'

/**
 * Whether G shows that another region owns keys of the shard under a newer generation than the page's. A split or merge
 * that leaves the keys in this region does not count. Then the old and the new leader are in one region, and the
 * replicas fence the old one by its token.
 */
export function takenAway(ranges: OwnedRanges, region: RegionId, page: Page, index: number): boolean {
  if (ranges.get(page.rangeId)?.generation === page.generation) return false
  const end = shardEnd(page, index)
  for (let range = ranges.find(page.keyspace, shardAt(page, index).start); range !== undefined;) {
    if (range.generation > page.generation && range.owner !== region) return true
    // A range may begin inside the shard, which is then about to be cut.
    if (compareEnds(end, range.end) <= 0) return false
    range = ranges.find(page.keyspace, range.end)
  }
  return false
}
