// Lets the proxy fail a client's statement without imitating PostgreSQL's handling of errors. `requests.ts` calls `standIn`
// when the proxy refuses a statement, and `answers.ts` calls `errorFor` with each error of the database. This file also
// remembers which statement has caused an error, for the counts that `meridian status` shows.

import { replayPrefixOf } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, errorResponse, Fields, HEADER_BYTES, int16, message } from '../wire/messages.ts'
import type { SqlError } from '../wire/sql-error.ts'

/** A stand-in uses its mark as a syntax error, or as the name of a missing column, statement or portal. The error quotes it. */
const MARK = /meridian_refuses_(\d+)/
/** The database's error about a mark is far shorter, bytes. */
const ERROR_BYTES_MAX = 1024
/** How many refusals are remembered. For an older one, the client gets the database's own error. */
const OPEN_MAX = 16_384

/** Whether a message of this type can be refused. */
export const canStandIn = (type: number | undefined): boolean =>
  type === CLIENT.query || type === CLIENT.parse || type === CLIENT.bind || type === CLIENT.execute

/**
 * Makes a statement that the proxy refuses fail as if the database had refused it. The database gets a stand-in, a message
 * with a unique mark that must fail, so it aborts the transaction and skips the rest of the batch by its own rules. The
 * proxy recognizes the mark in the database's error, and gives the client its own error instead.
 */
export class Refusals {
  #due: SqlError | undefined
  readonly #errors = new Map<string, SqlError>()
  #made = 0
  #suspect: Statement | undefined
  #isUnanswered = false

  /** The statement that has caused the database's error. Undefined if several statements were sent together. */
  get suspect(): Statement | undefined {
    return this.#suspect
  }

  /** Notes that a statement goes to the database. In a replay, the earlier statements are known to have succeeded. */
  sent(statement: Statement, isReplaying: boolean): void {
    if (statement.shape.isBegin) return
    // `afterEnd` marks a text that ends the transaction. An error may then still come from the statement before it.
    const isAmongOthers = this.#isUnanswered && (!isReplaying || statement.shape.afterEnd !== undefined)
    this.#suspect = isAmongOthers ? undefined : statement
    this.#isUnanswered = true
  }

  /** Notes that the database has answered every message. */
  answered(): void {
    this.#isUnanswered = false
  }

  /**
   * The error with which the current statement must fail. It is set when the statement's wait in the proxy has ended with an
   * error.
   */
  get due(): SqlError | undefined {
    return this.#due
  }

  failCurrent(error: SqlError): void {
    this.#due = error
  }

  dropDue(): void {
    this.#due = undefined
  }

  /**
   * Returns what to send in place of a refused message.
   *
   * @param reader at that message; see {@link canStandIn}
   * @param begins the refused Query is to leave a failed transaction block behind
   */
  standIn(reader: MessageReader, error: SqlError, begins = false): Buffer {
    const { type, size } = reader
    this.#due = undefined
    const number = String(++this.#made)
    this.#errors.delete(String(this.#made - OPEN_MAX))
    this.#errors.set(number, error)
    const mark = `meridian_refuses_${number}`
    // The stand-in has the type of the refused message: an Execute of a missing portal, a Parse with a syntax error, a Bind of
    // a missing statement, or a Query that fails.
    if (type === CLIENT.execute) return message(type, mark, 0)
    const parse = type === CLIENT.parse ? reader.peek(size) : undefined
    if (parse !== undefined) return message(type, new Fields(parse).string(), mark, int16(0))
    if (type !== CLIENT.query) return message(type, '', mark, int16(0), int16(0), int16(0))
    // When the proxy runs a transaction again in another database, it may put SET LOCAL commands before the Query. It expects
    // their responses, so they must still run.
    const setting = replayPrefixOf(reader.peek(size)?.toString('latin1', HEADER_BYTES) ?? '')
    if (begins) return message(type, `${setting}begin; select ${mark}`)
    return message(type, setting === '' ? mark : `${setting}select ${mark}`)
  }

  /** Returns the proxy's error in place of the database's current error, or undefined if that is not about a stand-in. */
  errorFor(reader: MessageReader): Buffer | undefined {
    if (this.#errors.size === 0 || reader.size > ERROR_BYTES_MAX) return undefined
    const error = this.#errors.get(MARK.exec(reader.peek(reader.size)?.toString('latin1') ?? '')?.[1] ?? '')
    return error && errorResponse('ERROR', error)
  }

  /** Forgets the refusals. No response may be outstanding. */
  clear(): void {
    this.#suspect = undefined
    this.#isUnanswered = false
    if (this.#errors.size > 0) this.#errors.clear()
  }
}
