// In an emergency, an operator can force a database's fence (its check of tenant ownership) open without the control plane.
// Another region may have taken the tenants over meanwhile, so each client is warned at its login.

import { systemClock } from '@meridian/loop'
import type { Destinations } from '../destinations.ts'
import type { ServerLogin } from '../server-connection.ts'
import { errorResponse } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'

/** How long the first login to a database waits for a poll of its fence, ms. Its first statement would wait for that anyway. */
const POLL_MS_MAX = 2_000

/** Returns the warning for a new client, or undefined if its database is not forced open or the fence cannot be read. */
export async function forcedWarning(
  destinations: Destinations,
  address: string,
  login: ServerLogin,
  signal: AbortSignal,
): Promise<Buffer | undefined> {
  const watch = destinations.watch(address, login)
  const endMs = systemClock.nowMs() + POLL_MS_MAX
  while (watch.isUnread && systemClock.nowMs() < endMs && !signal.aborted)
    await destinations.changed(endMs - systemClock.nowMs(), signal)
  const { forced } = watch
  if (!forced) return undefined
  // The rows of a database arrive as one character for each byte.
  const reason = Buffer.from(forced.reason, 'latin1').toString()
  const text = `meridian: this database is forced open until ${new Date(forced.untilMs).toISOString()}: ${reason}`
  const hint = 'If another region has taken over, what you write here ends in the quarantine.'
  return errorResponse('WARNING', new SqlError(SQLSTATE.warning, text, hint))
}
