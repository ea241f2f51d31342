import type { Barrier, ReplicaSync, ShardPosition } from '@meridian/protocol'
import { keyBytes } from '@meridian/topology'
import type { KeyRange, NodeId, OperationId, ShardId } from '@meridian/topology'
import { holds, overlapping } from '../db/key-sets.ts'
import {
  hasStream,
  isAheadOf,
  isBefore,
  isDoubted,
  isOwnership,
  markOf,
  ownMark,
  positionOf,
  steadyFrom,
} from '../stored/state-queries.ts'
import { UNFENCED } from '../stored/state.ts'
import type { Copy, DatabaseState, FilledCopy, Mark, Position } from '../stored/state.ts'
import { assignmentsByShard } from './assignments.ts'
import { followsHome, globalRowsPosition } from './home/home-progress.ts'
import { obstacleFinder, troubleOf } from './obstacles.ts'
import type { Obstacle } from './obstacles.ts'
import { copiesOn, ownOwnerships } from './plan/copy-index.ts'
import { debtOf } from './plan/last-copy.ts'
import { isFrozenFor, isOpenFor, ownershipsOf } from './plan/owner.ts'
import { furthestAhead } from './plan/restored.ts'
import { peerState } from './plan/step.ts'
import type { Assignment, Facts } from './plan/step.ts'

// Translates the state of the database into the per-shard positions that the agent reports to the control plane.
// Transfers, failovers and status commands decide by them. All functions are pure.
//
// The protocol speaks of log indexes. Here an index is the number `n` of a mark, a heartbeat row that a range's owner
// sends through logical replication. A copy is a database's record of its rows of a key range, and an ownership is a
// copy that it writes or wrote itself. A copy in doubt may differ from the owner's rows, and is reported as incomplete
// (`installing`). An obstacle is a message that says why a shard makes no progress.

const IN_SYNC_MS = 1_000

export interface Reported extends Facts {
  readonly obstacles: readonly Obstacle[]
  /** The number of entries in each shard's quarantine: the list of transactions that a failover has lost. */
  readonly lost: ReadonlyMap<ShardId, number>
  /** The progress of each initial copy, by the name of its stream. */
  readonly copiedBytes: ReadonlyMap<string, number>
}

const assignmentsAmong = ({ assignments }: Facts, asked: ReadonlySet<ShardId> | undefined): readonly Assignment[] =>
  asked === undefined ? assignments : [...asked].flatMap((shard) => assignmentsByShard(assignments).get(shard) ?? [])

/** The barrier, or last position, of each shard whose writes are frozen for this operation. The new owner must reach it. */
export function barriersOf(facts: Facts, operation: OperationId, asked?: ReadonlySet<ShardId>): Barrier[] {
  const { local } = facts
  return assignmentsAmong(facts, asked).flatMap((assignment) => {
    if (assignment.freeze !== operation) return []
    // The standing is `resumed` once the check for a restore from a backup has passed, and `behind` if it found lost
    // writes.
    if (local.standing !== 'resumed') {
      // This database may have been restored, and takes no writes. If it is behind, its last writes are at a standby.
      const last = local.standing === 'behind' && furthestAhead(facts, assignment)?.position
      return last ? [{ shardId: assignment.shard, token: tokenOf(last), index: BigInt(last.n) }] : []
    }
    const ownerships = ownershipsOf(local, assignment)
    if (assignment.role !== 'leader' || ownerships === undefined || !isFrozenFor(ownerships, assignment)) return []
    const index = ownerships.reduce((most, { position }) => Math.max(most, position.n), 0)
    return [{ shardId: assignment.shard, token: tokenOf(assignment), index: BigInt(index) }]
  })
}

/**
 * The positions of the assigned shards, of formerly owned ones whose lost transactions are not listed yet, and of those
 * with a quarantine.
 */
export function positionsOf(reported: Reported, asked?: ReadonlySet<ShardId>): ShardPosition[] {
  const { local, assignments, lost } = reported
  const positions = new Map<ShardId, ShardPosition>()
  const globalRows = globalRowsPosition(local)
  if (globalRows !== undefined) globalRows.following = followsHome(local, reported.obstacles)
  for (const assignment of assignmentsAmong(reported, asked)) {
    const position = withHiddenDebt(local, assignment, assignedPosition(reported, assignment))
    positions.set(assignment.shard, {
      ...position,
      ...(globalRows && assignment.role === 'standby' && { globalRows }),
    })
  }
  if (positions.size === asked?.size) return [...positions.values()]
  const isMissing = (shard: ShardId): boolean => !positions.has(shard) && asked?.has(shard) !== false
  for (const ownership of ownOwnerships(local.copies)) {
    if (isMissing(ownership.shard) && !holds(assignments, ownership))
      positions.set(ownership.shard, {
        ...emptyPosition(reported, ownership.shard, ownership),
        ...reached(positionOf(local, ownership)),
      })
  }
  for (const shard of lost.keys()) if (isMissing(shard)) positions.set(shard, emptyPosition(reported, shard))
  return [...positions.values()]
}

