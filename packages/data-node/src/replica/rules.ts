import { compareTokens, tokensEqual } from '@meridian/topology'
import type { NodeId, Token } from '@meridian/topology'
import { checkPromise } from '@meridian/agent/fence'
import type { PromiseCheck } from '@meridian/agent/fence'
import type { LogPosition } from './log-entry.ts'
import { quorumSets } from './members.ts'
import type { Quarantined } from './quarantine.ts'
import type { Mandate } from './replica-state.ts'

/**
 * The rules that the proofs in SPEC.md need, separate from the other code. The simulation can break each of them, to
 * test that its checker notices. All other code uses `RULES`.
 */
export interface Rules {
  /** L1: the reaction of a replica to a token. */
  readonly checkPromise: (promised: Token, offered: Token, told: Token | undefined) => PromiseCheck
  /** L2: how many replicas must seal before a leader serves, and must have an entry before it is committed. */
  readonly sealQuorum: (replicas: number) => number
  readonly writeQuorum: (replicas: number) => number
  /** L2, L6: the sets that each need such a quorum. Learners are in none of them. */
  readonly sealSets: (mandate: Mandate) => readonly (readonly NodeId[])[]
  readonly writeSets: (mandate: Mandate) => readonly (readonly NodeId[])[]
  readonly readSets: (mandate: Mandate) => readonly (readonly NodeId[])[]
  /** L3: decides which of two sealed logs a new leader continues; above 0 if `a` is better. */
  readonly compareLogs: (a: LogPosition, b: LogPosition) => number
  /** L4: whether a leader with the token `leader` may count this entry as committed. */
  readonly mayCount: (entry: Token, leader: Token) => boolean
  /**
   * L5: for a read, the number of replicas, with the leader, whose highest promise must still be the leader's token.
   */
  readonly readQuorum: (replicas: number) => number
  /** L7: which entries that a higher generation lacks are kept. */
  readonly quarantined: (lost: readonly Quarantined[]) => readonly Quarantined[]
  /** L8: whether a frozen leader still accepts writes. */
  readonly takesFrozenWrites: boolean
  readonly answersFrozenReads: boolean
  /** L12: whether a new learner gets the entries that have keys of other shards. */
  readonly sendsForeignWrites: boolean
}

const majority = (replicas: number): number => Math.floor(replicas / 2) + 1

export const RULES: Rules = {
  checkPromise,
  sealQuorum: majority,
  writeQuorum: majority,
  sealSets: quorumSets,
  writeSets: quorumSets,
  readSets: quorumSets,
  compareLogs: (a, b) => compareTokens(a.token, b.token) || a.index - b.index,
  mayCount: tokensEqual,
  readQuorum: majority,
  quarantined: (lost) => lost,
  takesFrozenWrites: false,
  answersFrozenReads: false,
  sendsForeignWrites: false,
}
