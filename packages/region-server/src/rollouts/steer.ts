import { invalidField, isRollingOut, MeridianError, subjectParts, versionText } from '@meridian/topology'
import type { SubjectRecord } from '@meridian/topology'
import { ended, givenUp, isBeforeGate, reverting } from './decide.ts'

export type Verb = 'pause' | 'resume' | 'retry' | 'rollback' | 'abort'

const refusal = (message: string): MeridianError => invalidField('rollout', message)

/**
 * The record after a request of an operator. Undefined: it is so already.
 *
 * @throws MeridianError ROLLOUT_STOPPED, INVALID_ARGUMENT
 */
export function steer(record: SubjectRecord, verb: Verb, reason: string): SubjectRecord | undefined {
  const { subject, state, stage, active } = record
  if (!isRollingOut(record)) {
    if (verb === 'rollback' && state !== 'done') return undefined
    const anew =
      state === 'done' ? '' : `. Remove the cause, then run again: meridian ${subjectParts(subject).kind} apply`
    const back = verb === 'rollback' ? `. The way back from ${versionText(active)} is a new version` : anew
    throw new MeridianError('ROLLOUT_STOPPED', `the last rollout of ${subject} has ended as ${state}${back}`)
  }
  const again = { ...record, state: 'running', attempt: record.attempt + 1, note: '' } as const
  switch (verb) {
    case 'pause':
      return state === 'running' ? { ...record, state: 'paused', note: reason } : undefined
    case 'resume':
      if (state !== 'halted') return state === 'paused' ? { ...record, state: 'running', note: '' } : undefined
      throw refusal(
        `the rollout has halted, and is not paused. Remove the cause, then: meridian rollout retry ${subject}`,
      )
    case 'retry':
      return again
    case 'rollback':
      if (stage === 'revert') return state === 'running' ? undefined : again
      if (isBeforeGate(record)) return reverting(record, reason)
      throw new MeridianError(
        'ROLLOUT_STOPPED',
        `${versionText(active)} has passed the gate, so the way back is a new version. ` +
          `Let this rollout finish first; if it has halted: meridian rollout retry ${subject}`,
      )
    case 'abort':
      if (!isBeforeGate(record))
        return givenUp(record, `stopped after the gate of ${versionText(active)}${reason && `: ${reason}`}`)
      if (stage !== 'revert') return reverting(record, reason)
      return state === 'running' ? undefined : ended(record, 'failed', `the rollback was given up: ${record.note}`)
  }
}
