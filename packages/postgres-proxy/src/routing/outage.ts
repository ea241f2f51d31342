// Limits how long a statement waits for another region. Normally it waits for the hold time (`holdMs`), which covers a move, or
// a takeover by a standby. If that region is known to be down and nothing will replace it, such waits only fill the
// application's connection pool, and so also stall the requests that need only healthy regions. The statement then fails
// sooner.

import { systemClock } from '@meridian/loop'
import { refusal } from '@meridian/postgres/routing'
import type { Key } from '@meridian/topology'
import { refusalError } from '../wire/sql-error.ts'
import type { Admission } from './admission.ts'
import type { CopyView } from './facts/copy-watch.ts'
import type { RoutedSession } from './routed-session.ts'

/** The share of the hold time for which a statement waits for a database that is down: 3 s of the default 15 s. */
const BRIEF_SHARE = 1 / 5
const AGAIN_MS = 100

/** Whether a database has been silent for too long. @param mayBeReplaced a standby may take over what the statement needs */
export function isDown({ destinations, upstream }: RoutedSession, address: string, mayBeReplaced: boolean): boolean {
  const { login, holdMs } = upstream.options
  const silentMs = systemClock.nowMs() - destinations.watch(address, login).heardAtMs
  return silentMs > (mayBeReplaced ? holdMs : holdMs * BRIEF_SHARE)
}

/**
 * Whether a statement that needs all owners has waited as long as it may. `view` is the last poll of the session's database.
 *
 * @param sinceMs when it arrived
 */
export function isOverdue(session: RoutedSession, view: CopyView, sinceMs: number): boolean {
  const { destinations, server, upstream } = session
  const [waitedMs, { holdMs }] = [systemClock.nowMs() - sinceMs, upstream.options]
  if (waitedMs <= holdMs * BRIEF_SHARE) return false
  const others = destinations.owners.filter(({ address }) => address !== server.address)
  // If this database keeps a copy of every tenant, it is itself a standby that could take over. If it lacks some (`absent`), it
  // is no proof that they have a standby, so the statement does not wait for a takeover.
  return waitedMs > holdMs || others.some(({ address }) => isDown(session, address, view.state !== 'absent'))
}

/**
 * Keeps a statement from going to the owner of `key` (an encoded tenant) while that database is down: the statement waits
 * briefly, and is then refused. Returns undefined if it may go. `go.ts` calls this before it sends a statement to an owner.
 */
export function awaitOwner(session: RoutedSession, key: Key | undefined, sinceMs: number): Admission | undefined {
  const { destinations, server, tenancy, upstream } = session
  const owner = destinations.find(key)
  // The tenant that the client has named (`tenancy.current`) is exempt: the transaction belongs in that database anyway, and so
  // gets the whole hold time while it connects. So does a tenant without an owner, for which `find` returns a string.
  if (key === tenancy.current || typeof owner === 'string' || owner.clientAddress === server.address) return undefined
  if (!isDown(session, owner.clientAddress, destinations.standbys(owner).length > 0)) return undefined
  if (systemClock.nowMs() - sinceMs <= upstream.options.holdMs * BRIEF_SHARE)
    return { kind: 'wait', until: (signal) => destinations.changed(AGAIN_MS, signal) }
  return { kind: 'refuse', error: refusalError(refusal('owner-is-down', { region: owner.region ?? 'another region' })) }
}
