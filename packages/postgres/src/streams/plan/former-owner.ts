import type { KeyRange } from '@meridian/topology'
import { clip, keysOf, overlapping, within } from '../../db/key-sets.ts'
import { slotReaching, hasInItsPast, isOwnership, usableSlot } from '../../stored/state-queries.ts'
import type { Copy, Position, Ownership } from '../../stored/state.ts'
import { fallsShort, isKnownToWriter, isOpenEnded, RESTORED } from './last-copy.ts'
import { mayLackByPromotion } from './promotion.ts'
import { allAnswer, ownershipsIn, peerState, reachable, waitForPeers } from './step.ts'
import type { ActionOf, Facts, Planned } from './step.ts'

// Prevents a takeover, the failover of a range to another region, from losing acknowledged transactions without a record. The
// planner of a database's agent (`plan.ts`) calls `planList` for each range that the database has stopped owning. This file only
// plans the step, from `Facts`: the last polled state of this database and of the others.
//
// Example: us-east has committed up to LSN 900 when it is cut off, and its standby eu-west takes over at LSN 700. When us-east
// returns, it decodes its own WAL from 700 on, and stores those transactions in the quarantine (the table `meridian.lost`), from
// which the operator can replay them. If the list cannot be complete, it has a `gap`, and us-east keeps its old rows too.
//
// - A copy is a database's record of its rows of a key range. It is `void` if it is given up, and `fetching` while a new owner
//   without rows copies them from another database.
// - An ownership is the time for which one database takes the writes of a range, and is `retired` once it has ended. A range's
//   generation rises with each new owner. The successor is the new owner's ownership.
// - A position is a point in one owner's writes. In it, `term` identifies the ownership, `boot` the run of the server, and `n`
//   the last heartbeat. It is `doubted` if the rows may differ from the owner's. A position with a `barrier` was taken after all
//   writes had stopped, as in a planned move, so nothing was lost after it. Any other position is open-ended.
//
// Suppose that us-east had itself got the range from ap-southeast. The ownership of us-east then has these positions:
//
//   base      ap-southeast, LSN 5000   the rows with which it began. `history` has such a position for each earlier owner.
//   since     us-east, LSN 100         where its own commits begin
//   position  us-east, LSN 900         where they end
//
// The successor's `history` has "us-east, LSN 700", which the code calls `taken`. If it has nothing of this ownership, the list
// begins at 100. If it also has ap-southeast only up to 4000, the list has a gap: us-east lists only its own commits.

/**
 * - `from`: the LSN at which the list of lost transactions begins, and a slot that can decode from there.
 * - `unchanged`: the position from which the rows can follow the new owner without being copied again, if the list is empty.
 * - `gap`: why the list is incomplete, if it is.
 */
type Loss = Pick<ActionOf<'list-lost'>, 'from' | 'unchanged' | 'gap'>

// The reasons that the quarantine gives for an incomplete list.
const NO_SLOT =
  'the replication slot that had them is gone, or has passed them: it reached the limit of WAL, or one of the databases was promoted or restored'
const DOUBTED =
  'the copy of the new owner may lack earlier transactions: its stream had a hole, it lacked a table, or its database was promoted'
const MERGED = 'the copy of the new owner is older than a merge of these ranges'

/**
 * Plans the list of lost transactions for a range that this database no longer owns: one step for each new owner of a
 * part of it. The list is owed even if this database is not a standby of the range.
 */
export function planList(facts: Facts, copy: Ownership): Planned[] {
  // A successor must be later than this ownership, and the control plane must not have assigned its keys to a still later owner.
  const isNewest = (ownership: Ownership): boolean =>
    ownership.position.generation > copy.position.generation &&
    overlapping(facts.assignments, ownership).every(({ generation }) => generation <= ownership.position.generation)
  // Until an agent has recorded the start of its server, a database cannot say whether it was restored.
  const isRecorded = ({ position }: Ownership): boolean => peerState(facts, position.node)?.standing !== 'unrecorded'
  const successors = [...ownershipsIn(facts, copy).filter(isNewest), ...endedSuccessors(facts, copy)].filter(isRecorded)
  if (successors.length === 0) return [waitForPeers(facts, copy, 'the new owner has not begun')]
  return successors.map((successor) => {
    const part = clip(copy, successor)
    // After a gap, the old rows normally stay until an operator drops the quarantine. But a promotion (a failover to a physical
    // standby) happens without an operator. If one may have caused the gap, the rows that differ from the new owner's are saved
    // in the quarantine instead, so that replication can resume by itself.
    const savesRows = [copy, successor].some((ownership) => mayLackByPromotion(facts, ownership))
    const list = { kind: 'list-lost', on: part, copy: part, successor, savesRows } as const
    const taken = successor.history[facts.self]
    // `taken` is how far the successor had applied this database's writes. Normally this database still has all of those.
    if (taken === undefined || hasInItsPast(facts.local, taken) !== false)
      return { ...list, ...lossOf(facts, part, successor) }
    // The successor has writes of this database that are missing here, so this database was restored from a backup, and has
    // nothing to decode. `isOlder`: it has taken no writes since, so the successor has all its rows. Otherwise the list has a
    // gap.
    const isOlder = copy.position.wallMs <= taken.wallMs && !taken.doubted
    if (!isOlder || !isOpenEnded(taken))
      return { ...list, from: undefined, unchanged: undefined, gap: isOlder ? undefined : RESTORED }
    // The successor has all rows, but took over without a barrier, so what the takeover lost is unknown. Say that in the
    // quarantine, and give the rows up (`keeps: false`). With `was`, they are deleted only once the writes up to `taken` are
    // known to exist elsewhere, or have been saved.
    const voided = { ...keysOf(part), state: 'void', shard: successor.shard, was: taken } as const
    return { kind: 'note-unlisted', on: part, copy: voided, successor, why: RESTORED, keeps: false }
  })
}

