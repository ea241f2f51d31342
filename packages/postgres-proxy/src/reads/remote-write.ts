// Lets clients read their own writes. Sessions without a tenant read one nearby database, the reading database, which has
// replicated copies of other regions' tenants. After an INSERT that was routed to another region, a SELECT there could miss
// the row. So the response to the commit waits until the copy has it, or until readers no longer trust so old a copy.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import type { Row } from '../server-connection.ts'
import type { Statement } from '../sql/statements.ts'
import { IDLE, SERVER } from '../wire/messages.ts'
import { isCatalogFresh } from './catalog.ts'
import type { CheckedSession } from './checked-session.ts'
import { COPY_EVERY_MS, SAFE_SHARE } from './copy-watch.ts'
import type { CopyView } from './copy-watch.ts'

/** A commit's rows arrive with its response, and are applied a moment later. So its first polls have this interval, ms. */
const FIRST_POLLS_EVERY_MS = 4

/**
 * Whether a poll has found the commit of time `atMs` in the copy. The last argument is its receipt: the writer's node name
 * and LSN.
 */
const hasCommit = (view: CopyView, atMs: number, [node = '', lsn]: Row): boolean =>
  view.currentAtMs >= atMs || (view.completeAtMs >= view.polledAtMs && (view.receipts[node] ?? 0) >= Number(lsn))

/**
 * Tracks whether a transaction has written tenant rows in another database than the reading one, so that its commit has to
 * wait.
 */
export class RemoteWrite {
  /** The time of the session's last commit that the reading database may lack. */
  floorMs = -Infinity
  /** The transaction has left a late copy to read at an owner. It then waits like a write, so that no later read goes back. */
  hasReadAtOwner = false
  /** When the session last committed a write in each database. */
  readonly #committedAtMs = new Map<string, number>()
  #mayHaveWritten = false
  #writesGlobal = false
  #hasCommitted = false
  /** The last statement has failed or rolled back. */
  #isUndone = false

  /**
   * Notes a statement by its analysis, which is undefined if there is none. Returns whether the statement may write tenant
   * rows.
   */
  note(analysis: StatementAnalysis | undefined): boolean {
    const mayWrite =
      analysis === undefined || analysis.isOpaque || analysis.writes.has('tenant') || analysis.commitsPrepared === true
    this.#mayHaveWritten ||= mayWrite
    this.#writesGlobal ||= analysis?.writes.has('global') === true
    return mayWrite
  }

