import { invalidField, lagLimitComplaint, MeridianError, regionId } from '@meridian/topology'
import { REASON_CHARS_MAX } from '@meridian/protocol'
import type { MaxLag, RegionId } from '@meridian/topology'
import type { GlobalView } from './global-view.ts'

/** Checks that the region is known. A range of an unknown region would have keys that no node serves. */
export function knownRegion(
  { globalView }: { readonly globalView: Pick<GlobalView, 'regions'> },
  text: string,
): RegionId {
  const region = regionId(text)
  if (globalView.regions.has(region)) return region
  const known = [...globalView.regions.keys()].toSorted().join(', ')
  throw new MeridianError('REGION_UNKNOWN', `no region ${region} has joined; known are: ${known || 'none'}`)
}

export function bounded<T>(what: string, items: readonly T[], max: number): readonly T[] {
  if (items.length <= max) return items
  throw new MeridianError('REQUEST_TOO_LARGE', `${items.length} ${what} in one request; at most ${max}`)
}

/** Checks the reason that a caller gives. @throws MeridianError REQUEST_TOO_LARGE */
export function checkedReason(text: string): string {
  if (text.length > REASON_CHARS_MAX * 2 || Array.from(text).length > REASON_CHARS_MAX) {
    throw new MeridianError('REQUEST_TOO_LARGE', `a reason has at most ${REASON_CHARS_MAX} characters`)
  }
  return text
}

/** The loss that a request states. 0 stands for any. @throws MeridianError INVALID_ARGUMENT */
export function askedMaxLag(maxLagMs: number | undefined): MaxLag | undefined {
  const complaint = maxLagMs ? lagLimitComplaint(maxLagMs) : undefined
  if (complaint !== undefined) throw invalidField('maxLagMs', complaint)
  return maxLagMs === 0 ? 'any' : maxLagMs
}
