import { NO_TENANT } from '../../db/keys.ts'
import { raiseSql } from '../refusals.ts'
import { HAS_GATE, RUNS_IN_EVERY_DATABASE } from '../setting-values.ts'
import { BY_INDEX } from '../sql/copy-sql.ts'
import { refuseSql } from '../uncatchable.ts'
import { hasPeriodSql, keyJsonSql } from './key-sql.ts'

// Keeps foreign keys to global rows valid across regions. Global rows belong to no tenant, and only the home region writes
// them. Example: the home deletes a user, but may not delete that user's orders in a tenant that another region owns. So
// its own cascade skips those orders, and it leaves a tombstone: a replicated row with the deleted key, from which the
// other region runs the cascade later. In the SQL, `graves` is a JSON array of tombstones.
//
// A cascade that fails later could no longer undo the delete. So the deleting transaction tries these cascades before it commits.
// A burial is the row whose deferred trigger does that. The agent is the process that manages the database, and its role owns
// these functions.

/** The triggers run as the agent's role. A key must have the same JSON whatever the session has set. */
const AS_AGENT = `security definer set search_path = pg_catalog, pg_temp set timezone = 'UTC' set intervalstyle = postgres
  set extra_float_digits = 3 set bytea_output = hex set quote_all_identifiers = off set row_security = off set jit = off
  set datestyle = 'ISO, MDY' set lc_monetary = 'C' set plan_cache_mode = force_generic_plan`

/**
 * SQL: the trigger must do nothing, because the statement runs in every database, or Meridian does not manage the table.
 * Anybody can put these triggers on a table of their own, and must not get the agent's privileges by that.
 */
const IS_EXEMPT = `${RUNS_IN_EVERY_DATABASE}
    or not exists (select from meridian.listed_table where relation = coalesce(pg_partition_root(tg_relid), tg_relid))`

/**
 * The foreign keys `c` to the table or partition `part`, from tables other than global ones. They are found by their triggers,
 * because a foreign key without triggers is not enforced.
 */
const REFERRING = `pg_trigger join pg_constraint c on c.oid = tgconstraint
      and tgrelid = any(array(select pg_partition_ancestors(part)::oid) || part::oid) and confrelid = tgrelid and conparentid = 0
      and not exists (select from meridian.listed_table t
                      where t.relation = coalesce(pg_partition_root(conrelid), conrelid) and tenant_column = '${NO_TENANT}')`
/** Function options that make the queries of the catalog use index lookups. */
const FROM_CATALOG = `language plpgsql stable ${BY_INDEX} set enable_hashjoin = off set enable_mergejoin = off`

/**
 * What the home does when a global row is deleted. It leaves a tombstone for each key that a foreign key can refer to.
 * Tombstones are global rows themselves, so they travel, move and are lost together with the delete. The triggers fire in this order:
 *
 * 1. `begin_cascade`, just before PostgreSQL's foreign key actions, inserts the tombstones. It sets `meridian.rows`, which makes
 *    another trigger (`skip-sql.ts`) skip the rows of tenants that other regions own.
 * 2. `end_cascade`, just after these actions, restores the setting, and inserts a burial.
 * 3. `at_burial`, at the commit, asks the other owners whether their cascades would fail. It also tries the cascades on the rows
 *    that this database has, without changing any. A failure of either aborts the delete.
 *
 * ON DELETE SET DEFAULT needs more. After that action, PostgreSQL fails if a row still refers to the deleted key, as the skipped
 * rows do, unless the key exists again. So step 1 inserts the deleted row again, as a stand-in, and step 2 removes it.
 *
 * `guard_keys` is a separate trigger for INSERT and UPDATE. It refuses to change or reuse a key that other regions may refer to.
 * Both are allowed if this database owns every tenant. `holds_all` tests that, and keeps the tenants here until the commit.
 *
 * During the actions, `meridian.rows` is `cascade DEPTH STAND_IN FORMER_VALUE`, which `end_cascade` parses into `said`. The
 * trigger depth tells it whether the value is from its own `begin_cascade`. STAND_IN is the ctid of the stand-in, or `-` if there
 * is none. The SQL also uses these names:
 *
 * - `mark_cascade` notes which tenants the actions write, so that the statistics of writes to both global rows and tenants omit
 *   them.
 * - `guard_period` refuses to remove or shorten the period of a key with WITHOUT OVERLAPS, if this database lacks tenants that
 *   can refer to it.
 * - `HAS_GATE`: the transaction has written under a lease, the time-limited right to write. `check_gates` fails if that has
 *   ended.
 * - `references_to` returns fragments of SQL that find the rows which refer to a key. The actions c, n and d are CASCADE, SET
 *   NULL and SET DEFAULT.
 * - MD010 undoes a trial insert. Under REPEATABLE READ, the snapshot can hide a new tombstone from a SELECT, but inserting the
 *   same one then fails with 40001. If the insert succeeds, there is none, and raising and catching MD010 takes it back.
 */
