import { allowedRegions, formatMs, loadPolicyOf, mayHold, sum } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'

/** A range with fewer writes per second stays where it is. */
const WRITES_PER_S_MIN = 1
/** Another region is proposed if it shortens the mean round trip of writes by both: this share, and this time. */
const SAVED_SHARE_MIN = 1 / 3
const SAVED_MS_MIN = 10
/** Measurements in a row in which one region must be proposed: 15 minutes by default. */
const MOVE_AFTER = 90
/** A range stays for this many measurements after a transfer: two hours by default. */
const STAY = 720

export interface DemandWorld {
  readonly regions: readonly RegionId[]
  /** Round trip between two regions, ms. Undefined: not known now. */
  readonly rttMs: (from: RegionId, to: RegionId) => number | undefined
  /** Time since a transfer of the range last ended or failed, ms. Infinity if there was none. */
  readonly movedAgoMs: (range: RangeDescriptor) => number
  /** Why no transfer of the range can begin now. Undefined: one can. */
  readonly obstacle: (range: RangeDescriptor, target: RegionId) => string | undefined
}

/** Where a range belongs by its writers. */
export interface Placement {
  /** Undefined: it is well where it is. */
  readonly proposed: RegionId | undefined
  /** Measurements in a row with this proposal. */
  readonly streak: number
  /** Whether to begin the transfer now. */
  readonly moves: boolean
  readonly why: string
}

const stays = (why: string): Placement => ({ proposed: undefined, streak: 0, moves: false, why })

/**
 * Takes one measurement of a range.
 *
 * @param writesPerS by the region of the client. Clients of no known region count for the owner, so they never move a range
 * @param everyMs time between two measurements
 */
export function placementAfter(
  before: Placement | undefined,
  range: RangeDescriptor,
  writesPerS: ReadonlyMap<string, number>,
  world: DemandWorld,
  everyMs: number,
): Placement {
  const total = sum([...writesPerS.values()])
  if (total < WRITES_PER_S_MIN) return stays('it has too few writes')
  const writers = [...writesPerS].flatMap(([name, perS]) => {
    const from = world.regions.find((region) => region === name) ?? range.owner
    // The average of a region that has stopped writing never reaches 0, and its round trips may be unknown.
    return perS < total / 100 ? [] : { from, share: perS / total }
  })
  const tripMs = (owner: RegionId): number =>
    sum(writers.map(({ from, share }) => share * (world.rttMs(from, owner) ?? Infinity)))
  const nowMs = tripMs(range.owner)
  if (nowMs === Infinity) return stays('the round trips to its writers are not known')
  const better = world.regions
    .filter((region) => mayHold(range, region))
    .filter((region) => nowMs - tripMs(region) >= Math.max(SAVED_MS_MIN, SAVED_SHARE_MIN * nowMs))
    .toSorted((a, b) => tripMs(a) - tripMs(b))
  const { demandRegions } = loadPolicyOf(range)
  const allowed = better.filter((region) => demandRegions.includes(region))
  const choice = allowed.length > 0 ? allowed : better
  // Two regions that are nearly equal must not take turns, or neither would be proposed for long enough.
  const proposed = choice.find((region) => region === before?.proposed) ?? choice[0]
  const kind = allowedRegions(range) === undefined ? 'region' : 'region within its residency'
  if (proposed === undefined) return stays(`a write travels ${formatMs(nowMs)}, and no ${kind} is much better`)
  const streak = before?.proposed === proposed ? before.streak + 1 : 1
  const waits = (): string | undefined => {
    if (allowed.length === 0) return 'its policy does not let it move there by itself'
    if ((range.returnTo ?? range.owner) !== range.owner) return `it waits for its return to ${range.returnTo}`
    const leftMs = Math.max((MOVE_AFTER - streak) * everyMs, STAY * everyMs - world.movedAgoMs(range))
    return leftMs > 0 ? `it moves in ${formatMs(leftMs)} if this lasts` : world.obstacle(range, proposed)
  }
  const gain = `a write travels ${formatMs(nowMs)}, and would travel ${formatMs(tripMs(proposed))} to ${proposed}`
  const held = waits()
  return { proposed, streak, moves: held === undefined, why: held === undefined ? gain : `${gain}; ${held}` }
}
