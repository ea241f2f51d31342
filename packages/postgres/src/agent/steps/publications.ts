import type { KeyRange, ShardId } from '@meridian/topology'
import { isSame } from '../../check/catalog.ts'
import { rows, transaction, value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { GATE_LOCKS } from '../../fence/fence-sql.ts'
import { readInstallation } from '../../install/installation.ts'
import { rangeCondition } from '../../keys.ts'
import { quoteName, quoteTable, quoteText } from '../../quoting.ts'
import type { QualifiedName } from '../../quoting.ts'
import { columnListSql } from '../schema/hidden.ts'

/** Longer than `deadlock_timeout`, after which autovacuum gives way. Reads and writes do not queue behind this lock. */
const LOCK_TIMEOUT = '3s'

/** Until the end of the transaction, nobody else changes a publication or what is hidden from it. Take it before any table. */
export async function lockPublications(db: Database): Promise<void> {
  await db.query(`select pg_advisory_xact_lock(${GATE_LOCKS + 3}, 0)`)
}

/** Creates a publication, or gives it the present tables. Without a shard it has all rows, and no marks. */
export async function publish(db: Database, name: string, of?: KeyRange & { readonly shard: ShardId }): Promise<void> {
  const change = async (): Promise<void> => {
    await lockPublications(db)
    const list = await tablesOf(db, of)
    const exists = await value(db, 'select true from pg_publication where pubname = $1', [name])
    // A TRUNCATE ignores the row filter: it would empty the standby's own tenants.
    await db.query(
      exists
        ? `alter publication ${quoteName(name)} set ${list}`
        : `create publication ${quoteName(name)} for ${list}
           with (publish = 'insert, update, delete', publish_via_partition_root = true)`,
    )
    await db.query('delete from meridian.publication where name = $1', [name])
  }
  await transaction(db, change, { lock_timeout: LOCK_TIMEOUT })
  await db.query('insert into meridian.publication values ($1, pg_current_xact_id()) on conflict do nothing', [name])
}

async function tablesOf(db: Database, of?: KeyRange & { readonly shard: ShardId }): Promise<string> {
  const { tables, keyType } = await readInstallation(db)
  const lists = await rows<QualifiedName & { list: string | null }>(
    db,
    `select nspname as schema, relname as name, ${columnListSql('c.oid')} as list
     from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid in (select relation from meridian.hidden)`,
  )
  const parts = tables.map((table) => {
    const named = `${quoteTable(table)} ${lists.find((each) => isSame(each, table))?.list ?? ''}`
    return of === undefined ? named : `${named} where ${rangeCondition(keyType, table.column, of)}`
  })
  if (of !== undefined) parts.push(`meridian.mark where (shard = ${quoteText(of.shard)})`)
  return `table ${parts.map((part) => `only ${part}`).join(', ')}`
}

export async function unpublish(db: Database, name: string): Promise<void> {
  await transaction(db, async () => {
    await db.query(`drop publication if exists ${quoteName(name)}`)
    await db.query('delete from meridian.publication where name = $1', [name])
  })
}
