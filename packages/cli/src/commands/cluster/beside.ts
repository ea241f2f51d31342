// The step of `join --beside`, which adds a database server to a site (a data center) as a region of its own. For example,
// us-east-2 joins beside us-east. A database can own tenants only once it has the global rows, such as users, so this step
// copies them. A residency rule lists the regions that may store a range of tenants, and is not extended to the new one.
import type { MeridianClient } from '@meridian/client'
import type { Topology } from '@meridian/deploy'
import { neighboursOf } from '@meridian/operations/setup'
import { counted, EMPTY_KEY, mayHold } from '@meridian/topology'
import { callOptions } from '../../change/range-results.ts'
import type { CommandContext } from '../../program/program.ts'
import { copyGlobalRows } from '../postgres/copy-global-rows.ts'
import type { FurtherDatabase } from './further-database.ts'

/**
 * Copies the global rows of each keyspace (one application's tenants, such as `shop`) that the new database serves.
 *
 * @returns a warning for each keyspace whose residency rules allow another region at this site, but not the new one
 */
export async function settleBeside(
  context: CommandContext,
  client: MeridianClient,
  topology: Topology,
  { region, pool }: FurtherDatabase,
): Promise<string[]> {
  const neighbours = neighboursOf(topology, region)
  const listed = await client.control.list(undefined, false, callOptions(context))
  // A pool is the databases, one in each region, that serve the same tenants. A `vacant` range is not open yet, and has no rows.
  const ranges = listed.ranges.filter((range) => range.pool === pool && range.status !== 'vacant')
  // A keyspace's first range, which starts at `EMPTY_KEY`, has its global rows. `mayHold` asks whether the residency rule allows
  // the region.
  for (const { keyspace } of ranges.filter((range) => range.start === EMPTY_KEY && mayHold(range, region)))
    await copyGlobalRows(context, client, keyspace, region)
  const barred = ranges.filter((range) => !mayHold(range, region) && neighbours.some((each) => mayHold(range, each)))
  return [...Map.groupBy(barred, ({ keyspace }) => keyspace)].map(
    ([keyspace, { length }]) =>
      `residency keeps ${counted(length, 'range')} of ${keyspace} out of ${region}, because a rule names regions and not sites. To allow it, see docs/postgres/growth.md#residency`,
  )
}
