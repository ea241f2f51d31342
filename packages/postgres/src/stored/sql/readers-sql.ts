import { IS_RUNNING } from '../fence/forced-sql.ts'

// Keeps a statement from missing an acknowledged write of global rows. Only the home writes these rows, and the other databases
// replicate them. Example: a user is deleted at the home while eu-west is cut off. If the delete were acknowledged, eu-west
// would still let that user in. So the home waits for eu-west, or until eu-west has lost its right to read.
//
// The global tier lists the readers, and `global/reader-keeper.ts` copies that list into `meridian.reader_list`. These are the
// database's two parts: `await_readers` at the home, and `global_right` wherever a proxy reads.
//
// A slot's confirmed LSN alone proves nothing, because a subscription also confirms the rows that it skips. So each mark (a
// heartbeat row) of a reader names the stream that brings its global rows, and the home watches the slot of that stream.

/** How long a commit waits for the listed readers, ms. The agent needs about 13 s to drop one. */
export const READERS_WAIT_MS = 30_000
/** A commit that has waited this long tells the agent, ms. */
const TELL_AFTER_MS = 200
/** How long a wait lasts that nobody can end by dropping the reader, ms. */
const PATIENCE_MS = 3_000
/** That wait is only this long for a database whose last mark is older than this, ms. */
const SILENT_MS = 1_500
/** The longest right that one poll gives a proxy, ms. It must be shorter than any region lease. */
const RIGHT_MS_MAX = 2_000
const AS_AGENT = 'language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off'

/** The key in a mark for {@link GLOBAL_ROWS_STREAM}. */
export const GLOBAL_ROWS_KEY = 'global_stream'

/** SQL for the stream that brings the global rows here. It is empty if none does, and NULL if the database has no such rows. */
export const GLOBAL_ROWS_STREAM = `(select coalesce(stream, '') from meridian.copy
  where start_key = '' and document is not null and document -> 'isEmpty' is null)`

/** SQL for the LSN of a commit that waits for a reader. It is NULL or 0 if none has waited since the agent has looked. */
export const AWAITED_LSN = `pg_sequence_last_value('meridian.awaited_lsn')`
/** The name of an ownership in `meridian.reader_list`. A promotion may lose changes of that table, so it has the timeline. */
export const ownershipName = (term: string, timeline: string): string => `${term} ${timeline}`

const GLOBAL_ROWS = `(select document from meridian.copy where start_key = '')`
/** Under `force-open`, no agent runs that could drop a reader or renew a right. */
const IS_FORCED = `exists (select from meridian.forced where ${IS_RUNNING})`
/** The end of the lease with which this database writes the global rows. Keys that no shard has taken yet need none. */
export const HOME_LEASE_END = `(select case when id is null then meridian.now_ms() + ${RIGHT_MS_MAX}
    when state <> 'closed' then meridian.lease_end(lease) end from meridian.shard where start_key = '')`

