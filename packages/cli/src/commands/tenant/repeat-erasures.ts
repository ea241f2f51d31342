import type { MeridianClient } from '@meridian/client'
import type { Database } from '@meridian/postgres'
import { readErasures, repeatDirectoryErasures, repeatErasuresIn } from '@meridian/postgres/tenant-data'
import { TenantDataServiceDefinition } from '@meridian/protocol'
import { pagesOf } from '@meridian/rpc'
import { counted } from '@meridian/topology'

const CALL = { timeoutMs: 30_000 }

interface RepeatOptions {
  readonly dryRun?: boolean
  /** Gets a warning if the cluster can no longer read a part of its list. */
  readonly warn?: (text: string) => void
}

/**
 * Erases tenants again in databases that were restored from before their erasure. The cluster and the databases each keep a
 * list of erasures, and either may have gone back in time, so both get what the other has.
 *
 * @param client undefined if the cluster does not answer. Only the lists of these databases count then
 * @returns the tenants that had rows, with their number in all databases together
 */
export async function repeatErasures(
  client: Pick<MeridianClient, 'calls'> | undefined,
  keyspace: string,
  databases: readonly Database[],
  { dryRun = false, warn }: RepeatOptions,
): Promise<{ tenant: string; rows: number }[]> {
  const service = client?.calls.of(TenantDataServiceDefinition, CALL)
  const recorded = new Map<string, number>()
  const pages = service === undefined ? [] : pagesOf((pageToken) => service.listErasures({ keyspace, pageToken }))
  let unreadable: number | undefined
  for await (const page of pages) {
    for (const { tenant, erasedMs } of page.erasures) recorded.set(tenant, erasedMs)
    unreadable ??= page.unreadable
  }
  if (unreadable !== undefined && unreadable > 0)
    warn?.(
      `warning: the cluster has lost the key to ${counted(unreadable, 'erasure')} of ${keyspace}. Those that none of these ` +
        `databases has recorded are not repeated. Find "erased ${keyspace}" in meridian audit log, and erase those tenants again`,
    )

  const latest = new Map(recorded)
  for (const { tenant, erasedMs } of (await Promise.all(databases.map(readErasures))).flat())
    latest.set(tenant, Math.max(erasedMs, latest.get(tenant) ?? 0))
  const erasures = [...latest].map(([tenant, erasedMs]) => ({ keyspace, tenant, erasedMs }))

  const found = [await repeatDirectoryErasures(databases, erasures, dryRun)]
  for (const db of databases) found.push(await repeatErasuresIn(db, erasures, dryRun))
  const counts = new Map<string, number>()
  for (const [tenant, rows] of found.flatMap((some) => [...some]))
    if (rows > 0) counts.set(tenant, rows + (counts.get(tenant) ?? 0))
  for (const erasure of erasures)
    if (!dryRun && recorded.get(erasure.tenant) !== erasure.erasedMs)
      await service?.restoreErasures({ erasures: [erasure] })
  return [...counts].map(([tenant, rows]) => ({ tenant, rows }))
}
