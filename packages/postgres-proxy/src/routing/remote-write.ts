// Lets clients read their own writes. Sessions without a tenant read one nearby database, the reading database, which has
// replicated copies of other regions' tenants. After an INSERT that was routed to another region, a SELECT there could miss
// the row. So the response to the commit waits until the copy has it, or until readers no longer trust so old a copy.

import { systemClock } from '@meridian/loop'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import { IDLE, SERVER } from '../wire/messages.ts'
import { awaitCopy, isOutsideReading } from './await-copy.ts'
import { isCatalogFresh } from './facts/catalog.ts'
import type { RoutedSession } from './routed-session.ts'

/**
 * Tracks whether a transaction has written tenant rows in another database than the reading one, so that its commit has to wait.
 * Each session's router (`session-router.ts`) has one, reports statements and responses to it, and calls `waitFor` when a
 * transaction has ended.
 */
export class RemoteWrite {
  /** The time of the session's last commit that the reading database may lack. The session reads no copy there that is older. */
  floorMs = -Infinity
  /** When the session last committed a write of global rows. */
  globalCommitAtMs = -Infinity
  /** When the session last committed a write in each database. */
  readonly #committedAtMs = new Map<string, number>()
  #mayHaveWritten = false
  #writesGlobal = false
  #searchesGlobal = false
  #hasCommitted = false
  /** The last statement has failed or rolled back. */
  #isUndone = false

  /**
   * Notes a statement by its analysis, which is undefined if there is none. Returns whether the statement may write tenant
   * rows.
   */
  note(analysis: StatementAnalysis | undefined): boolean {
    // `isOpaque`: the statement may do more than its text shows, as through a function. COMMIT PREPARED may commit any write.
    const mayWrite =
      analysis === undefined || analysis.isOpaque || analysis.writes.has('tenant') || analysis.commitsPrepared === true
    this.#mayHaveWritten ||= mayWrite
    this.#writesGlobal ||= analysis?.writes.has('global') === true
    this.#searchesGlobal ||= analysis?.searchesGlobal === true
    return mayWrite
  }

  /**
   * Notes a statement of a session that has named its tenant. Such a statement may skip routing: during a move, the proxy can
   * send it straight to the new owner.
   */
  noteNamed(session: RoutedSession, prepared: Statement): void {
    const { destinations, server, upstream } = session
    // `isOn` says whether the proxy's checks of reads are switched on in this database. It is undefined before the first poll.
    const isOn = destinations.copyAt(server.address)?.view?.isOn
    if (this.#mayHaveWritten || prepared.shape.isBegin || isOn === false) return
    // `isSettled` means that the session is in its tenant's database. The call is made for its side effect: it starts to load
    // the schema, which the analysis needs, if the proxy's copy is outdated.
    if (isOn === true && upstream.isSettled) isCatalogFresh(session)
    this.note(destinations.catalog.analyze(prepared, server)?.analysis)
  }

  /**
   * Notes each response of the database. A transaction has committed if its tag is COMMIT, or if the database becomes idle
   * without an error or a rollback.
   *
   * @param detail the response's command tag, SQLSTATE or transaction status
   */
  noteResponse(type: number, detail: string): void {
    if (type === SERVER.error) this.#isUndone = true
    else if (type === SERVER.commandComplete) {
      this.#isUndone = detail === 'ROLLBACK'
      this.#hasCommitted ||= detail === 'COMMIT'
    } else if (type === SERVER.ready) this.#hasCommitted ||= detail.charCodeAt(0) === IDLE && !this.#isUndone
  }

  /** Whether the response to the transaction's commit may have to wait for the reading database. */
  mayWait(session: RoutedSession): boolean {
    return (this.#mayHaveWritten || this.#writesGlobal) && isOutsideReading(session)
  }

  /**
   * Whether a commit now would probably wait for a receipt: an LSN of the owner, which the copy reports once it has applied the
   * commit. A copy that is not complete yet counts too, because right after a move it is about to be.
   */
  needsReceipt(session: RoutedSession): boolean {
    if (!this.#mayHaveWritten || !this.mayWait(session)) return false
    const { destinations, server } = session
    const view = destinations.copyAt(destinations.reading.address ?? server.address)?.view
    // `absent` means that the reading database does not replicate all tenants, so its copy will not become complete.
    return view?.isOn === true && view.state !== 'absent'
  }

  /**
   * Whether the transaction may write both a tenant and global rows (those of no tenant). Its commit may then wait for the
   * database that owns the global rows.
   */
  get mayBeMixed(): boolean {
    return this.#mayHaveWritten && this.#writesGlobal
  }

  /** Whether the transaction has committed an UPDATE or DELETE of global rows, even if that has found none. */
  get hasSearchedGlobal(): boolean {
    return this.#searchesGlobal && this.#hasCommitted
  }

  /**
   * Returns the wait for the last responses of an ended transaction, if they need one.
   *
   * @param allowsOld the session's `meridian.max_age` lets it read an older copy than other sessions, so it waits even if no
   *   other session reads the copy
   */
  waitFor(session: RoutedSession, allowsOld: boolean): (() => Promise<void>) | undefined {
    if (!this.#mayHaveWritten || !this.#hasCommitted || !isOutsideReading(session)) return undefined
    return async () => {
      const atMs = systemClock.nowMs()
      // If the wait ends without proof that the copy has the commit, `floorMs` keeps this session from reading the copy too
      // early.
      if (!(await awaitCopy(session, allowsOld, () => session.askReceipt()))) this.floorMs = atMs
    }
  }

  /** Returns when the session last committed a write in any other database than this one. */
  lastCommitOutside(address: string): number {
    return Math.max(...this.#committedAtMs.entries().map(([other, atMs]) => (other === address ? -Infinity : atMs)))
  }

  /** Resets the state for the next transaction. @param address the database in which the transaction has ended */
  clear(address: string): void {
    if (this.#mayHaveWritten && this.#hasCommitted) this.#committedAtMs.set(address, systemClock.nowMs())
    if (this.#writesGlobal && this.#hasCommitted) this.globalCommitAtMs = systemClock.nowMs()
    this.#mayHaveWritten = this.#writesGlobal = this.#searchesGlobal = this.#hasCommitted = this.#isUndone = false
  }
}
