import type { RegionView } from '@meridian/region'
import type { Router } from '@meridian/router'
import type { NodeId, Page, RangeDescriptor, RangeId, RegionId } from '@meridian/topology'

/** The pages of one region, and the addresses of its nodes. */
export interface RegionSight {
  readonly page: (range: RangeId) => Page | undefined
  /** Undefined if the node is not known. */
  readonly addressOf: (node: NodeId) => string | undefined
}

export interface SightSources {
  readonly region: RegionId
  readonly regionView: Pick<RegionView, 'pages' | 'nodes'>
  readonly router: Pick<Router, 'map'>
}

/** A server reads its own region from its own tier, and other regions from its router. */
export function regionSights({ region: own, regionView, router }: SightSources): (region: RegionId) => RegionSight {
  return (region) =>
    region === own
      ? {
          page: (range) => regionView.pages.get(range)?.page,
          addressOf: (node) => regionView.nodes.get(node)?.node.address,
        }
      : {
          page: (range) => router.map.region(region).pages.get(range),
          addressOf: (node) => router.map.region(region).nodes.get(node)?.address,
        }
}

/** The page of a region for the present generation of a range, if it is known here. */
export function currentPage(sight: RegionSight, { rangeId, generation }: RangeDescriptor): Page | undefined {
  const page = sight.page(rangeId)
  return page?.generation === generation ? page : undefined
}
