import type { Key, KeyRange } from '@meridian/topology'

/**
 * Starts of the ranges below the keys at which they are split or merged, each once, in key order.
 *
 * The result is the same before the change and after it: a start that is one of `at` may be a result of the change
 * itself and does not count. So a repeated command with the same operation id sends the same request.
 */
export function expectedStarts(ranges: readonly KeyRange[], at: readonly Key[]): Key[] {
  const bounds = new Set(at)
  const starts = ranges.map(({ start }) => start).filter((start) => !bounds.has(start))
  const below = at.map((key) => starts.findLast((start) => start < key))
  return [...new Set(below.filter((start) => start !== undefined))].toSorted((a, b) => (a < b ? -1 : 1))
}
