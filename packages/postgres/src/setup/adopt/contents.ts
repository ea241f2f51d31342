import { counted, MeridianError } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { isSame } from '../catalog.ts'
import type { Selection } from './dump-entries.ts'

// Decides which rows and objects a pg_dump of the application's database takes along, when `meridian postgres adopt` fills
// the database of a new region. The tables file gives each table a kind. Rows of shared tables (reference data that is not
// replicated) are copied now. Rows of tenant tables (`file.tables`) and global tables arrive later, by logical replication.

/** What a copy takes of one database. */
export interface Contents extends Selection {
  /** Tables whose rows stay behind. */
  readonly empty: readonly QualifiedName[]
  /** Some copied rows have foreign keys to rows that replication brings only later, such as global rows. */
  readonly refersAhead: boolean
  /** Phrases that tell the user what the copy lacks, such as "2 publications". */
  readonly leftBehind: readonly string[]
}

interface Table extends QualifiedName {
  readonly oid: number
  readonly root: QualifiedName
  readonly extension: string | null
  /** The table's extension has registered it with `pg_extension_config_dump`, so dumps have its rows. */
  readonly isConfiguration: boolean
}

/**
 * Extensions whose rows are copied, because they describe the schema. The tables of other extensions may hold jobs that
 * would run twice, secret keys, or data of tenants.
 */
const DESCRIBING = ['postgis', 'postgis_tiger_geocoder', 'address_standardizer_data_us', 'pointcloud', 'pg_partman']

const TABLES = `
select c.oid, n.nspname as schema, c.relname as name, json_build_object('schema', rn.nspname, 'name', r.relname) as root,
       extname as extension, coalesce(c.oid = any(extconfig), false) as "isConfiguration"
from pg_class c join pg_namespace n on n.oid = c.relnamespace
  join pg_class r on r.oid = coalesce(pg_partition_root(c.oid), c.oid) join pg_namespace rn on rn.oid = r.relnamespace
  left join pg_depend d on classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e' left join pg_extension e on e.oid = refobjid
where c.relkind in ('r', 'p') and n.nspname !~ '^(pg_|information_schema$|meridian$)' order by 2, 3`

const OUR_TRIGGERS = `
select array(select t.oid from (select oid, tgfoid from pg_trigger union all select oid, evtfoid from pg_event_trigger) t
             join pg_proc p on p.oid = tgfoid where pronamespace = to_regnamespace('meridian'))`

/** Finds the materialized views that read foreign tables. Refreshing them in the copy would fetch the rows of another server. */
const FOREIGN_VIEWS = `
with recursive reading (oid) as (
  select ftrelid from pg_foreign_table union select pg_partition_root(ftrelid) from pg_foreign_table
  union select ev_class from reading join pg_depend on refclassid = 'pg_class'::regclass and refobjid = reading.oid
    join pg_rewrite w on classid = 'pg_rewrite'::regclass and w.oid = objid and ev_type = '1')
select oid, nspname as schema, relname as name
from reading join pg_class using (oid), lateral (select nspname from pg_namespace n where n.oid = relnamespace) n
where relkind = 'm' order by 2, 3`

const COUNTS = `
select (select count(*)::int from pg_largeobject_metadata) as "large object", (select count(*)::int from pg_user_mappings) as "user mapping",
       (select count(*)::int from pg_publication where pubname !~ '^meridian_') as publication,
       (select count(*)::int from pg_subscription where subname !~ '^meridian_'
          and subdbid = (select oid from pg_database where datname = current_database())) as subscription`

/**
 * Reads from the source what its copy will contain.
 *
 * @param file the tables file, if the copy is for another region and gets only the shared rows. Default: all rows
 * @throws MeridianError CONFIG_INVALID if shared rows refer to rows that the other region will never have
 */
export async function readContents(db: Database, file?: Tables): Promise<Contents> {
  const tables = await rows<Table>(db, TABLES)
  const isListed = (table: Table, list: readonly QualifiedName[] = []): boolean =>
    list.some((each) => isSame(each, table.root))
  const empty = tables.filter(
    (table) => file !== undefined && !isListed(table, file.shared) && !DESCRIBING.includes(table.extension ?? ''),
  )
  const chosen = tables.filter((table) => !empty.includes(table)).map(({ oid }) => oid)
  const references = await referencesOut(db, tables, chosen)
  for (const { name, from, to } of references) {
    if (isListed(to, file?.global) || isListed(to, file?.tables)) continue
    throw new MeridianError(
      'CONFIG_INVALID',
      `rows of the shared table ${formatTable(from.root)} refer by ${name} to ${formatTable(to.root)}, which stays empty in other regions. ` +
        'List that under "shared" or "global", or drop the constraint. Nothing was changed',
    )
  }
  const views = await rows<QualifiedName & { oid: number }>(db, FOREIGN_VIEWS)
  const [counts = {}] = await rows<Record<string, number>>(db, COUNTS)
  const unfilled = [...empty.filter(({ isConfiguration }) => isConfiguration), ...views]
  return {
    schemas: (await value<string[]>(db, 'select array_agg(nspname::text) from pg_namespace')) ?? [],
    chosen: file && chosen,
    excepted: [...((await value<number[]>(db, OUR_TRIGGERS)) ?? []), ...views.map(({ oid }) => oid)],
    // pg_dump skips the other tables of extensions anyway.
    empty: empty.filter(({ extension, isConfiguration }) => extension === null || isConfiguration),
    refersAhead: references.length > 0,
    leftBehind: [
      ...Object.entries(counts).flatMap(([kind, count]) => (count === 0 ? [] : counted(count, kind))),
      ...(unfilled.length === 0 ? [] : [`the rows of ${unfilled.map(formatTable).join(', ')}`]),
    ],
  }
}

/** The foreign keys by which at least one row of the `chosen` tables refers to a table that is not chosen. */
async function referencesOut(
  db: Database,
  tables: readonly Table[],
  chosen: readonly number[],
): Promise<{ name: string; from: Table; to: Table }[]> {
  const keys = await rows<{ name: string; own: number; other: number; columns: string[] }>(
    db,
    `select conname as name, conrelid as own, confrelid as other,
            array(select attname::text from pg_attribute where attrelid = conrelid and attnum = any(conkey)) as columns
     from pg_constraint k where contype = 'f' and conparentid = 0 and convalidated
       and conrelid = any($1) and confrelid <> all($1) order by 1`,
    [chosen],
  )
  const found = []
  for (const { name, own, other, columns } of keys) {
    const [from, to] = [own, other].map((wanted) => tables.find(({ oid }) => oid === wanted))
    if (from === undefined || to === undefined) continue
    const sql = `select true from ${quoteTable(from)} where num_nulls(${columns.map(quoteName).join(', ')}) = 0 limit 1`
    if (await value(db, sql)) found.push({ name, from, to })
  }
  return found
}
