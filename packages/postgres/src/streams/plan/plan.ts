import { common, covers, holds, minus, overlapping, union, within } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import type { FenceRow } from '../../stored/fence/fence.ts'
import { hasStream, isKept, isOwnership, ownMark } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState } from '../../stored/state.ts'
import { needsGlobalRows, splitAtHome } from '../home/home-copy.ts'
import { isChosenCopy } from '../restore/newest-copies.ts'
import { planFilters } from './filters.ts'
import { isForced, planForced } from './forced.ts'
import { planList } from './former-owner.ts'
import { planHandovers } from './handover.ts'
import { isHeldElsewhere, planLastCopy, planSaved, retiredHolders, waitForPerson } from './last-copy.ts'
import { isOpenFor, isRunningFor, planLead } from './owner.ts'
import { planBoot, planUsedIds } from './restored.ts'
import { planSlots } from './slots.ts'
import { gatherCopies, planFollow } from './standby.ts'
import { allAnswer, ownershipsIn, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned, Step } from './step.ts'
import { planStreams } from './streams.ts'
import { mayOpen, planSynchronous } from './synchronous.ts'

// The entry point of the planner. Each database has an agent, which polls the state of all databases, calls `plan`,
// runs the steps and starts again. The plan depends only on that state, so a crash cannot leave an operation half done
// for good.
//
// Example: an agent dies in a takeover, after it has stopped the subscription and before it has allowed writes. The
// next agent finds a stopped, complete copy of a range that it is assigned to own, and plans the remaining step.
//
// An assignment is the control plane's order to own a key range (a shard), or to be its standby. A copy is the
// database's record of the rows that it has of a range: `leading` or `retired` at an owner or former owner, `following`
// at a standby, and `void` once it is given up. The fence is a trigger that refuses writes unless their range has an
// open fence row. The `standing` is `resumed` once the database has been checked for a restore since its server
// started.

/**
 * Computes the next steps of an agent, the most urgent first. It has no side effects. If two steps that are due concern
 * the same keys, only the first one starts.
 */
export function plan(facts: Facts): Planned[] {
  const { local } = facts
  const assignments = unmet(facts.assignments, local.copies, local.open)
  const owned = local.standing === 'resumed' ? assignments.filter(({ role }) => role !== 'standby') : []
  const followed = assignments.filter(({ role }) => role === 'standby')
  const usedIds = planUsedIds(facts)
  const lead = (assignment: Assignment): Planned[] =>
    usedIds.length > 0 ? [{ kind: 'wait', on: assignment }] : planLead(facts, assignment)
  return [
    ...planBoot(facts),
    ...usedIds,
    ...planPause(local),
    ...planForced(facts, mayOpen(facts)),
    ...owned.flatMap((each) => (each.role === 'leader' ? lead(each) : planClosed(facts, each))),
    ...followed.flatMap((each) => within(local.copies, each).flatMap((copy) => planFormer(facts, copy) ?? [])),
    ...leftovers(facts.assignments, local.copies).flatMap(
      (copy) => planFormer(facts, copy) ?? planLeftover(facts, copy),
    ),
    ...strayFenceRows(local.fenceRows, local.copies).map((row): Step => ({
      kind: 'remove-fence-row',
      on: row,
      shard: row.shard,
    })),
    ...planSynchronous(facts),
    // While `install` or `uninstall` runs, the list of replicated tables may be incomplete.
    ...(local.installed
      ? [
          ...planFilters(facts),
          ...planStreams(facts),
          ...planHandovers(facts),
          ...gatherCopies(followed.flatMap((each) => planFollow(facts, each))),
        ]
      : []),
    ...planSaved(facts),
    ...planSlots(facts),
  ]
}

/**
 * The assignments that may need a step. Of thousands, most need none: their range takes writes, or follows its owner.
 */
const unmet = memo(
  (assignments: readonly Assignment[], copies: readonly Copy[], open: DatabaseState['open']): Assignment[] =>
    assignments.filter((assignment) => {
      const [copy] = overlapping(copies, assignment)
      if (copy === undefined || !covers(copy, assignment)) return true
      if (assignment.role === 'standby')
        return copy.state !== 'following' || copy.position.generation !== assignment.generation
      return (
        assignment.role === 'none' ||
        assignment.freeze !== undefined ||
        !isRunningFor(copy, assignment) ||
        !isOpenFor({ open }, assignment)
      )
    }),
)

/** The parts of this database's copies that it neither owns nor is a standby of any more. */
const leftovers = memo((assignments: readonly Assignment[], copies: readonly Copy[]): Copy[] =>
  minus(copies, union(assignments)),
)

/**
 * Closed fence rows of ranges that this database no longer owns. They remain after a move if the apply worker has
 * received the new owner's announcement, and ended the ownership, before the agent did.
 */
const strayFenceRows = memo((rows: readonly FenceRow[], copies: readonly Copy[]): FenceRow[] =>
  rows.filter((row) => !row.isOpen && !overlapping(copies, row).some(({ state }) => state === 'leading')),
)

/**
 * Pauses all writes while a schema change asks for that, and resumes them afterwards. The database's own heartbeat has
 * a barrier while they are paused.
 */
