// A session without a tenant reads its region's copy, and goes to the owner while that copy is late. Neither change may make
// a row go back to an earlier value:
//
// - From the copy to the owner: the read first waits until the owner shows every commit that the copy may have shown.
// - From the owner to the copy: the read is answered like a write, when no session can read the copy without what it has seen.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Key } from '@meridian/topology'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Admission } from './admission.ts'
import type { CheckState, Pending } from './check-state.ts'
import { COPY_EVERY_MS } from './copy-watch.ts'
import { onlyReads } from './forwarding.ts'
import { isDown } from './outage.ts'

/** Prepares a statement that leaves a late copy for the owner of `key`. Returns undefined if it may go at once. */
export function leaveLateCopy(state: CheckState, key: Key | undefined, pending: Pending): Admission | undefined {
  const { session, settings, write } = state
  const { destinations, server, tenancy, upstream } = session
  if (tenancy.current !== undefined || settings.allowsOld || !onlyReads(pending.analyzed?.analysis)) return undefined
  if (server.address !== destinations.reading.address && !write.hasReadAtOwner) return undefined
  const owner = destinations.find(key)
  if (typeof owner === 'string' || owner.clientAddress === destinations.reading.address) return undefined
  write.hasReadAtOwner = true

  const { login, holdMs } = upstream.options
  const { copy, failure } = destinations.watch(owner.clientAddress, login)
  // The session itself waits for an owner that cannot be reached, and reports the cause.
  const mayGo =
    copy.view === undefined
      ? failure !== undefined || isDown(session, owner.clientAddress, false)
      : !copy.isSynchronous || copy.visibleCommits.check(pending.sinceMs)
  if (mayGo) return undefined
  if (systemClock.nowMs() - pending.sinceMs <= holdMs)
    return { kind: 'wait', until: (signal) => destinations.changed(COPY_EVERY_MS, signal) }
  const error = new SqlError(
    SQLSTATE.notNow,
    `meridian: this database has no current copy, and commits in ${owner.region ?? 'the region of the tenant'} wait for their synchronous standby`,
    `See meridian status. Or allow older rows: SET ${COPY_LEASE.maxAge} = '1h'.`,
  )
  return { kind: 'refuse', error }
}
