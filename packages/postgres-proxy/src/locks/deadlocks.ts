// PostgreSQL does not know that a session's two connections belong together, so it misses a deadlock that passes through
// both. For example, A holds an advisory lock and waits for a row, while B has updated that row and waits for the lock.

import type { SessionContext } from '../session/context.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { LockConnection } from './lock-connection.ts'

/** A wait for an advisory lock counts as a deadlock when it has blocked the same backend at so many checks in a row. */
const CHECKS_MAX = 5
const BLOCKED = `select distinct pid, waitstart from pg_catalog.pg_locks
  where case when not granted then pg_catalog.pg_backend_pid() = any (pg_catalog.pg_blocking_pids(pid)) end`

export const DEADLOCK: SqlError = new SqlError(
  SQLSTATE.deadlock,
  'meridian: probable deadlock between an advisory lock and another lock',
  'Run the transaction again. Take advisory locks before you write or lock rows.',
)

/** Finds deadlocks while a session waits for an advisory lock. The cycle may span databases, so only its duration shows it. */
export class BlockedBackends {
  #checks = new Map<string, number>()

  /** Asks whom the session's transaction blocks. Call it once in each `deadlock_timeout`. @throws as `ServerConnection.peek` */
  async isDeadlock(session: SessionContext): Promise<boolean> {
    if (session.exchange.isIdle) return false
    const waits = (await session.step((signal) => session.server.peek(BLOCKED, [], signal))).map((row) => row.join())
    this.#checks = new Map(waits.map((wait) => [wait, (this.#checks.get(wait) ?? 0) + 1]))
    return this.#checks.values().some((checks) => checks >= CHECKS_MAX)
  }
}

/** Whether a backend at the home waits for this lock connection, directly or through other backends. */
export async function waitsFor(connection: LockConnection, processId: number): Promise<boolean> {
  const row = await connection.ask(`with recursive blockers (pid) as (
      select ${processId} union select pg_catalog.unnest(pg_catalog.pg_blocking_pids(pid)) from blockers)
    select pg_catalog.pg_backend_pid() in (table blockers)`)
  return row?.[0] === 't'
}
