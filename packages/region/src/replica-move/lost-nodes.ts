import { formatMs, isPartition, nodesOutOfService } from '@meridian/topology'
import type { NodeId, NodeLoads, NodeRecord } from '@meridian/topology'

export interface LossSight {
  readonly nodes: readonly NodeRecord[]
  readonly load: NodeLoads
  readonly wallMs: number
  readonly replaceAfterMs: number
  /** Whether too many nodes are silent at once to declare them dead (R17). */
  readonly isBraked: boolean
}

export interface DownNode {
  readonly nodeId: NodeId
  /**
   * Time until its replicas move to other nodes, ms. Infinite while half of the nodes are down: this looks like a
   * partition, not like their death.
   */
  readonly replacedInMs: number
}

/** The nodes that are down, except those that were decommissioned or replaced (R22). */
export function downNodes({ nodes, load, wallMs, replaceAfterMs, isBraked }: LossSight): DownNode[] {
  // Otherwise the machines of years would add up to half of the region.
  const isReplaced = ({ nodeId, status, downSinceMs = wallMs }: NodeRecord): boolean =>
    status === 'down' && wallMs - downSinceMs >= replaceAfterMs && (load.get(nodeId)?.replicas ?? 0) === 0
  const out = nodesOutOfService(nodes)
  const present = out.filter((node) => node.duty !== 'decommissioned' && !isReplaced(node))
  const down = present.filter(({ status }) => status === 'down')
  const isTooMany = isBraked || isPartition(down.length, nodes.length - out.length + present.length)
  return down.map(({ nodeId, downSinceMs = wallMs, diskLost = false }) => ({
    nodeId,
    replacedInMs: isTooMany ? Infinity : diskLost ? 0 : Math.max(0, downSinceMs + replaceAfterMs - wallMs),
  }))
}

/**
 * The nodes whose replicas move to other nodes: those that are leaving or decommissioned, and those that were down for
 * too long or have lost their disk.
 */
export function lostNodes(sight: LossSight): ReadonlySet<NodeId> {
  const going = nodesOutOfService(sight.nodes).filter(({ duty }) => duty === 'leaving' || duty === 'decommissioned')
  const dead = downNodes(sight).filter(({ replacedInMs }) => replacedInMs === 0)
  return new Set([...going, ...dead].map(({ nodeId }) => nodeId))
}

/** Why the replicas of one of the `lostNodes` move. */
export function lossText({ nodeId, duty, diskLost, downSinceMs }: NodeRecord, wallMs: number): string {
  if (duty === 'leaving' || duty === 'decommissioned') return `node ${nodeId} is being decommissioned`
  if (diskLost === true) return `node ${nodeId} has lost its disk`
  return `node ${nodeId} was down for ${formatMs(wallMs - (downSinceMs ?? wallMs))}`
}
