// Finds the unique indexes that two regions could violate together, such as `UNIQUE (slug)` on a tenant table, and generates
// the SQL with which their values are claimed. A claim is a row with the hash of a value, which reserves it for one tenant in
// all regions. The queries use no object of the schema `meridian`, so `postgres check` runs them before the installation too.
//
// `uniqueIndexesSql` classifies all unique indexes, and `spanningIndexesSql` adds the generated SQL for those that need claims. The
// fragments before them use their aliases: `i` for `pg_index`, `x` for the index in `pg_class`, `t` for the table with its tenant
// column, and `equal` for the result of `EQUAL_COLUMNS`. Global rows have no tenant, and only one database, the home, writes them.

/** Function options under which values and definitions have the same text in every session and database. */
export const SAME_TEXT = `set search_path = pg_catalog, pg_temp set timezone = 'UTC' set datestyle = 'ISO, MDY' set intervalstyle = postgres
  set bytea_output = hex set extra_float_digits = 3 set quote_all_identifiers = off set standard_conforming_strings = on set jit = off`

/** A unique index or an exclusion constraint of a tenant table that gets no claims, whatever the settings are. */
export interface SkippedIndex {
  readonly index: string
  readonly reason: string
}

/** Why a unique index or an exclusion constraint of a tenant table gets no claims. */
export const SKIP_REASONS = {
  tenant: 'it includes the tenant column',
  global: 'it covers only global rows, which the home writes',
  sequence: 'it includes an id from a sequence. Ids that the application chooses itself are not protected',
  uuid: 'it is a primary key with a generated UUID. Ids that the application chooses itself are not protected',
  parent: "it includes a foreign key to a tenant's row. Rows that refer to another tenant are not protected",
  twin: 'it is a temporary or invalid copy of another index, as REINDEX CONCURRENTLY builds one',
  unbuilt: 'PostgreSQL does not enforce it, because its build has not finished',
  exclusion: 'it is an exclusion constraint, which claims cannot protect',
} as const

export type SkipCause = keyof typeof SKIP_REASONS

/** A query for the tables that Meridian manages in an installed database. A table of global rows has the tenant column ''. */
export const LISTED_TABLES = 'select relation, tenant_column from meridian.listed_table'

/** SQL for the numbers of the key columns of a row of `pg_index`. An expression has the number 0. */
export const keyOf = (index: string): string => `(${index}.indkey::int2[])[0:${index}.indnkeyatts - 1]`

/** SQL for the name by which claims know an index, given the quoted name of its schema and its own unquoted name. */
export const claimName = (schema: string, name: string): string =>
  `regexp_replace(format('%s.%I', ${schema}, ${name}), '^public[.]', '') collate "C"`

/** SQL for whether a row of `pg_index` is a primary key of one column that no foreign key takes from another table. */
export const isOwnKey = (index: string): string => `(${index}.indisprimary and ${index}.indnkeyatts = 1 and not exists (
  select from pg_constraint where conrelid = ${index}.indrelid and contype = 'f' and ${index}.indkey[0] = any(conkey)))`

/** SQL for whether an {@link isOwnKey} has the type uuid. Such values are random, so by default they are exempt from claims. */
export const isUuidKey = (index: string): string => `(${isOwnKey(index)} and exists (
  select from pg_opclass where oid = ${index}.indclass[0] and opcintype = 'uuid'::regtype))`

export const UUID_KEY_REASON = 'it is a primary key of type uuid. A UUID that is given twice is not refused'

/**
 * The plain columns that are equal, and not NULL, in two rows that conflict in the index `i`. Under NULLS NOT DISTINCT, a
 * nullable column is left out, except for the tenant column: two rows without a tenant are both written by the home. In an
 * exclusion constraint, only the columns that are compared with `=` count.
 */
const EQUAL_COLUMNS = `array(select attname from generate_series(0, i.indnkeyatts - 1) k join pg_attribute on attrelid = i.indrelid and attnum = i.indkey[k]
      where (attnotnull or not i.indnullsnotdistinct or attname = t.tenant_column) and (not i.indisexclusion or exists (
        select from pg_constraint join pg_operator o on o.oid = conexclop[k + 1] where conrelid = i.indrelid and conindid = i.indexrelid and oprname = '=')))`

