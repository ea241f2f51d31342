import { overlapping } from '../../key-sets.ts'
import { hasAgent, isSound, steadyFrom } from '../state-queries.ts'
import { isSent } from './filters.ts'
import { reachable } from './step.ts'
import type { Duty, Facts } from './step.ts'

/** Whether the other copies of a shard could follow this database without a new copy. A transfer waits for that, before it freezes. */
export function isReadyToLead(facts: Facts, duty: Duty): boolean {
  const holders = reachable(facts).filter(
    (state) =>
      hasAgent(state) &&
      overlapping(state.copies, duty).some((copy) => copy.state === 'leading' || copy.state === 'following'),
  )
  return isSent(facts, duty) && holders.every((holder) => isSound(holder, steadyFrom(holder, facts.self)?.name ?? ''))
}
