import type { TargetOrder, TargetReport } from '@meridian/protocol'
import { isRollingOut, NO_VERSION } from '@meridian/topology'
import type { NodeRecord, RegionId, SubjectRecord } from '@meridian/topology'

/** `RolloutTargetStatus.state` in rollout.proto says what each means. */
export const TARGET_STATES = ['done', 'working', 'failed', 'silent', 'waiting', 'absent', 'reading'] as const
export type TargetState = (typeof TARGET_STATES)[number]

/** What the controller knows of one target, about one subject. */
export interface TargetFacts {
  readonly id: string
  /** Undefined for an application. */
  readonly status: NodeRecord['status'] | undefined
  /** It is an application that the subject does not name. */
  readonly isReader: boolean
  readonly isConnected: boolean
  /** It has a handler for the kind of the subject. */
  readonly isAble: boolean
  /** The last one that it was sent, also if it is gone since. */
  readonly sent: TargetOrder | undefined
  /** Only of its present stream. */
  readonly report: TargetReport | undefined
  /** Its last one in this rollout. */
  readonly failure: string
}

const isInWave = ({ waves, wave, canary }: SubjectRecord, region: RegionId, target: string): boolean =>
  wave >= waves.length || waves.slice(0, wave).includes(region) || canary === `${region}/${target}`

/** It follows from the record alone, so every server gives the same one. */
export function orderOf(record: SubjectRecord, region: RegionId, target: string): TargetOrder {
  const { subject, next: version, active, operation, attempt, without, hints } = record
  const stage = record.stage === 'expand' && !isInWave(record, region, target) ? 'check' : record.stage
  return {
    subject,
    stage,
    version,
    active,
    operation,
    attempt,
    running: isRollingOut(record),
    without: [...without],
    hints,
  }
}

/** For an application that is no target of the subject, or follows it before its first rollout. */
export const readerOrder = (subject: string, active = NO_VERSION): TargetOrder => ({
  subject,
  stage: 'contract',
  version: active,
  active,
  operation: '',
  attempt: 0,
  running: false,
  without: [],
  hints: {},
})

/** A target that vanishes after it was told to expand may have died of it. So it counts until the next attempt. */
export const isMissed = ({ operation, attempt, stage, next }: SubjectRecord, sent: TargetOrder | undefined): boolean =>
  stage === 'expand' &&
  sent?.stage === stage &&
  sent.operation === operation &&
  sent.attempt === attempt &&
  sent.version?.digest === next.digest

export function stateOf(record: SubjectRecord, region: RegionId, target: TargetFacts): TargetState {
  const { id, status, isConnected, isAble, sent, report } = target
  if (target.isReader) return 'reading'
  if (record.stage === 'expand' && !isInWave(record, region, id)) return 'waiting'
  if (!isConnected) return status === 'up' || isMissed(record, sent) ? 'silent' : 'absent'
  if (!isAble) return 'failed'
  if (report?.operation !== record.operation || report.stage !== record.stage || report.digest !== record.next.digest)
    return 'silent'
  if (report.state === 'failed') return report.attempt === record.attempt ? 'failed' : 'silent'
  return report.state === 'done' ? 'done' : 'working'
}

/** Why a target is failed or silent. Otherwise its last failure, if any. */
export function causeOf(record: SubjectRecord, state: TargetState, target: TargetFacts): string {
  if (state === 'failed') return target.isAble ? (target.report?.error ?? '') : `it cannot apply ${record.subject}`
  if (state === 'reading') return target.report?.error ?? ''
  if (state !== 'silent') return target.failure
  if (target.isConnected) return 'it has not answered its order'
  return isMissed(record, target.sent) ? 'it went away after its order' : 'it does not ask for orders'
}
