import type { KeyRange } from '@meridian/topology'
import { rowsOfAll, transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import { readInstallation } from '../../stored/installation.ts'
import { emptyMaterializedViews } from '../../stored/materialized-views.ts'
import { announceWriteSql, withCopyOrigin } from '../../stored/own-writes.ts'
import { outlastCopyLeases } from '../../stored/read-checks.ts'
import { NO_SCAN, ownRowsOf } from '../../db/own-rows.ts'
import { narrow } from './publications.ts'
import { purgeStatistics, sampleRows } from './purge-statistics.ts'
import type { PurgedRows, SampleRows } from './purge-statistics.ts'

// Deletes this database's rows of some ranges of tenant keys. The agent does so before it copies them anew
// (`deleteRows`), and when the tenants leave the database for good (`purge`). The caller has checked that the rows are
// no longer needed.

/** One transaction deletes fewer rows than this, or those of so many pages of a table: 16 MB. */
const BATCH = { rows: 50_000, pages: 2_048 }

async function countUpTo(db: Database, from: string, most: number): Promise<number> {
  const sql = `select count(*)::int from (select from ${from} limit ${most}) found`
  return (await rowsOfAll<{ count: number }>(db, [NO_SCAN, sql])).at(-1)?.count ?? most
}

/** The first table that has rows of these keys. */
export async function tableWithRows(db: Database, keys: readonly KeyRange[]): Promise<string | undefined> {
  const own = await readInstallation(db)
  const rowsOf = ownRowsOf(own.keyType, keys)
  for (const table of copiedTables(own))
    if ((await countUpTo(db, `${quoteTable(table)} where ${rowsOf(table.column)}`, 1)) > 0) return formatTable(table)
  return undefined
}

/**
 * Deletes the rows of these keys in short transactions, once no proxy can still be relying on them for reads. Large
 * amounts are deleted by page ranges, because there may be no index that begins with the tenant column.
 *
 * The replica role bypasses Meridian's write check, foreign keys and the application's triggers. The keys leave all
 * publications first: a subscriber would skip the deletes, but would lock its own rows to do so.
 */
export async function deleteRows(db: Database, keys: readonly KeyRange[]): Promise<void> {
  await narrow(db, keys)
  if ((await tableWithRows(db, keys)) === undefined) return
  await outlastCopyLeases(db)
  await withCopyOrigin(db, async () => {
    for (const purged of await purgedRowsOf(db, keys)) await deleteInBatches(db, purged)
  })
}

/**
 * Deletes the rows of keys that leave this database, and removes their values from materialized views and the planner's statistics.
 * It analyzes even the tables without such rows, because the application or an interrupted purge may have deleted them.
 *
 * @returns the tables whose statistics only a superuser can remove
 */
export async function purge(db: Database, keys: readonly KeyRange[]): Promise<string[]> {
  const tables = new Map<PurgedRows, SampleRows>()
  for (const purged of await purgedRowsOf(db, keys)) tables.set(purged, await sampleRows(db, purged))
  await deleteRows(db, keys)
  await emptyMaterializedViews(db, (await readInstallation(db)).keyType, keys)
  const stale: string[] = []
  for (const [purged, samples] of tables) stale.push(...(await purgeStatistics(db, purged, samples)))
  return stale
}

async function purgedRowsOf(db: Database, keys: readonly KeyRange[]): Promise<PurgedRows[]> {
  const own = await readInstallation(db)
  const rowsOf = ownRowsOf(own.keyType, keys)
  return copiedTables(own).map((table) => ({ table: quoteTable(table), condition: rowsOf(table.column) }))
}

async function deleteInBatches(db: Database, { table, condition }: PurgedRows): Promise<void> {
  const asReplica = (sql: string): Promise<unknown> =>
    transaction(db, () => db.query(`${announceWriteSql('copy')}; ${sql}`), { session_replication_role: 'replica' })
  const from = `${table} where ${condition}`
  for (let count: number; (count = await countUpTo(db, from, BATCH.rows)) > 0;) {
    if (count < BATCH.rows) {
      await asReplica(`${NO_SCAN}; delete from ${from}`)
      continue
    }
    const pages = await value<string>(
      db,
      `select max(pg_relation_size(relid)) / current_setting('block_size')::int
         from (select relid from pg_partition_tree($1::regclass) union select $1::regclass) parts`,
      [table],
    )
    for (let page = 0; page < Number(pages); page += BATCH.pages)
      await asReplica(`delete from ${from} and ctid >= '(${page},0)' and ctid < '(${page + BATCH.pages},0)'`)
  }
}
