// Chooses new standby regions for ranges of tenants whose standby is lost, from each range's list of replacement regions
// (`spares`). For example, with the standby eu-west and the spares [us-west], us-west takes the place of a lost eu-west.
// spare-keeper.ts calls this regularly, and commits the result.
import { mayHold, OWNERSHIP_BATCH_MAX } from '@meridian/topology'
import type { Assignment, KeyspaceName, RangeDescriptor, RegionId, SiteOf } from '@meridian/topology'

/** What the choice depends on: all ranges, and the state of the regions. */
export interface SpareWorld {
  readonly ranges: readonly RangeDescriptor[]
  /** The region has been without its lease, the right to write, for so long that nobody waits for it. */
  readonly isLost: (region: RegionId) => boolean
  /** The region is healthy: it renews its lease. */
  readonly isFit: (region: RegionId) => boolean
  /** The region has a node of the range's pool, the set of databases that can store the range. Default: true. */
  readonly hasPool?: (region: RegionId, range: RangeDescriptor) => boolean
  /** A region's site, such as a data center, whose regions can be lost together. Default: each region is a site of its own. */
  readonly siteOf?: SiteOf
}

/** The new standbys for one commit. A commit can change the ranges of only one keyspace (one application's tenants). */
export interface Replacement {
  readonly keyspace: KeyspaceName
  /** The ranges as they were. */
  readonly ranges: readonly RangeDescriptor[]
  /** For each range, by its first key (`start`): its unchanged owner, and its new list of standbys. */
  readonly assignments: readonly Assignment[]
}

/** Returns the next batch of ranges whose lost standbys can be replaced, or undefined if there are none. Changes nothing. */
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
    // A batch must fit one etcd transaction.
    if (found.length === OWNERSHIP_BATCH_MAX) break
    if (spares.length === 0 || (first !== undefined && first.range.keyspace !== keyspace)) continue
    // Leave a range alone during a planned change of its owner. If the owner is unhealthy, a failover comes first.
    if (status === 'moving' || status === 'frozen' || !isFit(owner)) continue
    // The usable spares, in the range's order of preference. `mayHold` asks whether the range's residency rule allows the
    // region.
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
    // A lost standby stays in the list if no spare is left for it.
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
