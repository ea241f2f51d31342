import { rangesOverlap, samePolicy, sameReplication, tokensEqual } from '@meridian/topology'
import type { NodeId, Page, RangeDescriptor } from '@meridian/topology'
import { shardsOf } from '../../ask/map-view.ts'
import type { MapView, PageView, ShardView } from '../../ask/map-view.ts'

/** The differences between two reads of the map. */
export type MapChange =
  | { readonly kind: 'range-created'; readonly range: RangeDescriptor }
  | { readonly kind: 'range-removed'; readonly range: RangeDescriptor }
  | { readonly kind: 'range-changed'; readonly before: RangeDescriptor; readonly range: RangeDescriptor }
  /** `before` undefined: the shard is new or had no leader. */
  | { readonly kind: 'leader-changed'; readonly before: NodeId | undefined; readonly shard: ShardView }

/** A view, with the pages that were last known for keys whose ranges are changing; the oldest first. */
export interface SeenView extends MapView {
  readonly earlier?: readonly PageView[]
}

/** Changes of ownership, then of leadership, each in order of keyspace and key. */
export function mapChanges(before: SeenView, after: MapView): MapChange[] {
  const changes: MapChange[] = []
  for (const range of before.ranges.values()) {
    if (!after.ranges.has(range.rangeId)) changes.push({ kind: 'range-removed', range })
  }
  for (const range of after.ranges.values()) {
    const old = before.ranges.get(range.rangeId)
    if (old === undefined) changes.push({ kind: 'range-created', range })
    else if (old !== range && rangeDiffers(old, range)) changes.push({ kind: 'range-changed', before: old, range })
  }
  const changed = pagesOnlyIn(after, before)
  const known = lastKnown(before, after).filter((old) => changed.some(({ page }) => shareKeys(old.page, page)))
  const replaced = new Map(shardsOf(known).map((shard) => [shard.shardId, shard]))
  for (const shard of shardsOf(changed)) {
    const old = replaced.get(shard.shardId)
    if (old === undefined || old.leader !== shard.leader || !tokensEqual(old.token, shard.token)) {
      changes.push({ kind: 'leader-changed', before: old?.leader, shard })
    }
  }
  return changes
}

const pagesOnlyIn = (one: MapView, other: MapView): PageView[] =>
  [...one.pages.values()].filter(({ page }) => other.pages.get(page.rangeId)?.page !== page)

const lastKnown = (before: SeenView, after: MapView): PageView[] => [
  ...(before.earlier ?? []),
  ...pagesOnlyIn(before, after),
]

const shareKeys = (a: Page, b: Page | RangeDescriptor): boolean => a.keyspace === b.keyspace && rangesOverlap(a, b)

/**
 * `after`, with what `before` knew of the missing shards. While a range changes, its shards are not known; when they
 * are known again, only real differences are reported.
 */
export function carriedOver(before: SeenView, after: MapView): SeenView {
  const unseen = after.unseen.flatMap((id) => after.ranges.get(id) ?? [])
  const isMissed = ({ page }: PageView): boolean =>
    (after.ranges.has(page.rangeId) && !after.pages.has(page.rangeId)) || unseen.some((range) => shareKeys(page, range))
  return { ...after, earlier: lastKnown(before, after).filter(isMissed) }
}

function rangeDiffers(a: RangeDescriptor, b: RangeDescriptor): boolean {
  return (
    a.generation !== b.generation ||
    a.owner !== b.owner ||
    a.status !== b.status ||
    a.start !== b.start ||
    a.end !== b.end ||
    a.standbys.join() !== b.standbys.join() ||
    !samePolicy(a, b) ||
    !sameReplication(a, b)
  )
}
