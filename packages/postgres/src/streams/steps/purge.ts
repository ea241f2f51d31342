import type { KeyRange } from '@meridian/topology'
import { transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { rangesCondition } from '../../db/keys.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import { readInstallation } from '../../stored/installation.ts'
import { outlastCopyLeases } from '../../stored/read-checks.ts'
import { narrow } from './publications.ts'

/** One transaction deletes from so many pages of a table: 16 MB. */
const BATCH_PAGES = 2_048

const hasRows = async (db: Database, from: string): Promise<boolean> =>
  (await value(db, `select true from ${from} limit 1`)) !== undefined

/** The first table that has rows of these keys. */
export async function tableWithRows(db: Database, keys: readonly KeyRange[]): Promise<string | undefined> {
  const own = await readInstallation(db)
  for (const table of copiedTables(own)) {
    if (await hasRows(db, `${quoteTable(table)} where ${rangesCondition(own.keyType, table.column, keys)}`))
      return formatTable(table)
  }
  return undefined
}

/**
 * Deletes the rows of these keys in short transactions. It goes by pages, because no index may have the tenant first.
 * As a replica, it fires neither the fence nor foreign keys nor the application's triggers.
 * No stream sends the deletes: their reader would skip them, but lock its own rows for that.
 */
export async function purge(db: Database, keys: readonly KeyRange[]): Promise<void> {
  await narrow(db, keys)
  if ((await tableWithRows(db, keys)) === undefined) return
  await outlastCopyLeases(db)
  const own = await readInstallation(db)
  for (const table of copiedTables(own)) {
    const from = `${quoteTable(table)} where ${rangesCondition(own.keyType, table.column, keys)}`
    while (await hasRows(db, from)) {
      const pages = await value<string>(
        db,
        `select max(pg_relation_size(relid)) / current_setting('block_size')::int
         from (select relid from pg_partition_tree($1::regclass) union select $1::regclass) parts`,
        [quoteTable(table)],
      )
      for (let page = 0; page < Number(pages); page += BATCH_PAGES) {
        const batch = `delete from ${from} and ctid >= '(${page},0)' and ctid < '(${page + BATCH_PAGES},0)'`
        await transaction(db, () => db.query(batch), { session_replication_role: 'replica' })
      }
    }
  }
}
