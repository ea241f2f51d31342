import { overlapping } from '../../key-sets.ts'
import { hasStream, isSound, steadyFrom } from '../state-queries.ts'
import { isSent } from './filters.ts'
import { peerState } from './step.ts'
import type { Duty, Facts } from './step.ts'

/** Whether the owner could follow this database without a new copy. A transfer waits for that, before it freezes. */
export function isReadyToLead(facts: Facts, duty: Duty): boolean {
  const owners = overlapping(facts.local.copies, duty)
    .filter(hasStream)
    .flatMap(({ source }) => peerState(facts, source) ?? [])
    .filter(({ standing }) => standing === 'resumed')
  return isSent(facts, duty) && owners.every((owner) => isSound(owner, steadyFrom(owner, facts.self)?.name ?? ''))
}
