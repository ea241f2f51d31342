import { alterStreamSql } from '../../db/stream-login-sql.ts'
import { GLOBAL_ROWS_STREAM, GLOBAL_ROWS_KEY } from './readers-sql.ts'

// Sends marks: numbered heartbeat rows that the agent of a database writes several times a second into all its streams (the
// subscriptions of other regions). Marks arrive in commit order, so a subscriber learns how far it has come, and detects
// skipped transactions (a hole) by a gap in the numbers. A mark can also carry news, such as a change of ownership.
//
// Each mark names its boot, one run of the server from start to stop. A boot's standing is `resumed` once the agent has
// ruled out a restore from a backup, and `behind` if another database has writes that this one has lost.

/** The columns of `meridian.mark` that a subscriber updates from each mark. */
export const MARK_COLUMNS =
  'n, wall_ms, boot, prior_boot, lsn, barrier, tables, columns, synchronous, level, freezes, frozen_at, handover'

/**
 * Streams and their marks. `meridian.mark` has the last mark that this database has sent, and the last that each stream has
 * brought. `term` is the id in the name of that stream. `shard`, `generation`, `epoch`, `ended` and `timeline` are unused.
 *
 * Add no column to it. Agents of the previous release call `next_mark` during `install`, and cannot go on if its result changes.
 */
export const MARK_SQL = `
create table if not exists meridian.stream (name text primary key, document jsonb not null);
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
  primary key (shard, term)
) with (fillfactor = 10);
alter table meridian.mark add if not exists level integer not null default 0,
  add if not exists freezes integer not null default 0, add if not exists frozen_at text,
  add if not exists boot text not null default '', add if not exists prior_boot text not null default '',
  add if not exists lsn numeric not null default 0, add if not exists handover jsonb;

-- A mark travels as an insert into this table. Neither end keeps the row, so no stream passes it on.
create table if not exists meridian.signal (mark jsonb not null, news jsonb) with (vacuum_truncate = false);

-- Advances the mark of this database. The row lock numbers marks in commit order. wall_ms stands still until the boot is
-- resumed.
create or replace function meridian.next_mark(changes jsonb) returns meridian.mark language plpgsql as $$
declare
  m meridian.mark;
  present record;
begin
  select * into strict m from meridian.mark where shard = '' and term = '' for update;
  select id, standing into strict present from meridian.boot where ended_ms is null;
  m := jsonb_populate_record(m, changes);
  m.n := m.n + 1;
  m.prior_boot := m.boot;
  m.boot := present.id;
  m.lsn := pg_current_wal_insert_lsn() - '0/0';
  m.freezes := (select freezes from meridian.schema);
  if present.standing = 'resumed' then m.wall_ms := meridian.now_ms(); end if;
  if changes ? 'handover' then m.handover := m.handover || jsonb_build_object('n', m.n); end if;
  update meridian.mark set (${MARK_COLUMNS}) = (select ${MARK_COLUMNS} from (select (m).*) given) where shard = '' and term = '';
  return m;
end $$;

-- Sends the present mark. A database that is behind sends nothing: its subscribers would see a hole, and their newer rows
-- could no longer be used for a move.
create or replace function meridian.send_mark(news jsonb) returns void language plpgsql set enable_seqscan = off set jit = off as $$
declare
  sent tid;
  closed text := meridian.close_tenants();
begin
  insert into meridian.signal select to_jsonb(mark) || meridian.look_for_changes()
      || jsonb_build_object('echoes', meridian.echoes(), 'closed', closed, '${GLOBAL_ROWS_KEY}', ${GLOBAL_ROWS_STREAM}), news
    from meridian.mark where shard = '' and term = ''
    and (select standing <> 'behind' from meridian.boot where ended_ms is null) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

-- Disables a subscription. If its own apply worker calls this, it stops right after the present transaction.
create or replace function meridian.end_stream(id text) returns void language plpgsql as $$
declare
  subscription name;
begin
  for subscription in select subname from pg_catalog.pg_subscription
      where starts_with(subname, 'meridian_' || id || '_')
        and subdbid = (select oid from pg_catalog.pg_database where datname = current_database()) loop
    ${alterStreamSql('subscription', 'disable')}
  end loop;
end $$;
`

/** Gives a database the row of its own marks. */
export const OWN_MARK = `insert into meridian.mark (shard, term, generation, epoch, n, wall_ms, tables, columns)
  values ('', '', 0, 0, 0, 0, '', '') on conflict do nothing`
