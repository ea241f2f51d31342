import { getOrInsert } from '../get-or-insert.ts'
import { rangeId, shardId } from '../ids.ts'
import type { OperationId, RangeId } from '../ids.ts'
import { compareEnds, formatKey, rangesOverlap } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import { checkMergeFinished, isMerging } from '../pages/shard-merge.ts'
import { checkBatch, decided, following, holderOf, named, RANGES_PER_COMMIT_MAX, refuse } from './ownership-rules.ts'
import type { OnRanges, OwnershipChange, OwnershipContext } from './ownership-rules.ts'
import { rangeIsOpen } from './range-descriptor.ts'
import type { NamedShard, RangeDescriptor } from './range-descriptor.ts'
import type { RangeMap } from './range-map.ts'
import { birthOf, birthsFor } from './shard-births.ts'

/** Each point becomes the start of a range; several may fall into the same range. A bound of a `cut` becomes permanent. */
export interface SplitCommand extends OnRanges {
  readonly kind: 'split'
  readonly at: readonly Key[]
}

/** Makes a range start at each point for as long as a job runs. The caller guarantees that the nodes have the ability `relabel`. */
export interface CutCommand extends OnRanges {
  readonly kind: 'cut'
  readonly at: readonly Key[]
  readonly job: OperationId
  /** Jobs that need their bounds no longer. */
  readonly ended: readonly OperationId[]
  /** Points that further commits will cut. This one takes their range ids. */
  readonly later?: number
}

export function split(map: RangeMap, command: SplitCommand, context: OwnershipContext): OwnershipChange {
  const { keyspace, at } = command
  checkBatch(at.length, 'split points', 'at')
  const sorted = at.toSorted()
  // A caller takes the refusal to mean that its bounds are there, and stay.
  const keepsSome = at.some((point) => map.get(keyspace, point)?.cutFor !== undefined)
  for (const [index, point] of sorted.entries()) {
    const range = holderOf(map, keyspace, point)
    checkSettled(range)
    checkMergeFinished(range)
    if ((point === range.start && !keepsSome) || point === sorted[index - 1]) {
      const key = formatKey(point)
      refuse('RANGE_EMPTY', `a range starts at ${key} already: splitting there would leave an empty range`, {
        keyspace,
        key,
      })
    }
  }
  return divide(map, command, context)
}

export function cut(map: RangeMap, command: CutCommand, context: OwnershipContext): OwnershipChange {
  checkBatch(command.at.length, 'points', 'at', RANGES_PER_COMMIT_MAX)
  return divide(map, command, context)
}

function divide(map: RangeMap, command: SplitCommand | CutCommand, context: OwnershipContext): OwnershipChange {
  const pointsOf = new Map<RangeDescriptor, Key[]>()
  for (const point of new Set(command.at.toSorted()))
    getOrInsert(pointsOf, holderOf(map, command.keyspace, point), () => []).push(point)
  const puts: RangeDescriptor[] = []
  let { nextRangeId } = context
  for (const [before, points] of pointsOf) {
    const range = points[0] === before.start ? held(before, command) : before
    const inner = points.filter((point) => point !== range.start)
    // A transfer that is under way knows its range by the operation, so that stays.
    if (inner.length === 0) puts.push({ ...range, stamp: context.stamp })
    else puts.push(...partsOf(range, inner, command, { ...context, nextRangeId }))
    nextRangeId = rangeId(nextRangeId + inner.length)
  }
  return { ok: true, puts, removes: [], touched: [...pointsOf.keys()], nextRangeId }
}

/** The range after `command` has asked for its start. */
function held({ cutFor, ...range }: RangeDescriptor, command: SplitCommand | CutCommand): RangeDescriptor {
  if (command.kind === 'split' || cutFor === undefined) return range
  const { job, ended } = command
  return { ...range, cutFor: [...cutFor.filter((other) => other !== job && !ended.includes(other)), job] }
}

function partsOf(
  range: RangeDescriptor,
  points: readonly Key[],
  command: SplitCommand | CutCommand,
  context: OwnershipContext,
): RangeDescriptor[] {
  checkSettled(range)
  checkMergeFinished(range)
  const shards = command.kind === 'cut' && rangeIsOpen(range) ? namedShards(range, context) : range.shards
  const known = shards ?? (rangeIsOpen(range) ? context.shardsOf?.(range) : undefined)
  return [range.start, ...points].map((start, index) => {
    const next = rangeId(context.nextRangeId + index)
    // The leftmost child keeps the id, so the start of a range id never changes (T6 needs this).
    const child = index === 0 ? range : held({ ...range, rangeId: rangeId(next - 1), cutFor: [] }, command)
    const part = { ...child, start, end: points[index] ?? range.end, ...decided(context, following(range.generation)) }
    const own = known && shardsIn(part, known, range.end, next)
    // A shard that is cut is named after the new range at one of its ends.
    const newIds = [...(index > 0 ? [part.rangeId] : []), ...(index < points.length ? [next] : [])]
    const births = [...birthsFor(range, own), ...newIds.map((id) => birthOf(id, context.stamp))]
    return { ...part, ...(rangeIsOpen(range) && { births }), ...(shards && own && { shards: own }) }
  })
}

/** A shard that is cut is named after a new range: ordinal 0 after its start, 1 before it. */
function shardsIn(part: RangeDescriptor, shards: readonly NamedShard[], last: Key, next: RangeId): NamedShard[] {
  return shards.flatMap((shard, index) => {
    const end = shards[index + 1]?.start ?? last
    if (!rangesOverlap({ start: shard.start, end }, part)) return []
    if (shard.start < part.start) return { shardId: shardId(part.rangeId, 0), start: part.start }
    return compareEnds(part.end, end) < 0 ? { shardId: shardId(next, 1), start: shard.start } : shard
  })
}

/** Of an open range. @throws MeridianError NOT_SERVING */
export function namedShards(range: RangeDescriptor, { shardsOf }: OwnershipContext): readonly NamedShard[] {
  return (
    range.shards ??
    shardsOf?.(range)?.map((shard) => ({ shardId: shard.shardId, start: shard.start })) ??
    refuse('NOT_SERVING', `the shards of ${named(range)} are being set up; try again`)
  )
}

/** The bounds and standbys of a range must not change during a transfer. */
export function checkSettled(range: RangeDescriptor): void {
  if (range.status === 'moving' || range.status === 'frozen') {
    refuse(
      'RANGE_BUSY',
      `${named(range)} is ${range.status}: ${isMerging(range) ? 'merge' : 'transfer'} ${range.operation} is under way`,
      {
        keyspace: range.keyspace,
        rangeId: String(range.rangeId),
        operation: range.operation,
      },
    )
  }
}
