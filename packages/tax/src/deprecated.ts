// Names that earlier releases exported. Nothing in this repository uses them.
import { MeridianError } from '@meridian/topology'
import { planVoters } from './plan.ts'
import type { PlanObjective, PlanWorld, SetPlan } from './plan.ts'

export { TABLE_RTT_MS_MAX as MATRIX_RTT_MS_MAX } from './latency-table/latency-table.ts'
export { TABLE_CHARS_MAX as MATRIX_CHARS_MAX } from './latency-table/read-latency-table.ts'
export { RecentMinimum as LeastRecent } from './recent-minimum.ts'

/** @deprecated Tables may have more regions. */
export const MATRIX_REGIONS_MAX = 16
/** @deprecated Only `bestVoterSets` has this limit. */
export const PLAN_REGIONS_MAX = 9
/** @deprecated With more than 50 clients, a smaller share counts. */
export const WORST_DEMAND_MIN = 0.01

/** @deprecated Use `rankVoterSets`, which need not try all sets. */
export function bestVoterSets(world: PlanWorld, size: number, objective: PlanObjective = 'mean'): readonly SetPlan[] {
  const { regions } = world
  if (regions.length > PLAN_REGIONS_MAX || !Number.isInteger(size) || size < 1 || size > regions.length) {
    const limits = `at most ${PLAN_REGIONS_MAX} regions, of which at least one votes`
    throw new MeridianError('INVALID_ARGUMENT', `cannot try all sets of ${size} of ${regions.length}: ${limits}`)
  }
  const costOf = ({ bestByMean, bestByWorst }: SetPlan): number =>
    (objective === 'mean' ? bestByMean?.meanMs : bestByWorst?.worstMs) ?? Infinity
  return subsets(regions, size)
    .map((voters) => planVoters({ ...world, voters }))
    .sort((a, b) => costOf(a) - costOf(b))
}

function subsets(items: readonly string[], size: number): string[][] {
  if (size === 0) return [[]]
  return items.flatMap((first, at) => subsets(items.slice(at + 1), size - 1).map((rest) => [first, ...rest]))
}
