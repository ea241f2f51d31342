// Each region's database has its own advisory locks, so sessions in two regions could both get `pg_advisory_lock(1)`. The proxy
// therefore runs a lock statement, which only takes or releases such locks, on a second connection to the home, the database
// that owns the global tables. A session at the home does so too: its transaction may be rolled back and replayed at a
// tenant's owner, and has to keep its locks meanwhile. While one database owns all tenants, there is no second connection.
//
// The session's own database parses and binds a lock statement, but never executes it. It gets a placeholder that does
// nothing, and the home's responses replace the response to that.

import { RUN } from '../reads/admission.ts'
import type { Admission } from '../reads/admission.ts'
import { LOCKS_ARE_SPLIT } from '../reads/per-database.ts'
import { AGAIN } from '../reads/waits.ts'
import { OWN_STATEMENT, parseStatement, SYNC } from '../server-connection.ts'
import type { SessionContext } from '../session/context.ts'
import { shapeOf } from '../sql/shape.ts'
import { SHORT_BYTES_MAX, STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { NAME_BYTES, UNKNOWN } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { portalName, splitBind } from '../wire/bind.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, errorOf, errorResponse, Fields, message, SERVER } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { DEADLOCK } from './deadlocks.ts'
import { HeldLocks } from './held-locks.ts'
import type { LockRequest } from './lock-connection.ts'
import { readLockSettings } from './lock-settings.ts'
import type { LockSettings } from './lock-settings.ts'
import { lockStatementOf } from './lock-statement.ts'
import type { LockStatement } from './lock-statement.ts'
import { releasesIn } from './releases.ts'
import type { Release } from './releases.ts'

/** What the read checks see in place of a statement that runs on the lock connection. */
const HARMLESS: Statement = { ...UNKNOWN, sql: 'select 1', shape: shapeOf('select 1', () => false) }
const EMPTY_QUERY = message(CLIENT.query, '')
const CLOSE_NOTHING = message(CLIENT.close, `P${OWN_STATEMENT}`)
const NO_MORE_ROWS = message(SERVER.commandComplete, 'SELECT 0')
const INCOMPLETE: Admission = { kind: 'incomplete' }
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
  readonly request?: LockRequest
  readonly releases?: readonly Release[]
  /** The responses that the client gets, once they are known. */
  readonly responses?: Buffer
}

/** Takes a session's lock statements out of its messages, and puts their results into its responses. */
export class SessionLocks {
  readonly held: HeldLocks
  readonly #session: SessionContext
  readonly #portals = new Map<string, Action>()
  /** What is known about the client's current message. `ran` is its request, once the lock connection has had that. */
  #current: { settings?: LockSettings; action?: Action; portal?: string; ran?: LockRequest } | undefined
  /** The responses that will replace that of the placeholder. */
  #responses: Buffer | undefined
  /** The releases that wait for their command tags. */
  #releases: Release[] = []
  /** Whether the session's own connection has run a lock statement: ever, and in this transaction. */
  #hasLockedHere = false
  #isTransactionBound = false

  constructor(session: SessionContext) {
    this.#session = session
    this.held = new HeldLocks(session)
  }

  get isHolding(): boolean {
    return this.held.isHolding
  }

  get floorMs(): number {
    return this.held.freshness.floorMs
  }

  /** Whether the transaction has used the lock connection. */
  get hasRun(): boolean {
    return !this.held.journal.isEmpty
  }

