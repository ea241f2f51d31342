import type { MeridianClient } from '@meridian/client'
import { factsOf } from '@meridian/topology'
import type { NodeId, NodeRecord, RegionId } from '@meridian/topology'

/** A data node, and the numbers of shards that it leads and holds. Standby copies count as held. */
export interface NodeView extends NodeRecord {
  readonly shardsLed: number
  readonly shardsHeld: number
}

/** In order of id. Undefined if the map of the region has not arrived. */
export function nodesIn(router: MeridianClient['router'], region: RegionId): NodeView[] | undefined {
  const known = router.knownMap(region)
  if (known === undefined) return undefined
  const { pages, nodes } = known
  const [led, held] = [new Map<NodeId, number>(), new Map<NodeId, number>()]
  for (const { rangeId } of pages.values()) {
    const page = pages.get(rangeId)
    if (page === undefined) continue
    const facts = factsOf(page)
    for (const [node, shards] of facts.held) held.set(node, (held.get(node) ?? 0) + shards)
    for (const { nodeId, shards } of facts.leaders) led.set(nodeId, (led.get(nodeId) ?? 0) + shards)
  }
  return nodes
    .values()
    .map((node) => ({ ...node, shardsLed: led.get(node.nodeId) ?? 0, shardsHeld: held.get(node.nodeId) ?? 0 }))
    .toSorted((a, b) => a.nodeId.localeCompare(b.nodeId, 'en', { numeric: true }))
}
