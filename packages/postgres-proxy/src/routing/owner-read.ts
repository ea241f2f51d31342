// Keeps reads monotonic. A session without a tenant reads the replicated copy in its region's database (the reading database),
// and goes to the tenant's owner while that copy lags (is late). Neither change may make a row go back to an earlier value:
//
// - From the copy to the owner: the read first waits until the owner shows every commit that the copy may have shown. The copy
//   can be ahead, because an owner shows a commit only once its synchronous standby has confirmed it.
// - From the owner to the copy: the read's last response waits until the copy has caught up, or is too old for anybody to read.
//   Otherwise a client could see a new row at the owner, and miss it in its next read of the copy.

import { systemClock } from '@meridian/loop'
import { refusal } from '@meridian/postgres/routing'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import type { Key } from '@meridian/topology'
import { refusalError } from '../wire/sql-error.ts'
import type { Admission } from './admission.ts'
import { awaitCopy, isOutsideReading } from './await-copy.ts'
import { COPY_EVERY_MS, isAfterReadsOf } from './facts/copy-watch.ts'
import { onlyReads } from './harmless.ts'
import { isDown } from './outage.ts'
import type { RoutedSession } from './routed-session.ts'

/** One for each session. `go.ts` calls `leaveLateCopy` for the first rule, and the router calls `waitFor` for the second. */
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

  /** Whether the transaction's last response will wait for the region's copy. */
  mayWait(session: RoutedSession): boolean {
    return this.#hasLeftCopy && isOutsideReading(session)
  }

  /**
   * Returns the wait of the second rule, for the last responses of an ended transaction, if they need one. It relies on the
   * owner's periodic heartbeats to show that the copy has caught up. Asking the owner for an LSN would be quicker, but is
   * itself a write.
   *
   * @param allowsOld the session accepts an older copy than others do. The wait has a time limit, so such a session can still
   * miss a row that it has seen, if the copy stays late
   */
  waitFor(session: RoutedSession, allowsOld: boolean): (() => Promise<void>) | undefined {
    return this.mayWait(session) ? async () => void (await awaitCopy(session, allowsOld)) : undefined
  }

  /** Resets the state for the next transaction. */
  clear(): void {
    this.#hasLeftCopy = false
  }
}
