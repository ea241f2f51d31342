// Chooses the error for a session that ends while the outcome of its statements is unknown. SQLSTATE 08007
// (transaction_resolution_unknown) obliges the client to check its data. A plain read, or a transaction block without its
// COMMIT, cannot have committed a change, so `session.ts` reports it as a lost connection (08006), which is safe to retry.

import type { StatementAnalysis } from '@meridian/postgres/statements'
import { changesNothing } from '../routing/harmless.ts'
import { SHORT_BYTES_MAX } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'

/** A transaction with more statements than this counts as one that may write. */
const STATEMENTS_MAX = 32

/** Tells whether the statements that a session has sent can have committed a change. They are analyzed only on demand. */
export class CommitRisk {
  /** The first statement has begun a block, and no statement can have ended it. Undefined before the first statement. */
  #isOpenBlock: boolean | undefined
  /** The statements that were sent. Undefined if they are too many or too long to keep. */
  #statements: Statement[] | undefined = []

  /** Notes a statement that goes to the database. @param statement undefined for the protocol's FunctionCall message */
  sent(statement: Statement | undefined): void {
    const { sql, shape } = statement ?? {}
    // `afterEnd` is set if the text ends a transaction. An unknown text may do so too.
    const mayEnd = sql === undefined || shape?.afterEnd !== undefined
    this.#isOpenBlock = (this.#isOpenBlock ?? shape?.begins === true) && !mayEnd
    const isKept = statement !== undefined && (sql?.length ?? Infinity) <= SHORT_BYTES_MAX
    if (!isKept || (this.#statements?.push(statement) ?? 0) > STATEMENTS_MAX) this.#statements = undefined
  }

  /**
   * Whether a change may have committed. Without any noted statement, nothing is known, so the answer is yes.
   *
   * @param isInBlock the database has reported a transaction block, so the BEGIN has not failed
   */
  mayHaveCommitted(isInBlock: boolean, analyze: (statement: Statement) => StatementAnalysis | undefined): boolean {
    if (this.#isOpenBlock === undefined) return true
    if (this.#isOpenBlock && isInBlock) return false
    return this.#statements?.every((statement) => changesNothing(analyze(statement))) !== true
  }
}
