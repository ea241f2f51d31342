import type { Rollout } from '@meridian/protocol'
import { formatSeconds } from '@meridian/topology'
import type { SubjectRecord } from '@meridian/topology'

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
      soak: formatSeconds(rules.soakMs),
      patience: formatSeconds(rules.patienceMs),
      maxFailurePercent: rules.failuresPerMillion / 10_000,
      autoRollback: rules.autoRollback,
      regions: [...rules.regions],
    },
  }
}
