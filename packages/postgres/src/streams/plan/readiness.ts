import { overlapping } from '../../db/key-sets.ts'
import { hasAgent, hasStream, isSound, steadyFrom } from '../../stored/state-queries.ts'
import { isSent } from './filters.ts'
import { peerState, reachable } from './step.ts'
import type { Assignment, Facts } from './step.ts'

// Prevents a planned move from leaving a key range (a shard) without a standby.
//
// Example: a range moves from us-east to ap-south, which has only just copied it. If ap-south took writes before
// us-east had subscribed to ap-south, us-east would miss them and have to copy the whole range again. Until then, no
// database could take over.

/**
 * Whether the owner and the other standbys of a shard could follow this database without a new copy: it publishes the
 * shard for them, and each has an intact subscription to it. A move waits for this before it stops writes.
 *
 * A standby that does not answer is not waited for. The owner always is: it takes part in the move, so a missing answer
 * only means that the poll is slow.
 */
export function isReadyToLead(facts: Facts, assignment: Assignment): boolean {
  const owners = overlapping(facts.local.copies, assignment)
    .filter(hasStream)
    .map(({ source }) => peerState(facts, source))
  const standbys = reachable(facts).filter(
    (state) =>
      hasAgent(state) &&
      overlapping(state.copies, assignment).some((copy) => copy.state === 'leading' || copy.state === 'following'),
  )
  return (
    isSent(facts, assignment) &&
    [...owners, ...standbys].every((holder) => holder && isSound(holder, steadyFrom(holder, facts.self)?.name ?? ''))
  )
}
