import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Verdict } from '@meridian/postgres/statements'
import type { Row } from '../server-connection.ts'
import type { Statement } from '../sql/statements.ts'
import { IDLE, SERVER } from '../wire/messages.ts'
import { isCatalogFresh } from './catalog.ts'
import type { CheckedSession } from './checked-session.ts'
import { COPY_EVERY_MS, SAFE_SHARE } from './copy-watch.ts'
import type { CopyView } from './copy-watch.ts'

/** Whether a look has found a commit in the copy. @param receipt the answer to `COPY_LEASE.receiptSql` after it */
const hasCommit = (view: CopyView, atMs: number, [node = '', lsn]: Row): boolean =>
  view.currentAtMs >= atMs || (view.completeAtMs >= view.polledAtMs && (view.receipts[node] ?? 0) >= Number(lsn))

/** Whether a transaction has written tenant rows in another database than the reading one, so that its commit has to wait. */
export class RemoteWrite {
  /** Of the session's last commit that the reading database may lack. */
  floorMs = -Infinity
  /** When the session last committed a write in each database. */
  readonly #committedAtMs = new Map<string, number>()
  #mayHaveWritten = false
  #writesGlobal = false
  #hasCommitted = false
  /** The last statement has failed or rolled back. */
  #isUndone = false

  /** Of a statement of the transaction. Undefined: it has none. @returns whether that may write tenant rows */
  note(verdict: Verdict | undefined): boolean {
    const mayWrite = verdict === undefined || verdict.isOpaque || verdict.writes.has('tenant')
    this.#mayHaveWritten ||= mayWrite
    this.#writesGlobal ||= verdict?.writes.has('global') === true
    return mayWrite
  }

  /** Of a statement of a session that has named its tenant. It may be sent ahead, without being checked. */
  noteNamed(session: CheckedSession, prepared: Statement): void {
    const { destinations, server, upstream } = session
    const isOn = destinations.copyAt(server.address)?.view?.isOn
    if (this.#mayHaveWritten || prepared.shape.isBegin || isOn === false) return
    if (isOn === true && upstream.isSettled) isCatalogFresh(session)
    this.note(destinations.catalog.analyze(prepared, server)?.verdict)
  }

  /** Of each answer of the database. @param detail see `detailOf` */
  heard(type: number, detail: string): void {
    if (type === SERVER.error) this.#isUndone = true
    else if (type === SERVER.commandComplete) {
      this.#isUndone = detail === 'ROLLBACK'
      this.#hasCommitted ||= detail === 'COMMIT'
    } else if (type === SERVER.ready) this.#hasCommitted ||= detail.charCodeAt(0) === IDLE && !this.#isUndone
  }

  /** Whether the answer to its commit may have to wait for the reading database. */
  mayWait({ destinations, server }: CheckedSession): boolean {
    if (!(this.#mayHaveWritten || this.#writesGlobal) || server.address === destinations.reading.address) return false
    return destinations.copyAt(server.address)?.view?.isOn !== false
  }

  /** The transaction has ended. @param allowsOld see `awaitCopy` @returns what its last answers wait for */
  waitFor(session: CheckedSession, allowsOld: boolean): (() => Promise<void>) | undefined {
    if (!this.#mayHaveWritten || !this.#hasCommitted || !this.mayWait(session)) return undefined
    return async () => {
      const atMs = systemClock.nowMs()
      if (!(await awaitCopy(session, allowsOld))) this.floorMs = atMs
    }
  }

  /** Returns when the session last committed a write in any other database than this one. */
  lastCommitOutside(address: string): number {
    return Math.max(...this.#committedAtMs.entries().map(([other, atMs]) => (other === address ? -Infinity : atMs)))
  }

  /** @param address the database in which the transaction has ended */
  clear(address: string): void {
    if (this.#mayHaveWritten && this.#hasCommitted) this.#committedAtMs.set(address, systemClock.nowMs())
    this.#mayHaveWritten = this.#writesGlobal = this.#hasCommitted = this.#isUndone = false
  }
}

/**
 * After a commit of tenant rows in another database than the reading one. When it returns, no session of this region reads
 * under a copy lease without that commit, unless its role allows older rows. See `COPY_LEASE`.
 *
 * @param allowsOld this session does, so it needs the commit there even if nobody else reads
 * @returns whether the reading database is known to have the commit
 */
async function awaitCopy(session: CheckedSession, allowsOld: boolean): Promise<boolean> {
  const { destinations, upstream } = session
  const atMs = systemClock.nowMs()
  const endMs = atMs + COPY_LEASE.ageMs / SAFE_SHARE
  let receipt: Row | undefined
  for (;;) {
    const { copy } = destinations.watch(destinations.reading.address ?? session.server.address, upstream.options.login)
    const { view } = copy
    if (view !== undefined && view.polledAtMs >= atMs) {
      if (!view.isOn || hasCommit(view, atMs, receipt ?? [])) return true
      if (view.isUnread && !(allowsOld && view.state === 'complete')) return false
    }
    const leftMs = endMs - systemClock.nowMs()
    if (leftMs <= 0) return false
    // A copy that is not complete needs no receipt, which costs a round trip.
    if (receipt === undefined && view?.isOn === true && view.state === 'complete') receipt = await session.askReceipt()
    else await copy.next('writer', atMs, Math.min(leftMs, COPY_EVERY_MS), session.ended.signal)
    session.ended.signal.throwIfAborted()
  }
}
