import type { Client } from 'pg'
import type { DatabaseAddress } from './address.ts'
import { connect } from './connection.ts'
import type { ConnectOptions, Database } from './connection.ts'

// A small connection pool with cancellation, for long-running processes such as the agent that manages a database.

/** The most idle connections that a pool keeps open. */
const IDLE_MAX = 8
/** The server ends the sessions of a vanished machine after 30 s, and so frees their locks and snapshots. */
const KEEPALIVES = { tcp_keepalives_idle: '15', tcp_keepalives_interval: '5', tcp_keepalives_count: '3' }

/** Opens a connection whose socket is destroyed when `signal` aborts, even during the login or a query. Its commits wait for no standby. */
export async function connectUntil(
  address: DatabaseAddress,
  options: ConnectOptions,
  signal: AbortSignal,
): Promise<Client> {
  signal.throwIfAborted()
  const client = await connect(address, { ...options, signal, settings: { ...KEEPALIVES, ...options.settings } })
  signal.throwIfAborted()
  // Some managed services allow session_replication_role only in a SET statement, and not as a startup option.
  await client.query(`set synchronous_commit = local; do $$ begin
    if current_setting('session_replication_role') = 'replica' then set session_replication_role = origin; end if; end $$`)
  return client
}

/** A pool of connections to one database. It has no size limit, so callers must limit their own concurrency. */
export class Connections {
  readonly #open: () => Promise<Client>
  readonly #idle: Client[] = []

  constructor(open: () => Promise<Client>) {
    this.#open = open
  }

  /** Creates a separate pool for the same database. */
  separatePool(): Connections {
    return new Connections(this.#open)
  }

  /**
   * Runs `work` on a pooled connection. After a failure the connection is closed, because its state is unknown.
   * @param signal destroys the connection when it aborts
   */
  async use<T>(work: (db: Database) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const client = this.#idle.pop() ?? (await this.#open())
    const cut = (): void => void client.connection.stream.destroy()
    signal?.addEventListener('abort', cut, { once: true })
    try {
      signal?.throwIfAborted()
      const result = await work(client)
      if (this.#idle.length < IDLE_MAX) this.#idle.push(client)
      else void client.end()
      return result
    } catch (error) {
      cut()
      throw error
    } finally {
      signal?.removeEventListener('abort', cut)
    }
  }
}

/** Coalesces calls of `read`. Callers that arrive during one run share the next, so no result is older than its call. */
export function shared<T>(read: () => Promise<T>): () => Promise<T> {
  let running: Promise<unknown> = Promise.resolve()
  let next: Promise<T> | undefined
  return () => {
    if (next !== undefined) return next
    const reading = running.then(() => {
      next = undefined
      return read()
    })
    next = reading
    running = reading.catch(() => {})
    return reading
  }
}
