import type { Client } from 'pg'
import { value } from '../db/connection.ts'

// Helpers for tests of the fence, the triggers that refuse writes to tenants that a database does not own.

/**
 * Runs a statement. Returns `ok`, the fence's reason for a refusal (such as `NOT_LEADER`), or another error's SQLSTATE.
 */
export const outcome = (session: Client, sql: string, values?: unknown[]): Promise<string> =>
  session.query(sql, values).then(
    () => 'ok',
    (error: Error & { code: string }) =>
      error.code === '40001' ? error.message.replace('meridian: ', '') : error.code,
  )
export const write = (session: Client, tenant: number | string): Promise<string> =>
  outcome(session, 'insert into notes (tenant) values ($1)', [tenant])

/**
 * Whether a freeze, which pauses writes, waits for open transactions: some session's latest query is its poll of their
 * locks.
 *
 * @param observer a connection with the agent's role
 */
export const isDraining = (observer: Client): Promise<boolean | undefined> =>
  value(
    observer,
    `select true from pg_stat_activity where datname = current_database() and query like 'select classid as kind%'`,
  )
