import { shardsStopped } from '@meridian/region'
import type { RegionView } from '@meridian/region'
import { nodesOutOfService, rangeIsOpen } from '@meridian/topology'
import type { NodeRecord, RangeDescriptor, RegionId } from '@meridian/topology'

/** The default of `timing.failoverAfter`, ms. Nodes that restart need less. */
export const STOPPED_MS_MAX = 60_000

export interface RegionSources {
  readonly region: RegionId
  /** All ranges. */
  readonly ranges: readonly RangeDescriptor[]
  readonly pages: Pick<RegionView['pages'], 'get'>
  readonly nodes: readonly NodeRecord[]
  readonly wallMs: number
  /** When this server started, wall clock, ms. Before that, nodes may have had nobody to return to. Default: 0. */
  readonly startedWallMs?: number
  /** How long a region that cannot write keeps its lease. */
  readonly failoverAfterMs?: number | undefined
}

/**
 * Whether the region should let others take over its ranges: for `failoverAfterMs` it could write to none of them, and some of
 * them have a standby. The policy does not matter: only a silent region's global rows are taken over, and a person is asked only
 * about such a region. A node whose disk is full renews no lease, so it counts as down. While a single shard can be
 * written, the region keeps its lease: a takeover would stop that shard too.
 */
export function hasStopped(sources: RegionSources): boolean {
  const { region, ranges, pages, nodes, wallMs, startedWallMs = 0, failoverAfterMs = STOPPED_MS_MAX } = sources
  // The controller adds the time a moment after it has noted that a node is down.
  const down = new Map(
    nodesOutOfService(nodes).flatMap(({ nodeId, status, downSinceMs = wallMs }) =>
      status === 'down' ? [[nodeId, downSinceMs] as const] : [],
    ),
  )
  if (down.size === 0 || wallMs - Math.max(startedWallMs, ...down.values()) < failoverAfterMs) return false
  const owned = ranges.filter((range) => range.owner === region && rangeIsOpen(range))
  return (
    owned.some(({ standbys }) => standbys.length > 0) &&
    owned.every(({ rangeId }) => {
      const page = pages.get(rangeId)?.page
      // Without a page, the range has only just come here.
      return page?.role === 'owner' && shardsStopped(page, (node) => !down.has(node)) === 'all'
    })
  )
}
