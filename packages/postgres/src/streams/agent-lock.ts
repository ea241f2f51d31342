import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { AGENT_LOCK } from '../stored/fence/locks.ts'

// Ensures that only one agent, the Meridian process that manages a database, is active for that database. A second
// agent waits for an advisory lock, and takes over when the first one exits or stops pinging.

/** The `application_name` of an agent until it has the lock. */
export const WAITING = 'meridian waiting agent'
/** How often the active agent sends a query on the connection that holds the lock. */
export const PING_EVERY_MS = 500
/**
 * The silence after which a waiting agent terminates the lock's holder. The database accepts writes only while an agent
 * renews its lease. By default at least 4.6 s of that lease are left, and the next agent needs a part of them to start.
 */
const REPLACED_AFTER = '2.5 s'
const ASK_EVERY_S = 0.1

/** Terminates a silent holder of the lock. PostgreSQL alone would notice a dead host only after the lease has expired. */
const END_SILENT = `select pg_terminate_backend(pid) from pg_locks join pg_stat_activity using (pid)
  where locktype = 'advisory' and classid = ${AGENT_LOCK} and granted and datname = current_database() and usename = session_user
    and state like 'idle%' and state_change < clock_timestamp() - interval '${REPLACED_AFTER}'`

/** Waits until no other agent runs for this database. An agent that has gone silent is ended. */
export async function takeAgentLock(db: Database, onWait: () => void): Promise<void> {
  while (!(await value<boolean>(db, `select pg_try_advisory_lock(${AGENT_LOCK}, 0)`))) {
    onWait()
    await db.query(`${END_SILENT}; select pg_sleep(${ASK_EVERY_S})`)
  }
}

export async function hasWaitingAgent(db: Database): Promise<boolean> {
  const sql = 'select true from pg_stat_activity where application_name = $1 and datname = current_database() limit 1'
  return (await value(db, sql, [WAITING])) === true
}
