import { withTimeLimit } from '@meridian/loop'
import type { Clock, LoopScope } from '@meridian/loop'
import { isMeridianError, rangeId, shardId } from '@meridian/topology'
import type { NodeId, NodeRecord } from '@meridian/topology'
import { RegionLimits } from '../region-timing.ts'
import type { RegionView } from '../region-view.ts'
import type { ReplicaPositions } from '../replica-move/replica-positions.ts'
import type { LostLife } from './early-death.ts'

/** Pause before each probe, ms. Meanwhile the controller hears of other nodes that have the same fault. */
const PROBE_PAUSE_MS = 20
/** After this time, ms, only the silence of a node counts. */
const PROBING_MS_MAX = 1000
/** Every node answers a question about positions. One about no shard would ask for all. */
const ANY_SHARD = shardId(rangeId(1), 0)

export interface NodeProbesOptions {
  readonly view: Pick<RegionView, 'nodes'>
  readonly positions: ReplicaPositions
  readonly clock: Clock
  readonly scope: LoopScope
  readonly onRefused: () => void
}

/** Calls nodes whose stream broke, until they answer. One call is not enough: a process that dies may still accept it. */
export class NodeProbes {
  readonly #options: NodeProbesOptions
  readonly #lost = new Map<NodeId, LostLife>()
  /** When a stream last broke while no further node could be probed. */
  #overflowMs = -Infinity

  constructor(options: NodeProbesOptions) {
    this.#options = options
  }

  /** Empty while more streams break than are probed: in a large region, the probed nodes alone would look like a small fault. */
  get lost(): LostLife[] {
    return this.#options.clock.nowMs() - this.#overflowMs < PROBING_MS_MAX ? [] : [...this.#lost.values()]
  }

  begin(id: NodeId): void {
    const { view, clock, scope } = this.#options
    const node = view.nodes.get(id)?.node
    if (node?.status !== 'up' || this.#lost.has(id)) return
    if (this.#lost.size >= RegionLimits.nodesPerTxnMax) return void (this.#overflowMs = clock.nowMs())
    this.#lost.set(id, { nodeId: id, nodeEpoch: node.nodeEpoch, isRefused: false })
    scope.start('probe', (signal) =>
      withTimeLimit(clock, PROBING_MS_MAX, (late) => this.#probe(node, late), signal)
        .catch(() => {})
        .finally(() => this.#lost.delete(id)),
    )
  }

  async #probe(node: NodeRecord, signal: AbortSignal): Promise<void> {
    const { view, positions, clock, onRefused } = this.#options
    const { nodeId, nodeEpoch } = node
    for (;;) {
      await clock.sleep(PROBE_PAUSE_MS, signal)
      if (view.nodes.get(nodeId)?.node.nodeEpoch !== nodeEpoch) return
      try {
        return void (await positions.positions(node, [ANY_SHARD], signal))
      } catch (error) {
        signal.throwIfAborted()
        // The connection broke during the call.
        if (isMeridianError(error, 'OUTCOME_UNKNOWN')) continue
        if (!isMeridianError(error, 'UNAVAILABLE')) return
        if (this.#lost.get(nodeId)?.isRefused === true) continue
        this.#lost.set(nodeId, { nodeId, nodeEpoch, isRefused: true })
        onRefused()
      }
    }
  }
}
