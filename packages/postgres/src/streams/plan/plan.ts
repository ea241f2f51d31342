import { common, covers, minus, overlapping, union, within } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import type { Gate } from '../../stored/fence/fence.ts'
import { hasStream, isKept, isTerm, ownMark } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState } from '../../stored/state.ts'
import { needsGlobalRows, splitAtHome } from '../home/home-copy.ts'
import { planFilters } from './filters.ts'
import { planList } from './former-owner.ts'
import { planHandovers } from './handover.ts'
import { planLastCopy, planSaved, waitForPerson } from './last-copy.ts'
import { isOpenFor, isRunningFor, planLead } from './owner.ts'
import { planBoot } from './restored.ts'
import { planSlots } from './slots.ts'
import { planFollow } from './standby.ts'
import { reachable, termsIn, waitForPeers } from './step.ts'
import type { Duty, Facts, Planned, Step } from './step.ts'
import { planStreams } from './streams.ts'
import { planSynchronous } from './synchronous.ts'

/** What is to be done next, the most urgent first. Pure. Of two steps on the same keys, the first one counts. */
export function plan(facts: Facts): Planned[] {
  const { local } = facts
  const duties = unmet(facts.duties, local.copies, local.open)
  const owned = local.standing === 'resumed' ? duties.filter(({ role }) => role !== 'standby') : []
  const followed = duties.filter(({ role }) => role === 'standby')
  return [
    ...planBoot(facts),
    ...planPause(local),
    ...owned.flatMap((duty) => (duty.role === 'leader' ? planLead(facts, duty) : planClosed(facts, duty))),
    ...followed.flatMap((duty) => within(local.copies, duty).flatMap((copy) => planFormer(facts, copy) ?? [])),
    ...leftovers(facts.duties, local.copies).flatMap((copy) => planFormer(facts, copy) ?? planLeftover(facts, copy)),
    ...strayGates(local.gates, local.copies).map((gate): Step => ({
      kind: 'remove-gate',
      on: gate,
      shard: gate.shard,
    })),
    ...planSynchronous(facts),
    // An installation that runs may have only a part of its tables.
    ...(local.installed
      ? [
          ...planFilters(facts),
          ...planStreams(facts),
          ...planHandovers(facts),
          ...followed.flatMap((duty) => planFollow(facts, duty)),
        ]
      : []),
    ...planSaved(facts),
    ...planSlots(facts),
  ]
}

/** Of thousands of duties, most need nothing: their shard is open, or follows its owner. */
const unmet = memo((duties: readonly Duty[], copies: readonly Copy[], open: DatabaseState['open']): Duty[] =>
  duties.filter((duty) => {
    const [copy] = overlapping(copies, duty)
    if (copy === undefined || !covers(copy, duty)) return true
    if (duty.role === 'standby') return copy.state !== 'following' || copy.position.generation !== duty.generation
    return duty.role === 'none' || duty.freeze !== undefined || !isRunningFor(copy, duty) || !isOpenFor({ open }, duty)
  }),
)

const leftovers = memo((duties: readonly Duty[], copies: readonly Copy[]): Copy[] => minus(copies, union(duties)))

/** A stream can end a frozen term before the agent does. */
const strayGates = memo((gates: readonly Gate[], copies: readonly Copy[]): Gate[] =>
  gates.filter((gate) => !gate.isOpen && !overlapping(copies, gate).some(({ state }) => state === 'leading')),
)

function planPause(local: DatabaseState): Step[] {
  const hasBarrier = typeof ownMark(local)?.barrier === 'string'
  if (local.standing !== 'resumed' || local.schema.isPaused === hasBarrier) return []
  return [{ kind: hasBarrier ? 'resume' : 'pause', on: 'all writes' }]
}

/** The region owns the shard, but this life of the node does not lead it. */
const planClosed = ({ local }: Facts, duty: Duty): Step[] =>
  overlapping(local.gates, duty).flatMap((gate) =>
    gate.isOpen ? [{ kind: 'close', on: gate, shard: gate.shard }] : [],
  )

/** For rows that this region does not own. Undefined: they owe nothing from a time when it did. */
function planFormer(facts: Facts, copy: Copy): Planned[] | undefined {
  if (isTerm(copy)) return copy.state === 'leading' ? [{ kind: 'retire', on: copy, copy }] : planList(facts, copy)
  return isKept(copy) ? [waitForPerson(copy)] : undefined
}

/** Pause between two questions whether forbidden rows may go, ms. */
const FORBIDDEN_MS = 500

/** For rows that this region neither owns nor follows. */
function planLeftover(facts: Facts, copy: Copy): Planned[] {
  const { deleteAfterMs, idleMs } = facts.limits
  if (copy.state === 'void') {
    const terms = termsIn(facts, copy)
    const isUnowned = minus([copy], union(terms)).length > 0
    if (copy.was && isUnowned && reachable(facts).length < facts.peers.size)
      return [waitForPeers(facts, copy, 'the rows stay until their owner is seen')]
    const first = [...terms, ...(isUnowned ? [undefined] : [])].flatMap((term) => planLastCopy(facts, copy, term))
    if (first.length > 0) return first
    const { home, rest } = splitAtHome(facts.local, copy)
    const needless = home === undefined || needsGlobalRows(facts) ? rest : [home, ...rest]
    return needless.map((part) => ({ kind: 'forget', on: part, copy: part }))
  }
  const forbidden = common([copy], facts.forbidden ?? []).map(({ start, end }) => ({ ...copy, start, end }))
  if (forbidden.length === 0) return planRelease(copy, idleMs, deleteAfterMs)
  return forbidden.flatMap((part) => planRelease(part, FORBIDDEN_MS, FORBIDDEN_MS))
}

function planRelease(copy: Exclude<Copy, { state: 'void' }>, idleMs: number, deleteAfterMs: number): Planned[] {
  const release = { kind: 'release', on: copy, copy, afterMs: deleteAfterMs } as const
  return hasStream(copy) ? [{ kind: 'unfollow', on: copy, copy, afterMs: idleMs }, release] : [release]
}
