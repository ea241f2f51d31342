import type { GlobalRowsPosition } from '@meridian/protocol'
import { allowedRegions, batchWeight, budgetOf, formatMs, RANGES_PER_COMMIT_MAX, waitMsOf } from '@meridian/topology'
import type {
  Generation,
  KeyspaceName,
  OperationId,
  PoolName,
  RangeDescriptor,
  RangeId,
  RegionId,
  Taking,
} from '@meridian/topology'
import { isHeld } from '../region-lease/budget-hold.ts'
import type { BudgetHold } from '../region-lease/budget-hold.ts'
import { chooseStandby } from './choose-standby.ts'
import { BY_HAND, lossObjection } from './loss-objection.ts'

/** `stopped`: a node names an obstacle. `unknown`: a node has not answered. */
interface CopyTrouble {
  readonly state: 'stopped' | 'unknown'
  readonly why: string
  /** The node still receives the global rows, as when only one tenant is set aside. */
  readonly followsHome?: true
}

/** As a sentence about the copy of a region. */
export const troubleText = (region: RegionId, { state, why }: CopyTrouble): string =>
  `the copy in ${region} ${state === 'stopped' ? 'has stopped' : 'is not known to work'}: ${why}`

/** The lag for a report. A takeover may count on what a silent node had, but its lag is not known any more. */
export const shownLagMs = ({ lagMsMax, trouble }: StandbyFacts): number | undefined =>
  trouble?.state === 'unknown' ? undefined : lagMsMax

/** How much of the owner's log a copy has applied. Positions of one range can be compared without any clock. */
interface CopyPosition {
  readonly generation: bigint
  readonly index: bigint
  /** The owner still runs and the copy keeps up with it. Two such copies differ only by what is in flight. */
  readonly isStreaming: boolean
}

/** What this server knows of a standby region's copy of a range. */
export interface StandbyFacts {
  /** It has a standby page under the range's generation. So nodes there were told to copy the range. */
  readonly hasPage: boolean
  /** Why the region cannot have the range as it is, whoever asks: it lacks the pool, or the active schema version. */
  readonly unfit?: string
  /** It has every write that the owner acknowledged until so long before its last sign of life, ms. Undefined: not known. */
  readonly lagMs?: number
  /** `lagMs` for a report: the owner may have written after its last sign of life, until now or until its right to write ended. */
  readonly lagMsMax?: number
  /** The most that a takeover loses: the lag when the owner's right to write ends, and the error of the clocks. */
  readonly lossMsMax?: number
  /** The replication position that the copy last reported. Undefined: not known. */
  readonly position?: CopyPosition
  /** Its copy of the rows that belong to no tenant. Undefined: the keyspace has none, or the copy has not reported them. */
  readonly globalRows?: GlobalRowsPosition
  /** The owner's commits wait for it. */
  readonly synchronous?: boolean
  /** The global tier has recorded that, so the copy has every acknowledged write. */
  readonly isInStep?: boolean
  /** The range has only global rows, and its owner has recorded that it writes them without a budget. */
  readonly hasNoBudget?: boolean
  /** This copy of such a range has every acknowledged write, so it takes over by itself under any policy. */
  readonly isListedReader?: boolean
  /** The owner is in synchronous mode, and this copy may lack writes that it has acknowledged: why. */
  readonly outOfStep?: string
  /** The owner may have an endless lease, from a time when the range had no standby. */
  readonly isOwnerEndless?: boolean
  /** It was far behind when it last reported. Undefined: not known. */
  readonly lagging?: boolean
  /** Its first copy of a shard is not finished, or its nodes have not been asked about it yet. */
  readonly unfinished?: boolean
  /** So many of its shards have no write quorum of nodes that are up: nobody could write to them. Undefined: none. */
  readonly stopped?: 'some' | 'all'
  /** Why the region should not have to do more. Undefined: there is no reason. */
  readonly strain?: string
  /** In a named pool, also of the owner. A takeover ignores it: every stream of a lost owner has stopped. */
  readonly trouble?: CopyTrouble
}

/** From which region ranges are taken, and what allows it. */
export interface TakeRight {
  readonly region: RegionId
  /** An operator took the authority. So ranges with manual failover may be taken too. */
  readonly forced: boolean
  /** An operator attests that nothing of the region runs. So there is no wait. */
  readonly poweredOff: boolean
  /** Time since the last renewal of the region was first seen, ms. */
  readonly goneMs: number
  /** The standby that an operator has named. A range that has this standby goes to no other. */
  readonly target?: RegionId | undefined
}

export interface TakeWorld {
  readonly ranges: readonly RangeDescriptor[]
  readonly standbyFacts: (range: RangeId, region: RegionId) => StandbyFacts
  /** Ranges with a higher value are taken first. 0 if nothing is known. */
  readonly importance: (range: RangeId) => number
  /** Holds of lowered budgets. `knownMs`: how long this server has known the hold. */
  readonly holds: readonly (BudgetHold & { readonly operation: OperationId; readonly knownMs: number })[]
  /** See `TakeoverWorld`. */
  readonly isShortened?: (hold: OperationId, range: RangeDescriptor) => boolean
  readonly clusterVersion?: number
  /** Why a region may not get ranges now. Undefined: it may. */
  readonly objection: (region: RegionId) => string | undefined
  /** Why other standbys are preferred to a region. Undefined: there is no reason. */
  readonly doubt?: (region: RegionId) => string | undefined
}

