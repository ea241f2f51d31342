import type { Barrier, ReplicaSync, ShardPosition } from '@meridian/protocol'
import { keyBytes } from '@meridian/topology'
import type { KeyRange, NodeId, OperationId, ShardId } from '@meridian/topology'
import { holds, overlapping } from '../db/key-sets.ts'
import {
  hasStream,
  isAheadOf,
  isBefore,
  isDoubted,
  isTerm,
  markOf,
  ownMark,
  positionOf,
  steadyFrom,
} from '../stored/state-queries.ts'
import { UNFENCED } from '../stored/state.ts'
import type { Copy, DatabaseState, FilledCopy, Mark, Position } from '../stored/state.ts'
import { dutiesByShard } from './duties.ts'
import { obstacleFinder, troubleOf } from './obstacles.ts'
import type { Obstacle } from './obstacles.ts'
import { copiesOn, ownTerms } from './plan/copy-index.ts'
import { debtOf } from './plan/last-copy.ts'
import { isFrozenFor, isOpenFor, termsOf } from './plan/owner.ts'
import { furthestAhead } from './plan/restored.ts'
import { peerState } from './plan/step.ts'
import type { Duty, Facts } from './plan/step.ts'
import { upgradeObstacle } from './upgrade/old-streams.ts'

const IN_SYNC_MS = 1_000

export interface Reported extends Facts {
  readonly obstacles: readonly Obstacle[]
  /** Entries in quarantine. */
  readonly lost: ReadonlyMap<ShardId, number>
  /** By stream. */
  readonly copiedBytes: ReadonlyMap<string, number>
}

const dutiesAmong = ({ duties }: Facts, asked: ReadonlySet<ShardId> | undefined): readonly Duty[] =>
  asked === undefined ? duties : [...asked].flatMap((shard) => dutiesByShard(duties).get(shard) ?? [])

export function barriersOf(facts: Facts, operation: OperationId, asked?: ReadonlySet<ShardId>): Barrier[] {
  const { local } = facts
  return dutiesAmong(facts, asked).flatMap((duty) => {
    if (duty.freeze !== operation) return []
    if (local.standing !== 'resumed') {
      // It takes no writes, and its last ones are at a standby.
      const last = local.standing === 'behind' && furthestAhead(facts, duty)?.position
      return last ? [{ shardId: duty.shard, token: tokenOf(last), index: BigInt(last.n) }] : []
    }
    const terms = termsOf(local, duty)
    if (duty.role !== 'leader' || terms === undefined || !isFrozenFor(terms, duty)) return []
    const index = terms.reduce((most, { position }) => Math.max(most, position.n), 0)
    return [{ shardId: duty.shard, token: tokenOf(duty), index: BigInt(index) }]
  })
}

/** One for each shard that the node is given, for each that it still owes a list of, and for each with a quarantine. */
export function positionsOf(reported: Reported, asked?: ReadonlySet<ShardId>): ShardPosition[] {
  const { local, duties, lost } = reported
  const positions = new Map<ShardId, ShardPosition>()
  for (const duty of dutiesAmong(reported, asked)) {
    const position = assigned(reported, duty)
    positions.set(duty.shard, { ...position, obstacle: position.obstacle ?? upgradeObstacle(reported, duty) })
  }
  if (positions.size === asked?.size) return [...positions.values()]
  const isMissing = (shard: ShardId): boolean => !positions.has(shard) && asked?.has(shard) !== false
  for (const term of ownTerms(local.copies)) {
    if (isMissing(term.shard) && !holds(duties, term))
      positions.set(term.shard, { ...blank(reported, term.shard, term), ...reached(positionOf(local, term)) })
  }
  for (const shard of lost.keys()) if (isMissing(shard)) positions.set(shard, blank(reported, shard))
  return [...positions.values()]
}

const tokenOf = (of: Pick<Duty, 'generation' | 'epoch'>): { generation: bigint; epoch: bigint } => ({
  generation: BigInt(of.generation),
  epoch: BigInt(of.epoch),
})

