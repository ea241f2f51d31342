import { shardId } from '../ids.ts'
import type { OperationId } from '../ids.ts'
import type { Key } from '../keys/key.ts'
import { following, named, refuse, startingAt } from '../ranges/ownership-rules.ts'
import type { OnRanges, OwnershipChange, OwnershipContext } from '../ranges/ownership-rules.ts'
import type { MergedShards, RangeDescriptor } from '../ranges/range-descriptor.ts'
import type { RangeMap } from '../ranges/range-map.ts'
import { birthOf } from '../ranges/shard-births.ts'

/** A step of the merge of the two shards of a range. `merge` is the operation of its `freeze`. */
export type MergeStep =
  | { readonly kind: 'freeze' }
  | { readonly kind: 'abort'; readonly merge: OperationId }
  /** The caller guarantees that each replica of `origin`, in each region, has all data of `ended` in its log. */
  | ({ readonly kind: 'commit'; readonly merge: OperationId } & Omit<MergedShards, 'shard'>)
  /** The caller guarantees that each region of the range has the new shard. */
  | ({ readonly kind: 'finish' } & Pick<MergedShards, 'shard'>)

export interface MergeShardsCommand extends OnRanges {
  readonly kind: 'merge-shards'
  readonly start: Key
  readonly step: MergeStep
}

/** Whether the range is frozen because its shards are being merged. A takeover ends that. */
export const isMerging = ({ status, merging, operation }: RangeDescriptor): boolean =>
  status === 'frozen' && merging === operation

/** Whether a merge of the shards of the range has begun, and is neither aborted nor finished. */
export const hasOpenMerge = (range: RangeDescriptor): boolean => isMerging(range) || range.merged !== undefined

/** For a range whose shards are made anew. */
export function withoutMerge(range: RangeDescriptor): RangeDescriptor {
  const { merging: _, merged: __, shards: ___, ...rest } = range
  return rest
}

/** A region that has not heard of a merge yet finds it in the record of the range, so that record must stay (T11). */
export function checkMergeFinished(range: RangeDescriptor): void {
  if (range.merged !== undefined)
    refuse(
      'RANGE_BUSY',
      `not all regions of ${named(range)} have the merged shard ${range.merged.shard} yet; try again later`,
    )
}

export function mergeShards(map: RangeMap, command: MergeShardsCommand, context: OwnershipContext): OwnershipChange {
  const range = startingAt(map, command.keyspace, command.start)
  const put = { ...withoutMerge(range), ...stepped(range, command.step, context), stamp: context.stamp }
  // The new shard is named after a range id that no range gets.
  const nextRangeId = put.merged === undefined ? context.nextRangeId : following(context.nextRangeId)
  return { ok: true, puts: [put], removes: [], touched: [range], nextRangeId }
}

function stepped(
  range: RangeDescriptor,
  step: MergeStep,
  { operation, nextRangeId, stamp }: OwnershipContext,
): Partial<RangeDescriptor> {
  if (step.kind === 'abort' || step.kind === 'commit') {
    if (!isMerging(range) || range.operation !== step.merge)
      refuse('RANGE_BUSY', `${named(range)} is not frozen for ${step.merge} any more; try again`)
    if (step.kind === 'abort') return { status: 'active' }
    const { origin, ended, nodes } = step
    const merged = { shard: shardId(nextRangeId, 0), origin, ended, nodes }
    return { status: 'active', generation: following(range.generation), merged, births: [birthOf(nextRangeId, stamp)] }
  }
  if (range.status !== 'active') refuse('RANGE_BUSY', `${named(range)} is ${range.status}; try again later`)
  if (step.kind === 'freeze') {
    checkMergeFinished(range)
    return { status: 'frozen', operation, merging: operation }
  }
  if (range.merged?.shard !== step.shard) refuse('RANGE_BUSY', `${named(range)} does not wait for shard ${step.shard}`)
  return { operation }
}
