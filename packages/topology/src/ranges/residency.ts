import { invalidField, MeridianError } from '../errors.ts'
import type { RegionId } from '../ids.ts'
import { formatPlace } from '../keys/integer-key.ts'
import type { RangeDescriptor } from './range-descriptor.ts'

/** The rules that say which regions may hold the data of a range. Both apply. Each is sorted, and absent if there is none. */
export interface Residency {
  /** The rule of this range. The parts of a split inherit it. */
  readonly residency?: readonly RegionId[]
  /** The rule of its keyspace. Every range repeats it, so a transaction that compares the range compares the rule too. */
  readonly keyspaceResidency?: readonly RegionId[]
}

/** A region that was owner or standby of an open range, and is neither now. */
export interface FormerRegion {
  readonly region: RegionId
  /** Wall time of the commit that ended this, ms. Its nodes delete their copies later. */
  readonly untilMs: number
}

/** Regions in one rule. */
export const RESIDENCY_REGIONS_MAX = 64

/** The regions that both rules allow. Undefined: there is no rule, so all regions may hold the data. */
export function allowedRegions({ residency, keyspaceResidency }: Residency): readonly RegionId[] | undefined {
  if (residency === undefined || keyspaceResidency === undefined) return residency ?? keyspaceResidency
  return residency.filter((region) => keyspaceResidency.includes(region))
}

export const mayHold = (range: Residency, region: RegionId): boolean => allowedRegions(range)?.includes(region) ?? true

export const sameResidency = (a: Residency, b: Residency): boolean =>
  a.residency?.join() === b.residency?.join() && a.keyspaceResidency?.join() === b.keyspaceResidency?.join()

/** The owner and the standbys that the rules of the range forbid. */
export const forbiddenRegions = (range: Residency & Pick<RangeDescriptor, 'owner' | 'standbys'>): RegionId[] =>
  [range.owner, ...range.standbys].filter((region) => !mayHold(range, region))

/** For people; follows the name of the region. Undefined: the region may hold the range. */
export function residencyObjection(range: Residency, region: RegionId): string | undefined {
  return mayHold(range, region) ? undefined : `is outside its residency (${allowedRegions(range)?.join(', ')})`
}

/** The stored form of a rule. @throws MeridianError INVALID_ARGUMENT, REQUEST_TOO_LARGE */
export function residencyRule(regions: readonly RegionId[], field = 'regions'): readonly RegionId[] {
  if (regions.length === 0) throw invalidField(field, 'regions: a rule allows at least one region')
  if (regions.length > RESIDENCY_REGIONS_MAX)
    throw new MeridianError('REQUEST_TOO_LARGE', `regions: a rule allows at most ${RESIDENCY_REGIONS_MAX} regions`, {
      details: { field },
    })
  return [...new Set(regions)].toSorted()
}

/** Call it for every descriptor that is about to be committed (T13). @throws MeridianError RESIDENCY_VIOLATION */
export function checkResidency(range: Omit<RangeDescriptor, 'stamp'>): void {
  const forbidden = forbiddenRegions(range)
  if (forbidden.length === 0) return
  const { keyspace, rangeId } = range
  const allowed = allowedRegions(range) ?? []
  throw new MeridianError(
    'RESIDENCY_VIOLATION',
    `${forbidden.join(', ')} may not hold ${formatPlace(range)}: its residency allows only ${allowed.join(', ')}`,
    { details: { keyspace, rangeId: String(rangeId), forbidden: forbidden.join(), allowed: allowed.join() } },
  )
}
