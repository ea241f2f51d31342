// Chooses the standby that takes a range over, so that a takeover does not lose writes which another standby has.
//
// Example: the first standby is down for a minute, and returns just after the owner is lost. The second standby has followed all the
// time. The range goes to the second, because its replication position is higher. The configured order only decides between equals.
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { isHomeRange, judgeGlobalRows } from './global-rows.ts'
import type { GlobalRowsVerdict } from './global-rows.ts'
import { lossDoubt, lossObjection } from './loss-objection.ts'
import type { StandbyFacts, TakeRight, TakeVerdict, TakeWorld } from './takeover-plan.ts'

/** A standby of a range, as a possible new owner. `objection` and `doubt` complete a sentence that begins with the region. */
export interface Candidate {
  readonly region: RegionId
  readonly facts: StandbyFacts
  /** Why this standby cannot take the range. */
  readonly objection: string | undefined
  /** What speaks against this standby, although it can take the range. */
  readonly doubt: string | undefined
  /** The objection is a possible loss of writes, which an operator may accept. */
  readonly isBeyondLimit: boolean
  /** The owner's commits wait for this standby, so it has every acknowledged write. */
  readonly isInStep: boolean
  readonly globalRows: GlobalRowsVerdict
}

/** Returns all standbys of a range, the best first. Those that cannot take the range come last. */
export function rankStandbys(range: RangeDescriptor, right: TakeRight, world: TakeWorld): Candidate[] {
  const standbys = range.standbys.map((region) => ({ region, facts: world.standbyFacts(range.rangeId, region) }))
  const judged = standbys.map(({ region, facts }): Candidate => {
    const copy: CopyVerdict = range.status === 'vacant' ? {} : judgeCopy(facts, range, right, world)
    const objection = world.objection(region) ?? facts.unfit ?? copy.objection
    const globalRows = judgeGlobalRows(range, facts, standbys)
    const isInStep = facts.synchronous === true && copy.doubt === undefined
    const doubt = copy.doubt ?? globalRows.doubt ?? (isInStep ? undefined : (facts.strain ?? world.doubt?.(region)))
    const isBeyondLimit = copy.isBeyondLimit === true && objection === copy.objection
    return { region, facts, objection, doubt, isBeyondLimit, isInStep, globalRows }
  })
  // An automatic takeover avoids a region that may be unable to serve, but only for a standby that does not lag.
  const avoidsStrain = !right.forced && judged.some(({ objection, doubt }) => (objection ?? doubt) === undefined)
  return judged.toSorted((a, b) => {
    const prefer = (isBetter: (candidate: Candidate) => boolean): number => Number(isBetter(b)) - Number(isBetter(a))
    return (
      prefer(({ objection }) => objection === undefined) ||
      prefer(({ isInStep }) => isInStep) ||
      prefer(({ facts }) => range.status === 'vacant' || facts.unfinished !== true) ||
      // All regions go back to the global rows of the new home. The owner of another range gets the missing ones later.
      prefer(({ globalRows }) => !isHomeRange(range) || globalRows.doubt === undefined) ||
      prefer(({ facts }) => !avoidsStrain || isReadyToServe(facts)) ||
      comparePositions(b.facts, a.facts) ||
      prefer(({ facts }) => facts.synchronous === true) ||
      prefer(({ facts }) => facts.globalRows?.missing !== true) ||
      prefer(({ globalRows }) => globalRows.doubt === undefined) ||
      prefer(({ doubt }) => doubt === undefined) ||
      prefer(({ facts }) => facts.lagging !== true)
    )
  })
}

const isReadyToServe = ({ strain, stopped, globalRows }: StandbyFacts): boolean =>
  (strain ?? stopped) === undefined && globalRows?.missing !== true

/** Returns a positive number if copy `a` is ahead of copy `b`. An unknown position is behind every known one. */
function comparePositions({ position: a }: StandbyFacts, { position: b }: StandbyFacts): number {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined)
  if (a.isStreaming && b.isStreaming) return 0
  return Number(a.generation - b.generation) || Number(a.index - b.index)
}

