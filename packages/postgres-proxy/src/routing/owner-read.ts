// Keeps a row from going back to an earlier value. A session without a tenant reads the replicated copy in its region's database
// (the reading database), and goes to the tenant's owner while that copy lags (is late). The copy can be ahead of the owner, which
// shows a commit only once its synchronous standby has confirmed it. So the read first waits until the owner shows every commit
// that the copy may have shown.

import { systemClock } from '@meridian/loop'
import { refusal } from '@meridian/postgres/routing'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import type { Key } from '@meridian/topology'
import { refusalError } from '../wire/sql-error.ts'
import type { Admission } from './admission.ts'
import { COPY_EVERY_MS, isAfterReadsOf } from './facts/copy-watch.ts'
import { onlyReads } from './harmless.ts'
import { isDown } from './outage.ts'
import type { RoutedSession } from './routed-session.ts'

/** One for each session. `go.ts` calls it. */
export class OwnerRead {
  /** The transaction has left a late copy to read at an owner. */
  #hasLeftCopy = false

  /** Prepares a statement that leaves a late copy for the owner of `key`. Returns undefined if it may go at once. */
  leaveLateCopy(
    session: RoutedSession,
    analysis: StatementAnalysis,
    key: Key | undefined,
    sinceMs: number,
  ): Admission | undefined {
    const { destinations, server, tenancy, upstream } = session
    // The rule concerns only a read without a named tenant that comes from the reading database, and goes to another one.
    if (tenancy.current !== undefined || !onlyReads(analysis)) return undefined
    if (server.address !== destinations.reading.address && !this.#hasLeftCopy) return undefined
    const owner = destinations.find(key)
    if (typeof owner === 'string' || owner.clientAddress === destinations.reading.address) return undefined
    this.#hasLeftCopy = true

    const { login, holdMs } = upstream.options
    const { copy, failure } = destinations.watch(owner.clientAddress, login)
    // `copy` has the polls of the owner. Before the first result (`view`), the read waits, unless the owner cannot be reached: it
    // then goes, because the session's attempt to connect has its own wait, and reports the cause. After that result, it goes if
    // the owner has no synchronous standby, or shows all commits from before the read arrived (`sinceMs`). Only a poll that is
    // newer than the reads of the copy proves the former, because synchronous mode may have begun since an older one.
    const { address } = destinations.reading
    const lateCopy = address === undefined ? undefined : destinations.copyAt(address)?.view
    const mayGo =
      copy.view === undefined
        ? failure !== undefined || isDown(session, owner.clientAddress, false)
        : (!copy.isSynchronous && isAfterReadsOf(copy.view, lateCopy)) || copy.visibleCommits.check(sinceMs)
    if (mayGo) return undefined
    // `holdMs` is the longest time for which the proxy lets a statement wait.
    if (systemClock.nowMs() - sinceMs <= holdMs)
      return { kind: 'wait', until: (signal) => destinations.changed(COPY_EVERY_MS, signal) }
    const region = owner.region ?? 'the region of the tenant'
    return { kind: 'refuse', error: refusalError(refusal('owner-awaits-standby', { region })) }
  }

  /** Resets the state for the next transaction. */
  clear(): void {
    this.#hasLeftCopy = false
  }
}
