import { LOCK_TIMEOUT } from '../table-locks.ts'

// Rows move between regions, so no two databases may generate the same id. This SQL finds the application's sequences,
// records which values each may generate here, and reports their last values to the other regions, so that a tenant's next
// owner continues past them. The agent, the process that manages the database, runs it. Reports travel as replicated
// inserts into `meridian.signal`, like the numbered heartbeats (marks).

/** A query for the columns that sequences fill: by a default, as an identity, or by the default of a domain. */
export const SEQUENCE_FEEDS = `
  select refobjid as sequence, adrelid as relation, adnum as number from pg_attrdef f
    join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid and refclassid = 'pg_class'::regclass
  union all select objid, refobjid, refobjsubid from pg_sequence
    join pg_depend on classid = 'pg_class'::regclass and objid = seqrelid and refclassid = classid and deptype = 'i'
  union all select refobjid, attrelid, attnum from pg_depend
    join pg_attribute on atttypid = objid and attrelid in (select relation from meridian.listed_table)
    where classid = 'pg_type'::regclass and refclassid = 'pg_class'::regclass and refobjid in (select seqrelid from pg_sequence)`

/**
 * A query for the sequences whose values may reach another region. The catalog does not show who calls `nextval`, so these are
 * all sequences of the application, except those that belong to an extension or to a table that stays in its region.
 *
 * @param listed a query for the OIDs of the tenant, global and shared tables
 */
export const nonLocalSequencesSql = (listed: string): string => `
  select s.seqrelid from pg_sequence s
  where (select relpersistence <> 't' and relnamespace is distinct from to_regnamespace('meridian') from pg_class where oid = s.seqrelid)
    and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = s.seqrelid and (deptype = 'e'
      or refclassid = classid and deptype in ('a', 'i') and coalesce(pg_partition_root(refobjid)::oid, refobjid) not in (${listed})) offset 0)`

/** A query for the sequences that the agent watches. Each has a row for each listed column that it fills, or one row of NULLs. */
export const WATCHED_SEQUENCES = `
  select sequence, relation, number, tenant_column
  from (${SEQUENCE_FEEDS}) feeds join meridian.listed_table using (relation)
    full join (${nonLocalSequencesSql('select relation::oid from meridian.listed_table')}) non_local (sequence) using (sequence)`

/** As {@link WATCHED_SEQUENCES}, and also with a row for each column whose foreign key refers to a column that a sequence fills. */
export const SEQUENCE_HOLDERS = `
  with watched as materialized (${WATCHED_SEQUENCES}) table watched
  union select sequence, conrelid, conkey[array_position(confkey, number::int2)], referring.tenant_column
  from watched join pg_constraint on contype = 'f' and confrelid = relation and number::int2 = any(confkey)
    join meridian.listed_table referring on referring.relation = conrelid
  where watched.tenant_column is not null`

/** A condition on `pg_sequence`: the connected role can read the sequence's value. */
export const IS_READABLE = `has_sequence_privilege(seqrelid, 'select')
      and has_schema_privilege((select relnamespace from pg_class where oid = seqrelid), 'usage')`

/** An SQL aggregate for the highest value that all columns of a group can hold, or NULL. It reads `pg_attribute` and `pg_type`. */
export const COLUMNS_MAX = `min(case coalesce(nullif(typbasetype, 0), atttypid)
  when 'int2'::regtype then ${2 ** 15 - 1} when 'int4'::regtype then ${2 ** 31 - 1} end)`

/** Each database generates every 16th value of a sequence, from an offset of its own. */
export const SEQUENCE_STEP = 16n

/** The tables and functions with which a database tracks its own sequences and those of its peers. The script is idempotent. */
export const SEQUENCE_SQL = `
-- The allocation of each sequence. It generates values with this remainder modulo step, and must not go back before reached.
-- Up to strayed, it may have generated values that belong to other databases.
create table if not exists meridian.course (
  sequence regclass primary key,
  step bigint not null,
  remainder bigint not null,
  reached numeric not null,
  strayed numeric
) with (fillfactor = 30);

-- The last value of each sequence at another owner, by the name of the sequence. That owner read the values after its mark n.
create table if not exists meridian.drawn (source text primary key, n bigint not null, freezes integer not null, ids jsonb not null)
  with (fillfactor = 10);

-- The sequences whose ids must rise across a move. The sequence of a tenant column is excluded, because it chooses the range of
-- a new tenant.
create or replace function meridian.id_sequences() returns table (sequence regclass, name text, step bigint, cache bigint, top bigint)
  language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
#variable_conflict use_column
begin
  return query select seqrelid::regclass, seqrelid::regclass::text, seqincrement, seqcache, least(seqmax, ${COLUMNS_MAX})
    from (${WATCHED_SEQUENCES}) watched join pg_sequence on seqrelid = sequence
      left join pg_attribute on (attrelid, attnum) = (relation, number) left join pg_type y on y.oid = atttypid
    where (tenant_column is not null or relation is null) and seqincrement > 0 and seqincrement % ${SEQUENCE_STEP} = 0 and not seqcycle
      and ${IS_READABLE}
    group by seqrelid, seqincrement, seqcache, seqmax having bool_or(attname = tenant_column) is not true;
end $$;

-- Reports the last values of the sequences to all subscribers. The lock on the mark makes the reports commit in the order in
-- which they were read. Without a report, a new owner scans its tables.
create or replace function meridian.tell_ids() returns void language plpgsql set lock_timeout = '${LOCK_TIMEOUT}' as $$
declare
  news jsonb;
  ids jsonb;
  sent tid;
begin
  select jsonb_build_object('n', n, 'freezes', freezes) into news from meridian.mark where shard = '' and term = '' for update;
  select jsonb_object_agg(name, meridian.next_of(sequence) - step) into ids from meridian.id_sequences();
  if news is null or ids is null then return; end if;
  insert into meridian.signal select '{}', news || jsonb_build_object('ids', ids) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
exception when lock_not_available or undefined_table then null;
end $$;

-- Stores a report of tell_ids. Triggers fire in the order of their names, so this one fires before at_signal discards the row.
create or replace function meridian.at_ids() returns trigger language plpgsql as $$
begin
  insert into meridian.drawn select document ->> 'source', (new.news ->> 'n')::bigint, (new.news ->> 'freezes')::integer, new.news -> 'ids'
    from meridian.stream where name = meridian.own_stream() and document ->> 'kind' = 'steady' and new.news -> 'ids' <> 'null'
    on conflict (source) do update set (n, freezes, ids) = (excluded.n, excluded.freezes, excluded.ids);
  return null;
end $$;
create or replace trigger at_ids before insert on meridian.signal for each row when (new.news ? 'ids') execute function meridian.at_ids();
alter table meridian.signal enable replica trigger at_ids;
`
