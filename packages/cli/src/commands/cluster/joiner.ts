// Computes what `meridian join` makes of the topology, the YAML file that lists a cluster's regions, machines and databases.
// `join` calls this once to show its plan, and again to publish the change. Each `with...` function returns an edited text.
import { parseTopology, withDatabase, withHost, withRegion, withWitness } from '@meridian/deploy'
import type { PoolName } from '@meridian/topology'
import { listenAddress } from './own-address.ts'
import { TOPOLOGY_FILE } from './this-machine.ts'
import type { ThisMachine } from './this-machine.ts'

/**
 * Adds the machine that runs `meridian join`, and its database, to the text of `topology.yaml`. The machine becomes a witness (a
 * region that only votes), a new region, or a further host of its region. Returns the same text if it has them already. `site`
 * is the data center of a new region that shares it with another. A database's `pool` names the databases, one in each region,
 * that serve the same tenants.
 */
export function withJoiner(
  text: string,
  {
    region,
    host: name,
    address,
    witness,
    site,
  }: ThisMachine & { readonly witness: boolean; readonly site?: string | undefined },
  database: { readonly pool: PoolName; readonly url: string } | undefined,
): string {
  const known = parseTopology(text, TOPOLOGY_FILE).regions.find(({ id }) => id === region)
  // `listen` is the address to bind. It is a wildcard if `address` is a DNS name or belongs to a NAT.
  const host = { ...(name !== undefined && { name }), address, listen: listenAddress(address) }
  const added = database && { pool: database.pool, url: database.url }
  if (witness) return withWitness(text, { id: region, host })
  if (known === undefined) return withRegion(text, { id: region, host, site, ...(added && { database: added }) })
  // A machine without a name is the only one of its region, so there is no host to add.
  const grown = name === undefined ? text : withHost(text, region, host)
  return added === undefined ? grown : withDatabase(grown, region, added)
}