/**
 * Readers conclude from the generation of a position whether a takeover has left writes to list. But after a merge, the
 * position may be that of a neighbour's copy, which is missing or in doubt. Then the report itself says that a list is owed.
 */
function withHiddenDebt(local: DatabaseState, assignment: Assignment, position: ShardPosition): ShardPosition {
  const shownGeneration = Number(position.lastToken?.generation) || assignment.generation
  const isHidden = (copy: Copy): boolean => isOwnership(copy) && copy.position.generation < shownGeneration
  if (position.losses === undefined || !overlapping(local.copies, assignment).some(isHidden)) return position
  return { ...position, losses: { ...position.losses, debt: 'has not compared its log with that of the new owner' } }
}

/** The fencing token. The generation rises with a range's owner or bounds, and the epoch with a shard's leader. */
const tokenOf = (of: Pick<Assignment, 'generation' | 'epoch'>): { generation: bigint; epoch: bigint } => ({
  generation: BigInt(of.generation),
  epoch: BigInt(of.epoch),
})

/** A position without role or progress, which has only the shard's lost transactions and its obstacle. */
function emptyPosition(reported: Reported, shardId: ShardId, keys?: KeyRange): ShardPosition {
  const { local, lost, obstacles } = reported
  const none = tokenOf({ generation: 0, epoch: 0 })
  return {
    shardId,
    promised: none,
    lastIndex: 0n,
    lastToken: none,
    commitIndex: 0n,
    installing: false,
    quarantinedEntries: BigInt(lost.get(shardId) ?? 0),
    role: 'none',
    replicas: [],
    losses: {
      keyspace: keys === undefined ? '' : local.keyspace,
      start: Buffer.from(keys === undefined ? [] : keyBytes(keys.start)),
      end: Buffer.from(keys === undefined ? [] : keyBytes(keys.end)),
      // An ownership remains until its lost transactions are listed. `debt` says why the list may still change after that.
      compared: keys === undefined || !overlapping(local.copies, keys).some(isOwnership),
      unchecked: false,
      debt: debtOf(reported, shardId, keys),
    },
    obstacle: keys && obstacleFinder(obstacles, local)(keys),
  }
}

const reached = (at: Position): Pick<ShardPosition, 'lastIndex' | 'lastToken' | 'commitIndex'> => ({
  lastIndex: BigInt(at.n),
  commitIndex: BigInt(at.n),
  lastToken: tokenOf(at),
})

/** The copy that determines a shard's position: one in doubt, or else the least advanced. Undefined if rows are missing. */
function limitingCopy(state: DatabaseState, keys: KeyRange): FilledCopy | undefined {
  const complete = overlapping(state.copies, keys).filter(
    (copy): copy is FilledCopy => copy.state !== 'void' && copy.state !== 'copying' && copy.state !== 'fetching',
  )
  if (!holds(complete, keys)) return undefined
  if (complete.length === 1) return complete[0]
  const doubted = complete.find((copy) => isDoubted(state, copy))
  return doubted ?? complete.reduce((a, b) => (isBefore(positionOf(state, b), positionOf(state, a)) ? b : a))
}

function assignedPosition(reported: Reported, assignment: Assignment): ShardPosition {
  const { local } = reported
  // A leader is reported as `sealing` until it takes writes, or has stopped them on request. It is then `serving`.
  const role = assignment.role === 'standby' ? 'follower' : assignment.role === 'leader' ? 'sealing' : 'none'
  const position = { ...emptyPosition(reported, assignment.shard, assignment), promised: tokenOf(assignment), role }
  const copy = limitingCopy(local, assignment)
  if (copy === undefined) return incompletePosition(reported, assignment, position)
  const at = positionOf(local, copy)
  if (assignment.role === 'standby') return standbyPosition(reported, assignment, copy, { ...position, ...reached(at) })
  const ownerships = ownershipsOf(local, assignment)
  if (ownerships === undefined) return { ...position, ...reached(at) }
  const isPaused = local.schema.isPaused && typeof ownMark(local)?.barrier === 'string'
  const serves =
    assignment.freeze === undefined ? isOpenFor(local, assignment) || isPaused : isFrozenFor(ownerships, assignment)
  return {
    ...position,
    ...reached(at),
    ...(assignment.role === 'leader' && serves && { role: 'serving' }),
    replicas: assignment.learners.map((node) => syncOf(reported, node, assignment, at)),
  }
}