/** One of the columns `equal` meets the condition. `generator` is the text of its default, or of the default of its domain. */
const hasColumn = (condition: string): string => `exists (select from pg_attribute join pg_type y on y.oid = atttypid
        left join pg_attrdef on adrelid = attrelid and adnum = attnum, coalesce(pg_get_expr(adbin, adrelid), pg_get_expr(typdefaultbin, 0)) generator
      where attrelid = t.relation and attname = any(equal) and (${condition}))`

/**
 * The index includes an id from a sequence. Meridian makes sequences generate different numbers in each region, so such ids cannot
 * conflict. A default that only uses a sequence does not count: `'user' || nextval(...)` is a placeholder for a name that users
 * choose, and `nextval(...) % 1000` repeats.
 */
const HAS_SEQUENCE_ID = hasColumn(`attidentity <> '' or typcategory = 'N'
        and generator ~ '^[(]?nextval[(]''([^'']|'''')+''::regclass[)]([)]::(smallint|integer|bigint|numeric))?$'`)

/** The index is a primary key whose default generates a UUID. Any other UUID may come from a client or another system, and repeat. */
const HAS_GENERATED_UUID = `i.indisprimary and ${hasColumn(`atttypid = 'uuid'::regtype and generator ~ '(random_uuid|uuid\\w*v[147]\\w*)[(][)]$'`)}`

/**
 * The columns `equal` refer to one row of a tenant, so rows that conflict have the same tenant. For that, the foreign key `f`
 * must map them to all columns of a unique index `u` of the parent table, and the parent row must be sure to have a tenant.
 */
const HAS_ONE_PARENT = `exists (select from pg_constraint f join listed parent on parent.relation = confrelid
        join pg_attribute tenant on tenant.attrelid = confrelid and tenant.attname = parent.tenant_column
        join pg_index u on u.indrelid = confrelid and u.indisunique and u.indpred is null
      where conrelid = t.relation and (tenant.attnotnull or tenant.attnum = any(confkey)) and ${keyOf('u')} <@ array(
        select theirs from unnest(conkey, confkey) pair (ours, theirs) join pg_attribute a on a.attrelid = f.conrelid and a.attnum = ours
        where a.attname = any(equal)))`

/** REINDEX CONCURRENTLY keeps its second index invalid, also if it fails. pg_repack names its own `index_` and a number. */
const isTemporary = (index: string, name: string): string => `(not ${index}.indisvalid or ${name} ~ '^index_[0-9]+$')`

/** SQL for all that decides which rows conflict in an index: its keys, operator classes, collations, NULL rule and predicate. */
const conflictsOf = (
  index: string,
): string => `(${keyOf(index)}, ${index}.indclass, ${index}.indcollation, ${index}.indnullsnotdistinct,
        pg_get_expr(${index}.indexprs, ${index}.indrelid), pg_get_expr(${index}.indpred, ${index}.indrelid))`

/**
 * The index `i` is temporary, and another one (`o`) refuses the same rows. Among temporary indexes, the one with the lowest name
 * is no twin. Two lasting indexes are both claimed. So when one replaces the other, the old one protects the values until the
 * existing values of the new one have been claimed.
 */
const IS_TWIN = `${isTemporary('i', 'x.relname')} and exists (select from pg_index o join pg_class ox on ox.oid = o.indexrelid
      where o.indrelid = i.indrelid and o.indisunique and o.indisready and (${isTemporary('o', 'ox.relname')}, ox.relname) < (true, x.relname)
        and ${conflictsOf('o')} is not distinct from ${conflictsOf('i')})`

/**
 * A query for the unique indexes and exclusion constraints of the tenant tables. The index of a partitioned table stands for
 * those of its partitions. `skipped` is a {@link SkipCause}, or NULL if rows of different tenants can conflict.
 *
 * @param listed a query for the tables, with the columns `relation` and `tenant_column`
 */
export const uniqueIndexesSql = (listed: string): string => `
  with listed as materialized (${listed})
  select ${claimName('x.relnamespace::regnamespace', 'x.relname')} as name, t.relation, t.tenant_column,
    i.indexrelid, case
    when t.tenant_column = any(equal) then 'tenant'
    when not i.indisready then 'unbuilt'
    when ${IS_TWIN} then 'twin'
    when pg_get_expr(i.indpred, i.indrelid) = format('(%I IS NULL)', t.tenant_column) then 'global'
    when ${HAS_SEQUENCE_ID} then 'sequence'
    when ${HAS_GENERATED_UUID} then 'uuid'
    when ${HAS_ONE_PARENT} then 'parent'
    when i.indisexclusion then 'exclusion' end as skipped
  from pg_index i join listed t on t.relation = coalesce(pg_partition_root(i.indrelid), i.indrelid) join pg_class x on x.oid = i.indexrelid,
    lateral (select ${EQUAL_COLUMNS} as equal offset 0) facts
  where (i.indisunique or i.indisexclusion) and not x.relispartition and t.tenant_column <> ''`

