import type { NodeId } from '@meridian/topology'
import { holds, overlapping } from '../../db/key-sets.ts'
import { signatureOf } from '../../stored/names.ts'
import { markOf, steadyFrom, usableSlot } from '../../stored/state-queries.ts'
import type { Overview } from '../../stored/state.ts'
import { ownOwnerships } from './copy-index.ts'
import { isForced } from './forced.ts'
import { peerState } from './step.ts'
import type { Facts, Recorded, Step } from './step.ts'

// Plans synchronous replication to a standby in another region. It prevents that standby from taking over automatically
// while it lacks acknowledged commits.
//
// Example: the standby eu-west fails, and us-east stops waiting for it so that writes go on. Then us-east fails, and
// eu-west returns first. Nothing in its own database shows eu-west that it has missed commits.
//
// So the global tier, the consensus store that all regions share, has a record of each database: `in-step` or `alone`.
// A standby takes over automatically only if it says `in-step`. The agent records `alone` before commits stop waiting,
// and `in-step` only after they wait again. In strict mode, the database refuses writes instead of going on alone.

/**
 * Commits begin to wait for a standby only if its last heartbeat is at most this old, in ms. Otherwise they would wait
 * for its whole backlog.
 */
const BEHIND_MS_MAX = 2_000
/**
 * The interval at which the record is read again, in ms. An upgraded cluster may begin to keep it, and a restore of the
 * global tier may revert it.
 */
const READ_AGAIN_MS = 5_000

/** All steps that change the setting or the record lock this name, so they never overlap. */
const on = 'synchronous_standby_names'

/** Whether commits wait for a standby that this agent has named. */
export const isSynchronous = ({ node, synchronousNames }: Overview): boolean =>
  typeof node === 'string' && synchronousNames.includes(signatureOf(node))

/**
 * Whether the agent may set `synchronous_standby_names`, and no other software uses it. The setting applies to the
 * whole server.
 */
export const canSynchronize = (local: Overview): boolean =>
  local.maySynchronize && (local.synchronousNames === '' || isSynchronous(local))

/**
 * The next steps for `synchronous_standby_names` and its record. The setting names the standby's one permanent
 * subscription, so it does not change when ranges move. In strict mode, all ranges close while commits do not wait.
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
  if (recorded !== undefined) steps.push(...inOrder(facts, recorded, change))
  else if (change !== undefined) steps.push(change)
  if (recorded !== undefined && synchronousStandby !== undefined)
    steps.push({ kind: 'read-record', on, afterMs: READ_AGAIN_MS })
  return steps
}

/**
 * Orders a change of the setting with the changes of the record: `alone` is written before it, and `in-step` after it.
 * An `alone` that this agent has only read is written again, which makes a delayed `in-step` request fail.
 */
function inOrder(facts: Facts, recorded: Recorded, change: Step | undefined): Step[] {
  const { local, synchronousStandby: standby } = facts
  const alone: Step = { kind: 'record-alone', on, standby }
  if (recorded.standby !== standby || (recorded.state === 'in-step' && !isSynchronous(local))) return [alone]
  // Spreading `alone` over the change keeps the change's delay, so the record is written when the change becomes due.
  if (recorded.state === 'in-step') return change === undefined ? [] : [{ ...change, ...alone }]
  const stream = joiningStream(facts)
  if (standby !== undefined && stream !== undefined && local.synchronousNames === namesFor(facts, stream)) {
    const inStep: Step = { kind: 'record-in-step', on, standby, stream, names: local.synchronousNames }
    return change === undefined ? [inStep] : [inStep, recorded.isOwn ? change : { ...change, ...alone }]
  }
  // The record says `alone`, so the standby cannot take over automatically, and the change needs no delay.
  return change === undefined ? [] : [recorded.isOwn ? { ...change, afterMs: 0 } : alone]
}

/**
 * The setting that makes commits wait for a subscription. The second name matches no standby, and shows which agent has
 * set it.
 */
const namesFor = ({ self }: Facts, stream: string): string => `ANY 1 (${stream}, ${signatureOf(self)})`

/**
 * The name of the synchronous standby's permanent subscription to this database, if it is connected and has caught up.
 */