/**
 * Returns the later ownerships of the range that have ended too, and whose rows the present owner has yet to fetch. They serve as
 * successors, because waiting for the present owner could deadlock:
 *
 * 1. This database's apply worker waits for the list.
 * 2. A synchronous commit in the database that has the rows waits for that worker.
 * 3. PostgreSQL creates the slot for the fetch there only after that commit, so the present owner never begins.
 */
function endedSuccessors(facts: Facts, copy: Ownership): Ownership[] {
  if (!allAnswer(facts)) return []
  const copiesOf = (keys: KeyRange): Copy[] => reachable(facts).flatMap(({ copies }) => within(copies, keys))
  // Some database still needs the rows, and all rows that exist are from that ended ownership.
  const isOnlySource = (ended: Ownership): boolean => {
    const others = copiesOf(ended)
    return (
      others.some(({ state }) => state === 'void' || state === 'fetching') &&
      others.every((other) => other.state === 'void' || other.position.term === ended.position.term)
    )
  }
  return copiesOf(copy)
    .filter(isOwnership)
    .filter(({ state, position }) => state === 'retired' && position.generation > copy.position.generation)
    .filter(isOnlySource)
}

/** Whether a position is in the owner's WAL at or after the start of this ownership. */
const isInOwnership = (at: Position, { since }: Ownership): boolean =>
  at.node === since.node && at.generation >= since.generation && at.n >= since.n

/**
 * Finds the LSN at which the lost transactions begin, and a slot that can decode from there. That is where the
 * successor stopped applying this ownership's writes, or the start of the ownership if it applied none.
 */
function lossOf(facts: Facts, ownership: Ownership, successor: Ownership): Loss {
  const after = (at: Position, unchanged: Position | undefined, gap: string | undefined): Loss => {
    const slot = slotReaching(facts.local, at)
    // A position of release 0.4.0 names its subscription's slot, which has confirmed no row that the successor lacks.
    const own = usableSlot(facts.local, at.slot)
    // `restarts` are restarts of the successor's apply worker. Commits before `lsn` that they have skipped are lost too.
    const from =
      slot && at.lsn !== undefined
        ? { slot: slot.name, lsn: at.lsn, ...(at.restarts && { restarts: at.restarts }) }
        : own && { slot: own.name, lsn: Math.max(at.lsn ?? 0, own.confirmed ?? 0) }
    return from === undefined ? { from, unchanged: undefined, gap: NO_SLOT } : { from, unchanged, gap }
  }
  const taken = successor.history[facts.self]
  const doubt = taken?.doubted ? DOUBTED : undefined
  if (taken !== undefined && isInOwnership(taken, ownership)) {
    // Nothing was lost if the successor has reached the barrier at which this ownership ended.
    if (taken.barrier !== ownership.position.barrier) return after(taken, taken, doubt)
    return { from: undefined, unchanged: ownership.position, gap: doubt }
  }
  // From here on, the successor has none of this ownership's writes, and may lack earlier ones too. If the ownership has replaced
  // several (`isMerged`), some of its keys have commits before `since`, which the list would miss.
  if (ownership.isMerged) return after(ownership.since, undefined, MERGED)
  const lacked = Object.values(ownership.history).find(
    (had) => had !== undefined && lacks(facts, successor, had, had.node === ownership.base?.node),
  )
  const gap = lacked && `the new owner also lacks transactions that this database had received from ${lacked.node}`
  return after(ownership.since, ownership.base, doubt ?? gap)
}

/**
 * Whether the successor may lack writes that this database had received from an earlier owner, up to `had`. Such writes
 * precede this database's ownership, so its list cannot include them.
 *
 * @param isBase whether this database's ownership began at `had`
 */
function lacks(facts: Facts, successor: Ownership, had: Position, isBase: boolean): boolean {
  // The earlier owner is the successor itself, so it has these writes unless it was restored from a backup. `isKnownToWriter`
  // says whether the database that wrote up to a position still has it, and is undefined if that database cannot tell.
  if (isInOwnership(had, successor)) return isKnownToWriter(facts, had) === false
  const has = successor.history[had.node]
  if (has === undefined || has.doubted || fallsShort(has, had)) return true
  // The successor's position is from a later ownership of the same database, as when the range went from A to here, and later to
  // A again. A may then have begun with a copy that lacked its own earlier writes, so the higher position proves nothing. A
  // barrier in `had` is no proof either, because an owner also sends one after it has lost a takeover. It is trusted only if
  // `had` precedes the base: the base is tested too, and a successor that has the base has all that came before it.
  if (has.generation > had.generation && has.term !== had.term && (isBase || isOpenEnded(had))) return true
  // A restored database repeats heartbeat numbers and LSNs, so a higher position from another run of its server proves
  // nothing.
  return has.boot !== had.boot && isKnownToWriter(facts, had) !== true
}
