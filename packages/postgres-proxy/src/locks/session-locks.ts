// Makes advisory locks work across regions. Each region's database has its own locks, so sessions in two regions could both get
// `pg_advisory_lock(1)`. The proxy therefore runs a lock statement, a SELECT that only takes or releases such locks, on a
// second connection. This lock connection goes to the home, the database that owns the global tables (those without a tenant).
// While one database owns all tenants, there is no second connection.
//
// The session's own database parses and binds a lock statement, but never executes it. Instead of the Query or Execute, it gets
// a placeholder that does nothing, and the home's responses replace the placeholder's response. So the client gets all
// responses in order. The session calls these methods for a lock statement:
// 1. `prepare` recognizes the statement, and makes it wait for earlier releases.
// 2. The router, which chooses each statement's database, calls `askSettings`. It then calls `runAtHome`, or `noteRunsHere` if
//    the lock stays on the session's own connection.
// 3. The lock connection runs a Query at once, and a Bind when its Execute reaches `admitExecute`.
// 4. The session sends `placeholder` to its own database, and calls `sent`.
// 5. `substitute` replaces the placeholder's response.
// An `Admission` is the verdict on the client's current message: it may go on (`RUN`), fails, or waits and is offered again.
// `AGAIN` waits until all earlier messages are answered, and `INCOMPLETE` until the rest of the message has arrived.
//
// In a replay, the proxy rolls a transaction back, and runs it again in the database that owns its tenant. The transaction has
// to keep its locks meanwhile, which is why even a session at the home uses a lock connection.
//
// A journal keeps the outcomes of the transaction's lock statements, so that a replay does not take the locks twice.
// `journal.next` is the outcome of the current lock statement, and is undefined until that has run.

