import { EVERY_KEY } from '@meridian/topology'
import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { clip, holds, overlapping, within } from '../../db/key-sets.ts'
import { isBefore, isOwnership, isSamePosition, positionOf, stillKnows } from '../../stored/state-queries.ts'
import type { Copy, Position, Ownership, Successor, VoidCopy } from '../../stored/state.ts'
import { heldAssignments } from './restored.ts'
import { peerState, ownershipsIn, reachable } from './step.ts'
import type { Facts, Planned, Step } from './step.ts'

export const RESTORED = 'the database that made them was restored to an earlier state, or lost commits in a promotion'

/** Whether its owner may have written more under the same epoch. */
export const isOpenEnded = ({ barrier }: Position): boolean => barrier === undefined

/** Whether the database that wrote up to here still has these writes, or their list. Undefined: it does not tell. */
export function isKnownToWriter(facts: Facts, position: Position | Successor): boolean | undefined {
  const writer = position.node === facts.self ? facts.local : peerState(facts, position.node)
  return writer && stillKnows(writer, position)
}

/** Whether a former owner has given its rows up for those of a database that was restored since. */
function hasLeftToRestored(facts: Facts, node: NodeId, keys: KeyRange): boolean {
  return overlapping(peerState(facts, node)?.copies ?? [], keys).some((copy) => {
    if (copy.state === 'void') return copy.isKept ?? (copy.was && isKnownToWriter(facts, copy.was) === false)
    return copy.state === 'copying' && isKnownToWriter(facts, copy.position) === false
  })
}

/**
 * Whether the writes up to a position are still in another database's tables or quarantine. Their writer vouches for that,
 * unless it was restored, or it has deleted them and the owner that it relied on was restored.
 *
 * @returns undefined if a database that must confirm this cannot be read now
 */
export function isHeldElsewhere(facts: Facts, position: Position, keys: KeyRange): boolean | undefined {
  if (hasLeftToRestored(facts, position.node, keys)) return false
  const isKnown = isKnownToWriter(facts, position)
  if (isKnown !== true) return isKnown
  const states = [facts.local, ...reachable(facts)]
  const isOriginal = (copy: Copy): boolean => isOwnership(copy) && copy.position.term === position.term
  if (states.some(({ copies }) => holds(overlapping(copies, keys).filter(isOriginal), keys))) return true
  // The rows may have passed through several owners, so the deletions of all databases count.
  const answers = states
    .flatMap(({ successors }) => successors)
    .filter(({ node, deletedMs }) => deletedMs >= position.wallMs && (node === facts.self || facts.peers.has(node)))
    .map((successor) => isKnownToWriter(facts, successor))
  if (answers.includes(false)) return false
  return answers.includes(undefined) ? undefined : true
}

/** After a hole, a copy has commits beyond its mark. So the LSNs count too. */
export const fallsShort = (a: Position, b: Position): boolean =>
  isBefore(a, b) || (a.term === b.term && !isSamePosition(a, b) && (a.lsn ?? Infinity) < (b.lsn ?? 0))

/** Whether the ownership began with every write up to the position. */
function includes({ history }: Ownership, position: Position): boolean {
  const taken = history[position.node]
  if (taken === undefined || taken.doubted) return false
  return !fallsShort(taken, position) || isSamePosition(taken, { ...position, doubted: false })
}

/**
 * What must happen before rows that were given up are deleted. Nothing, if another database is seen to have their writes.
 *
 * @param ownership that of the present owner, if it is known
 */
export function planLastCopy(facts: Facts, whole: VoidCopy, ownership: Ownership | undefined): Planned[] {
  const copy = ownership === undefined ? whole : { ...clip(whole, ownership), shard: ownership.shard }
  const { was } = copy
  if (was === undefined) return []
  const isKnown = isKnownToWriter(facts, was)
  // A restored database counts its marks a second time, so only those of one boot can be compared.
  const isIncluded =
    ownership !== undefined && includes(ownership, was) && (isKnown || ownership.history[was.node]?.boot === was.boot)
  const isHeld = isIncluded || isHeldElsewhere(facts, was, copy)
  if (isHeld === false) {
    const peerAt = ownership && presentPosition(facts, ownership)
    return [{ kind: 'note-unlisted', on: copy, copy, successor: ownership, why: RESTORED, keeps: true, peerAt }]
  }
  if (ownership === undefined) return []
  // A list was made for an owner that had these writes. A later one may have gone back behind them.
  const skipsOwnOwnership =
    was.node === ownership.position.node &&
    was.generation < ownership.since.generation &&
    (ownership.history[was.node]?.generation ?? 0) < was.generation
  // Behind a hole no mark tells the boot of a commit, so the owner may have been restored since.
  const { node, boot, lsn = Infinity } = ownership.position
  const mayBeAhead = was.doubted === true && was.node === node && was.boot !== boot && (was.lsn ?? 0) > lsn
  if (was.differs || skipsOwnOwnership || mayBeAhead || (was.node === facts.self && !isIncluded))
    return [saveBeside(facts, copy, ownership, undefined)]
  if (isHeld === undefined) {
    const isBeingRead = isKnown
      ? [...facts.peers.values()].includes(undefined)
      : typeof facts.peers.get(was.node) !== 'string' && facts.peers.has(was.node)
    if (isBeingRead) return [{ kind: 'wait', on: copy }]
    return [saveBeside(facts, copy, ownership, was)]
  }
  // The next case has been noted. After a merge, the generation of `since` does not show that.
  if (isSamePosition(was, ownership.since)) return []
  // Its backup is from before an ownership of its own that ended in a takeover.
  const taken = ownership.history[facts.self]
  if (taken && taken.generation > was.generation && isOpenEnded(taken) && stillKnows(facts.local, taken) === false)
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

const presentPosition = (facts: Facts, ownership: Ownership): Position =>
  positionOf(peerState(facts, ownership.position.node) ?? facts.local, ownership)

function saveBeside(facts: Facts, copy: VoidCopy, ownership: Ownership, at: Position | undefined): Step {
  const peer = ownership.position.node
  const peerAt = presentPosition(facts, ownership)
  return { kind: 'save-rows', on: copy, copy, ownership, peer, peerAt, at }
}

/** Rows that were saved while their writer was away are dropped when it is back with them: its list is exact. */
export function planSaved(facts: Facts): Step[] {
  return facts.local.saved.flatMap(({ shard, at }): Step[] => {
    const isKnown = isHeldElsewhere(facts, JSON.parse(at) as Position, EVERY_KEY)
    return isKnown === undefined ? [] : [{ kind: 'settle-saved', on: `saved rows of ${shard}`, shard, at, isKnown }]
  })
}

/** See `LossReport.debt`. */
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
    overlapping(heldAssignments(facts), keys).length > 0 ||
    positions.some((at) => at && isKnownToWriter(facts, at) === false)
  return isUnsettled ? 'does not know yet what a restore has lost' : undefined
}

export const waitForPerson = (kept: Copy): Planned => ({
  kind: 'wait',
  on: kept,
  obstacle:
    'not all lost transactions can be listed, so the old rows are kept. Save what you need, ' +
    `then run \`meridian quarantine drop ${kept.shard}\``,
})
