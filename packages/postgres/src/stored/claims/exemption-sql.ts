import { claimName, isUuidKey, keyOf, SAME_TEXT } from './unique-index-sql.ts'

// Keeps a unique index exempt from claims when it is renamed or replaced. A claim is a row with the hash of a unique value,
// which every region stores so that no other tenant can take the value. Example: the operator exempts `patients_phone_key`, so
// that no hash of a phone number leaves its region. A migration then builds `patients_phone_new` beside it, and drops the old
// index. If only the name were exempt, every region would receive all these hashes.
//
// So a database with exemptions records the indexes that it has seen. A new index on the same table and key columns as a recorded
// one inherits its state, and its name is added to `claim_settings.exempt`. Regions that join later copy those names.
//
// A keyspace (one application's databases in all regions) may also exempt its primary keys of type uuid by default. If the
// operator includes such a key, so that it is claimed nevertheless, the index that replaces it inherits that choice too.

/**
 * SQL for the text of a parsed expression, without its positions in the source. It has the numbers of its columns in place of
 * their names, so a rename does not change it.
 */
const treeOf = (expression: string): string => `regexp_replace(${expression}::text, ' :location -?[0-9]+', '', 'g')`

/**
 * The tables and functions that pass an exemption on. The script is idempotent. A successor is a new index on the same table
 * and key columns as one in `meridian.known_index`.
 *
 * - `index_keys` describes the indexes that need claims (`spanning_indexes`): those in which rows of different tenants can
 *   conflict.
 * - `with_successors` finds the recorded index that fits each present one best: its own record, else one with the same WHERE
 *   clause, else any with the same keys, preferring one of `names`. The present index is added if that one is among `names`.
 * - `exempt_names` only reads, and includes successors that are not recorded yet.
 * - `follow_exemptions` records them. Its `forgotten` deletes the records of dropped indexes, but keeps that of an exempt or
 *   included one until it has a successor. It runs at each refresh of the list of claimed indexes, which the agent (the process
 *   that manages the database) and migrations do after a change of the schema.
 */
export const EXEMPTION_SQL = `
-- Has a row if primary keys of type uuid are exempt, except those that are included. Keyspaces that had claims in 0.7.0 have none.
create table if not exists meridian.uuid_key_rule (single boolean primary key default true check (single), included text[] not null);
-- The rows of meridian.index_keys at the last refresh, and those of exempt or included indexes that were dropped without a successor.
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

-- These names, and those of the indexes that have succeeded one of them since the last refresh. Among several indexes on the
-- same columns, the one with the same WHERE clause is the predecessor, and otherwise one of these.
create or replace function meridian.with_successors(names text[]) returns text[] language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if (names <> '{}') is not true then return '{}'; end if;
  return names || array(select p.name from meridian.index_keys() p where p.name <> all(names) and (
    select k.name = any(names) from meridian.known_index k where k.keys && p.keys
    order by k.name = p.name desc, k.predicate = p.predicate desc, 1 desc limit 1) order by 1);
end $$;

-- The names of the indexes that are exempt by the operator's choice, or by default.
create or replace function meridian.exempt_names() returns text[] language plpgsql stable ${SAME_TEXT} as $$
begin
  return meridian.with_successors((select exempt from meridian.claim_settings)) || array(
    select ${claimName('x.relnamespace::regnamespace', 'x.relname')}
    from meridian.uuid_key_rule, meridian.listed_table join pg_index i on i.indrelid = relation join pg_class x on x.oid = i.indexrelid
    where ${isUuidKey('i')} except select unnest(meridian.with_successors(included)) from meridian.uuid_key_rule);
end $$;

-- Stores the inherited exemptions and inclusions, and records the present indexes.
create or replace function meridian.follow_exemptions() returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if not exists (select from meridian.claim_settings where exempt <> '{}' union all select from meridian.uuid_key_rule where included <> '{}') then
    delete from meridian.known_index;
    return;
  end if;
  -- This is one statement, so that no index is recorded without what it has inherited.
  with present as materialized (select * from meridian.index_keys()),
    wanted as materialized (select meridian.with_successors((select exempt from meridian.claim_settings)) as exemptions,
      meridian.with_successors((select included from meridian.uuid_key_rule)) as inclusions),
    exempted as (update meridian.claim_settings set exempt = exemptions from wanted where exempt <> exemptions),
    kept_included as (update meridian.uuid_key_rule set included = inclusions from wanted where included <> inclusions),
    forgotten as (delete from meridian.known_index k using (select exemptions || inclusions from wanted) chosen (names)
      where k.name not in (select name from present) and (k.name <> all(names)
        or exists (select from present p where p.keys && k.keys and (p.predicate = k.predicate or p.name = any(names)))))
  insert into meridian.known_index table present except table meridian.known_index
    on conflict (name) do update set (keys, predicate) = (excluded.keys, excluded.predicate);
end $$;
select meridian.follow_exemptions();
`