import { refusal } from '@meridian/postgres/routing'
import type { LockStatement } from '@meridian/postgres/statements'
import { AGAIN, INCOMPLETE, RUN } from '../routing/admission.ts'
import type { Admission } from '../routing/admission.ts'
import { OWN_STATEMENT } from '../server-connection.ts'
import type { SessionContext } from '../session/context.ts'
import { SHORT_BYTES_MAX, STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { NAME_BYTES } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { portalName } from '../wire/bind.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, errorOf, errorResponse, message, SERVER } from '../wire/messages.ts'
import { refusalError, SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { DEADLOCK } from './deadlocks.ts'
import { HeldLocks } from './held-locks.ts'
import type { LockRequest } from './lock-connection.ts'
import { bindLock, executeLock } from './lock-messages.ts'
import { readLockSettings } from './lock-settings.ts'
import type { LockSettings } from './lock-settings.ts'
import { lockStatementOf } from './lock-statement.ts'
import { releasesIn } from './releases.ts'
import type { Release } from './releases.ts'

/**
 * The placeholders: an empty Query replaces a Query, and the Close of a portal that the client does not use replaces an
 * Execute.
 */
const EMPTY_QUERY = message(CLIENT.query, '')
const CLOSE_NOTHING = message(CLIENT.close, `P${OWN_STATEMENT}`)
const NO_MORE_ROWS = message(SERVER.commandComplete, 'SELECT 0')
const REPLAY_DIFFERS = new SqlError(
  SQLSTATE.tryAgain,
  'meridian: the transaction had to go to another database, and used other advisory locks there',
  'Run the transaction again.',
)
const UNREPORTED = new SqlError(
  SQLSTATE.ended,
  'a statement was interrupted after it had taken an advisory lock',
  'Connect again.',
)

/** What a Query or a portal does when it is executed. */
interface Action {
  /** Set for a lock statement: what the lock connection has to run. */
  readonly request?: LockRequest
  /** Set for a text, such as ROLLBACK TO, that the session's own database runs, and whose effect on locks must be repeated. */
  readonly releases?: readonly Release[]
  /** The responses that the client gets, once they are known. */
  readonly responses?: Buffer
}

/** Takes a session's lock statements out of its messages, and puts their results into its responses. */
export class SessionLocks {
  /** The lock connection, with the locks that it holds and the journal. */
  readonly held: HeldLocks
  readonly #session: SessionContext
  /** The action of each bound portal that concerns locks, by the portal's name. */
  readonly #portals = new Map<string, Action>()
  /**
   * What is known about the client's current message, kept across its waits until it is sent. `ran` is set when its request is
   * handed to the lock connection.
   */
  #current: { settings?: LockSettings; action?: Action; portal?: string; ran?: LockRequest } | undefined
  #statement: LockStatement | undefined
  /** The responses that will replace that of the placeholder. */
  #responses: Buffer | undefined
  /** The releases of the last sent text. Each is repeated on the lock connection when its command tag shows that it has run. */
  #releases: Release[] = []
  /**
   * Whether the session's own connection has taken a lock with a lock statement: ever, and in this transaction. In the second
   * case the transaction is bound to its database, because a replay would release the lock.
   */
  #hasLockedHere = false
  #isTransactionBound = false

  constructor(session: SessionContext) {
    this.#session = session
    this.held = new HeldLocks(session)
  }

  get isHolding(): boolean {
    return this.held.isHolding
  }

  get isInUse(): boolean {
    return this.held.isInUse
  }

  /** Set if the client's current statement is a lock statement. */
  get statement(): LockStatement | undefined {
    return this.#statement
  }

  /**
   * Whether the session's own connection must run the current lock statement: the session has opted out of shared locks
   * (`isRegional`), or has locks there already, and the home has not run the statement yet. Undefined until the settings are
   * known.
   */
  get keepsOwnLocks(): boolean | undefined {
    const settings = this.#current?.settings
    return settings && (settings.isRegional || settings.hasOwnLocks) && this.held.journal.next === undefined
  }

  /** When the session last got a lock. Its reads of replicated rows must miss no commit from before that time. */
  get floorMs(): number {
    return this.held.freshness.floorMs
  }

  /** Whether the transaction has used the lock connection. */
  get hasRun(): boolean {
    return !this.held.journal.isEmpty
  }

  /**
   * The message to send in place of the client's current one. Undefined unless that is a lock statement whose responses are
   * known.
   */
  get placeholder(): Buffer | undefined {
    if (this.#current?.action?.responses === undefined) return undefined
    return this.#session.client.reader.type === CLIENT.query ? EMPTY_QUERY : CLOSE_NOTHING
  }

  /** Whether a statement of this transaction is a lock statement that works in whichever database the transaction runs. */
  isPortable(statement: Statement): boolean {
    return !this.#isTransactionBound && lockStatementOf(statement) !== undefined
  }

  /**
   * Called for each Query or Bind before it is routed. Makes it wait while earlier releases are running, while it is uncertain
   * that the session still has its locks, and while its database may lack commits of the lock's previous holder. Also notes
   * which locks the statement will release.
   */
  prepare(statement: Statement): Admission {
    const [session, { held }] = [this.#session, this]
    const lock = (this.#statement = lockStatementOf(statement))
    if (lock === undefined && !held.isInUse && this.#portals.size === 0) return RUN
    const current = (this.#current ??= {})
    if (session.client.reader.type === CLIENT.bind) current.portal = this.#portal()
    // `held.judge` waits for earlier releases, and for proof that the locks are still held. A statement that the lock connection
    // has already got is past that check.
    const ofHeld = current.ran === undefined ? held.judge() : RUN
    if (ofHeld.kind !== 'run' || lock !== undefined) return ofHeld
    const releases = releasesIn(statement, session.server.parameters.get('standard_conforming_strings') === 'off')
    // `unlocks`: the text calls an unlock function among other work. That would run on the session's own connection, which does
    // not have the locks.
    if (releases === 'unlocks' && held.isHolding)
      return { kind: 'refuse', error: refusalError(refusal('locks-are-split')) }
    // The text could not be read in full, so it may hide savepoints. The transaction then keeps its locks until it ends.
    if (typeof releases === 'string') held.journal.forgetSavepoints()
    else if (releases.length > 0) {
      // Releases are matched by command tag, so no response to an earlier statement may be outstanding.
      if (!session.exchange.isAnswered) return AGAIN
      current.action = { releases }
    }
    // The session is placed if it is in the right database: its transaction has a permit (the right to run there), or could get
    // one now. Otherwise the session moves first, and this method is called again. `freshness.judge` makes the statement wait
    // until that database has replicated the commits of the lock's previous holder.
    const isPlaced = session.transaction.permit !== undefined || session.upstream.isSettled
    return held.isHolding && isPlaced ? held.freshness.judge(session, statement) : RUN
  }

  /** Makes the current lock statement wait for the settings that decide where it runs. */
  askSettings(): Admission {
    const [session, current] = [this.#session, (this.#current ??= {})]
    // `homeUsedAt` is set if another kind of statement may have taken a lock on the session's own connection.
    const mayHaveOwnLocks = this.#hasLockedHere || session.homeUsedAt !== undefined
    const until = async (): Promise<void> => void (current.settings = await readLockSettings(session, mayHaveOwnLocks))
    return { kind: 'wait', until }
  }

  /** Runs the current lock statement on the lock connection: a Query at once, and a Bind at its Execute. */
  runAtHome({ sql = '', types }: Statement): Admission {
    const [lock, current] = [this.#statement, this.#current]
    if (lock === undefined || current?.settings === undefined) throw new Error('a lock statement lacks its settings')
    const { settings } = current
    const whole = this.#session.client.reader.whole(STATEMENT_BYTES_MAX)
    if (whole === undefined) return INCOMPLETE
    if (whole[0] === CLIENT.query)
      return this.#execute({ ...lock, settings, messages: executeLock(bindLock(sql, [], undefined), 0) })
    current.action = { request: { ...lock, settings, messages: bindLock(sql, types, whole) } }
    return RUN
  }

  /** Notes that the session's own connection runs the current statement. */
  noteRunsHere(): void {
    if (this.#statement?.takesSessionLock === true || this.#statement?.takesTransactionLock === true)
      this.#hasLockedHere = this.#isTransactionBound = true
  }

  /** Decides what becomes of the current Execute. Returns undefined if it has nothing to do with advisory locks. */
  admitExecute(): Admission | undefined {
    const session = this.#session
    const ofHeld = this.held.isInUse && this.#current?.ran === undefined ? this.held.judge() : RUN
    if (ofHeld.kind !== 'run') return ofHeld
    const action = this.#portals.size === 0 ? undefined : this.#portals.get(this.#portal())
    if (action === undefined) return undefined
    if (!session.exchange.isAnswered) return AGAIN
    // In a failed transaction no lock is taken: the session's own database gets the Execute, and rejects or skips it.
    if (session.hasFailed && action.releases === undefined) return RUN
    this.#current = { ...this.#current, action, portal: this.#portal() }
    const { request } = action
    if (request === undefined) return RUN
    const whole = session.client.reader.whole(SHORT_BYTES_MAX)
    if (whole === undefined) return INCOMPLETE
    // The last four bytes of an Execute are its row limit.
    return this.#execute({ ...request, messages: executeLock(request.messages, whole.readInt32BE(whole.length - 4)) })
  }

  /**
   * Notes that the client's current message has been sent. A Bind stores its action under its portal. After a Query or an
   * Execute, the action's responses and releases wait for the database's response.
   *
   * @param isRefused the proxy has refused the message, and has sent one that must fail in its place
   */
  sent(isRefused: boolean): void {
    if (this.#current === undefined) return
    if (isRefused) this.#checkReported()
    const [{ action, portal }, { journal, freshness }] = [this.#current, this.held]
    const isBind = this.#session.client.reader.type === CLIENT.bind
    this.#current = undefined
    freshness.endStatement()
    // The lock statement has used its outcome, so the journal moves on to the next one.
    if (!isBind && action?.request !== undefined && journal.next !== undefined) journal.advance()
    if (isRefused) return
    if (portal !== undefined) {
      // After its Execute, the portal of a lock statement is used up, and a further Execute gets no rows.
      const next = isBind ? action : action?.responses && { responses: NO_MORE_ROWS }
      if (next === undefined) this.#portals.delete(portal)
      else this.#portals.set(portal, next)
    }
    if (isBind || action === undefined) return
    this.#responses = action.responses
    this.#releases = [...(action.releases ?? [])]
  }

  /**
   * Called for each message of the session's own database. Replaces the placeholder's response by the home's responses. If the
   * proxy has canceled a statement to end a deadlock, it also replaces the error "canceled" by a deadlock error.
   */
  substitute(reader: MessageReader): void {
    if (this.held.isDeadlocked && reader.type === SERVER.error) {
      const whole = reader.peek(reader.size)
      // The flag stays set until the whole error has arrived.
      this.held.isDeadlocked = whole === undefined
      if (whole !== undefined && errorOf(whole).code === SQLSTATE.canceled)
        reader.replace(errorResponse('ERROR', DEADLOCK))
    }
    // `exchange.oldest` is the type of the oldest unanswered message. If that is a Close, the client has sent it itself, and this
    // CloseComplete does not answer the placeholder.
    if (this.#responses === undefined || this.#session.exchange.oldest === CLIENT.close) return
    if (reader.type !== SERVER.emptyQuery && reader.type !== SERVER.closeComplete) return
    reader.replace(this.#responses)
    this.#responses = undefined
  }

  /** Notes each response of the database. @param detail the response's command tag, SQLSTATE or transaction status */
  noteResponse(type: number, detail: string): void {
    if (type === SERVER.error) [this.#responses, this.#releases] = [undefined, []]
    const release = this.#releases[0]
    if (type !== SERVER.commandComplete || detail !== release?.tag) return
    this.#releases.shift()
    this.held.follow(release)
  }

  /** Notes that the transaction's messages are about to be sent again from the first. */
  beginReplay(): void {
    this.#forgetMessages()
    this.held.journal.rewind()
  }

  /**
   * Ends the transaction's use of locks. The session calls this whenever its database is idle. That also happens while a
   * transaction's first statement is still waiting, and then nothing is done, unless the proxy has aborted that transaction.
   */
  finish(): void {
    const { transaction, phase } = this.#session
    if (this.#current !== undefined && !transaction.hasSent && phase.name !== 'aborted') return
    this.#checkReported()
    this.#forgetMessages()
    this.held.endTransaction()
  }

  /**
   * Runs a request on the lock connection, unless the journal has its outcome. So a lock statement normally comes here twice:
   * the first call waits while the home runs it, and the second finds the outcome. In a replay, the first call finds it.
   */
  #execute(request: LockRequest): Admission {
    const [current, entry] = [(this.#current ??= {}), this.held.journal.next]
    current.action = { request }
    if (entry === undefined) {
      current.ran = request
      return { kind: 'wait', until: (signal) => this.held.run(request, signal) }
    }
    // In a replay, the recorded outcome fits only the same statement with the same parameters.
    const outcome = entry.request.equals(request.messages) ? entry.outcome : REPLAY_DIFFERS
    if (outcome instanceof SqlError) return { kind: 'refuse', error: outcome }
    current.action = { request, responses: outcome }
    return RUN
  }

  /** Ends the session if its current statement fails after it has taken a lock, which the client would never release. */
  #checkReported(): void {
    const hasSucceeded = this.held.journal.next?.outcome instanceof Buffer
    if (hasSucceeded && this.#current?.ran?.takesSessionLock === true && this.isHolding) throw UNREPORTED
  }

  #forgetMessages(): void {
    this.#current = undefined
    this.#isTransactionBound = false
    this.held.freshness.endStatement()
    if (this.#portals.size > 0) this.#portals.clear()
  }

  /** Returns the portal of the current Bind or Execute, whose beginning has arrived. */
  #portal(): string {
    const { reader } = this.#session.client
    return portalName(reader.peek(Math.min(reader.size, reader.unread)) ?? Buffer.of()).slice(0, NAME_BYTES)
  }
}
