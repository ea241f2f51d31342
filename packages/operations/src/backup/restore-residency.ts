import { KEPT_RULE_PREFIX } from '@meridian/global'
import {
  allowedRegions,
  decodeRange,
  formatKey,
  GlobalMap,
  mayHold,
  MeridianError,
  rangesOverlap,
} from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'

const regionsOf = ({ owner, standbys }: RangeDescriptor): RegionId[] => [owner, ...standbys]

/** The ranges of a global tier that have a rule, with those that an interrupted restore has deleted. They may overlap. */
export function restrictedRanges(records: ReadonlyMap<string, Uint8Array>): RangeDescriptor[] {
  const map = new GlobalMap()
  map.reset(records)
  const kept = [...records].flatMap(([key, value]) => (key.startsWith(KEPT_RULE_PREFIX) ? [decodeRange(value)] : []))
  return [...kept, ...map.ranges.list().filter(allowedRegions)]
}

/**
 * A range of a backup under the rules that the cluster has now, which may be newer than the backup. Where it has none, those of
 * the backup stay. Forbidden regions are left out. If none remains, the range goes where its keys are now.
 *
 * @param present from `restrictedRanges`
 * @param without regions that are gone
 * @throws MeridianError RESIDENCY_VIOLATION if no region may hold all its keys
 */
export function underPresentRules(
  range: RangeDescriptor,
  present: readonly RangeDescriptor[],
  without: readonly RegionId[],
): RangeDescriptor {
  const now = present.filter((each) => each.keyspace === range.keyspace && rangesOverlap(each, range))
  const common = (field: 'residency' | 'keyspaceResidency') => {
    const [first, ...others] = now.map((each) => each[field]).filter((rule) => rule !== undefined)
    return first?.filter((region) => others.every((rule) => rule.includes(region)))
  }
  const [residency, keyspaceResidency] = [common('residency'), common('keyspaceResidency')]
  const ruled = { ...range, ...(residency && { residency }), ...(keyspaceResidency && { keyspaceResidency }) }
  const lawful = [range, ...now].map((each) =>
    regionsOf(each).filter((region) => mayHold(ruled, region) && !without.includes(region)),
  )
  const [owner, ...standbys] = lawful.find((regions) => regions.length > 0) ?? []
  if (owner !== undefined) return { ...ruled, owner, standbys }
  throw new MeridianError(
    'RESIDENCY_VIOLATION',
    `The backup has ${range.keyspace}/${formatKey(range.start)} as one range, and no region may hold all its keys under the present rules. ` +
      `Use a newer backup, or change the rules: meridian residency show ${range.keyspace}`,
  )
}
