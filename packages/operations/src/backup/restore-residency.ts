import { formatKey, mayHold, MeridianError, rangesOverlap } from '@meridian/topology'
import type { RangeDescriptor, RangeMap, RegionId } from '@meridian/topology'

const regionsOf = ({ owner, standbys }: RangeDescriptor): RegionId[] => [owner, ...standbys]

/**
 * A range of a backup under the rules that the cluster has now, which may be newer than the backup. Where it has none, those of
 * the backup stay. Forbidden regions are left out. If none remains, the range goes where its keys are now.
 *
 * @throws MeridianError RESIDENCY_VIOLATION if no region may hold all its keys
 */
export function underPresentRules(range: RangeDescriptor, present: RangeMap): RangeDescriptor {
  const now = present.list(range.keyspace).filter((each) => rangesOverlap(each, range))
  const common = (field: 'residency' | 'keyspaceResidency') => {
    const [first, ...others] = now.map((each) => each[field]).filter((rule) => rule !== undefined)
    return first?.filter((region) => others.every((rule) => rule.includes(region)))
  }
  const [residency, keyspaceResidency] = [common('residency'), common('keyspaceResidency')]
  const ruled = { ...range, ...(residency && { residency }), ...(keyspaceResidency && { keyspaceResidency }) }
  const lawful = [range, ...now].map((each) => regionsOf(each).filter((region) => mayHold(ruled, region)))
  const [owner, ...standbys] = lawful.find((regions) => regions.length > 0) ?? []
  if (owner !== undefined) return { ...ruled, owner, standbys }
  throw new MeridianError(
    'RESIDENCY_VIOLATION',
    `The backup has ${range.keyspace}/${formatKey(range.start)} as one range, and no region may hold all its keys now. ` +
      `Use a newer backup, or change the rules: meridian residency show ${range.keyspace}`,
  )
}
