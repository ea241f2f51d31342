import { rangeId, shardId } from '../ids.ts'
import type { OperationId } from '../ids.ts'
import { EMPTY_KEY, formatKey } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import { SHARDS_PER_PAGE_MAX } from '../pages/page.ts'
import { checkMergeFinished } from '../pages/shard-merge.ts'
import { checkSettled, namedShards } from './cuts.ts'
import {
  checkBatch,
  decided,
  following,
  holderOf,
  named,
  RANGES_PER_COMMIT_MAX,
  refuse,
  startingAt,
} from './ownership-rules.ts'
import type { OnRanges, OwnershipChange, OwnershipContext } from './ownership-rules.ts'
import { rangeIsOpen, sameReplication } from './range-descriptor.ts'
import type { RangeDescriptor } from './range-descriptor.ts'
import type { RangeMap } from './range-map.ts'
import { samePolicy } from './takeover-policy.ts'
import { sameResidency } from './residency.ts'
import { birthOf, birthsFor, birthsIn } from './shard-births.ts'

/** `at` is the bound that disappears. */
export interface MergeCommand extends OnRanges {
  readonly kind: 'merge'
  readonly at: Key
}

/**
 * Afterwards neither a range nor a shard starts at these points. The caller guarantees that in each region the shards which meet
 * there are on the same nodes, and that these have the ability `relabel`.
 */
export interface JoinCommand extends OnRanges {
  readonly kind: 'join'
  readonly at: readonly Key[]
  /** If present, each point must be a bound that `mayVanish` now that these jobs have ended. */
  readonly ended?: readonly OperationId[]
}

/** Neighbours in key order. */
type Run = [RangeDescriptor, ...RangeDescriptor[]]

/** Whether nobody needs the bound between two neighbours (T16). */
export function mayVanish(
  left: RangeDescriptor,
  right: RangeDescriptor,
  hasEnded: (job: OperationId) => boolean,
): boolean {
  return (
    left.owner === right.owner &&
    right.cutFor?.every(hasEnded) === true &&
    (left.returnTo ?? left.owner) === (right.returnTo ?? right.owner) &&
    left.status === right.status &&
    (left.status === 'active' || left.status === 'vacant') &&
    left.standbys.join() === right.standbys.join() &&
    samePolicy(left, right) &&
    sameResidency(left, right) &&
    sameReplication(left, right)
  )
}

export function merge(map: RangeMap, { keyspace, at }: MergeCommand, context: OwnershipContext): OwnershipChange {
  const right = startingAt(map, keyspace, at)
  const run: Run = [mergeableBefore(map, right), right]
  const isNamed = run.some(({ shards }) => shards !== undefined)
  const put = { ...united(run, context), ...(isNamed && { shards: run.flatMap((each) => namedShards(each, context)) }) }
  return { ok: true, puts: [put], removes: [right], touched: run, nextRangeId: context.nextRangeId }
}

export function join(map: RangeMap, command: JoinCommand, context: OwnershipContext): OwnershipChange {
  checkBatch(command.at.length, 'points', 'at', RANGES_PER_COMMIT_MAX)
  const gone = new Set<Key | undefined>(command.at)
  const runs = runsOf(map, command)
  let used = 0
  const puts = runs.map((run): RangeDescriptor => {
    const range = united(run, context)
    if (!rangeIsOpen(range)) return range
    const births = [...birthsIn(run)]
    const shards = run
      .flatMap((each) => namedShards(each, context))
      .flatMap((shard, index, all) => {
        if (gone.has(shard.start)) return []
        if (!gone.has(all[index + 1]?.start)) return shard
        // It is named after a range id that no range gets.
        const id = rangeId(context.nextRangeId + used++)
        births.push(birthOf(id, context.stamp))
        return { shardId: shardId(id, 0), start: shard.start }
      })
    if (shards.length > SHARDS_PER_PAGE_MAX)
      refuse('TOO_MANY_SHARDS', `${named(range)} would have ${shards.length} shards`)
    return { ...range, shards, births: birthsFor({ births }, shards) }
  })
  const removes = runs.flatMap((run) => run.slice(1))
  return { ok: true, puts, removes, touched: runs.flat(), nextRangeId: rangeId(context.nextRangeId + used) }
}

/** Each of them becomes one range. */
function runsOf(map: RangeMap, { keyspace, at, ended }: JoinCommand): Run[] {
  const runs: Run[] = []
  for (const point of new Set(at.toSorted())) {
    const right = holderOf(map, keyspace, point)
    checkSettled(right)
    const left = point === right.start ? mergeableBefore(map, right) : right
    if (ended !== undefined && (left === right || !mayVanish(left, right, (job) => ended.includes(job))))
      refuse('RANGE_BUSY', `the bound at ${formatKey(point)} is still needed`, { keyspace })
    if (runs.at(-1)?.at(-1) !== left) runs.push([left])
    if (left !== right) runs.at(-1)?.push(right)
  }
  return runs
}

function united(run: Run, context: OwnershipContext): RangeDescriptor {
  const [first] = run
  // Above all: with "left + 1", a token of the right half could look newer than a token of the merged range.
  const above = run.map(({ generation }) => generation).reduce((a, b) => (a > b ? a : b))
  const returnTo = run.every((range) => range.returnTo === first.returnTo) ? first.returnTo : undefined
  const births = birthsFor({ births: birthsIn(run) }, undefined)
  const { end } = run.at(-1) ?? first
  return { ...first, end, returnTo, ...(births.length > 0 && { births }), ...decided(context, following(above)) }
}

/** The range before `right`. @throws MeridianError unless the two can become one */
function mergeableBefore(map: RangeMap, right: RangeDescriptor): RangeDescriptor {
  const { keyspace } = right
  if (right.start === EMPTY_KEY) refuse('NOT_ADJACENT', 'no range lies before the first one', { keyspace })
  const left = map.before(right)
  if (left === undefined) throw new Error(`T1 broken: ${map.violation()}`)
  if (left.owner !== right.owner) {
    refuse('OWNERS_DIFFER', `${named(left)} is owned by ${left.owner}, ${named(right)} by ${right.owner}`, { keyspace })
  }
  checkSettled(left)
  checkSettled(right)
  checkMergeFinished(left)
  checkMergeFinished(right)
  if (left.status !== right.status) {
    refuse('RANGE_BUSY', `${named(left)} is ${left.status} and ${named(right)} is ${right.status}`, { keyspace })
  }
  // Otherwise, one half would silently get the budget of the other.
  if (!samePolicy(left, right)) {
    refuse('RANGE_BUSY', `${named(left)} and ${named(right)} have different failover policies`, { keyspace })
  }
  if (!sameReplication(left, right)) {
    refuse('RANGE_BUSY', `${named(left)} and ${named(right)} have different replication policies`, { keyspace })
  }
  if (!sameResidency(left, right)) {
    const message = `${named(left)} and ${named(right)} have different residency rules; make them equal first`
    refuse('RESIDENCY_VIOLATION', message, { keyspace })
  }
  return left
}
