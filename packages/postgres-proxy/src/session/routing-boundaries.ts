// The proxy chooses a database for each transaction by its tenant, and normally sees the transaction's end in ReadyForQuery.
// After COMMIT AND CHAIN, for example, the status is still "in a transaction", and the next statements would run in the
// former tenant's database. This file finds such points.

import type { Statement } from '../sql/statements.ts'
import { portalName } from '../wire/bind.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT } from '../wire/messages.ts'

/**
 * A statement after which the route may be wrong, although no ReadyForQuery says so. The next one waits until the proxy has
 * checked the route.
 * - `end`: it ends a transaction in the middle of a batch.
 * - `chain`: it ends a transaction, and begins the next.
 * - `tenant`: it may have changed the tenant in a way that its text does not show.
 */
export type RoutingBoundary = 'end' | 'chain' | 'tenant'

/** What a statement does to the tenant of its transaction. `unread`: only the database can tell the result. */
export type TenantChange = 'names' | 'unread'

/** Finds the routing boundaries in the messages that go to a database. Each transaction has its own instance. */
export class RoutingBoundaries {
  #due: RoutingBoundary | undefined
  /** A statement has begun a block. */
  hasBegin = false
  /** A statement may have ended a transaction. */
  hasEnding = false
  /** A statement may have changed the tenant of the session unseen. */
  isUnsure = false
  #hasSavepoint = false
  /** The tenant was changed after a savepoint. */
  #isUndoable = false
  /** The boundary of the last Bind, which becomes due when its portal is executed. */
  #bound: { readonly portal: string; readonly boundary: RoutingBoundary } | undefined

  /** The boundary behind the statement that was sent last, if the proxy has yet to handle it. */
  get due(): RoutingBoundary | undefined {
    return this.#due
  }

  /** Notes that the boundary that was due needs no more work. */
  close(): void {
    this.#due = undefined
  }

  /** Notes a statement that may change the tenant of the session. */
  doubtSessionTenant(): void {
    this.isUnsure = true
  }

  /** Notes the client's current message, which is going to the database. */
  sent(reader: MessageReader, statement: Statement | undefined, change: TenantChange | undefined): void {
    const { type } = reader
    if (statement !== undefined) {
      const boundary = this.#boundaryOf(statement, change)
      if (type === CLIENT.bind) this.#bound = boundary && { portal: portalOf(reader), boundary }
      // A simple Query gets its own ReadyForQuery, as does a Sync, so an `end` needs no extra check there.
      else if (boundary !== 'end') this.#due = boundary ?? this.#due
    } else if (type === CLIENT.sync && this.#due === 'end') this.#due = undefined
    else if (type === CLIENT.execute && this.#bound !== undefined && this.#bound.portal === portalOf(reader)) {
      this.#due = this.#bound.boundary
      this.#bound = undefined
    }
  }

  /** Notes that a statement is refused, perhaps after the proxy has followed the tenant that it names. */
  refused(): void {
    this.#isUndoable ||= this.#hasSavepoint
  }

  /** Whether the text may undo the tenant with ROLLBACK TO, and run further statements before the proxy can check the route. */
  hidesUndoing({ shape, effect }: Statement): boolean {
    const namesLate = effect !== undefined && (this.#hasSavepoint || shape.setsAfterSavepoint)
    return shape.worksAfterRewind && (this.#isUndoable || namesLate)
  }

  clear(): void {
    this.#due = undefined
    this.hasBegin = this.hasEnding = this.isUnsure = this.#hasSavepoint = this.#isUndoable = false
  }

  #boundaryOf({ sql, shape, maySetKey }: Statement, change: TenantChange | undefined): RoutingBoundary | undefined {
    this.hasBegin ||= shape.begins
    this.hasEnding ||= sql === undefined || shape.afterEnd !== undefined
    this.isUnsure ||= maySetKey
    this.#hasSavepoint ||= shape.hasSavepoint
    this.#isUndoable ||= this.#hasSavepoint && (change !== undefined || maySetKey)
    // `afterEnd` says what follows a COMMIT or ROLLBACK in the text. `rewinds` means ROLLBACK TO.
    if (shape.afterEnd === 'begin') return 'chain'
    if (shape.afterEnd === 'nothing') return 'end'
    return maySetKey || change === 'unread' || (shape.rewinds && this.#isUndoable) ? 'tenant' : undefined
  }
}

/** Returns the portal of the reader's current message, a Bind or an Execute whose beginning has arrived. */
const portalOf = (reader: MessageReader): string =>
  portalName(reader.peek(Math.min(reader.size, reader.unread)) ?? Buffer.of())
