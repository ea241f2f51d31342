import { EVERY_KEY } from '@meridian/topology'
import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { clip, holds, overlapping, within } from '../../db/key-sets.ts'
import {
  firstMissingLsn,
  isBefore,
  isOwnership,
  isSamePosition,
  positionOf,
  hasInItsPast,
} from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, Position, Ownership, Successor, VoidCopy } from '../../stored/state.ts'
import { isLostInPromotion } from './promotion.ts'
import { heldAssignments } from './restored.ts'
import { peerState, ownershipsIn, reachable } from './step.ts'
import type { Facts, Planned, Step } from './step.ts'

// Prevents an agent from deleting the last copy of acknowledged rows.
//
// Example: us-east owns a range, and its standby eu-west has applied its writes up to 12:00. Then us-east is restored
// from a backup of 11:00. To replicate again, eu-west must delete its rows and copy them anew, but only eu-west still
// has that last hour. So eu-west keeps the rows, and reports them in the quarantine: the table `meridian.lost`, which
// the operator reads and then drops.
//
// A copy is a database's rows of a key range. One that has been given up is `void`, and its field `was` is the position
// that it had reached in the WAL of the database that wrote the rows, their writer. An ownership is the time for which
// one database takes the writes of a range; its `history` says how much of each earlier owner's writes it began with.
//
// A void copy has one of three fates:
// - It is deleted, if the owner began with its writes, or their writer still has them or has listed them as lost.
// - Its rows that differ from the owner's are saved first (`save-rows`), if neither can be confirmed, or if the promotion
//   of a physical standby has lost its writes. No operator takes part in a promotion, so none is waited for.
// - It is kept whole (`note-unlisted`), if a restore has removed its writes elsewhere.

/** The reason that a quarantine entry gives when a restore has made lost transactions impossible to list. */
export const RESTORED = 'the database that made them was restored to an earlier state, or lost commits in a promotion'

/**
 * Whether the owner may have committed more after this position. Only a barrier, at which it had stopped all writes,
 * rules that out.
 */
export const isOpenEnded = ({ barrier }: Position): boolean => barrier === undefined

/**
 * Whether the database that wrote up to this position still has the position in its past.
 *
 * @returns false if that database was restored to an earlier state, and undefined if it cannot be read or cannot say
 *   yet
 */
export function isKnownToWriter(facts: Facts, position: Position | Successor): boolean | undefined {
  const writer = writerOf(facts, position)
  return writer && hasInItsPast(writer, position)
}

const writerOf = (facts: Facts, { node }: Position | Successor): DatabaseState | undefined =>
  node === facts.self ? facts.local : peerState(facts, node)

/** As {@link isKnownToWriter}, but a position that a promotion has lost counts as known. So false means a restore. */
function isKnownOrPromoted(facts: Facts, position: Position | Successor): boolean | undefined {
  const writer = writerOf(facts, position)
  return writer && (isLostInPromotion(writer, position) || hasInItsPast(writer, position))
}

/** Whether the database `node` has given up its rows of these keys, relying on an owner that was restored since. */
function hasLeftToRestored(facts: Facts, node: NodeId, keys: KeyRange, knows: typeof isKnownToWriter): boolean {
  return overlapping(peerState(facts, node)?.copies ?? [], keys).some((copy) => {
    if (copy.state === 'void') return copy.isKept ?? (copy.was && knows(facts, copy.was) === false)
    return copy.state === 'copying' && knows(facts, copy.position) === false
  })
}

/**
 * Whether the writes up to a position are still in another database's tables or quarantine. Their writer vouches for that,
 * unless it was restored, or it has deleted them and the owner that it relied on was restored.
 *
 * @param knows decides whether a database still has a position that it has written
 * @returns undefined if a database that must confirm this cannot be read now
 */
export function isHeldElsewhere(
  facts: Facts,
  position: Position,
  keys: KeyRange,
  knows = isKnownToWriter,
): boolean | undefined {
  if (hasLeftToRestored(facts, position.node, keys, knows)) return false
  const isKnown = knows(facts, position)
  if (isKnown !== true) return isKnown
  const states = [facts.local, ...reachable(facts)]
  const isOriginal = (copy: Copy): boolean => isOwnership(copy) && copy.position.term === position.term
  if (states.some(({ copies }) => holds(overlapping(copies, keys).filter(isOriginal), keys))) return true
  // The rows may have passed through several owners, so the deletions of all databases count.
  const answers = states
    .flatMap(({ successors }) => successors)
    .filter(({ node, deletedMs }) => deletedMs >= position.wallMs && (node === facts.self || facts.peers.has(node)))
    .map((successor) => knows(facts, successor))
  if (answers.includes(false)) return false
  return answers.includes(undefined) ? undefined : true
}

