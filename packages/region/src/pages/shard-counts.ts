import { factsOf } from '@meridian/topology'
import type { NodeId, NodeLoads, NodeRecord, Page } from '@meridian/topology'

/** How many shards each node holds and leads in a set of pages that changes. */
export class ShardCounts {
  readonly #nodes = new Map<NodeId, { replicas: number; readonly ledByEpoch: Map<bigint, number> }>()

  constructor(pages: Iterable<Page> = []) {
    for (const page of pages) this.replace(undefined, page)
  }

  /** Undefined: there was none, or there is none now. */
  replace(before: Page | undefined, after: Page | undefined): void {
    if (before !== undefined) this.#count(before, -1)
    if (after !== undefined) this.#count(after, 1)
  }

  /** No copy: it shows later changes too. Leaderships of earlier lives, or of nodes that are down, do not count. */
  loads(recordOf: (node: NodeId) => NodeRecord | undefined): NodeLoads {
    return {
      get: (node) => {
        const counts = this.#nodes.get(node)
        if (counts === undefined || counts.replicas === 0) return undefined
        const record = recordOf(node)
        const leaders = record?.status === 'up' ? counts.ledByEpoch.get(record.nodeEpoch) : 0
        return { replicas: counts.replicas, leaders: leaders ?? 0 }
      },
    }
  }

  #count(page: Page, sign: 1 | -1): void {
    const { held, leaders } = factsOf(page)
    for (const [node, shards] of held) {
      const known = this.#nodes.get(node)
      if (known === undefined) this.#nodes.set(node, { replicas: shards, ledByEpoch: new Map() })
      else known.replicas += sign * shards
    }
    for (const { nodeId, nodeEpoch, shards } of leaders) {
      const led = this.#nodes.get(nodeId)?.ledByEpoch
      const count = (led?.get(nodeEpoch) ?? 0) + sign * shards
      if (count === 0) led?.delete(nodeEpoch)
      else led?.set(nodeEpoch, count)
    }
  }
}
