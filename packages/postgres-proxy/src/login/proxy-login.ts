// The connections that serve all sessions of a proxy run only the proxy's own SQL: read leases, the catalog, receipts and
// commit requests. They log in with the agent's role, so a new password or a lock of an application's role does not stop
// them. Connections that run a client's SQL, for probes and advisory locks, always have the client's role.

import { systemClock } from '@meridian/loop'
import { IS_FULL_FOR_OTHERS_SQL } from '@meridian/postgres'
import { ServerConnection } from '../server-connection.ts'
import type { ServerLogin } from '../server-connection.ts'
import { asBytes } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { LoginRefused } from './refusals.ts'
import { deriveKeys } from './scram.ts'

/** A database logs each login that it refuses, so the next one waits this long, unless a session's login fails too. */
const REFUSED_MS = 60_000

export interface Credentials {
  readonly user: string
  readonly password: string | undefined
}

/** The proxy's own login to the databases. */
export class ProxyLogin {
  readonly #credentialsAt: (address: string) => Promise<Credentials>
  readonly #refusedAtMs = new Map<string, number>()

  /** @param credentialsAt is called for each connection, so that the password can change */
  constructor(credentialsAt: (address: string) => Promise<Credentials>) {
    this.#credentialsAt = credentialsAt
  }

  /**
   * Logs in with the proxy's own role. Where that is refused, as by `pg_hba.conf`, it uses the credentials of the session.
   *
   * @throws as `ServerConnection.open`, for the session's credentials
   */
  async open(address: string, login: ServerLogin, signal: AbortSignal): Promise<ServerConnection> {
    const isRefused = systemClock.nowMs() - (this.#refusedAtMs.get(address) ?? -Infinity) < REFUSED_MS
    const own = isRefused ? undefined : await this.#openAsProxy(address, login, signal)
    if (own !== undefined) return own
    return ServerConnection.open(address, login, signal).catch(async (error: unknown) => {
      const again = isRefused && error instanceof SqlError ? await this.#openAsProxy(address, login, signal) : undefined
      if (again === undefined) throw error
      return again
    })
  }

  async #openAsProxy(address: string, login: ServerLogin, signal: AbortSignal): Promise<ServerConnection | undefined> {
    const credentials = await this.#credentialsAt(address).catch(() => undefined)
    if (credentials === undefined) return undefined
    const { user, password } = credentials
    const own: ServerLogin = {
      ...login,
      parameters: new Map(login.parameters).set('user', asBytes(user)),
      keysFor: (salting) =>
        password === undefined
          ? Promise.reject(new SqlError(SQLSTATE.wrongPassword, 'the proxy has no password of its own'))
          : deriveKeys(password, salting),
    }
    try {
      const server = await ServerConnection.open(address, own, signal, IS_FULL_FOR_OTHERS_SQL)
      this.#refusedAtMs.delete(address)
      if (server.firstRows[0]?.[0] !== 't') return server
      // The connection has taken one of the slots that are reserved for the agent, which needs them to renew its lease.
      server.close()
    } catch (error) {
      if (!(error instanceof SqlError) || error.code === SQLSTATE.notNow) throw error
      if (error instanceof LoginRefused) this.#refusedAtMs.set(address, systemClock.nowMs())
    }
    return undefined
  }
}

/** Opens a connection that serves all sessions. @param login that of any session @throws as `ServerConnection.open` */
export const openShared = (address: string, login: ServerLogin, signal: AbortSignal): Promise<ServerConnection> =>
  login.proxyLogin?.open(address, login, signal) ?? ServerConnection.open(address, login, signal)
