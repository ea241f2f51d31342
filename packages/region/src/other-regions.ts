import type { NodeId, Page, RangeId, RegionId } from '@meridian/topology'

export interface OwnerPage {
  readonly region: RegionId
  readonly page: Page
  /** As in `StandbyPage`. */
  readonly addressOf?: (node: NodeId) => string | undefined
}

export interface StandbyPage {
  readonly region: RegionId
  readonly page: Page
  /** `host:port` of a node of that region. Undefined while it is not known here. */
  readonly addressOf: (node: NodeId) => string | undefined
}

/**
 * The pages and nodes of other regions, as the feed has delivered them. They may be old. A missing page or node proves
 * nothing.
 */
export interface OtherRegions {
  /** The page of the highest generation under which another region leads or led the range. */
  ownerPage(id: RangeId): OwnerPage | undefined
  /** The standby pages of the range in other regions, of any generation. */
  standbyPages(id: RangeId): readonly StandbyPage[]
  /** Milliseconds since the feed last proved that no change of that region is missing here. Undefined: never. */
  ageMs(region: RegionId): number | undefined
  /**
   * Calls `listener` after each change, with the ranges whose answers may have changed; undefined means all ranges. It
   * must not throw. Returns a function that ends the subscription.
   */
  subscribe(listener: (changed: readonly RangeId[] | undefined) => void): () => void
}
