import type { CommandContext } from '@meridian/cli'
import { value, withDatabase } from '@meridian/postgres'
import { addressOf, findProxies } from '../workload/postgres/proxies.ts'
import { labDatabase } from '../faults/lab-database.ts'

/** The version of each region's database, such as `{ 'database of eu-west': 'PostgreSQL 18.1' }`. */
export async function postgresVersions(context: CommandContext): Promise<Record<string, string>> {
  const { all, ofLab } = await findProxies(context.options)
  const versions = all.map(async (proxy) => {
    // In a lab, the workload's tenants are not in their regions yet.
    const address = ofLab ? await labDatabase(context, proxy.region) : addressOf(proxy, proxy.tenant)
    const version = await withDatabase(address, (db) => value<string>(db, 'show server_version')).catch(() => undefined)
    return [`database of ${proxy.region}`, `PostgreSQL ${version?.split(' ')[0] ?? 'of an unknown version'}`] as const
  })
  return Object.fromEntries(await Promise.all(versions))
}
