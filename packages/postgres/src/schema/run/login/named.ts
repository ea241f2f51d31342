import { quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { OF_APPLICATION, OWN_SEQUENCES } from '../enter.ts'
import type { Classified } from './classify.ts'
import { ALL_NOTES } from './noted.ts'

/** What a statement may read or write, as far as names tell. */
export interface Named {
  readonly tables: readonly (QualifiedName & {
    readonly oid: string
    /** The tenant column: empty for a global table, and null for one that no stream carries. */
    readonly column: string | null
    /** It is global or shared. */
    readonly isEverywhere: boolean
    readonly isTemporary: boolean
    readonly columns: readonly string[]
    /** The fence has noted a write of this transaction. */
    readonly hasNotes: boolean
    /** Its own file, and those of its partitions, by OID. */
    readonly files: Readonly<Record<string, number>>
  })[]
  /** Its code may run DDL, or switch triggers off. */
  readonly mayDefine: boolean
  /** With their next values. */
  readonly sequences: readonly (readonly [string, string])[]
}

/** In code, the name of a table follows one of these words. */
const TABLE_IN_CODE = String.raw`(?:into|update|from|join|using|alter\s+table)\s+(?:only\s+)?(?:"?\w+"?\.)?"?(\w+)`

const DDL_IN_CODE = String.raw`\m(create|alter|truncate|execute|constraints|session_replication_role)\M`

/** A partition stands for its root, and a view for its tables. It also looks into functions and triggers, one level deep. */
export function namedSql({ tables, functions, code, draws }: Classified): string {
  const list = (names: readonly string[]): string => `array[${names.map(quoteText).join()}]::name[]`
  const drawsAny = draws && (functions.length > 0 || code !== '')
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
    where ${draws} and (${drawsAny} or seqrelid in (select sequence from drawn where relation in (select oid from tables)))
      and seqrelid not in (select sequence from drawn join meridian.local_table using (relation))) lent
    where position between seqmin and seqmax))`
}
