import type { KeyRange } from '@meridian/topology'
import { covers, holds, keysOf, minus, overlapping, within } from '../../db/key-sets.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { hasStream, isAtRest, isKept, isOwnership } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, StillCopy, Ownership } from '../../stored/state.ts'
import { lacksGlobalRows, whyNoStandbyOfHome } from '../home/home-copy.ts'
import { planFetch, waitForCopy } from './fetch.ts'
import { isSent } from './filters.ts'
import { mayBeLastCopy } from './finished-copy.ts'
import { planLastCopy, waitForPerson } from './last-copy.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned, Step } from './step.ts'
import { planStops } from './streams.ts'
import { mayOpen, whyClosed } from './synchronous.ts'

// Plans how a database begins, pauses and resumes to take the writes of a key range (a shard). It prevents a range from
// opening with only a part of its rows, or while the former owner's changes are still being applied.
//
// Example: eu-west is told to take over while its initial copy from us-east is half done. If eu-west opened, us-east
// would later replace its own complete rows with that half. So eu-west gives the half up, fetches a complete copy, and
// opens only then.
//
// An assignment is the control plane's order to own a shard. Its generation rises with each change of owner or bounds,
// and its epoch with each new permission to write within a generation. An ownership is the database's record that it
// has begun to do so. The fence is a trigger that refuses writes unless their shard has an open fence row. For a move,
// the owner freezes: it closes the fence, waits for running transactions, and sends a barrier, which marks the end of
// its writes.

/** Whether this database has begun to own the copy, for the shard and generation of the assignment. */
const isOwnershipOf = (copy: Copy, assignment: Assignment): copy is Ownership =>
  copy.state === 'leading' && copy.shard === assignment.shard && copy.position.generation === assignment.generation

/**
 * Whether the owner has announced to its standbys that the copy takes writes in the assignment's generation and epoch.
 */
export const isRunningFor = (copy: Copy, assignment: Assignment): boolean =>
  isOwnershipOf(copy, assignment) && copy.position.epoch === assignment.epoch && copy.position.barrier === undefined

/** Whether the shard's fence row is open for the assignment's generation and epoch. */
export const isOpenFor = ({ open }: Pick<DatabaseState, 'open'>, assignment: Assignment): boolean =>
  open[assignment.shard] === `g${assignment.generation}.e${assignment.epoch}`

/**
 * This database's running ownerships of a shard. There are several after a merge. Undefined unless they cover all its
 * keys.
 */
export function ownershipsOf({ copies }: DatabaseState, assignment: Assignment): Ownership[] | undefined {
  const ownerships = within(copies, assignment).filter((copy) => isOwnershipOf(copy, assignment))
  return holds(ownerships, assignment) ? ownerships : undefined
}

/** Whether all these ownerships have stopped their writes, and sent a barrier in the assignment's epoch. */
export const isFrozenFor = (ownerships: readonly Ownership[], assignment: Assignment): boolean =>
  ownerships.every(({ position }) => position.barrier !== undefined && position.epoch === assignment.epoch)

/**
 * Whether the other databases must be polled again before a new assignment is planned. That is so if this database is
 * to own the range, but lacks a complete copy or may have been restored: an old poll could miss the latest rows.
 */
export function needsPeers({ copies, standing }: DatabaseState, assignment: Assignment): boolean {
  const complete = overlapping(copies, assignment).filter((copy) => isAtRest(copy) || copy.state === 'following')
  return assignment.role !== 'standby' && (standing !== 'resumed' || !holds(complete, assignment))
}

/**
 * Whether a shard that was split off still shares an open fence row with its neighbours. It gets its own row before a
 * freeze, which would otherwise stop their writes too.
 */
const sharesFenceRow = ({ fenceRows }: DatabaseState, assignment: Assignment): boolean =>
  overlapping(fenceRows, assignment).some((row) => row.isOpen && covers(row, assignment) && !covers(assignment, row))

/**
 * The next steps for a shard that this database is assigned to own: begin the ownership, freeze it or open it, and
 * finally merge its parts.
 */
export function planLead(facts: Facts, assignment: Assignment): Planned[] {
  const { local, limits } = facts
  const parts = ownershipsOf(local, assignment)
  const awaitsSynchronous = !mayOpen(facts)
  const mayWrite = !local.schema.isPaused && !awaitsSynchronous
  const freezes = assignment.freeze !== undefined && !(mayWrite && sharesFenceRow(local, assignment))
  const opens = !freezes && mayWrite && assignment.leased
  if (parts === undefined) return planBegin(facts, assignment, !freezes && mayWrite)
  if (freezes)
    return isFrozenFor(parts, assignment) ? [] : [{ kind: 'freeze-fence', on: assignment, assignment, parts }]
  if (!isOpenFor(local, assignment) || !parts.every((part) => isRunningFor(part, assignment))) {
    if (opens) return [{ kind: 'open-fence', on: assignment, assignment, parts, opens }]
    return [{ kind: 'wait', on: assignment, ...(awaitsSynchronous && { obstacle: whyClosed(facts) }) }]
  }
  return parts.length > 1 && isSettled(facts, assignment)
    ? [{ kind: 'merge-ownerships', on: assignment, assignment, parts, afterMs: limits.idleMs }]
    : []
}

