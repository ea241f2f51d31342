import { SEQUENCE_FEEDS } from '../sql/sequence-sql.ts'

// Finds the unique indexes that two regions could violate together, such as `UNIQUE (slug)` on a tenant table, and generates
// the SQL with which their values are claimed. `claim-sql.ts` explains claims.

/** The name sorts before the triggers of foreign keys, so a duplicate is reported first, as by the index itself. */
export const CLAIM_TRIGGER = 'Meridian_claim'

/** Function options under which values and definitions have the same text in every session and database. */
export const SAME_TEXT = `set search_path = pg_catalog, pg_temp set timezone = 'UTC' set datestyle = 'ISO, MDY' set intervalstyle = postgres
  set bytea_output = hex set extra_float_digits = 3 set quote_all_identifiers = off set standard_conforming_strings = on set jit = off`

const keyOf = (index: string): string => `(${index}.indkey::int2[])[0:${index}.indnkeyatts - 1]`

/** The plain columns that are equal, and not NULL, in two rows that conflict in the index `i`. */
const EQUAL_COLUMNS = `array(select attname from pg_attribute where attrelid = i.indrelid and attnum = any(${keyOf('i')})
      and (attnotnull or not i.indnullsnotdistinct or attname = t.tenant_column))`

/** One of the columns `equal` is a generated id, which differs between regions. */
const HAS_GENERATED_ID = `exists (select from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum
      where attrelid = t.relation and attname = any(equal) and ((attrelid, attnum) in (table serials) or i.indisprimary
        and case when atttypid = 'uuid'::regtype then pg_get_expr(adbin, adrelid) ~ '(random_uuid|uuid\\w*v[147]\\w*)[(][)]$' end))`

/** The columns `equal` refer to one row of a tenant, so rows that conflict have the same tenant. */
const HAS_ONE_PARENT = `exists (select from pg_constraint f join meridian.listed_table parent on parent.relation = confrelid
        join pg_attribute tenant on tenant.attrelid = confrelid and tenant.attname = parent.tenant_column
        join pg_index u on u.indrelid = confrelid and u.indisunique and u.indpred is null
      where conrelid = t.relation and (tenant.attnotnull or tenant.attnum = any(confkey)) and ${keyOf('u')} <@ array(
        select theirs from unnest(conkey, confkey) pair (ours, theirs) join pg_attribute a on a.attrelid = f.conrelid and a.attnum = ours
        where a.attname = any(equal)))`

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

