import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { BASE_LOCKS } from '../stored/fence/fence-sql.ts'

/** The advisory lock that a running agent holds. */
export const AGENT_LOCK = BASE_LOCKS + 2
/** The `application_name` of an agent until it has the lock. */
export const WAITING = 'meridian waiting agent'
export const PING_EVERY_MS = 500
/** A lease has at least 4.6 s left by default, and the next agent needs a part of that. */
const REPLACED_AFTER = '2.5 s'
const ASK_EVERY_S = 0.1

/** The server would keep the lock of a dead host for longer than the lease lasts. */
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
