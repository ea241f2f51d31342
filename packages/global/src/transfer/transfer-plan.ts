import { regionId, residencyObjection, STANDBYS_MAX } from '@meridian/topology'
import type { RangeDescriptor, RangeId, RegionId } from '@meridian/topology'
import { shownLagMs, troubleText } from '../takeover/takeover-plan.ts'
import type { StandbyFacts } from '../takeover/takeover-plan.ts'

export interface PlanWorld {
  readonly ranges: readonly RangeDescriptor[]
  readonly drained: ReadonlySet<RegionId>
  /** Why no transfer to a region may begin after earlier ones failed. Undefined: it may. */
  readonly suspicion: (region: RegionId) => string | undefined
  /** What is wrong with a region's lease, in words. Undefined: the region renews it. */
  readonly illness: (region: RegionId) => string | undefined
  /** Why no range of a keyspace may be transferred. Undefined: they may. */
  readonly unfinished?: (keyspace: string) => string | undefined
  /** Why no rows of the range can pass to or from the target. Undefined: they can. */
  readonly strangers?: (range: RangeDescriptor, target: RegionId) => string | undefined
  readonly standbyFacts: (range: RangeId, region: RegionId) => StandbyFacts
  /** Number of shards of a range. 0 if not known. */
  readonly shards: (range: RangeId) => number
  /** Entries of a range that a region still lacks. Undefined: not known. */
  readonly lagEntries: (range: RangeId, region: RegionId) => bigint | undefined
  readonly writesPerS: (range: RangeId) => number
  /** The least time that one commit at G takes now, ms. */
  readonly commitFloorMs: number
}

export interface Obstacle {
  readonly text: string
  /** True: the transfer cannot begin. False: it only takes longer. */
  readonly blocks: boolean
  /** The transfer can begin, but ends well only if this passes. So a dry run says no. */
  readonly stalls?: boolean
}

export const prevents = ({ blocks, stalls = false }: Obstacle): boolean => blocks || stalls

export interface PlannedTransfer {
  readonly range: RangeDescriptor
  /** Undefined: there is no possible target. */
  readonly target: RegionId | undefined
  readonly obstacles: readonly Obstacle[]
  readonly shards: number
  readonly lagEntries: bigint | undefined
  readonly lagMs?: number | undefined
  /** The least time that its commits at G take, ms. */
  readonly commitMs: number
  readonly writesPerS: number
}

/** Commits of one transfer: begin, follow, freeze, commit, end. */
export const TRANSFER_COMMITS = 5

/** What a transfer of the range would do, and its obstacles. Without a target, the range goes to its best standby. */
export function planTransfer(range: RangeDescriptor, target: RegionId | undefined, world: PlanWorld): PlannedTransfer {
  const chosen = target ?? bestStandby(range, world)
  const obstacles = obstaclesOf(range, chosen, world)
  return {
    range,
    target: chosen,
    obstacles,
    shards: world.shards(range.rangeId),
    lagEntries: chosen === undefined ? undefined : world.lagEntries(range.rangeId, chosen),
    lagMs: chosen && shownLagMs(world.standbyFacts(range.rangeId, chosen)),
    commitMs: TRANSFER_COMMITS * world.commitFloorMs,
    writesPerS: world.writesPerS(range.rangeId),
  }
}

/** The region that gets the range back by `region return`; undefined: none does. */
export function returnTargetOf({ returnTo, operation }: RangeDescriptor): RegionId | undefined {
  if (returnTo !== undefined) return returnTo
  // Version 0.2.0 did not write this field. There only the operation id names the region that was evacuated or lost.
  const named = /^(?:evacuate|takeover|return):([a-z][a-z0-9-]*):/.exec(operation)?.[1]
  return named === undefined ? undefined : regionId(named)
}

function bestStandby(range: RangeDescriptor, world: PlanWorld): RegionId | undefined {
  const judged = range.standbys.map((region) => ({ region, obstacles: obstaclesOf(range, region, world) }))
  return (
    judged.find(({ obstacles }) => obstacles.length === 0) ??
    judged.find(({ obstacles }) => !obstacles.some(prevents)) ??
    judged.find(({ obstacles }) => !obstacles.some(({ blocks }) => blocks)) ??
    judged[0]
  )?.region
}

function obstaclesOf(range: RangeDescriptor, target: RegionId | undefined, world: PlanWorld): Obstacle[] {
  const found: Obstacle[] = []
  const add = (blocks: boolean, text: string): void => void found.push({ text, blocks })
  if (range.status === 'vacant') add(true, 'it is vacant: assign it, it holds no data')
  else if (range.status !== 'active') add(true, `it is ${range.status}: ${range.operation} is under way`)
  if (target === undefined) {
    add(true, 'it has no standby: name one, or a target')
    return found
  }
  if (target === range.owner) {
    add(true, `${target} owns it already`)
    return found
  }
  const forbidden = residencyObjection(range, target)
  if (forbidden !== undefined) return [...found, { text: `${target} ${forbidden}`, blocks: true }]
  const unfinished = world.unfinished?.(range.keyspace)
  if (unfinished !== undefined) add(true, unfinished)
  const strangers = world.strangers?.(range, target)
  if (strangers !== undefined) add(true, strangers)
  const weakness = range.status === 'vacant' ? undefined : world.illness(range.owner)
  if (weakness !== undefined) add(true, `${range.owner} ${weakness}, and a transfer needs it`)
  if (!range.standbys.includes(target) && range.standbys.length >= STANDBYS_MAX) {
    add(true, `it has ${STANDBYS_MAX} standbys already, and ${target} is none of them`)
  }
  if (world.drained.has(target)) add(true, `${target} is drained`)
  const illness = world.illness(target)
  if (illness !== undefined) add(true, `${target} ${illness}`)
  const suspicion = world.suspicion(target)
  if (suspicion !== undefined) add(true, suspicion)
  const facts = world.standbyFacts(range.rangeId, target)
  if (facts.unfit !== undefined) add(true, `${target} ${facts.unfit}`)
  else if (!facts.hasPage) add(false, `${target} has no standby page yet: everything is copied first`)
  else if (facts.lagging === true) add(false, `${target} lags`)
  const stall = (text: string): void => void found.push({ text, blocks: false, stalls: true })
  const own = world.standbyFacts(range.rangeId, range.owner).trouble
  if (own !== undefined && weakness === undefined) stall(troubleText(range.owner, own))
  if (illness !== undefined) return found
  if (facts.trouble !== undefined) stall(troubleText(target, facts.trouble))
  else if (facts.stopped !== undefined) stall(`${target} has no write quorum for ${facts.stopped} of its shards`)
  return found
}
