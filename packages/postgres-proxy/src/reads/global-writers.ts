// Keeps routine global writes out of PostgreSQL's log. Outside the home, the fence refuses such a write with an error, which the
// proxy hides by a replay, but which the database logs. So the proxy remembers the shapes of refused statements, and sends them
// to the home at once. It forgets a shape that has changed no row there, because such a statement is faster where it is.

import type { StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import type { CheckState } from './check-state.ts'

const REFUSED = new WeakSet<StatementAnalysis>()
const NO_ROWS = /^(?:INSERT 0|UPDATE|DELETE|MERGE) 0$/

const writesOnlyGlobalRows = ({ writes, reach, isOpaque, unproven, perDatabase }: StatementAnalysis): boolean =>
  writes.has('global') &&
  writes.size === 1 &&
  reach === 'none' &&
  !isOpaque &&
  unproven === undefined &&
  perDatabase.length === 0

/** Tracks one transaction's writes of global rows. */
export class GlobalWriters {
  /** The transaction has left for the home, or has sent a global write. No later replay is led to the home again. */
  hasGoneHome = false
  /** The last statement that used rows, if it writes only global rows. */
  #last: StatementAnalysis | undefined
  /** A statement may have written or locked other rows, so only the fence can tell where the transaction belongs. */
  #mayBeMixed = false
  #hasReadTenants = false

  sent({ shape }: Statement, analysis: StatementAnalysis | undefined): void {
    const isGlobal = analysis !== undefined && writesOnlyGlobalRows(analysis)
    if (shape.isAtomic) this.#last = isGlobal ? analysis : undefined
    this.hasGoneHome ||= isGlobal
    if (isGlobal || shape.isBegin) return
    this.#hasReadTenants ||= analysis?.reach !== 'none'
    this.#mayBeMixed ||=
      analysis === undefined || analysis.unproven !== undefined || analysis.writes.size + analysis.locks.size > 0
  }

  refused(): void {
    if (this.#last !== undefined) REFUSED.add(this.#last)
  }

  completed(tag: string): void {
    if (this.#last !== undefined && NO_ROWS.test(tag)) REFUSED.delete(this.#last)
  }

  /** Whether the fence would probably refuse this statement, and the proxy then replay its transaction at the home. */
  expectsRefusal({ session }: CheckState, { shape }: Statement, analysis: StatementAnalysis): boolean {
    if (!REFUSED.has(analysis) || !shape.isAtomic || this.hasGoneHome || this.#mayBeMixed) return false
    const { destinations, upstream, recorder, exchange, tenancy, transaction } = session
    if (tenancy.isVisiting || transaction.globalWrite.table !== undefined) return false
    if (this.#hasReadTenants && destinations.hasPartialOwner) return false
    const mayReplay = exchange.isIdle || (recorder.isKept && recorder.reroutes === 0)
    return mayReplay && upstream.isOwnedElsewhere(destinations.homeKey)
  }
}
