import { common, covers, holds, minus, overlapping, union, within } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import type { FenceRow } from '../../stored/fence/fence.ts'
import { hasStream, isKept, isOwnership, ownMark } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState } from '../../stored/state.ts'
import { needsGlobalRows, splitAtHome } from '../home/home-copy.ts'
import { planFilters } from './filters.ts'
import { isForced, planForced } from './forced.ts'
import { planList } from './former-owner.ts'
import { planHandovers } from './handover.ts'
import { planLastCopy, planSaved, retiredHolders, waitForPerson } from './last-copy.ts'
import { isOpenFor, isRunningFor, planLead } from './owner.ts'
import { planBoot } from './restored.ts'
import { planSlots } from './slots.ts'
import { gatherCopies, planFollow } from './standby.ts'
import { reachable, ownershipsIn, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned, Step } from './step.ts'
import { planStreams } from './streams.ts'
import { mayOpen, planSynchronous } from './synchronous.ts'

/** What is to be done next, the most urgent first. Pure. Of two steps on the same keys, the first one counts. */
export function plan(facts: Facts): Planned[] {
  const { local } = facts
  const assignments = unmet(facts.assignments, local.copies, local.open)
  const owned = local.standing === 'resumed' ? assignments.filter(({ role }) => role !== 'standby') : []
  const followed = assignments.filter(({ role }) => role === 'standby')
  return [
    ...planBoot(facts),
    ...planPause(local),
    ...planForced(facts, mayOpen(facts)),
    ...owned.flatMap((each) => (each.role === 'leader' ? planLead(facts, each) : planClosed(facts, each))),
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
    // An installation that runs may have only a part of its tables.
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

/** Of thousands of assignments, most need nothing: their shard is open, or follows its owner. */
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

const leftovers = memo((assignments: readonly Assignment[], copies: readonly Copy[]): Copy[] =>
  minus(copies, union(assignments)),
)

/** A stream can end a frozen ownership before the agent does. */
const strayFenceRows = memo((rows: readonly FenceRow[], copies: readonly Copy[]): FenceRow[] =>
  rows.filter((row) => !row.isOpen && !overlapping(copies, row).some(({ state }) => state === 'leading')),
)

function planPause(local: DatabaseState): Step[] {
  const hasBarrier = typeof ownMark(local)?.barrier === 'string'
  if (local.standing !== 'resumed' || local.schema.isPaused === hasBarrier) return []
  return [{ kind: hasBarrier ? 'resume-writes' : 'pause-writes', on: 'all writes' }]
}

/** The region owns the shard, but this life of the node does not lead it. */
const planClosed = ({ local }: Facts, assignment: Assignment): Step[] =>
  overlapping(local.fenceRows, assignment).flatMap((row) =>
    row.isOpen && assignment.isInherited !== true && !isForced(local, row.shard)
      ? [{ kind: 'close-fence', on: row, shard: row.shard }]
      : [],
  )

/** Within this time, the new owner's mark usually ends a frozen ownership, which spares the step, ms. */
const SUCCESSOR_MS = 500

/** For rows that this region does not own. Undefined: they owe nothing from a time when it did. */
function planFormer(facts: Facts, copy: Copy): Planned[] | undefined {
  if (copy.state === 'leading') {
    const later = copy.position.barrier !== undefined && { afterMs: SUCCESSOR_MS }
    return [{ kind: 'retire-ownership', on: copy, copy, ...later }]
  }
  if (isOwnership(copy)) return planList(facts, copy)
  return isKept(copy) ? [waitForPerson(copy)] : undefined
}

/** Pause between two questions whether forbidden rows may go, ms. */
const FORBIDDEN_MS = 500

/** For rows that this region neither owns nor follows. */
function planLeftover(facts: Facts, copy: Copy): Planned[] {
  const { deleteAfterMs, idleMs } = facts.limits
  if (copy.state === 'void') {
    const ownerships = ownershipsIn(facts, copy)
    const isUnowned = minus([copy], union(ownerships)).length > 0
    if (copy.was && isUnowned && reachable(facts).length < facts.peers.size)
      return [waitForPeers(facts, copy, 'the rows stay until their owner is seen')]
    const first = [...ownerships, ...(isUnowned ? [undefined] : [])].flatMap((ownership) =>
      planLastCopy(facts, copy, ownership),
    )
    if (first.length > 0) return first
    const holders = isUnowned ? [...ownerships, ...retiredHolders(facts, copy)] : ownerships
    // No other database vouches for this database's own writes, and the owner that had them may just have been restored.
    if (copy.was?.node === facts.self && !holds(union(holders), copy)) return [{ kind: 'wait', on: copy }]
    const { home, rest } = splitAtHome(facts.local, copy)
    const needless = home === undefined || needsGlobalRows(facts) ? rest : [home, ...rest]
    const successors = holders.map(({ since }) => since)
    return needless.map((part) => ({ kind: 'delete-rows', on: part, copy: part, successors }))
  }
  const forbidden = common([copy], facts.forbidden ?? []).map(({ start, end }) => ({ ...copy, start, end }))
  if (forbidden.length === 0) return planRelease(copy, idleMs, deleteAfterMs)
  return forbidden.flatMap((part) => planRelease(part, FORBIDDEN_MS, FORBIDDEN_MS))
}

function planRelease(copy: Exclude<Copy, { state: 'void' }>, idleMs: number, deleteAfterMs: number): Planned[] {
  const release = { kind: 'release-copy', on: copy, copy, afterMs: deleteAfterMs } as const
  return hasStream(copy) ? [{ kind: 'unfollow-owner', on: copy, copy, afterMs: idleMs }, release] : [release]
}
