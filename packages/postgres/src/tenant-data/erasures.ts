import { homeTenant, spanOfTenant } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT } from '../db/keys.ts'
import { ownRowsOf } from '../db/own-rows.ts'
import { quoteTable, quoteText } from '../db/quoting.ts'
import { durably } from '../stored/durably.ts'
import { homeKeys } from '../stored/home-keys.ts'
import { readInstallation } from '../stored/installation.ts'
import { emptyMaterializedViews, readMaterializedViews } from '../stored/materialized-views.ts'
import type { MaterializedView } from '../stored/materialized-views.ts'
import { announceWriteSql, withCopyOrigin } from '../stored/own-writes.ts'
import { rebuildStatistics } from '../stored/statistics.ts'
import { purgeStatistics, sampleRows } from '../streams/steps/purge-statistics.ts'
import type { PurgedRows, SampleRows } from '../streams/steps/purge-statistics.ts'
import { eraseFromQuarantine } from './quarantine.ts'
import { asSoleWriter } from './sole-writer.ts'
import type { DirectoryWrite, Waiting } from './sole-writer.ts'
import {
  columnList,
  countRows,
  deleteTenantRows,
  ownsTenant,
  readDirectoryRows,
  readTenantTables,
} from './tenant-rows.ts'
import type { DirectoryRows, TenantTable } from './tenant-rows.ts'

// The steps of an erasure in one database, and their repetition after that database was restored from an earlier backup.

export interface Erasure {
  readonly tenant: string
  /** When the cluster recorded it: wall clock, ms. */
  readonly erasedMs: number
}

const REPEAT_WAIT_MS = 60_000

/** The erasures that this database has begun. */
export const readErasures = (db: Database): Promise<Erasure[]> =>
  rows<Erasure>(db, 'select tenant, erased_ms as "erasedMs" from meridian.erased_tenant')

export async function storeErasure(db: Database, { tenant, erasedMs }: Erasure, isComplete: boolean): Promise<void> {
  await db.query(
    'insert into meridian.erased_tenant values ($1, $2, $3) on conflict (tenant) do update set erased_ms = $2, is_complete = $3',
    [tenant, erasedMs, isComplete],
  )
}

/** Keeps the session from waiting for ever for a lock, or for a synchronous standby in another region. */
export async function limitWaits(db: Database, waitMs: number): Promise<void> {
  await db.query(`set lock_timeout = ${waitMs}; select set_config('synchronous_commit', meridian.durable(), false)`)
}

/** Deletes the rows at their owner, and the directory rows at the home. Replication carries that to the standbys. */
export async function deleteAtOwner(
  db: Database,
  erasure: Erasure,
  options: Waiting & { readonly directory?: DirectoryWrite | undefined },
): Promise<void> {
  await asSoleWriter(db, erasure.tenant, ['delete'], options, async (tables) => {
    await storeErasure(db, erasure, false)
    await deleteTenantRows(db, tables)
  })
}

/** Deletes rows that no replication keeps up to date, such as those of a former owner. */
export async function deleteCopy(db: Database, tables: readonly TenantTable[]): Promise<number> {
  const remove = async (): Promise<number> => {
    await db.query(announceWriteSql('copy'))
    return deleteTenantRows(db, tables)
  }
  return withCopyOrigin(db, () => durably(db, remove, { session_replication_role: 'replica' }))
}

/**
 * Call it before the rows are deleted, and its result afterwards. That removes their values from the planner's statistics, and
 * returns the tables for which only a superuser can do so.
 */
export async function prepareAnalyze(db: Database, tenant: string): Promise<() => Promise<string[]>> {
  const { keyType } = await readInstallation(db)
  const rowsOf = ownRowsOf(keyType, [spanOfTenant(keyType, tenant)])
  const tables = new Map<PurgedRows, SampleRows>()
  for (const table of await readTenantTables(db, tenant)) tables.set(table, await sampleRows(db, table))
  for (const { table, tenantColumn } of await readDirectoryRows(db, tenant)) {
    // A sample row is inserted for a moment, and must then be found again. That takes a tenant column.
    const purged = { table, condition: tenantColumn === NO_TENANT ? 'false' : rowsOf(tenantColumn) }
    tables.set(purged, await sampleRows(db, purged))
  }
  return async () => {
    const stale: string[] = []
    for (const [table, samples] of tables) stale.push(...(await purgeStatistics(db, table, samples)))
    return stale
  }
}

/** The materialized views that may have rows of a tenant. */
export async function viewsWithTenants(db: Database): Promise<MaterializedView[]> {
  const hasDirectory = Boolean((await readInstallation(db)).directory?.length)
  return (await readMaterializedViews(db)).filter((view) => view.readsTenants || (hasDirectory && view.readsGlobal))
}

/** A database that has completed an erasure, or has joined after it, is left alone: rows under that id belong to a new tenant. */
async function dueAmong(db: Database, erasures: readonly Erasure[]): Promise<Erasure[]> {
  return rows<Erasure>(
    db,
    `select given.* from json_to_recordset($1) given (tenant text, "erasedMs" float8), meridian.schema
     where tenant <> $2 and installed_at < to_timestamp("erasedMs" / 1000)
       and not exists (select from meridian.erased_tenant e where e.tenant = given.tenant and erased_ms >= "erasedMs" and is_complete)`,
    [JSON.stringify(erasures), homeTenant((await readInstallation(db)).keyType)],
  )
}

