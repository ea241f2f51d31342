import { compareTokens, epoch } from '@meridian/topology'
import type { Token } from '@meridian/topology'
import type { ShardRecord } from './shard-record.ts'

/**
 * The reaction of a replica to a token: `refused` if it is below its promise, `kept` if equal, `raised` if above. `untold`
 * if its region has told of no such token yet: it may be on its way, or forged.
 */
export type PromiseCheck = 'refused' | 'kept' | 'raised' | 'untold'

/**
 * The rule for replicas (I13): refuse a lower token, adopt a higher one, but none above what a region committed. Requests
 * of clients need the exact token.
 *
 * The caller must store a raised promise on disk before it answers anybody.
 *
 * @param told see `highestTold`; undefined if the region has told nothing about the shard
 */
export function checkPromise(promised: Token, offered: Token, told: Token | undefined): PromiseCheck {
  const order = compareTokens(offered, promised)
  if (order <= 0) return order < 0 ? 'refused' : 'kept'
  return told === undefined || compareTokens(offered, told) > 0 ? 'untold' : 'raised'
}

/** The highest token of the shard that a region has committed, as this record tells it. */
export function highestTold({ token, role, ownerToken }: Pick<ShardRecord, 'token' | 'role' | 'ownerToken'>): Token {
  if (role === 'owner') return token
  return ownerToken ?? { generation: token.generation, epoch: epoch(0n) }
}
