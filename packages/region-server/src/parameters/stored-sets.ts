import type { ParameterChange, ParameterVersion } from '@meridian/protocol'
import { MeridianError, NO_VERSION, parameterChanges, parameterSubject, readParameterSet } from '@meridian/topology'
import type { ParameterSet, StoredVersion, SubjectRecord } from '@meridian/topology'
import type { RolloutParts } from '../rollouts/start-rollout.ts'

/** As the global tier has it now. @throws MeridianError INVALID_ARGUMENT, OPERATION_UNKNOWN */
export async function knownSet(parts: RolloutParts, name: string, signal: AbortSignal): Promise<SubjectRecord> {
  const subject = parameterSubject(name)
  await parts.ownership.catchUp(signal)
  const record = parts.globalView.subjects.get(subject)
  if (record !== undefined) return record
  throw new MeridianError('OPERATION_UNKNOWN', `there is no parameter set ${name}. See: meridian parameters list`)
}

/** The pending version, or else the active one. A version that is only checked is not pending. */
export const newestOf = ({ rules, active, next }: SubjectRecord): SubjectRecord['next'] =>
  rules.checkOnly ? active : next

/** Version 0 has no values. @throws MeridianError OPERATION_UNKNOWN */
export async function setAt(
  { rollouts: { texts } }: RolloutParts,
  record: SubjectRecord,
  number: number,
  signal: AbortSignal,
): Promise<{ readonly version: ParameterVersion; readonly set: ParameterSet }> {
  const newest = newestOf(record)
  if (number > newest.number)
    throw new MeridianError(
      'OPERATION_UNKNOWN',
      `${record.subject} has no version ${number}; its newest is ${newest.number}`,
    )
  const [stored] = number === 0 ? [] : await texts.versions.history(newest.digest, number - 1, signal)
  const set = await readParameterSet(texts.versions, stored ?? NO_VERSION, signal)
  return {
    version: toWireVersion(record, stored ?? { number, facts: {} }),
    set: set ?? { audience: record.nodes ? 'pool' : 'application', values: {}, regions: {} },
  }
}

export function toWireVersion(
  { active }: SubjectRecord,
  { number, facts }: Pick<StoredVersion, 'number' | 'facts'>,
): ParameterVersion {
  const { created = '', requester = '', reason = '', operation = '', restores = '' } = facts
  const state = number === active.number ? 'active' : number < active.number ? 'earlier' : 'pending'
  return {
    number,
    state,
    created,
    requester,
    reason,
    operation,
    restores: /^\d{1,9}$/.test(restores) ? Number(restores) : undefined,
  }
}

export const changesBetween = (before: ParameterSet | undefined, after: ParameterSet): ParameterChange[] =>
  parameterChanges(before, after).map((change) => ({ ...change, region: change.region ?? '' }))
