import type { HistoryEvent } from '../events/event.ts'
import { checkerNamed } from './all-checkers.ts'
import { checkCausalMessages } from './causality.ts'
import { verdictOf } from './checker.ts'
import { checkDeclaredRows } from './declared-rows.ts'
import { checkCommitFloor, checkLinks } from './lab-sanity.ts'
import { checkOneHop } from './one-hop.ts'
import { checkCounts, checkSample } from './read-back.ts'
import { checkServedAgain } from './served-again.ts'
import { checkStaleRefused } from './stale-refused.ts'
import type { Verdict } from './verdict.ts'

export interface Claim {
  readonly name: string
  readonly says: string
  /** Acts that the claim needs. If they were not requested, the claim is left out. */
  readonly needs: readonly string[]
  readonly check: (history: readonly HistoryEvent[]) => Verdict
}

export interface JudgedClaim extends Verdict {
  readonly claim: string
  readonly says: string
}

/** Claims about the commits of the stores. */
export const ON_STORES = [
  'witness',
  'one-owner',
  'generations',
  'subordination',
  'one-leader',
  'stamp-order',
  'causality',
  'operations',
  'one-history',
] as const

/** Uses an invariant's checker as a claim of the demo. `needs` lists the acts that record the events. */
export function claim(name: string, needs: Claim['needs']): Claim {
  const { says, check } = checkerNamed(name)
  return { name, says, needs, check }
}

/** @param keyspace the keyspace of the demo */
export function claimsOn(keyspace: string): readonly Claim[] {
  return [
    { name: 'links', says: 'links have the configured delay, and cuts work', needs: ['up'], check: checkLinks },
    { name: 'counts', says: 'the number of places per country equals the input', needs: ['load'], check: checkCounts },
    { name: 'sample', says: 'reads return what was written', needs: ['load'], check: checkSample },
    { ...claim('no-loss', ['load']), says: 'no acknowledged write is lost, unless its loss is declared' },
    claim('at-most-once', ['failover']),
    claim('failed', ['failover']),
    claim('log-order', ['load']),
    claim('tokens', ['failover']),
    claim('registers', ['failover']),
    claim('registers-search', ['failover']),
    { name: 'one-hop', says: 'one refusal is enough to correct a stale router', needs: ['stale'], check: checkOneHop },
    {
      name: 'served-again',
      says: 'shards that lost their leader accept writes again',
      needs: ['failover'],
      check: checkServedAgain,
    },
    {
      name: 'stale-refused',
      says: 'a former leader refuses all requests after it continues',
      needs: ['pause'],
      check: (history) => checkStaleRefused(history, keyspace),
    },
    {
      name: 'declared',
      says: 'writes lost with a region are declared by that region',
      needs: ['loss'],
      check: checkDeclaredRows,
    },
    { name: 'floor', says: 'no commit is faster than distance allows', needs: ['tax'], check: checkCommitFloor },
    ...ON_STORES.map((name) => ({
      ...claim(name, ['load']),
      ...(name === 'causality' && { check: checkCausalMessages }),
    })),
  ]
}

/** Judges the claims of the acts that were played. If a checker throws, its claim is unknown. */
export function judge(
  claims: readonly Claim[],
  played: ReadonlySet<string>,
  history: readonly HistoryEvent[],
): readonly JudgedClaim[] {
  return claims
    .filter(({ needs }) => needs.every((act) => played.has(act)))
    .map(({ name, says, check }) => ({ claim: name, says, ...verdictOf({ check }, history) }))
}
