import { GLOBAL_WRITES } from '../fence/global-sql.ts'
import { UNREAD_NODES } from './unread-sql.ts'

// Global rows belong to no tenant. Only the home region writes them, and the other regions (readers) replicate them. So a
// proxy routes a transaction that writes them to the home, and then waits for the readers. Otherwise a client could create
// a user, and fail a foreign key to that user in its next transaction, in its own region.

/** How long a global write waits for a region that answers, ms. */
const AWAIT_MS = 3_000
/** A region counts as unreachable if its last mark (heartbeat row) is older than this. */
const SILENT_MS = 2_000
const AS_AGENT = 'language plpgsql security definer set search_path = pg_catalog, pg_temp'

/** What a proxy calls around a global write, with the rights of an application. */
export const PROXY_SQL = `
-- Sends an empty signal row, which makes each apply worker flush and confirm its position at once.
create or replace function meridian.ask_readers() returns void ${AS_AGENT} as $$
declare
  sent tid;
begin
  perform meridian.durable(), set_config('meridian.asked', pg_current_wal_insert_lsn()::text, false);
  insert into meridian.signal values ('{}', null) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

-- Call this after ask_readers has committed. Waits for the reachable readers to confirm all earlier commits, and returns
-- false at the timeout. A reader named by "node" is awaited even if it is unreachable, because somebody is about to read
-- there. Otherwise readers without sessions are left out, and so is the node in the setting meridian.near_reader, which the
-- caller can watch without a round trip. The setting meridian.near_is_behind then tells the caller whether it has to.
create or replace function meridian.await_readers(node text = '') returns boolean ${AS_AGENT} as $$
declare
  end_ms bigint := meridian.now_ms() + ${AWAIT_MS};
  near text := current_setting('meridian.near_reader', true);
  behind text[];
begin
  loop
    select array_agg(f.reader) into behind
    from pg_replication_slots slot join meridian.filter f on f.name = 'meridian_' || split_part(slot_name, '_', 3)
    where database = current_database() and (node = f.reader or node = '' and active and f.reader not in (${UNREAD_NODES}))
      and confirmed_flush_lsn < current_setting('meridian.asked')::pg_lsn
      and not exists (select from meridian.filter where name = 'meridian_' || split_part(slot_name, '_', 2))
      and (node <> '' or not exists (select from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        where s.document ->> 'kind' = 'steady' and s.document ->> 'source' = f.reader and m.wall_ms < meridian.now_ms() - ${SILENT_MS}));
    exit when behind is null or behind <@ array[near];
    if meridian.now_ms() > end_ms then return false; end if;
    perform pg_sleep(0.002);
  end loop;
  perform set_config('meridian.near_is_behind', (behind is not null)::text, true);
  return true;
end $$;

-- Runs at the commit of a transaction that was routed to the home. Unless the home owns its tenant, it has at best used a
-- replica, and the owner knows nothing of its reads and locks. So row locks, serializable reads and reads without a replica
-- are refused.
create or replace function meridian.check_visit() returns void ${AS_AGENT} as $$
declare
  copy jsonb := (select document from meridian.copy
    where start_key <= decode(substr(current_setting('${GLOBAL_WRITES.visitor}'), 2), 'hex') order by start_key desc limit 1);
  written text := current_setting('meridian.globals');
  why text;
begin
  if copy ->> 'state' = 'leading' then return; end if;
  perform meridian.check_relocated();
  select min(case
      when t.relation is null or mode = 'RowExclusiveLock' then null
      when mode = 'AccessShareLock' then case
        when (copy ->> 'state' in ('following', 'retired', 'sealed') and copy -> 'refusal' is null) is not true
          then format('reads %s, but the home has no copy of its tenant', t.relation)
        when current_setting('transaction_isolation') = 'serializable' then format('reads %s as serializable', t.relation) end
      -- The checks of foreign keys take this lock too.
      when mode = 'RowShareLock' and exists (select from pg_constraint where contype = 'f' and (
        confrelid = t.relation and strpos(written, concat(' ', conrelid, ';')) > 0
        or conrelid = t.relation and strpos(written, concat(' ', 'meridian.tombstone'::regclass::oid, ';')) > 0)) then null
      else format('locks rows of %s', t.relation) end) into why
    from pg_locks l left join meridian.listed_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation) and tenant_column <> ''
    where pid = pg_backend_pid();
  if why is null then return; end if;
  raise exception using errcode = '${GLOBAL_WRITES.mixed}', table = current_setting('meridian.global'),
    message = format('meridian: this transaction writes global rows of %s and %s', current_setting('meridian.global'), why),
    hint = 'Its tenant is not at the home. Write the global rows in a transaction of their own.';
end $$;
grant execute on function meridian.ask_readers, meridian.await_readers, meridian.check_visit to public;
`
