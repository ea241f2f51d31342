import type { NodeId } from '@meridian/topology'
import { common, overlapping } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { isReadBy, isStreamName, parseCopySlotName } from '../../stored/names.ts'
import { filterFor, hasAgent, markOf, steadyFrom, streamOf, usableSlot } from '../../stored/state-queries.ts'
import type { Copy, Slot, Ownership } from '../../stored/state.ts'
import { copiesOn, liveKeys, ownOwnerships } from './copy-index.ts'
import { MAKING_MS, peerState, reachable } from './step.ts'
import type { Facts, Step } from './step.ts'
import { forgottenWriter } from './writers.ts'

export const UNREAD = 'nobody will read it'
const SPARE = 'spare slot'
/** Each advance writes lines into PostgreSQL's log, so a spare slot with little WAL waits longer. */
const ADVANCE = { bytes: 16 * 2 ** 20, aboveMs: 10_000, belowMs: 60_000 }

/** Drops slots that nobody will read or that hold too much WAL, and moves the spare slot on. */
export function planSlots(facts: Facts): Step[] {
  return [...facts.local.slots.flatMap((slot) => planSlot(facts, slot)), ...planSpare(facts)]
}

const drop = ({ name }: Slot, why: string, overLimit = false): Step => ({
  kind: 'drop-slot',
  on: name,
  name,
  why,
  overLimit,
})

function planSlot(facts: Facts, slot: Slot): Step[] {
  const { slotBytesMax, idleMs } = facts.limits
  const copied = parseCopySlotName(slot.name)
  if (copied === undefined && !isStreamName(slot.name)) return []
  // What an open transaction holds does not count. The reader is not to blame, and all other slots hold that too.
  const unread = slot.confirmed === null ? slot.retainedBytes : facts.local.lsn - slot.confirmed
  if (
    unread > slotBytesMax &&
    !(copied === undefined ? isInSync(facts, slot) : slot.active || isForeign(facts, copied))
  )
    return [drop(slot, `its reader is ${unread} bytes of WAL behind, and the limit is ${slotBytesMax}`, true)]
  if (slot.lost && copied === undefined) return [drop(slot, 'PostgreSQL has removed its WAL', true)]
  if (copied !== undefined)
    return !slot.active && isOrphan(facts, copied) ? [{ ...drop(slot, UNREAD), afterMs: idleMs }] : []
  const reader = [...facts.peers.keys()].find((node) => isReadBy(slot.name, node))
  if (reader === undefined) return [drop(slot, 'its reader is no database of this pool')]
  const theirs = peerState(facts, reader)
  if (isUnneeded(facts, slot, reader)) return [{ ...drop(slot, 'the two databases share no range'), afterMs: idleMs }]
  if (slot.active || theirs === undefined || streamOf(theirs, slot.name) !== undefined) return []
  // A slot is made before its stream. But one that was handed over has had its stream.
  const isDone = theirs.marks.some(({ handover }) => handover?.stream === slot.name)
  return [{ ...drop(slot, UNREAD), ...(!isDone && { afterMs: MAKING_MS }) }]
}

/** Its reader has the last marks. After a burst of WAL, it confirms them a moment later. */
const isInSync = (facts: Facts, { name, active }: Slot): boolean =>
  active &&
  reachable(facts).some(
    (reader) => facts.local.nowMs - (markOf(reader, name)?.wallMs ?? -Infinity) < facts.limits.idleMs,
  )

/** Whether the slot of a first copy belongs to a subscription of a server outside the pool. */
const isForeign = (facts: Facts, { system }: { readonly system: string }): boolean =>
  reachable(facts).filter((peer) => peer.system !== system).length === facts.peers.size

/** Its reader ends such a stream by itself, but only while its agent runs. */
function isUnneeded(facts: Facts, { name }: Slot, reader: NodeId): boolean {
  const [{ local }, theirs] = [facts, peerState(facts, reader)]
  if (local.copies.length === 0) return true
  if (theirs === undefined || filterFor(local, reader)?.keys.length !== 0 || streamOf(theirs, name)?.kind !== 'steady')
    return false
  return (
    copiesOn(theirs, name).length === 0 &&
    common(liveKeys(local.copies), liveKeys(theirs.copies)).length === 0 &&
    !hasAgent(theirs)
  )
}