/** The position of a shard that lacks rows, with the progress of its initial copy if one runs. */
function incompletePosition(
  { local, copiedBytes }: Reported,
  assignment: Assignment,
  position: ShardPosition,
): ShardPosition {
  const copy = overlapping(local.copies, assignment)
    .filter(hasStream)
    .find(({ state }) => state !== 'following')
  if (copy === undefined) return { ...position, installing: true }
  // PostgreSQL counts the bytes of a whole stream.
  const share = Math.ceil((copiedBytes.get(copy.stream) ?? 0) / copiesOn(local, copy.stream).length)
  return {
    ...position,
    installing: true,
    copiedBytes: BigInt(share),
    obstacle: position.obstacle ?? troubleOf(local, copy.stream),
  }
}

/**
 * An obstacle if the tables here differ from the owner's, and otherwise undefined.
 *
 * @param other an obstacle that is known already
 */
function schemaMismatch(
  { columns }: DatabaseState,
  mark: Mark | undefined,
  other: string | undefined,
): string | undefined {
  if (mark === undefined) return undefined
  if (mark.columns === UNFENCED || columns === UNFENCED)
    return (
      other ??
      'a table was dropped or has a new partition or a changed trigger, here or at the owner. Run `meridian postgres install` in every region'
    )
  if (mark.columns === columns) return undefined
  const text = 'the tables have other columns than at the owner. Make the same change in every region'
  return other === undefined ? text : `${text}. Also, ${other}`
}

/** Adds a standby's lag and obstacle to the position of its complete copy. */
function standbyPosition(
  reported: Reported,
  assignment: Assignment,
  copy: FilledCopy,
  position: ShardPosition,
): ShardPosition {
  const { local, self, limits, peers } = reported
  const at = positionOf(local, copy)
  const behindMs = Math.max(0, local.nowMs - at.wallMs)
  if (isDoubted(local, copy)) {
    // After a manual change (`since`), a comparison of the rows can end the doubt, unless it `lasts`. But no comparison
    // runs while the tables differ from the owner's, so report that first.
    const awaitsComparison = copy.unproven?.since !== undefined && !copy.unproven.lasts && hasStream(copy)
    const schemaObstacle = awaitsComparison
      ? schemaMismatch(local, markOf(local, copy.stream), position.obstacle)
      : undefined
    return { ...position, installing: true, obstacle: schemaObstacle ?? copy.unproven?.difference ?? position.obstacle }
  }
  // The owner was restored and lacks writes of this copy. It reports that itself, and a transfer to here is the remedy.
  if (hasStream(copy) && isAheadOf(local, copy, peers.get(copy.source)))
    return { ...position, behindMs, obstacle: undefined }
  // A copy that stopped at a barrier has no subscription. The permanent one from its last owner still brings marks.
  const stream = hasStream(copy) ? copy.stream : at.barrier && steadyFrom(local, at.node)?.name
  const mark = markOf(local, stream)
  if (stream === undefined || mark === undefined) return { ...position, behindMs }
  const obstacle = schemaMismatch(local, mark, position.obstacle)
  if (obstacle !== undefined) {
    // Report one less than the barrier, so that a transfer that has frozen writes already does not commit.
    const lastIndex = position.lastIndex - (at.barrier === undefined ? 0n : 1n)
    return { ...position, behindMs, obstacle, lastIndex, commitIndex: lastIndex }
  }
  return {
    ...position,
    behindMs,
    obstacle: position.obstacle ?? (hasStream(copy) ? troubleOf(local, stream) : undefined),
    // After `synchronousWaitMs`, the owner may have stopped waiting. A copy without a stream may have missed that
    // writes resumed.
    synchronous: hasStream(copy) && mark.synchronous === self && behindMs < limits.synchronousWaitMs,
    steady: overlapping(local.copies, assignment).every((each) => isSteady(local, assignment, each)),
  }
}

/**
 * Whether the permanent (`steady`) subscription applies every row of this copy. A subscription also confirms rows that
 * it skips, but it skips none of a copy that follows it in the range's present generation.
 */
const isSteady = (local: DatabaseState, { generation }: Assignment, copy: Copy): boolean =>
  copy.state === 'following' &&
  copy.position.generation === generation &&
  copy.stream === steadyFrom(local, copy.source)?.name

/** How far the standby `nodeId` lags behind this owner. */
function syncOf(facts: Facts, nodeId: NodeId, assignment: Assignment, own: Position): ReplicaSync {
  const state = peerState(facts, nodeId)
  const copy = state && limitingCopy(state, assignment)
  const theirs =
    state && copy?.position.node === facts.self && !isDoubted(state, copy) && !copy.refusal
      ? positionOf(state, copy)
      : undefined
  // The standby's state was read a moment ago, so its lag is measured at the time of that reading.
  const isClose = state && theirs && (theirs.n === own.n || state.nowMs - theirs.wallMs <= IN_SYNC_MS)
  return {
    nodeId,
    state: typeof facts.peers.get(nodeId) === 'string' ? 'offline' : isClose ? 'in-sync' : 'catching-up',
    lagEntries: isClose ? 0n : BigInt(Math.max(0, own.n - (theirs?.n ?? 0))),
    copied: theirs === undefined ? 0 : 1,
  }
}
