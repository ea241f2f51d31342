import { nodesOutOfService, packedOf, placesOn } from '@meridian/topology'
import type { NodeDuty, NodeId, RangeId } from '@meridian/topology'
import type { ControllerState } from './controller-core.ts'
import { downNodes } from '../replica-move/lost-nodes.ts'
import type { DownNode } from '../replica-move/lost-nodes.ts'
import type { LoadKeeper } from '../load/load-keeper.ts'
import type { RegionView } from '../region-view.ts'

/** Progress of a node that shall lose its leaderships, or also its replicas. */
export interface DrainProgress {
  readonly nodeId: NodeId
  readonly duty: NodeDuty
  readonly led: number
  readonly held: number
  /** Shards that would stop without this node: their other replicas that are up are no write quorum. */
  readonly indispensable: number
}

/** Why the controller holds back: the brake on mass failover, nodes that may return, and unfinished drains. */
export interface ControllerHealth {
  /** Set while too many nodes are silent at once to declare them all dead (safety 4.9). */
  readonly brake: { readonly onMs: number; readonly silent: readonly NodeId[]; readonly nextInMs: number } | undefined
  readonly drains: readonly DrainProgress[]
  /** Nodes that are down and hold replicas. */
  readonly down: readonly (DownNode & Pick<DrainProgress, 'held'>)[]
  /** Nodes that are up but slow, with the figures that show it. */
  readonly slow: readonly { readonly nodeId: NodeId; readonly evidence: string }[]
  /** Ranges with a shard that has more requests than the range allows. */
  readonly hot: readonly RangeId[]
}

export function healthOf(
  state: ControllerState,
  view: RegionView,
  loads: LoadKeeper,
  nowMs: number,
  wallMs: number,
): ControllerHealth {
  const { on } = state.brake
  const { replaceAfterMs } = state.timing
  const nodes = view.nodeRecords()
  const { load } = view
  const down = downNodes({ nodes, load, wallMs, replaceAfterMs, isBraked: on !== undefined })
  return {
    brake:
      on === undefined
        ? undefined
        : {
            onMs: nowMs - on.sinceMs,
            silent: state.watches.overdue(nowMs, state.nodeWaitMs),
            nextInMs: Math.max(0, on.nextMs - nowMs),
          },
    drains: nodesOutOfService(nodes)
      .filter((node) => node.duty !== 'serving' && node.duty !== 'decommissioned')
      .map(({ nodeId, duty }) => ({
        nodeId,
        duty,
        ...view.counts.holdings(nodeId),
        indispensable: indispensableFor(view, nodeId),
      })),
    down: down
      .map((node) => ({ ...node, held: view.counts.holdings(node.nodeId).held }))
      .filter(({ held }) => held > 0),
    slow: [...loads.survey.slow].map(([nodeId, { evidence }]) => ({ nodeId, evidence })),
    hot: loads.hot,
  }
}

function indispensableFor(view: RegionView, id: NodeId): number {
  const isOther = (node: NodeId): boolean => node !== id && view.nodes.get(node)?.node.status === 'up'
  return view
    .pagesOf(id)
    .flatMap((page) => (page.role === 'standby' ? [] : placesOn(page, [id]).map((at) => packedOf(page).placement(at))))
    .filter(({ replicas }) => replicas.includes(id) && 2 * replicas.filter(isOther).length <= replicas.length).length
}
