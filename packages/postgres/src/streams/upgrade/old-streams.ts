import type { KeyRange, NodeId } from '@meridian/topology'
import { overlapping } from '../../db/key-sets.ts'
import { idOfStream, isReadBy, isStreamName } from '../../stored/names.ts'
import { hasAgent, markOf } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, Overview, Position, Slot, Stream } from '../../stored/state.ts'
import { UNCONVERTED } from '../../stored/upgrade/old-state.ts'
import { copiesOn, ownOwnerships } from '../plan/copy-index.ts'
import { peerState, reachable } from '../plan/step.ts'
import type { Facts } from '../plan/step.ts'

// Pure predicates for the rolling upgrade from release 0.4.0. That release had a stream (a subscription with its slot)
// for each ownership, or `term`: the time for which one database writes a key range. Such old streams run on until the
// `steady` stream, which all ranges between two databases share, has replaced them.
//
// The agent is the process that manages a database, and its peers are the other databases. The main caller is `old-plan.ts`,
// which corrects the agent's plan in each round. `Facts` has the last polled state of this database (`local`) and of its peers.
//
// A mark is a heartbeat row in a stream, and has `oldTerm` only in an old stream. A copy is a database's record of its rows of a
// range, and is `void` if they are given up. A transfer is the planned move of a range. An assignment is the control plane's
// order for a range: with the role `leader` this database owns it, and `learners` are its standbys.

export const isOldStream = ({ oldPublication }: Stream): boolean => oldPublication !== undefined

export const isOldSlot = (local: Overview, { name }: Slot): boolean =>
  isStreamName(name) && Boolean(markOf(local, name)?.oldTerm)

/** The peers whose agent still runs 0.4.0, and so has not converted the database's records. */
const oldAgents = ({ peers }: Facts): NodeId[] => [...peers.keys()].filter((node) => peers.get(node) === UNCONVERTED)

/** Whether this database publishes or subscribes to an old stream, or may yet because a peer is unread or not upgraded. */
export function isUpgrading(facts: Facts): boolean {
  const { local, peers } = facts
  if ([...peers.values()].includes(undefined) || oldAgents(facts).length > 0) return true
  return local.streams.some(isOldStream) || local.slots.some((slot) => isOldSlot(local, slot))
}

/** Why a transfer of these keys must wait for the upgrade. Only a steady stream lets a standby follow the next owner. */
export function upgradeObstacle(facts: Facts, keys: KeyRange): string | undefined {
  const old = oldAgents(facts)
  if (old.length > 0) return `transfers wait: upgrade the agent of ${old.join(', ')} too. Rows are still replicated`
  const isPending = (state: DatabaseState): boolean =>
    state.streams.some((stream) => isOldStream(stream) && overlapping(copiesOn(state, stream.name), keys).length > 0)
  return isPending(facts.local) || reachable(facts).some((state) => hasAgent(state) && isPending(state))
    ? 'transfers wait until the shared stream has replaced the one of 0.4.0'
    : undefined
}

/** Why the subscriber must drop this old stream. Undefined if it need not. */
export function whyOldStreamEnds(facts: Facts, stream: Stream): string | undefined {
  const [{ local }, source] = [facts, peerState(facts, stream.source)]
  // A `fetch` is a one-time copy for a new owner that lacks the rows, and the planner ends it by its own rules. `installed` is
  // false while Meridian's SQL is being installed or removed.
  if (!isOldStream(stream) || stream.kind === 'fetch' || !local.installed) return undefined
  if (markOf(local, stream.name)?.oldTerm?.ended) return 'its term has ended'
  // `tables` is a digest of table names: both databases have the same tables, but the subscription does not. A source counts only
  // when it is `resumed`, which means that its agent has checked, after the server's start, that no restore has set it back.
  const isLacking = source?.standing === 'resumed' && source.tables === local.tables && stream.tables !== local.tables
  return isLacking ? 'it lacks a table' : undefined
}

/**
 * Whether this old slot must stay although nobody reads it. After a failover, the former owner lists the lost transactions by
 * decoding its WAL from where the new owner stopped applying it. A slot without a subscriber, the retention slot, normally
 * keeps that WAL. But 0.4.0 let that slot advance beyond what the standbys had applied, so only the old slot may still have it.
 *
 * Example: eu-west's old stream from this database ended at LSN 700. If eu-west takes over with those rows, the commits after
 * 700 are lost, and are read from that stream's slot.
 */
export function isKeptForList(facts: Facts, slot: Slot): boolean {
  const { local, self } = facts
  if (!isOldSlot(local, slot)) return false
  /**
   * How far a peer's copy has applied this database's writes: LSN 700 in the example, with the name of the old `slot`. A copy
   * has that as its `position` while this database is its latest owner, and in its `history` once it has a later one.
   */
  const placeOf = (copy: Copy): Position | undefined =>
    copy.state === 'void' ? undefined : copy.position.node === self ? copy.position : copy.history[self]
  return ownOwnerships(local.copies).some(
    (ownership) =>
      // The failover may have happened: a `retired` ownership has ended, and its lost transactions are not listed yet.
      ownership.state === 'retired' ||
      reachable(facts)
        .flatMap(({ copies }) => overlapping(copies, ownership).map(placeOf))
        // Or it may yet happen, from a peer whose rows stopped at this slot. The generation rises with each new owner, so a
        // lower one than at the start of this ownership (`since`) marks rows of an earlier ownership, which do not count.
        .some((at) => at?.slot === slot.name && at.generation >= ownership.since.generation),
  )
}

/** Whether this old slot sends keys of which its subscriber is no longer a standby. Its row filter cannot be narrowed. */
export const isDismissed = ({ local, assignments }: Facts, slot: Slot): boolean =>
  slot.active &&
  isOldSlot(local, slot) &&
  ownOwnerships(local.copies)
    // The name of an old slot contains the id of the ownership that it sends.
    .filter(({ position }) => position.term === idOfStream(slot.name))
    .flatMap((ownership) => overlapping(assignments, ownership))
    .some(({ role, learners }) => role === 'leader' && !learners.some((node) => isReadBy(slot.name, node)))