/**
 * Whether a copy at position `a` lacks commits that a copy at `b` has. After a hole, where a subscription has skipped
 * transactions, a copy has commits beyond its last heartbeat. So the LSNs are compared too.
 */
export const fallsShort = (a: Position, b: Position): boolean =>
  isBefore(a, b) ||
  (a.term === b.term && !isSamePosition(a, b) && a.lsn !== undefined && firstMissingLsn(a) < (b.lsn ?? 0))

/** Whether a copy's history proves that it has every write of an earlier owner up to `position`. */
export function includes({ history }: Pick<Ownership, 'history'>, position: Position): boolean {
  const taken = history[position.node]
  if (taken === undefined || taken.doubted) return false
  return !fallsShort(taken, position) || isSamePosition(taken, { ...position, doubted: false })
}

/**
 * The steps that must run before the rows of a void copy are deleted. An empty result allows the deletion.
 *
 * @param ownership the present owner's record of these keys, if there is one. Only the part of `whole` inside it is
 *   planned.
 */
export function planLastCopy(facts: Facts, whole: VoidCopy, ownership: Ownership | undefined): Planned[] {
  const copy = ownership === undefined ? whole : { ...clip(whole, ownership), shard: ownership.shard }
  const { was } = copy
  if (was === undefined) return []
  const isKnown = isKnownToWriter(facts, was)
  // A restored database repeats heartbeat numbers and LSNs. So positions are comparable only if their writer was not
  // restored, or if both are from one boot (one run of its server).
  const isIncluded =
    ownership !== undefined && includes(ownership, was) && (isKnown || ownership.history[was.node]?.boot === was.boot)
  const isHeld = isIncluded || isHeldElsewhere(facts, was, copy)
  const isUnheld = isHeld === false
  if (isUnheld && isHeldElsewhere(facts, was, copy, isKnownOrPromoted) === false)
    return [keepWhole(facts, copy, ownership)]
  // Rows that are known to differ must be compared with an owner's first, whatever the positions say.
  if (isUnheld || was.differs === true) {
    if (ownership !== undefined) return [saveBeside(facts, copy, ownership, undefined)]
    // A new owner saves its differing rows when it fetches the range. Any other database waits for an owner to compare
    // with, and keeps its rows if none appears, as after the deletion of the keyspace.
    if (overlapping(facts.assignments, copy).length > 0) return []
    return [{ ...keepWhole(facts, copy, undefined), afterMs: facts.limits.deleteAfterMs }]
  }
  if (ownership === undefined) return []
  // The writer owns the range again, but began with a copy that lacks its own earlier writes. Its list of lost
  // transactions does not have them either, because it was made for an owner that had them.
  const skipsOwnOwnership =
    was.node === ownership.position.node &&
    was.generation < ownership.since.generation &&
    (ownership.history[was.node]?.generation ?? 0) < was.generation
  // The copy has commits after its last heartbeat, and their boot is unknown. They may be from before a restore of the
  // owner.
  const { node, boot, lsn = Infinity } = ownership.position
  const mayBeAhead = was.doubted === true && was.node === node && was.boot !== boot && (was.lsn ?? 0) > lsn
  if (skipsOwnOwnership || mayBeAhead || (was.node === facts.self && !isIncluded))
    return [saveBeside(facts, copy, ownership, undefined)]
  if (isHeld === undefined) {
    const isBeingRead = isKnown
      ? [...facts.peers.values()].includes(undefined)
      : typeof facts.peers.get(was.node) !== 'string' && facts.peers.has(was.node)
    if (isBeingRead) return [{ kind: 'wait', on: copy }]
    return [saveBeside(facts, copy, ownership, was)]
  }
  // In release 0.6.0, the step below set `was` to `since`, so its entry exists already. After a merge, the generations
  // alone do not show that.
  if (isSamePosition(was, ownership.since)) return []
  // This database once owned the range and lost it in a takeover, but was restored to a time before that. It cannot
  // list the transactions that the takeover lost, so the quarantine must say that they are unknown.
  const taken = ownership.history[facts.self]
  if (taken && taken.generation > was.generation && isOpenEnded(taken) && hasInItsPast(facts.local, taken) === false)
    return [{ kind: 'note-unlisted', on: copy, copy, successor: ownership, why: RESTORED, keeps: false }]
  return []
}