/** The tables and functions that say which indexes are claimed. The script is idempotent. */
export const CLAIMED_INDEX_SQL = `
-- Empty until claims are switched on or off. Once they have been on, meridian.claim stays replicated.
create table if not exists meridian.claim_settings (
  single boolean primary key default true check (single),
  is_on boolean not null,
  was_on boolean not null,
  exempt text[] not null,
  -- Set by the agent while this database or the home cannot commit claims together with a tenant's rows. It is the remedy.
  commit_obstacle text
);
-- The rows of meridian.spanning_indexes that are claimed. A row is valid while its index has this definition.
create table if not exists meridian.claimed_index (
  name text collate "C" primary key,
  relation regclass not null,
  index regclass not null,
  definition text not null,
  value_sql text not null,
  holders_sql text not null,
  since xid8 not null default pg_current_xact_id(),
  -- The agent has claimed the values that its tenants had before.
  is_filled boolean not null default false
);

-- The unique indexes in which rows of different tenants can conflict. value_sql is an expression for the text of a row's
-- value, which is NULL if the row cannot conflict. holders_sql selects the tenants of the rows with the same value as the row
-- $1. obstacle says why the index cannot be claimed.
create or replace function meridian.spanning_indexes()
  returns table (name text, relation regclass, index regclass, definition text, value_sql text, holders_sql text, obstacle text)
  language plpgsql stable ${SAME_TEXT} as $$
#variable_conflict use_column
begin
  return query with serials as materialized (select relation, number from (${SEQUENCE_FEEDS}) feeds join pg_sequence on seqrelid = sequence),
  listed as materialized (select t.*, i.indexrelid from pg_index i
    join meridian.listed_table t on t.relation = coalesce(pg_partition_root(i.indrelid), i.indrelid)
    where i.indisunique and i.indisready and not i.indisexclusion and t.tenant_column <> '')
  select regexp_replace(i.indexrelid::regclass::text, '^public[.]', ''), t.relation, i.indexrelid::regclass, pg_get_indexdef(i.indexrelid),
    format('case when %s then case when %L or num_nulls(%s) = 0 then array[%s]::text end end', predicate, i.indnullsnotdistinct, parts, texts),
    format('select a.tenant from (select %I, %s from %s where %s) a (tenant, %s), (select %2$s from (select ($1).*) %6$I) b (%5$s) where %7$s',
      t.tenant_column, parts, t.relation, predicate, names, c.relname, matches),
    case when i.indrelid <> t.relation then 'it is an index of a single partition'
      when not is_hashable then 'its type, operator class or collation cannot be hashed' end
  from listed t join pg_index i using (indexrelid) join pg_class c on c.oid = i.indrelid,
    lateral (select ${EQUAL_COLUMNS} as equal, coalesce(pg_get_expr(i.indpred, c.oid), 'true') as predicate offset 0) facts,
    lateral (select string_agg(part, ', ' order by k) as parts, string_agg('v' || k, ', ' order by k) as names,
        string_agg(canonical || ' collate "C"', ', ' order by k) as texts, every(canonical is not null) as is_hashable,
        string_agg(format('(a.v%1$s operator(%2$s.=) b.v%1$s or %3$L and a.v%1$s is null and b.v%1$s is null)',
          k, opcnamespace::regnamespace, i.indnullsnotdistinct), ' and ' order by k) as matches
      from generate_series(0, i.indnkeyatts - 1) k join pg_opclass p on p.oid = i.indclass[k],
        format('((%s)%s)', pg_get_indexdef(i.indexrelid, k + 1, false), ' collate ' || nullif(i.indcollation[k], 0)::regcollation::text) part,
        lateral (select ${CANONICAL} as canonical) form) keys
  where not exists (select from pg_inherits where inhrelid = i.indexrelid) and t.tenant_column <> all(equal)
    and predicate <> format('(%I IS NULL)', t.tenant_column)
    and not ${HAS_GENERATED_ID}
    and not ${HAS_ONE_PARENT};
end $$;

-- Brings meridian.claimed_index up to date. Returns the statement for each table that still lacks its trigger.
create or replace function meridian.refresh_claimed() returns table (schema name, name name, statement text) language plpgsql ${SAME_TEXT} as $$
#variable_conflict use_column
begin
  if not exists (select from meridian.claim_settings, meridian.installation, meridian.listed_table
      where is_on and complete and relation = 'meridian.claim'::regclass) then
    delete from meridian.claimed_index;
    return;
  end if;
  with wanted as (select name, relation, index, definition, value_sql, holders_sql from meridian.spanning_indexes(), meridian.claim_settings
      where obstacle is null and name <> all(exempt)),
    dropped as (delete from meridian.claimed_index where name not in (select name from wanted))
  insert into meridian.claimed_index table wanted except select name, relation, index, definition, value_sql, holders_sql from meridian.claimed_index
    on conflict (name) do update set (name, relation, index, definition, value_sql, holders_sql, since, is_filled) = row(excluded.*);
  return query select nspname, relname, format('create or replace trigger "${CLAIM_TRIGGER}" after insert or update or delete on %s
      for each row execute function meridian.claim_row()', c.oid::regclass)
    from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid in (select relation from meridian.claimed_index)
      and not exists (select from pg_trigger where tgrelid = c.oid and tgfoid = 'meridian.claim_row'::regproc) order by 1, 2;
end $$;
`

/**
 * SQL that adapts the claims to a migration, inside its transaction.
 *
 * @param changed a query for the OIDs of the tables whose rows the migration may have changed
 */
export const migrateClaimsSql = (changed: string): string => `do $$
declare
  missing text;
begin
  for missing in select statement from meridian.refresh_claimed() loop execute missing; end loop;
  update meridian.claimed_index set since = default, is_filled = false where relation::oid in (${changed});
end $$`
