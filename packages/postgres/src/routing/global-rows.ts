// Keeps a statement from missing a global write that the home has acknowledged, such as the deletion of a user. Global rows belong
// to no tenant. The home writes them, and every other database reads a replicated copy.
//
// A database normally has a time-limited right to read them, because the home acknowledges no write that this database lacks. The
// statement then runs at once. Without the right, it passes a barrier for the home alone: it waits until the copy has the home's
// commits from before it arrived. A session with `meridian.max_age` does without that while the copy is young enough.

import type { StatementAnalysis } from '../statements/analysis.ts'
import type { Facts } from './facts.ts'
import { renewSnapshot, takesFirstSnapshot } from './latest.ts'
import { refuse, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { refusal } from './reasons.ts'

/**
 * Whether a statement may read global rows. The analyzer also lists them for a tenant table's rows that have no tenant.
 */
export const mayReadGlobalRows = ({ touches, isOpaque }: StatementAnalysis): boolean =>
  isOpaque || touches.has('global')

/** Returns undefined if the global rows of this database will do for a statement that is about to run or be probed there. */
export function routeGlobalRead(analysis: StatementAnalysis, facts: Facts): Route | undefined {
  const { session, transaction, database, statement } = facts
  if (database.hasGlobalRight || database.ownsAll || statement.isRejected) return undefined
  // A plain insert shows nothing of the copy, and the home checks its constraints.
  const reads = mayReadGlobalRows(analysis) && !(analysis.insertsGlobalRow === true && analysis.onlyInserts === true)
  // Only the first poll tells whether the database has the right.
  if (database.state === undefined) return reads ? wait('catalog') : undefined
  // A snapshot that is kept has to serve the later statements of its block too.
  if (!database.hasChecks || !(reads || takesFirstSnapshot(facts))) return undefined
  if (!session.areSettingsKnown && !transaction.hasFailed) return { kind: 'ask', reason: 'settings' }
  if (!reads && !session.keepsSnapshot) return undefined
  if (!database.hasGlobalRows()) {
    // A region's own tenants must keep working without the home.
    if (!reads) return database.isHomeSilent() || statement.isOverdue() ? undefined : wait('global-rows')
    return statement.isOverdue() ? refuse(refusal('global-rows-are-late')) : wait('global-rows')
  }
  if (!transaction.lacksGlobalRows()) return undefined
  const tooOld = reads ? refuse(refusal('snapshot-before-copy', { cause: 'reads global rows' })) : undefined
  return renewSnapshot(facts) ?? tooOld
}
