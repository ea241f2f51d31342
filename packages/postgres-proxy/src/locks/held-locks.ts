// Manages the advisory locks of one client session. So that all regions share them, the proxy takes them on a second
// connection, the lock connection, to the home: the database that owns the global tables. This file opens that connection on
// demand, runs lock statements on it, and releases the locks when the session's transaction or the session ends.
// `session-locks.ts`, which handles the client's messages, is the main caller.
//
// A lock statement is a SELECT that only takes or releases advisory locks. The journal lists a transaction's lock statements
// with their outcomes: if the proxy runs the transaction again in another database, they get those outcomes, and no lock is
// taken twice. `session.server` is the session's own connection, and `session.exchange` tracks what is unanswered on it.

import { systemClock } from '@meridian/loop'
import { RUN } from '../routing/admission.ts'
import type { Admission } from '../routing/admission.ts'
import type { SessionContext } from '../session/context.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { waitsFor } from './deadlocks.ts'
import { Freshness } from './freshness.ts'
import { Journal } from './journal.ts'
import { LockConnection } from './lock-connection.ts'
import type { LockRequest } from './lock-connection.ts'
import { awaitHome, NO_HOME, superviseWait } from './lock-wait.ts'
import type { Release } from './releases.ts'

/** A statement that runs this long is checked for a deadlock with its own session's locks. */
const DEADLOCK_AFTER_MS = 1000

/**
 * Keeps two rules: a session that loses its locks is ended, and the locks are not released while one of the session's
 * statements can still commit.
 */
export class HeldLocks {
  /**
   * Remembers when the session last got a lock. The session's later reads wait until its database has replicated what the lock's
   * previous holder committed.
   */
  readonly freshness = new Freshness()
  journal = new Journal()
  /** The proxy has canceled the session's running statement to end a deadlock. */
  isDeadlocked = false
  readonly #session: SessionContext
  #connection: LockConnection | undefined
  /** When `judge` was last called, which stands for the start of the session's running statement. */
  #sentAtMs = 0

  constructor(session: SessionContext) {
    this.#session = session
  }

  get isHolding(): boolean {
    return this.#connection?.isHolding === true
  }

  /** Whether the lock connection holds a lock, has run a statement of this transaction, or is busy. */
  get isInUse(): boolean {
    return this.isHolding || !this.journal.isEmpty || this.#connection?.work !== undefined
  }

