import { systemClock } from '@meridian/loop'
import { statement } from '../server-connection.ts'
import type { ServerConnection } from '../server-connection.ts'
import type { Ending } from '../sql/effects.ts'
import { CLIENT, errorResponse, FAILED, FLUSH, IDLE, message, ready, SERVER } from '../wire/messages.ts'
import { SqlError, SQLSTATE, unlessRefused } from '../wire/sql-error.ts'
import type { Exchange } from './exchange.ts'
import { ROLLBACK } from './own-queries.ts'

/** A short statement ends by itself in this time, ms. A longer one is canceled. */
const CANCEL_EVERY_MS = 200
const POLL_EVERY_MS = 5
const FAIL = statement(`select meridian.refuse('NOT_LEADER', 'The proxy aborts this transaction.')`, [])
/** Messages that leave a database session in an aborted transaction. */
export const BEGIN_AND_FAIL: readonly Buffer[] = [statement('begin', []), FAIL]

/** The response types and command tags that reveal nothing about rows. */
export const HARMLESS = new Set<number | string | undefined>([
  SERVER.parseComplete,
  SERVER.bindComplete,
  SERVER.closeComplete,
  SERVER.parameterDescription,
  SERVER.rowDescription,
  SERVER.noData,
  SERVER.copyIn,
  SERVER.ready,
  'BEGIN',
  'START TRANSACTION',
  'ROLLBACK',
])

/**
 * A transaction that the proxy aborts, usually because its tenant has left the database. The proxy rolls it back there, so
 * that the session can move. To the client it looks as if a statement had failed with 40001: the proxy answers in place of
 * the database until the client ends the transaction. A batch is what the client sends up to a Sync, or one Query.
 */
export class AbortedTransaction {
  /** The transaction status that the client sees. Undefined until the rollback is complete. */
  #status: number | undefined
  readonly #error: SqlError
  readonly #refusal: Buffer
  /** The messages that the client gets in place of dropped responses. Undefined if none was dropped. */
  #substitutes: Buffer[] | undefined
  /** What the dropped responses of the current batch have shown. */
  #dropped: 'nothing' | 'work' | 'rollback' = 'nothing'
  #mayHaveCommitted = false
  /**
   * The state of the client's batch: `open` has begun and is owed an error; `failed` has got one, and is skipped up to its
   * Sync.
   */
  #batch: 'open' | 'failed' | undefined

  /** @param why an error, or the reason for a 40001 */
  constructor(why: string | SqlError) {
    this.#error =
      typeof why === 'string' ? new SqlError(SQLSTATE.tryAgain, `meridian: ${why}`, 'Run the transaction again.') : why
    this.#refusal = errorResponse('ERROR', this.#error)
  }

  /**
   * Creates a transaction that is rolled back already. `status` and `isSkipping` describe the state in which the client was
   * left.
   */
  static after(error: SqlError, status: number, isSkipping: boolean): AbortedTransaction {
    const aborted = new AbortedTransaction(error)
    aborted.#status = status === IDLE ? IDLE : FAILED
    aborted.#batch = isSkipping ? 'failed' : undefined
    return aborted
  }

  get isRolledBack(): boolean {
    return this.#status !== undefined
  }

  /** Whether the client has ended the transaction too. */
  get isOver(): boolean {
    return this.#status === IDLE && this.#batch === undefined
  }

  /** Whether the client is in the failed transaction block, and its next message is not skipped. */
  get isListening(): boolean {
    return this.#status === FAILED && this.#batch !== 'failed'
  }

