import type { NodeStatus } from '@meridian/protocol'
import type { NodeId, NodeRecord, ShardId } from '@meridian/topology'
import { replicasWanted } from '../owned-ranges.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import { factsOf, haveReplicas } from '../pages/page-facts.ts'
import type { RegionView } from '../region-view.ts'

/** The status of a node in one word. `down` takes precedence over every duty except `decommissioned`. */
function statusOf({ status, duty }: NodeRecord): string {
  if (duty === 'decommissioned' || (status === 'up' && duty !== 'serving')) return duty
  return status
}

export interface NodeHoldings {
  readonly led: number
  readonly held: number
}

/** How many shards a node leads and holds, including those of ranges that the region only follows. */
export function nodeLoadOf(view: Pick<RegionView, 'pagesOf'>, id: NodeId): NodeHoldings {
  let [led, held] = [0, 0]
  for (const page of view.pagesOf(id)) {
    const { places, leaders } = factsOf(page)
    held += places.get(id)?.length ?? 0
    for (const { nodeId, shards } of leaders) if (nodeId === id) led += shards
  }
  return { led, held }
}

export interface MissingReplicas {
  readonly wanted: number
  /** Replicas on nodes that are up. */
  readonly there: number
  readonly shards: number
  /** Of these shards, those for which a replica is being copied. */
  readonly copying: number
  /** How far these copies are, 0 to 1 each, as far as that is known. */
  readonly copied?: readonly number[] | undefined
}

/** Counts the shards that the region owns and that have fewer replicas on nodes that are up than their ranges want. */
export function missingReplicas(
  view: Pick<RegionView, 'pages' | 'nodeRecords'>,
  ranges: Pick<OwnedRanges, 'get'>,
  progress?: ReadonlyMap<ShardId, number>,
): MissingReplicas[] {
  const down = new Set(view.nodeRecords().flatMap(({ status, nodeId }) => (status === 'down' ? [nodeId] : [])))
  const found = new Map<string, MissingReplicas>()
  for (const { page } of view.pages.values()) {
    const { places } = factsOf(page)
    const wanted = replicasWanted(ranges, page)
    const isComplete = haveReplicas(page, wanted) && down.isDisjointFrom(places)
    if (page.role === 'standby' || isComplete) continue
    for (const { shardId, replicas, change } of page.shards) {
      const there = replicas.filter((node) => !down.has(node)).length
      if (there >= wanted) continue
      const { shards, copying, copied } = found.get(`${wanted} ${there}`) ?? { shards: 0, copying: 0 }
      const share = progress?.get(shardId)
      const more = Number(change?.kind === 'joining')
      found.set(`${wanted} ${there}`, {
        wanted,
        there,
        shards: shards + 1,
        copying: copying + more,
        copied: share === undefined ? copied : [...(copied ?? []), share],
      })
    }
  }
  return [...found.values()].toSorted((a, b) => a.there - b.there)
}

/** The nodes of the region as this server sees them, sorted by id. Any server can answer, not only the controller. */
export function nodeStatuses(view: RegionView): NodeStatus[] {
  const led = new Map<NodeId, number>()
  const held = new Map<NodeId, number>()
  for (const { page } of view.pages.values()) {
    const { places, leaders } = factsOf(page)
    for (const [node, { length }] of places) held.set(node, (held.get(node) ?? 0) + length)
    for (const { nodeId, shards } of leaders) led.set(nodeId, (led.get(nodeId) ?? 0) + shards)
  }
  return view
    .nodeRecords()
    .toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : 1))
    .map((node) => ({
      nodeId: node.nodeId,
      zone: node.zone,
      address: node.address,
      nodeEpoch: node.nodeEpoch,
      status: statusOf(node),
      shardsLed: led.get(node.nodeId) ?? 0,
      shardsHeld: held.get(node.nodeId) ?? 0,
      silentMs: BigInt(Math.max(0, Math.round(view.silentMs(node.nodeId)))),
    }))
}
