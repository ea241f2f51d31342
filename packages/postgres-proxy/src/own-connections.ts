import { getOrInsert } from '@meridian/topology'
import { ownLogin } from './fence-watch.ts'
import { ServerConnection } from './server-connection.ts'
import type { Row, ServerLogin } from './server-connection.ts'

/** A pool of connections for queries of the proxy that any role may run, and that cannot use the connection of a session. */
export class OwnConnections {
  readonly #name: string
  readonly #idleMs: number
  /** The idle connections to each address, with the timers that close them. */
  readonly #idle = new Map<string, Map<ServerConnection, NodeJS.Timeout>>()
  #isClosed = false

  /** @param name the `application_name` */
  constructor(name: string, idleMs: number) {
    this.#name = name
    this.#idleMs = idleMs
  }

  /** @param login is used if no connection is idle @throws as `ServerConnection.open` and `ask` */
  async ask(address: string, login: ServerLogin, query: Buffer, signal: AbortSignal): Promise<Row[]> {
    const idle = getOrInsert(this.#idle, address, () => new Map())
    const server = [...idle.keys()].findLast(({ peer }) => !peer.isClosed) ?? (await this.#open(address, login, signal))
    clearTimeout(idle.get(server))
    idle.delete(server)
    const close = (): void => {
      idle.delete(server)
      server.close()
    }
    try {
      const rows = await server.ask([query], signal)
      idle.set(server, setTimeout(close, this.#isClosed ? 0 : this.#idleMs).unref())
      return rows
    } catch (error) {
      close()
      throw error
    }
  }

  close(): void {
    this.#isClosed = true
    for (const [server, timer] of this.#idle.values().flatMap((idle) => idle)) {
      clearTimeout(timer)
      server.close()
    }
    this.#idle.clear()
  }

  #open(address: string, login: ServerLogin, signal: AbortSignal): Promise<ServerConnection> {
    const own = ownLogin(login, this.#name)
    const parameters = new Map(own.parameters).set('idle_session_timeout', String(2 * this.#idleMs))
    return ServerConnection.open(address, { ...own, parameters }, signal)
  }
}