  /**
   * Makes a statement wait until earlier releases are complete, and while it is uncertain that the session still has its locks.
   * `isAtHome` is the proof: the lock connection has answered lately, and its database is still the home. A ROLLBACK needs no
   * proof, because it commits nothing.
   */
  judge(): Admission {
    const [session, connection] = [this.#session, this.#connection]
    this.#sentAtMs = systemClock.nowMs()
    if (connection?.work !== undefined) return { kind: 'wait', until: async () => void (await connection.work) }
    if (connection?.isHolding !== true || session.watch.ending() === 'rollback' || connection.isAtHome()) return RUN
    return { kind: 'wait', until: (signal) => awaitHome(session, connection, signal) }
  }

  /** Runs a lock statement at the home, and adds its outcome to the journal. */
  async run(request: LockRequest, signal: AbortSignal): Promise<void> {
    const session = this.#session
    // The session's own connection is idle during the wait, and must not be ended by an idle timeout.
    session.server.keepAwake()
    const connection = await this.#connect(signal)
    const running = connection.run(request, session.exchange.isIdle)
    // `superviseWait` cancels the statement at a cancel request, at `statement_timeout`, or in a deadlock, and returns that
    // reason as an error. The outcome is undefined if the connection has ended.
    const reason = await superviseWait(session, connection, request.settings, signal)
    const { outcome = reason ?? NO_HOME, savepoint } = await running
    const home = session.destinations.find(session.destinations.homeKey)
    // The home has moved meanwhile. No outcome is added to the journal, so the caller runs the statement again at the new home.
    if (outcome === NO_HOME && typeof home !== 'string' && home.clientAddress !== connection.address) return
    const isCanceled = outcome instanceof SqlError && outcome.code === SQLSTATE.canceled
    // The home reports each cancellation alike, so the proxy's own reason replaces that error.
    this.journal.add({ request: request.messages, outcome: isCanceled ? (reason ?? outcome) : outcome, savepoint })
    if (outcome instanceof SqlError) return
    // The statement has succeeded, so a cancel request comes too late.
    session.endCancel()
    if (request.takesSessionLock || request.takesTransactionLock)
      this.freshness.noteGrant(connection.lsn, request.settings)
  }

  /** Repeats on the lock connection what a statement of the session's own connection, such as ROLLBACK TO, does to locks. */
  follow(release: Release): void {
    // `SELECT 1` is the command tag of `SELECT pg_advisory_unlock_all()`.
    if (release.tag === 'DISCARD ALL' || release.tag === 'SELECT 1')
      return this.#connection?.release('select pg_catalog.pg_advisory_unlock_all()')
    // The lock connection sets a savepoint before each lock statement. The journal finds the one that matches the client's.
    const savepoint = this.journal.follow(release)
    if (savepoint !== undefined) this.#connection?.release(`rollback to ${savepoint}`)
  }

  /**
   * Returns a function that releases the transaction-level locks, or undefined if there is nothing to do. `session/commit.ts`
   * awaits it before the client gets the transaction's last responses.
   */
  commitWait(): (() => Promise<void>) | undefined {
    const connection = this.#connection
    if (connection === undefined || (!connection.isInTransaction && connection.work === undefined)) return undefined
    return async () => {
      connection.endTransaction()
      await connection.work
    }
  }

  endTransaction(): void {
    this.isDeadlocked = false
    if (this.journal.isEmpty) return
    this.journal = new Journal()
    this.freshness.endTransaction()
    this.#connection?.endTransaction()
  }

  /**
   * Called periodically. Closes an unused lock connection. Also cancels a statement that is blocked by its own session's locks:
   * PostgreSQL does not know that the two connections belong together, and so cannot detect that deadlock.
   */
  review(): void {
    const [connection, { server, exchange }, sentAtMs] = [this.#connection, this.#session, this.#sentAtMs]
    connection?.closeIfUnused()
    if (connection?.isHolding !== true || connection.work !== undefined || connection.address !== server.address) return
    if (exchange.isAnswered || systemClock.nowMs() - sentAtMs < DEADLOCK_AFTER_MS) return
    void waitsFor(connection, server.processId ?? 0).then((isWaiting) => {
      if (!isWaiting || sentAtMs !== this.#sentAtMs) return
      this.isDeadlocked = true
      this.#cancelStatement()
    })
  }

  /** Releases all locks of an ended session, once its own backend has ended too. */
  close(): void {
    const [connection, { socket }] = [this.#connection, this.#session.server.peer]
    if (connection?.isHolding !== true) return connection?.close()
    // A backend finishes its statement, and commits it, even if its client has left.
    this.#cancelStatement()
    if (socket.closed) connection.close()
    else socket.once('close', () => connection.close())
  }

  /**
   * Cancels the running statement of the session's own connection, if any, and then lets the session read its responses again.
   */
  #cancelStatement(): void {
    const { server, exchange, upstream, events } = this.#session
    if (exchange.isAnswered) return
    void upstream
      .steps(new AbortController().signal)((signal) => server.cancel(signal))
      .catch(() => {})
      .then(() => events.onResume())
  }

  /**
   * Returns the lock connection, once its database has proven to be the home. Opens a new one if necessary, and tries for
   * `holdMs`, the time for which the proxy lets a session wait.
   */
  async #connect(signal: AbortSignal): Promise<LockConnection> {
    const session = this.#session
    const { options } = session.upstream
    const onLoss = (why: string): void =>
      session.events.onEnd(new SqlError(SQLSTATE.ended, `${why}, and the session has advisory locks`, 'Connect again.'))
    for (const endMs = systemClock.nowMs() + options.holdMs; systemClock.nowMs() < endMs;) {
      if (this.#connection?.isClosed !== false) {
        // The journal's savepoints do not exist on a new connection.
        this.journal.forgetConnection()
        this.#connection = await LockConnection.open(options, signal, onLoss).catch((error: unknown) => {
          // `notNow` (57P03) means that the home has stayed unavailable.
          if (!(error instanceof SqlError) || error.code !== SQLSTATE.notNow) throw error
          throw new SqlError(NO_HOME.code, `${NO_HOME.message} (${error.message})`, NO_HOME.hint)
        })
        if (session.hasEnded) this.#connection.close()
      }
      await awaitHome(session, this.#connection, signal)
      signal.throwIfAborted()
      if (!this.#connection.isClosed) return this.#connection
    }
    throw NO_HOME
  }
}
