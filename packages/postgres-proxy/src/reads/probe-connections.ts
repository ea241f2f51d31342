// The proxy's own connections for probes, the queries that find the tenants of a statement. A session's connection cannot
// serve them in another region, or while its statement runs.

import { unlessAborted } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Results } from '@meridian/postgres/statements'
import { getOrInsert } from '@meridian/topology'
import { ownLogin } from '../fence-watch.ts'
import { ServerConnection, statement } from '../server-connection.ts'
import type { ServerLogin } from '../server-connection.ts'
import { asBytes } from '../wire/messages.ts'
import { lookUpList, tenantIn } from './owners.ts'

/** The most connections of one user to one database. */
const CONNECTIONS_MAX = 4
/** An unused connection is closed after this time, ms. */
const IDLE_MS = 30_000

/** One connection, and the queue of its users. */
interface Lane {
  users: number
  last?: Promise<unknown>
  server?: ServerConnection | undefined
  timer?: NodeJS.Timeout
}

const poolOf = (address: string, { parameters }: ServerLogin): string => `${address} ${parameters.get('user')}`

/** A small pool for each database and user, shared by all sessions of a proxy. */
export class ProbeConnections {
  readonly #lanes = new Map<string, Lane[]>()

  /** Runs queries in one snapshot, as `role`. @throws if the database does not answer, or refuses the login or the role */
  ask(
    address: string,
    login: ServerLogin,
    role: string,
    queries: readonly string[],
    signal: AbortSignal,
  ): Promise<Results> {
    const lanes = getOrInsert(this.#lanes, poolOf(address, login), () =>
      Array.from({ length: CONNECTIONS_MAX }, (): Lane => ({ users: 0 })),
    )
    const lane = lanes.reduce((a, b) => (b.users < a.users ? b : a))
    const run = async (before: Lane['last']): Promise<Results> => {
      await before
      signal.throwIfAborted()
      if (lane.server?.peer.isClosed !== false)
        lane.server = await ServerConnection.open(address, loginOf(login), signal)
      const setRole = statement(`select set_config('role', $1, true)`, [asBytes(role)])
      const rows = await lane.server.ask([setRole, statement(COPY_LEASE.lookUpSql, [lookUpList(queries)])], signal)
      return rows.slice(1).map((row) => tenantIn(row))
    }
    lane.users++
    clearTimeout(lane.timer)
    const results = run(lane.last)
    lane.last = results
      .catch(() => disconnect(lane))
      .then(() => {
        if (--lane.users === 0) lane.timer = setTimeout(() => disconnect(lane), IDLE_MS).unref()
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
}

function loginOf(session: ServerLogin): ServerLogin {
  const login = ownLogin(session, 'meridian probes')
  return { ...login, parameters: new Map([...login.parameters, ['idle_session_timeout', String(2 * IDLE_MS)]]) }
}

function disconnect(lane: Lane): void {
  lane.server?.close()
  lane.server = undefined
}
