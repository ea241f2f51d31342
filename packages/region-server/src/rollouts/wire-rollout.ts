import type { Rollout } from '@meridian/protocol'
import type { SubjectRecord } from '@meridian/topology'

const durationText = (ms: number): string => (ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`)

export function toWireRollout(record: SubjectRecord): Rollout {
  const {
    subject,
    nodes,
    pool = '',
    active,
    next,
    wanted,
    state,
    stage,
    wave,
    canary,
    attempt,
    note,
    operation,
    rules,
  } = record
  return {
    subject,
    nodes,
    pool,
    active,
    next,
    wanted,
    state,
    stage,
    wave,
    waves: [...record.waves],
    canary,
    without: [...record.without],
    attempt,
    note,
    operation,
    checkOnly: rules.checkOnly,
    policy: {
      soak: durationText(rules.soakMs),
      patience: durationText(rules.patienceMs),
      maxFailurePercent: rules.failuresPerMillion / 10_000,
      autoRollback: rules.autoRollback,
      regions: [...rules.regions],
    },
  }
}
