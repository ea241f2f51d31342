import { unlessAborted } from '@meridian/loop'
import { getOrInsert } from '@meridian/topology'
import { ownLogin } from './fence-watch.ts'
import { openShared } from './login/proxy-login.ts'
import { ServerConnection } from './server-connection.ts'
import type { Row, ServerLogin } from './server-connection.ts'

/** The most connections of one user to one database. */
export const CONNECTIONS_MAX = 4

/** One connection, and the queue of its users. */
interface Lane {
  users: number
  last?: Promise<unknown>
  server?: ServerConnection | undefined
  timer?: NodeJS.Timeout
}

const poolOf = (address: string, { parameters }: ServerLogin): string => `${address} ${parameters.get('user')}`

/** A small pool for each database and user, for queries of the proxy that cannot use the connection of a session. */
export class OwnConnections {
  readonly #name: string
  readonly #idleMs: number
  readonly #open: typeof openShared
  readonly #lanes = new Map<string, Lane[]>()

  /**
   * @param name the `application_name`
   * @param idleMs an unused connection is closed after this time
   * @param role `proxy` is only for SQL of the proxy itself
   */
  constructor(name: string, idleMs: number, role: 'client' | 'proxy' = 'client') {
    this.#open = role === 'proxy' ? openShared : (...given) => ServerConnection.open(...given)
    this.#name = name
    this.#idleMs = idleMs
  }

  /** Runs statements in one transaction. @throws as `ServerConnection.open` and `ask` */
  ask(address: string, login: ServerLogin, statements: readonly Buffer[], signal: AbortSignal): Promise<Row[]> {
    const lanes = getOrInsert(this.#lanes, poolOf(address, login), () =>
      Array.from({ length: CONNECTIONS_MAX }, (): Lane => ({ users: 0 })),
    )
    const lane = lanes.reduce((a, b) => (b.users < a.users ? b : a))
    const run = async (before: Lane['last']): Promise<Row[]> => {
      await before
      signal.throwIfAborted()
      if (lane.server?.peer.isClosed !== false) lane.server = await this.#open(address, this.#loginOf(login), signal)
      return lane.server.ask(statements, signal)
    }
    lane.users++
    clearTimeout(lane.timer)
    const results = run(lane.last)
    lane.last = results
      .catch(() => disconnect(lane))
      .then(() => {
        if (--lane.users === 0) lane.timer = setTimeout(() => disconnect(lane), this.#idleMs).unref()
      })
    return unlessAborted(results, signal)
  }

  isConnected(address: string, login: ServerLogin): boolean {
    return this.#lanes.get(poolOf(address, login))?.[0]?.server?.peer.isClosed === false
  }

  close(): void {
    for (const lane of [...this.#lanes.values()].flat()) disconnect(lane)
    this.#lanes.clear()
  }

  #loginOf(session: ServerLogin): ServerLogin {
    const login = ownLogin(session, this.#name)
    return { ...login, parameters: new Map(login.parameters).set('idle_session_timeout', String(2 * this.#idleMs)) }
  }
}

function disconnect(lane: Lane): void {
  lane.server?.close()
  lane.server = undefined
}
