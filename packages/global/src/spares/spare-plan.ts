// Chooses new standby regions for ranges of tenants whose standby is lost, from each range's list of replacement regions
// (`spares`). For example, with the standby eu-west and the spares [us-west], us-west takes the place of a lost eu-west.
// spare-keeper.ts calls this regularly, and commits the result.
import { mayHold, OWNERSHIP_BATCH_MAX } from '@meridian/topology'
import type { Assignment, KeyspaceName, RangeDescriptor, RegionId, SiteOf } from '@meridian/topology'

export interface SpareWorld {
  readonly ranges: readonly RangeDescriptor[]
  /** The region has been without its lease, the right to write, for so long that nobody waits for it. */
  readonly isLost: (region: RegionId) => boolean
  /** The region is healthy: it renews its lease. */
  readonly isFit: (region: RegionId) => boolean
  /** The region has nodes that the range may use. Default: true. */
  readonly hasPool?: (region: RegionId, range: RangeDescriptor) => boolean
  /** A region's site, such as a data center, whose regions can be lost together. Default: each region is a site of its own. */
  readonly siteOf?: SiteOf
}

/** New standbys of ranges of one keyspace; one commit. */
export interface Replacement {
  readonly keyspace: KeyspaceName
  /** The ranges as they were. */
  readonly ranges: readonly RangeDescriptor[]
  readonly assignments: readonly Assignment[]
}

/** The next ranges whose lost standby regions can be replaced. Undefined: there are none. Pure. */
export function nextReplacement({
  ranges,
  isLost,
  isFit,
  hasPool = () => true,
  siteOf = String,
}: SpareWorld): Replacement | undefined {
  const found: { range: RangeDescriptor; standbys: readonly RegionId[] }[] = []
  for (const range of ranges) {
    const { keyspace, status, owner, standbys, spares = [] } = range
    const [first] = found
    if (found.length === OWNERSHIP_BATCH_MAX) break
    if (spares.length === 0 || (first !== undefined && first.range.keyspace !== keyspace)) continue
    // Leave a range alone during a planned change of its owner. If the owner is unhealthy, a failover comes first.
    if (status === 'moving' || status === 'frozen' || !isFit(owner)) continue
    const free = spares.filter(
      (region) =>
        region !== owner &&
        !standbys.includes(region) &&
        mayHold(range, region) &&
        isFit(region) &&
        hasPool(region, range),
    )
    const isOutside = (region: RegionId): boolean => siteOf(region) !== siteOf(owner)
    // If no remaining standby would survive the loss of the owner's site, prefer replacements at other sites.
    if (!standbys.some((standby) => isOutside(standby) && !isLost(standby)))
      free.sort((a, b) => Number(isOutside(b)) - Number(isOutside(a)))
    const next = standbys.map((standby) => (isLost(standby) ? (free.shift() ?? standby) : standby))
    if (next.join() !== standbys.join()) found.push({ range, standbys: next })
  }
  const [first] = found
  if (first === undefined) return undefined
  return {
    keyspace: first.range.keyspace,
    ranges: found.map(({ range }) => range),
    assignments: found.map(({ range: { start, owner }, standbys }) => ({ start, owner, standbys })),
  }
}
