import type { Client } from 'pg'
import type { DatabaseAddress } from './address.ts'
import { connect } from './connection.ts'
import type { ConnectOptions, Database } from './connection.ts'

/** Connections that wait for work. More are closed. */
const IDLE_MAX = 8

/** A connection that is cut when `signal` aborts, whatever it does then. Its commits wait for no standby. */
export async function connectUntil(
  address: DatabaseAddress,
  options: ConnectOptions,
  signal: AbortSignal,
): Promise<Client> {
  signal.throwIfAborted()
  const client = await connect(address, options)
  const cut = (): void => void client.connection.stream.destroy()
  if (signal.aborted) cut()
  signal.throwIfAborted()
  signal.addEventListener('abort', cut, { once: true })
  client.once('end', () => signal.removeEventListener('abort', cut))
  // A login cannot name the second one: some services allow it only as a statement.
  await client.query(`set synchronous_commit = local; do $$ begin
    if current_setting('session_replication_role') = 'replica' then set session_replication_role = origin; end if; end $$`)
  return client
}

/** Lends connections to one database. Those who borrow limit how many there are. */
export class Connections {
  readonly #open: () => Promise<Client>
  readonly #idle: Client[] = []

  constructor(open: () => Promise<Client>) {
    this.#open = open
  }

  /** More connections to the same database, which are lent apart from these. */
  apart(): Connections {
    return new Connections(this.#open)
  }

  /** After a failure the connection is closed, because its state is not known. @param signal cuts it */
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

/** Callers that come while `read` runs share the next reading. So each gets one that began after its call. */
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
