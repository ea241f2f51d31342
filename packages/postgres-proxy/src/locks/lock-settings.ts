// Reads the settings of a client's session before a lock statement, a SELECT that only takes or releases advisory locks. The
// proxy normally runs that on a second connection, the lock connection, to the one database in which all regions share their
// locks. The settings decide whether it does so, what the statement means there, and how long it may wait.

import { maxAgeOf, ReadSettings, SETTINGS_SQL } from '../routing/facts/settings.ts'
import { statement } from '../server-connection.ts'
import type { SessionContext } from '../session/context.ts'
import { HAS_ADVISORY_LOCKS } from '../sql/obstacles.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

/** The settings that the lock connection takes over. The encoding comes first, because the other values are written in it. */
const COPIED = ['client_encoding', 'standard_conforming_strings', 'search_path', 'role', 'lock_timeout']
const COLUMNS = ['default_transaction_isolation', 'statement_timeout', 'deadlock_timeout', ...COPIED]
const CURRENT = COLUMNS.map((name) => `pg_catalog.current_setting('${name}')`).join(', ')

export interface LockSettings {
  /**
   * The setting `meridian.regional` includes `locks`, so the session shares its locks only with the sessions in its own database.
   */
  readonly isRegional: boolean
  /** The session's own connection holds an advisory lock, so its next lock statements normally run there too. */
  readonly hasOwnLocks: boolean
  /**
   * Whether the isolation level is REPEATABLE READ or SERIALIZABLE: that of the present transaction, and the session's default.
   * Reads under a lock must see the commits of its last holder, which a snapshot that was taken too early would miss.
   */
  readonly keepsSnapshot: boolean
  readonly keepsSnapshotByDefault: boolean
  /** 0 means no limit. */
  readonly statementTimeoutMs: number
  readonly deadlockTimeoutMs: number
  /** The names and values of the settings that the lock connection takes over. */
  readonly copied: readonly (readonly string[])[]
}

/**
 * Queries the session's database for the settings, inside the client's transaction if one is running. `session-locks.ts` calls
 * this when the database has answered all earlier messages.
 *
 * @param mayHaveOwnLocks false saves the search in `pg_locks`
 */
export async function readLockSettings(session: SessionContext, mayHaveOwnLocks: boolean): Promise<LockSettings> {
  const { server, exchange } = session
  const sql = `select ${mayHaveOwnLocks ? HAS_ADVISORY_LOCKS : 'false'}, ${CURRENT}, * from (${SETTINGS_SQL}) settings`
  // `ask` ends with a Sync, and is for use between transactions. `peek` sends none, so it is safe inside the client's batch.
  const [row = []] = await session
    .step((signal) => (exchange.isIdle ? server.ask([statement(sql, [])], signal) : server.peek(sql, [], signal)))
    .catch((error: unknown) => {
      // The query is still unanswered, so the connection cannot serve the client any more.
      if (server.isAsking)
        session.events.onEnd(new SqlError(SQLSTATE.connectionFailure, 'the database did not answer the proxy'))
      throw error
    })
  const [hasOwnLocks, defaultIsolation = '', statementTimeout = '0', deadlockTimeout = '1s', ...values] = row
  // The last columns come from `SETTINGS_SQL`, the router's query for the session's settings. `ReadSettings` parses them.
  const ofReads = new ReadSettings()
  ofReads.note(values.slice(COPIED.length))
  return {
    isRegional: ofReads.regional.includes('locks'),
    hasOwnLocks: hasOwnLocks === 't',
    keepsSnapshot: ofReads.keepsSnapshot,
    keepsSnapshotByDefault: !defaultIsolation.startsWith('read'),
    // `maxAgeOf` parses a duration in PostgreSQL's units, such as `5s`, into milliseconds.
    statementTimeoutMs: Number(maxAgeOf(statementTimeout)),
    deadlockTimeoutMs: Number(maxAgeOf(deadlockTimeout)),
    copied: COPIED.map((name, at) => [name, values[at] ?? '']),
  }
}
