import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteName, quoteTable, quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { countSql, OF_APPLICATION, publishSql } from '../enter.ts'
import type { Before } from '../enter.ts'
import { lockedSql } from '../settle.ts'
import { ALL_NOTES, relationSql } from './noted.ts'

// `meridian schema run` runs a migration in every region's database, where `now()` or random ids can give different rows. So
// the databases are compared just before the commit. This file has the SQL to find the tables that the transaction has changed,
// to hash their rows for comparison, and to build a patch that overwrites differing rows with one database's. During the
// migration, Meridian's triggers record each written row in `meridian.written`. These records are the notes.

/** A table managed by Meridian that the transaction may have changed, judged by the transaction's locks. */
export interface Written extends QualifiedName {
  readonly oid: string
  /**
   * The tenant column: empty for a global table, which is replicated whole, and null for a shared one, which is not
   * replicated.
   */
  readonly column: string | null
  /** The columns, sorted by name, because their order may differ between databases. */
  readonly columns: readonly { readonly name: string; readonly type: string; readonly isGenerated: boolean }[]
  /** The columns of the primary key, sorted by name. Empty if the table has none. */
  readonly key: readonly string[]
  /** The rows need comparing: the table was written or rewritten, or it is new or newly replicated, and not empty. */
  readonly hasRows: boolean
  /** The table has a new file, as after a rewrite or TRUNCATE, or a partition was attached. Row triggers see neither. */
  readonly isRewritten: boolean
  /** How many writes the triggers have noted. Null if the notes may be incomplete, as when PostgreSQL's own count differs. */
  readonly notes: number | null
  /** The values that existing rows got for new columns without a rewrite (`attmissingval`). */
  readonly fallbacks: string | null
}

/**
 * An SQL condition on `parts`, the OIDs of a table and its partitions. It is false if they are certainly empty, because each is
 * partitioned, or is a heap without a page.
 */
const MAY_HAVE_ROWS = `exists (select from pg_class part left join pg_am on pg_am.oid = relam where part.oid = any(parts)
  and relkind <> 'p' and (amname is distinct from 'heap' or pg_relation_size(part.oid) > 0))`

/**
 * The query for {@link Written}. It takes the tables that Meridian manages (`listed_table`), and that this transaction has
 * locked for more than reading. For each, the lateral subqueries compute:
 * - `parts`: the table and its partitions.
 * - `is_new`: the transaction has created the table, or has made it a replicated one (`filled_table`).
 * - `notes` and `counted`: the number of writes according to the triggers, and according to PostgreSQL's statistics. The notes
 *   are trusted only if the two agree.
 * - `is_rewritten`: some part has another file than before, or has become or ceased to be a partition.
 *
 * `$1` describes each table before the transaction, by OID, as `[relfilenode, number of columns, is a partition, PostgreSQL's
 * count of written rows]`. A new table's `relfilenode` equals its OID until the table is rewritten.
 */
const WRITTEN = `
select c.oid::text, nspname as schema, relname as name, tenant_column as column,
  array(select json_build_object('name', attname, 'type', format_type(atttypid, atttypmod), 'isGenerated', attgenerated <> '')
        from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped order by attname) as columns,
  array(select attname::text from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey)
        where indrelid = c.oid and indisprimary order by 1) as key,
  case when is_new then ${MAY_HAVE_ROWS} else is_rewritten or c.oid in (${lockedSql(`= 'RowExclusiveLock'`)}) end as "hasRows",
  is_rewritten as "isRewritten",
  case when notes = counted and current_setting('track_counts')::boolean and not (is_new or is_rewritten) then notes end::float8 as notes,
  (select string_agg(distinct format('%I %s', attname, attmissingval), ',') from pg_attribute
   where attrelid = any(parts) and atthasmissing and attnum > ($1::jsonb -> attrelid::text ->> 1)::int) as fallbacks
from meridian.listed_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace,
  lateral (select array(select relid::oid from pg_partition_tree(c.oid)) || c.oid as parts) tree,
  lateral (select c.oid in (table meridian.filled_table) or not $1::jsonb ? c.oid::text as is_new,
      (select count(*) from ${ALL_NOTES} and root = c.oid) as notes,
      sum(${countSql('p.oid')} - coalesce((was ->> 3)::int8, 0)) as counted,
      bool_or(case when was is null then relfilenode not in (0, p.oid)
        else relfilenode::text <> was ->> 0 or relispartition::text <> was ->> 2 end) as is_rewritten
    from pg_class p, lateral (select $1::jsonb -> p.oid::text as was) before where p.oid = any(parts)) change
where c.oid in (${lockedSql(`not in ('AccessShareLock', 'RowShareLock')`)}) and ${OF_APPLICATION}
order by nspname collate "C", relname collate "C"`

