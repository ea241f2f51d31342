import { MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'

/**
 * Refuses a standby that an operator names for a failover, if naming it would have no effect.
 *
 * @throws MeridianError INVALID_ARGUMENT
 */
export function checkNamedTarget(view: Pick<GlobalView, 'ranges'>, lost: RegionId, target: RegionId): void {
  const standbys = new Set(view.ranges.list().flatMap((range) => (range.owner === lost ? range.standbys : [])))
  if (standbys.size > 0 && !standbys.has(target))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${target} is not a standby of any range of ${lost}. Name one of: ${[...standbys].toSorted().join(', ')}`,
    )
}