/** Says that a candidate may lack writes which another one has. Undefined: nothing shows that it does. */
export function behindText(candidate: Candidate, others: readonly Candidate[]): string | undefined {
  if (candidate.isInStep) return undefined
  const ahead = others.find(({ facts }) => comparePositions(facts, candidate.facts) > 0)
  if (ahead === undefined) return undefined
  return candidate.facts.position === undefined ? 'has not reported its position' : `is behind ${ahead.region}`
}

/** Decides which standby gets a range whose owner can no longer write, or why none does. */
export function chooseStandby(range: RangeDescriptor, right: TakeRight, world: TakeWorld): TakeVerdict {
  const ranked = rankStandbys(range, right, world)
  const named = ranked.find(({ region }) => region === right.target)
  const best = named ?? ranked[0]
  if (best === undefined) return { kind: 'leave', why: 'it has no standby', person: true }
  const configured = range.standbys.flatMap((region) => ranked.filter((each) => each.region === region))
  const excluded = (named === undefined ? configured : [named]).filter(({ objection }) => objection !== undefined)
  const objections = excluded.map(({ region, objection }) => `${region} ${objection}`)
  if (best.objection !== undefined) {
    const isBeyondLimit = excluded.some((each) => each.isBeyondLimit)
    return { kind: 'leave', why: objections.join(', '), person: false, ...(isBeyondLimit && { isBeyondLimit }) }
  }
  const take = (why: string): TakeVerdict => ({
    kind: 'take',
    target: best.region,
    why: best.doubt === undefined ? why : `${why}, although it ${best.doubt}`,
  })
  if (named !== undefined) return take('named by the operator')
  if (best.isInStep)
    return take(best.facts.isListedReader ? 'a reader with every global write' : 'its synchronous standby')

  // The better standby may have dropped out after the operator confirmed the plan, and only for a moment.
  const better = excluded.find(({ facts }) => comparePositions(facts, best.facts) > 0)
  if (right.forced && better !== undefined && best.facts.lagging !== false) {
    const why = `${better.region} has a newer copy than ${best.region}, but ${better.objection}. To accept the loss, add --to ${best.region}`
    return { kind: 'leave', why, person: false }
  }
  if (best === configured[0]) return take('its first standby')
  const passedOver = configured
    .slice(0, configured.indexOf(best))
    .filter(({ objection }) => objection === undefined)
    .map(
      (each) =>
        `${each.region} ${behindText(each, [best]) ?? each.globalRows.doubt ?? each.doubt ?? 'may lack writes'}`,
    )
  return take([...objections, ...passedOver].join(', '))
}

/** Why a standby cannot take over from an owner with an endless lease. */
export const OWNER_ENDLESS = 'waits until the agent of the owner has ended its endless lease, or for --powered-off'

interface CopyVerdict {
  /** Why the region cannot go on with its copy. */
  readonly objection?: string
  readonly doubt?: string
  readonly isBeyondLimit?: boolean
}

function judgeCopy(
  facts: StandbyFacts,
  range: RangeDescriptor,
  { forced, poweredOff }: TakeRight,
  { clusterVersion }: TakeWorld,
): CopyVerdict {
  const { hasPage, stopped, lagging, unfinished } = facts
  if (!hasPage) return { objection: 'has no standby page of it' }
  // Whatever the copy looks like: a backup may have brought it back.
  if (facts.isOwnerEndless === true && !poweredOff) return { objection: OWNER_ENDLESS }
  // Nobody could write there. If the old owner comes back first, it goes on.
  if (stopped === 'all') return { objection: 'has no write quorum for it' }
  // It would go on without data of any age, not only without the last writes. Only a person may choose that.
  if (unfinished === true) return { [forced ? 'doubt' : 'objection']: 'has not finished its copy of it' }
  const excess = forced ? lossDoubt(range, facts) : lossObjection(range, facts, clusterVersion)
  if (excess !== undefined) return forced ? { doubt: excess } : { objection: excess, isBeyondLimit: true }
  if (stopped === 'some') return { doubt: 'has no write quorum for some of its shards' }
  return lagging === true ? { doubt: 'lags' } : {}
}
