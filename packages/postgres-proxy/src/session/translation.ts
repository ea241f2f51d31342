import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, messagesOf, SERVER } from '../wire/messages.ts'
import { STATEMENT_BYTES_MAX } from './statement-watch.ts'
import type { TypeOids, TypeQuery } from './type-oids.ts'

/** Applies `TypeOids` to the messages of one session. Each method returns undefined for a message that passes as it is. */
export class Translation {
  readonly oids: TypeOids
  /** The answer that ends the rows of a running query about types. */
  #rowsUntil: number | undefined

  constructor(oids: TypeOids) {
    this.oids = oids
  }

  /** Whether a batch cannot be sent as it is. */
  changes(batch: Buffer): boolean {
    const isParse = ([type]: Buffer): boolean => type === CLIENT.parse
    return (
      batch.includes('pg_') ||
      messagesOf(batch).some((whole) => isParse(whole) && !this.oids.request(whole).equals(whole))
    )
  }

  /** Of the current message of the client. @param query only if nothing is unanswered: the next rows count as its own */
  request(reader: MessageReader, query: TypeQuery | undefined): Buffer | 'incomplete' | undefined {
    if (query !== undefined) this.#rowsUntil = reader.type === CLIENT.query ? SERVER.ready : SERVER.commandComplete
    if (reader.type !== CLIENT.parse && query !== 'asks') return undefined
    const whole = reader.whole(STATEMENT_BYTES_MAX)
    return whole === undefined ? 'incomplete' : this.oids.request(whole)
  }

  /** Of the current message of the database. */
  answer(reader: MessageReader): Buffer | 'incomplete' | undefined {
    const { type } = reader
    if (type === this.#rowsUntil || type === SERVER.error || type === SERVER.portalSuspended)
      this.#rowsUntil = undefined
    const isRow = type === SERVER.dataRow && this.#rowsUntil !== undefined
    if (!isRow && type !== SERVER.rowDescription && type !== SERVER.parameterDescription) return undefined
    const whole = reader.whole(STATEMENT_BYTES_MAX)
    return whole === undefined ? 'incomplete' : this.oids.answer(whole)
  }
}
