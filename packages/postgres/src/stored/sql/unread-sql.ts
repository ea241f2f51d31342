import { GLOBAL_WRITES } from '../fence/global-sql.ts'

// Lets a write of global rows skip a region without sessions, and keeps that region's first session from missing the write.
// Example: a login in eu-west is acknowledged while its row is still on the way to ap-south, where nobody is connected. If
// the next request then opens a session in ap-south, that session must wait for the row.
//
// 1. A database without sessions declares in each of its marks (heartbeat rows in its replication streams) that it is unread.
// 2. After a commit, the home does not wait for a database whose last mark has this declaration, and is recent.
// 3. A proxy polls a database before it uses it. The poll stops the declarations, and then waits until the home has echoed
//    the timestamp of a later mark. The home stopped skipping when it applied that mark, and it sent the echo afterwards.
//    So the echo arrives behind every commit that was skipped.
//
// All of this runs in the databases, so it holds for any number of proxies, and for those of earlier releases. A declaration
// names the generation of the global rows' range, so it does not count at a new home, whose echo nobody may have awaited.

/** A database is declared unread after this time without a session or a proxy's poll, ms. */
const UNREAD_AFTER_MS = 30_000
/** A database that lags more than this declares nothing, so that writers get their usual warning about it, ms. */
const LAG_MS_MAX = 2_000
/**
 * Sessions wait for at most this long after the last declaration, because a region must work while the home is down. It is
 * longer than a writer would have waited for this database, and shorter than a proxy waits for its poll, ms.
 */
const CATCH_UP_MS = 4_000
/** The key of the declaration among the echoes of a mark. The other keys are node ids, which have no slash. */
export const UNREAD_KEY = '/unread'

const READ_AT = `pg_sequence_last_value('meridian.read_at')`
const UNREAD_AT = `pg_sequence_last_value('meridian.unread_at')`
/** The FROM clause for the copy of the global rows, with the home's last echo as `e`. It has no row at the home. */
const FROM_HOME = `from meridian.copy c left join meridian.echo e on e.source = c.document ->> 'source'
    where c.start_key = '' and c.document ->> 'state' = 'following'`
const GENERATION = `c.document #>> '{position,generation}'`

/** A query for the nodes that the home need not wait for. */
export const UNREAD_NODES = `select u.node from meridian.unread_copy u join meridian.copy c on c.start_key = '' and u.generation = ${GENERATION}`

/** The script is idempotent. It is installed with the fence, whose functions call it. */
export const UNREAD_SQL = `
-- By this clock: when a reader was last noticed, and the last declaration that readers have not caught up with.
create unlogged sequence if not exists meridian.read_at minvalue 0;
create unlogged sequence if not exists meridian.unread_at minvalue 0;
-- The other databases whose last marks have declared them unread.
create unlogged table if not exists meridian.unread_copy (node text primary key, generation text not null);

-- Returns the declaration for the mark that is being sent, or an empty object.
create or replace function meridian.declare_unread() returns jsonb language plpgsql as $$
declare
  now_ms bigint := meridian.now_ms();
  generation text;
begin
  if ${READ_AT} > now_ms - ${UNREAD_AFTER_MS} then return '{}'; end if;
  -- Tombstones are replicated exactly if some table can have global rows.
  select ${GENERATION} into generation ${FROM_HOME} and e.wall_ms > now_ms - ${LAG_MS_MAX}
    and exists (select from meridian.listed_table where relation = to_regclass('meridian.tombstone'));
  if generation is null then return '{}'; end if;
  -- Sessions that bypass the proxies count too. The backend_type of another role's session may be hidden.
  if ${READ_AT} is null or exists (select from pg_catalog.pg_stat_activity where datname = current_database()
      and usesysid is not null and coalesce(backend_type = 'client backend', true) and application_name not like 'meridian%') then
    perform setval('meridian.read_at', now_ms);
    return '{}';
  end if;
  -- note_reader also writes its own sequence before it reads the other, so at least one of the two sees the other's value.
  perform setval('meridian.unread_at', greatest(${UNREAD_AT}, now_ms, (select wall_ms from meridian.mark where shard = '' and term = '')));
  if ${READ_AT} > now_ms - ${UNREAD_AFTER_MS} then return '{}'; end if;
  return jsonb_build_object('${UNREAD_KEY}', generation);
end $$;

-- Stops the declarations. Returns whether sessions may begin to read.
create or replace function meridian.note_reader() returns boolean language plpgsql
  security definer set search_path = pg_catalog, pg_temp as $$
declare
  now_ms bigint := setval('meridian.read_at', meridian.now_ms());
  unread_ms bigint := coalesce(${UNREAD_AT}, 0);
begin
  if unread_ms = 0 then return true; end if;
  if exists (select ${FROM_HOME} and (e.wall_ms > unread_ms) is not true) then
    -- The clock may have been set back.
    if abs(now_ms - unread_ms) < ${CATCH_UP_MS} then return false; end if;
    raise log 'meridian: sessions begin to read global rows that may be outdated, because the home has not answered';
  end if;
  -- An older snapshot may show a copy that did not follow the home yet, so it proves nothing for other sessions.
  if current_setting('transaction_isolation') = 'read committed' then perform setval('meridian.unread_at', 0); end if;
  return true;
end $$;
`

/**
 * A condition that is false in a proxy's session until this database has caught up. After a move, a proxy sends a statement
 * to the new owner without waiting for a poll, behind a query that waits for `meridian.open_token`.
 */
export const HAS_CAUGHT_UP = `case when current_setting('${GLOBAL_WRITES.watched}', true) = 'on'
  and current_setting('transaction_read_only') = 'off' then meridian.note_reader() else true end`
