import { CHANGES_SQL } from './changes-sql.ts'

// Detects transactions that replication has silently skipped: a hole. Example: a subscriber is restored from a backup, but
// its replication slot has moved on, and PostgreSQL never sends the transactions in between again.
//
// So each database sends numbered heartbeat rows (marks) through its streams, the subscriptions of other regions. Each mark
// names its boot, one run of the sending server, and the boot of the mark before. A trigger stops the stream at the first
// mark that does not follow from the last one.

/** What shows that a stream has a hole, or that a database went back in time. It can be applied again. */
export const PROOF_SQL = `
-- A row for each start of the server: see Boot in state.ts. The one without an id is the time before the first.
create table if not exists meridian.boot (
  id text primary key,
  standing text not null,
  system text,
  timeline text,
  rejoins boolean not null default false,
  ended_ms bigint,
  ended_lsn numeric
);
-- ended_cleanly: this database has all WAL of that boot, and no later boot has taken writes. NULL until the agent has checked that.
alter table meridian.boot add if not exists ended_by_promotion boolean, add if not exists ended_cleanly boolean;
-- doubt: the boot may have been cut short. It is 'open' while the WAL can still prove a clean shutdown, and otherwise 'final'.
-- lost_writes: see Overview in state.ts.
alter table meridian.boot add if not exists doubt text, add if not exists lost_writes boolean;
insert into meridian.boot (id, standing) values ('', 'resumed') on conflict do nothing;
-- Only a clean shutdown keeps the row of this table as it is. Every recovery deletes it, and a dump changes its xmin.
create unlogged table if not exists meridian.uncrashed (xact xid not null);
-- What is left to do after a restore. ids_checked: see Overview in state.ts. prepared_in is the boot in which
-- "postgres rejoin --all" has finished its changes.
create table if not exists meridian.restore (
  single boolean primary key default true check (single),
  ids_checked text[],
  prepared_in text
);
-- Ids that nobody has seen may have been generated since ids_unseen_ms. id_floors has the value that each sequence must pass.
alter table meridian.restore add if not exists ids_unseen_ms bigint, add if not exists id_floors jsonb;
insert into meridian.restore default values on conflict do nothing;
-- The owners that this database relied on when it deleted rows: see Successor in state.ts.
create table if not exists meridian.successor (
  node text,
  boot text,
  wall_ms bigint not null,
  lsn numeric not null,
  deleted_ms bigint not null,
  primary key (node, boot)
);
-- What a receiver has found out about a stream: see Mark in state.ts.
create table if not exists meridian.proof (
  id text primary key,
  has_hole boolean not null default false,
  compared text
);
alter table meridian.lost add if not exists saved_at text;
create index if not exists lost_saved on meridian.lost (shard) where saved_at is not null;

-- Fires for a mark that does not follow from the one before. It records the hole, stops the stream and discards the mark,
-- so no move can complete over a hole. Triggers fire in the order of their names, and this one must be the first.
create or replace function meridian.after_hole() returns trigger language plpgsql as $$
begin
  insert into meridian.proof (id, has_hole) values (old.term, true) on conflict (id) do update set has_hole = true;
  perform meridian.end_stream(old.term);
  return null;
end $$;
create or replace trigger after_hole before update on meridian.mark
  for each row when (new.shard = '' and (new.n <> old.n + 1 or new.prior_boot <> old.boot)) execute function meridian.after_hole();
alter table meridian.mark enable replica trigger after_hole;
${CHANGES_SQL}`

/** A condition on `meridian.boot`: the agent has yet to decide whether commits of this boot may be lost. It suits older schemas too. */
export const IS_UNJUDGED = `(select (b ->> 'ended_by_promotion' = 'true' or b ->> 'doubt' is not null) is true and b ->> 'ended_cleanly' is null
  from to_jsonb(boot) b)`

/** SQL for the id of the present boot. Loading a dump into a running server changes it too. */
export const BOOT_ID_SQL = `(extract(epoch from pg_postmaster_start_time()) || ' ' || 'meridian.boot'::regclass::oid)`
