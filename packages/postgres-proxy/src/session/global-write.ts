import { GLOBAL_WRITES, MIXED } from '@meridian/postgres'
import type { SqlShape } from '../sql/shape.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { SERVER } from '../wire/messages.ts'
import { SQLSTATE } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import { fieldsOf } from '../wire/message-reader.ts'

/** What a database sends at the commit of global rows outside the home. See `mixed-commit.ts`. */
export interface MixedRequest {
  readonly id: string
  readonly text: string
  /** Whether a table of the application has changed, and not only one of Meridian. */
  readonly isVisible: boolean
}

/**
 * Tracks whether a transaction has written a global table, which one region owns and all others copy. The database reports
 * such a write with a notice. The response to the commit must then wait until the other regions have the rows.
 */
export class GlobalWrite {
  #table: string | undefined
  /** The last statement has failed or rolled back. */
  #isUndone = false
  #replayValue: string | undefined
  /** The database has answered that the transaction cannot leave it. */
  #mustStay = false
  #requestText = ''
  /** The ids of the requests whose commits have not failed. Pipelined transactions may have several. */
  readonly #requests: string[] = []
  #isCommitting = false
  /** Why the proxy could not pass on the request for which the commit is waiting. */
  #unsent: SqlError | undefined
  #mayGoOnAfterCommit = false
  #hasProcedure = false
  #isHomeMoving = false
  #isFlushEarly = false

  /** The global table that the transaction has written. */
  get table(): string | undefined {
    return this.#table
  }

  /** Whether the transaction has written global rows and, as far as is known, nothing that ties it to its database. */
  get mayBeReplayed(): boolean {
    return this.#table !== undefined && !this.#mustStay
  }

  /** The database's answer to `MIXED.replayValueSql`, if no statement has run since. */
  get replayValue(): string | undefined {
    return this.#replayValue
  }

  noteReplayValue(value: string | undefined): void {
    // The value goes into the text of a SET.
    this.#replayValue = /^x[\da-f]+$/.test(value ?? '') ? value : undefined
    this.#mustStay = this.#replayValue === undefined
  }

  get hasRequest(): boolean {
    return this.#requests.length > 0
  }

  /** Notes that a request could not be passed on. Returns whether its commit is still waiting. */
  noteUnsent(id: string, error: SqlError): boolean {
    const isWaiting = this.#isCommitting && this.#requests.at(-1) === id
    if (isWaiting) this.#unsent = error
    return isWaiting
  }

  /** Returns the real reason, if the database's current error only says that a commit has stopped waiting for the home. */
  reasonFor(sqlstate: string): SqlError | undefined {
    return sqlstate === SQLSTATE.canceled || sqlstate === SQLSTATE.notNow ? this.#unsent : undefined
  }

  /** Whether the last text that was sent may run statements after a commit. */
  get mayGoOnAfterCommit(): boolean {
    return this.#mayGoOnAfterCommit
  }

  /**
   * Whether only the notice of a global write has made the database send the first results of a batch. They must wait
   * for the next message, because a transaction whose client has a part of a response cannot be replayed.
   */
  get isFlushEarly(): boolean {
    return this.#isFlushEarly
  }

  /** Whether the last error came because the home could not take the write just then, as during its move. */
  get isHomeMoving(): boolean {
    return this.#isHomeMoving
  }

  noteStatement({ afterEnd, hasProcedure }: SqlShape): void {
    this.#hasProcedure = hasProcedure
    this.#replayValue = undefined
    this.#mayGoOnAfterCommit = afterEnd === 'work' || hasProcedure
  }

  /** Forgets the write, because the proxy rolls it back. */
  forget(): void {
    this.#table = this.#replayValue = undefined
    this.#mustStay = this.#isFlushEarly = false
  }

  /**
   * Notes the database's current message.
   *
   * @returns false unless it is a notice that the client must not get. For the last part of a request, the whole request
   */
  noteResponse(reader: MessageReader, detail: string): boolean | MixedRequest {
    const { type } = reader
    const isOwnNotice = type === SERVER.notice && (detail === GLOBAL_WRITES.written || detail === MIXED.notice)
    this.#isFlushEarly = isOwnNotice && !this.#hasProcedure
    if (type === SERVER.error) this.#isHomeMoving = fieldsOf(reader)?.get('s') === MIXED.homeIsMoving
    if (type === SERVER.error) this.#isUndone = true
    else if (type === SERVER.commandComplete) this.#isUndone = detail === 'ROLLBACK'
    if (type !== SERVER.notice) {
      if (this.#isCommitting && type === SERVER.error) this.#requests.pop()
      if (type === SERVER.error) this.#requestText = ''
      this.#isCommitting = false
      this.#unsent = undefined
      return false
    }
    if (!isOwnNotice) return false
    const fields = fieldsOf(reader)
    const [table, id] = [fields?.get('t'), fields?.get('c')]
    if (detail === GLOBAL_WRITES.written) {
      this.#table ??= table
      return table !== undefined
    }
    // An application can raise such notices too, so their sum is limited.
    if (this.#requestText.length <= 3 * MIXED.bytesMax) this.#requestText += fields?.get('M') ?? ''
    if (!id) return true
    const text = this.#requestText
    this.#requestText = ''
    this.#requests.push(id)
    this.#isCommitting = true
    return { id, text, isVisible: Boolean(table) }
  }

  /** Notes the end of the transaction. If it has committed global rows, returns its requests, which are none at the home. */
  end(): readonly string[] | undefined {
    const hasCommitted = this.hasRequest || (this.#table !== undefined && !this.#isUndone)
    this.forget()
    return hasCommitted ? this.#requests.splice(0) : undefined
  }
}
