import { factsOf, shardCount, upCounts } from '@meridian/topology'
import type { NodeId, Page } from '@meridian/topology'

/**
 * Which shards of a page nobody could write to, because too few of their nodes are up for a write quorum. Undefined:
 * none.
 */
export function shardsStopped(page: Page, isUp: (node: NodeId) => boolean): 'some' | 'all' | undefined {
  // Usually all nodes are up. Then no shard is looked at.
  if ([...factsOf(page).held.keys()].every(isUp)) return undefined
  const stopped = upCounts(page, isUp).reduce((sum, count) => sum + count.stopped, 0)
  return stopped === 0 ? undefined : stopped === shardCount(page) ? 'all' : 'some'
}
