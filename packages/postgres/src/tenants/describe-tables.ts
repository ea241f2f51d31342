import type { DescribeTablesResponse, DirectoryTable } from '@meridian/protocol'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT } from '../db/keys.ts'
import { formatTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { polymorphicColumn } from '../setup/inspect/known-tables.ts'
import { unlistedTables } from '../setup/install/unlisted.ts'
import { readInstallation } from '../stored/installation.ts'

const UNLISTED_MAX = 100

const COLUMNS = `array(select attname::text from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped order by attnum) as columns`

// A table's triggers show whether it admits global rows. Its column may allow NULL before `install` has updated the triggers.
const WITH_GLOBAL_ROWS = `
  select nspname as schema, relname as name, tenant_column = '${NO_TENANT}' as "isGlobal", ${COLUMNS},
    exists (select from pg_constraint join meridian.listed_table parent on parent.relation = confrelid
      where conrelid = c.oid and parent.tenant_column <> '${NO_TENANT}') as refers
  from meridian.listed_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
  where nspname <> 'meridian'
    and exists (select from pg_trigger where tgrelid = c.oid and tgfoid = 'meridian.at_global_commit'::regproc) order by 1, 2`

/**
 * Answers the control plane's request for the tables that have global rows: rows without a tenant, which every region
 * replicates. `global` tables have only such rows, and `nullable` tables have them where the tenant column is NULL.
 * `unlisted` tables are missing from the user's tables file, and are not replicated. `polymorphic` columns can tie a global row
 * to a tenant without a foreign key.
 */
export async function describeTables(
  db: Database,
): Promise<Pick<DescribeTablesResponse, 'tables' | 'unlisted' | 'polymorphic' | 'referring'>> {
  const found = await rows<QualifiedName & { isGlobal: boolean; columns: string[]; refers: boolean }>(
    db,
    WITH_GLOBAL_ROWS,
  )
  const named = (wanted: boolean): string[] => found.filter(({ isGlobal }) => isGlobal === wanted).map(formatTable)
  return {
    tables: { global: named(true), nullable: named(false) },
    referring: found.filter(({ isGlobal, refers }) => isGlobal && refers).map(formatTable),
    polymorphic: found.flatMap((table) => {
      const column = table.isGlobal ? polymorphicColumn(table.columns) : undefined
      return column === undefined ? [] : `${formatTable(table)}.${column}`
    }),
    unlisted: (await unlistedTables(db, await readInstallation(db))).slice(0, UNLISTED_MAX).map(formatTable),
  }
}

const DIRECTORY = `
  select nspname as schema, relname as name, ${COLUMNS}
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where c.oid in (select relation from meridian.directory_table join meridian.listed_table using (relation) where tenant_column = '${NO_TENANT}')
  order by 1, 2`

/** Lists the directory tables with their columns: the data of a tenant that every region stores, whatever its residency rule. */
export async function describeDirectory(db: Database): Promise<DirectoryTable[]> {
  const found = await rows<QualifiedName & { columns: string[] }>(db, DIRECTORY)
  return found.map((table) => ({ table: formatTable(table), columns: table.columns }))
}