  /** Notes a statement of a session that has named its tenant. It may be sent ahead, without being checked. */
  noteNamed(session: CheckedSession, prepared: Statement): void {
    const { destinations, server, upstream } = session
    const isOn = destinations.copyAt(server.address)?.view?.isOn
    if (this.#mayHaveWritten || prepared.shape.isBegin || isOn === false) return
    if (isOn === true && upstream.isSettled) isCatalogFresh(session)
    this.note(destinations.catalog.analyze(prepared, server)?.analysis)
  }

  /** Notes each response of the database. @param detail the response's command tag, SQLSTATE or transaction status */
  noteResponse(type: number, detail: string): void {
    if (type === SERVER.error) this.#isUndone = true
    else if (type === SERVER.commandComplete) {
      this.#isUndone = detail === 'ROLLBACK'
      this.#hasCommitted ||= detail === 'COMMIT'
    } else if (type === SERVER.ready) this.#hasCommitted ||= detail.charCodeAt(0) === IDLE && !this.#isUndone
  }

  /** Whether the response to the transaction's commit may have to wait for the reading database. */
  mayWait({ destinations, server }: CheckedSession): boolean {
    const mayBeAhead = this.#mayHaveWritten || this.#writesGlobal || this.hasReadAtOwner
    if (!mayBeAhead || server.address === destinations.reading.address) return false
    return destinations.copyAt(server.address)?.view?.isOn !== false
  }

  /** Whether a commit now would probably wait for a receipt. Right after a move, the copy is about to become complete. */
  needsReceipt(session: CheckedSession): boolean {
    if (!this.#mayHaveWritten || !this.mayWait(session)) return false
    const { destinations, server } = session
    const view = destinations.copyAt(destinations.reading.address ?? server.address)?.view
    return view?.isOn === true && view.state !== 'absent'
  }

  /** Whether the transaction may write global rows together with a tenant, so that its commit may wait for the home. */
  get mayBeMixed(): boolean {
    return this.#mayHaveWritten && this.#writesGlobal
  }

  /** Returns what the last responses of an ended transaction wait for. @param allowsOld see `awaitCopy` */
  waitFor(session: CheckedSession, allowsOld: boolean): (() => Promise<void>) | undefined {
    const hasWritten = this.#mayHaveWritten && this.#hasCommitted
    if (!(hasWritten || this.hasReadAtOwner) || !this.mayWait(session)) return undefined
    return async () => {
      const atMs = systemClock.nowMs()
      // After a mere read, the session may still allow older rows, and then read a copy that lacks what it has seen.
      if (!(await awaitCopy(session, allowsOld, hasWritten)) && hasWritten) this.floorMs = atMs
    }
  }

  /** Returns when the session last committed a write in any other database than this one. */
  lastCommitOutside(address: string): number {
    return Math.max(...this.#committedAtMs.entries().map(([other, atMs]) => (other === address ? -Infinity : atMs)))
  }

  /** Resets the state for the next transaction. @param address the database in which the transaction has ended */
  clear(address: string): void {
    if (this.#mayHaveWritten && this.#hasCommitted) this.#committedAtMs.set(address, systemClock.nowMs())
    this.#mayHaveWritten = this.#writesGlobal = this.#hasCommitted = this.#isUndone = this.hasReadAtOwner = false
  }
}

/**
 * Waits after a commit of tenant rows outside the reading database. Afterwards, no session of this region reads the copy
 * without that commit, unless its role allows older rows. See `COPY_LEASE`.
 *
 * @param allowsOld this session allows older rows, so it needs the commit there even if nobody else reads
 * @param hasWritten false after a read, which waits for the heartbeats because a receipt would write
 * @returns whether the reading database is known to have the commit
 */
async function awaitCopy(session: CheckedSession, allowsOld: boolean, hasWritten: boolean): Promise<boolean> {
  const { destinations, upstream } = session
  const atMs = systemClock.nowMs()
  // After this time, a copy without the commit is too old for ordinary readers anyway.
  const endMs = atMs + COPY_LEASE.ageMs / SAFE_SHARE
  let receipt: Row | undefined
  for (;;) {
    const { copy } = destinations.watch(destinations.reading.address ?? session.server.address, upstream.options.login)
    const { view } = copy
    if (view !== undefined && view.polledAtMs >= atMs) {
      // `isOn`: the proxy's checks of reads are enabled. `isUnread`: no proxy relies on this copy now, and any that starts to
      // will see this commit.
      if (!view.isOn || hasCommit(view, atMs, receipt ?? [])) return true
      if (view.isUnread && !(allowsOld && view.state === 'complete')) return false
    }
    const nowMs = systemClock.nowMs()
    const leftMs = endMs - nowMs
    if (leftMs <= 0) return false
    const hasJustMissed = receipt !== undefined && (view?.polledAtMs ?? 0) >= atMs && nowMs - atMs < COPY_EVERY_MS
    // A copy that is not complete needs no receipt, which may cost a round trip.
    if (hasWritten && receipt === undefined && view?.isOn === true && view.state === 'complete')
      receipt = await session.askReceipt()
    else if (hasJustMissed)
      await copy.next('writer', nowMs - FIRST_POLLS_EVERY_MS, FIRST_POLLS_EVERY_MS, session.ended.signal)
    else await copy.next('writer', atMs, Math.min(leftMs, COPY_EVERY_MS), session.ended.signal)
    session.ended.signal.throwIfAborted()
  }
}
