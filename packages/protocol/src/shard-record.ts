import { packedOf, shardToken } from '@meridian/topology'
import type { NodeId, NodeRecord, Page, RegionId } from '@meridian/topology'
import { toWireToken } from './mapping.ts'
import type { ShardRecord } from './gen/meridian/topology/v1/topology.ts'

/**
 * The full record of shard `index` of `page`, with the addresses of its nodes. A node that is not in `nodes` gets an
 * empty address: its record has not arrived yet, so it cannot be reached.
 */
export function shardRecordOf(
  page: Page,
  index: number,
  region: RegionId,
  nodes: Pick<ReadonlyMap<NodeId, NodeRecord>, 'get'>,
): ShardRecord {
  const packed = packedOf(page)
  const shard = packed.placement(index)
  const replica = (nodeId: NodeId): { nodeId: NodeId; address: string } => ({
    nodeId,
    address: nodes.get(nodeId)?.address ?? '',
  })
  const { change } = shard
  const leader = shard.status === 'assigned' ? shard.leader : undefined
  return {
    shardId: packed.shardId(index),
    rangeId: page.rangeId,
    keyspace: page.keyspace,
    start: packed.startBytes(index),
    end: packed.startBytes(index + 1),
    token: toWireToken(shardToken(page, shard)),
    region,
    leader: leader ?? '',
    leaderAddress: leader === undefined ? '' : (nodes.get(leader)?.address ?? ''),
    replicas: shard.replicas.map(replica),
    leaderNodeEpoch: shard.status === 'assigned' ? shard.leaderNodeEpoch : 0n,
    role: page.role,
    freezeOperation: page.freeze?.operation ?? '',
    learners: change?.kind === 'joining' ? [replica(change.node)] : [],
    prior: change?.kind === 'joint' ? change.prior.map(replica) : [],
    ownerToken: undefined,
    origin: shard.origin ?? '',
  }
}
