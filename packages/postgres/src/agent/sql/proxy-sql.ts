import { GLOBAL_WRITES } from '../../fence/global-sql.ts'

/** How long a global write waits for a region that answers, ms. */
const AWAIT_MS = 3_000
/** A region whose last mark is older is not reachable, ms. */
const SILENT_MS = 2_000
const AS_AGENT = 'language plpgsql security definer set search_path = pg_catalog, pg_temp'

/** What a proxy calls around a global write, with the rights of an application. */
export const PROXY_SQL = `
-- A signal without a mark makes each reader flush, and confirm at once.
create or replace function meridian.ask_readers() returns void ${AS_AGENT} as $$
declare
  sent tid;
begin
  perform meridian.durable(), set_config('meridian.asked', pg_current_wal_insert_lsn()::text, false);
  insert into meridian.signal values ('{}', null) returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

-- After the commit of ask_readers. Returns whether the reachable readers, or one of them, have what was committed before that.
create or replace function meridian.await_readers(node text = '') returns boolean ${AS_AGENT} as $$
declare
  end_ms bigint := meridian.now_ms() + ${AWAIT_MS};
begin
  while exists (
    select from pg_replication_slots slot join meridian.filter f on f.name = 'meridian_' || split_part(slot_name, '_', 3)
    where database = current_database() and active and node in ('', f.reader)
      and confirmed_flush_lsn < current_setting('meridian.asked')::pg_lsn
      and not exists (select from meridian.filter where name = 'meridian_' || split_part(slot_name, '_', 2))
      and not exists (select from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        where s.document ->> 'kind' = 'steady' and s.document ->> 'source' = f.reader and m.wall_ms < meridian.now_ms() - ${SILENT_MS}))
  loop
    if meridian.now_ms() > end_ms then return false; end if;
    perform pg_sleep(0.002);
  end loop;
  return true;
end $$;

-- Residency may keep a tenant away from the home. A transaction that was led there has then read its tables without its rows.
create or replace function meridian.check_visit() returns void ${AS_AGENT} as $$
declare
  read regclass;
begin
  if (select document ->> 'state' in ('leading', 'following', 'retired', 'sealed') and document -> 'refusal' is null from meridian.copy
      where start_key <= decode(substr(current_setting('${GLOBAL_WRITES.visitor}'), 2), 'hex') order by start_key desc limit 1) then
    return;
  end if;
  select t.relation into read from pg_locks l join meridian.listed_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation)
    where pid = pg_backend_pid() and mode = 'AccessShareLock' and tenant_column <> '' limit 1;
  if not found then return; end if;
  raise exception using errcode = '${GLOBAL_WRITES.mixed}', table = current_setting('meridian.global'),
    message = format('meridian: this transaction writes global rows of %s and reads %s, but the home has no copy of its tenant',
      current_setting('meridian.global'), read),
    hint = 'Read the tenant in another transaction.';
end $$;
grant execute on function meridian.ask_readers, meridian.await_readers, meridian.check_visit to public;
`
