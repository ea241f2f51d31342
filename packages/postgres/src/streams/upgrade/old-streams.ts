import type { KeyRange, NodeId } from '@meridian/topology'
import { overlapping } from '../../db/key-sets.ts'
import { idOfStream, isStreamName } from '../../stored/names.ts'
import { hasAgent, markOf, usableSlot } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, Overview, Position, Slot, Stream } from '../../stored/state.ts'
import { UNCONVERTED } from '../../stored/upgrade/old-state.ts'
import { copiesOn, ownOwnerships } from '../plan/copy-index.ts'
import { reachable } from '../plan/step.ts'
import type { Facts, LostFrom } from '../plan/step.ts'

// Where the plan treats a stream of 0.4.0 otherwise than a temporary one. Pure.

export const isOldStream = ({ oldPublication }: Stream): boolean => oldPublication !== undefined

export const isOldSlot = (local: Overview, { name }: Slot): boolean =>
  isStreamName(name) && Boolean(markOf(local, name)?.oldTerm)

const oldAgents = ({ peers }: Facts): NodeId[] => [...peers.keys()].filter((node) => peers.get(node) === UNCONVERTED)

/** Whether a stream of 0.4.0 ends in this database, or may yet. */
export function isUpgrading(facts: Facts): boolean {
  const { local, peers } = facts
  if ([...peers.values()].includes(undefined) || oldAgents(facts).length > 0) return true
  return local.streams.some(isOldStream) || local.slots.some((slot) => isOldSlot(local, slot))
}

/** Keeps transfers waiting. Only a steady stream lets a copy follow the next owner. */
export function upgradeObstacle(facts: Facts, keys: KeyRange): string | undefined {
  const old = oldAgents(facts)
  if (old.length > 0) return `transfers wait: upgrade the agent of ${old.join(', ')} too. Rows are still replicated`
  const isPending = (state: DatabaseState): boolean =>
    state.streams.some((stream) => isOldStream(stream) && overlapping(copiesOn(state, stream.name), keys).length > 0)
  return isPending(facts.local) || reachable(facts).some((state) => hasAgent(state) && isPending(state))
    ? 'transfers wait until the shared stream has replaced the one of 0.4.0'
    : undefined
}

/** Why its reader must end it. */
export function whyOldStreamEnds(local: Overview, stream: Stream, source: Overview | undefined): string | undefined {
  if (!isOldStream(stream)) return undefined
  if (markOf(local, stream.name)?.oldTerm?.ended) return 'its term has ended'
  return source?.tables === local.tables && stream.tables !== local.tables ? 'it lacks a table' : undefined
}

/** 0.4.0 let the spare slot pass its standbys. But a stream's own slot has passed no row that the copy lacks. */
export function lostFromOldSlot(local: Overview, { slot, lsn = 0 }: Position): LostFrom | undefined {
  const found = usableSlot(local, slot)
  return found && { slot: found.name, lsn: Math.max(lsn, found.confirmed ?? 0) }
}

/** Whether {@link lostFromOldSlot} may still need it. */
export function isKeptForList(facts: Facts, slot: Slot): boolean {
  const { local, self } = facts
  if (!isOldSlot(local, slot)) return false
  const placeOf = (copy: Copy): Position | undefined =>
    copy.state === 'void' ? undefined : copy.position.node === self ? copy.position : copy.history[self]
  return ownOwnerships(local.copies).some(
    (ownership) =>
      ownership.state === 'retired' ||
      reachable(facts)
        .flatMap(({ copies }) => overlapping(copies, ownership).map(placeOf))
        .some((at) => at?.slot === slot.name && at.generation >= ownership.since.generation),
  )
}

/** Whether it sends keys that its reader is no standby of. Its filter cannot be narrowed. */
export const isDismissed = ({ local, assignments }: Facts, slot: Slot, reader: NodeId): boolean =>
  slot.active &&
  isOldSlot(local, slot) &&
  ownOwnerships(local.copies)
    .filter(({ position }) => position.term === idOfStream(slot.name))
    .flatMap((ownership) => overlapping(assignments, ownership))
    .some(({ role, learners }) => role === 'leader' && !learners.includes(reader))