/** Reads the tables that may have changed. `Before` is what the catalog said at the start of the transaction. */
export const readWritten = (db: Database, { tables }: Before): Promise<Written[]> =>
  rows<Written>(db, WRITTEN, [JSON.stringify(tables)])

const hashSql = (columns: readonly string[]): string =>
  `hashtextextended(row(${columns.map(quoteName).join(', ')})::text collate "C", 0)`

/** An SQL aggregate that is equal for equal sets of rows. `columns` must be in the same order in every database. */
export const digestOf = (columns: readonly string[], condition = 'true'): string =>
  `concat(count(*) filter (where ${condition}), ' ', sum(${hashSql(columns)}) filter (where ${condition}))`

const namesOf = ({ columns }: Written): string[] => columns.map(({ name }) => name)

export const digestSql = (table: Written, condition = 'true'): string =>
  `select ${digestOf(namesOf(table))} from ${quoteTable(table)} where ${condition}`

/**
 * SQL for a row's bucket: one of 4,096 groups, chosen by a hash of the primary key. Without such a key, all rows are in bucket
 * 0.
 *
 * A database that misses the commit runs the transaction and its patch again, and `now()` or random ids then differ anew. A
 * patch replaces whole buckets instead of single rows, so that it also repairs those new values.
 */
const bucketOf = ({ key }: Written): string => (key.length === 0 ? '0::int8' : `(${hashSql(key)} & 4095)`)

export const inBucketsSql = (table: Written, buckets: readonly string[]): string =>
  `${bucketOf(table)} = any('{${buckets.join()}}')`

/** A query for the digest of each bucket, as a JSON object. Comparing the results shows which buckets need a patch. */
export const bucketsSql = (
  table: Written,
  condition: string,
): string => `select coalesce(json_object_agg(bucket, digest), '{}')
  from (select ${bucketOf(table)} as bucket, ${digestOf(namesOf(table))} as digest
        from ${quoteTable(table)} where ${condition} group by 1) buckets`

/** Which rows are read, and an SQL condition without which the statement that writes them does nothing. */
interface Selection {
  readonly where: string
  readonly guard?: string
}

/**
 * Reads the rows of `db` that meet `where`, and returns an INSERT that puts them into another database.
 *
 * @param table with the columns that are not generated
 * @returns undefined if the rows exceed `bytesMax`
 */
export async function readInsert(
  db: Database,
  table: QualifiedName & { readonly columns: readonly { readonly name: string; readonly type: string }[] },
  { where, guard = 'true' }: Selection,
  bytesMax: number,
): Promise<string | undefined> {
  const { columns } = table
  const names = columns.map(({ name }) => quoteName(name))
  const row = `json_build_array(variadic array[${names.map((name) => `${name}::text`).join(', ')}])`
  const [found] = await rows<{ json: string }>(
    db,
    `select (select coalesce(json_agg(${row}), '[]')::text from ${quoteTable(table)} where ${where}) as json
     where (select coalesce(sum(octet_length(${row}::text)), 0) from ${quoteTable(table)} where ${where}) <= ${bytesMax}`,
  )
  if (found === undefined) return undefined
  return `insert into ${quoteTable(table)} (${names.join(', ')}) overriding system value
      select ${columns.map(({ type }, at) => `(value ->> ${at})::${type}`).join(', ')} from jsonb_array_elements(${quoteText(found.json)})
      where ${guard}`
}

/**
 * Like {@link readInsert}, but the SQL replaces those rows in the other database. Like an apply worker, it fires no ordinary
 * triggers. Publications are off meanwhile, because `db` already has the rows.
 */
export async function readPatch(
  db: Database,
  table: Written,
  { where, guard = 'true' }: Selection,
  bytesMax: number,
): Promise<string | undefined> {
  const columns = table.columns.filter(({ isGenerated }) => !isGenerated)
  const insert = await readInsert(db, { ...table, columns }, { where, guard }, bytesMax)
  if (insert === undefined) return undefined
  // Meridian's triggers do not note the inserted rows in this mode, so the last INSERT writes their notes: the table (`root`),
  // the partition (`part`) and the ctid (`added`).
  return `${publishSql(false)}; set local session_replication_role = replica;
    delete from ${quoteTable(table)} where ${where} and ${guard};
    with copied as (${insert} returning tableoid as part, ctid as added)
    insert into meridian.written (root, part, added) select ${relationSql(table)}, part, added from copied;
    set local session_replication_role = origin; ${publishSql(true)}`
}
