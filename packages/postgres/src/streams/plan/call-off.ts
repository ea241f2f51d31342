import { holds, overlapping } from '../../db/key-sets.ts'
import { assignmentsByShard } from '../assignments.ts'
import type { ActionOf, Assignment, Step } from './step.ts'

// Cancels running steps of the agent that have lost their purpose. A step locks its key range against other steps, so
// one that waits for a long transaction could otherwise keep the range from taking writes.
//
// Example: the standby eu-west is to copy a range again, and waits for a transaction that someone has left open at
// us-east. Then eu-west is told to take over. The copy is cancelled, and eu-west opens with the rows that it has.

/**
 * Whether a step waits without a time limit for applications' transactions: to stop a range's writes, or to create a
 * replication slot.
 */
export const mayBeCalledOff = (step: Step): step is Step & ActionOf<'freeze-fence' | 'replace-copy' | 'copy-rows'> =>
  step.kind === 'freeze-fence' || step.kind === 'replace-copy' || step.kind === 'copy-rows'

/**
 * Whether a waiting step should be cancelled: its move was aborted, or this database is no longer a standby of the
 * owner that it was to copy from.
 *
 * @param assignments the control plane's present orders to own ranges or to be their standby
 */
export function isCalledOff(step: Step, assignments: readonly Assignment[]): boolean {
  if (!mayBeCalledOff(step)) return false
  if ('assignment' in step) return assignmentsByShard(assignments).get(step.assignment.shard)?.freeze === undefined
  const { ownership } = step
  const followed = overlapping(assignments, ownership).filter(
    ({ role, generation }) => role === 'standby' && generation === ownership.position.generation,
  )
  return !holds(followed, ownership)
}
