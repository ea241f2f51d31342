import { toWireRange } from '@meridian/protocol'
import type { PredictRegionLossResponse, RangeLoss, RegionHeir } from '@meridian/protocol'
import { canGetReplicas, hasRoom, RANGES_PER_COMMIT_MAX } from '@meridian/topology'
import type { NodeRecord, RangeDescriptor, RangeId, RegionId } from '@meridian/topology'
import type { VotersLeft } from '../membership/member-steps.ts'
import type { CopySights } from '../transfer/plan-request.ts'
import { LANES } from './take-batches.ts'
import type { LossForecast } from './takeover-core.ts'
import { shownLagMs } from './takeover-plan.ts'
import type { TakePlan, TakeVerdict } from './takeover-plan.ts'

/** What a server knows that matters if a region is lost. */
export interface LossFacts {
  /** What the failover controller would do. */
  readonly forecast: LossForecast
  /** Voters of G without the region. */
  readonly voters: VotersLeft
  /** All ranges. */
  readonly ranges: readonly RangeDescriptor[]
  readonly shardsOf: (range: RangeId) => number
  readonly load: CopySights['load']
  readonly standbyFacts?: CopySights['standbyFacts']
  /** Undefined: the region is not known here. */
  readonly nodesOf: (region: RegionId) => Iterable<NodeRecord> | undefined
  /** The least time of a commit at G, ms. */
  readonly commitMs: number
  /** For a caller that only sums up: leaves out `RangeLoss.range`, which takes most of the time. */
  readonly isSummed?: boolean
}

/** Says which ranges would stop, for how long, who would get them, and what would be lost. Pure. */
export function regionLoss(region: RegionId, facts: LossFacts): PredictRegionLossResponse {
  const { forecast, voters, shardsOf, load } = facts
  const hasMajority = voters.left >= voters.needed
  const brake = hasMajority ? (forecast.brake ?? '') : withoutMajority(region, voters)
  // Without a majority of G, an operator can take nothing over either.
  const braked: TakeVerdict = { kind: 'leave', why: 'nothing is taken over', person: hasMajority }
  const verdicts = forecast.plan.verdicts.map(({ range, verdict }) => ({
    range,
    verdict: brake === '' ? verdict : braked,
  }))
  const byHand = new Map(forecast.byHand.verdicts.map(({ range, verdict }) => [range.rangeId, verdict]))
  let taken = 0
  const ranges = verdicts.map(({ range, verdict }): RangeLoss => {
    const hand =
      verdict.kind === 'leave' && (verdict.person || verdict.isBeyondLimit)
        ? targetOf(byHand.get(range.rangeId))
        : undefined
    const target = hand ?? targetOf(verdict)
    const seen = load(range.rangeId)
    const copy = target && facts.standbyFacts?.(range.rangeId, target)
    const lagMs = copy && shownLagMs(copy)
    // One commit ends the authority of the region. Then so many batches are committed at the same time.
    const commits = 2 + Math.floor(taken / (LANES * RANGES_PER_COMMIT_MAX))
    if (verdict.kind === 'take') taken += 1
    return {
      range: facts.isSummed === true ? undefined : toWireRange(range),
      target: target ?? '',
      why: verdict.why,
      byHand: hand !== undefined,
      unavailableMs:
        verdict.kind === 'take' ? BigInt(Math.ceil(forecast.waitMs + commits * facts.commitMs)) : undefined,
      shards: shardsOf(range.rangeId),
      lagEntries: target === undefined ? undefined : seen?.lagEntries.get(target),
      writesPerS: seen?.writesPerS ?? 0,
      ...(lagMs !== undefined && { lagMs }),
      ...(copy?.trouble && { trouble: copy.trouble }),
      ...(copy?.synchronous === true && { synchronous: true }),
    }
  })
  return {
    waitMs: BigInt(Math.ceil(forecast.waitMs)),
    brake,
    ranges,
    heirs: heirsOf(verdicts, facts),
    votersLeft: voters.left,
    votersNeeded: voters.needed,
    leadsGlobal: voters.isLeader,
  }
}

const targetOf = (verdict: TakeVerdict | undefined): RegionId | undefined =>
  verdict?.kind === 'take' ? verdict.target : undefined

const withoutMajority = (region: RegionId, { left, needed }: VotersLeft): string =>
  `the global tier would have no majority without ${region}: ${left} of its voters would work, and it needs ${needed}`

/** Every standby region of these ranges. */
function heirsOf(verdicts: TakePlan['verdicts'], { ranges, shardsOf, nodesOf }: LossFacts): RegionHeir[] {
  const shards = (of: readonly RangeDescriptor[]): number => of.reduce((sum, { rangeId }) => sum + shardsOf(rangeId), 0)
  return [...new Set(verdicts.flatMap(({ range }) => range.standbys))].toSorted().map((heir) => {
    const gets = verdicts.flatMap(({ range, verdict }) => (targetOf(verdict) === heir ? [range] : []))
    const shardsBefore = shards(ranges.filter(({ owner }) => owner === heir))
    const pools = new Set(verdicts.flatMap(({ range }) => (range.standbys.includes(heir) ? [range.pool] : [])))
    const nodes = [...(nodesOf(heir) ?? [])].filter(({ duty, pool }) => duty !== 'decommissioned' && pools.has(pool))
    const up = nodes.filter(canGetReplicas)
    return {
      region: heir,
      ranges: gets.length,
      shardsBefore,
      shardsAfter: shardsBefore + shards(gets),
      nodesUp: up.length,
      nodes: nodes.length,
      capacity: up.reduce((sum, { capacity }) => sum + capacity, 0),
      hasRoom: up.length > 0 && hasRoom(nodes),
    }
  })
}
