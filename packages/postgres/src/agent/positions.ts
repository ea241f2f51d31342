import type { Barrier, ReplicaSync, ShardPosition } from '@meridian/protocol'
import { keyBytes, rangesOverlap } from '@meridian/topology'
import type { KeyRange, NodeId, OperationId, ShardId } from '@meridian/topology'
import { debtOf } from './plan/last-copy.ts'
import { isDutyOf, isFrozenFor, isOpenFor, isToFreeze } from './plan/owner.ts'
import { furthestAhead } from './plan/restored.ts'
import { peerState } from './plan/step.ts'
import type { Duty, Facts } from './plan/step.ts'
import type { Obstacle } from './reconciler.ts'
import {
  covers,
  hasStream,
  isAheadOf,
  isDoubted,
  ledTerms,
  markOf,
  overlapping,
  positionOf,
  subscriptionOf,
  UNFENCED,
} from './state.ts'
import type { Copy, DatabaseState, FilledCopy, Mark, StreamCopy } from './state.ts'

/** A stream that has brought nothing for so long is in trouble, ms. */
const STALLED_MS = 5_000
const IN_SYNC_MS = 1_000

export interface Reported extends Facts {
  readonly obstacles: readonly Obstacle[]
  /** Entries in quarantine. */
  readonly lost: ReadonlyMap<ShardId, number>
  /** By stream. */
  readonly copiedBytes: ReadonlyMap<string, number>
}

const owesList = ({ state }: Copy): boolean => state === 'leading' || state === 'retired'

function markOfDuty(local: DatabaseState, duty: Duty): Mark | undefined {
  const term = ledTerms(local).find((each) => isDutyOf(duty, each))
  return term && markOf(local, term.id)
}

export function barriersOf(facts: Facts, operation: OperationId): Barrier[] {
  const { local, duties } = facts
  return duties.flatMap((duty) => {
    if (local.standing !== 'resumed') {
      // It takes no writes, and its last ones are at a standby.
      const last = local.standing === 'behind' && duty.freeze === operation && furthestAhead(facts, duty)?.position
      return last ? [{ shardId: duty.shard, token: tokenOf(last), index: BigInt(last.n) }] : []
    }
    const mark = markOfDuty(local, duty)
    if (duty.role !== 'leader' || duty.freeze !== operation || mark === undefined || !isFrozenFor(mark, duty)) return []
    return [{ shardId: duty.shard, token: tokenOf(duty), index: BigInt(mark.n) }]
  })
}

/** One for each shard that the node is given, for each that it still owes a list of, and for each with a quarantine. */
export function positionsOf(reported: Reported): ShardPosition[] {
  const { local, duties, lost } = reported
  const positions = new Map(duties.map((duty) => [duty.shard, assigned(reported, duty)]))
  for (const copy of local.copies) {
    if (copy.state === 'void' || !owesList(copy) || duties.some((duty) => covers(duty, copy))) continue
    if (!positions.has(copy.shard))
      positions.set(copy.shard, { ...blank(reported, copy.shard, copy), ...reached(local, copy) })
  }
  for (const shard of lost.keys()) if (!positions.has(shard)) positions.set(shard, blank(reported, shard))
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
      compared: keys === undefined || !overlapping(local.copies, keys).some(owesList),
      unchecked: false,
      debt: debtOf(reported, shardId, keys),
    },
    obstacle: keys && obstacles.find(({ on }) => typeof on !== 'string' && rangesOverlap(on, keys))?.obstacle,
  }
}

function reached(
  local: DatabaseState,
  copy: FilledCopy,
): Pick<ShardPosition, 'lastIndex' | 'lastToken' | 'commitIndex'> {
  const position = positionOf(local, copy)
  return { lastIndex: BigInt(position.n), commitIndex: BigInt(position.n), lastToken: tokenOf(position) }
}

