import type { NodeId, ShardId } from '../ids.ts'
import { canGetReplicas } from '../nodes/node-record.ts'
import { poolOfShard } from '../nodes/placement.ts'
import { poolText } from '../nodes/pools.ts'
import type { NodeRecord } from '../nodes/node-record.ts'
import type { Page, Shard } from './page.ts'
import { refuse } from '../ranges/ownership-rules.ts'
import { deciding } from './page-decision.ts'
import type { PageDecision } from './page-decision.ts'
import { epoch } from '../token.ts'

/**
 * What changes in the replicas of a shard: `to` replaces `from`. If both are the same node, the shard gets it in addition. If `to`
 * is a replica already, the shard only loses `from`.
 */
export interface ReplicaStep {
  readonly from: NodeId
  readonly to: NodeId
}

export function replicasAfter(replicas: readonly NodeId[], { from, to }: ReplicaStep): readonly NodeId[] {
  if (from === to) return [...replicas, to]
  if (replicas.includes(to)) return replicas.filter((node) => node !== from)
  return replicas.map((node) => (node === from ? to : node))
}

/**
 * Begins a replica move: from now on, the leader sends the log to `target`. No token rises, because `target` does not count yet.
 * Returns the same object if `target` is already joining.
 */
export function beginMove(page: Page, id: ShardId, target: NodeId, nodes: readonly NodeRecord[]): PageDecision {
  return changing(page, id, (shard) => {
    if (shard.change?.kind === 'joining' && shard.change.node === target) return shard
    if (shard.change !== undefined) return refuse('RANGE_BUSY', `shard ${id} already has a replica move`)
    const node = nodes.find(({ nodeId }) => nodeId === target)
    if (node === undefined) return refuse('NODE_UNKNOWN', `there is no node ${target}`)
    if (shard.replicas.includes(target)) refuse('INVALID_ARGUMENT', `node ${target} is a replica of shard ${id}`)
    const pool = poolOfShard(nodes, shard)
    if (node.pool !== pool.pool)
      refuse('INVALID_ARGUMENT', `node ${target} belongs to ${poolText(node)}, and shard ${id} to ${poolText(pool)}`)
    if (!canGetReplicas(node))
      refuse('UNAVAILABLE', `node ${target} cannot get replicas: it is ${node.status} and ${node.duty}`)
    return { ...shard, change: { kind: 'joining', node: target } }
  })
}

/**
 * Changes the replicas, under epoch + 1 and the same leader. Until `finishMove`, the old and the new set both need a quorum. `to`
 * must be joining, or a replica already. `from` must not be the leader: hand the shard over first.
 */
export function joinMove(page: Page, id: ShardId, step: ReplicaStep): PageDecision {
  return changing(page, id, (shard) => {
    const { change, replicas: prior } = shard
    const { from, to } = step
    const isReady =
      change === undefined ? from !== to && prior.includes(to) : change.kind === 'joining' && change.node === to
    if (!isReady) return refuse('RANGE_BUSY', `node ${to} does not join shard ${id}`)
    if (from !== to && !prior.includes(from)) refuse('INVALID_ARGUMENT', `node ${from} is no replica of shard ${id}`)
    if (shard.status !== 'assigned') return refuse('RANGE_BUSY', `shard ${id} has no leader`)
    if (shard.leader === from) refuse('RANGE_BUSY', `node ${from} leads shard ${id}: hand it over first`)
    const replicas = replicasAfter(prior, step)
    return { ...shard, epoch: epoch(shard.epoch + 1n), replicas, change: { kind: 'joint', prior } }
  })
}

/**
 * Ends the change: from epoch + 1 on, only the new set counts. The caller guarantees that the leader of the present token serves.
 * Then a quorum of each set has its barrier and everything before it.
 */
export function finishMove(page: Page, id: ShardId): PageDecision {
  return changing(page, id, (shard) => {
    if (shard.change?.kind !== 'joint') return refuse('RANGE_BUSY', `shard ${id} has no replica move to finish`)
    if (shard.status !== 'assigned') return refuse('RANGE_BUSY', `shard ${id} has no leader`)
    const { change: _, ...settled } = shard
    return { ...settled, epoch: epoch(shard.epoch + 1n) }
  })
}

/** Removes the node that joins. A joint change cannot be aborted: it must go forward. */
export function abortMove(page: Page, id: ShardId): PageDecision {
  return changing(page, id, (shard) => {
    if (shard.change === undefined) return shard
    if (shard.change.kind === 'joint')
      return refuse('RANGE_BUSY', `the replica move of shard ${id} can no longer be aborted`)
    const { change: _, ...settled } = shard
    return settled
  })
}

function changing(page: Page, id: ShardId, change: (shard: Shard) => Shard): PageDecision {
  return deciding(() => {
    if (page.role === 'standby')
      refuse('NOT_OWNER_REGION', `another region owns range ${page.rangeId}; this one has a standby copy`)
    const shard = page.shards.find((each) => each.shardId === id)
    if (shard === undefined) return refuse('SHARD_UNKNOWN', `the page of range ${page.rangeId} has no shard ${id}`)
    const changed = change(shard)
    if (changed === shard) return page
    // A frozen leader reports the end of its log under its token. So only freeze and thaw may raise the token.
    if (page.freeze !== undefined && changed.epoch !== shard.epoch)
      refuse('RANGE_FROZEN', `range ${page.rangeId} is frozen by ${page.freeze.operation}`)
    return { ...page, shards: page.shards.map((each) => (each === shard ? changed : each)) }
  })
}
