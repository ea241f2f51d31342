import { sameReplication, tokensEqual } from '@meridian/topology'
import type { NodeId, RangeDescriptor } from '@meridian/topology'
import { shardsOf } from './map-view.ts'
import type { MapView, PageView, ShardView } from './map-view.ts'

/** The differences between two reads of the map. */
export type MapChange =
  | { readonly kind: 'range-created'; readonly range: RangeDescriptor }
  | { readonly kind: 'range-removed'; readonly range: RangeDescriptor }
  | { readonly kind: 'range-changed'; readonly before: RangeDescriptor; readonly range: RangeDescriptor }
  /** `before` undefined: the shard is new or had no leader. */
  | { readonly kind: 'leader-changed'; readonly before: NodeId | undefined; readonly shard: ShardView }

/** Changes of ownership, then of leadership, each in order of keyspace and key. */
export function mapChanges(before: MapView, after: MapView): MapChange[] {
  const changes: MapChange[] = []
  for (const range of before.ranges.values()) {
    if (!after.ranges.has(range.rangeId)) changes.push({ kind: 'range-removed', range })
  }
  for (const range of after.ranges.values()) {
    const old = before.ranges.get(range.rangeId)
    if (old === undefined) changes.push({ kind: 'range-created', range })
    else if (old !== range && rangeDiffers(old, range)) changes.push({ kind: 'range-changed', before: old, range })
  }
  const replaced = new Map(shardsOf(pagesOnlyIn(before, after)).map((shard) => [shard.shardId, shard]))
  for (const shard of shardsOf(pagesOnlyIn(after, before))) {
    const old = replaced.get(shard.shardId)
    if (old === undefined || old.leader !== shard.leader || !tokensEqual(old.token, shard.token)) {
      changes.push({ kind: 'leader-changed', before: old?.leader, shard })
    }
  }
  return changes
}

const pagesOnlyIn = (one: MapView, other: MapView): Iterable<PageView> =>
  one.pages.values().filter(({ page }) => other.pages.get(page.rangeId)?.page !== page)

/**
 * `after`, with missing pages filled in from `before`. While a range changes, its shards are not known; when they
 * are known again, only real differences are reported.
 */
export function carriedOver(before: MapView, after: MapView): MapView {
  const pages = new Map(after.pages)
  for (const [id, page] of before.pages) if (!pages.has(id) && after.ranges.has(id)) pages.set(id, page)
  return { ...after, pages }
}

function rangeDiffers(a: RangeDescriptor, b: RangeDescriptor): boolean {
  return (
    a.generation !== b.generation ||
    a.owner !== b.owner ||
    a.status !== b.status ||
    a.start !== b.start ||
    a.end !== b.end ||
    a.standbys.join() !== b.standbys.join() ||
    a.failover !== b.failover ||
    a.budgetMs !== b.budgetMs ||
    !sameReplication(a, b)
  )
}
