import { batchWeight, RANGES_PER_COMMIT_MAX } from '@meridian/topology'
import type { Key, RangeDescriptor } from '@meridian/topology'

/** Where two shards meet. Inside of a range, `left` and `right` are the same. */
export interface Bound {
  readonly key: Key
  readonly left: RangeDescriptor
  readonly right: RangeDescriptor
}

/**
 * The commits of one pass over the ranges, each with ranges of its own. A range with too many points is only cut into equal
 * pieces, for the next pass. Cut from the left, its rest would get a new token with every commit.
 *
 * @param wanted sorted points, by the range that has them
 */
export function cutBatches(wanted: Iterable<readonly [RangeDescriptor, readonly Key[]]>): Key[][] {
  const batches: Key[][] = []
  let room = 0
  for (const [range, all] of wanted) {
    const longest = all.reduce((a, b) => (a.length < b.length ? b : a))
    const each = batchWeight({ start: longest, end: longest })
    const most = Math.max(1, Math.floor((RANGES_PER_COMMIT_MAX - batchWeight(range)) / each))
    const step = all.length <= most ? 1 : Math.max(most + 1, Math.ceil(all.length / most))
    const points = all.filter((_, index) => (index + 1) % step === 0)
    const weight = batchWeight(range) + each * points.filter((point) => point !== range.start).length
    if (weight > room) {
      batches.push([])
      room = RANGES_PER_COMMIT_MAX
    }
    batches.at(-1)?.push(...points)
    room -= weight
  }
  return batches
}

/** The same for the bounds of a keyspace that vanish, in key order. A bound between two commits is left for the next pass. */
export function joinBatches(bounds: readonly Bound[]): Bound[][] {
  const batches: Bound[][] = []
  let room = 0
  for (const bound of bounds) {
    const continues = batches.at(-1)?.at(-1)?.right === bound.left
    const weight = batchWeight(bound.right) + (continues ? 0 : batchWeight(bound.left))
    if (weight > room) {
      if (continues) continue
      batches.push([])
      room = RANGES_PER_COMMIT_MAX
    }
    batches.at(-1)?.push(bound)
    room -= weight
  }
  return batches
}
