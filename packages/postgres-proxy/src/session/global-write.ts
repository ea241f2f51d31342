import { GLOBAL_WRITES } from '@meridian/postgres'
import type { MessageReader } from '../wire/message-reader.ts'
import { SERVER } from '../wire/messages.ts'
import { writtenGlobalTable } from './fence-messages.ts'

/** Whether a transaction has written global rows, so that the answer to its commit must wait for the other regions. */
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

  /** Takes note of the current message of the database. @returns whether it tells of a global write; no client gets that */
  heard(reader: MessageReader, detail: string): boolean {
    const { type } = reader
    if (type === SERVER.error) this.#isUndone = true
    else if (type === SERVER.commandComplete) this.#isUndone = detail === 'ROLLBACK'
    const table = type === SERVER.notice && detail === GLOBAL_WRITES.written ? writtenGlobalTable(reader) : undefined
    this.#table ??= table
    return table !== undefined
  }

  /** The transaction has ended. @returns whether it has committed global rows */
  end(): boolean {
    const hasWritten = this.#table !== undefined
    this.#table = undefined
    return hasWritten && !this.#isUndone
  }
}
