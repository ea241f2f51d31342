import { quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { OF_APPLICATION, OWN_SEQUENCES } from '../enter.ts'
import type { Classified } from './classify.ts'
import { ALL_NOTES } from './noted.ts'

// Resolves the names in a migration tool's statement against the catalog, before `meridian schema run` runs the statement in
// every region's database. The result says which tables may have to be compared between the databases, and which sequences
// must start at the same value in all. Function bodies are searched by regular expressions, so the result is an estimate.

/** The tables and sequences that a statement may use, judged by the names in it. */
export interface Named {
  readonly tables: readonly (QualifiedName & {
    readonly oid: string
    /** The tenant column: empty for a global table, which is replicated whole, and null for a table that is not replicated. */
    readonly column: string | null
    /** The table must have the same rows in every region: it is global, or shared (filled alike without replication). */
    readonly isEverywhere: boolean
    readonly isTemporary: boolean
    readonly columns: readonly string[]
    /** Meridian's triggers have noted a write of this transaction to the table. */
    readonly hasNotes: boolean
    /** The `relfilenode` of the table and of each partition, by OID. A change reveals a rewrite. */
    readonly files: Readonly<Record<string, number>>
  })[]
  /** The statement's DO block, functions or triggers may run DDL, or switch triggers off. */
  readonly mayDefine: boolean
  /** The name and next value of each sequence that the statement may use, except those of regions' local tables. */
  readonly sequences: readonly (readonly [string, string])[]
}

/** Finds table names in a function's body, by the keywords that precede them. */
const TABLE_IN_CODE = String.raw`(?:into|update|from|join|using|alter\s+table)\s+(?:only\s+)?(?:"?\w+"?\.)?"?(\w+)`

const DDL_IN_CODE = String.raw`\m(create|alter|truncate|execute|constraints|session_replication_role)\M`

/**
 * Builds the query that returns {@link Named} as JSON. A partition counts as its root, and a view as its tables. The bodies
 * of functions and triggers are searched one level deep.
 */
export function namedSql({ tables, functions, code, usesSequences }: Classified): string {
  const list = (names: readonly string[]): string => `array[${names.map(quoteText).join()}]::name[]`
  const mayUseAnySequence = usesSequences && (functions.length > 0 || code !== '')
  return `
with recursive code as (
  select ${quoteText(code)} as text union all select prosrc from pg_proc where oid > 16383 and (proname = any(${list(functions)})
    or oid in (select tgfoid from pg_trigger join pg_class c on c.oid = tgrelid where relname = any(${list(tables)})))
    and pronamespace <> 'meridian'::regnamespace
), words as (
  select unnest(${list(tables)}) as word
  union select unnest(array[found[1], lower(found[1])]) from code, regexp_matches(text, ${quoteText(TABLE_IN_CODE)}, 'gi') found
), used as (
  select oid from pg_class where relname in (table words) and oid > 16383
  union select refobjid from used join pg_rewrite r on ev_class = used.oid
    join pg_depend on classid = 'pg_rewrite'::regclass and objid = r.oid and refclassid = 'pg_class'::regclass
), tables as (
  select c.oid, nspname, relname, relpersistence, tenant_column, relation from pg_class c join pg_namespace n on n.oid = relnamespace
    left join meridian.listed_table on relation = c.oid
  where c.oid in (select coalesce(pg_partition_root(oid), oid) from used) and relkind in ('r', 'p', 'm')
    and (relnamespace = pg_my_temp_schema() or ${OF_APPLICATION})
), drawn as (
  select objid as sequence, refobjid as relation from pg_depend where classid = 'pg_class'::regclass and refclassid = classid and deptype in ('a', 'i')
  union all select refobjid, adrelid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
)
select json_build_object(
  'tables', array(select json_build_object('oid', oid::text, 'name', relname,
      'schema', case relpersistence when 't' then 'pg_temp' else nspname end,
      'column', tenant_column, 'isEverywhere', relation is not null and (tenant_column <> '') is not true, 'isTemporary', relpersistence = 't',
      'hasNotes', exists (select from ${ALL_NOTES} and root = tables.oid),
      'files', (select json_object_agg(p.oid, relfilenode::int8) from pg_class p
                where p.oid = tables.oid or relispartition and pg_partition_root(p.oid) = tables.oid),
      'columns', array(select attname from pg_attribute where attrelid = tables.oid and attnum > 0 and not attisdropped order by 1)) from tables),
  'mayDefine', exists (select from code where text ~* ${quoteText(DDL_IN_CODE)}),
  'sequences', array(select json_build_array(seqrelid::regclass, position::text) from (
    select seqrelid, seqmin, seqmax, meridian.next_of(seqrelid) as position from ${OWN_SEQUENCES}
    where ${usesSequences} and (${mayUseAnySequence} or seqrelid in (select sequence from drawn where relation in (select oid from tables)))
      and seqrelid not in (select sequence from drawn join meridian.local_table using (relation))) lent
    where position between seqmin and seqmax))`
}