function assigned(reported: Reported, duty: Duty): ShardPosition {
  const { local } = reported
  const role = duty.role === 'standby' ? 'follower' : duty.role === 'leader' ? 'sealing' : 'none'
  const position = { ...blank(reported, duty.shard, duty), promised: tokenOf(duty), role }
  const copy = local.copies.find((each) => covers(each, duty))
  if (copy === undefined || copy.state === 'void') return { ...position, installing: true }
  if (copy.state === 'copying' || copy.state === 'fetching') {
    const copiedBytes = BigInt(reported.copiedBytes.get(copy.stream) ?? 0)
    return { ...position, installing: true, copiedBytes, obstacle: position.obstacle ?? troubleOf(local, copy) }
  }
  if (duty.role === 'standby') return following(reported, copy, { ...position, ...reached(local, copy) })
  const mark = markOfDuty(local, duty)
  const serves =
    (duty.freeze === undefined && isOpenFor(local, duty)) || (isToFreeze(local, duty) && isFrozenFor(mark, duty))
  return {
    ...position,
    ...reached(local, copy),
    ...(duty.role === 'leader' && serves && { role: 'serving' }),
    replicas: mark === undefined ? [] : duty.learners.map((node) => syncOf(reported, node, mark)),
  }
}

function following(reported: Reported, copy: FilledCopy, position: ShardPosition): ShardPosition {
  const { local, self, limits, peers } = reported
  const behindMs = Math.max(0, local.nowMs - positionOf(local, copy).wallMs)
  if (!hasStream(copy)) return copy.position.doubted ? { ...position, installing: true } : { ...position, behindMs }
  const mark = markOf(local, copy.position.term)
  if (isDoubted(local, copy)) return { ...position, installing: true, obstacle: mark?.difference ?? position.obstacle }
  // The owner tells why this stream stands still. A transfer to this copy is the remedy.
  if (isAheadOf(local, copy, peers.get(copy.source))) return { ...position, behindMs, obstacle: undefined }
  const isUnfenced = mark?.columns === UNFENCED || local.columns === UNFENCED
  if (mark !== undefined && (isUnfenced || mark.columns !== local.columns)) {
    const obstacle = isUnfenced
      ? 'a table was dropped or has a new partition, here or at the owner. Run `meridian postgres install` in every region'
      : 'the tables have other columns than at the owner. Make the same change in every region'
    // So a transfer that is frozen already does not commit.
    const lastIndex = position.lastIndex - (mark.barrier === null ? 0n : 1n)
    return {
      ...position,
      behindMs,
      obstacle: (isUnfenced && position.obstacle) || obstacle,
      lastIndex,
      commitIndex: lastIndex,
    }
  }
  return {
    ...position,
    behindMs,
    obstacle: position.obstacle ?? (behindMs > STALLED_MS ? troubleOf(local, copy) : undefined),
    // After that time, the owner may have stopped waiting.
    synchronous: mark?.synchronous === self && behindMs < limits.synchronousWaitMs,
  }
}

function troubleOf(local: DatabaseState, copy: StreamCopy): string | undefined {
  const subscription = subscriptionOf(local, copy)
  if (subscription?.enabled !== true) return undefined
  const { name, errors, running } = subscription
  // The count of errors never falls.
  const works = running && (copy.state === 'following' || subscription.copying !== null)
  if (errors > 0 && !works) return `the subscription ${name} has failed ${errors} times. The log of PostgreSQL says why`
  if (running || local.nowMs - positionOf(local, copy).wallMs <= STALLED_MS || copy.state !== 'following')
    return undefined
  return `the subscription ${name} has no worker: it cannot reach the owner, or no logical replication worker is free`
}

function syncOf(facts: Facts, nodeId: NodeId, own: Mark): ReplicaSync {
  const state = peerState(facts, nodeId)
  const isComplete = state?.copies.some(
    (copy) => copy.state === 'following' && copy.position.term === own.term && !isDoubted(state, copy),
  )
  const theirs = state && isComplete ? markOf(state, own.term) : undefined
  // Its state is a moment old, so it is judged by its own time.
  const isClose = state && theirs && (theirs.n === own.n || state.nowMs - theirs.wallMs <= IN_SYNC_MS)
  return {
    nodeId,
    state: typeof facts.peers.get(nodeId) === 'string' ? 'offline' : isClose ? 'in-sync' : 'catching-up',
    lagEntries: isClose ? 0n : BigInt(Math.max(0, own.n - (theirs?.n ?? 0))),
    copied: theirs === undefined ? 0 : 1,
  }
}
