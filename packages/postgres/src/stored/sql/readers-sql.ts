import { UNREAD_NODES } from './unread-sql.ts'

// Keeps a client from missing its own write of global rows. Only the home writes these rows, and the other databases (readers)
// replicate them. Example: a client creates a user through eu-west, and its next request arrives in ap-south. So the commit
// is answered only when every reader has applied it, and otherwise with a warning.
//
// 1. A slot's confirmed LSN alone proves nothing, because a subscription also confirms the rows that it skips. So each mark (a
//    heartbeat row) of a reader names the stream that brings its global rows, and the home watches the slot of that stream.
// 2. Missing marks do not prove that a reader is down, because its stream and its sessions also run without its agent. So
//    the home waits for it once. If it does not confirm, later commits warn at once, until it has confirmed that first one.

/** How long a global write waits for a reader that sends marks, ms. */
const AWAIT_MS = 3_000
/** A reader is silent if its last mark is older than this. A write waits this long for a reader that is silent or has no stream, ms. */
const SILENT_MS = 1_500
/** A reader without sessions cannot withdraw that declaration without marks, so it expires. A first session waits longer, ms. */
const UNREAD_MS = 3_000
const AS_AGENT = 'language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off'

/** The key in a mark for {@link GLOBAL_ROWS_STREAM}. The schema of 0.7.0 does not send it. */
export const GLOBAL_ROWS_KEY = 'global_stream'

/** SQL for the stream that brings the global rows here. It is empty if none does, and NULL if the database has no such rows. */
export const GLOBAL_ROWS_STREAM = `(select coalesce(stream, '') from meridian.copy
  where start_key = '' and document is not null and document -> 'isEmpty' is null)`

/** The script is idempotent. */
export const READERS_SQL = `
-- The stream of the global rows that each other database has named in its last mark.
create table if not exists meridian.reader (node text primary key, subscription text not null);
-- The LSNs that a reader has not confirmed in time, with the generation of the global rows' range. It has no key, so that
-- writers never block each other.
create unlogged table if not exists meridian.overdue_reader (node text not null, generation text, lsn pg_lsn not null)
  with (vacuum_truncate = false);

-- Sends an empty signal row, which makes each apply worker flush and confirm its position at once.
create or replace function meridian.ask_readers() returns void ${AS_AGENT} as $$
declare
  sent tid;
begin
  perform meridian.durable(), set_config('meridian.asked', pg_current_wal_insert_lsn()::text, false);
  insert into meridian.signal values ('{}', null) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

-- Call this after ask_readers has committed. Returns whether the readers have confirmed all earlier commits in time.
--
-- With "node", it waits for that database alone. Otherwise it leaves out readers without sessions, and the node in the setting
-- meridian.near_reader, which the caller can watch without a round trip. The setting meridian.near_is_behind then tells the
-- caller whether it has to. After a false result for "node", meridian.reader_is_copying is on if that database works, but is
-- replacing its global rows.
create or replace function meridian.await_readers(node text = '') returns boolean ${AS_AGENT} as $$
declare
  begun_ms bigint := meridian.now_ms();
  asked pg_lsn := current_setting('meridian.asked');
  is_named boolean := node <> '';
  -- The generation of the global rows, while this database writes them. After its barrier, readers name no stream of it.
  home text;
  behind record;
  patience_ms integer;
  given_up text[] := '{}';
  is_waiting boolean;
  is_near_behind boolean;
begin
  loop
    is_waiting := false;
    is_near_behind := false;
    home := (select document #>> '{position,generation}' from meridian.copy
      where start_key = '' and document ->> 'state' = 'leading' and document #> '{position,barrier}' is null);
    for behind in
      with slots as materialized (
        select slot_name, active, confirmed_flush_lsn as confirmed, f.reader,
          not exists (select from meridian.filter where name = 'meridian_' || split_part(slot_name, '_', 2)) as is_steady
        from pg_replication_slots join meridian.filter f on f.name = 'meridian_' || split_part(slot_name, '_', 3)
        where database = current_database())
      select f.reader, slot.active, slot.is_steady, silent_ms <= ${SILENT_MS} as has_marks,
        exists (select from meridian.overdue_reader o where o.node = f.reader and o.generation is not distinct from home
          and o.lsn > coalesce(slot.confirmed, '0/0')) as is_overdue
      -- The keys are matched as text, because the operators of json refuse a zero byte.
      from (select distinct reader from meridian.filter
            where case when is_named then reader = await_readers.node else keys::text ^@ '[{"start":""' end) f
        left join meridian.reader named on named.node = f.reader and home is not null
        -- A reader has several steady slots for a while after it has replaced its subscription.
        left join lateral (select * from slots s where s.reader = f.reader and coalesce(slot_name = named.subscription, s.is_steady)
          order by confirmed >= asked desc nulls last, s.active desc limit 1) slot on true,
        lateral (select meridian.now_ms() - max(m.wall_ms) as silent_ms
          from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
          where s.document ->> 'kind' = 'steady' and s.document ->> 'source' = f.reader) marks
      where coalesce(slot.confirmed < asked, named.node is not null) and f.reader <> all(given_up)
        and (is_named or (silent_ms <= ${UNREAD_MS} and f.reader in (${UNREAD_NODES})) is not true)
    loop
      patience_ms := case
        when is_named and home is null or behind.active and (behind.has_marks or is_named) then ${AWAIT_MS}
        when behind.is_overdue then 0
        -- A reader that changes its stream, as after a move of the home, names the new one in its next mark.
        when is_named or behind.active or behind.has_marks and behind.is_steady is not true then ${SILENT_MS}
        else 0 end;
      if not is_named and behind.reader = current_setting('meridian.near_reader', true) and behind.is_steady and patience_ms = ${AWAIT_MS} then
        is_near_behind := true;
      elsif meridian.now_ms() < begun_ms + patience_ms then
        is_waiting := true;
      else
        given_up := given_up || behind.reader;
        if is_named and home is not null and behind.has_marks and behind.is_steady is not true then
          perform set_config('meridian.reader_is_copying', 'on', true);
        end if;
        continue when behind.is_overdue or patience_ms = 0 or current_setting('transaction_read_only') = 'on';
        -- In synchronous mode, the commit of this record must not wait for that reader.
        perform meridian.durable();
        delete from meridian.overdue_reader where ctid = any(array(
          select ctid from meridian.overdue_reader o where o.node = behind.reader for update skip locked));
        insert into meridian.overdue_reader values (behind.reader, home, least(asked, pg_current_wal_insert_lsn()));
      end if;
    end loop;
    exit when not is_waiting;
    perform pg_sleep(0.002);
  end loop;
  perform set_config('meridian.near_is_behind', is_near_behind::text, true);
  return given_up = '{}';
end $$;
`
