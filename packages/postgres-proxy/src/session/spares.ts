import type { ServerConnection } from '../server-connection.ts'
import type { SessionState } from './session-state.ts'

/** A connection that is not in use, and the state that it has. */
export interface Spare {
  readonly server: ServerConnection
  /** The settings and prepared statements that the connection has. Undefined if it is only logged in. */
  readonly had?: SessionState
  /** The Parse of each statement of `had` that the connection could not prepare. */
  readonly missing: Map<string, Buffer>
}

/**
 * The idle connections of one client session to databases that it does not use now. They save a login when the session's
 * tenant moves there, or when the session returns to an earlier tenant.
 */
export class Spares {
  /** The connections by address. A promise resolves to undefined if connecting has failed. */
  readonly #byAddress = new Map<string, Promise<Spare | undefined>>()

  has(address: string): boolean {
    return this.#byAddress.has(address)
  }

  /** @param spare may fail; the session then logs in when it needs that database */
  keep(address: string, spare: Promise<Spare>): void {
    this.#byAddress.set(
      address,
      spare.catch(() => undefined),
    )
  }

  /** Removes and returns the spare connection to an address if it is still open, and otherwise logs in. */
  async take(address: string, logIn: () => Promise<ServerConnection>): Promise<Spare> {
    const pending = this.#byAddress.get(address)
    this.#byAddress.delete(address)
    const spare = await pending
    if (spare?.server.peer.isClosed === false) return spare
    const server = await logIn()
    server.keepAwake()
    return { server, missing: new Map() }
  }

  close(): void {
    for (const pending of this.#byAddress.values()) void pending.then((spare) => spare?.server.close())
    this.#byAddress.clear()
  }
}
