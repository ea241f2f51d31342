import { factsOf, getOrInsert, sum } from '@meridian/topology'
import type { NodeId, NodeLoads, NodeRecord, Page } from '@meridian/topology'

/** How many shards a node leads, in any of its lives, and holds. Those of ranges that the region only follows count too. */
export interface NodeHoldings {
  readonly led: number
  readonly held: number
}

interface Counts {
  held: number
  /** Of `held`, those in pages that the region owns. */
  owned: number
  readonly ledByEpoch: Map<bigint, number>
}

const noCounts = (): Counts => ({ held: 0, owned: 0, ledByEpoch: new Map() })

/** How many shards each node holds and leads in a set of pages that changes. */
export class ShardCounts {
  readonly #nodes = new Map<NodeId, Counts>()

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
        if (counts === undefined || counts.held === 0) return undefined
        const record = recordOf(node)
        const leaders = record?.status === 'up' ? counts.ledByEpoch.get(record.nodeEpoch) : 0
        return { replicas: counts.held, leaders: leaders ?? 0 }
      },
    }
  }

  holdings(node: NodeId): NodeHoldings {
    const { held, ledByEpoch } = this.#nodes.get(node) ?? noCounts()
    return { led: sum(ledByEpoch.values()), held }
  }

  /** The replicas of the node in pages that the region owns. */
  owned(node: NodeId): number {
    return this.#nodes.get(node)?.owned ?? 0
  }

  #count(page: Page, sign: 1 | -1): void {
    const { held, leaders } = factsOf(page)
    for (const [node, shards] of held) {
      const counts = getOrInsert(this.#nodes, node, noCounts)
      counts.held += sign * shards
      if (page.role === 'owner') counts.owned += sign * shards
    }
    for (const { nodeId, nodeEpoch, shards } of leaders) {
      const led = getOrInsert(this.#nodes, nodeId, noCounts).ledByEpoch
      const count = (led.get(nodeEpoch) ?? 0) + sign * shards
      if (count === 0) led.delete(nodeEpoch)
      else led.set(nodeEpoch, count)
    }
  }
}
