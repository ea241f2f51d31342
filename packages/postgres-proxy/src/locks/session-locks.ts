// Each region's database has its own advisory locks, so sessions in two regions could both get `pg_advisory_lock(1)`. The proxy
// therefore runs a lock statement, which only takes or releases such locks, on a second connection to the home, the database
// that owns the global tables. A session at the home does so too: its transaction may be rolled back and replayed at a
// tenant's owner, and has to keep its locks meanwhile. While one database owns all tenants, there is no second connection.
//
// The session's own database parses and binds a lock statement, but never executes it. It gets a placeholder that does
// nothing, and the home's responses replace the response to that.
//
// A journal (`journal.ts`) keeps the outcomes of the transaction's lock statements. A replay, which runs the transaction again
// in another database, gets those outcomes instead of taking the locks twice.

import { refusal } from '@meridian/postgres/routing'
import type { LockStatement } from '@meridian/postgres/statements'
import { AGAIN, INCOMPLETE, RUN } from '../routing/admission.ts'
import type { Admission } from '../routing/admission.ts'
import { OWN_STATEMENT, parseStatement, SYNC } from '../server-connection.ts'
import type { SessionContext } from '../session/context.ts'
import { SHORT_BYTES_MAX, STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { NAME_BYTES } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { portalName, splitBind } from '../wire/bind.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, errorOf, errorResponse, Fields, message, SERVER } from '../wire/messages.ts'
import { refusalError, SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { DEADLOCK } from './deadlocks.ts'
import { HeldLocks } from './held-locks.ts'
import type { LockRequest } from './lock-connection.ts'
import { readLockSettings } from './lock-settings.ts'
import type { LockSettings } from './lock-settings.ts'
import { lockStatementOf } from './lock-statement.ts'
import { releasesIn } from './releases.ts'
import type { Release } from './releases.ts'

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
  #statement: LockStatement | undefined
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

  get isInUse(): boolean {
    return this.held.isInUse
  }

  /** Set if the client's current statement is a lock statement. */
  get statement(): LockStatement | undefined {
    return this.#statement
  }

  /** Whether the session's own connection must run the current lock statement. Undefined until its settings are known. */
  get keepsOwnLocks(): boolean | undefined {
    const settings = this.#current?.settings
    return settings && (settings.isRegional || settings.hasOwnLocks) && this.held.journal.next === undefined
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

  /**
   * Makes the current Query or Bind wait until the session's locks allow it to be routed, and notes the locks that it releases.
   */
  prepare(statement: Statement): Admission {
    const [session, { held }] = [this.#session, this]
    const lock = (this.#statement = lockStatementOf(statement))
    if (lock === undefined && !held.isInUse && this.#portals.size === 0) return RUN
    const current = (this.#current ??= {})
    if (session.client.reader.type === CLIENT.bind) current.portal = this.#portal()
    const ofHeld = current.ran === undefined ? held.judge() : RUN
    if (ofHeld.kind !== 'run' || lock !== undefined) return ofHeld
    const releases = releasesIn(statement, session.server.parameters.get('standard_conforming_strings') === 'off')
    if (releases === 'unlocks' && held.isHolding)
      return { kind: 'refuse', error: refusalError(refusal('locks-are-split')) }
    if (typeof releases === 'string') held.journal.forgetSavepoints()
    else if (releases.length > 0) {
      if (!session.exchange.isAnswered) return AGAIN
      current.action = { releases }
    }
    const isPlaced = session.transaction.permit !== undefined || session.upstream.isSettled
    return held.isHolding && isPlaced ? held.freshness.judge(session, statement) : RUN
  }

  /** Makes the current lock statement wait for the settings that decide where it runs. */
  askSettings(): Admission {
    const [session, current] = [this.#session, (this.#current ??= {})]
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
    if (whole[0] === CLIENT.query) return this.#execute({ ...lock, settings, messages: Buffer.from(whole) })
    const bind = message(CLIENT.bind, '', '', splitBind(new Fields(whole)).values)
    current.action = { request: { ...lock, settings, messages: Buffer.concat([parseStatement('', sql, types), bind]) } }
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
    if (session.hasFailed && action.releases === undefined) return RUN
    this.#current = { ...this.#current, action, portal: this.#portal() }
    const { request } = action
    if (request === undefined) return RUN
    const whole = session.client.reader.whole(SHORT_BYTES_MAX)
    if (whole === undefined) return INCOMPLETE
    // The last four bytes of an Execute are its row limit.
    const rowsMax = whole.subarray(-4)
    const messages = Buffer.concat([request.messages, message(CLIENT.execute, '', rowsMax), SYNC])
    return this.#execute({ ...request, messages })
  }

  /** Notes that the client's current message has been sent. @param isRefused a message that must fail was sent in its place */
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
      // After its Execute, the portal of a lock statement is used up, and a further Execute gets no rows.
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

  /** Returns the portal of the current Bind or Execute, whose beginning has arrived. */
  #portal(): string {
    const { reader } = this.#session.client
    return portalName(reader.peek(Math.min(reader.size, reader.unread)) ?? Buffer.of()).slice(0, NAME_BYTES)
  }
}
