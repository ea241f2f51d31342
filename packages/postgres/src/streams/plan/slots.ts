import type { NodeId } from '@meridian/topology'
import { common, overlapping } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { isReadBy, isStreamName, parseCopySlotName } from '../../stored/names.ts'
import {
  filterFor,
  firstMissingLsn,
  hasAgent,
  markOf,
  steadyFrom,
  streamOf,
  usableSlot,
} from '../../stored/state-queries.ts'
import type { Copy, Slot, Ownership } from '../../stored/state.ts'
import { copiesOn, liveKeys, ownOwnerships } from './copy-index.ts'
import { mayHaveLostCommits } from './promotion.ts'
import { STREAM_CREATION_GRACE_MS, peerState, reachable } from './step.ts'
import type { Facts, Step } from './step.ts'
import { forgottenWriter } from './writers.ts'

// Plans the replication slots of this database. The planner of its agent (`plan.ts`) calls `planSlots` in every round, with
// `Facts`: the last polled state of this database and of the others. That prevents two failures: an abandoned slot that fills the
// disk, and the removal of WAL that is needed to list the transactions that a takeover (a failover to another region) has lost.
//
// Example: eu-west takes over one range at LSN 700 of us-east, and goes on replicating other ranges from us-east. Its
// subscription skips the later rows of that range, but confirms them, so its slot moves to 900. The retention slot, which
// no subscription reads, stays at 700, and us-east can still decode the lost transactions from it.
//
// The pool is the set of databases that share the sharded tables. A stream is a subscription between two of them, with its slot,
// and its reader is the subscriber. The `steady` stream is the permanent one, and a mark is a heartbeat row in a stream. A copy
// is a database's record of its rows of a key range. The owner's copy is an ownership, which is `retired` once it has ended. A
// step's `afterMs` delays it until it has been in every plan for that long.

/** The logged reason for dropping a slot that no subscription uses. */
const UNREAD = 'nobody will read it'
/** All steps on the retention slot lock this name, so they never overlap. */
const RETENTION_SLOT = 'retention slot'
/**
 * How long the retention slot waits before it advances, if it retains more or less WAL than `bytes`. Each advance writes to
 * PostgreSQL's log, so it should be rare.
 */
const ADVANCE = { bytes: 16 * 2 ** 20, aboveMs: 10_000, belowMs: 60_000 }

/** Drops slots that no subscription will read or that retain too much WAL, and creates or advances the retention slot. */
export function planSlots(facts: Facts): Step[] {
  return [...facts.local.slots.flatMap((slot) => planSlot(facts, slot)), ...planRetentionSlot(facts)]
}

/**
 * `on` is the name that the step locks. `overLimit` says that a subscriber loses WAL that it needed, which is logged as a
 * warning.
 */
const drop = ({ name }: Slot, why: string, overLimit = false): Step => ({
  kind: 'drop-slot',
  on: name,
  name,
  why,
  overLimit,
})

/**
 * Decides whether to drop one slot of a stream, or of PostgreSQL's table synchronization. Slots of other software are
 * left alone.
 */
function planSlot(facts: Facts, slot: Slot): Step[] {
  const { slotBytesMax, idleMs } = facts.limits
  // `copied` is set for a table synchronization slot: the subscription's oid and the system identifier in the slot's name.
  const copied = parseCopySlotName(slot.name)
  if (copied === undefined && !isStreamName(slot.name)) return []
  // The limit protects the disk from a subscriber that lags, so only unconfirmed WAL counts. Dropping the slot would not free
  // the WAL that an open transaction retains. Three kinds of slots may exceed the limit:
  // - A stream's slot whose reader gets the heartbeats in time, because it is about to confirm that WAL.
  // - A table synchronization slot that is in use, because it cannot advance before its table is copied.
  // - A table synchronization slot of a server outside the pool, because it is not Meridian's.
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
  // Keep a slot that is in use, whose reader does not answer, or whose reader has a record of the stream.
  if (slot.active || theirs === undefined || streamOf(theirs, slot.name) !== undefined) return []
  if (isKeptForList(facts, slot)) return []
  // A subscriber creates the slot before it records the stream, so it gets time for that. The slot of a finished initial copy
  // needs no such delay. A mark's `handover` names such a stream, once the steady stream has taken its ranges over.
  const isDone = theirs.marks.some(({ handover }) => handover?.stream === slot.name)
  return [{ ...drop(slot, UNREAD), ...(!isDone && { afterMs: STREAM_CREATION_GRACE_MS }) }]
}