function joiningStream(facts: Facts): string | undefined {
  const { local, self, synchronousStandby } = facts
  const theirs = synchronousStandby && peerState(facts, synchronousStandby)
  const stream = theirs && steadyFrom(theirs, self)?.name
  const isClose = theirs !== undefined && local.nowMs - (markOf(theirs, stream)?.wallMs ?? -Infinity) <= BEHIND_MS_MAX
  return isClose && usableSlot(local, stream)?.active ? stream : undefined
}

/**
 * The slot whose confirmation commits wait for. Undefined if the slot or its subscription is gone, so that none will
 * come.
 */
function awaitedSlot(facts: Facts, standby: NodeId): Overview['slots'][number] | undefined {
  const { slots, synchronousNames } = facts.local
  const slot = slots.find(({ name, lost }) => !lost && synchronousNames.includes(name))
  return peerState(facts, standby)?.streams.some(({ name }) => name === slot?.name) === false ? undefined : slot
}

/**
 * The change that `synchronous_standby_names` needs, if any. Outside strict mode, a step that clears it is always
 * pending, and becomes due when the standby has confirmed nothing for `synchronousWaitMs`.
 */
function nextSetting(facts: Facts): Step | undefined {
  const { local, synchronousStandby: standby, isStrict, limits } = facts
  // Any change can release waiting commits, which needs the lease. Under `force-open` without a lease, commits must not
  // begin to wait either, because nothing could release them.
  const leases = (isSynchronous(local) || local.forced) && { assignments: facts.assignments }
  if (!canSynchronize(local) || (leases && !mayRelease(facts))) return undefined
  const set = (names: string): Step => ({ kind: 'set-synchronous', on, names, ...leases })
  if (standby === undefined) return isSynchronous(local) ? set('') : undefined
  const stream = joiningStream(facts)
  const names = stream && namesFor(facts, stream)
  if (names !== undefined && names !== local.synchronousNames) return set(names)
  if (!isSynchronous(local)) return undefined
  const slot = awaitedSlot(facts, standby)
  // Creating a new slot waits for all running transactions, and commits that wait for the lost slot would never end.
  if (isStrict) return slot === undefined ? { kind: 'stop-writes', on } : undefined
  // This database owns nothing, and its standby does not answer. If it took over from that standby, its first commits
  // would hang.
  const isIdle = ownOwnerships(local.copies).length === 0 && typeof facts.peers.get(standby) === 'string'
  if (isIdle || slot === undefined) return set('')
  return { ...set(''), afterMs: limits.synchronousWaitMs, progress: slot.confirmed ?? 0 }
}

/**
 * Whether waiting commits may be acknowledged without the standby: each range that takes writes has a valid lease.
 * Without a lease, the standby may already have taken over, and those commits would be lost.
 */
export const mayRelease = ({ local, assignments }: Pick<Facts, 'local' | 'assignments'>): boolean =>
  ownOwnerships(local.copies).every((ownership) => {
    const leased = overlapping(assignments, ownership).filter(
      (assignment) => assignment.role === 'leader' && assignment.leased,
    )
    return ownership.position.barrier !== undefined || holds(leased, ownership)
  })

/**
 * Whether synchronous mode lets a shard begin to take writes: commits wait for the standby, or neither strict mode nor
 * the record promises that they do.
 */
export function mayOpen(facts: Facts): boolean {
  const { local, synchronousStandby: standby, isStrict, recorded } = facts
  if (standby === undefined) return true
  if (isStrict) return isSynchronous(local) && awaitedSlot(facts, standby) !== undefined
  return isSynchronous(local) || (recorded?.state !== 'unknown' && recorded?.state !== 'in-step')
}

/** Explains to the operator why synchronous mode keeps a shard closed, when {@link mayOpen} is false. */
export function whyClosed({ local, synchronousStandby: standby, isStrict }: Facts): string {
  if (!isStrict) return `it opens when the global tier has recorded that commits do not wait for ${standby}`
  const remedy = canSynchronize(local)
    ? `Bring ${standby} back, and make its region a standby`
    : 'Let the agent set synchronous_standby_names'
  return `in strict mode it takes no writes until commits wait for ${standby}. ${remedy}, or remove strict from the topology`
}
