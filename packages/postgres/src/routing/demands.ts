// Tells the routing rules when an ordinary replicated copy, which lags a moment, is not good enough for a statement. `SELECT ...
// FOR UPDATE` needs the owner, the one database that may write the tenant, because a lock on a copy keeps no writer out. `UPDATE
// ... WHERE` needs the latest rows, or it could miss one. So does every read, unless its session has allowed older rows.
//
// A statement's `reach` is `none` if it uses no tenant table, and `insert` if it only inserts. `ownerOnly` describes a read that
// only the owner can answer, as of `xmin`. `unproven` describes code that the analyzer cannot follow. A transaction `isAway` if
// it has left its tenant's database. The owner is `missing` if this database has no row with a key that the statement names.

import type { StatementAnalysis } from '../statements/analysis.ts'
import { readsExactly } from './facts.ts'
import type { Situation } from './facts.ts'

/** What {@link actionForOwner} returns for code that the analyzer cannot follow. */
export const RUNS_UNPROVEN: string = 'may write or lock rows'

/** Returns what a statement does that only the owner of its rows can do, as a phrase that continues "this statement". */
export function actionForOwner({ analysis, facts: { session, transaction }, owner }: Situation): string | undefined {
  const { locks, ownerOnly, unproven, reach } = analysis
  if (locks.has('tenant')) return 'locks rows'
  if (ownerOnly !== undefined) return `${ownerOnly} for rows`
  // PostgreSQL detects serialization conflicts only among the transactions of one database, so such reads must run at the
  // owner.
  if (session.isSerializable && reach !== 'insert' && reach !== 'none') return 'reads as serializable rows'
  // A session that has named a tenant (`hasTenant`) already runs at its owner. Code that the analyzer cannot follow may run
  // there, unless the statement itself names tenants with a known owner.
  const isChosen = session.hasTenant && !transaction.isAway && (reach === 'none' || owner === 'unknown')
  return unproven === undefined || isChosen ? undefined : RUNS_UNPROVEN
}

/**
 * Whether a statement needs the latest rows whatever `meridian.max_age` allows. That holds if its writes depend on the rows that
 * it reads (`analysis.needsLatest`), or if it would write or lock by a key whose row may not have arrived here yet.
 */
export const alwaysNeedsLatest = (at: Situation): boolean =>
  at.analysis.needsLatest === true ||
  (at.owner === 'missing' && (at.analysis.writes.has('tenant') || actionForOwner(at) !== undefined))

/** Whether a statement must not miss a row that its owner has committed a moment ago. A plain INSERT reads no row. */
export const needsLatest = (at: Situation): boolean =>
  alwaysNeedsLatest(at) || (readsExactly(at.facts) && at.analysis.onlyInserts !== true)

/** Whether a statement reads replicated rows, and leaves nothing behind on which the rest of its transaction could depend. */
export function isPlainRead(analysis: StatementAnalysis): boolean {
  const { reach, writes, locks, perDatabase, regional, unproven, ownerOnly, homeOnly, opensCursor } = analysis
  // `isOpaque`: the statement may do more than its text shows. `perDatabase` lists features such as advisory locks.
  if (reach === 'none' && !analysis.touches.has('global')) return false
  if (analysis.isOpaque || analysis.changesSettings || analysis.readsCursor) return false
  if (writes.size + locks.size + perDatabase.length > 0) return false
  // Each of these, if set, ties the statement to one database, or leaves a cursor open.
  return (analysis.targetPins ?? regional ?? unproven ?? ownerOnly ?? homeOnly ?? opensCursor) === undefined
}
