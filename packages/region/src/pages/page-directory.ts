import { factsOf, getOrInsert, shardIdParts } from '@meridian/topology'
import type { NodeId, Page, RangeId, ShardId } from '@meridian/topology'

/** Finds the pages of a node or a shard without a look at all pages. A change costs a few steps for each node of its page. */
export class PageDirectory {
  readonly #byNode = new Map<NodeId, Set<RangeId>>()
  readonly #byBirth = new Map<RangeId, Set<RangeId>>()

  /** Both are packed pages of one range. Undefined: there was none, or there is none now. */
  replace(before: Page | undefined, after: Page | undefined): void {
    if (before !== undefined) {
      unlist(this.#byNode, factsOf(before).held.keys(), before)
      unlist(this.#byBirth, before.packed?.birthRanges ?? [], before)
    }
    if (after !== undefined) {
      list(this.#byNode, factsOf(after).held.keys(), after)
      list(this.#byBirth, after.packed?.birthRanges ?? [], after)
    }
  }

  ofNode(node: NodeId): ReadonlySet<RangeId> {
    return this.#byNode.get(node) ?? new Set()
  }

  /** Not each of them has the shard. */
  ofShard(shard: ShardId): Iterable<RangeId> {
    return this.#byBirth.get(shardIdParts(shard).range) ?? []
  }
}

function list<K>(index: Map<K, Set<RangeId>>, keys: Iterable<K>, { rangeId }: Page): void {
  for (const key of keys) getOrInsert(index, key, () => new Set()).add(rangeId)
}

function unlist<K>(index: Map<K, Set<RangeId>>, keys: Iterable<K>, { rangeId }: Page): void {
  for (const key of keys) {
    const pages = index.get(key)
    pages?.delete(rangeId)
    if (pages?.size === 0) index.delete(key)
  }
}