/**
 * Whether this database may have to list lost transactions from this slot, because a peer's rows end at it. Only positions that
 * release 0.4.0 has stored name a slot: it let the retention slot advance beyond what the standbys had applied.
 */
const isKeptForList = (facts: Facts, { name }: Slot): boolean =>
  ownOwnerships(facts.local.copies).some((ownership) =>
    reachable(facts)
      .flatMap(({ copies }) => overlapping(copies, ownership))
      .flatMap((copy) => (copy.state === 'void' ? [] : [copy.position, copy.history[facts.self]]))
      .some((at) => at?.slot === name && at.generation >= ownership.since.generation),
  )

/**
 * Whether the slot's subscriber has received a recent heartbeat. After a burst of WAL, such a slot seems far behind
 * only until the next confirmation.
 */
const isInSync = (facts: Facts, { name, active }: Slot): boolean =>
  active &&
  reachable(facts).some(
    (reader) => facts.local.nowMs - (markOf(reader, name)?.wallMs ?? -Infinity) < facts.limits.idleMs,
  )

/**
 * Whether a table synchronization slot is known to belong to a server outside the pool, by the system identifier in its
 * name.
 */
const isForeign = (facts: Facts, { system }: { readonly system: string }): boolean =>
  reachable(facts).filter((peer) => peer.system !== system).length === facts.peers.size

/**
 * Whether a slot serves no range, and must be dropped from this side. A subscriber drops such a stream itself, but only
 * while its agent runs.
 */
function isUnneeded(facts: Facts, { name }: Slot, reader: NodeId): boolean {
  const [{ local }, theirs] = [facts, peerState(facts, reader)]
  if (local.copies.length === 0) return true
  // Only a steady stream whose publication's row filter has no keys can be unneeded.
  if (theirs === undefined || filterFor(local, reader)?.keys.length !== 0 || streamOf(theirs, name)?.kind !== 'steady')
    return false
  // The stream feeds no copy, the databases share no keys that either could replicate again, and the reader's agent is gone.
  return (
    copiesOn(theirs, name).length === 0 &&
    common(liveKeys(local.copies), liveKeys(theirs.copies)).length === 0 &&
    !hasAgent(theirs)
  )
}

/** Whether a table synchronization slot was left behind by a database of the pool that has dropped its subscription. */
function isOrphan(facts: Facts, { system, oid }: { readonly system: string; readonly oid: number }): boolean {
  const peers = reachable(facts)
  const suspects = peers.filter((peer) => peer.system === system)
  const isUsed = suspects.some(({ subscriptions }) => subscriptions.some((each) => each.oid === oid))
  return peers.length === facts.peers.size && suspects.length > 0 && !isUsed
}

/**
 * Advances the retention slot to the oldest position from which another database could take over. Positions that the slot
 * has passed, or that are more than `slotBytesMax` behind, are ignored.
 */
