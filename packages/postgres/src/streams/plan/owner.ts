import type { KeyRange } from '@meridian/topology'
import { covers, holds, keysOf, minus, overlapping, within } from '../../db/key-sets.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { hasStream, isAtRest, isKept, isOwnership } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, StillCopy, Ownership } from '../../stored/state.ts'
import { lacksGlobalRows, whyNoStandbyOfHome } from '../home/home-copy.ts'
import { planFetch } from './fetch.ts'
import { isSent } from './filters.ts'
import { planLastCopy, waitForPerson } from './last-copy.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned, Step } from './step.ts'
import { planStops } from './streams.ts'
import { mayOpen, whyClosed } from './synchronous.ts'

const isOwnershipOf = (copy: Copy, assignment: Assignment): copy is Ownership =>
  copy.state === 'leading' && copy.shard === assignment.shard && copy.position.generation === assignment.generation

/** Whether the standbys were told that it takes writes under the token of the assignment. */
export const isRunningFor = (copy: Copy, assignment: Assignment): boolean =>
  isOwnershipOf(copy, assignment) && copy.position.epoch === assignment.epoch && copy.position.barrier === undefined

export const isOpenFor = ({ open }: Pick<DatabaseState, 'open'>, assignment: Assignment): boolean =>
  open[assignment.shard] === `g${assignment.generation}.e${assignment.epoch}`

/** Undefined unless all its keys have begun. */
export function ownershipsOf({ copies }: DatabaseState, assignment: Assignment): Ownership[] | undefined {
  const ownerships = within(copies, assignment).filter((copy) => isOwnershipOf(copy, assignment))
  return holds(ownerships, assignment) ? ownerships : undefined
}

export const isFrozenFor = (ownerships: readonly Ownership[], assignment: Assignment): boolean =>
  ownerships.every(({ position }) => position.barrier !== undefined && position.epoch === assignment.epoch)

/** Whether a new assignment must not be judged by earlier readings of the other databases: only they can tell who has its rows. */
export function needsPeers({ copies, standing }: DatabaseState, assignment: Assignment): boolean {
  const complete = overlapping(copies, assignment).filter((copy) => isAtRest(copy) || copy.state === 'following')
  return assignment.role !== 'standby' && (standing !== 'resumed' || !holds(complete, assignment))
}

/** Whether its keys still take writes in a wider fence row. That is cut before a freeze, which would stop the neighbours too. */
const isUncut = ({ fenceRows }: DatabaseState, assignment: Assignment): boolean =>
  overlapping(fenceRows, assignment).some((row) => row.isOpen && covers(row, assignment) && !covers(assignment, row))

/** The next steps for a shard that this node leads. */
export function planLead(facts: Facts, assignment: Assignment): Planned[] {
  const { local, limits } = facts
  const parts = ownershipsOf(local, assignment)
  const isHeld = !mayOpen(facts)
  const mayWrite = !local.schema.isPaused && !isHeld
  const freezes = assignment.freeze !== undefined && !(mayWrite && isUncut(local, assignment))
  const opens = !freezes && mayWrite && assignment.leased
  if (parts === undefined) return planBegin(facts, assignment, !freezes && mayWrite)
  if (freezes)
    return isFrozenFor(parts, assignment) ? [] : [{ kind: 'freeze-fence', on: assignment, assignment, parts }]
  if (!isOpenFor(local, assignment) || !parts.every((part) => isRunningFor(part, assignment))) {
    if (opens) return [{ kind: 'open-fence', on: assignment, assignment, parts, opens }]
    return [{ kind: 'wait', on: assignment, ...(isHeld && { obstacle: whyClosed(facts) }) }]
  }
  return parts.length > 1 && isSettled(facts, assignment)
    ? [{ kind: 'merge-ownerships', on: assignment, assignment, parts, afterMs: limits.idleMs }]
    : []
}

/** Whether all other databases follow the shard as it is now, or have none of its rows. */
function isSettled(facts: Facts, assignment: Assignment): boolean {
  const follows = (copy: Copy): boolean =>
    copy.state === 'following' && copy.position.generation === assignment.generation
  const settled = reachable(facts).filter(({ copies }) => overlapping(copies, assignment).every(follows))
  return settled.length === facts.peers.size
}