function planPause(local: DatabaseState): Step[] {
  const hasBarrier = typeof ownMark(local)?.barrier === 'string'
  if (local.standing !== 'resumed' || local.schema.isPaused === hasBarrier) return []
  return [{ kind: hasBarrier ? 'resume-writes' : 'pause-writes', on: 'all writes' }]
}

/**
 * Stops writes to a shard that the region owns, but has not told this agent to lead. The fence stays open if the agent
 * has only just restarted, or if the operator has run `force-open`.
 */
const planClosed = ({ local }: Facts, assignment: Assignment): Step[] =>
  overlapping(local.fenceRows, assignment).flatMap((row) =>
    row.isOpen && assignment.isInherited !== true && !isForced(local, row.shard)
      ? [{ kind: 'close-fence', on: row, shard: row.shard }]
      : [],
  )

/**
 * How long a former owner waits after a move before it ends its ownership, in ms. The new owner's announcement usually
 * arrives sooner and ends it, which saves the step.
 */
const SUCCESSOR_MS = 500

/**
 * Ends a former ownership of this database: stops its writes, lists its lost transactions, and waits for the operator
 * if rows must be kept.
 *
 * @returns undefined if the copy needs none of that
 */
function planFormer(facts: Facts, copy: Copy): Planned[] | undefined {
  if (copy.state === 'leading') {
    const later = copy.position.barrier !== undefined && { afterMs: SUCCESSOR_MS }
    return [{ kind: 'retire-ownership', on: copy, copy, ...later }]
  }
  if (isOwnership(copy)) return planList(facts, copy)
  if (!isKept(copy)) return undefined
  return [isAwaitedByOwner(facts, copy) ? { kind: 'wait', on: copy, obstacle: AWAITED_BY_OWNER } : waitForPerson(copy)]
}

const AWAITED_BY_OWNER =
  'the old rows are kept, and may be the last complete copy. Keep the quarantine until the range has opened'

/** Whether a kept copy is complete, and an owner that has not opened the range may still have to fetch it. */
const isAwaitedByOwner = (facts: Facts, copy: Copy): boolean =>
  copy.state === 'kept' &&
  overlapping(facts.assignments, copy).length > 0 &&
  !holds(union(ownershipsIn(facts, copy)), copy)

/**
 * The interval at which the agent asks its region whether it may delete rows that a residency rule forbids here, in ms.
 */
const FORBIDDEN_MS = 500

/**
 * Removes a copy of a range that this region neither owns nor is a standby of. The copy is first given up, and deleted
 * only when its writes are known to be elsewhere. Global rows, which all tenants read, are deleted last.
 */
function planLeftover(facts: Facts, copy: Copy): Planned[] {
  const { deleteAfterMs, idleMs } = facts.limits
  if (copy.state === 'void') {
    const ownerships = ownershipsIn(facts, copy)
    const isUnowned = minus([copy], union(ownerships)).length > 0
    if (copy.was && isUnowned && !allAnswer(facts))
      return [waitForPeers(facts, copy, 'the rows stay until their owner is seen')]
    const first = [...ownerships, ...(isUnowned ? [undefined] : [])].flatMap((ownership) =>
      planLastCopy(facts, copy, ownership),
    )
    if (first.length > 0) return first
    // A database that has just started cannot say yet whether it was restored.
    if (copy.was && isUnowned && facts.peers.has(copy.was.node) && isHeldElsewhere(facts, copy.was, copy) === undefined)
      return [{ kind: 'wait', on: copy }]
    const holders = isUnowned ? [...ownerships, ...retiredHolders(facts, copy)] : ownerships
    // No other database vouches for this database's own writes, and the owner that had them may just have been restored.
    if (copy.was?.node === facts.self && !holds(union(holders), copy)) return [{ kind: 'wait', on: copy }]
    const { home, rest } = splitAtHome(facts.local, copy)
    const needless = home === undefined || needsGlobalRows(facts) ? rest : [home, ...rest]
    const successors = holders.map(({ position }) => position)
    const peer = copy.was && successors[0]?.node
    return needless.map((part) => ({ kind: 'delete-rows', on: part, copy: part, successors, ...(peer && { peer }) }))
  }
  // A restore may have brought these rows back into a region that a residency rule excludes, so they go as soon as they can.
  if (isChosenCopy(copy)) {
    return holds(union(ownershipsIn(facts, copy)), copy)
      ? planRelease(copy, FORBIDDEN_MS, FORBIDDEN_MS)
      : [waitForPeers(facts, copy, 'the restored rows stay until their owner has fetched them')]
  }
  const forbidden = common([copy], facts.forbidden ?? []).map(({ start, end }) => ({ ...copy, start, end }))
  if (forbidden.length === 0) return planRelease(copy, idleMs, deleteAfterMs)
  return forbidden.flatMap((part) => planRelease(part, FORBIDDEN_MS, FORBIDDEN_MS))
}

/**
 * Stops applying changes to a copy after `idleMs`, and gives it up after `deleteAfterMs`. Both steps first ask the
 * region whether the copy is still needed.
 */
function planRelease(copy: Exclude<Copy, { state: 'void' }>, idleMs: number, deleteAfterMs: number): Planned[] {
  const release = { kind: 'release-copy', on: copy, copy, afterMs: deleteAfterMs } as const
  return hasStream(copy) ? [{ kind: 'unfollow-owner', on: copy, copy, afterMs: idleMs }, release] : [release]
}
