import { firstOf } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { readInstallation } from '../../stored/installation.ts'

// Finds the tables that are missing from the tables file, in which the user says how each table is distributed. Meridian
// does not replicate them. `check`, `verify` and status reports name them, and one that seems to hold tenants' rows blocks
// moves.

/**
 * The unlisted tables, sorted by name. Their rows stay behind when a tenant moves to another region. Partitions, temporary
 * tables and the tables of extensions need not be listed.
 *
 * @param listed a tables file, or what is installed
 */
export function unlistedTables(db: Database, listed: Tables): Promise<QualifiedName[]> {
  const { tables, shared, global = [], local = [] } = listed
  return rows(
    db,
    `select nspname as schema, relname as name from pg_class c join pg_namespace n on n.oid = relnamespace
     where relkind in ('r', 'p') and not relispartition and nspname !~ '^pg_' and nspname not in ('information_schema', 'meridian')
       and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
       and (nspname, relname) not in (select * from unnest($1::name[], $2::name[]))
     order by 1, 2`,
    (['schema', 'name'] as const).map((part) =>
      [...tables, ...shared, ...global, ...local].map((table) => table[part]),
    ),
  )
}

const NAMES_MAX = 5

/**
 * Selects those of the given tables that have a tenant column, or a foreign key to a tenant table. The name `id` does not
 * count: it is the tenant column of the tenants' own table, but any table has it. Tables that `schema apply` is still
 * adding are skipped.
 */
const OF_TENANTS = `select nspname as schema, relname as name from pg_class given join pg_namespace n on n.oid = relnamespace
  where (nspname, relname) in (select * from unnest($1::name[], $2::name[])) and given.oid not in (select relation from meridian.hidden) and (
    exists (select from pg_attribute join meridian.listed_table on tenant_column = attname where attrelid = given.oid and attname <> 'id')
    or exists (select from pg_constraint join meridian.listed_table on relation = confrelid where conrelid = given.oid and tenant_column <> ''))
  order by 1, 2`

/** Why no tenant may move: an unlisted table has the tenant column, or refers to a tenant table. Undefined if there is none. */
export async function whyRowsStayBehind(db: Database): Promise<string | undefined> {
  const all = await unlistedTables(db, await readInstallation(db))
  if (all.length === 0) return undefined
  const values = [all.map(({ schema }) => schema), all.map(({ name }) => name)]
  const names = (await rows<QualifiedName>(db, OF_TENANTS, values)).map(formatTable)
  if (names.length === 0) return undefined
  return (
    `rows of tenants would stay behind in ${firstOf(names, NAMES_MAX)}, which the tables file does not list. ` +
    'List each under tables, or under local to leave its rows, and run `meridian postgres install`'
  )
}
