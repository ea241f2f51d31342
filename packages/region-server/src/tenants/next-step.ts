import { compareEnds, EMPTY_KEY, STANDBYS_MAX } from '@meridian/topology'
import type { KeyRange, RangeDescriptor, RegionId } from '@meridian/topology'
import type { Goal } from './goals.ts'
import { regionsOf, sameList, samePlacement } from './placement.ts'

export interface GoalInRun extends Goal {
  /** Its keys, and those of the tenants next to it that have the same goal. They move as one range. */
  readonly run: KeyRange
}

/** @param goals in key order */
export function withRuns(goals: readonly Goal[]): GoalInRun[] {
  let last: GoalInRun | undefined
  return goals.map((goal) => {
    const { start, end, from, to } = goal
    const before =
      last?.end === start && samePlacement(last.from, from) && samePlacement(last.to, to) ? last : undefined
    last = { ...goal, run: Object.assign(before?.run ?? { start }, { end }) }
    return last
  })
}

export const isWithin = (inner: KeyRange, outer: KeyRange): boolean =>
  inner.start >= outer.start && compareEnds(inner.end, outer.end) <= 0

/** The rule during a move into regions that it forbids. */
const widened = (rule: readonly RegionId[], to: Goal['to']): RegionId[] =>
  [...new Set([...rule, ...regionsOf(to)])].toSorted()

/** Somebody else has changed the rule. A job must not undo that: its caller may not even have the permission. */
export const hasForeignRule = ({ residency }: RangeDescriptor, { from, to }: Goal): boolean =>
  ![from.residency, to.residency, from.residency && widened(from.residency, to)].some((rule) =>
    sameList(rule, residency),
  )

export type Step =
  | { readonly kind: 'done' | 'busy' | 'cut' | 'transfer' }
  | { readonly kind: 'copy'; readonly region: RegionId }
  | { readonly kind: 'standbys'; readonly standbys: readonly RegionId[] }
  | { readonly kind: 'rule'; readonly regions: readonly RegionId[] | undefined }

/**
 * What brings the range of a tenant closer to its goal. No copy is given up before the new ones are complete, and no rule is lifted
 * for a move. Pure.
 */
export function nextStep(
  range: RangeDescriptor,
  { from, to, run, isRollback = false }: GoalInRun,
  hasCopy: (region: RegionId) => boolean,
): Step {
  // A standby that a failed job has left is listed, but may have no copy.
  const givesUp = !isRollback && regionsOf(from).some((each) => !regionsOf(to).includes(each))
  const region = to.standbys.find((each) => (givesUp || !regionsOf(from).includes(each)) && !hasCopy(each))
  const copy = region && ({ kind: 'copy', region } as const)
  if (range.status !== 'active') return { kind: 'busy' }
  if (samePlacement(range, to)) return copy ?? { kind: 'done' }
  if (!isWithin(range, run)) return { kind: 'cut' }
  const { residency } = range
  if (residency !== undefined && regionsOf(to).some((each) => !residency.includes(each)))
    return { kind: 'rule', regions: widened(residency, to) }
  // After a transfer to a region without a copy, the old owner loses its own. Its tenants need that of the global rows.
  const isHome = range.start === EMPTY_KEY && to.standbys.includes(range.owner)
  if (isHome && !regionsOf(range).includes(to.owner) && range.standbys.length < STANDBYS_MAX)
    return { kind: 'standbys', standbys: [...range.standbys, to.owner] }
  if (range.owner !== to.owner) return { kind: 'transfer' }
  if (to.standbys.some((each) => !range.standbys.includes(each)))
    return { kind: 'standbys', standbys: [...new Set([...to.standbys, ...range.standbys])].slice(0, STANDBYS_MAX) }
  if (copy !== undefined) return copy
  return sameList(range.standbys, to.standbys)
    ? { kind: 'rule', regions: to.residency }
    : { kind: 'standbys', standbys: to.standbys }
}