function blank(reported: Reported, shardId: ShardId, keys?: KeyRange): ShardPosition {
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
      compared: keys === undefined || !overlapping(local.copies, keys).some(isTerm),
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

/** A shard is as far as the least advanced of its copies. Undefined: it is not complete. */
function leastOf(state: DatabaseState, keys: KeyRange): FilledCopy | undefined {
  const complete = overlapping(state.copies, keys).filter(
    (copy): copy is FilledCopy => copy.state !== 'void' && copy.state !== 'copying' && copy.state !== 'fetching',
  )
  if (!holds(complete, keys)) return undefined
  if (complete.length === 1) return complete[0]
  const doubted = complete.find((copy) => isDoubted(state, copy))
  return doubted ?? complete.reduce((a, b) => (isBefore(positionOf(state, b), positionOf(state, a)) ? b : a))
}

function assigned(reported: Reported, duty: Duty): ShardPosition {
  const { local } = reported
  const role = duty.role === 'standby' ? 'follower' : duty.role === 'leader' ? 'sealing' : 'none'
  const position = { ...blank(reported, duty.shard, duty), promised: tokenOf(duty), role }
  const copy = leastOf(local, duty)
  if (copy === undefined) return copying(reported, duty, position)
  const at = positionOf(local, copy)
  if (duty.role === 'standby') return following(reported, duty, copy, { ...position, ...reached(at) })
  const terms = termsOf(local, duty)
  if (terms === undefined) return { ...position, ...reached(at) }
  const isPaused = local.schema.isPaused && typeof ownMark(local)?.barrier === 'string'
  const serves = duty.freeze === undefined ? isOpenFor(local, duty) || isPaused : isFrozenFor(terms, duty)
  return {
    ...position,
    ...reached(at),
    ...(duty.role === 'leader' && serves && { role: 'serving' }),
    replicas: duty.learners.map((node) => syncOf(reported, node, duty, at)),
  }
}

function copying({ local, copiedBytes }: Reported, duty: Duty, position: ShardPosition): ShardPosition {
  const copy = overlapping(local.copies, duty)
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

/** Undefined if the owner's tables are as those here. @param other an obstacle that is known already */
function otherColumns(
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

function following(reported: Reported, duty: Duty, copy: FilledCopy, position: ShardPosition): ShardPosition {
  const { local, self, limits, peers } = reported
  const at = positionOf(local, copy)
  const behindMs = Math.max(0, local.nowMs - at.wallMs)
  if (isDoubted(local, copy)) {
    // No comparison ends a doubt while the tables differ.
    const cause = copy.unproven?.since !== undefined && !copy.unproven.lasts && hasStream(copy)
    const first = cause ? otherColumns(local, markOf(local, copy.stream), position.obstacle) : undefined
    return { ...position, installing: true, obstacle: first ?? copy.unproven?.difference ?? position.obstacle }
  }
  // The owner tells why this stream stands still. A transfer to this copy is the remedy.
  if (hasStream(copy) && isAheadOf(local, copy, peers.get(copy.source)))
    return { ...position, behindMs, obstacle: undefined }
  const stream = hasStream(copy) ? copy.stream : at.barrier && steadyFrom(local, at.node)?.name
  const mark = markOf(local, stream)
  if (stream === undefined || mark === undefined) return { ...position, behindMs }
  const obstacle = otherColumns(local, mark, position.obstacle)
  if (obstacle !== undefined) {
    // So a transfer that is frozen already does not commit.
    const lastIndex = position.lastIndex - (at.barrier === undefined ? 0n : 1n)
    return { ...position, behindMs, obstacle, lastIndex, commitIndex: lastIndex }
  }
  return {
    ...position,
    behindMs,
    obstacle: position.obstacle ?? (hasStream(copy) ? troubleOf(local, stream) : undefined),
    // After that time, the owner may have stopped waiting. Sealed rows may have missed a thaw.
    synchronous: hasStream(copy) && mark.synchronous === self && behindMs < limits.synchronousWaitMs,
    steady: overlapping(local.copies, duty).every((each) => isSteady(local, duty, each)),
  }
}

/** The steady stream also confirms the rows that it skips. It skips none of a copy that follows it in the present generation. */
const isSteady = (local: DatabaseState, { generation }: Duty, copy: Copy): boolean =>
  copy.state === 'following' &&
  copy.position.generation === generation &&
  copy.stream === steadyFrom(local, copy.source)?.name

function syncOf(facts: Facts, nodeId: NodeId, duty: Duty, own: Position): ReplicaSync {
  const state = peerState(facts, nodeId)
  const copy = state && leastOf(state, duty)
  const theirs =
    state && copy?.position.node === facts.self && !isDoubted(state, copy) && !copy.refusal
      ? positionOf(state, copy)
      : undefined
  // Its state is a moment old, so it is judged by its own time.
  const isClose = state && theirs && (theirs.n === own.n || state.nowMs - theirs.wallMs <= IN_SYNC_MS)
  return {
    nodeId,
    state: typeof facts.peers.get(nodeId) === 'string' ? 'offline' : isClose ? 'in-sync' : 'catching-up',
    lagEntries: isClose ? 0n : BigInt(Math.max(0, own.n - (theirs?.n ?? 0))),
    copied: theirs === undefined ? 0 : 1,
  }
}
