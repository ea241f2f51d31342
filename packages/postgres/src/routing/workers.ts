// Routes the statement by which a worker takes jobs from a tenant table:
//
//     SELECT * FROM jobs WHERE due LIMIT 1 FOR UPDATE SKIP LOCKED
//
// No database can lock the jobs of all regions. So the statement runs at one of the owners that have matching rows, and takes only
// that owner's, as if other workers had locked the rest. Probes, which are queries with the statement's own conditions, find
// those owners. The proxy draws one of them for each execution (the `turn`), so that a busy region cannot starve another.

import { refuseOtherOwner } from './by-owner.ts'
import { confirmed } from './confirmed.ts'
import type { Situation } from './facts.ts'
import { run, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { mayGo } from './pinning.ts'

/** Returns the route of a worker's statement, and undefined for any other. */
export function routeWorker(at: Situation): Route | undefined {
  const { analysis, facts } = at
  const { session, transaction, database, statement, answers } = facts
  const { reach, probePlan, writes, locks, ownerOnly, homeOnly, regional, callsOwns } = analysis
  if (!statement.canTakeOwnedRows || reach !== 'open' || probePlan === undefined || !database.hasChecks)
    return undefined
  if (session.keepsToOwned || session.isSerializable || transaction.hasFailed || database.state === 'owner')
    return undefined
  // Such a statement would be led to one database by something else than its jobs, and so never get those of the others.
  if (writes.has('global') || locks.has('global') || callsOwns === true) return undefined
  if ((ownerOnly ?? homeOnly ?? regional) !== undefined) return undefined
  const takesOwnedRows: Route = { ...run('owned-here'), takesOwnedRows: true }
  if (transaction.isTakingTurn) return takesOwnedRows
  if (!transaction.isAnswered) return wait('responses')
  const { turn, obstacles } = answers
  // A worker that listens for notifications cannot leave, and must not draw another owner while this one has work.
  if (session.mayHaveObstacles && obstacles === undefined) return { kind: 'ask', reason: 'obstacles' }
  const mayLeave = mayGo({ ...at, hasObstacles: session.mayHaveObstacles && obstacles?.length !== 0 }, 'probed-owner')
  const question = { part: analysis, extent: 'remote', mayGo: mayLeave, hasFallback: true, choosesTurn: true } as const
  if (turn === undefined) return { kind: 'ask', reason: 'probes', ...question }
  if (turn.owner === 'here') return takesOwnedRows
  const there: Situation = { ...at, ...turn }
  if (!mayGo(there, 'probed-owner')) return refuseOtherOwner(there, 'locks rows')
  const outcome = confirmed(there, { kind: 'go', to: 'owner', key: turn.key, reason: 'takes-turn' })
  return { ...outcome, takesOwnedRows: true }
}
