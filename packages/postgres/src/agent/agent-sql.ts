import { REPLAY_SQL } from './lost/replay-sql.ts'
import { PROOF_SQL } from './proof/proof-sql.ts'
import { SCHEMA_SQL } from './schema/schema-sql.ts'

/** Has every sharded table without a row filter. The list of lost transactions is decoded with it. */
export const ALL_ROWS = 'meridian_all'

/**
 * The agent's tables. It can be applied again. `state.ts` describes the documents; they are `json` because `jsonb`
 * refuses keys with a zero byte.
 */
export const AGENT_SQL = `
create table if not exists meridian.agent (
  single boolean primary key default true check (single),
  node text,
  node_epoch bigint not null default 0,
  attempt text not null default '',
  probed_at timestamptz
);
insert into meridian.agent default values on conflict do nothing;
create table if not exists meridian.copy (start_key bytea primary key, document json not null);
create table if not exists meridian.term (id text primary key, document json not null);
-- Transactions below the horizon may be older than the tables of the publication.
create table if not exists meridian.publication (name text primary key, horizon xid8 not null);
create table if not exists meridian.mark (
  shard text,
  term text,
  generation bigint not null,
  epoch bigint not null,
  n bigint not null,
  wall_ms bigint not null,
  barrier text,
  ended boolean not null default false,
  tables text not null,
  columns text not null,
  synchronous text,
  timeline text,
  level integer not null default 0,
  freezes integer not null default 0,
  frozen_at text,
  primary key (shard, term)
) with (fillfactor = 10);
create table if not exists meridian.lost (
  shard text,
  n bigint generated always as identity,
  generation bigint not null,
  superseded_by bigint not null,
  id text not null,
  committed_ms double precision not null,
  document text not null,
  statements text not null,
  primary key (shard, n)
);

create or replace function meridian.timeline() returns text language sql volatile
  return left(pg_walfile_name(pg_current_wal_insert_lsn()), 8);

-- The commit waits for the disk and for synchronous standbys inside the region, but never for another region.
create or replace function meridian.durable() returns text language sql volatile
  return set_config('synchronous_commit',
    case when strpos(current_setting('synchronous_standby_names'), 'meridian_') > 0 then 'local' else 'on' end, true);

-- A barrier is on disk before anybody sees it. The last mark of a term stops its subscription: what follows in the
-- stream belongs to another term, or deletes leftovers.
create or replace function meridian.at_barrier() returns trigger language plpgsql as $$
begin
  perform meridian.durable();
  new.timeline := meridian.timeline();
  if new.ended then perform meridian.end_stream(new.term); end if;
  return new;
end $$;
create or replace trigger at_barrier before insert or update on meridian.mark
  for each row when (new.barrier is not null) execute function meridian.at_barrier();
alter table meridian.mark enable replica trigger at_barrier;

-- Runs a statement that holds a password. As a parameter it shows neither in pg_stat_activity nor in an error's context.
create or replace function meridian.secretly(statement text) returns void language plpgsql as $$
begin
  execute statement;
exception when others or query_canceled then
  raise exception using errcode = sqlstate, message = sqlerrm;
end $$;
revoke all on function meridian.secretly from public;
${REPLAY_SQL}${SCHEMA_SQL}${PROOF_SQL}`

/**
 * Makes the fence's unlogged sequences again if they cannot be read. PostgreSQL 15.18 leaves a page of zeros in one that was
 * created shortly before a promotion. A new one is empty, as after any promotion, so the fence stays closed.
 */
export const REPAIR_SEQUENCES = `
do $$
declare
  s record;
begin
  for s in select oid, oid::regclass::text as name, seqmin, seqstart from pg_class join pg_sequence on seqrelid = oid
      where relnamespace = 'meridian'::regnamespace and relpersistence = 'u' loop
    begin
      perform pg_sequence_last_value(s.oid);
    exception when internal_error then
      execute format('drop sequence %1$s; create unlogged sequence %1$s minvalue %2$s start %3$s; grant select on %1$s to public',
        s.name, s.seqmin, s.seqstart);
    end;
  end loop;
end $$`