  /** What to send in place of the message that has just been admitted, if the lock connection has answered that. */
  get placeholder(): Buffer | undefined {
    if (this.#current?.action?.responses === undefined) return undefined
    return this.#session.client.reader.type === CLIENT.query ? EMPTY_QUERY : CLOSE_NOTHING
  }

  /** Whether a statement of this transaction is a lock statement that works in whichever database the transaction runs. */
  isPortable(statement: Statement): boolean {
    return !this.#isTransactionBound && lockStatementOf(statement) !== undefined
  }

  /** Decides what becomes of the current Query or Bind, together with the read checks. */
  judge(statement: Statement): Admission {
    const [session, { held }, lock] = [this.#session, this, lockStatementOf(statement)]
    if (lock === undefined && !held.isInUse && this.#portals.size === 0) return session.reads.judge(statement)
    const current = (this.#current ??= {})
    if (session.client.reader.type === CLIENT.bind) current.portal = this.#portal()
    const ofHeld = current.ran === undefined ? held.judge() : RUN
    if (ofHeld.kind !== 'run') return ofHeld
    if (lock !== undefined) return this.#judgeLock(statement, lock)
    const releases = releasesIn(statement, session.server.parameters.get('standard_conforming_strings') === 'off')
    if (releases === 'unlocks' && held.isHolding) return { kind: 'refuse', error: LOCKS_ARE_SPLIT }
    if (typeof releases === 'string') held.journal.forgetSavepoints()
    else if (releases.length > 0) {
      if (!session.exchange.isAnswered) return AGAIN
      current.action = { releases }
    }
    const ofCopy = held.isHolding && this.#isPlaced ? held.freshness.judge(session, statement) : RUN
    return ofCopy.kind === 'run' ? session.reads.judge(statement) : ofCopy
  }

  /** Decides what becomes of the current Execute, together with the read checks. */
  judgeExecute(): Admission {
    const session = this.#session
    const ofHeld = this.held.isInUse && this.#current?.ran === undefined ? this.held.judge() : RUN
    if (ofHeld.kind !== 'run') return ofHeld
    const action = this.#portals.size === 0 ? undefined : this.#portals.get(this.#portal())
    if (action === undefined) return session.reads.judgeExecute()
    if (!session.exchange.isAnswered) return AGAIN
    if (session.hasFailed && action.releases === undefined) return RUN
    this.#current = { ...this.#current, action, portal: this.#portal() }
    const { request } = action
    if (request === undefined) return RUN
    const whole = session.client.reader.whole(SHORT_BYTES_MAX)
    if (whole === undefined) return INCOMPLETE
    const rowsMax = whole.subarray(-4)
    const messages = Buffer.concat([request.messages, message(CLIENT.execute, '', rowsMax), SYNC])
    return this.#execute({ ...request, messages })
  }

  /** Notes that the client's current message has gone to the database, or that a failing stand-in has. */
  sent(isRefused: boolean): void {
    if (this.#current === undefined) return
    if (isRefused) this.#checkReported()
    const [{ action, portal }, { journal, freshness }] = [this.#current, this.held]
    const isBind = this.#session.client.reader.type === CLIENT.bind
    this.#current = undefined
    freshness.endStatement()
    if (!isBind && action?.request !== undefined && journal.next !== undefined) journal.advance()
    if (isRefused) return
    if (portal !== undefined) {
      const next = isBind ? action : action?.responses && { responses: NO_MORE_ROWS }
      if (next === undefined) this.#portals.delete(portal)
      else this.#portals.set(portal, next)
    }
    if (isBind || action === undefined) return
    this.#responses = action.responses
    this.#releases = [...(action.releases ?? [])]
  }

  /** Replaces the database's current message if it answers a placeholder, or the cancel request that has ended a deadlock. */
  substitute(reader: MessageReader): void {
    if (this.held.isDeadlocked && reader.type === SERVER.error) {
      const whole = reader.peek(reader.size)
      this.held.isDeadlocked = whole === undefined
      if (whole !== undefined && errorOf(whole).code === SQLSTATE.canceled)
        reader.replace(errorResponse('ERROR', DEADLOCK))
    }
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

  /** Called whenever the session's database is idle, which it also is while a transaction's first statement waits. */
  finish(): void {
    const { transaction, phase } = this.#session
    if (this.#current !== undefined && !transaction.hasSent && phase.name !== 'aborted') return
    this.#checkReported()
    this.#forgetMessages()
    this.held.endTransaction()
  }

  #judgeLock(statement: Statement, lock: LockStatement): Admission {
    const [session, current] = [this.#session, (this.#current ??= {})]
    const { destinations, server, exchange, reads } = session
    const takes = lock.takesSessionLock || lock.takesTransactionLock
    // The statement is judged again when the session has reached its database.
    if (!this.#isPlaced) return reads.judge(HARMLESS)
    const { copy } = destinations.watch(server.address, session.upstream.options.login)
    if (!this.held.isInUse && (!takes || copy.ownsAll || copy.view?.isOn !== true))
      return this.#judgeHere(statement, takes)
    if (!exchange.isAnswered) return AGAIN
    const ofReads = reads.judge(HARMLESS)
    if (ofReads.kind !== 'run' || session.hasFailed) return ofReads
    const { settings } = current
    if (settings === undefined) {
      // The query for the settings takes the transaction's snapshot, of which the read checks have to know.
      if (!exchange.isIdle) reads.sent(HARMLESS, false)
      const mayHaveOwnLocks = this.#hasLockedHere || session.homeUsedAt !== undefined
      const until = async (): Promise<void> =>
        void (current.settings = await readLockSettings(session, mayHaveOwnLocks))
      return { kind: 'wait', until }
    }
    // One connection has all locks of a session, because two would block each other.
    if ((settings.isRegional || settings.hasOwnLocks) && this.held.journal.next === undefined)
      return this.isHolding ? { kind: 'refuse', error: LOCKS_ARE_SPLIT } : this.#judgeHere(statement, takes)
    const whole = session.client.reader.whole(STATEMENT_BYTES_MAX)
    if (whole === undefined) return INCOMPLETE
    if (whole[0] === CLIENT.query) return this.#execute({ ...lock, settings, messages: Buffer.from(whole) })
    const bind = message(CLIENT.bind, '', '', splitBind(new Fields(whole)).values)
    const messages = Buffer.concat([parseStatement('', statement.sql ?? '', statement.types), bind])
    current.action = { request: { ...lock, settings, messages } }
    return RUN
  }

  /** Leaves a lock statement to the session's own connection, if the read checks allow it there. */
  #judgeHere(statement: Statement, takes: boolean): Admission {
    const admission = this.#session.reads.judge(statement)
    if (admission.kind === 'run' && takes) this.#hasLockedHere = this.#isTransactionBound = true
    return admission
  }

  /** Runs a request on the lock connection, unless the journal has its outcome. */
  #execute(request: LockRequest): Admission {
    const [current, entry] = [(this.#current ??= {}), this.held.journal.next]
    current.action = { request }
    if (entry === undefined) {
      current.ran = request
      return { kind: 'wait', until: (signal) => this.held.run(request, signal) }
    }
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

  get #isPlaced(): boolean {
    return this.#session.transaction.permit !== undefined || this.#session.upstream.isSettled
  }

  /** Returns the portal of the current Bind or Execute, whose beginning has arrived. */
  #portal(): string {
    const { reader } = this.#session.client
    return portalName(reader.peek(Math.min(reader.size, reader.unread)) ?? Buffer.of()).slice(0, NAME_BYTES)
  }
}
