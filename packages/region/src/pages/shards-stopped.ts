import { factsOf, hasQuorum } from '@meridian/topology'
import type { NodeId, Page } from '@meridian/topology'

/**
 * Which shards of a page nobody could write to, because too few of their nodes are up for a write quorum. Undefined:
 * none.
 */
export function shardsStopped(page: Page, isUp: (node: NodeId) => boolean): 'some' | 'all' | undefined {
  // Usually all nodes are up. Then no shard is looked at.
  if ([...factsOf(page).held.keys()].every(isUp)) return undefined
  const stopped = page.shards.filter((shard) => !hasQuorum(shard, isUp)).length
  return stopped === 0 ? undefined : stopped === page.shards.length ? 'all' : 'some'
}
