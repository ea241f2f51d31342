// The proxy saves a round trip if it sends a query of its own right behind a commit, before the database has reported the
// transaction status. After `BEGIN; UPDATE ...`, that query would become a part of the client's transaction, and after
// `COPY ... FROM STDIN` it would break the protocol. This file tells from the client's messages that neither can happen.
//
// An error cannot make the prediction unsafe. It leaves the database either idle or in an aborted block, which rejects the
// proxy's query and stays as it is.

import { NAME_BYTES } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { boundStatementName, portalName } from '../wire/bind.ts'
import { CLIENT, Fields, IDLE, SERVER } from '../wire/messages.ts'
import type { Exchange } from './exchange.ts'

const SEARCHED_CHARS_MAX = 16 * 1024
const NAMES_MAX = 1024

/** Predicts whether a session is outside a transaction block once the database has run all that was sent. */
export class BlockTracker {
  readonly #exchange: Exchange
  /** `unknown` lasts until the database has answered everything. */
  #outcome: 'committed' | 'rolled back' | 'open' | 'unknown' = 'unknown'
  #bound: { readonly portal: string; readonly statement: Statement | undefined } | undefined
  /** The names whose last Parse is not known to have succeeded. The database may have an older text under such a name. */
  readonly #unconfirmed = new Set<string>()
  /** The names of the unanswered Parse messages, oldest first. It is undefined after an error, which may skip some. */
  #parsing: string[] | undefined = []
  /** The name of the last Parse in the open batch. If that fails, its Bind is skipped too. */
  #parsedInBatch: string | undefined

  constructor(exchange: Exchange) {
    this.#exchange = exchange
  }

  /**
   * Notes a message that goes to the database, before the `Exchange` does.
   *
   * @param start as much of the message as has arrived
   * @param statement the statement of a Query or a Bind, if it is known
   * @returns whether the message ends a batch that commits unless it fails, and leaves no block open
   */
  sent(start: Buffer, statement: Statement | undefined): boolean {
    const [exchange, [type]] = [this.#exchange, start]
    if (exchange.isAnswered && !exchange.isRunningBatch) this.#outcome = exchange.status === IDLE ? 'committed' : 'open'
    if (!exchange.isInBatch) this.#parsedInBatch = this.#bound = undefined
    if (type === CLIENT.parse) this.#parse(new Fields(start).string().slice(0, NAME_BYTES))
    else if (type === CLIENT.bind) {
      const name = boundStatementName(start).slice(0, NAME_BYTES)
      const isSure =
        name === this.#parsedInBatch || (!this.#unconfirmed.has(name) && this.#unconfirmed.size < NAMES_MAX)
      this.#bound = { portal: portalName(start), statement: isSure ? statement : undefined }
    } else if (type === CLIENT.execute)
      this.#run(this.#bound?.portal === portalName(start) ? this.#bound.statement : undefined)
    // A Query inside a batch may be skipped, and then gets no ReadyForQuery.
    else if (type === CLIENT.query) this.#run(exchange.isInBatch ? undefined : statement)
    const endsBatch = type === CLIENT.query || type === CLIENT.sync
    return endsBatch && this.#outcome === 'committed' && !exchange.isSkipping && !exchange.isLost
  }

  /** Notes a message other than a Parse without reading it. There is no prediction until the database has answered. */
  skip(): void {
    this.#outcome = 'unknown'
    if (!this.#exchange.isInBatch) this.#parsedInBatch = undefined
  }

  /** Notes a response of the database, after the `Exchange` has. */
  noteResponse(type: number): void {
    if (type === SERVER.error) this.#parsing = undefined
    else if (type === SERVER.parseComplete) {
      const name = this.#parsing?.shift()
      if (name !== undefined && this.#parsing?.includes(name) === false) this.#unconfirmed.delete(name)
    }
  }

  #parse(name: string): void {
    if (this.#exchange.isAnswered) this.#parsing = this.#exchange.isSkipping ? undefined : []
    if (this.#unconfirmed.size < NAMES_MAX) {
      this.#unconfirmed.add(name)
      this.#parsing?.push(name)
    } else this.#parsing = undefined
    this.#parsedInBatch = name
  }

  #run(statement: Statement | undefined): void {
    if (this.#outcome === 'unknown' || statement?.shape.isAtomic === true) return
    // These words are also found in literals and comments, which only costs the round trip.
    if (statement?.sql === undefined || statement.sql.length > SEARCHED_CHARS_MAX || /\bcopy\b/i.test(statement.sql))
      this.#outcome = 'unknown'
    else if (statement.shape.afterEnd === 'nothing')
      this.#outcome = /^\s*(?:rollback|abort)\b/i.test(statement.sql) ? 'rolled back' : 'committed'
    else if (/\b(?:begin|start|chain|rollback)\b/i.test(statement.sql)) this.#outcome = 'open'
  }
}
