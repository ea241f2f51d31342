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

// Pure functions that recognize what a promotion has lost, so that replication can go on without an operator. A promotion is a
// failover inside one region: a physical standby replaces its primary, and may lack that primary's last commits. The callers are
// the other files of the planner, which decides what the agent of one database does next. Its input, `Facts`, has the last polled
// state of this database (`local`) and of the other regions' databases (peers).
//
// Example: the primary of us-east dies at LSN 900, and Patroni promotes a server that has replayed up to 700. Two things follow.
//
// - eu-west, which subscribes to us-east, has applied up to 850, and so has commits that us-east has lost (`promotionAt`). It
//   lists those from 700 to 850 for the operator, out of its own WAL, and then copies its ranges again. If its WAL cannot give an
//   exact list, it saves the rows that differ from the owner's instead.
// - us-east also subscribes to eu-west. Its slot there has confirmed changes that the promoted server lacks, so the slot must be
//   replaced by one that reaches further back (`mayRewind`).
//
// The terms:
//
// - A boot is one run of a PostgreSQL server. Each database records its boots, with when and how each has ended.
// - A stream is a subscription with its slot, and the `steady` stream is the permanent one between two databases. A mark is a
//   numbered heartbeat row that the source sends through it, and names the source's boot.
// - A copy is a database's record of its rows of a range of tenants. It is `following` while a stream keeps it current.
// - An ownership is the unbroken time for which one database takes the writes of a range. `term` is its id, and the owner's copy
//   is `leading`. The range's generation rises with each new owner.
// - A position is a point in an owner's writes: its node, boot, time (`wallMs`) and LSN.

/** The last boot of a database that had ended by the time `untilMs`. `endedMs` is null for the running boot. */
const lastEndedBoot = ({ boots }: Overview, untilMs: number): Boot | undefined =>
  boots
    .filter(({ endedMs }) => endedMs !== null && endedMs <= untilMs)
    .toSorted((a, b) => (a.endedMs ?? 0) - (b.endedMs ?? 0))
    .at(-1)

/**
 * Whether `writer`, the database that once wrote up to this position, no longer has those commits, and the cause is a promotion
 * rather than a restore from a backup.
 */
export function isLostInPromotion(writer: Overview, position: Pick<Position, 'boot' | 'wallMs' | 'lsn'>): boolean {
  if (hasInItsPast(writer, position) !== false) return false
  // If the physical standby had not yet replayed a restart of its primary, the promoted server has no record of the position's
  // boot. The last boot that it knows before that time is then the one that the promotion ended.
  const boot = writer.boots.find(({ id }) => id === position.boot) ?? lastEndedBoot(writer, position.wallMs)
  return boot?.endedByPromotion === true
}

/**
 * Whether a promotion may have removed commits that the rows of this ownership should have. A former owner asks this when it
 * lists the transactions that it has lost. If a promotion may explain a gap in that list, it saves the differing rows and goes
 * on, instead of waiting for an operator.
 *
 * Example: eu-west took a range over from us-east. `since` is the position in eu-west's writes at which it began, and `base`
 * the one in us-east's writes from which it continued. `history` has such a position for each former owner. Any promotion after
 * one of these positions counts, in this database or in a peer that answers.
 */
export function mayLackByPromotion(facts: Facts, { since, base, history }: Ownership): boolean {
  const boots = [facts.local, ...reachable(facts)].flatMap((state) => state.boots)
  const isAffected = (position: Position): boolean => {
    const writer = position.node === facts.self ? facts.local : peerState(facts, position.node)
    // The comparison of times below would miss a position that was itself lost, because a boot's `endedMs` is only the time of
    // the last heartbeat that the promoted server has.
    if (writer !== undefined && isLostInPromotion(writer, position)) return true
    return boots.some(({ endedByPromotion, endedMs }) => endedByPromotion === true && (endedMs ?? 0) >= position.wallMs)
  }
  return [since, base, ...Object.values(history)].some((position) => position !== undefined && isAffected(position))
}

/**
 * Whether this database replicates ranges from `node`, and `node` may be in the middle of a promotion: it does not answer, or has
 * lost the stream's slot. This database then keeps the WAL of what it has applied, from which it would list the lost commits.
 */
export function mayHaveLostCommits(facts: Facts, node: NodeId): boolean {
  const [stream, source] = [steadyFrom(facts.local, node), peerState(facts, node)]
  if (stream === undefined || copiesOn(facts.local, stream.name).length === 0) return false
  return source === undefined || usableSlot(source, stream.name) === undefined
}

/**
 * Whether a stream may continue with a replaced slot after this database was promoted, instead of copying all rows again. It must
 * be a steady stream whose tables have all finished their initial copy. The step itself checks that the source still has the WAL.
 */
export function mayRewind(facts: Facts, { name, kind, source }: Stream): boolean {
  const { local } = facts
  const last = lastEndedBoot(local, Infinity)
  // `unready` counts the tables whose initial copy has not finished.
  if (kind !== 'steady' || last?.endedByPromotion !== true || subscriptionOf(local, name)?.unready !== 0) return false
  // Not if the source's commits wait for this stream, according to its last mark or its `synchronous_standby_names`. This
  // database would then count as having every acknowledged commit, while it still lacks some that its former primary has
  // confirmed.
  const mark = markOf(local, name)
  return (
    mark !== undefined &&
    mark.synchronous !== facts.self &&
    peerState(facts, source)?.synchronousNames.includes(name) === false
  )
}

/**
 * Describes the promotion at the source of a steady stream, if one has ended the boot that sent the stream's last mark. Undefined
 * if there was none, or the source owns nothing any more. The result's `copies` are those whose lost commits can be listed
 * exactly. `endedLsn` is the last LSN of the former primary that the promoted server has.
 */
export function promotionAt(facts: Facts, stream: Stream): Promotion | undefined {
  const { local, assignments } = facts
  const [source, mark] = [peerState(facts, stream.source), markOf(local, stream.name)]
  if (stream.kind !== 'steady' || source === undefined) return undefined
  const boot = source.boots.find(({ id }) => id === mark?.boot)
  if (boot?.endedByPromotion !== true || boot.endedLsn === null || boot.endedMs === null) return undefined
  const owned = source.copies.filter(({ state }) => state === 'leading')
  const [first, last] = [owned[0], owned.at(-1)]
  if (first === undefined || last === undefined) return undefined
  // The copy must be complete, with no reason to think that its rows differ (`isDoubted`), and two more things must hold.
  // - The control plane still assigns the range in the same generation. Otherwise a new owner may have the transactions.
  // - The promoted server still has the same ownership. If the start of that ownership is itself among the lost commits, the
  //   server's rows are not those that this stream had brought at `endedLsn`.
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
    // One range that spans all keys of the source, and the shard under which the loss is reported.
    owned: { start: first.start, end: last.end, shard: (copies[0] ?? first).shard },
    // `tables` and `columns` are digests of the schema. No exact list is possible if the two databases differ in them.
    copies: source.tables === local.tables && source.columns === local.columns ? copies.filter(isListable) : [],
  }
}
