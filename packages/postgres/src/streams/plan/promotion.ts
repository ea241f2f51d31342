import type { NodeId } from '@meridian/topology'
import { holds, overlapping } from '../../db/key-sets.ts'
import {
  hasInItsPast,
  isDoubted,
  ledIn,
  markOf,
  steadyFrom,
  subscriptionOf,
  usableSlot,
} from '../../stored/state-queries.ts'
import type { Boot, Overview, Ownership, Position, Stream, StreamCopy } from '../../stored/state.ts'
import { copiesOn } from './copy-index.ts'
import { peerState, reachable } from './step.ts'
import type { Facts, Promotion } from './step.ts'

// Recognizes that a database has lost commits in the promotion of a physical standby, so that replication can go on
// without an operator.
//
// Example: the primary of us-east dies at LSN 900, and Patroni promotes a server that has replayed up to 700. The
// standby eu-west has applied up to 850. It lists the transactions from 700 to 850 out of its own WAL
// (`lost/list-received.ts`), and then copies its ranges again. If its WAL cannot give an exact list, it saves the rows
// that differ from the owner's instead (`last-copy.ts`).
//
// A boot is one run of a server, and a promotion ends one. A copy is a database's record of its rows of a key range. A
// stream is a subscription with its slot, and a mark is a numbered heartbeat row in it.
// A steady stream is the permanent one between two databases. An ownership is the time for which one database takes the writes of
// a range; `term` is its id, and its copy is `leading`, while a standby's is `following`.

const lastEndedBoot = ({ boots }: Overview, untilMs: number): Boot | undefined =>
  boots
    .filter(({ endedMs }) => endedMs !== null && endedMs <= untilMs)
    .toSorted((a, b) => (a.endedMs ?? 0) - (b.endedMs ?? 0))
    .at(-1)

/** Whether the database that wrote up to this position has lost it in a promotion, rather than in a restore. */
export function isLostInPromotion(writer: Overview, position: Pick<Position, 'boot' | 'wallMs' | 'lsn'>): boolean {
  if (hasInItsPast(writer, position) !== false) return false
  // If the physical standby lagged behind a restart of the primary, the writer has never heard of the position's boot.
  const boot = writer.boots.find(({ id }) => id === position.boot) ?? lastEndedBoot(writer, position.wallMs)
  return boot?.endedByPromotion === true
}

/**
 * Whether a promotion may have removed commits of this ownership, or of an earlier one from whose rows it began. Only this
 * database and those that answer count.
 */
export function mayLackByPromotion(facts: Facts, { since, base, history }: Ownership): boolean {
  const boots = [facts.local, ...reachable(facts)].flatMap((state) => state.boots)
  const isAffected = (position: Position): boolean => {
    const writer = position.node === facts.self ? facts.local : peerState(facts, position.node)
    // A position that a promotion has lost is later than the last commit that the promoted server knows of.
    if (writer !== undefined && isLostInPromotion(writer, position)) return true
    return boots.some(({ endedByPromotion, endedMs }) => endedByPromotion === true && (endedMs ?? 0) >= position.wallMs)
  }
  return [since, base, ...Object.values(history)].some((position) => position !== undefined && isAffected(position))
}

/**
 * Whether `node` may be in the middle of a promotion while copies follow it. This database then keeps the WAL of what it
 * has applied.
 */
export function mayHaveLostCommits(facts: Facts, node: NodeId): boolean {
  const [stream, source] = [steadyFrom(facts.local, node), peerState(facts, node)]
  if (stream === undefined || copiesOn(facts.local, stream.name).length === 0) return false
  return source === undefined || usableSlot(source, stream.name) === undefined
}

/** Whether a stream can go on after the promotion of this database, if the source still has the WAL that it lacks. */
export function mayRewind(facts: Facts, { name, kind, source }: Stream): boolean {
  const { local } = facts
  const last = lastEndedBoot(local, Infinity)
  if (kind !== 'steady' || last?.endedByPromotion !== true || subscriptionOf(local, name)?.unready !== 0) return false
  // A synchronous standby would count as in step while it still lacks commits that the former primary has confirmed.
  const mark = markOf(local, name)
  return (
    mark !== undefined &&
    mark.synchronous !== facts.self &&
    peerState(facts, source)?.synchronousNames.includes(name) === false
  )
}

/** The promotion that has ended a steady stream. Undefined if there was none, or the source owns nothing any more. */
export function promotionAt(facts: Facts, stream: Stream): Promotion | undefined {
  const { local, assignments } = facts
  const [source, mark] = [peerState(facts, stream.source), markOf(local, stream.name)]
  if (stream.kind !== 'steady' || source === undefined) return undefined
  const boot = source.boots.find(({ id }) => id === mark?.boot)
  if (boot?.endedByPromotion !== true || boot.endedLsn === null || boot.endedMs === null) return undefined
  const owned = source.copies.filter(({ state }) => state === 'leading')
  const [first, last] = [owned[0], owned.at(-1)]
  if (first === undefined || last === undefined) return undefined
  // If the range has another owner by now, that one may have the transactions. If the ownership itself is among the
  // lost commits, the promoted server's rows are not those at `endedLsn` of this stream.
  const isListable = (copy: StreamCopy): boolean => {
    const { term, generation } = copy.position
    const same = ledIn(source, copy).filter(({ position }) => position.term === term)
    const assigned = overlapping(assignments, copy).filter((each) => each.generation === generation)
    return copy.state === 'following' && !isDoubted(local, copy) && holds(same, copy) && holds(assigned, copy)
  }
  const copies = copiesOn(local, stream.name)
  return {
    endedLsn: boot.endedLsn,
    endedMs: boot.endedMs,
    owned: { start: first.start, end: last.end, shard: (copies[0] ?? first).shard },
    copies: source.tables === local.tables && source.columns === local.columns ? copies.filter(isListable) : [],
  }
}
