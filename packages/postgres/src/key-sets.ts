import { compareEnds, EMPTY_KEY, lastAtOrBelow, rangesOverlap } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'

// Lists of ranges. Each list is sorted by key and has no overlaps, unless its function says otherwise.

export const keysOf = ({ start, end }: KeyRange): KeyRange => ({ start, end })

export const byStart = (a: KeyRange, b: KeyRange): number => Number(a.start > b.start) - Number(a.start < b.start)

export const covers = (outer: KeyRange, inner: KeyRange): boolean =>
  outer.start <= inner.start && compareEnds(outer.end, inner.end) >= 0

/** The part of `whole` inside `keys`. They must overlap. */
export function clip<T extends KeyRange>(whole: T, keys: KeyRange): T {
  if (covers(keys, whole)) return whole
  const start = whole.start > keys.start ? whole.start : keys.start
  return { ...whole, start, end: compareEnds(whole.end, keys.end) < 0 ? whole.end : keys.end }
}

export function overlapping<T extends KeyRange>(all: readonly T[], keys: KeyRange): T[] {
  const found: T[] = []
  for (let at = Math.max(0, lastAtOrBelow(all, keys.start)); ; at++) {
    const each = all[at]
    if (each === undefined || (keys.end !== EMPTY_KEY && each.start >= keys.end)) return found
    if (rangesOverlap(each, keys)) found.push(each)
  }
}

export const within = <T extends KeyRange>(all: readonly T[], keys: KeyRange): T[] =>
  overlapping(all, keys).map((each) => clip(each, keys))

/** The parts of `all` inside `keys`. */
export const common = <T extends KeyRange>(all: readonly T[], keys: readonly KeyRange[]): T[] =>
  keys.flatMap((each) => within(all, each))

/** The parts of `all` outside `cuts`. */
export function minus<T extends KeyRange>(all: readonly T[], cuts: readonly KeyRange[]): T[] {
  const left: T[] = []
  for (const whole of all) {
    let rest: T | undefined = whole
    for (const cut of overlapping(cuts, whole)) {
      if (rest !== undefined && rest.start < cut.start) left.push({ ...rest, end: cut.start })
      rest = compareEnds(cut.end, whole.end) < 0 ? { ...whole, start: cut.end } : undefined
    }
    if (rest !== undefined) left.push(rest)
  }
  return left
}

export const holds = (all: readonly KeyRange[], keys: KeyRange): boolean => minus([keysOf(keys)], all).length === 0

/** The fewest ranges with the same keys. These may come in any order, and overlap. */
export function union(ranges: readonly KeyRange[]): KeyRange[] {
  const joined: { start: KeyRange['start']; end: KeyRange['end'] }[] = []
  for (const { start, end } of ranges.toSorted(byStart)) {
    const last = joined.at(-1)
    if (last === undefined || (last.end !== EMPTY_KEY && last.end < start)) joined.push({ start, end })
    else if (compareEnds(last.end, end) < 0) last.end = end
  }
  return joined
}
