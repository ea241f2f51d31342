import { pollUntil, systemClock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { isLockTimeout, rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { CHANGE_LOCK } from '../stored/fence/locks.ts'
import { AGENT_LOCK } from '../stored/fence/locks.ts'
import { synchronize } from '../streams/steps/synchronize.ts'

// Ends the sessions that stand in the way of `force-open`, the emergency command that makes a database writable without
// the control plane: commits that wait for a synchronous standby, and the connections of the agent, Meridian's process
// for this database.

const POLLING = { clock: systemClock, signal: new AbortController().signal, everyMs: 20, limitMs: 5_000 }

const HERE = 'datname = current_database() and pid <> pg_backend_pid()'
/** Only a superuser may end the session of a superuser. */
const MAY_END = `(current_setting('is_superuser')::boolean or usesysid not in (select oid from pg_roles where rolsuper))`
/**
 * Matches sessions that may wait for a standby. Without `pg_read_all_stats`, those of other roles show only their xid.
 */
const MAY_WAIT = `(wait_event = 'SyncRep' or backend_type is null and backend_xid is not null)`
/** Matches the agent's working connections. The one that holds its advisory lock only pings, and is spared. */
const AGENT_AT_WORK = `application_name = 'meridian agent'
  and pid not in (select pid from pg_locks where locktype = 'advisory' and classid = ${AGENT_LOCK} and pid is not null)`

async function until(isDone: () => Promise<boolean | undefined>, otherwise: string): Promise<void> {
  if ((await pollUntil(isDone, (it) => it === true, POLLING)) !== true)
    throw new MeridianError('UNAVAILABLE', `${otherwise}. Run the command again`)
}

/** Terminates the matching sessions, waits until they are gone, and returns their number. */
async function endSessions(db: Database, condition: string): Promise<number> {
  const ended = await rows<{ pid: number }>(
    db,
    `select pid, pg_terminate_backend(pid) from pg_stat_activity where ${HERE} and ${MAY_END} and ${condition}`,
  )
  const pids = ended.map(({ pid }) => pid)
  const areGone = 'select not exists (select from pg_stat_activity where pid = any($1))'
  await until(() => value(db, areGone, [pids]), `the processes ${pids.join(', ')} of PostgreSQL do not end`)
  return pids.length
}

/** How many sessions {@link stopWaiting} would end. */
export const countWaiting = async (db: Database): Promise<number> =>
  (await value<number>(
    db,
    `select count(*)::int from pg_stat_activity where ${HERE} and ${MAY_END} and ${MAY_WAIT}`,
  )) ?? 0

/**
 * Turns synchronous replication off. Waiting sessions are terminated first: resetting `synchronous_standby_names` alone
 * would acknowledge their commits, although the standby may have taken over without them.
 *
 * @returns the number of terminated sessions
 */
export async function stopWaiting(db: Database): Promise<number> {
  const ended = await endSessions(db, MAY_WAIT)
  await synchronize(db, '')
  const isReset = `select strpos(current_setting('synchronous_standby_names'), 'meridian_') = 0`
  await until(() => value(db, isReset), 'the server has not reset synchronous_standby_names')
  return ended
}

/** Aborts the agent's present work. That is safe at any point, because it plans anew from the state that it finds. */
export const interruptAgent = (db: Database): Promise<number> => endSessions(db, AGENT_AT_WORK)

/**
 * Runs `work` under the advisory lock for changes to the fence, the record of which tenants may be written here. An
 * agent that hangs with that lock loses its connection.
 */
export async function exclusively<T>(db: Database, work: () => Promise<T>): Promise<T> {
  const lock = (): Promise<unknown> => db.query(`select pg_advisory_lock(${CHANGE_LOCK})`)
  await lock().catch(async (error: unknown) => {
    if (!isLockTimeout(error)) throw error
    await interruptAgent(db)
    await lock()
  })
  try {
    return await work()
  } finally {
    // A broken connection has lost the lock.
    await db.query(`select pg_advisory_unlock(${CHANGE_LOCK})`).catch(() => {})
  }
}
