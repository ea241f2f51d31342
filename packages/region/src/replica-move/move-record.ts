import {
  flag,
  integer,
  nodeId,
  oneOf,
  operationId,
  optional,
  parseShardId,
  RecordCodec,
  text,
} from '@meridian/topology'
import type { OperationId, ReplicaStep, ShardId } from '@meridian/topology'

/**
 * - `joining`: `to` is a learner, unless it is a replica already. It gets the log and counts for no quorum.
 * - `joint`: the new replica set and the old one both count. The move cannot be taken back.
 * - `done`, `aborted`: over. The record is kept for a while for status requests.
 */
export const MOVE_PHASES = ['joining', 'joint', 'done', 'aborted'] as const
export type MovePhase = (typeof MOVE_PHASES)[number]

/**
 * One record `/move/<operation>` of E: the move of a replica from one node to another. The page says which replicas
 * count. This record says which operation the move belongs to, and how far it is.
 *
 *     {"operation":"m1","shardId":"7.3","from":"eu-a1","to":"eu-a4","phase":"joint","note":"","startedWallMs":1,
 *      "updatedWallMs":2}
 */
export interface ReplicaMove extends ReplicaStep {
  readonly operation: OperationId
  readonly shardId: ShardId
  readonly phase: MovePhase
  /** What the move waits for, or why it ended. */
  readonly note: string
  /** Why it began, with the figures. Absent: the operation id says it. */
  readonly reason?: string
  /** An operator aborted it, or its shard was transferred or cut. So it says nothing about its target. */
  readonly withdrawn?: boolean
  readonly startedWallMs: number
  readonly updatedWallMs: number
}

/**
 * How the ids of the moves begin that the controller starts by itself: to even out the load, away from lost nodes, and to have
 * as many replicas as the range wants.
 */
export const BALANCE_MOVE = 'balance.'
export const LEAVE_MOVE = 'leave.'
export const COUNT_MOVE = 'replicas.'

const REASONS = [
  [BALANCE_MOVE, 'for more zones or a more even load'],
  [LEAVE_MOVE, 'the node was down for too long, has lost its disk, or is leaving'],
  [COUNT_MOVE, 'the range wants another number of replicas'],
] as const

export const moveReason = ({ operation, reason }: ReplicaMove): string =>
  reason ?? REASONS.find(([prefix]) => operation.startsWith(prefix))?.[1] ?? 'somebody asked for it'

export const MOVE_PREFIX = '/move/'
export const moveKey = (operation: OperationId): string => MOVE_PREFIX + operation

export function isOver({ phase }: ReplicaMove): boolean {
  return phase === 'done' || phase === 'aborted'
}

const moves = new RecordCodec<ReplicaMove>('move', {
  operation: text(operationId),
  shardId: text(parseShardId),
  from: text(nodeId),
  to: text(nodeId),
  phase: oneOf(MOVE_PHASES),
  note: text(),
  reason: optional(text()),
  withdrawn: optional(flag),
  startedWallMs: integer(),
  updatedWallMs: integer(),
})

export const encodeMove = (move: ReplicaMove): Uint8Array => moves.encode(move)
/** @throws Error on bytes that this version cannot read */
export const decodeMove = (bytes: Uint8Array): ReplicaMove => moves.decode(bytes)
