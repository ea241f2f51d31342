import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, errorResponse, Fields, HEADER_BYTES, int16, message } from '../wire/messages.ts'
import type { SqlError } from '../wire/sql-error.ts'

/** What `withSetting` puts before a Query. The replay expects its answer, so it must still run. */
const OWN_SETTING = /^set local meridian\.(?:relocated|visitor) = '\w+'; /
const MARK = /meridian_refuses_(\d+)/
/** The database's error about a mark is far shorter, bytes. */
const ERROR_BYTES_MAX = 1024
/** The client of an older one gets the error of the database. */
const OPEN_MAX = 16_384

/** Whether a message of this type can be refused. */
export const canStandIn = (type: number | undefined): boolean =>
  type === CLIENT.query || type === CLIENT.parse || type === CLIENT.bind || type === CLIENT.execute

/**
 * Refuses statements as the database would. That gets a message in their place which must fail, so it aborts the transaction and
 * skips the rest of the batch by its own rules. The client gets the proxy's error in place of the database's.
 */
export class Refusals {
  #due: SqlError | undefined
  readonly #errors = new Map<string, SqlError>()
  #made = 0

  /** The wait of the current statement has ended with this error. */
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
    if (type === CLIENT.execute) return message(type, mark, 0)
    const parse = type === CLIENT.parse ? reader.peek(size) : undefined
    if (parse !== undefined) return message(type, new Fields(parse).string(), mark, int16(0))
    if (type !== CLIENT.query) return message(type, '', mark, int16(0), int16(0), int16(0))
    const setting = OWN_SETTING.exec(reader.peek(size)?.toString('latin1', HEADER_BYTES) ?? '')?.[0]
    if (begins) return message(type, `${setting ?? ''}begin; select ${mark}`)
    return message(type, setting === undefined ? mark : `${setting}select ${mark}`)
  }

  /** What the client gets for the current message of the database, an error. Undefined if that is about no stand-in. */
  errorFor(reader: MessageReader): Buffer | undefined {
    if (this.#errors.size === 0 || reader.size > ERROR_BYTES_MAX) return undefined
    const error = this.#errors.get(MARK.exec(reader.peek(reader.size)?.toString('latin1') ?? '')?.[1] ?? '')
    return error && errorResponse('ERROR', error)
  }

  /** All is answered. */
  clear(): void {
    if (this.#errors.size > 0) this.#errors.clear()
  }
}
