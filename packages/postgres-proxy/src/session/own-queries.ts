import { statement } from '../server-connection.ts'
import type { ServerConnection } from '../server-connection.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

// The proxy's own queries run in the session of a client, and must not depend on its settings.

/** A very short `statement_timeout` can end even the statement that lifts it. */
const ATTEMPTS_MAX = 8

export const BEGIN = statement('begin isolation level read committed, read write', [])
export const COMMIT = statement('commit', [])
export const ROLLBACK = statement('rollback', [])
export const DISCARD_SEQUENCES = statement('discard sequences', [])
export const OWN_SEARCH_PATH = statement('set local search_path = pg_catalog, pg_temp', [])

export const TIMEOUTS = ['statement_timeout', 'lock_timeout', 'transaction_timeout'] as const

/** Returns the timeout settings that this server's version has. */
export const timeoutsOf = (server: ServerConnection): readonly string[] =>
  Number.parseInt(server.parameters.get('server_version') ?? '', 10) >= 17 ? TIMEOUTS : TIMEOUTS.slice(0, 2)

const LIFTS = new Map<string, Buffer>(TIMEOUTS.map((name) => [name, statement(`set local ${name} = 0`, [])]))

export const withoutTimeouts = (server: ServerConnection): Buffer[] =>
  timeoutsOf(server).flatMap((name) => LIFTS.get(name) ?? [])

/** Begins a transaction to which no timeout and no search path of the client applies. */
export const beginOwn = (server: ServerConnection): Buffer[] => [BEGIN, ...withoutTimeouts(server), OWN_SEARCH_PATH]

/**
 * Runs queries of the proxy between two transactions of the client, and leaves no transaction open.
 *
 * @param ask may run more than once
 * @throws as `ServerConnection.ask`
 */
export async function askOwn<T>(server: ServerConnection, signal: AbortSignal, ask: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      if (attempt > 1) await server.ask([ROLLBACK], signal)
      return await ask()
    } catch (error) {
      if (!(error instanceof SqlError)) throw error
      if (error.code === SQLSTATE.canceled && attempt < ATTEMPTS_MAX) continue
      // A Parse without a Sync has taken a snapshot, so BEGIN could not change the session's default isolation level.
      if (error.code === SQLSTATE.inTransaction && attempt === 1) continue
      await server.ask([ROLLBACK], signal)
      throw error
    }
  }
}
