import { holds, overlapping } from '../../db/key-sets.ts'
import { dutiesByShard } from '../duties.ts'
import type { ActionOf, Duty, Step } from './step.ts'

/** These wait for transactions of applications, without a limit, and keep their keys meanwhile. */
export const mayBeCalledOff = (step: Step): step is Step & ActionOf<'freeze' | 'replace' | 'copy'> =>
  step.kind === 'freeze' || step.kind === 'replace' || step.kind === 'copy'

/** Whether nobody needs the end of that wait any more. Neither writes after a thaw nor a takeover must wait for it. */
export function isCalledOff(step: Step, duties: readonly Duty[]): boolean {
  if (!mayBeCalledOff(step)) return false
  if ('duty' in step) return dutiesByShard(duties).get(step.duty.shard)?.freeze === undefined
  const { term } = step
  const followed = overlapping(duties, term).filter(
    ({ role, generation }) => role === 'standby' && generation === term.position.generation,
  )
  return !holds(followed, term)
}
