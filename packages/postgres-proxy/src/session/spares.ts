import type { ServerConnection } from '../server-connection.ts'
import type { SessionState } from './session-state.ts'

/** A connection that is not in use, and the state that it has. */
export interface Spare {
  readonly server: ServerConnection
  /** Undefined: it is only logged in. */
  readonly had?: SessionState
  /** The statements of that state which it could not prepare. */
  readonly missing: Map<string, Buffer>
}

/** The connections of one session to databases that it does not use now, by address. */
export class Spares {
  /** Undefined if it could not be made. */
  readonly #kept = new Map<string, Promise<Spare | undefined>>()

  has(address: string): boolean {
    return this.#kept.has(address)
  }

  /** @param spare may fail; the session then logs in when it needs that database */
  keep(address: string, spare: Promise<Spare>): void {
    this.#kept.set(
      address,
      spare.catch(() => undefined),
    )
  }

  /** The one that is kept, if it is still open; else a new one. */
  async take(address: string, logIn: () => Promise<ServerConnection>): Promise<Spare> {
    const kept = this.#kept.get(address)
    this.#kept.delete(address)
    const spare = await kept
    if (spare?.server.peer.isClosed === false) return spare
    const server = await logIn()
    server.keepAwake()
    return { server, missing: new Map() }
  }

  close(): void {
    for (const kept of this.#kept.values()) void kept.then((spare) => spare?.server.close())
    this.#kept.clear()
  }
}
