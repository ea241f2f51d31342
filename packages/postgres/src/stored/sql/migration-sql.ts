import { NOTING } from '../fence/migrating.ts'
import { OUTDATED_PLAN } from './copy-sql.ts'
import { AGENT_WAIT_MS } from './receiver-sql.ts'

// The database objects of the migration login: the endpoint through which a migration tool runs each transaction in the
// databases of all regions. Where needed, application writes are paused meanwhile. Each database then puts a barrier, the
// id of that pause, into its marks: the heartbeat rows that it sends through its streams (the subscriptions of other
// regions). The agent is the process that manages a database.

/** Whether a transaction of the migration login keeps the writes of this database paused. */
export const MIGRATION_PAUSES = `exists (select from meridian.migration where state in ('open', 'prepared') and until_ms is not null)`

/**
 * Whether the agent must stop all writes. Proxies hold new transactions back until `meridian.paused_until`. While an open record
 * has no limit yet, the agent does not follow them, so that a restore point can let running transactions finish.
 */
export const WRITES_PAUSED = `(${MIGRATION_PAUSES} or coalesce(pg_sequence_last_value('meridian.paused_until'), 0) > meridian.now_ms()
  and not exists (select from meridian.migration where state = 'open'))`

/** A condition: the subscription with this name lacks a table that the login has filled in every database. */
export const lacksFilledSql = (stream: string): string => `exists (
  select from meridian.filled_table, pg_catalog.pg_subscription s
  where subname = ${stream} and subdbid = (select oid from pg_catalog.pg_database where datname = current_database())
    and relation in (select relation from meridian.listed_table where tenant_column is not null)
    and relation not in (select srrelid from pg_catalog.pg_subscription_rel where srsubid = s.oid))`

/** What a database keeps for the migration login. The script is idempotent. `record.ts` describes the states. */
export const MIGRATION_SQL = `
create table if not exists meridian.migration (
  single boolean primary key default true check (single),
  id text not null,
  state text not null,
  -- The end of the pause, after which the agent disconnects the login. NULL if writes are not paused.
  until_ms bigint,
  journal json
);
-- The recovery targets of all databases. They were read in the pause of a record that has changed nothing.
create table if not exists meridian.restore_point (name text primary key, document json not null);
-- Holds the last completed schema version, if the login has changed something since that version.
create table if not exists meridian.unrecorded (completed integer primary key);
-- New tables that have their rows in every database, so no stream may copy them.
create table if not exists meridian.filled_table (relation regclass primary key);
-- Each row that a migration has inserted, updated or deleted: the ctids of its old and new version, and a hash of the old
-- one.
create unlogged table if not exists meridian.written (
  xid xid8 not null default pg_current_xact_id(),
  root oid not null,
  part oid not null,
  removed tid,
  added tid,
  hash bigint,
  tenant text
) with (vacuum_truncate = false);

-- Records a written row. "image" is its old version, if there is one. Finding the tenant is the slowest part, so it is
-- optional.
create or replace function meridian.note_row(part oid, removed tid, added tid, image anyelement) returns void language plpgsql as $$
declare
  root oid := coalesce(pg_partition_root(part), part);
  tenant text;
begin
  if current_setting('${NOTING}') = 'tenants' then
    execute coalesce((select format('select ($1).%I::text', attname) from meridian.listed_table
      join pg_catalog.pg_attribute on attrelid = relation and attname = tenant_column where relation = root), 'select null') into tenant using image;
  end if;
  insert into meridian.written (root, part, removed, added, hash, tenant)
    values (root, part, removed, added, case when removed is not null then hashtextextended(image::text collate "C", 0) end, tenant);
end $$;

-- The value that nextval would return, without advancing the sequence.
create or replace function meridian.next_of(sequence regclass) returns numeric language plpgsql as $$
declare
  result numeric;
begin
  execute format('select last_value::numeric + is_called::int * seqincrement from %s, pg_catalog.pg_sequence where seqrelid = $1', sequence)
    into result using sequence;
  return result;
end $$;

-- Keeps the barrier in place during the pause, against a step that the agent had planned before the pause began.
create or replace function meridian.keep_barrier() returns trigger language plpgsql as $$
begin
  if ${MIGRATION_PAUSES} then
    raise exception using errcode = '${OUTDATED_PLAN}', message = 'meridian: a migration keeps the writes paused';
  end if;
  return new;
end $$;
create or replace trigger keep_barrier before update on meridian.mark for each row
  when (old.term = '' and old.barrier is not null and new.barrier is distinct from old.barrier) execute function meridian.keep_barrier();

-- A subscription skips the rows of a table that it does not know. So it passes no barrier until the agent has refreshed it.
create or replace function meridian.await_tables() returns trigger language plpgsql as $$
declare
  begun bigint := meridian.now_ms();
begin
  while ${lacksFilledSql('meridian.own_stream()')} loop
    if meridian.now_ms() >= begun + ${AGENT_WAIT_MS} then
      raise exception 'meridian: the stream waits until the agent of this database has given it the new tables';
    end if;
    perform pg_sleep(0.01);
  end loop;
  return new;
end $$;
create or replace trigger await_tables before update on meridian.mark for each row
  when (old.barrier is not null and new.barrier is distinct from old.barrier) execute function meridian.await_tables();
alter table meridian.mark enable replica trigger await_tables;
`
