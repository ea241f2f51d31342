// Questions that `meridian join` asks of the topology, the cluster's list of regions and databases. A node pool is the
// databases that serve the same tenants. A site is a data center, which several regions share if it has several database
// servers.
import { regionOf, siteName } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import type { PoolName, RegionId } from '@meridian/topology'

/** A region has at most one database in each node pool. */
interface DatabasePlace {
  readonly region: RegionId
  readonly pool: PoolName
}

export const hasDatabase = ({ regions }: Topology, { region, pool }: DatabasePlace): boolean =>
  regions.some(({ id, postgres = [] }) => id === region && postgres.some((each) => each.pool === pool))

/** Returns the other regions at the site of a region. */
export function neighboursOf(topology: Topology, region: RegionId): RegionId[] {
  const site = siteName(regionOf(topology, region))
  return topology.regions.flatMap((each) => (each.id !== region && siteName(each) === site ? each.id : []))
}

/**
 * Whether the other databases of the node pool are all at one site, and this one is at another. It is then the first that would
 * survive the loss of that site, so `join` makes it a standby.
 */
export function opensSecondSite(topology: Topology, { region, pool }: DatabasePlace): boolean {
  const peers = topology.regions.filter(
    ({ id, postgres }) => id !== region && postgres?.some((each) => each.pool === pool),
  )
  const sites = new Set(peers.map(siteName))
  return sites.size === 1 && !sites.has(siteName(regionOf(topology, region)))
}