/**
 * Whether every other database answers, and either follows the shard's present generation or has none of its rows. Then
 * none needs the separate histories of the shard's parts.
 */
function isSettled(facts: Facts, assignment: Assignment): boolean {
  const follows = (copy: Copy): boolean =>
    copy.state === 'following' && copy.position.generation === assignment.generation
  const settled = reachable(facts).filter(({ copies }) => overlapping(copies, assignment).every(follows))
  return settled.length === facts.peers.size
}

/**
 * Begins an ownership once the database has a complete copy that no subscription changes, and the global rows that all
 * tenants read.
 *
 * @param mayWrite whether the same step should open the fence, if the region has its lease
 */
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
  // Tenants that this database already serves stay open through a split, even without the global rows.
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
  // If the publication for a standby does not send these keys yet, that standby misses the first writes and must copy
  // everything again.
  const isEarly = parts.some((part) => !isOwnership(part) && !isSent(facts, part))
  const opening = mayWrite && !assignment.leased ? ({ opens: false, lacksLease: true } as const) : { opens: mayWrite }
  return [
    { kind: 'begin-ownership', on: assignment, assignment, parts, ...opening, ...(isEarly && filterDelay(facts)) },
  ]
}

/**
 * A new ownership waits this many times `settleMs` for the agent's own changes of publications, which are slow on a
 * busy machine.
 */
const OWN_STEPS_FACTOR = 5

/**
 * How long a new ownership waits for the row filters of its publications. The wait is shorter if an application's
 * transaction delays them, because that transaction may never end.
 */
function filterDelay({ local, limits: { settleMs } }: Facts): Pick<Step, 'afterMs' | 'soonerMs'> {
  const isHeldUp = local.writers.some(({ isHere, ageMs }) => isHere && ageMs >= settleMs)
  return { afterMs: OWN_STEPS_FACTOR * settleMs, ...(isHeldUp && { soonerMs: settleMs }) }
}

/**
 * The steps that prepare one copy for a new ownership. The result is empty if the copy is ready. An incomplete copy is
 * given up and fetched again, because the former owner would otherwise delete the rows that it lacks.
 */
function planPart(facts: Facts, assignment: Assignment, copy: Copy): Planned[] {
  if (hasStream(copy)) {
    if (copy.state === 'following') return [{ kind: 'seal-copy', on: copy, copy }]
    if (mayBeLastCopy(facts, copy)) return [waitForCopy(facts, copy)]
    if (copy.state === 'copying') return [{ kind: 'abandon-copy', on: copy, copy, why: 'it is not complete' }]
    return [waitForPeers(facts, copy, 'the range stays closed until its rows are copied')]
  }
  if (copy.state !== 'void') return []
  if (isKept(copy)) return [waitForPerson(copy)]
  const first = planLastCopy(facts, copy, undefined)
  return first.length > 0 ? first : planFetch(facts, assignment, copy)
}

/**
 * Plans keys of which this database has no copy. The range may be new, or the takeover may have come before the initial
 * copy began. Only the other databases show which. An empty result lets the range begin without rows.
 */
function planUnknown(facts: Facts, assignment: Assignment, keys: KeyRange): Planned[] {
  const peers = reachable(facts)
  const adopted = peers.find(({ unclaimed }) => overlapping(unclaimed, keys).length > 0)
  if (adopted !== undefined) {
    const obstacle = `the database of ${adopted.node ?? 'another region'} was adopted with these keys, so its region must own them first`
    return [{ kind: 'wait', on: keys, obstacle }]
  }
  if (peers.some(({ copies }) => overlapping(copies, keys).length > 0)) return claim(facts, assignment, keys)
  // A range in its first generation has had no other owner, so a database that fails to answer need not be waited for.
  const isKnown = [...facts.peers.values()].every(
    (state) => typeof state === 'object' || (state !== undefined && assignment.generation === 1),
  )
  return isKnown ? [] : [waitForPeers(facts, keys, 'another database may have the rows of this range')]
}

/**
 * Records an empty copy for keys that have none, so that rows may be copied there. The step fails if the tables already
 * have such rows. Keys that are `unclaimed` have rows from before Meridian was installed, which are never replaced.
 */
export function claim({ local }: Facts, { shard }: Assignment, keys: KeyRange): Planned[] {
  if (overlapping(local.unclaimed, keys).length === 0) return [{ kind: 'claim-keys', on: keys, shard, keys }]
  const obstacle = 'this database was adopted with these keys, and another one has them too. Only one may be adopted'
  return [{ kind: 'wait', on: keys, obstacle }]
}
