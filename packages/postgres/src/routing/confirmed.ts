// Makes the last checks of a route that the other files here have chosen: those that depend on the state of the session's
// connection, and not on the statement's rows. Obstacles are session state that cannot move, such as temporary tables.

import { routeByOwner } from './by-owner.ts'
import type { Situation } from './facts.ts'
import { refuse, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { refusal } from './reasons.ts'

/**
 * Makes the last checks of a route, and returns it unless one of them intervenes:
 *
 * 1. Any route but a plain `run` first waits for the database's outstanding responses.
 * 2. A transaction that would leave is routed again as one that must stay, if its session has obstacles.
 */
export function confirmed(at: Situation, outcome: Route): Route {
  const { session, transaction, answers } = at.facts
  if (outcome.kind === 'run') return outcome
  // Earlier responses may end the transaction, or show that it has written.
  if (!transaction.isAnswered) return wait('responses')
  // Going to the owner of a frozen tenant only means waiting here, and neither a return nor a new snapshot loses state.
  const leaves =
    outcome.kind === 'go' &&
    (outcome.to === 'owner'
      ? at.owner !== 'frozen'
      : outcome.to !== 'session-database' && outcome.to !== 'new-snapshot')
  if (!leaves || !session.mayHaveObstacles || transaction.hasFailed) return outcome
  if (answers.obstacles === undefined) return { kind: 'ask', reason: 'obstacles' }
  if (answers.obstacles.length === 0) return outcome
  // Try to run the statement here, because its table may be a temporary one of the same name. If it is not, the database's
  // triggers refuse the write.
  const staying = routeByOwner({ ...at, hasObstacles: true })
  const state = answers.obstacles.join(' and ')
  return staying.kind === 'refuse' ? refuse(refusal('session-cannot-leave', { state })) : staying
}
