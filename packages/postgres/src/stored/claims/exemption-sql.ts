import { keyOf, SAME_TEXT } from './unique-index-sql.ts'

// Keeps the values of an exempt index from becoming claims when the index is renamed or replaced. Example: the operator exempts
// `patients_phone_key`, so that no hash of a phone number leaves its region. A migration then builds `patients_phone_new` beside
// it, and drops the old index. If only the name were exempt, every region would receive all these hashes.
//
// So a database with exemptions records the indexes that it has seen. A new index on the same table and key columns as a recorded
// one inherits its state, and its name is added to `claim_settings.exempt`. Regions that join later copy those names.

/** The text of a parsed expression, which has the numbers of its columns in place of their names. */
const treeOf = (expression: string): string => `regexp_replace(${expression}::text, ' :location -?[0-9]+', '', 'g')`

/** The script is idempotent. */
export const EXEMPTION_SQL = `
-- The rows of meridian.index_keys at the last refresh, and those of exempt indexes that were dropped without a successor.
create table if not exists meridian.known_index (name text collate "C" primary key, keys text[] not null, predicate text not null);

-- "keys" identifies the table and the key columns of an index twice: by names, which outlast a restore, and by numbers, which
-- outlast a renaming. The numbers mean nothing in another system.
create or replace function meridian.index_keys() returns table (name text, keys text[], predicate text) language plpgsql stable ${SAME_TEXT} as $$
begin
  return query select s.name, array[
      concat(s.relation, array(select pg_get_indexdef(i.indexrelid, k, false) collate "C" from generate_series(1, i.indnkeyatts) k order by 1)),
      concat_ws(' ', system_identifier, i.indrelid, array(select unnest(${keyOf('i')}) order by 1), ${treeOf('i.indexprs')})],
    concat(${treeOf('i.indpred')})
  from meridian.spanning_indexes() s join pg_index i on i.indexrelid = s.index, pg_control_system();
end $$;

-- The names of the exempt indexes, including those that have inherited an exemption since the last refresh. Among several
-- indexes on the same columns, the one with the same WHERE clause is the predecessor, and otherwise an exempt one.
create or replace function meridian.exempt_names() returns text[] language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  names text[] := (select exempt from meridian.claim_settings);
begin
  if (names <> '{}') is not true then return '{}'; end if;
  return names || array(select p.name from meridian.index_keys() p where p.name <> all(names) and (
    select k.name = any(names) from meridian.known_index k where k.keys && p.keys
    order by k.name = p.name desc, k.predicate = p.predicate desc, 1 desc limit 1) order by 1);
end $$;

-- Stores the inherited exemptions, and records the present indexes.
create or replace function meridian.follow_exemptions() returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if not exists (select from meridian.claim_settings where exempt <> '{}') then
    delete from meridian.known_index;
    return;
  end if;
  -- This is one statement, so that no index is recorded without its inherited exemption.
  with present as materialized (select * from meridian.index_keys()), wanted as materialized (select meridian.exempt_names() as names),
    inherited as (update meridian.claim_settings set exempt = names from wanted where exempt <> names),
    forgotten as (delete from meridian.known_index k using wanted where k.name not in (select name from present) and (k.name <> all(names)
      or exists (select from present p where p.keys && k.keys and (p.predicate = k.predicate or p.name = any(names)))))
  insert into meridian.known_index table present except table meridian.known_index
    on conflict (name) do update set (keys, predicate) = (excluded.keys, excluded.predicate);
end $$;
select meridian.follow_exemptions();
`
