import type { MeridianClient } from '@meridian/client'
import { factsOf } from '@meridian/topology'
import type { NodeId, NodeRecord, PoolName, RegionId } from '@meridian/topology'

/** A data node, and the numbers of shards that it leads and holds. Standby copies count as held. */
export interface NodeView extends NodeRecord {
  readonly shardsLed: number
  readonly shardsHeld: number
}

export interface RegionNodes {
  /** In order of id. */
  readonly nodes: readonly NodeView[]
  /** The highest number of replicas that a shard has in the region, by its pool. */
  readonly mostReplicas: ReadonlyMap<PoolName | undefined, number>
}

/** Undefined if the map of the region has not arrived. */
export function nodesIn(router: MeridianClient['router'], region: RegionId): RegionNodes | undefined {
  const known = router.knownMap(region)
  if (known === undefined) return undefined
  const { pages, nodes } = known
  const [led, held] = [new Map<NodeId, number>(), new Map<NodeId, number>()]
  const mostReplicas = new Map<PoolName | undefined, number>()
  for (const { rangeId } of pages.values()) {
    const page = pages.get(rangeId)
    if (page === undefined) continue
    const facts = factsOf(page)
    for (const [node, shards] of facts.held) held.set(node, (held.get(node) ?? 0) + shards)
    for (const { nodeId, shards } of facts.leaders) led.set(nodeId, (led.get(nodeId) ?? 0) + shards)
    const [holder] = facts.held.keys()
    const pool = holder && nodes.get(holder)?.pool
    mostReplicas.set(pool, Math.max(mostReplicas.get(pool) ?? 1, ...facts.replicaCounts))
  }
  const views = nodes
    .values()
    .map((node) => ({ ...node, shardsLed: led.get(node.nodeId) ?? 0, shardsHeld: held.get(node.nodeId) ?? 0 }))
  return { nodes: views.toSorted((a, b) => a.nodeId.localeCompare(b.nodeId, 'en', { numeric: true })), mostReplicas }
}
