import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, Fields } from '../wire/messages.ts'
import type { Statement } from './statements.ts'

/**
 * A statement after which the route may be wrong, although no ReadyForQuery says so. The next one waits until the proxy has seen to it.
 * - `end`: it ends a transaction in the middle of a batch.
 * - `chain`: it ends a transaction, and begins the next.
 * - `tenant`: it may have changed the tenant in a way that its text does not show.
 */
export type Seam = 'end' | 'chain' | 'tenant'

/** Finds the seams in what is sent to a database. It starts anew when the session is idle. */
export class Seams {
  /** After the statement that was sent last. */
  due: Seam | undefined
  /** A statement has begun a block. */
  hasBegin = false
  /** A statement may have ended a transaction. */
  hasEnding = false
  /** A statement may have changed the tenant of the session unseen. */
  isUnsure = false
  #hasSavepoint = false
  /** The tenant was named after a savepoint. */
  #isUndoable = false
  /** Counts when the portal is executed. */
  #bound: { readonly portal: string; readonly seam: Seam } | undefined

  /**
   * The current message of the client goes to the database.
   *
   * @param change whether it names the tenant of the transaction, or takes that name away
   */
  sent(reader: MessageReader, statement: Statement | undefined, change: 'names' | 'clears' | undefined): void {
    const { type } = reader
    if (statement !== undefined) {
      const seam = this.#seamOf(statement, change)
      if (type === CLIENT.bind) this.#bound = seam && { portal: portalOf(reader), seam }
      else if (seam !== 'end') this.due = seam
    } else if (type === CLIENT.sync && this.due === 'end') this.due = undefined
    else if (type === CLIENT.execute && this.#bound !== undefined && this.#bound.portal === portalOf(reader)) {
      this.due = this.#bound.seam
      this.#bound = undefined
    }
  }

  /** Whether the text may take the transaction's tenant back, and go on before the proxy can see to that. */
  hidesUndoing({ shape, effect }: Statement): boolean {
    const namesLate = effect !== undefined && (this.#hasSavepoint || shape.setsAfterSavepoint)
    return shape.worksAfterRewind && (this.#isUndoable || namesLate)
  }

  clear(): void {
    this.due = undefined
    this.hasBegin = this.hasEnding = this.isUnsure = this.#hasSavepoint = this.#isUndoable = false
  }

  #seamOf({ sql, shape, maySetKey }: Statement, change: 'names' | 'clears' | undefined): Seam | undefined {
    this.hasBegin ||= shape.begins
    this.hasEnding ||= sql === undefined || shape.afterEnd !== undefined
    this.isUnsure ||= maySetKey
    this.#hasSavepoint ||= shape.hasSavepoint
    this.#isUndoable ||= this.#hasSavepoint && (change === 'names' || maySetKey)
    if (shape.afterEnd === 'begin') return 'chain'
    if (shape.afterEnd === 'nothing') return 'end'
    return maySetKey || change === 'clears' || (shape.rewinds && this.#isUndoable) ? 'tenant' : undefined
  }
}

/** Of a Bind or an Execute that the watch has read. */
const portalOf = (reader: MessageReader): string =>
  new Fields(reader.peek(Math.min(reader.size, reader.unread)) ?? Buffer.of()).string()
