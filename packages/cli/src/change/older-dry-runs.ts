// Servers up to 0.4.0 have no PreviewService, so their rules are repeated here. Change nothing: delete this file when 0.4.0 is
// no longer the previous release.
import type { MeridianClient } from '@meridian/client'
import {
  beginMove,
  canGetReplicas,
  decideOwnership,
  inability,
  MeridianError,
  nodeCan,
  nodesIn,
  operationId,
  poolCan,
  poolObjection,
  poolOfShard,
  RangeMap,
} from '@meridian/topology'
import type { NodeDuty, NodeId, RangeDescriptor, RegionId } from '@meridian/topology'
import type { Change } from './dry-run.ts'
import type { RouteMap, ShardView } from '../ask/map-view.ts'
import { storedShard } from '../commands/shard/move-check.ts'
import type { MoveOrder } from '../commands/shard/move-check.ts'
import type { NodeView, RegionNodes } from '../commands/node/view.ts'

/**
 * What a server would make of these ranges, by the rules that it decides with.
 *
 * @throws MeridianError with which it would refuse
 */
export function changedRanges(
  router: MeridianClient['router'],
  ranges: readonly RangeDescriptor[],
  command: Change,
): readonly RangeDescriptor[] {
  const [first] = ranges
  if (first === undefined) return []
  // Neither kind of command takes a new range id.
  const context = { operation: operationId('dry-run'), stamp: first.stamp, nextRangeId: first.rangeId }
  const before = RangeMap.empty.apply(ranges)
  const decision = decideOwnership(before, command, context)
  if (!decision.ok) throw decision.error
  for (const put of decision.puts) checkPool(router, before.get(put.keyspace, put.start) ?? put, put, command)
  return decision.puts
}

/** What the servers ask of the nodes of a range. */
function checkPool(
  router: MeridianClient['router'],
  old: RangeDescriptor,
  range: RangeDescriptor,
  command: Change,
): void {
  const regions = [range.owner, ...range.standbys]
  const nodesOf = (region: RegionId) => router.knownMap(region)?.nodes.values()
  for (const region of regions) {
    if (!router.map.global.regions.has(region))
      throw new MeridianError('REGION_UNKNOWN', `there is no region ${region}`)
    const isNew = region !== old.owner && (region === range.owner || !old.standbys.includes(region))
    const objection = isNew ? poolObjection(nodesOf(region), range) : undefined
    if (objection !== undefined) throw new MeridianError('NOT_ENOUGH_NODES', `${region} ${objection}`)
  }
  if (command.kind === 'assign' || range.pool === undefined) return
  const { replicas = 1, splitBytes, splitRequests, mergeBytes } = command.policy
  const needs = { replicas: replicas > 1, split: splitBytes || splitRequests, merge: mergeBytes }
  const nodes = regions.flatMap((region) => nodesOf(region) ?? [])
  for (const ability of ['replicas', 'split', 'merge'] as const)
    if (needs[ability] && !poolCan(nodes, range, ability)) throw inability(range, ability)
}

/**
 * The nodes that could get the replica, by the map: `to`, or all among which the controller chooses.
 *
 * @throws MeridianError with which the controller would refuse
 */
export function moveTargets(map: RouteMap, view: ShardView, { from, to }: MoveOrder): readonly NodeId[] {
  const { page, shard, nodes } = storedShard(map, view)
  const id = view.shardId
  if (!shard.replicas.includes(from))
    throw new MeridianError('INVALID_ARGUMENT', `Node ${from} is no replica of shard ${id}.`)
  const pool = poolOfShard(nodes, shard)
  if (!poolCan(nodes, pool, 'replicas')) throw inability(pool, 'replicas')
  const free = nodesIn(nodes, pool).filter((node) => canGetReplicas(node) && !shard.replicas.includes(node.nodeId))
  const targets = to === undefined ? free.map(({ nodeId }) => nodeId).toSorted() : [to]
  const [first] = targets
  if (first === undefined) throw new MeridianError('NOT_ENOUGH_NODES', 'No node is there to take the replica.')
  const decision = beginMove(page, id, first, nodes)
  if (!decision.ok) throw decision.error
  return targets
}

/** @throws MeridianError with which the controller would refuse */
export function checkDuty(region: RegionNodes, node: NodeView, wanted: Exclude<NodeDuty, 'serving'>): void {
  const { nodeId: id, duty, shardsLed, shardsHeld } = node
  if (duty === 'decommissioned' && wanted === 'draining')
    throw new MeridianError('NODE_DECOMMISSIONED', `Node ${id} was decommissioned. This cannot be undone.`)
  const others = region.nodes.filter(
    (other) => other !== node && other.pool === node.pool && canGetReplicas(other),
  ).length
  const isSpare = node.pool !== undefined && shardsHeld === 0
  const leaving = region.mostReplicas.get(node.pool) ?? 1
  const needed = isSpare ? 0 : { draining: 1, leaving, decommissioned: 0 }[wanted]
  if (needed > 0 && shardsLed > 0 && !nodeCan(node, 'replicas')) throw inability(node, 'replicas')
  if (others < needed) {
    throw new MeridianError('NOT_ENOUGH_NODES', `At least ${needed} other nodes must serve; ${others} do.`, {
      details: { needed: String(needed), up: String(others) },
    })
  }
}
