// A hold makes a login or a transaction wait, instead of failing, while its tenant has no usable database, as during a move
// or a failover. It tries again whenever the routes change.

import { LinkedAbort, systemClock, withTimeLimit } from '@meridian/loop'
import { PROXY_SESSIONS } from '@meridian/postgres'
import { formatMs, messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import type { Destination } from '../destinations.ts'
import { ServerConnection } from '../server-connection.ts'
import { ConnectionLost, SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { PermitOptions } from './permit.ts'

/** Pause between two attempts to connect, ms. */
const CONNECT_EVERY_MS = 200
/** One step, such as a login, may take this share of the time for which a session is held. */
const STEP_SHARE = 1 / 3

/** Runs one exchange with a database under a time limit, so that a silent one does not use up the hold. */
export type Step = <T>(call: (signal: AbortSignal) => Promise<T>) => Promise<T>

export const stepsOf =
  ({ holdMs }: PermitOptions, signal: AbortSignal): Step =>
  (call) =>
    withTimeLimit(
      systemClock,
      holdMs * STEP_SHARE,
      (limited) =>
        call(limited).catch((error: unknown) => {
          const isLate = limited.aborted && !signal.aborted && !(error instanceof SqlError)
          throw isLate ? new ConnectionLost(limited.reason) : error
        }),
      signal,
    )

/**
 * Logs in to a database. The connection that polls its tenant ownership opens meanwhile, so the first statement need not
 * wait for it. The session records its proxy, so that the database's agent can end it if the proxy falls silent.
 */
export async function logIn(
  { destinations, login }: PermitOptions,
  address: string,
  step: Step,
): Promise<ServerConnection> {
  destinations.watch(address, login)
  const noteSql = PROXY_SESSIONS.noteSql(destinations.proxyId)
  const server = await step((limited) => ServerConnection.open(address, login, limited, noteSql))
  destinations.watchUse.connected(server, login)
  return server
}

export interface NotYet {
  readonly why: string
  readonly pauseMs: number
}

/**
 * Repeats `attempt` with the present destination until it returns a connection, for at most `holdMs`.
 *
 * @param interruption ends the hold between two attempts. Unlike `signal`, it leaves the session's connection usable
 */
export async function hold(
  options: PermitOptions,
  key: Key | undefined,
  signal: AbortSignal,
  attempt: (destination: Destination, step: Step) => Promise<NotYet | ServerConnection>,
  interruption?: AbortSignal,
): Promise<ServerConnection> {
  const { destinations, login, holdMs } = options
  const endMs = systemClock.nowMs() + holdMs
  const step = stepsOf(options, signal)
  using paused = new LinkedAbort(signal, interruption)
  /** The latest refusal. It stays in the error, because a slow last attempt would otherwise hide the cause. */
  let refusal: string | undefined
  for (;;) {
    const { version } = destinations
    // `find` returns a string, the reason, if the tenant has no database. While the proxy has no routes at all, `watchOwn`
    // asks the databases of its own region what they own.
    const found = destinations.find(key)
    if (typeof found !== 'string' && found.region !== undefined)
      destinations.link(found.clientAddress).region = found.region
    const notYet =
      typeof found === 'string'
        ? { why: found, pauseMs: destinations.watchOwn(login) ? CONNECT_EVERY_MS : holdMs }
        : await attempt(found, step).catch((error: unknown) => {
            if (error instanceof SqlError && error.code !== SQLSTATE.notNow) throw error
            const why = `${found.clientAddress}: ${messageOf(error)}`
            if (error instanceof SqlError) refusal = why
            return { why, pauseMs: CONNECT_EVERY_MS }
          })
    if (notYet instanceof ServerConnection) return notYet
    const leftMs = endMs - systemClock.nowMs()
    if (leftMs <= 0)
      throw new SqlError(
        SQLSTATE.notNow,
        `the tenant was not available for ${formatMs(holdMs)}: ${notYet.why}${[undefined, notYet.why].includes(refusal) ? '' : `; before that, ${refusal}`}`,
        'Nothing of the waiting transaction has run. Connect again; if that fails too, see: meridian status',
      )
    if (version === destinations.version) await destinations.changed(Math.min(notYet.pauseMs, leftMs), paused.signal)
    paused.signal.throwIfAborted()
  }
}
