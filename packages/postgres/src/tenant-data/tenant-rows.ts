import { spanOfTenant } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { keySql, NO_TENANT } from '../db/keys.ts'
import { ownRowsOf } from '../db/own-rows.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { viaColumns } from '../db/tables-file.ts'
import { isSame } from '../setup/catalog.ts'
import { readDirectory } from '../setup/children/find-directory.ts'
import { exactly } from '../stored/fence/admit-sql.ts'
import { findInstallation, readInstallation } from '../stored/installation.ts'
import type { Installation } from '../stored/installation.ts'
import type { Copy } from '../stored/state.ts'

// Finds the rows of one tenant in a database. In this folder, a tenant is always spelled as PostgreSQL prints it.

/** One tenant's part of a table, with all its partitions. */
export interface TenantTable {
  /** The name as in the tables file. */
  readonly name: string
  /** The quoted name. */
  readonly table: string
  readonly tenantColumn: string
  /** SQL that is true for the tenant's rows. For a directory table, it needs the alias `r`. */
  readonly condition: string
  /** The columns that are not generated. */
  readonly columns: readonly Column[]
}

/** One tenant's part of a directory table. `tenantColumn` is empty if its rows belong to the tenant of a parent row. */
export interface DirectoryRows extends TenantTable {
  readonly listed: QualifiedName
  /** The columns that refer to its parents. Empty if it has a tenant column. */
  readonly via: readonly string[]
}

interface Column {
  readonly name: string
  readonly type: string
  /** It belongs to the primary key, or to the index of the replica identity. */
  readonly isKey: boolean
  /** It is `GENERATED ALWAYS AS IDENTITY`, so no UPDATE can set it. */
  readonly isFixed: boolean
}

const COLUMNS = `
select relation, attname as name, format_type(atttypid, atttypmod) as type, attidentity = 'a' as "isFixed",
  exists (select from pg_index where indrelid = attrelid and (indisprimary or indisreplident)
    and attnum = any((indkey::int2[])[0:indnkeyatts - 1])) as "isKey"
from unnest($1::text[]) relation join pg_attribute on attrelid = relation::regclass
where attnum > 0 and not attisdropped and attgenerated = '' order by attnum`

/** Also accepts the installation of an earlier release, which the clone of an old backup has. */
export const anyInstallation = async (db: Database): Promise<Installation> =>
  (await findInstallation(db)) ?? readInstallation(db)

async function readColumns(db: Database, tables: readonly QualifiedName[]): Promise<Map<string, Column[]>> {
  const found = await rows<Column & { relation: string }>(db, COLUMNS, [tables.map(quoteTable)])
  return Map.groupBy(found, ({ relation }) => relation)
}

export async function readTenantTables(db: Database, tenant: string): Promise<TenantTable[]> {
  const { keyType, tables } = await anyInstallation(db)
  const rowsOf = ownRowsOf(keyType, [spanOfTenant(keyType, tenant)])
  const columns = await readColumns(db, tables)
  return tables.map((table) => ({
    name: formatTable(table),
    table: quoteTable(table),
    tenantColumn: table.column,
    condition: rowsOf(table.column),
    columns: columns.get(quoteTable(table)) ?? [],
  }))
}

/** Parents come before their children. A row whose parent is a tenant's row is found only where that row is. */
export async function readDirectoryRows(db: Database, tenant: string): Promise<DirectoryRows[]> {
  const installation = await anyInstallation(db)
  const { keyType, directory = [] } = installation
  if (directory.length === 0) return []
  const [columns, literal] = [await readColumns(db, directory), `${quoteText(tenant)}::${keyType}`]
  return (await readDirectory(db, installation)).map(({ schema, name, tenantSql }) => {
    const listed = { schema, name }
    const entry = directory.find((each) => isSame(each, listed))
    const tenantColumn = entry?.column ?? NO_TENANT
    return {
      listed,
      via: viaColumns(entry ?? {}),
      name: formatTable(listed),
      table: quoteTable(listed),
      tenantColumn,
      condition: `(${tenantSql('r')}::${keyType}${exactly(keyType)} = ${literal})`,
      columns: columns.get(quoteTable(listed)) ?? [],
    }
  })
}

/** @param prefix an alias with its dot */
export const columnList = (columns: readonly { readonly name: string }[], prefix = ''): string =>
  columns.map(({ name }) => prefix + quoteName(name)).join(', ')

/** Counts the tenant's rows, by the name of their table. */
async function countIn(db: Database, tables: readonly TenantTable[]): Promise<Map<string, number>> {
  const counts = new Map<string, number>()
  for (const { name, table, condition } of tables)
    counts.set(name, Number(await value(db, `select count(*) from ${table} r where ${condition}`)))
  return counts
}

export const countRows = async (db: Database, tenant: string): Promise<Map<string, number>> =>
  countIn(db, await readTenantTables(db, tenant))

export const countDirectoryRows = async (db: Database, tenant: string): Promise<Map<string, number>> =>
  countIn(db, await readDirectoryRows(db, tenant))

/** Deletes the tenant's rows, and returns their number. The transaction must be in replica mode. */
export async function deleteTenantRows(db: Database, tables: readonly TenantTable[]): Promise<number> {
  let count = 0
  for (const { table, condition } of tables)
    count += (await db.query(`delete from ${table} r where ${condition}`)).rowCount ?? 0
  return count
}

/** Whether this database accepts writes of the tenant now. */
export const ownsTenant = async (db: Database, tenant: string): Promise<boolean> =>
  (await value(db, 'select meridian.open_token($1) where not pg_is_in_recovery()', [tenant])) !== undefined

/** The agent's record of what the tenant's rows in this database are. It lacks the bounds of the range. */
export async function readCopy(db: Database, tenant: string): Promise<Copy | undefined> {
  const key = keySql((await anyInstallation(db)).keyType, '$1::text')
  return value<Copy>(
    db,
    `select document from meridian.copy where start_key <= ${key} order by start_key desc limit 1`,
    [tenant],
  )
}
