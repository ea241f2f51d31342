import { loadLatencyTable } from '@meridian/deploy'
import { planVoters, rankVoterSets } from '@meridian/tax'
import type { LatencyTable, LeaderPlan, PlanObjective, PlanWorld, VoterPlan } from '@meridian/tax'
import { MeridianError, sum } from '@meridian/topology'

export interface PlanQuestion {
  /** Round trips, in any format that `loadLatencyTable` reads. */
  readonly matrix: string
  readonly oneWay?: boolean
  /** Voter regions, as a list; if absent, the best `size` regions are found. */
  readonly voters?: string
  readonly size: number
  /** Regions where voters may be, as a list; default: all. */
  readonly among?: string
  /** Client regions with weights: `us-east=3,eu-west`. */
  readonly clients?: string
  readonly objective: PlanObjective
}

/** A set of voters with one of them as leader. */
export interface Choice {
  readonly voters: readonly string[]
  readonly leader: LeaderPlan
}

/** What remains when one region fails; no leader when the rest is not a majority. */
export interface Loss {
  readonly down: string
  readonly leader: LeaderPlan | undefined
}

/** The plan; regions have the ids of the table. */
export interface PlanAnswer {
  readonly table: LatencyTable
  readonly objective: PlanObjective
  /** Clients with their shares, which add up to 1, the largest first. */
  readonly clients: readonly { readonly region: string; readonly share: number }[]
  /** The given voters, or the best ones. */
  readonly chosen: Choice
  /** Each possible leader of the chosen voters, the best first. */
  readonly leaders: readonly LeaderPlan[]
  readonly losses: readonly Loss[]
  /** The best voters for each place of the leader, the best of all first. */
  readonly best: readonly Choice[]
  readonly worst: Choice
  /** Regions that were ignored because some of their round trips are missing. */
  readonly left: readonly string[]
}

/** Finds the best places of voters and leader for these clients, by the least possible commit time. */
export async function planOf(question: PlanQuestion): Promise<PlanAnswer> {
  const { matrix, oneWay, objective } = question
  const table = await loadLatencyTable(matrix, oneWay === undefined ? {} : { oneWay })
  const named = question.voters === undefined ? undefined : regionsOf(table, question.voters)
  const asking = question.clients === undefined ? undefined : table.list(question.clients)
  const { regions, left } = considered(
    table,
    question.among,
    named,
    asking?.map(({ region }) => region.id),
  )
  // Without clients, the regions of the given voters are the clients. Placement does the same without any demand.
  const weights = asking?.map(({ region, weight = 1 }) => [region.id, weight] as const)
  const demand = new Map(weights ?? (named ?? regions).map((id) => [id, 1] as const))
  if (![...demand.values()].some((weight) => weight > 0))
    throw new MeridianError('INVALID_ARGUMENT', 'at least one client needs a weight above 0')
  const world: PlanWorld = { regions, rtt: table.rttMs, demand }
  const size = named?.length ?? question.size
  if (named !== undefined) table.check(pairsBetween([...named, ...demand.keys()], named))
  else table.check(pairsBetween([...demand.keys(), ...regions, ...left], [...regions, ...left]), 'allowed')
  if (regions.length < size && left.length > 0) table.check(pairsBetween(left, [...regions, ...left]))

  const ranked = rankVoterSets(world, size, objective)
  const [first] = ranked.best
  if (first === undefined || ranked.worst === undefined) {
    table.check(pairsBetween([...demand.keys(), ...regions], regions))
    throw new Error('assertion: no set of voters has a cost, and no round trip is missing')
  }
  const choiceOf = (voters: readonly string[], leader?: string): Choice => {
    const plan = planVoters({ ...world, voters })
    const led = leader === undefined ? bestOf(plan, objective) : plan.leaders.find((each) => each.leader === leader)
    if (led === undefined) throw new Error(`assertion: ${voters.join(', ')} have no leader`)
    return { voters, leader: led }
  }
  const chosen = choiceOf(named ?? first.voters)
  const { leaders, without } = planVoters({ ...world, voters: chosen.voters })
  const total = sum(demand.values())
  return {
    table,
    objective,
    clients: [...demand]
      .map(([region, weight]) => ({ region, share: weight / total }))
      .toSorted((a, b) => b.share - a.share),
    chosen,
    leaders: leaders.toSorted((a, b) => costOf(a, objective) - costOf(b, objective)),
    losses: without.map((plan) => ({ down: plan.down, leader: bestOf(plan, objective) })),
    best: ranked.best.map(({ voters }) => choiceOf(voters, voters[0])),
    worst: choiceOf(ranked.worst.voters, ranked.worst.voters[0]),
    left,
  }
}

export const costOf = (leader: LeaderPlan, objective: PlanObjective): number =>
  objective === 'mean' ? leader.meanMs : leader.worstMs

const bestOf = (plan: VoterPlan, objective: PlanObjective): LeaderPlan | undefined =>
  objective === 'mean' ? plan.bestByMean : plan.bestByWorst

const pairsBetween = (from: readonly string[], to: readonly string[]): (readonly [string, string])[] =>
  from.flatMap((a) => to.map((b) => [a, b] as const))

function regionsOf(table: LatencyTable, text: string): readonly string[] {
  return table.list(text).map(({ region, weight }) => {
    if (weight !== undefined)
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `${region.name}=${weight}: only clients have weights; all voters count the same`,
      )
    return region.id
  })
}

/**
 * Where voters may be. When the user named no regions, those without all round trips are left out, because missing
 * values would distort the comparison.
 */
function considered(
  table: LatencyTable,
  among: string | undefined,
  named: readonly string[] | undefined,
  clients: readonly string[] | undefined,
): { readonly regions: readonly string[]; readonly left: readonly string[] } {
  if (among !== undefined) return { regions: [...new Set([...regionsOf(table, among), ...(named ?? [])])], left: [] }
  const ids = table.regions.map(({ id }) => id)
  const needed = new Set([...(named ?? []), ...(clients ?? [])])
  const knows = (a: string, b: string): boolean => table.rttMs(a, b) !== undefined
  // First remove regions without a round trip to a named region, then those with the most missing values.
  const regions = new Set(ids.filter((id) => needed.has(id) || [...needed].every((other) => knows(id, other))))
  const lacking = new Map(
    [...regions].map((id) => [id, needed.has(id) ? 0 : [...regions].filter((other) => !knows(id, other)).length]),
  )
  for (;;) {
    const [worst, count] = [...lacking].reduce((most, each) => (each[1] > most[1] ? each : most), ['', 0])
    if (count === 0) break
    regions.delete(worst)
    lacking.delete(worst)
    for (const [id, before] of lacking) if (before > 0 && !knows(id, worst)) lacking.set(id, before - 1)
  }
  return { regions: [...regions], left: ids.filter((id) => !regions.has(id)) }
}