function planBegin(facts: Facts, assignment: Assignment, mayWrite: boolean): Planned[] {
  const copies = within(facts.local.copies, assignment)
  if (copies.some((each) => each.state !== 'void' && each.position.generation > assignment.generation))
    return [{ kind: 'wait', on: assignment, obstacle: 'this database has rows of a later generation than its region' }]
  const first = [
    ...copies.flatMap((copy) => planPart(facts, assignment, copy)),
    ...minus([keysOf(assignment)], copies).flatMap((keys) => planUnknown(facts, assignment, keys)),
  ]
  if (first.length > 0) return first
  const parts: (Ownership | StillCopy)[] = copies.filter(isAtRest)
  // Tenants that it serves already stay open through a split.
  const isServed = holds(
    parts.filter(({ state }) => state === 'leading'),
    assignment,
  )
  if (lacksGlobalRows(facts.local) && !hasHome(facts.local.keyType, assignment) && !isServed) {
    const why = whyNoStandbyOfHome(facts) ?? 'it opens when the home has sent them'
    return [{ kind: 'wait', on: assignment, obstacle: `the range stays closed without the global rows: ${why}` }]
  }
  const stops = planStops(facts, assignment, parts)
  if (stops.length > 0) return stops
  // A standby whose filter is not ready misses the ownership, and copies everything again.
  const isEarly = parts.some((part) => !isOwnership(part) && !isSent(facts, part))
  const opening = mayWrite && !assignment.leased ? ({ opens: false, lacksLease: true } as const) : { opens: mayWrite }
  return [{ kind: 'begin-ownership', on: assignment, assignment, parts, ...opening, ...(isEarly && settling(facts)) }]
}

/** On a busy machine, the agent's own steps take longer than `settleMs`. They get this many times as long. */
const OWN_STEPS_FACTOR = 5

/** How long an ownership waits for its filters. Only a transaction of an application, which may never end, cuts that short. */
function settling({ local, limits: { settleMs } }: Facts): Pick<Step, 'afterMs' | 'soonerMs'> {
  const isHeldUp = local.writers.some(({ isHere, ageMs }) => isHere && ageMs >= settleMs)
  return { afterMs: OWN_STEPS_FACTOR * settleMs, ...(isHeldUp && { soonerMs: settleMs }) }
}

/** Nothing, if an ownership can begin with these rows. An incomplete copy never opens: the former owner would delete what it lacks. */
function planPart(facts: Facts, assignment: Assignment, copy: Copy): Planned[] {
  if (hasStream(copy)) {
    if (copy.state === 'following') return [{ kind: 'seal-copy', on: copy, copy }]
    if (copy.state === 'copying') return [{ kind: 'abandon-copy', on: copy, copy, why: 'it is not complete' }]
    return [waitForPeers(facts, copy, 'the range stays closed until its rows are copied')]
  }
  if (copy.state !== 'void') return []
  if (isKept(copy)) return [waitForPerson(copy)]
  const first = planLastCopy(facts, copy, undefined)
  return first.length > 0 ? first : planFetch(facts, assignment, copy)
}

/** No rows here may also mean a takeover that came before the first copy began. Only the other databases can tell. */
function planUnknown(facts: Facts, assignment: Assignment, keys: KeyRange): Planned[] {
  const peers = reachable(facts)
  const adopted = peers.find(({ unclaimed }) => overlapping(unclaimed, keys).length > 0)
  if (adopted !== undefined) {
    const obstacle = `the database of ${adopted.node ?? 'another region'} was adopted with these keys, so its region must own them first`
    return [{ kind: 'wait', on: keys, obstacle }]
  }
  if (peers.some(({ copies }) => overlapping(copies, keys).length > 0)) return claim(facts, assignment, keys)
  const isKnown = [...facts.peers.values()].every(
    (state) => typeof state === 'object' || (state !== undefined && assignment.generation === 1),
  )
  return isKnown ? [] : [waitForPeers(facts, keys, 'another database may have the rows of this range')]
}

/** Takes keys of which this database knows nothing. The step fails if it has rows there. */
export function claim({ local }: Facts, { shard }: Assignment, keys: KeyRange): Planned[] {
  if (overlapping(local.unclaimed, keys).length === 0) return [{ kind: 'claim-keys', on: keys, shard, keys }]
  const obstacle = 'this database was adopted with these keys, and another one has them too. Only one may be adopted'
  return [{ kind: 'wait', on: keys, obstacle }]
}
