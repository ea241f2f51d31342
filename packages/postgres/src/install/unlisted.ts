import { rows } from '../connection.ts'
import type { Database } from '../connection.ts'
import type { QualifiedName } from '../quoting.ts'
import type { Tables } from '../tables-file.ts'

/**
 * The tables of no kind, by name. Their rows stay behind when a tenant moves. Partitions, temporary tables and those of
 * extensions need no kind.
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
