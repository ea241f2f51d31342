// A session's second connection, which holds its advisory locks at the home, the database that owns the global tables. Sessions
// of all regions take their locks there, so that `pg_advisory_lock(1)` excludes them all. A lock statement is a SELECT that
// only takes or releases such locks. `session-locks.ts` diverts it from the session's own connection, and `held-locks.ts` opens
// this connection and runs the statement on it.

import { systemClock, unlessAborted } from '@meridian/loop'
import { PROXY_SESSIONS } from '@meridian/postgres'
import type { LockStatement } from '@meridian/postgres/statements'
import { isValid, ownLogin } from '../fence-watch.ts'
import { rowOf, statement, SYNC } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { hold, logIn, stepsOf } from '../session/hold.ts'
import type { Step } from '../session/hold.ts'
import { timeoutsOf } from '../session/own-queries.ts'
import type { PermitOptions } from '../session/permit.ts'
import { CLIENT, errorOf, message, SERVER } from '../wire/messages.ts'
import type { Outcome } from './journal.ts'
import { asSelected } from './lock-messages.ts'
import type { LockSettings } from './lock-settings.ts'

/** How long a connection without locks stays open, ms. Keeping it saves the six round trips of a login. */
const IDLE_MS = 10_000
const MESSAGE_BYTES_MAX = 1024 * 1024
/**
 * The locks are a lease: they end unless the proxy keeps pinging the home, so that a lost proxy blocks nobody.
 * - `timeoutMs`: the home ends the connection after this time without a message. That is before another region takes over from
 *   a lost one, and about when Meridian's agents end the lost proxy's other sessions.
 * - `trustMs`: the proxy relies on the locks for this time after it has sent a message that was answered. The rest of the
 *   timeout lets a statement that was already sent end or be canceled.
 * - `answerMs`: the proxy gives the locks up when a ping stays unanswered for this time.
 */
const LEASE = { timeoutMs: 8_500, trustMs: 6_000, answerMs: 6_000, pingEveryMs: 500 }
const SETTINGS = Object.entries({
  idle_session_timeout: String(LEASE.timeoutMs),
  idle_in_transaction_session_timeout: String(LEASE.timeoutMs),
})
const SET = 'select pg_catalog.set_config($1, $2, false)'
/** Returns whether the connection has any advisory lock, and the home's present LSN as a number. */
const STATE = `select exists (select from pg_catalog.pg_locks where locktype = 'advisory' and pid = pg_catalog.pg_backend_pid()),
  pg_catalog.pg_current_wal_insert_lsn() - '0/0'`
const NOT_FOR_CLIENT = new Set([SERVER.parameter, SERVER.parseComplete, SERVER.bindComplete, SERVER.closeComplete])
const NEVER = new AbortController().signal

/** A lock statement as the lock connection gets it: the messages from Parse to Sync. */
export interface LockRequest extends LockStatement {
  readonly messages: Buffer
  readonly settings: LockSettings
}

/**
 * Runs lock statements one at a time. For transaction-level locks it keeps a transaction open, with a savepoint before each
 * statement, so that a ROLLBACK TO of the client can release the same locks as in one PostgreSQL.
 */
export class LockConnection {
  /** Whether the connection holds a lock on which the client relies. */
  isHolding = false
  isInTransaction = false
  /** An LSN that covers the home's commits from before the last statement ended. */
  lsn = 0
  readonly #server: ServerConnection
  readonly #options: PermitOptions
  /** Runs one round trip under a time limit. */
  readonly #step: Step
  readonly #onLoss: (why: string) => void
  readonly #subscription: Disposable
  readonly #closed = new AbortController()
  /** Some of the held locks may be session-level ones, which outlast a commit. */
  #mayHoldSessionLock = false
  #isRunningRequest = false
  #savepoints = 0
  #work: Promise<unknown> | undefined
  #usedAtMs = systemClock.nowMs()
  readonly #pings = setInterval(() => this.#ping(), LEASE.pingEveryMs).unref()
  /** The ping that has no answer yet. `answered` never rejects. */
  #pendingPing: { readonly sentAtMs: number; readonly answered: Promise<void> } | undefined
  /** When the last message was sent that the home has answered. */
  #confirmedAtMs = -Infinity

