import { ownPage } from '@meridian/global'
import type { BoundsParts } from '@meridian/global'
import {
  EMPTY_KEY,
  MeridianError,
  samePolicy,
  sameReplication,
  sameResidency,
  shardEnd,
  shardIndexOf,
} from '@meridian/topology'
import type { Key, KeyspaceName, OwnershipCommand, RangeDescriptor, Shard } from '@meridian/topology'

/** A shard in its range. */
export interface Side {
  readonly range: RangeDescriptor
  readonly shard: Shard
  readonly end: Key
}

export interface MergePlan {
  /** Undefined if no shard starts at the key. */
  readonly left: Side | undefined
  /** The shard that has the key. */
  readonly right: Side
  /** The next change that brings the two into a range of their own. Undefined: they are there. */
  readonly regroup: OwnershipCommand | undefined
}

/**
 * What to do next to merge the shards that meet at `key`. No side effects.
 *
 * @throws MeridianError KEYSPACE_UNKNOWN, NOT_ADJACENT, RANGE_NOT_ACTIVE, NOT_OWNER_REGION, OWNERS_DIFFER, INVALID_ARGUMENT if
 * their ranges have different settings; RANGE_BUSY and NOT_SERVING, which pass
 */
export function planMerge(server: BoundsParts, keyspace: KeyspaceName, key: Key): MergePlan {
  const { ranges } = server.globalView
  const upper = ranges.find(keyspace, key)
  if (upper === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
  if (key === EMPTY_KEY) throw new MeridianError('NOT_ADJACENT', 'no shard lies before the first one')
  const lower = ranges.list(keyspace).findLast(({ start }) => start < key) ?? upper
  checkAlike(lower, upper)
  const sideOf = (range: RangeDescriptor, before: number): Side => {
    const page = ownPage(server, range, 'merge')
    const index = (range === upper ? shardIndexOf(page, key) : page.shards.length) - before
    const shard = page.shards[index]
    if (shard === undefined) throw new Error(`page ${page.rangeId} has no shard at place ${index}`)
    return { range, shard, end: shardEnd(page, index) }
  }
  const right = sideOf(upper, 0)
  if (right.shard.start !== key) return { left: undefined, right, regroup: undefined }
  const left = sideOf(lower, 1)
  for (const side of [left, right]) checkAtRest(side)
  const expected = [...new Set([lower, upper])].map(({ start, generation }) => ({ start, generation }))
  const at = [
    ...(left.shard.start === lower.start ? [] : [left.shard.start]),
    ...(right.end === upper.end ? [] : [right.end]),
  ]
  if (at.length > 0) return { left, right, regroup: { kind: 'split', keyspace, at, expected } }
  return { left, right, regroup: lower === upper ? undefined : { kind: 'merge', keyspace, at: key, expected } }
}

function checkAlike(a: RangeDescriptor, b: RangeDescriptor): void {
  const vacant = [a, b].find(({ status }) => status === 'vacant')
  if (vacant !== undefined)
    throw new MeridianError('RANGE_NOT_ACTIVE', `range ${vacant.rangeId} is vacant and has no shards yet`)
  const both = `ranges ${a.rangeId} and ${b.rangeId}`
  if (a.owner !== b.owner)
    throw new MeridianError('OWNERS_DIFFER', `${both} belong to ${a.owner} and ${b.owner}; transfer one of them first`)
  if (!sameResidency(a, b))
    throw new MeridianError('RESIDENCY_VIOLATION', `${both} have different residency rules; make them equal first`)
  const refuse = (what: string): never => {
    throw new MeridianError('INVALID_ARGUMENT', `${both} have different ${what}; make them equal first`)
  }
  if (a.standbys.toSorted().join() !== b.standbys.toSorted().join()) refuse('standby regions')
  if (!samePolicy(a, b)) refuse('failover policies')
  if (!sameReplication(a, b)) refuse('replication policies')
}

function checkAtRest({ range, shard }: Side): void {
  const refuse = (why: string): never => {
    throw new MeridianError('RANGE_BUSY', `${why}; try again later`)
  }
  if (range.status !== 'active') refuse(`range ${range.rangeId} is ${range.status} for ${range.operation}`)
  if (range.merged !== undefined) refuse(`not all regions have the merged shard ${range.merged.shard} yet`)
  if (shard.change !== undefined) refuse(`a replica of shard ${shard.shardId} is moving`)
}