/** The retired ownerships of other databases that have the writes of a void copy. A range has these between two owners, and after its keyspace is deleted. */
export function retiredHolders(facts: Facts, copy: VoidCopy): Ownership[] {
  const { was } = copy
  return reachable(facts)
    .flatMap(({ copies }) => overlapping(copies, copy).filter(isOwnership))
    .filter(
      (each) =>
        each.state === 'retired' && was !== undefined && (each.position.node === was.node || includes(each, was)),
    )
}

/** The position of a running ownership at its owner's last heartbeat. */
const presentPosition = (facts: Facts, ownership: Ownership): Position =>
  positionOf(peerState(facts, ownership.position.node) ?? facts.local, ownership)

/** The step that keeps a void copy in its tables, and reports it in the quarantine. */
function keepWhole(facts: Facts, copy: VoidCopy, ownership: Ownership | undefined): Step {
  const peerAt = ownership && presentPosition(facts, ownership)
  return { kind: 'note-unlisted', on: copy, copy, successor: ownership, why: RESTORED, keeps: true, peerAt }
}

/**
 * The step that compares a void copy with the owner's rows, and saves those that differ in the quarantine.
 *
 * @param at if set, the saved rows are needed only until another database vouches for the writes up to this position
 */
function saveBeside(facts: Facts, copy: VoidCopy, ownership: Ownership, at: Position | undefined): Step {
  const peer = ownership.position.node
  const peerAt = presentPosition(facts, ownership)
  return { kind: 'save-rows', on: copy, copy, ownership, peer, peerAt, at }
}

/**
 * Decides about rows that were saved in the quarantine while their writer did not answer. If the writer vouches for
 * them, they are dropped, because its list of lost transactions is exact. After a restore, they stay for the operator.
 */
export function planSaved(facts: Facts): Step[] {
  return facts.local.saved.flatMap(({ shard, at }): Step[] => {
    const isKnown = isHeldElsewhere(facts, JSON.parse(at) as Position, EVERY_KEY)
    return isKnown === undefined ? [] : [{ kind: 'settle-saved', on: `saved rows of ${shard}`, shard, at, isKnown }]
  })
}

/**
 * Why this database's quarantine of a shard is not final yet, as a phrase for the operator. Reports show it, so that an
 * empty quarantine is not taken for "nothing was lost".
 *
 * @param keys the range of the shard, if this database still knows it
 * @returns undefined if neither saved rows nor a restore remain to be decided
 */
export function debtOf(facts: Facts, shard: ShardId, keys: KeyRange | undefined): string | undefined {
  const { local, self } = facts
  if (local.saved.some((each) => each.shard === shard)) return 'has saved rows until the former owner lists its writes'
  if (keys === undefined) return undefined
  const positionsOf = (copy: Copy): (Position | undefined)[] => {
    if (copy.state === 'void') return [copy.was]
    if (copy.state !== 'retired') return copy.state === 'kept' ? [] : [positionOf(local, copy)]
    return ownershipsIn(facts, copy).map(({ history }) => history[self])
  }
  const positions = within(local.copies, keys).flatMap(positionsOf)
  const isUnsettled =
    local.boots.some(({ isUnjudged }) => isUnjudged) ||
    overlapping(heldAssignments(facts), keys).length > 0 ||
    positions.some((at) => at && isKnownToWriter(facts, at) === false)
  return isUnsettled ? 'does not know yet what a restore or a promotion has lost' : undefined
}

/** Reports rows that stay in their tables until the operator drops the quarantine, and how to do that. */
export const waitForPerson = (kept: Copy): Planned => ({
  kind: 'wait',
  on: kept,
  obstacle:
    'not all lost transactions can be listed, so the old rows are kept. They may be the last copy of those writes. Save what you need, ' +
    `then run \`meridian quarantine drop ${kept.shard}\`, which deletes them for good. To keep the listed transactions, name the keyspace and add --unlisted`,
})