  private constructor(server: ServerConnection, options: PermitOptions, onLoss: (why: string) => void) {
    const { destinations } = options
    this.#server = server
    this.#options = options
    this.#step = stepsOf(options, NEVER)
    this.#onLoss = onLoss
    server.peer.listener = { onInput() {}, onDrain() {}, onClose: () => this.lose() }
    // When the routes change, check that the home has not moved. `find` returns a string while no home is known.
    this.#subscription = destinations.onChange(() => {
      const home = destinations.find(destinations.homeKey)
      if (typeof home !== 'string' && home.clientAddress !== server.address)
        this.lose('the home is in another database now')
    })
  }

  /**
   * Logs in at the home, and waits for that if it is unavailable.
   *
   * @param onLoss called if the connection ends while it holds a lock
   * @throws SqlError if the login is refused, or the home stays unavailable for the proxy's limit, `holdMs`; the reason of
   * `signal`
   */
  static async open(
    options: PermitOptions,
    signal: AbortSignal,
    onLoss: (why: string) => void,
  ): Promise<LockConnection> {
    const own = ownLogin(options.login, PROXY_SESSIONS.lockConnection)
    const login = { ...own, parameters: new Map([...own.parameters, ...SETTINGS]) }
    const server = await hold(options, options.destinations.homeKey, signal, ({ clientAddress }, step) =>
      logIn({ ...options, login }, clientAddress, step),
    )
    return new LockConnection(server, options, onLoss)
  }

  get address(): string {
    return this.#server.address
  }

  get isClosed(): boolean {
    return this.#closed.signal.aborted
  }

  /** Resolves when the connection has finished its statements. Undefined if it has none. */
  get work(): Promise<unknown> | undefined {
    return this.#work
  }

  /**
   * Whether the locks are certainly still held, and this database is certainly still the home. An answered ping proves the
   * first. A read lease, the short-lived result of polling the database for what it owns, proves the second. If a proof is
   * missing, this starts the ping or the poll, and returns false.
   */
  isAtHome(): boolean {
    if (this.isHolding && this.#work === undefined && systemClock.nowMs() - this.#confirmedAtMs > LEASE.trustMs) {
      this.#ping()
      return false
    }
    const { destinations, login } = this.#options
    const watch = destinations.watch(this.address, login)
    const lease = watch.leaseOf(destinations.homeKey)
    if (lease !== undefined && isValid(lease)) return true
    watch.poll(destinations.homeKey)
    return false
  }

  /**
   * Runs a lock statement, which may wait without a limit. The outcome is undefined if the connection has ended.
   *
   * @param isAlone the statement is a whole transaction
   */
  async run(
    { messages, settings, takesSessionLock, takesTransactionLock }: LockRequest,
    isAlone: boolean,
  ): Promise<{ outcome: Outcome | undefined; savepoint: string | undefined }> {
    const begins = takesTransactionLock && !isAlone && !this.isInTransaction
    this.isInTransaction ||= begins
    const savepoint = this.isInTransaction ? `before_${++this.#savepoints}` : undefined
    // The preparation switches the timeouts off, and then applies the client's settings, which include its `lock_timeout`. The
    // proxy enforces `statement_timeout` itself, by a cancel request.
    const before = [
      statement(SET, ...timeoutsOf(this.#server).map((name) => [name, '0']), ...settings.copied),
      ...(begins ? [statement('begin', [])] : []),
      ...(savepoint === undefined ? [] : [statement(`savepoint ${savepoint}`, [])]),
    ]
    const outcome = await this.#enqueue(async () => {
      // Three batches share one round trip: the preparation, the client's statement, and `STATE`. Only the second may wait
      // long.
      this.#server.peer.socket.write(Buffer.concat([...before, SYNC, messages, message(CLIENT.query, STATE)]))
      lastRow(await this.#readSoon())
      this.#mayHoldSessionLock ||= takesSessionLock
      this.#isRunningRequest = true
      const responses = await this.#read()
      this.#isRunningRequest = false
      const state = await this.#readSoon()
      const error = responses.find(([type]) => type === SERVER.error)
      // Inside a transaction, an error makes `STATE` fail too. So roll back to the savepoint, which keeps the earlier locks, and
      // ask again.
      if (error === undefined) this.#noteState(lastRow(state))
      else this.#noteState(await this.#query(savepoint === undefined ? STATE : `rollback to ${savepoint}; ${STATE}`))
      return error === undefined ? asSelected(responses) : errorOf(error)
    })
    return { outcome, savepoint }
  }

  /** Cancels the lock statement, if one is running. */
  async cancel(): Promise<void> {
    if (this.#isRunningRequest) await this.#step((signal) => this.#server.cancel(signal)).catch(() => this.lose())
  }

  /** Starts a statement that releases locks. */
  release(sql: string): void {
    void this.#enqueue(async () => this.#noteState(await this.#query(`${sql}; ${STATE}`)))
  }

  /** Starts to release the transaction-level locks. */
  endTransaction(): void {
    if (!this.isInTransaction) return
    this.isInTransaction = false
    this.isHolding &&= this.#mayHoldSessionLock
    this.release('commit')
  }

  /** Returns the last row of a query, or undefined if the connection has ended. */
  ask(sql: string): Promise<Row | undefined> {
    return this.#enqueue(() => this.#query(sql))
  }

  closeIfUnused(): void {
    const isUsed = this.isHolding || this.isInTransaction || this.#work !== undefined
    if (!isUsed && systemClock.nowMs() - this.#usedAtMs > IDLE_MS) this.close()
  }

  /** Gives the connection up, and reports the loss of its locks. */
  lose(why = 'the connection to the home was lost'): void {
    if (this.isHolding) this.#onLoss(why)
    this.close()
  }

  close(): void {
    if (this.isClosed) return
    this.#closed.abort()
    clearInterval(this.#pings)
    this.isHolding = this.isInTransaction = false
    this.#subscription[Symbol.dispose]()
    // A backend that waits for a lock does not notice the end of its connection.
    void this.cancel()
    this.#server.close()
  }

  /** Runs one exchange at a time. After a failure nobody knows which locks are held, so the connection is given up. */
  #enqueue<T>(exchange: () => Promise<T>): Promise<T | undefined> {
    const work = Promise.resolve(this.#work)
      .then(async () => {
        if (this.isClosed) return undefined
        const sentAtMs = systemClock.nowMs()
        const result = await exchange()
        this.#confirmedAtMs = sentAtMs
        return result
      })
      .catch((): undefined => {
        this.lose()
      })
      .finally(() => {
        this.#usedAtMs = systemClock.nowMs()
        if (this.#work === work) this.#work = undefined
      })
    this.#work = work
    return work
  }

  /** Renews the lease with a Sync, unless a statement is running. The next statement does not wait for the answer. */
  #ping(): void {
    const sentAtMs = systemClock.nowMs()
    if (sentAtMs - (this.#pendingPing?.sentAtMs ?? Infinity) > LEASE.answerMs)
      return this.lose('the home does not answer')
    if (this.#pendingPing !== undefined || this.#work !== undefined) return
    this.#server.peer.socket.write(SYNC)
    const answered = this.#readResponses().then(
      () => {
        this.#confirmedAtMs = sentAtMs
        this.#pendingPing = undefined
      },
      () => this.lose(),
    )
    this.#pendingPing = { sentAtMs, answered }
  }

  async #query(sql: string): Promise<Row> {
    // A cancel request that is still on its way must not hit this query.
    while (this.#server.isCanceling) await systemClock.sleep(1, this.#closed.signal)
    this.#server.peer.socket.write(message(CLIENT.query, sql))
    return lastRow(await this.#readSoon())
  }

  /** Like `#read`, but under a time limit, for a batch that does not wait for a lock. */
  #readSoon(): Promise<Buffer[]> {
    return this.#step((signal) => unlessAborted(this.#read(), signal))
  }

  /** Reads the responses to the next batch that is not a ping. */
  async #read(): Promise<Buffer[]> {
    await this.#pendingPing?.answered
    return await this.#readResponses()
  }

  /** Reads up to ReadyForQuery, and returns the results, notices and errors. */
  async #readResponses(): Promise<Buffer[]> {
    const responses: Buffer[] = []
    for (;;) {
      const whole = await this.#server.peer.next(MESSAGE_BYTES_MAX, this.#closed.signal)
      const [type] = whole
      if (type === SERVER.ready) return responses
      if (!NOT_FOR_CLIENT.has(type ?? 0)) responses.push(whole)
    }
  }

  #noteState([isHolding, lsn]: Row): void {
    this.#closed.signal.throwIfAborted()
    this.isHolding = isHolding === 't'
    this.#mayHoldSessionLock &&= this.isHolding
    this.lsn = Number(lsn)
  }
}

/** @throws SqlError if one of the responses is an error */
function lastRow(responses: readonly Buffer[]): Row {
  const last = responses.findLast(([type]) => type === SERVER.dataRow || type === SERVER.error)
  if (last?.[0] === SERVER.error) throw errorOf(last)
  return last === undefined ? [] : rowOf(last)
}
