import { canGetReplicas, replicasAfter, shardToken, tokensEqual } from '@meridian/topology'
import type { NodeId, NodeRecord, Page, Shard, Token } from '@meridian/topology'
import type { ReplicaMove } from './move-record.ts'
import type { ShardPosition } from './replica-positions.ts'

/** Everything that the next step of a move depends on. */
export interface MoveSight {
  readonly move: ReplicaMove
  /** The shard and its page, if this region owns it. */
  readonly found: { readonly page: Page; readonly shard: Shard } | undefined
  readonly nodes: readonly NodeRecord[]
  /** The leader was asked first. So the others can be expected to hold what the leader had committed by then. */
  readonly positions: ReadonlyMap<NodeId, ShardPosition>
  /** Time since the last progress, ms. */
  readonly stalledMs: number
  readonly deadlineMs: number
}

export type MoveStep =
  | { readonly kind: 'wait'; readonly note: string }
  /** The node that leaves leads the shard. */
  | { readonly kind: 'hand-over' }
  | { readonly kind: 'join' }
  | { readonly kind: 'finish' }
  /** `join` and `finish` of a first change, in which a shard with one replica gets the target too. Then that can lead it. */
  | { readonly kind: 'add' }
  | { readonly kind: 'added' }
  | { readonly kind: 'abort'; readonly note: string }
  /** The page shows no trace of a running move, so only the move record is closed. */
  | { readonly kind: 'close'; readonly phase: 'done' | 'aborted'; readonly note: string }

/** The next step of a move that is not over. */
export function nextStep(sight: MoveSight): MoveStep {
  const { move, found } = sight
  if (found === undefined)
    return { kind: 'close', phase: 'aborted', note: 'this region does not own the shard any more' }
  const { change, replicas } = found.shard
  if (change?.kind === 'joining' && change.node === move.to) return joining(sight, found.page, found.shard)
  if (change?.kind !== 'joining' && replicas.includes(move.to)) {
    const isReplaced = move.from === move.to || !replicas.includes(move.from)
    if (change === undefined)
      return isReplaced ? { kind: 'close', phase: 'done', note: '' } : joining(sight, found.page, found.shard)
    if (isReplaced) return joint(sight, found.page, found.shard) ?? { kind: 'finish' }
    if (change.prior.join() === move.from) return joint(sight, found.page, found.shard) ?? { kind: 'added' }
  }
  return { kind: 'close', phase: 'aborted', note: `node ${move.to} does not join the shard any more` }
}

/** How much of the shard the node that joins it has, 0 to 1. Undefined if no node joins, or the leader does not tell. */
export function copiedOf(positions: MoveSight['positions'], shard: Shard): number | undefined {
  const { change } = shard
  if (shard.status !== 'assigned' || change?.kind !== 'joining') return undefined
  return positions.get(shard.leader)?.replicas?.find(({ nodeId }) => nodeId === change.node)?.copied
}

/** A text that changes whenever the move makes progress. */
export function progressOf({ move, found, positions }: MoveSight): string {
  const target = positions.get(move.to)
  const leader = found?.shard.status === 'assigned' ? found.shard.leader : undefined
  const { freeze } = found?.page ?? {}
  // Once it has caught up, new writes are no progress.
  const committed = leader === undefined ? undefined : positions.get(leader)?.commitIndex
  const reached = target !== undefined && target.lastIndex >= (committed ?? Infinity) ? 'all' : target?.lastIndex
  return [leader, freeze?.operation, target?.installing, reached, found?.shard.change?.kind].join(' ')
}

function joining(sight: MoveSight, page: Page, shard: Shard): MoveStep {
  const { move, nodes, stalledMs, deadlineMs } = sight
  const wait = (note: string): MoveStep =>
    stalledMs < deadlineMs
      ? { kind: 'wait', note }
      : { kind: 'abort', note: `no progress for ${Math.round(stalledMs / 1000)} s: ${note}` }
  if (page.freeze !== undefined) return { kind: 'wait', note: `the range is frozen by ${page.freeze.operation}` }
  if (move.from !== move.to && !shard.replicas.includes(move.from))
    return { kind: 'abort', note: `node ${move.from} is no replica any more` }
  const target = nodes.find(({ nodeId }) => nodeId === move.to)
  if (target?.status !== 'up') return wait(`node ${move.to} is ${target?.status ?? 'unknown'}`)
  const token = servedToken(sight.positions, page, shard)
  if (typeof token === 'string') return wait(token)
  const set = replicasAfter(shard.replicas, move)
  const synced = inSync(sight.positions, shard, token, set)
  if (!synced.includes(move.to)) return wait(`node ${move.to} has not caught up`)
  // I40: the new set counts from the next step on, so a quorum of it must hold all committed entries.
  if (synced.length * 2 <= set.length) return wait(`only ${synced.join(', ')} of the new replicas are in sync`)
  if (shard.status !== 'assigned' || shard.leader !== move.from) return { kind: 'join' }
  if (shard.replicas.length === 1) return { kind: 'add' }
  const heirs = synced.filter((node) => shard.replicas.includes(node))
  const heir = nodes.some((node) => canGetReplicas(node) && heirs.includes(node.nodeId))
  if (!heir) return wait(`node ${move.from} leads it and nobody else could`)
  return stalledMs < deadlineMs ? { kind: 'hand-over' } : wait(`node ${move.from} goes on leading it`)
}

/** Undefined: the change can end. */
function joint(sight: MoveSight, page: Page, shard: Shard): MoveStep | undefined {
  if (page.freeze !== undefined) return { kind: 'wait', note: `the range is frozen by ${page.freeze.operation}` }
  const token = servedToken(sight.positions, page, shard)
  if (typeof token === 'string') return { kind: 'wait', note: token }
  const synced = inSync(sight.positions, shard, token, shard.replicas)
  if (synced.length * 2 <= shard.replicas.length)
    return { kind: 'wait', note: `only ${synced.join(', ')} of the new replicas are in sync` }
  return undefined
}

/**
 * The shard's token, if its leader reports that it serves under this token. Then the leader's barrier, and everything
 * before it, is committed in every replica set that counts. Otherwise a text that says why not.
 */
export function servedToken(positions: MoveSight['positions'], page: Page, shard: Shard): Token | string {
  if (shard.status !== 'assigned') return 'the shard has no leader'
  const token = shardToken(page, shard)
  const leader = positions.get(shard.leader)
  if (leader === undefined) return `the leader, ${shard.leader}, does not answer`
  if (leader.role !== 'serving' || !tokensEqual(leader.promised, token))
    return `the leader, ${shard.leader}, does not serve yet`
  return token
}

/**
 * Nodes of `set` that hold all that the leader had committed. Their last entry has the leader's token, so their log is
 * the leader's log.
 */
export function inSync(
  positions: MoveSight['positions'],
  shard: Shard,
  token: Token,
  set: readonly NodeId[],
): NodeId[] {
  const leader = shard.status === 'assigned' ? positions.get(shard.leader) : undefined
  if (leader === undefined) return []
  return set.filter((node) => {
    const position = positions.get(node)
    if (position === undefined || position.installing) return false
    return tokensEqual(position.lastToken, token) && position.lastIndex >= leader.commitIndex
  })
}
