import { randomInt } from 'node:crypto'
import { MeridianError, messageOf } from '@meridian/topology'
import { formatAddress } from '../../db/address.ts'
import type { DatabaseAddress } from '../../db/address.ts'
import type { Database } from '../../db/connection.ts'
import { connectUntil } from '../../db/connections.ts'
import { BASE_LOCKS } from '../../stored/fence/fence-sql.ts'

// Cleans up after `meridian postgres check`, which tries logical replication between the databases. If the command were
// killed and left a replication slot behind, the slot's WAL would fill the disk.

/** The first key of the advisory lock that each trial session holds. The second key is the number in its objects' names. */
const TRIAL_LOCKS = BASE_LOCKS - 1
const STATEMENT_MS_MAX = 30_000
const applicationName = 'meridian check'

/**
 * SQL that waits until the trial session `key` has ended. It then drops the objects of all trial sessions that have ended,
 * including those that a crash of the server has left.
 */
const sweepSql = (key: number): string => `do $$
declare
  each record;
begin
  perform pg_advisory_lock(${TRIAL_LOCKS}, ${key});
  for each in select kind, name from (
      select 'subscription' as kind, subname as name from pg_subscription
        where subdbid = (select oid from pg_database where datname = current_database()) and pg_has_role(subowner, 'usage')
      union all select 'slot', slot_name from pg_replication_slots where database = current_database()
      union all select 'publication', pubname from pg_publication where pg_has_role(pubowner, 'usage')) objects
      where name ~ '^meridian_check_[0-9]{1,9}(_[0-9]+)?$' order by kind desc loop
    continue when not pg_try_advisory_lock(${TRIAL_LOCKS}, split_part(each.name, '_', 3)::int);
    loop
      begin
        if each.kind = 'slot' then
          perform pg_drop_replication_slot(each.name);
        elsif each.kind = 'publication' then
          execute format('drop publication %I', each.name);
        else
          execute format('alter subscription %1$I disable; alter subscription %1$I set (slot_name = none); drop subscription %1$I', each.name);
        end if;
        exit;
      exception
        when undefined_object then exit;
        when object_in_use then
          perform pg_terminate_backend(active_pid), pg_sleep(0.01) from pg_replication_slots where slot_name = each.name;
      end;
    end loop;
    commit;
  end loop;
end $$`

export interface TrialSession extends AsyncDisposable {
  readonly address: DatabaseAddress
  readonly db: Database
  /** The name for the session's subscriptions, replication slots and publications. `_` and a number may follow. */
  readonly name: string
}

/**
 * Opens a connection whose replication objects are dropped when it ends. A second connection sends the cleanup statement at
 * once. That statement waits in the server for the first connection's advisory lock, so it also runs if this process is
 * killed.
 */
export async function openTrialSession(address: DatabaseAddress, signal: AbortSignal): Promise<TrialSession> {
  const key = randomInt(1e9)
  const name = `meridian_check_${key}`
  await using stack = new AsyncDisposableStack()
  const sweeper = stack.adopt(await connectUntil(address, { applicationName }, signal), (each) => each.end())
  const db = stack.adopt(
    await connectUntil(address, { applicationName, statementTimeoutMs: STATEMENT_MS_MAX }, signal),
    (each) => each.end(),
  )
  await db.query(`set idle_session_timeout = '10min'; select pg_advisory_lock(${TRIAL_LOCKS}, ${key})`)
  await sweeper.query('set client_connection_check_interval = 0; set client_min_messages = error')
  const swept = sweeper.query(sweepSql(key)).then(() => undefined, messageOf)
  stack.move()
  return {
    address,
    db,
    name,
    async [Symbol.asyncDispose]() {
      await db.end()
      const failure = await swept
      await sweeper.end()
      if (failure === undefined) return
      throw new MeridianError(
        'UNAVAILABLE',
        `${formatAddress(address)} may still have the trial stream ${name}: ${failure}. Run check again to remove it`,
      )
    },
  }
}