/**
 * SQL for a text that identifies the row `r` in every database. It includes the columns that give the row its tenant, because the
 * databases may be from different times, between which a key such as a host name has passed to another tenant.
 */
function identityOf({ columns, tenantColumn, via }: DirectoryRows): string {
  const naming = columns.filter(({ name, isKey }) => isKey || name === tenantColumn || via.includes(name))
  return `row(${columnList(columns.some(({ isKey }) => isKey) ? naming : columns, 'r.')})::text collate "C"`
}

/**
 * Deletes the directory rows of the erasures that these databases have not completed. Call it before {@link repeatErasuresIn}: a
 * row may belong to the tenant by a parent that only one of the databases has, so each deletes what any of them finds.
 *
 * @returns the number of rows of each of these tenants, in all databases together
 */
export async function repeatDirectoryErasures(
  databases: readonly Database[],
  erasures: readonly Erasure[],
  dryRun: boolean,
): Promise<Map<string, number>> {
  const due: { db: Database; tenant: string }[] = []
  for (const db of databases)
    if ((await readInstallation(db)).directory?.length)
      for (const { tenant } of await dueAmong(db, erasures)) due.push({ db, tenant })
  const counts = new Map<string, number>()
  for (const [tenant, places] of Map.groupBy(due, (each) => each.tenant)) {
    const identities = new Map<string, Set<string>>()
    const found: { db: Database; tables: DirectoryRows[]; count: number }[] = []
    for (const { db } of places) {
      const tables = await readDirectoryRows(db, tenant)
      let count = 0
      for (const table of tables) {
        const sql = `select array(select ${identityOf(table)} from ${table.table} r where ${table.condition})`
        const some = (await value<string[]>(db, sql)) ?? []
        identities.set(table.name, new Set(some).union(identities.get(table.name) ?? new Set()))
        count += some.length
      }
      found.push({ db, tables, count })
    }
    counts.set(
      tenant,
      found.reduce((sum, { count }) => sum + count, 0),
    )
    if (dryRun) continue
    // The database that finds most rows comes last, so that an interrupted command finds them again.
    for (const { db, tables } of found.toSorted((a, b) => a.count - b.count)) {
      const named = tables.map((table) => {
        const list = [...(identities.get(table.name) ?? [])].map(quoteText).join()
        return {
          ...table,
          condition: `${identityOf(table)} = any(array[${list}]::text[]) and ${table.condition} is not false`,
        }
      })
      await deleteDirectoryRows(db, named)
    }
  }
  return counts
}

/** At a home that takes writes, the delete must reach the other regions. Any other copy is compared with the home's later. */
async function deleteDirectoryRows(db: Database, tables: readonly TenantTable[]): Promise<void> {
  await limitWaits(db, REPEAT_WAIT_MS)
  const globalRows = homeTenant((await readInstallation(db)).keyType)
  if (!(await ownsTenant(db, globalRows))) return void (await deleteCopy(db, tables))
  const remove = async (): Promise<void> => {
    await db.query('select meridian.admit($1)', [globalRows])
    await deleteTenantRows(db, tables)
    await db.query('select meridian.check_gates()')
  }
  await durably(db, remove, { session_replication_role: 'replica' })
}

/**
 * Repeats the erasures that this database has not completed. It needs no agent.
 *
 * @returns the number of rows of each of these tenants
 */
export async function repeatErasuresIn(
  db: Database,
  erasures: readonly Erasure[],
  dryRun: boolean,
): Promise<Map<string, number>> {
  const { keyType, directory = [] } = await readInstallation(db)
  const due = await dueAmong(db, erasures)
  const counts = new Map<string, number>()
  for (const { tenant } of due)
    counts.set(
      tenant,
      (await countRows(db, tenant)).values().reduce((a, b) => a + b, 0),
    )
  if (dryRun || due.length === 0) return counts

  await limitWaits(db, REPEAT_WAIT_MS)
  const waiting = { waitMs: REPEAT_WAIT_MS, signal: new AbortController().signal }
  for (const erasure of due) {
    const { tenant } = erasure
    const analyze = await prepareAnalyze(db, tenant)
    if (await ownsTenant(db, tenant)) await deleteAtOwner(db, erasure, waiting)
    else await deleteCopy(db, await readTenantTables(db, tenant))
    await eraseFromQuarantine(db, tenant)
    if (counts.get(tenant) !== 0 || erasure === due.at(-1)) await analyze()
  }
  // The agent populates the views again.
  const spans = due.map(({ tenant }) => spanOfTenant(keyType, tenant))
  await emptyMaterializedViews(db, keyType, directory.length > 0 ? [homeKeys(keyType), ...spans] : spans)
  for (const view of await viewsWithTenants(db)) if (view.grant === null) await rebuildStatistics(db, quoteTable(view))
  for (const erasure of due) await storeErasure(db, erasure, true)
  return counts
}
