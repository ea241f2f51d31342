import { GLOBAL_WRITES } from '@meridian/postgres'
import type { MessageReader } from '../wire/message-reader.ts'
import { SERVER } from '../wire/messages.ts'
import { writtenGlobalTable } from './fence-messages.ts'

/**
 * Tracks whether a transaction has written a global table, which one region writes and all others copy. The database reports
 * such a write with a notice. The response to the commit must then wait until the other regions have the rows.
 */
export class GlobalWrite {
  #table: string | undefined
  /** The last statement has failed or rolled back. */
  #isUndone = false

  /** The global table that the transaction has written. */
  get table(): string | undefined {
    return this.#table
  }

  /** Forgets the write, because the proxy rolls it back. */
  forget(): void {
    this.#table = undefined
  }

  /** Notes the database's current message. Returns true for the notice of a global write, which the client must not get. */
  noteResponse(reader: MessageReader, detail: string): boolean {
    const { type } = reader
    if (type === SERVER.error) this.#isUndone = true
    else if (type === SERVER.commandComplete) this.#isUndone = detail === 'ROLLBACK'
    const table = type === SERVER.notice && detail === GLOBAL_WRITES.written ? writtenGlobalTable(reader) : undefined
    this.#table ??= table
    return table !== undefined
  }

  /** Notes the end of the transaction, and returns whether it has committed global rows. */
  end(): boolean {
    const hasWritten = this.#table !== undefined
    this.#table = undefined
    return hasWritten && !this.#isUndone
  }
}
