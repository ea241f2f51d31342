import { holds, overlapping } from '../../db/key-sets.ts'
import { assignmentsByShard } from '../assignments.ts'
import type { ActionOf, Assignment, Step } from './step.ts'

/** These wait for transactions of applications, without a limit, and keep their keys meanwhile. */
export const mayBeCalledOff = (step: Step): step is Step & ActionOf<'freeze-fence' | 'replace-copy' | 'copy-rows'> =>
  step.kind === 'freeze-fence' || step.kind === 'replace-copy' || step.kind === 'copy-rows'

/** Whether nobody needs the end of that wait any more. Neither writes after a thaw nor a takeover must wait for it. */
export function isCalledOff(step: Step, assignments: readonly Assignment[]): boolean {
  if (!mayBeCalledOff(step)) return false
  if ('assignment' in step) return assignmentsByShard(assignments).get(step.assignment.shard)?.freeze === undefined
  const { ownership } = step
  const followed = overlapping(assignments, ownership).filter(
    ({ role, generation }) => role === 'standby' && generation === ownership.position.generation,
  )
  return !holds(followed, ownership)
}