/** Whether the slot of a first copy is from a standby of the pool that has dropped its subscription. */
function isOrphan(facts: Facts, { system, oid }: { readonly system: string; readonly oid: number }): boolean {
  const peers = reachable(facts)
  const suspects = peers.filter((peer) => peer.system === system)
  const isUsed = suspects.some(({ subscriptions }) => subscriptions.some((each) => each.oid === oid))
  return peers.length === facts.peers.size && suspects.length > 0 && !isUsed
}

/** Any copy may take over at any time. Then everything after its position must be there to be listed. */
function planSpare(facts: Facts): Step[] {
  const { local, limits } = facts
  const { spare } = local
  if (spare === null) return [{ kind: 'create-spare', on: SPARE }]
  if (spare.lost) return [{ ...drop(spare, 'PostgreSQL has removed its WAL', true), on: SPARE }]
  const { confirmed } = spare
  if (confirmed === null) return []
  const lsn = [...facts.peers.keys()]
    .flatMap((node) => neededBy(facts, node, confirmed))
    .concat(fetchable(ownOwnerships(local.copies), facts.assignments))
    .filter((needed) => needed >= confirmed && local.lsn - needed <= limits.slotBytesMax)
    .reduce((a, b) => Math.min(a, b), local.lsn)
  if (lsn <= confirmed) return []
  // Behind a forgotten transaction, each advance reads all WAL since its start, and frees none.
  const isLarge = spare.retainedBytes > ADVANCE.bytes && lsn - confirmed > ADVANCE.bytes / 16 && !forgottenWriter(facts)
  const afterMs = local.lsn - confirmed > limits.slotBytesMax ? 0 : isLarge ? ADVANCE.aboveMs : ADVANCE.belowMs
  return [{ kind: 'advance-spare', on: SPARE, lsn, afterMs }]
}

/** An heir without rows fetches a retired ownership. If that goes on here and is lost again, its list begins where it was retired. */
const fetchable = memo((ownerships: readonly Ownership[], assignments: Facts['assignments']): number[] =>
  ownerships
    .filter((each) => each.state === 'retired' && overlapping(assignments, each).length > 0)
    .flatMap(({ position }) => position.lsn ?? []),
)

/** The LSNs at which a list would begin if this node took over. @param oldest what the spare slot has */
function neededBy(facts: Facts, node: NodeId, oldest: number): readonly number[] {
  const { local, self } = facts
  const [ownerships, theirs] = [ownOwnerships(local.copies), peerState(facts, node)]
  if (ownerships.length === 0) return []
  // A database without a slot here may still have an old copy, from a time when it was a standby.
  if (theirs === undefined) return [oldest]
  const steady = steadyFrom(theirs, self)
  // A crash takes back what a standby has not confirmed.
  const kept = Math.min(markOf(theirs, steady?.name)?.lsn ?? 0, usableSlot(local, steady?.name)?.confirmed ?? Infinity)
  const streamed = steady === undefined ? [] : [Math.max(oldest, kept)]
  return [...streamed, ...placesOf(theirs.copies, ownerships, steady?.name)]
}

/** Of the copies that do not follow the steady stream. */
const placesOf = memo(
  (copies: readonly Copy[], ownerships: readonly Ownership[], steady: string | undefined): number[] => {
    const places = ownerships.flatMap((ownership) =>
      overlapping(copies, ownership).flatMap((copy) => {
        if (copy.state === 'void' || copy.state === 'copying') return []
        if (copy.state === 'following' && copy.stream === steady) return []
        const { node, lsn = 0 } = ownership.since
        return [Math.max(lsn, (copy.position.node === node ? copy.position : copy.history[node])?.lsn ?? 0)]
      }),
    )
    return [...new Set(places)]
  },
)