function planRetentionSlot(facts: Facts): Step[] {
  const { local, limits } = facts
  const { retentionSlot } = local
  if (retentionSlot === null) return [{ kind: 'create-retention-slot', on: RETENTION_SLOT }]
  if (retentionSlot.lost)
    return [{ ...drop(retentionSlot, 'PostgreSQL has removed its WAL', true), on: RETENTION_SLOT }]
  const { confirmed } = retentionSlot
  if (confirmed === null) return []
  const lsn = [...facts.peers.keys()]
    .flatMap((node) => neededBy(facts, node, confirmed))
    .concat(fetchableLsns(ownOwnerships(local.copies), facts.assignments))
    .filter((needed) => needed >= confirmed && local.lsn - needed <= limits.slotBytesMax)
    .reduce((a, b) => Math.min(a, b), local.lsn)
  if (lsn <= confirmed) return []
  // The shorter delay is for an advance that frees a good amount of WAL. While a long transaction is open (`forgottenWriter`),
  // each advance reads all WAL since its start, and frees none.
  const isLarge =
    retentionSlot.retainedBytes > ADVANCE.bytes && lsn - confirmed > ADVANCE.bytes / 16 && !forgottenWriter(facts)
  const afterMs = local.lsn - confirmed > limits.slotBytesMax ? 0 : isLarge ? ADVANCE.aboveMs : ADVANCE.belowMs
  return [{ kind: 'advance-retention-slot', on: RETENTION_SLOT, lsn, afterMs }]
}

/**
 * The LSNs at which this database's ownerships have ended, for the ranges of which it is still assigned a copy. The WAL from
 * there on may be needed although no other database has a copy at that LSN yet. Example: the ownership here ends at LSN 700, and
 * the new owner has no rows, so it copies (fetches) them from here as of 700. If the range then returns here and is taken over
 * again, the list of lost transactions begins at 700.
 */
const fetchableLsns = memo((ownerships: readonly Ownership[], assignments: Facts['assignments']): number[] =>
  ownerships
    .filter((each) => each.state === 'retired' && overlapping(assignments, each).length > 0)
    .flatMap(({ position }) => position.lsn ?? []),
)

/**
 * The LSNs from which this database must keep its WAL because of `node`. If `node` took over this database's ranges, the lost
 * transactions would begin there. If `node` may be in a promotion (a failover to its physical standby), all WAL is kept, because
 * it has the commits that this database has applied and `node` may have lost.
 *
 * @param oldest the confirmed LSN of the retention slot
 */
function neededBy(facts: Facts, node: NodeId, oldest: number): readonly number[] {
  const { local, self } = facts
  const [ownerships, theirs] = [ownOwnerships(local.copies), peerState(facts, node)]
  if (mayHaveLostCommits(facts, node)) return [oldest]
  if (ownerships.length === 0) return []
  // A database that does not answer may have a copy of any age, even without a slot here, from a time when it was a standby.
  if (theirs === undefined) return [oldest]
  const steady = steadyFrom(theirs, self)
  // A standby that crashes may lose what it has applied but not confirmed.
  const durableLsn = Math.min(
    markOf(theirs, steady?.name)?.lsn ?? 0,
    usableSlot(local, steady?.name)?.confirmed ?? Infinity,
  )
  // `oldest` is the floor, because the caller ignores an LSN that the slot has passed, and would then advance the slot further.
  const streamed = steady === undefined ? [] : [Math.max(oldest, durableLsn)]
  return [...streamed, ...stoppedLsnsOf(theirs.copies, ownerships, steady?.name)]
}

/**
 * Another database may have a complete copy that its subscription `steady` does not update. If that copy took over, the list of
 * lost transactions would begin where the copy has stopped. Returns these LSNs.
 */
const stoppedLsnsOf = memo(
  (copies: readonly Copy[], ownerships: readonly Ownership[], steady: string | undefined): number[] => {
    const lsns = ownerships.flatMap((ownership) =>
      overlapping(copies, ownership).flatMap((copy) => {
        // Rows that are given up (`void`), or whose initial copy is running, cannot take over.
        if (copy.state === 'void' || copy.state === 'copying') return []
        if (copy.state === 'following' && copy.stream === steady) return []
        // Find how much of this database's WAL the copy has: its `position` says so if this database was its last source, and
        // otherwise its `history` of former owners. WAL from before the ownership began (`since`) is never needed, because it
        // has none of the ownership's commits. So an ownership since 500 gives 700 for a copy at 700, and 500 for one at 300.
        const { node, lsn = 0 } = ownership.since
        const reached = copy.position.node === node ? copy.position : copy.history[node]
        return [Math.max(lsn, firstMissingLsn(reached ?? {}))]
      }),
    )
    return [...new Set(lsns)]
  },
)