  /** Returns the error for a session that cannot go on. 40001 promises that nothing was committed, so any doubt gives 08007. */
  lastError(exchange: Exchange): SqlError {
    if (exchange.isAnswered && !exchange.isLost && !this.#mayHaveCommitted) return this.#error
    const hint = 'Connect again, and find out before you repeat it.'
    return new SqlError(SQLSTATE.outcomeUnknown, `${this.#error.message}, which may have committed`, hint)
  }

  /**
   * Whether a response of the database reaches the client. After the first that does not, none does.
   *
   * @param detail the response's command tag, SQLSTATE or transaction status
   * @param isCovered a read lease shows that the database still owned the tenant when the response arrived
   */
  passes(type: number, detail: string, isCovered: boolean): boolean {
    if (type === SERVER.parameter) return true
    if (type === SERVER.notice || type === SERVER.notification) return isCovered
    // Under a lease, only the error of a cancel is hidden, since the proxy sends cancels itself. Without one, rows may be
    // stale.
    const isFine = isCovered ? detail !== SQLSTATE.canceled : HARMLESS.has(type) || HARMLESS.has(detail)
    if (isFine && this.#substitutes === undefined) return true
    this.#substitutes ??= []
    if (type === SERVER.ready) {
      const isIdle = detail.charCodeAt(0) === IDLE
      // Successful work that leaves the database idle was an implicit transaction, and has committed.
      this.#mayHaveCommitted ||= isIdle && this.#dropped === 'work'
      if (this.#dropped !== 'nothing') this.#substitutes.push(this.#refusal)
      this.#substitutes.push(ready(isIdle ? IDLE : FAILED))
      this.#dropped = 'nothing'
    } else {
      // A COPY swallows the Sync for whose response the client waits, so that session ends too.
      this.#mayHaveCommitted ||= detail === 'COMMIT' || detail === 'PREPARE TRANSACTION' || type === SERVER.copyIn
      this.#dropped = type === SERVER.error || detail === 'ROLLBACK' ? 'rollback' : 'work'
    }
    return false
  }

  /**
   * Stops what runs in `server`, and rolls it back. Meanwhile, the caller must show every response to `passes`.
   *
   * @param isWriting whether the client is in the middle of a message
   * @returns what the client is owed
   * @throws if the session has to end with `lastError`
   */
  async rollBack(
    server: ServerConnection,
    exchange: Exchange,
    isWriting: () => boolean,
    signal: AbortSignal,
  ): Promise<Buffer[]> {
    while (isWriting()) await systemClock.sleep(POLL_EVERY_MS, signal)
    await interrupt(server, exchange, signal)
    if (this.#mayHaveCommitted || exchange.isLost) throw this.lastError(exchange)
    const substitutes = this.#substitutes ?? []
    if (this.#dropped !== 'nothing') substitutes.push(this.#refusal)
    if (this.#dropped !== 'nothing' || exchange.isSkipping) this.#batch = 'failed'
    else if (exchange.isInBatch && !exchange.isIdle && !exchange.hasJustCommitted) this.#batch = 'open'
    let status = exchange.status
    if (!exchange.isIdle) {
      this.#mayHaveCommitted = exchange.hasJustCommitted
      // A Sync would commit an open batch. Only its response tells whether that batch has run BEGIN.
      await server.ask(this.#batch === undefined ? [] : [FAIL], signal, ROLLBACK).catch(unlessRefused)
      status = server.askedStatus
    }
    exchange.restart(IDLE)
    this.#status = status === IDLE ? IDLE : FAILED
    return substitutes
  }

  /** Returns the proxy's own response to a message of the client, after the rollback. */
  answer(type: number, ending: Ending | undefined): Buffer[] {
    const batch = this.#batch
    if (type === CLIENT.sync) {
      this.#batch = undefined
      return [...(batch === 'open' ? [this.#refusal] : []), ready(this.#status ?? FAILED)]
    }
    const isSilent = [CLIENT.flush, CLIENT.copyData, CLIENT.copyDone, CLIENT.copyFail].includes(type)
    if (isSilent || batch === 'failed') return []
    // COMMIT and ROLLBACK both end the failed block, but only a plain ROLLBACK in a simple Query gets no error.
    if (ending !== undefined) this.#status = IDLE
    this.#batch = type === CLIENT.query || type === CLIENT.functionCall ? undefined : 'failed'
    if (this.#batch === 'failed') return [this.#refusal]
    const result = ending === 'rollback' ? message(SERVER.commandComplete, 'ROLLBACK') : this.#refusal
    return [result, ready(this.#status ?? FAILED)]
  }
}

/**
 * Cancels running statements until all messages are answered. Each cancel request is awaited, so that none hits a later
 * statement.
 */
async function interrupt(server: ServerConnection, exchange: Exchange, signal: AbortSignal): Promise<void> {
  server.peer.socket.write(FLUSH)
  let sinceMs = systemClock.nowMs()
  while (!exchange.isAnswered || server.peer.reader.isInMessage) {
    if (exchange.isCopying) {
      exchange.sent(CLIENT.copyFail)
      server.peer.socket.write(message(CLIENT.copyFail, 'the proxy aborts this transaction'))
    } else if (systemClock.nowMs() - sinceMs > CANCEL_EVERY_MS) {
      await server.cancel(signal)
      sinceMs = systemClock.nowMs()
    }
    await systemClock.sleep(POLL_EVERY_MS, signal)
  }
}
