// The waits of a session for its lock connection. The client's own database is idle meanwhile, so the proxy enforces
// `statement_timeout` and cancel requests itself. The home is the database that owns the global tables.

import { LinkedAbort, systemClock } from '@meridian/loop'
import { CANCELED } from '../session/cancel.ts'
import type { SessionContext } from '../session/context.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { BlockedBackends, DEADLOCK } from './deadlocks.ts'
import type { LockConnection } from './lock-connection.ts'
import type { LockSettings } from './lock-settings.ts'

const CHECK_EVERY_MS = 50
const TIMED_OUT = new SqlError(SQLSTATE.canceled, 'canceling statement due to statement timeout')
const SILENT = 'the home does not answer'

export const NO_HOME: SqlError = new SqlError(
  SQLSTATE.notNow,
  'meridian: this statement uses an advisory lock, and the home is not available',
  'See: meridian status',
)

/** Waits until the connection's database has proven to be the home, and gives the connection up if that takes too long. */
export async function awaitHome(
  session: SessionContext,
  connection: LockConnection,
  signal: AbortSignal,
): Promise<void> {
  const endMs = systemClock.nowMs() + session.upstream.options.holdMs
  while (!connection.isClosed && !connection.isAtHome()) {
    if (systemClock.nowMs() > endMs) return connection.lose(SILENT)
    await systemClock.sleep(CHECK_EVERY_MS, signal)
  }
}

/** Waits until the connection's lock statement has ended. Returns the reason if the proxy has tried to cancel it. */
export async function superviseWait(
  session: SessionContext,
  connection: LockConnection,
  { statementTimeoutMs, deadlockTimeoutMs }: LockSettings,
  interruption: AbortSignal,
): Promise<SqlError | undefined> {
  const [startMs, blocked] = [systemClock.nowMs(), new BlockedBackends()]
  let [checkedAtMs, provenAtMs] = [startMs, startMs]
  let reason: SqlError | undefined
  using done = new LinkedAbort(session.ended.signal)
  void Promise.resolve(connection.work).then(() => done.abort())
  for (;;) {
    await systemClock.sleep(CHECK_EVERY_MS, done.signal).catch(() => {})
    if (done.signal.aborted) return reason
    const nowMs = systemClock.nowMs()
    if (connection.isAtHome()) provenAtMs = nowMs
    else if (nowMs - provenAtMs > session.upstream.options.holdMs) connection.lose(SILENT)
    if (interruption.aborted) reason ??= CANCELED
    else if (statementTimeoutMs > 0 && nowMs - startMs >= statementTimeoutMs) reason ??= TIMED_OUT
    else if (nowMs - checkedAtMs >= deadlockTimeoutMs) {
      checkedAtMs = nowMs
      const isDeadlock = await blocked.isDeadlock(session).catch((error: unknown) => session.events.onEnd(error))
      if (isDeadlock === true) reason ??= DEADLOCK
    }
    if (reason !== undefined) await connection.cancel()
  }
}