export interface Batch {
  readonly keyspace: KeyspaceName
  readonly pool?: PoolName
  readonly takes: readonly (Taking & { readonly rangeId: RangeId; readonly generation: Generation })[]
}

export interface TakePlan {
  readonly batches: readonly Batch[]
  /** What happens to each range of the region, and why, in the order of `batches`. */
  readonly verdicts: readonly { readonly range: RangeDescriptor; readonly verdict: TakeVerdict }[]
  /** Number of ranges that the region keeps for now. */
  readonly left: number
  /** All remaining ranges wait for an operator. */
  readonly settled: boolean
  /** So many ranges stay because their takeover may lose writes, which only an operator can accept. */
  readonly forPerson: number
  /** Which region gets which ranges, which ranges stay, and why; for people. */
  readonly note: string
}

export type TakeVerdict =
  | { readonly kind: 'take'; readonly target: RegionId; readonly why: string }
  /** `person`: it waits for an operator. `isBeyondLimit`: an operator may accept the loss, unless a standby catches up first. */
  | { readonly kind: 'leave'; readonly why: string; readonly person: boolean; readonly isBeyondLimit?: boolean }

/** Decides which region gets which range. Pure. */
export function planTakes(right: TakeRight, world: TakeWorld): TakePlan {
  const verdicts = world.ranges
    .filter(({ owner }) => owner === right.region)
    .map((range) => ({ range, importance: world.importance(range.rangeId) }))
    .toSorted((a, b) => b.importance - a.importance || a.range.rangeId - b.range.rangeId)
    .map(({ range }) => ({ range, verdict: judge(range, right, world) }))
  const batches: Batch[] = []
  const open = new Map<KeyspaceName, { readonly takes: Batch['takes'][number][]; room: number }>()
  const reasons = new Map<string, number>()
  let left = 0
  let settled = true
  for (const { range, verdict } of verdicts) {
    const reason = verdict.kind === 'take' ? `to ${verdict.target}, ${verdict.why}` : `left: ${verdict.why}`
    reasons.set(reason, (reasons.get(reason) ?? 0) + 1)
    if (verdict.kind === 'leave') {
      left += 1
      settled &&= verdict.person
      continue
    }
    const { rangeId, start, generation, keyspace, pool } = range
    const take = { rangeId, start, generation, target: verdict.target }
    let batch = open.get(keyspace)
    if (batch === undefined || batch.room < batchWeight(range)) {
      batch = { takes: [], room: RANGES_PER_COMMIT_MAX }
      open.set(keyspace, batch)
      batches.push({ keyspace, ...(pool !== undefined && { pool }), takes: batch.takes })
    }
    batch.takes.push(take)
    batch.room -= batchWeight(range)
  }
  const forPerson = verdicts.filter(({ verdict }) => verdict.kind === 'leave' && verdict.isBeyondLimit === true).length
  return { batches, verdicts, left, settled, forPerson, note: summary(reasons) }
}

function judge(range: RangeDescriptor, right: TakeRight, world: TakeWorld): TakeVerdict {
  const mayTake = (region: RegionId): boolean =>
    lossObjection(range, world.standbyFacts(range.rangeId, region), world.clusterVersion) === undefined
  if (range.failover === 'manual' && !right.forced && range.standbys.length > 0 && !range.standbys.some(mayTake))
    return { kind: 'leave', why: BY_HAND, person: true, isBeyondLimit: true }
  const waits = range.standbys.length === 0 ? undefined : stillGoing(range, right, world)
  if (waits !== undefined) return { kind: 'leave', why: waits, person: false }
  const verdict = chooseStandby(range, right, world)
  // Every standby is within the residency of its range (T13), so only the reason needs the rules.
  const allowed = allowedRegions(range)
  if (verdict.kind === 'take' || allowed === undefined) return verdict
  return { ...verdict, why: `${verdict.why}; its residency allows only ${allowed.join(', ')}` }
}

/** Why the old owner may still write to this range. Undefined: it surely does not. */
function stillGoing(range: RangeDescriptor, right: TakeRight, world: TakeWorld): string | undefined {
  if (right.poweredOff || range.standbys.some((each) => world.standbyFacts(range.rangeId, each).hasNoBudget))
    return undefined
  const budgetMs = budgetOf(range)
  if (budgetMs > 0 && right.goneMs < waitMsOf(budgetMs))
    return `waits for the budget of its owner to end, ${formatMs(waitMsOf(budgetMs))} after its last renewal, or for --powered-off`
  const hold = world.holds.find(
    (each) =>
      isHeld(each, range) &&
      each.knownMs < waitMsOf(each.budgetMs) &&
      world.isShortened?.(each.operation, range) !== true,
  )
  if (hold === undefined) return undefined
  return `waits for an earlier budget of its owner to end, ${formatMs(waitMsOf(hold.budgetMs))} after it was lowered`
}

/** Most reasons that the summary names. The others are only counted. */
const REASONS_MAX = 8

function summary(reasons: ReadonlyMap<string, number>): string {
  const sorted = [...reasons].toSorted(([, a], [, b]) => b - a)
  const told = sorted.slice(0, REASONS_MAX).map(([reason, count]) => `${count} ${reason}`)
  const rest = sorted.slice(REASONS_MAX).reduce((sum, [, count]) => sum + count, 0)
  return [...told, ...(rest > 0 ? [`${rest} for other reasons`] : [])].join('; ')
}
