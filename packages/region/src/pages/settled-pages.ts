import type { Page } from '@meridian/topology'
import type { OwnedRanges } from '../owned-ranges.ts'
import type { RegionView } from '../region-view.ts'

/** An owner page that is not frozen and has the generation that G shows. Only such pages have their replicas and leaders moved. */
export const isSettled = ({ role, freeze, rangeId, generation }: Page, ranges: Pick<OwnedRanges, 'get'>): boolean =>
  role === 'owner' && freeze === undefined && ranges.get(rangeId)?.generation === generation

export function settledPages(view: Pick<RegionView, 'pages'>, ranges: Pick<OwnedRanges, 'get'>): Page[] {
  return [...view.pages.values()].map(({ page }) => page).filter((page) => isSettled(page, ranges))
}
