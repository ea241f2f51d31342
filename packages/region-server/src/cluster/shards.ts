import type { LeadershipServiceDefinition, NodeOperationServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  canGetReplicas,
  crowding,
  MeridianError,
  nodeId,
  operationId,
  parseShardId,
  spreadOf,
} from '@meridian/topology'
import type { NodeId, NodeRecord } from '@meridian/topology'
import { badField, field, optionalField } from '../request-fields.ts'
import { requireHere, succeeded, validated } from './cluster-parts.ts'
import type { ClusterHandlers, ClusterParts } from './cluster-parts.ts'
import type { OwnedShard } from './inventory.ts'

export function shardHandlers(
  parts: () => ClusterParts,
  {
    balanceRegion,
    moveReplica,
  }: Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'balanceRegion' | 'moveReplica'>,
  { handOverShard }: HandlersOf<typeof LeadershipServiceDefinition>,
): ClusterHandlers<'rebalanceShards' | 'moveShard' | 'electShardLeader'> {
  return {
    rebalanceShards: async ({ validateOnly }, call) => {
      const { region } = parts()
      const { waits, moving, replicas, leaders } = await balanceRegion({ order: validateOnly ? 'look' : 'begin' }, call)
      const rebalancedShards = moving + (replicas?.toMove ?? 0) + (leaders?.toMove ?? 0)
      const facts = { rebalancedShards, region }
      if (validateOnly)
        return { ...validated(`Replicas and leaderships to move in ${region}: ${rebalancedShards}`), ...facts }
      if (waits !== '' && moving === 0) return { status: 'waiting', message: `Rebalancing waits: ${waits}`, ...facts }
      if (rebalancedShards === 0) return { status: 'balanced', message: `Nothing has to move in ${region}`, ...facts }
      return { status: 'initiated', message: 'Rebalancing in progress', ...facts }
    },

    moveShard: async (request, call) => {
      const server = parts()
      const to = field('target_node_id', request.targetNodeId, nodeId)
      const named = optionalField('source_node_id', request.sourceNodeId, nodeId)
      const operation = field('operation', request.operation, operationId)
      const found = ownShard(server, request.shardId)
      const { shardId, replicas } = found.shard
      const { region } = server
      const noMove = { sourceNodeId: '', operation: '', region, ended: true }
      // A call that is repeated must name the same source, although the replicas have changed.
      const earlier = server.regionView.moves.get(operation)?.move
      if (earlier === undefined && replicas.includes(to) && !replicas.includes(named ?? ('' as NodeId)))
        return { ...succeeded(`Shard ${shardId} has a replica on ${to} already`), ...noMove }
      const from = earlier === undefined ? sourceOf(server, found, to, named) : (named ?? earlier.from)
      if (request.validateOnly)
        return { ...validated(`Shard ${shardId} would move from ${from} to ${to}`), ...noMove, sourceNodeId: from }
      const { move } = await moveReplica({ operation, shardId, from, to }, call)
      if (move?.phase === 'aborted')
        throw new MeridianError('TRANSFER_ENDED', `move ${operation} was aborted: ${move.note}`, {
          details: { operation },
        })
      const ended = move?.phase === 'done'
      const state = ended ? 'was moved' : 'is being moved'
      return { ...succeeded(`Shard ${shardId} ${state} to ${to}`), sourceNodeId: from, operation, region, ended }
    },

    electShardLeader: async (request, call) => {
      const server = parts()
      const target = field('new_leader_node_id', request.newLeaderNodeId, nodeId)
      const { shardId, replicas } = ownShard(server, request.shardId).shard
      if (!replicas.includes(target))
        throw badField(
          'new_leader_node_id',
          `${target} is no replica of shard ${shardId}; these are: ${replicas.join(', ')}`,
        )
      servingNode(server, 'new_leader_node_id', target)
      if (request.validateOnly) return validated(`Node ${target} would lead shard ${shardId}`)
      const { shard } = await handOverShard({ operation: '', shardId, target }, call)
      if (shard?.leader === target) return succeeded(`Node ${target} is now leader for shard ${shardId}`)
      throw new MeridianError(
        'UNAVAILABLE',
        `${target} did not take shard ${shardId}; ${shard?.leader || 'no node'} leads it`,
      )
    },
  }
}

function ownShard(server: ClusterParts, text: string): OwnedShard {
  const id = field('shard_id', text, parseShardId)
  const found = server.inventory.findShard(id)
  if (found === undefined) server.inventory.checkComplete(`shard ${id}`)
  if (found === undefined) throw new MeridianError('SHARD_UNKNOWN', `no shard ${id} is known; GET /shards lists all`)
  requireHere(server, `shard ${found.shard.shardId}`, found.range.owner)
  return found
}

function servingNode({ inventory, region }: ClusterParts, name: string, id: NodeId): NodeRecord {
  const known = inventory.findNode(id)
  if (known === undefined)
    throw new MeridianError('NODE_UNKNOWN', `no node ${id} is known`, { details: { field: name } })
  if (known.region !== region)
    throw badField(
      name,
      `${id} is in ${known.region} and the shard in ${region}; to change its region, transfer its range`,
    )
  const { node } = known
  if ('duty' in node && canGetReplicas(node)) return node
  const state = 'duty' in node ? `is ${node.duty === 'serving' ? node.status : node.duty}` : 'has not started'
  throw new MeridianError('NODE_BUSY', `node ${id} ${state}: choose one that is HEALTHY`, { details: { field: name } })
}

/** The replica to give up: one on a node that does not serve, else the one that can most easily fail together with the target. */
function sourceOf(server: ClusterParts, { range, shard }: OwnedShard, to: NodeId, named: NodeId | undefined): NodeId {
  const { inventory, region } = server
  const { shardId, replicas } = shard
  if (replicas.includes(to)) throw badField('target_node_id', `${to} is a replica of shard ${shardId} already`)
  const target = servingNode(server, 'target_node_id', to)
  if (named !== undefined && !replicas.includes(named))
    throw badField('source_node_id', `${named} is no replica of shard ${shardId}; these are: ${replicas.join(', ')}`)
  const held = (node: NodeRecord): number => inventory.holdings(region, node.nodeId).held
  const near = (node: NodeRecord): number => crowding(target, [node], spreadOf(range))
  const [best] = inventory
    .nodes(region)
    .filter((node) => replicas.includes(node.nodeId))
    .toSorted((a, b) => Number(canGetReplicas(a)) - Number(canGetReplicas(b)) || near(b) - near(a) || held(b) - held(a))
  const source = named ?? best?.nodeId
  if (source === undefined) throw badField('source_node_id', `name one of ${replicas.join(', ')}`)
  return source
}
