import { isOlderVersion, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'

/** The first version whose failover controller obeys a standby that the operator has named. */
const OBEYED_SINCE = '0.7.0'

/**
 * Refuses a standby that an operator names for a failover, if naming it would have no effect.
 *
 * @throws MeridianError INVALID_ARGUMENT, VERSION_MISMATCH
 */
export function checkNamedTarget(view: Pick<GlobalView, 'ranges' | 'regions'>, lost: RegionId, target: RegionId): void {
  const standbys = new Set(view.ranges.list().flatMap((range) => (range.owner === lost ? range.standbys : [])))
  if (standbys.size > 0 && !standbys.has(target))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${target} is not a standby of any range of ${lost}. Name one of: ${[...standbys].toSorted().join(', ')}`,
    )
  for (const { region, releases = [] } of view.regions.values()) {
    const older = releases.find(({ version }) => isOlderVersion(version, OBEYED_SINCE))
    if (region !== lost && older !== undefined)
      throw new MeridianError(
        'VERSION_MISMATCH',
        `the server ${older.server} of ${region} runs ${older.version}, which would ignore --to. Upgrade it, or leave out --to`,
      )
  }
}
