import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteName, quoteTable, quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { countSql, OF_APPLICATION, publishSql } from '../enter.ts'
import type { Before } from '../enter.ts'
import { lockedSql } from '../settle.ts'
import { ALL_NOTES, relationSql } from './noted.ts'

/** A listed table that a transaction may have changed. */
export interface Written extends QualifiedName {
  readonly oid: string
  /** The tenant column: empty for a global table, and null for a shared one. */
  readonly column: string | null
  /** By name. */
  readonly columns: readonly { readonly name: string; readonly type: string; readonly isGenerated: boolean }[]
  readonly key: readonly string[]
  /** Rows were written, or it has joined the streams. */
  readonly hasRows: boolean
  /** Rows were copied to other places, or came or went without a write. */
  readonly isRewritten: boolean
  /** How many writes the fence has noted. Null unless PostgreSQL has counted as many, so that these are all. */
  readonly notes: number | null
  /** What old rows got for new columns, if that needed no write. */
  readonly fallbacks: string | null
}

/** The first file of a table is named after its OID. */
const WRITTEN = `
select c.oid::text, nspname as schema, relname as name, tenant_column as column,
  array(select json_build_object('name', attname, 'type', format_type(atttypid, atttypmod), 'isGenerated', attgenerated <> '')
        from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped order by attname) as columns,
  array(select attname::text from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey)
        where indrelid = c.oid and indisprimary order by 1) as key,
  c.oid in (${lockedSql(`= 'RowExclusiveLock'`)}) or is_new or is_rewritten as "hasRows", is_rewritten as "isRewritten",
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

export const readWritten = (db: Database, { tables }: Before): Promise<Written[]> =>
  rows<Written>(db, WRITTEN, [JSON.stringify(tables)])

const hashSql = (columns: readonly string[]): string =>
  `hashtextextended(row(${columns.map(quoteName).join(', ')})::text collate "C", 0)`

/** An aggregate that is equal for equal sets of rows. @param columns in an order that is the same everywhere */
export const digestOf = (columns: readonly string[], condition = 'true'): string =>
  `concat(count(*) filter (where ${condition}), ' ', sum(${hashSql(columns)}) filter (where ${condition}))`

const namesOf = ({ columns }: Written): string[] => columns.map(({ name }) => name)

export const digestSql = (table: Written, condition = 'true'): string =>
  `select ${digestOf(namesOf(table))} from ${quoteTable(table)} where ${condition}`

/** Rows are replaced by buckets of their keys. That also mends a later replay, which draws other values again. */
const bucketOf = ({ key }: Written): string => (key.length === 0 ? '0::int8' : `(${hashSql(key)} & 4095)`)

export const inBucketsSql = (table: Written, buckets: readonly string[]): string =>
  `${bucketOf(table)} = any('{${buckets.join()}}')`

export const bucketsSql = (
  table: Written,
  condition: string,
): string => `select coalesce(json_object_agg(bucket, digest), '{}')
  from (select ${bucketOf(table)} as bucket, ${digestOf(namesOf(table))} as digest
        from ${quoteTable(table)} where ${condition} group by 1) buckets`

/**
 * The statements that replace the rows with this condition by those of `db`. Like a stream, they fire no triggers.
 * No stream may carry them: the lead has these rows already.
 *
 * @param guard they do nothing unless it holds
 */
export async function readPatch(
  db: Database,
  table: Written,
  { where, guard = 'true' }: { readonly where: string; readonly guard?: string },
  bytesMax: number,
): Promise<string | undefined> {
  const columns = table.columns.filter(({ isGenerated }) => !isGenerated)
  const names = columns.map(({ name }) => quoteName(name))
  const row = `json_build_array(variadic array[${names.map((name) => `${name}::text`).join(', ')}])`
  const [found] = await rows<{ json: string }>(
    db,
    `select (select coalesce(json_agg(${row}), '[]')::text from ${quoteTable(table)} where ${where}) as json
     where (select coalesce(sum(octet_length(${row}::text)), 0) from ${quoteTable(table)} where ${where}) <= ${bytesMax}`,
  )
  if (found === undefined) return undefined
  return `${publishSql(false)}; set local session_replication_role = replica;
    delete from ${quoteTable(table)} where ${where} and ${guard};
    with copied as (insert into ${quoteTable(table)} (${names.join(', ')}) overriding system value
      select ${columns.map(({ type }, at) => `(value ->> ${at})::${type}`).join(', ')} from jsonb_array_elements(${quoteText(found.json)})
      where ${guard} returning tableoid as part, ctid as added)
    insert into meridian.written (root, part, added) select ${relationSql(table)}, part, added from copied;
    set local session_replication_role = origin; ${publishSql(true)}`
}
