// What a statement demands of the database that has its rows, beyond a replicated copy that is a moment behind their owner.

import type { Situation } from './facts.ts'

/** The action of code that the analyzer cannot follow. */
export const RUNS_UNPROVEN: string = 'may write or lock rows'

/** Returns what a statement does that only the owner of its rows can do, as a phrase that continues "this statement". */
export function actionForOwner({ analysis, facts: { session, transaction }, owner }: Situation): string | undefined {
  const { locks, ownerOnly, unproven, reach } = analysis
  if (locks.has('tenant')) return 'locks rows'
  if (ownerOnly !== undefined) return `${ownerOnly} for rows`
  if (session.isSerializable && reach !== 'insert' && reach !== 'none') return 'reads as serializable rows'
  // By naming a tenant, a session has chosen the owner for what the analyzer cannot follow.
  const isChosen = session.hasTenant && !transaction.isAway && (reach === 'none' || owner === 'unknown')
  return unproven === undefined || isChosen ? undefined : RUNS_UNPROVEN
}

/** Whether a statement must not miss a row that its owner has committed a moment ago. */
export const needsLatest = (at: Situation): boolean =>
  at.analysis.needsLatest === true ||
  (at.owner === 'missing' && (at.analysis.writes.has('tenant') || actionForOwner(at) !== undefined))
