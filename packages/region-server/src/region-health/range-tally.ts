import { budgetOf, getOrInsert, isLostRange, rangeIsOpen } from '@meridian/topology'
import type { RangeDescriptor, RegionId, RegionStoreRecord } from '@meridian/topology'

/** The ranges of the cluster as they concern one region. */
export interface RangeTally {
  readonly owned: readonly RangeDescriptor[]
  /** Of `owned`, those whose shards were lost with its store. */
  readonly lost: readonly RangeDescriptor[]
  /** Of `owned`, those that are open and not lost. */
  readonly open: readonly RangeDescriptor[]
  readonly frozen: number
  readonly moving: number
  /** `open`, by their budget. The region may write to all of one group for the same time. */
  readonly byBudget: readonly (readonly RangeDescriptor[])[]
  /** Those of which it is a standby. */
  readonly followed: readonly RangeDescriptor[]
  /** Of `followed`, those that it takes over automatically only within a lag limit. */
  readonly lagLimited: readonly RangeDescriptor[]
  /** Of `open` and `followed`, the open ones of named pools. */
  readonly pooled: readonly RangeDescriptor[]
}

interface Kept {
  readonly store: RegionStoreRecord | undefined
  readonly tally: RangeTally
}

/** Each health probe and each console asks for it, and ranges rarely change. */
const kept = new WeakMap<readonly RangeDescriptor[], Map<RegionId, Kept>>()

/** Looks at the ranges only once for the same list and store record. */
export function rangeTally(
  ranges: readonly RangeDescriptor[],
  region: RegionId,
  store: RegionStoreRecord | undefined,
): RangeTally {
  const byRegion = getOrInsert(kept, ranges, () => new Map<RegionId, Kept>())
  const known = byRegion.get(region)
  if (known !== undefined && known.store === store) return known.tally
  const owned = ranges.filter(({ owner }) => owner === region)
  const open = owned.filter((range) => rangeIsOpen(range) && !isLostRange(store, range))
  const followed = ranges.filter(({ standbys }) => standbys.includes(region))
  const tally = {
    owned,
    lost: owned.filter((range) => isLostRange(store, range)),
    open,
    frozen: open.filter(({ status }) => status === 'frozen').length,
    moving: open.filter(({ status }) => status === 'moving').length,
    byBudget: [...Map.groupBy(open, budgetOf).values()],
    followed,
    pooled: [...open, ...followed].filter((range) => range.pool !== undefined && rangeIsOpen(range)),
    lagLimited: followed.filter(
      (range) => range.maxLagMs !== undefined && range.failover === 'auto' && rangeIsOpen(range),
    ),
  }
  byRegion.set(region, { store, tally })
  return tally
}
