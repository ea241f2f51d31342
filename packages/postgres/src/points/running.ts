import type { QueryResult } from 'pg'
import type { Database } from '../db/connection.ts'
import { SHARED_LOCKS, TENANT_LOCKS, WAITER_LOCKS } from '../stored/fence/locks.ts'

// Lets running transactions finish before a restore point freezes the fence, the triggers that admit writes. A frozen fence refuses a
// transaction's first write, and a frozen home refuses the global rows of a transaction that is committing in another region.
// Both would reach the application as errors.

/** A condition on `pg_locks`: every transaction that has written tenant rows or global rows holds such a lock. */
const IS_WRITER = `(${SHARED_LOCKS} and classid::int8 & ~${TENANT_LOCKS.mask} = ${TENANT_LOCKS.first})`

/** A condition on `pg_locks` for the open transactions of applications. It needs no privilege to read statistics. */
const IS_APPLICATION = `(locktype = 'virtualxid' and pid in (
  select pid from pg_stat_activity where datname = current_database() and usesysid is not null and application_name not like 'meridian%'
  except select pid from pg_stat_subscription
  except select pid from pg_locks where locktype = 'advisory' and classid = ${WAITER_LOCKS}))`

/**
 * Waits for the transactions that are open now, and ends none of them.
 *
 * @param writersMs how long to wait for those that have written
 * @param readersMs how long to wait for the others to end or to write
 * @returns a sentence that names a transaction that has written and is still open, or undefined if there is none
 */
export async function awaitRunning(db: Database, writersMs: number, readersMs = 0): Promise<string | undefined> {
  const results: unknown = await db.query(`do $$
declare
  begun_ms bigint := meridian.now_ms();
  unwritten_ms bigint := begun_ms;
  running text[] := array(select virtualtransaction from pg_locks where ${IS_WRITER} or ${IS_APPLICATION});
  holder record;
begin
  loop
    select pid, ${IS_WRITER} is true as has_written into holder from pg_locks where virtualtransaction = any(running) order by 2 desc limit 1;
    exit when not found;
    if not holder.has_written then unwritten_ms := meridian.now_ms(); end if;
    exit when meridian.now_ms() >= case when holder.has_written then unwritten_ms + ${Math.ceil(writersMs)} else begun_ms + ${Math.ceil(readersMs)} end;
    perform pg_sleep(0.01);
  end loop;
  perform set_config('meridian.open_writer', case
    when holder.has_written is not true then ''
    when holder.pid is null then 'a prepared transaction is still open (see pg_prepared_xacts)'
    else concat('the transaction of process ', holder.pid, ' is still open',
      (select format(' (role %s, application_name %L)', usename, application_name) from pg_stat_activity where pid = holder.pid))
    end, true);
end $$;
select current_setting('meridian.open_writer') as writer`)
  return (results as QueryResult<{ writer: string }>[]).at(-1)?.rows[0]?.writer || undefined
}
