import type { NodeId, NodeLoads, Page, RangeId } from '@meridian/topology'
import { factsOf } from './page-facts.ts'

/** How many shards each node holds and leads in a set of pages that changes. */
export class ShardCounts {
  readonly #pages = new Map<RangeId, Page>()
  readonly #nodes = new Map<NodeId, { replicas: number; readonly ledByEpoch: Map<bigint, number> }>()

  /** Costs one comparison for each page that is the same as in the last call. */
  update(pages: ReadonlyMap<RangeId, { readonly page: Page }>): void {
    for (const [id, page] of this.#pages) {
      if (pages.get(id)?.page === page) continue
      this.#pages.delete(id)
      this.#count(page, -1)
    }
    for (const [id, { page }] of pages) {
      if (this.#pages.has(id)) continue
      this.#pages.set(id, page)
      this.#count(page, 1)
    }
  }

  /** No copy: it shows later updates too. @param lives the node epochs whose leaderships count */
  loads(lives: ReadonlyMap<NodeId, bigint>): NodeLoads {
    return {
      get: (node) => {
        const { replicas = 0, ledByEpoch } = this.#nodes.get(node) ?? {}
        return replicas === 0 ? undefined : { replicas, leaders: ledByEpoch?.get(lives.get(node) ?? -1n) ?? 0 }
      },
    }
  }

  #count(page: Page, sign: 1 | -1): void {
    const { places, leaders } = factsOf(page)
    for (const [node, { length }] of places) {
      const known = this.#nodes.get(node)
      if (known === undefined) this.#nodes.set(node, { replicas: length, ledByEpoch: new Map() })
      else known.replicas += sign * length
    }
    for (const { nodeId, nodeEpoch, shards } of leaders) {
      const led = this.#nodes.get(nodeId)?.ledByEpoch
      led?.set(nodeEpoch, (led.get(nodeEpoch) ?? 0) + sign * shards)
    }
  }
}
