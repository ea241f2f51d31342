import { overlapping } from '../../db/key-sets.ts'
import { hasAgent, hasStream, isSound, steadyFrom } from '../../stored/state-queries.ts'
import { isSent } from './filters.ts'
import { peerState, reachable } from './step.ts'
import type { Assignment, Facts } from './step.ts'

/**
 * Whether the other copies of a shard could follow this database without a new copy. A transfer waits for that, before it
 * freezes. A standby that is away is not waited for. The owner always is: when it seems away, it or its reading is only slow.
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
