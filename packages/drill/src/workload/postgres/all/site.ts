import type { CommandContext } from '@meridian/cli'
import { keyOfTenant, value } from '@meridian/postgres'
import type { Database, DatabaseAddress, KeyType } from '@meridian/postgres'
import { resolveAddress } from '@meridian/postgres/adopt'
import { MeridianError, messageOf } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { inAnyRegion } from '../../region-places.ts'
import type { Workload, WorkloadOptions } from '../../workload.ts'
import { atOwner } from '../at-owner.ts'
import { RESTRICTED_VARIABLE, restrictedTenant } from '../proxies.ts'
import type { RegionProxy } from '../proxies.ts'
import { prepareLab } from './lab-site.ts'
import { hasAllTables, TABLE_NAMES } from './tables.ts'

const DATABASES_VARIABLE = 'MERIDIAN_WORKLOAD_DATABASES'

/** What every kind of write needs of a cluster. A lab gets it from the workload, and a deployment from its operator. */
export interface Site extends Pick<Workload, 'restricted' | 'changePassword'> {
  readonly keyspace: KeyspaceName
  readonly keyType: KeyType
  /** With the login of the workload. */
  readonly proxies: readonly RegionProxy[]
  /** The databases that the workload can reach without a proxy, as the agent's role. */
  readonly databases: ReadonlyMap<RegionId, DatabaseAddress>
}

/** What the workload has found out through the proxies. */
export interface FoundProxies {
  readonly proxies: readonly RegionProxy[]
  readonly ofLab: boolean
  readonly keyType: KeyType
  readonly hasLedger: boolean
}

/** @throws MeridianError CONFIG_INVALID if a deployment, or a lab with a copy of the user's database, lacks something */
export async function prepareSite(options: WorkloadOptions, found: FoundProxies): Promise<Site> {
  const { context, places } = options
  const { proxies, ofLab, keyType, hasLedger } = found
  const [first] = proxies
  if (first === undefined) throw new Error('assertion: no proxies')
  const { keyspace } = first
  if (ofLab && hasLedger && keyType === 'bigint') return prepareLab(options, keyspace, proxies)
  if (ofLab)
    throw new MeridianError(
      'CONFIG_INVALID',
      "every kind of write needs the lab's sample shop; start a lab with meridian up --postgres, and without --from",
    )
  const databases = parseDatabases(context, proxies)
  if (!hasLedger || !(await atOwner(context, proxies, first.tenant, hasAllTables)))
    throw new MeridianError(
      'CONFIG_INVALID',
      `every kind of write needs the tenant tables meridian_drill, ${TABLE_NAMES.entries} and ${TABLE_NAMES.values}, and the ` +
        `global table ${TABLE_NAMES.users}. Create them as docs/reference/workloads.md shows`,
    )
  const site = { keyspace, keyType, proxies, databases }
  if (databases.size < proxies.length)
    context.terminal.note(`${DATABASES_VARIABLE} does not name every database, so some claims will be unknown`)
  const tenant = restrictedTenant(ofLab)
  if (tenant === undefined) {
    context.terminal.note(`${RESTRICTED_VARIABLE} names no restricted tenant, so that claim will be unknown`)
    return site
  }
  const { residency: regions = [] } = await inAnyRegion(context, places, ({ control }) =>
    control.lookup(keyspace, keyOfTenant(keyType, tenant), false, { signal: context.signal }),
  )
  const excludesOne = regions.length > 0 && proxies.some(({ region }) => !regions.includes(region))
  if (excludesOne && proxies.every((proxy) => proxy.tenant !== tenant))
    return { ...site, restricted: { tenant, regions } }
  throw new MeridianError(
    'CONFIG_INVALID',
    `${RESTRICTED_VARIABLE} must name a further tenant that one of the regions may not store. ` +
      `Restrict one: meridian tenant restrict ${keyspace}/TENANT --to REGIONS`,
  )
}

/** Whether the commits of some database wait for another region. Mixed transactions are refused then. */
export async function isSynchronous(context: CommandContext, { proxies }: Site): Promise<boolean> {
  const ask = (db: Database) =>
    value(db, `select strpos(current_setting('synchronous_standby_names'), 'meridian_') > 0`)
  return (await Promise.all(proxies.map((proxy) => atOwner(context, [proxy], proxy.tenant, ask)))).includes(true)
}

function parseDatabases({ terminal }: CommandContext, proxies: readonly RegionProxy[]): Site['databases'] {
  const entries = process.env[DATABASES_VARIABLE]?.match(/\S+/g) ?? []
  return new Map(
    entries.map((entry, at) => {
      try {
        const region = proxies.find((proxy) => entry.startsWith(`${proxy.region}=`))?.region
        if (region === undefined) throw new Error('it does not begin with a region that has a proxy')
        return [region, resolveAddress(entry.slice(region.length + 1), (line) => terminal.note(line))]
      } catch (error) {
        // The entry is not repeated: it may have a password.
        throw new MeridianError(
          'CONFIG_INVALID',
          `${DATABASES_VARIABLE} cannot be used: entry ${at + 1}: ${messageOf(error)}; write one ` +
            'REGION=postgres://AGENT@DATABASE:PORT/NAME for each region, separated by spaces',
        )
      }
    }),
  )
}