/**
 * SQL for a text that is the same exactly for the values of `part` that the operator class `p` takes as equal. NULL if none
 * is known. PostgreSQL's own hash functions would not do: those of enums differ between databases, and that of bigint has 32 bits.
 */
const CANONICAL = `case
          when exists (select from pg_collation where oid = i.indcollation[k] and not collisdeterministic) then null
          when opcname in ('citext_ops', 'citext_pattern_ops') then format('lower(%s::text collate "default")', part)
          when opcnamespace <> 'pg_catalog'::regnamespace then null
          when opcintype = 'numeric'::regtype then format('trim_scale(%s::numeric)::text', part)
          -- The digest of the labels changes this SQL when a label is renamed, so that the claims are rebuilt.
          when opcintype = 'anyenum'::regtype then part || '::text /* ' || (select sum(hashtext(concat(e.oid, enumlabel)))
            from pg_attribute join pg_enum e on enumtypid = atttypid where attrelid = i.indexrelid and attnum = k + 1) || ' */'
          when opcintype = any('{text,bpchar,int2,int4,int8,bool,uuid,bytea,date,time,timestamp,timestamptz,inet,macaddr}'::regtype[])
            then format('%s::%s::text', part, format_type(opcintype, -1)) end`

/**
 * A query for the unique indexes in which rows of different tenants can conflict. `value_sql` is an expression for the text of
 * a row's value, `holders_sql` selects the tenants that have the same value as the row $1, and `obstacle` says why the index
 * cannot be claimed.
 *
 * The subquery `keys` builds lists with one item for each key column `k`: `parts` has its expression with its collation, `names`
 * an alias such as `v0`, `texts` its canonical text, and `matches` its comparison between a row of the table (`a`) and the row $1
 * (`b`). For `UNIQUE (slug)`, `value_sql` is in effect `case when slug is not null then array[slug::text]::text end`.
 *
 * @param listed as for {@link uniqueIndexesSql}
 */
export const spanningIndexesSql = (listed: string): string => `
  with classified as materialized (${uniqueIndexesSql(listed)})
  select t.name, t.relation, i.indexrelid::regclass as index, pg_get_indexdef(i.indexrelid) as definition,
    format('case when %s then case when %L or num_nulls(%s) = 0 then array[%s]::text end end', predicate, i.indnullsnotdistinct, parts, texts) as value_sql,
    format('select a.tenant from (select %I, %s from %s where %s) a (tenant, %s), (select %2$s from (select ($1).*) %6$I) b (%5$s) where %7$s',
      t.tenant_column, parts, t.relation, predicate, names, c.relname, matches) as holders_sql,
    case when i.indrelid <> t.relation then 'it is an index of a single partition'
      when not is_hashable then 'its type, operator class or collation cannot be hashed' end as obstacle
  from classified t join pg_index i using (indexrelid) join pg_class c on c.oid = i.indrelid,
    lateral (select coalesce(pg_get_expr(i.indpred, c.oid), 'true') as predicate offset 0) facts,
    lateral (select string_agg(part, ', ' order by k) as parts, string_agg('v' || k, ', ' order by k) as names,
        string_agg(canonical || ' collate "C"', ', ' order by k) as texts, every(canonical is not null) as is_hashable,
        string_agg(format('(a.v%1$s operator(%2$s.=) b.v%1$s or %3$L and a.v%1$s is null and b.v%1$s is null)',
          k, opcnamespace::regnamespace, i.indnullsnotdistinct), ' and ' order by k) as matches
      from generate_series(0, i.indnkeyatts - 1) k join pg_opclass p on p.oid = i.indclass[k],
        format('((%s)%s)', pg_get_indexdef(i.indexrelid, k + 1, false), ' collate ' || nullif(i.indcollation[k], 0)::regcollation::text) part,
        lateral (select ${CANONICAL} as canonical) form) keys
  where skipped is null`