/** The script is idempotent. It is installed with the fence, which calls `check_global_write`. */
export const READERS_SQL = `
-- The stream of the global rows that each other database has named in its last mark.
create table if not exists meridian.reader (node text primary key, subscription text not null);
-- It has a row once the global tier lists the readers. At the home, "awaited" has at least all others on that list, if
-- "ownership" names the present one.
create table if not exists meridian.reader_list (
  single boolean primary key default true check (single),
  home text not null,
  ownership text not null default '',
  awaited text[] not null default '{}'
);
-- The end of this database's right to read global rows, by its own clock.
create unlogged sequence if not exists meridian.right_until minvalue 0;
create unlogged sequence if not exists meridian.awaited_lsn minvalue 0;
-- The LSN of the last commit whose wait has failed.
create unlogged sequence if not exists meridian.unconfirmed_lsn minvalue 0;

-- Sends an empty signal row, which makes each apply worker flush and confirm its position at once.
create or replace function meridian.ask_readers() returns void ${AS_AGENT} as $$
declare
  sent tid;
begin
  perform meridian.durable(), set_config('meridian.asked', pg_current_wal_insert_lsn()::text, false);
  insert into meridian.signal values ('{}', null) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

-- Those of the nodes that have not confirmed the LSN. While this database writes the global rows, only the stream counts that a
-- node has named. Otherwise its steady stream does.
create or replace function meridian.lacking_readers(nodes text[], asked pg_lsn)
  returns table (reader text, is_active boolean, is_steady boolean, has_marks boolean) language plpgsql as $$
declare
  is_home boolean := (select document ->> 'state' = 'leading' and document #> '{position,barrier}' is null
    from meridian.copy where start_key = '');
begin
  return query with slots as materialized (
      select slot_name, active, confirmed_flush_lsn as confirmed, f.reader,
        not exists (select from meridian.filter where name = 'meridian_' || split_part(slot_name, '_', 2)) as is_steady
      from pg_replication_slots join meridian.filter f on f.name = 'meridian_' || split_part(slot_name, '_', 3)
      where database = current_database())
    select wanted, slot.active, slot.is_steady, exists (
        select from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        where s.document ->> 'kind' = 'steady' and s.document ->> 'source' = wanted and m.wall_ms >= meridian.now_ms() - ${SILENT_MS})
    from unnest(nodes) wanted left join meridian.reader named on named.node = wanted and is_home
      -- A reader has several steady slots for a while after it has replaced its subscription.
      left join lateral (select * from slots s where s.reader = wanted and coalesce(slot_name = named.subscription, s.is_steady)
        order by confirmed >= asked desc nulls last, s.active desc limit 1) slot on true
    where (slot.confirmed >= asked) is not true;
end $$;

-- Call this after ask_readers has committed. It returns true when the readers have confirmed all earlier commits, and NULL if
-- that is not known in time. Without a list, it waits briefly for all that replicate global rows, and returns false if one is late.
--
-- With "node", it waits briefly for that database alone. After false, meridian.reader_is_copying is on if that database works,
-- but is replacing its global rows. Otherwise it leaves out the node in the setting meridian.near_reader, which the caller can
-- watch without a round trip. The setting meridian.near_is_behind then tells the caller whether it has to.
create or replace function meridian.await_readers(node text = '') returns boolean ${AS_AGENT} as $$
declare
  begun_ms bigint := meridian.now_ms();
  waited_ms bigint;
  asked pg_lsn := current_setting('meridian.asked');
  self text := (select agent.node from meridian.agent);
  is_named boolean := node <> '';
  is_exact boolean;
  copy jsonb;
  list meridian.reader_list;
  nodes text[];
  -- The last position of this database as the writer of the global rows.
  own jsonb;
  behind record;
  is_waiting boolean;
  is_late boolean;
  is_near_behind boolean;
begin
  loop
    select false, false, false, meridian.now_ms() - begun_ms, ${GLOBAL_ROWS} into is_waiting, is_late, is_near_behind, waited_ms, copy;
    select * into list from meridian.reader_list;
    is_exact := found and not is_named and not ${IS_FORCED};
    own := case when copy #>> '{position,node}' = self then copy -> 'position' else copy -> 'history' -> self end;
    if is_named then
      -- A database that copies nothing from this one cannot be behind.
      nodes := array(select distinct reader from meridian.filter where reader = await_readers.node);
    elsif is_exact and list.ownership = concat(own ->> 'term', ' ', meridian.timeline()) then
      nodes := list.awaited;
    else
      -- The keys are matched as text, because the operators of json refuse a zero byte.
      nodes := array(select distinct reader from meridian.filter where keys::text ^@ '[{"start":""');
      -- A new home knows whom to wait for once its agent has written the list again.
      is_waiting := is_exact and nodes <> '{}';
    end if;
    for behind in select * from meridian.lacking_readers(nodes, asked) loop
      if not is_named and behind.reader = current_setting('meridian.near_reader', true)
          and behind.is_steady and behind.is_active and behind.has_marks then
        is_near_behind := true;
      elsif is_exact or waited_ms < (case
          when behind.is_active and (behind.has_marks or is_named) or is_named and copy ->> 'state' is distinct from 'leading' then ${PATIENCE_MS}
          -- A reader that changes its stream, as after a move of the home, names the new one in its next mark.
          when is_named or behind.is_active or behind.has_marks then ${SILENT_MS} else 0 end) then
        is_waiting := true;
      else
        is_late := true;
        if is_named and copy ->> 'state' = 'leading' and behind.has_marks and behind.is_steady is not true then
          perform set_config('meridian.reader_is_copying', 'on', true);
        end if;
      end if;
    end loop;
    -- A reader that has taken over confirms rows without applying them. So the lease must outlast the confirmation, unless
    -- this database has handed the rows over at a barrier.
    if is_exact and nodes <> '{}' and (own ? 'barrier' or ${HOME_LEASE_END} > meridian.now_ms()) is not true then
      if copy ->> 'state' is distinct from 'leading' then return null; end if;
      is_waiting := true;
    end if;
    exit when not is_waiting;
    if is_exact and waited_ms >= ${READERS_WAIT_MS} then
      if current_setting('transaction_read_only') = 'off' then perform setval('meridian.unconfirmed_lsn', (asked - '0/0')::bigint); end if;
      return null;
    elsif is_exact and waited_ms >= ${TELL_AFTER_MS} and current_setting('transaction_read_only') = 'off' then
      perform setval('meridian.awaited_lsn', greatest(${AWAITED_LSN}, (least(asked, pg_current_wal_insert_lsn()) - '0/0')::bigint));
    end if;
    perform pg_sleep(case when waited_ms < 1000 then 0.002 else 0.05 end);
  end loop;
  perform set_config('meridian.near_is_behind', is_near_behind::text, true);
  return not is_late;
end $$;

-- Why the home must not begin a global write that it could not acknowledge: 'direct' or 'overdue'. Otherwise NULL.
create or replace function meridian.global_obstacle(is_direct boolean) returns text ${AS_AGENT} as $$
declare
  nodes text[] := (select awaited from meridian.reader_list);
  unconfirmed bigint := pg_sequence_last_value('meridian.unconfirmed_lsn');
begin
  if (nodes <> '{}' and (is_direct or unconfirmed > 0)) is not true or ${IS_FORCED} then return null; end if;
  if is_direct then return 'direct'; end if;
  if exists (select from meridian.lacking_readers(nodes, least('0/0'::pg_lsn + unconfirmed, pg_current_wal_insert_lsn()))) then
    return 'overdue';
  end if;
  perform setval('meridian.unconfirmed_lsn', 0);
  return null;
end $$;

-- The fields of CopyStatus about global rows. They are absent if nothing lists the readers.
create or replace function meridian.global_right() returns jsonb language plpgsql as $$
declare
  now_ms bigint := meridian.now_ms();
  copy jsonb := ${GLOBAL_ROWS};
  home_node text := (select home from meridian.reader_list);
  end_ms bigint := ${HOME_LEASE_END};
  is_whole boolean := copy -> 'isEmpty' is null and copy -> 'refusal' is null and copy #> '{unproven,difference}' is null;
begin
  if home_node is null or ${IS_FORCED} then return '{}'; end if;
  -- The stream of a copy that was given up confirms rows that it skips. That matters only while its source is still the home.
  if (is_whole and (copy ->> 'state' in ('following', 'leading') or copy -> 'position' ? 'barrier'
        or coalesce(copy -> 'position', copy -> 'was') ->> 'node' <> home_node)) is true then
    end_ms := greatest(end_ms, pg_sequence_last_value('meridian.right_until'));
  end if;
  return jsonb_build_object('globalRightMs', least(greatest(end_ms - now_ms, 0), ${RIGHT_MS_MAX}),
    'homeNode', (select copy -> 'source' from meridian.mark where is_whole and copy ->> 'state' = 'following'
      and shard = '' and term = split_part(copy ->> 'stream', '_', 2) and meridian.is_sound(copy ->> 'stream', tables)));
end $$;
`

/** Removes what version 6 of the schema had in place of the list. The functions that used it must be replaced first. */
export const DROP_UNREAD_SQL = `
drop function if exists meridian.declare_unread, meridian.note_reader;
drop table if exists meridian.overdue_reader, meridian.unread_copy;
drop sequence if exists meridian.read_at, meridian.unread_at;`
