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
/** Leaves a database in an aborted transaction. */
export const BEGIN_AND_FAIL: readonly Buffer[] = [statement('begin', []), FAIL]

/** Answers that tell nothing about rows. */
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
 * A transaction that has lost its permit. It is rolled back in the database, so its session can move. To the client it
 * looks as if a statement had failed with 40001: the proxy answers in place of the database, until the client ends it.
 */
export class AbortedTransaction {
  /** As the client is told. Undefined until it is rolled back. */
  #status: number | undefined
  readonly #error: SqlError
  readonly #refusal: Buffer
  /** In place of the answers that were dropped. Undefined: none was. */
  #owed: Buffer[] | undefined
  /** What the dropped answers of the current batch have shown. */
  #dropped: 'nothing' | 'work' | 'rollback' = 'nothing'
  #mayHaveCommitted = false
  /** Of the client: `open` has begun and is owed an error; `failed` has got one, and is skipped up to its Sync. */
  #batch: 'open' | 'failed' | undefined

  /** @param why an error, or the reason for a 40001 */
  constructor(why: string | SqlError) {
    this.#error =
      typeof why === 'string' ? new SqlError(SQLSTATE.tryAgain, `meridian: ${why}`, 'Run the transaction again.') : why
    this.#refusal = errorResponse('ERROR', this.#error)
  }

  /** One that is rolled back already, and whose client has got the error. @param status, isSkipping as the client was left */
  static after(error: SqlError, status: number, isSkipping: boolean): AbortedTransaction {
    const aborted = new AbortedTransaction(error)
    aborted.#status = status === IDLE ? IDLE : FAILED
    aborted.#batch = isSkipping ? 'failed' : undefined
    return aborted
  }

  get isRolledBack(): boolean {
    return this.#status !== undefined
  }

  /** The client has ended it too. */
  get isOver(): boolean {
    return this.#status === IDLE && this.#batch === undefined
  }

  /** The next message of the client is not skipped. */
  get isListening(): boolean {
    return this.#status === FAILED && this.#batch !== 'failed'
  }

  /** For a session that cannot go on. 40001 promises that nothing was committed. */
  lastError(exchange: Exchange): SqlError {
    if (exchange.isAnswered && !exchange.isLost && !this.#mayHaveCommitted) return this.#error
    const hint = 'Connect again, and find out before you repeat it.'
    return new SqlError(SQLSTATE.outcomeUnknown, `${this.#error.message}, which may have committed`, hint)
  }

  /**
   * Whether an answer of the database reaches the client. After the first that does not, none does.
   *
   * @param detail see `detailOf`
   * @param isCovered by a read lease
   */
  passes(type: number, detail: string, isCovered: boolean): boolean {
    if (type === SERVER.parameter) return true
    if (type === SERVER.notice || type === SERVER.notification) return isCovered
    const isFine = isCovered ? detail !== SQLSTATE.canceled : HARMLESS.has(type) || HARMLESS.has(detail)
    if (isFine && this.#owed === undefined) return true
    this.#owed ??= []
    if (type === SERVER.ready) {
      const isIdle = detail.charCodeAt(0) === IDLE
      this.#mayHaveCommitted ||= isIdle && this.#dropped === 'work'
      if (this.#dropped !== 'nothing') this.#owed.push(this.#refusal)
      this.#owed.push(ready(isIdle ? IDLE : FAILED))
      this.#dropped = 'nothing'
    } else {
      // A COPY swallows the Sync for whose answer the client waits, so that session ends too.
      this.#mayHaveCommitted ||= detail === 'COMMIT' || detail === 'PREPARE TRANSACTION' || type === SERVER.copyIn
      this.#dropped = type === SERVER.error || detail === 'ROLLBACK' ? 'rollback' : 'work'
    }
    return false
  }

  /**
   * Stops what runs in `server`, and rolls it back. Meanwhile, show every answer to `passes`.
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
    const owed = this.#owed ?? []
    if (this.#dropped !== 'nothing') owed.push(this.#refusal)
    if (this.#dropped !== 'nothing' || exchange.isSkipping) this.#batch = 'failed'
    else if (exchange.isInBatch && !exchange.isIdle && !exchange.hasJustCommitted) this.#batch = 'open'
    let status = exchange.status
    if (!exchange.isIdle) {
      this.#mayHaveCommitted = exchange.hasJustCommitted
      // A Sync would commit an open batch. Only its answer tells whether that batch has run BEGIN.
      await server.ask(this.#batch === undefined ? [] : [FAIL], signal, ROLLBACK).catch(unlessRefused)
      status = server.askedStatus
    }
    exchange.restart(IDLE)
    this.#status = status === IDLE ? IDLE : FAILED
    return owed
  }

  /** The answer to a message of the client, once it is rolled back. */
  answer(type: number, ending: Ending | undefined): Buffer[] {
    const batch = this.#batch
    if (type === CLIENT.sync) {
      this.#batch = undefined
      return [...(batch === 'open' ? [this.#refusal] : []), ready(this.#status ?? FAILED)]
    }
    const isSilent = [CLIENT.flush, CLIENT.copyData, CLIENT.copyDone, CLIENT.copyFail].includes(type)
    if (isSilent || batch === 'failed') return []
    if (ending !== undefined) this.#status = IDLE
    this.#batch = type === CLIENT.query || type === CLIENT.functionCall ? undefined : 'failed'
    if (this.#batch === 'failed') return [this.#refusal]
    const result = ending === 'rollback' ? message(SERVER.commandComplete, 'ROLLBACK') : this.#refusal
    return [result, ready(this.#status ?? FAILED)]
  }
}

/** Until the database has answered all. It waits for each cancel request, so that none hits a later statement. */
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