export const TOMBSTONE_SQL = `
create table if not exists meridian.tombstone (relation text collate "C", key jsonb, primary key (relation, key));
-- The tombstones of a running transaction. No row is ever committed.
create table if not exists meridian.burial (graves jsonb not null);

-- A query for the image of the row $1: its columns that others can refer to, as JSON. Other columns may have no such form.
create or replace function meridian.image_query(part regclass) returns text ${FROM_CATALOG} as $$
begin
  return (select concat('select jsonb_build_object(', string_agg(format('%L, %s', attname, ${keyJsonSql('atttypid', `format('($1).%I', attname)`)}), ', '), ')')
    from (select distinct attname, atttypid from ${REFERRING} join pg_attribute on attrelid = confrelid and attnum = any(confkey)) referred);
end $$;

-- The keys that foreign keys can refer to, in a result of image_query. The action is confdeltype, or p for a key with a
-- period.
create or replace function meridian.referable_keys(part regclass, image jsonb) returns table (relation text, key jsonb, action "char")
  ${FROM_CATALOG} as $$
begin
  return query select confrelid::regclass::text, k.key, case when ${hasPeriodSql('c')} then 'p' else confdeltype end
    from ${REFERRING},
      lateral (select jsonb_object_agg(attname, image -> attname) as key from pg_attribute where attrelid = confrelid and attnum = any(confkey)) k
    where not exists (select from jsonb_each(k.key) where value = 'null');
end $$;

-- Runs a statement on the row $1 without firing ordinary triggers, and returns the ctid of the row.
create or replace function meridian.unseen(statement text, image anyelement) returns text language plpgsql as $$
declare
  place text;
begin
  set local session_replication_role = replica;
  execute statement || ' returning ctid' into strict place using image;
  set local session_replication_role = origin;
  return place;
end $$;

-- Fires right before the foreign key actions, and writes the tombstones. Until end_cascade, the actions skip the rows of
-- other regions.
create or replace function meridian.begin_cascade() returns trigger language plpgsql ${AS_AGENT} as $$
declare
  image jsonb;
  graves jsonb;
  sets_default boolean;
  has_period boolean;
  stand_in text := '-';
begin
  if ${IS_EXEMPT} then return null; end if;
  execute meridian.image_query(tg_relid) into image using old;
  select jsonb_agg(distinct jsonb_build_object('relation', relation, 'key', key)), bool_or(action = 'd'), bool_or(action = 'p')
    into graves, sets_default, has_period from meridian.referable_keys(tg_relid, image);
  if graves is null then return null; end if;
  if has_period then perform meridian.guard_period(tg_relid, old, old, true); end if;
  if not exists (select from meridian.listed_table where relation = 'meridian.tombstone'::regclass) then
    ${refuseSql('55000', `'meridian: this database had no global rows when it was installed'`)},
      hint = 'Run meridian postgres install again.';
  end if;
  insert into meridian.tombstone select * from jsonb_populate_recordset(null::meridian.tombstone, graves) on conflict do nothing;
  -- After SET DEFAULT, PostgreSQL wants no referring row left, unless the key exists again. try_cascade checks in its place.
  if sets_default then
    stand_in := meridian.unseen(format('insert into %s (%s) overriding system value select %2$s from (select ($1).*) r', tg_relid::regclass,
      (select string_agg(quote_ident(attname), ', ') from pg_attribute where attrelid = tg_relid and attnum > 0 and not attisdropped and attgenerated = '')), old);
  end if;
  perform meridian.mark_cascade(true);
  perform set_config('meridian.rows', concat('cascade ', pg_trigger_depth(), ' ', stand_in, ' ', current_setting('meridian.rows', true)), true);
  return null;
end $$;

-- Fires right after the foreign key actions. Ends the skipping, and schedules at_burial for the commit.
create or replace function meridian.end_cascade() returns trigger language plpgsql ${AS_AGENT} as $$
declare
  said text[] := regexp_match(current_setting('meridian.rows', true), '^cascade ([0-9]+) ([^ ]+) (.*)$');
  image jsonb;
begin
  if said[1] is distinct from pg_trigger_depth()::text or ${IS_EXEMPT} then return null; end if;
  perform meridian.mark_cascade(false), set_config('meridian.rows', said[3], true);
  if said[2] <> '-' then
    perform meridian.unseen(format('delete from only %s s where ctid = %L and s.* *= $1', tg_relid::regclass, said[2]), old);
  end if;
  execute meridian.image_query(tg_relid) into image using old;
  -- After SET CONSTRAINTS ALL IMMEDIATE, each deleted row would ask the other regions by itself.
  set constraints meridian.at_burial deferred;
  insert into meridian.burial select jsonb_agg(distinct jsonb_build_object('relation', relation, 'key', key))
    from meridian.referable_keys(tg_relid, image);
  return null;
end $$;

-- Fires at the commit, and tries the cascades of all tombstones of the transaction at once. If one would fail, so does the
-- commit.
create or replace function meridian.at_burial() returns trigger language plpgsql ${AS_AGENT} as $$
declare
  all_graves jsonb;
begin
  if not exists (select from meridian.burial where ctid = new.ctid) then return null; end if;
  with taken as (delete from meridian.burial returning graves)
  select jsonb_agg(grave) into all_graves from taken, jsonb_array_elements(graves) grave;
  perform meridian.check_at_owners(all_graves);
  perform meridian.try_cascade(all_graves);
  -- The trial may have taken long, so check the write lease again.
  if ${HAS_GATE} then perform meridian.check_gates(); end if;
  return null;
end $$;
do $$ begin
  if not exists (select from pg_trigger where tgrelid = 'meridian.burial'::regclass) then
    create constraint trigger at_burial after insert on meridian.burial initially deferred for each row execute function meridian.at_burial();
  end if;
end $$;

-- Whether rows of this database still wait for the cascade of a key, although a row may have that key again.
create or replace function meridian.awaits_cascade(relation text, key jsonb) returns boolean language plpgsql as $$
declare
  r record;
  is_waiting boolean;
begin
  for r in select * from meridian.references_to(jsonb_build_array(jsonb_build_object('relation', relation, 'key', key))) where action in ('c', 'n', 'd') loop
    execute format('select exists (select from %s c, %s where %s)', r.child, r.source, r.refers) into is_waiting using r.keys;
    if is_waiting then return true; end if;
  end loop;
  return false;
end $$;

-- Refuses to change a referable key, or to reuse a deleted one, unless this database owns every tenant. No other region
-- would follow a changed key, and rows that wait for their cascade would come to refer to a reused one.
create or replace function meridian.guard_keys() returns trigger language plpgsql ${AS_AGENT} as $$
declare
  has_old_snapshot boolean := current_setting('transaction_isolation') in ('repeatable read', 'serializable');
  query text;
  old_image jsonb := '{}';
  new_image jsonb;
  r record;
begin
  if ${IS_EXEMPT} then return new; end if;
  if tg_op = 'INSERT' and not has_old_snapshot and not exists (select from meridian.tombstone) then return new; end if;
  query := meridian.image_query(tg_relid);
  execute query into new_image using new;
  if tg_op = 'UPDATE' then execute query into old_image using old; end if;
  if old_image = new_image then return new; end if;
  for r in select * from meridian.referable_keys(tg_relid, old_image) except select * from meridian.referable_keys(tg_relid, new_image) loop
    if r.action <> 'p' then
      continue when meridian.holds_all(tg_relid);
      ${raiseSql('global-key-change', { table: 'quote_ident(tg_table_name)' })}, schema = tg_table_schema, table = tg_table_name;
    end if;
    perform meridian.guard_period(tg_relid, old, new, false);
    -- PostgreSQL checks that the rows of this database stay covered. The tombstone makes the other databases check theirs.
    insert into meridian.tombstone values (r.relation, r.key) on conflict do nothing;
  end loop;
  if tg_when = 'BEFORE' then return new; end if;
  for r in select relation, key from meridian.referable_keys(tg_relid, new_image) where action <> 'p'
      except select relation, key from meridian.referable_keys(tg_relid, old_image) loop
    if exists (select from meridian.tombstone where relation = r.relation and key = r.key) then
      if meridian.holds_all(tg_relid) and not meridian.awaits_cascade(r.relation, r.key) then
        delete from meridian.tombstone where relation = r.relation and key = r.key;
        continue;
      end if;
      ${refuseSql('55000', `format('meridian: a row of %s with this key was deleted, and its cascade has not ended in all regions', r.relation)`)}, schema = tg_table_schema, table = tg_table_name,
        hint = 'Use another key, or try again later. If it lasts, see meridian status.';
    end if;
    -- A tombstone that the snapshot hides fails this with 40001.
    continue when not has_old_snapshot;
    begin
      insert into meridian.tombstone values (r.relation, r.key) on conflict do nothing;
      raise sqlstate 'MD010';
    exception when sqlstate 'MD010' then null;
    end;
  end loop;
  return null;
end $$;
`

/**
 * Fails if the table or a key column of a tombstone was renamed. Tombstones store these names, so the cascade would be
 * lost. The statement needs the search path `pg_catalog`.
 */
export const ASSERT_TOMBSTONES = `do $$
declare
  lost text := (select relation from meridian.tombstone, jsonb_object_keys(key) name where not exists (
    select from pg_attribute where attrelid = to_regclass(relation) and attname = name and not attisdropped) limit 1);
begin
  if lost is null then return; end if;
  raise exception using errcode = '55000', message = format(
    'meridian: the delete of a row of %s has not reached all regions, so that table and its key must keep their names. Try again in some seconds', lost);
end $$`
