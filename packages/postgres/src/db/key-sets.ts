import { compareEnds, EMPTY_KEY, getOrInsert, lastAtOrBelow, rangesOverlap } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'

// Set operations on lists of key ranges. A key is a tenant's id in a form that sorts as a string. A range includes `start`
// and excludes `end`; an empty `end` means no upper limit. Each list is sorted by key and has no overlaps, unless its
// function says otherwise.

export const keysOf = ({ start, end }: KeyRange): KeyRange => ({ start, end })

export const byStart = (a: KeyRange, b: KeyRange): number => (a.start > b.start ? 1 : a.start === b.start ? 0 : -1)

export const covers = (outer: KeyRange, inner: KeyRange): boolean =>
  outer.start <= inner.start && compareEnds(outer.end, inner.end) >= 0

/** The part of `whole` inside `keys`. They must overlap. */
export function clip<T extends KeyRange>(whole: T, keys: KeyRange): T {
  if (covers(keys, whole)) return whole
  const start = whole.start > keys.start ? whole.start : keys.start
  return { ...whole, start, end: compareEnds(whole.end, keys.end) < 0 ? whole.end : keys.end }
}

/** Where each long list was searched last. Most callers walk along it, so the next place is close. */
const cursors = new WeakMap<readonly KeyRange[], { at: number }>()
const SHORT_MAX = 16

/** Index of the last range that starts at or below `key`, or else 0. */
function placeOf(all: readonly KeyRange[], key: Key): number {
  if (all.length <= SHORT_MAX) return Math.max(0, lastAtOrBelow(all, key))
  const cursor = getOrInsert(cursors, all, () => ({ at: 0 }))
  for (let at = cursor.at; at <= cursor.at + 2; at++) if (all[at]?.start === key) return (cursor.at = at)
  return (cursor.at = Math.max(0, lastAtOrBelow(all, key)))
}

/** The ranges of `all` that overlap `keys`, with their bounds unchanged. */
export function overlapping<T extends KeyRange>(all: readonly T[], keys: KeyRange): T[] {
  const found: T[] = []
  for (let at = placeOf(all, keys.start); ; at++) {
    const each = all[at]
    if (each === undefined || (keys.end !== EMPTY_KEY && each.start >= keys.end)) return found
    if (rangesOverlap(each, keys)) found.push(each)
  }
}

/** The ranges of `all` that overlap `keys`, clipped to `keys`. */
export const within = <T extends KeyRange>(all: readonly T[], keys: KeyRange): T[] =>
  overlapping(all, keys).map((each) => clip(each, keys))

/** The parts of `all` inside `keys`. */
export function common<T extends KeyRange>(all: readonly T[], keys: readonly KeyRange[]): T[] {
  const parts: T[] = []
  for (const range of keys) for (const each of overlapping(all, range)) parts.push(clip(each, range))
  return parts
}

/** The parts of `all` outside `cuts`. */
export function minus<T extends KeyRange>(all: readonly T[], cuts: readonly KeyRange[]): T[] {
  const left: T[] = []
  for (const whole of all) {
    let start: Key | undefined = whole.start
    for (const cut of overlapping(cuts, whole)) {
      if (start !== undefined && start < cut.start) left.push({ ...whole, start, end: cut.start })
      start = compareEnds(cut.end, whole.end) < 0 ? cut.end : undefined
    }
    if (start !== undefined) left.push(start === whole.start ? whole : { ...whole, start })
  }
  return left
}

/** Whether the ranges of `all` together cover `keys`. */
export const holds = (all: readonly KeyRange[], keys: KeyRange): boolean => minus([keysOf(keys)], all).length === 0

/** Merges ranges into the fewest that have the same keys. The input may be unsorted, and may overlap. */
export function union(ranges: readonly KeyRange[]): KeyRange[] {
  const joined: { start: KeyRange['start']; end: KeyRange['end'] }[] = []
  for (const { start, end } of ranges.toSorted(byStart)) {
    const last = joined.at(-1)
    if (last === undefined || (last.end !== EMPTY_KEY && last.end < start)) joined.push({ start, end })
    else if (compareEnds(last.end, end) < 0) last.end = end
  }
  return joined
}
