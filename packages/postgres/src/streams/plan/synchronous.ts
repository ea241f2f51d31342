import type { NodeId } from '@meridian/topology'
import { holds, overlapping } from '../../db/key-sets.ts'
import { signatureOf } from '../../stored/names.ts'
import { markOf, steadyFrom, usableSlot } from '../../stored/state-queries.ts'
import type { Overview } from '../../stored/state.ts'
import { ownOwnerships } from './copy-index.ts'
import { isForced } from './forced.ts'
import { peerState } from './step.ts'
import type { Facts, Recorded, Step } from './step.ts'

/** A standby whose last mark is older is still catching up. Commits would wait for all of that, ms. */
const BEHIND_MS_MAX = 2_000
/** The cluster version may rise, and a recovery of the global tier may take the record back, ms. */
const READ_AGAIN_MS = 5_000

/** All steps of this mode are on one thing, so they never overlap. */
const on = 'synchronous_standby_names'

/** Whether commits wait for a standby that this agent has named. */
export const isSynchronous = ({ node, synchronousNames }: Overview): boolean =>
  node !== null && synchronousNames.includes(signatureOf(node))

/** Whether the agent may set `synchronous_standby_names`, and nobody else uses it. It holds for the whole server. */
export const canSynchronize = (local: Overview): boolean =>
  local.maySynchronize && (local.synchronousNames === '' || isSynchronous(local))

/**
 * Commits wait for the steady stream to the synchronous standby. Ranges that come and go change nothing in that.
 *
 * Only a standby that the global tier has recorded as in step takes over by itself. So the setting changes only after `alone` is
 * committed there, and `in-step` is committed only after commits wait.
 */
export function planSynchronous(facts: Facts): Step[] {
  const { recorded, synchronousStandby, local } = facts
  const closes =
    facts.isStrict && !isSynchronous(local)
      ? local.fenceRows.filter(({ isOpen, shard }) => isOpen && !isForced(local, shard))
      : []
  const steps = closes.map((fenceRow): Step => ({ kind: 'close-fence', on: fenceRow, shard: fenceRow.shard }))
  if (recorded?.state === 'unknown') return [...steps, { kind: 'read-record', on }]
  const change = nextSetting(facts)
  if (recorded !== undefined && recorded.state !== 'not-kept') steps.push(...inOrder(facts, recorded, change))
  else if (change !== undefined) steps.push(change)
  if (recorded !== undefined && synchronousStandby !== undefined)
    steps.push({ kind: 'read-record', on, afterMs: READ_AGAIN_MS })
  return steps
}

/** The change of the setting, with the changes of the record that come before and after it. */
function inOrder(facts: Facts, recorded: Recorded, change: Step | undefined): Step[] {
  const { local, synchronousStandby: standby } = facts
  const alone: Step = { kind: 'record-alone', on, standby }
  if (recorded.standby !== standby || (recorded.state === 'in-step' && !isSynchronous(local))) return [alone]
  if (recorded.state === 'in-step') return change === undefined ? [] : [{ ...change, ...alone }]
  const stream = joiningStream(facts)
  if (standby !== undefined && stream !== undefined && local.synchronousNames === namesFor(facts, stream)) {
    const inStep: Step = { kind: 'record-in-step', on, standby, stream, names: local.synchronousNames }
    return change === undefined ? [inStep] : [inStep, recorded.isOwn ? change : { ...change, ...alone }]
  }
  // Nothing is gained by waiting for a standby that may not take over.
  return change === undefined ? [] : [recorded.isOwn ? { ...change, afterMs: 0 } : alone]
}

const namesFor = ({ self }: Facts, stream: string): string => `ANY 1 (${stream}, ${signatureOf(self)})`

/** The steady stream to the synchronous standby, if that has caught up. */
export function joiningStream(facts: Facts): string | undefined {
  const { local, self, synchronousStandby } = facts
  const theirs = synchronousStandby && peerState(facts, synchronousStandby)
  const stream = theirs && steadyFrom(theirs, self)?.name
  const isClose = theirs !== undefined && local.nowMs - (markOf(theirs, stream)?.wallMs ?? -Infinity) <= BEHIND_MS_MAX
  return isClose && usableSlot(local, stream)?.active ? stream : undefined
}

/** The slot that commits wait for. Undefined: none will ever confirm them. */
function awaitedSlot(facts: Facts, standby: NodeId): Overview['slots'][number] | undefined {
  const { slots, synchronousNames } = facts.local
  const slot = slots.find(({ name, lost }) => !lost && synchronousNames.includes(name))
  return peerState(facts, standby)?.streams.some(({ name }) => name === slot?.name) === false ? undefined : slot
}

function nextSetting(facts: Facts): Step | undefined {
  const { local, synchronousStandby: standby, isStrict, awaited, limits } = facts
  // In a database that is forced open, commits must not begin a wait that nobody may end.
  if (!canSynchronize(local) || ((isSynchronous(local) || local.forced) && !mayRelease(facts))) return undefined
  const set = (names: string): Step => ({ kind: 'set-synchronous', on, names })
  if (standby === undefined) return isSynchronous(local) ? set('') : undefined
  const stream = joiningStream(facts)
  const names = awaited?.names ?? (stream && namesFor(facts, stream))
  if (names !== undefined && names !== local.synchronousNames) return set(names)
  if (!isSynchronous(local)) return undefined
  const slot = awaitedSlot(facts, standby)
  // A new slot waits for all running transactions, and those that wait for the old slot would never end.
  if (isStrict) return slot === undefined ? { kind: 'stop-writes', on } : undefined
  // No commit of a range waits yet. After a takeover from that standby, the first ones would.
  const isIdle = ownOwnerships(local.copies).length === 0 && typeof facts.peers.get(standby) === 'string'
  if (isIdle || slot === undefined) return set('')
  return { ...set(''), afterMs: limits.synchronousWaitMs, progress: awaited?.confirmed ?? slot.confirmed ?? 0 }
}

/** Without the lease, the standby may be the owner by now. Then a commit that waits must never be acknowledged. */
const mayRelease = ({ local, assignments }: Facts): boolean =>
  ownOwnerships(local.copies).every((ownership) => {
    const leased = overlapping(assignments, ownership).filter(
      (assignment) => assignment.role === 'leader' && assignment.leased,
    )
    return ownership.position.barrier !== undefined || holds(leased, ownership)
  })

/** Whether a shard may begin to take writes: they wait for the standby, or nobody counts on that. */
export function mayOpen(facts: Facts): boolean {
  const { local, synchronousStandby: standby, isStrict, recorded } = facts
  if (standby === undefined) return true
  if (isStrict) return isSynchronous(local) && awaitedSlot(facts, standby) !== undefined
  return isSynchronous(local) || (recorded?.state !== 'unknown' && recorded?.state !== 'in-step')
}

/** For a shard that {@link mayOpen} keeps closed. */
export function whyClosed({ local, synchronousStandby: standby, isStrict }: Facts): string {
  if (!isStrict) return `it opens when the global tier has recorded that commits do not wait for ${standby}`
  const remedy = canSynchronize(local)
    ? `Bring ${standby} back, and make its region a standby`
    : 'Let the agent set synchronous_standby_names'
  return `in strict mode it takes no writes until commits wait for ${standby}. ${remedy}, or remove strict from the topology`
}
