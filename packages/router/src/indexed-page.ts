import type { PackedPage, RegionId } from '@meridian/topology'
import { KeyTable } from './key-table.ts'
import type { StoredNodes } from './stored-nodes.ts'

/**
 * A page that is ready for look-ups. The label of a shard is 1 plus the `nodeNumber` of its leader, or 0. It is the table itself and
 * does not have one, because each further object costs a look-up one more wait for memory.
 */
export class IndexedPage extends KeyTable {
  /** False from a change of the page until `follow` takes the new version. */
  isCurrent = false
  packed: PackedPage
  readonly region: RegionId
  readonly nodes: StoredNodes

  /** @throws Error if the name of a node cannot be read */
  constructor(packed: PackedPage, region: RegionId, nodes: StoredNodes) {
    super(packed.starts(), packed.end)
    this.packed = packed
    this.region = region
    this.nodes = nodes
    this.#label(packed)
  }

  /**
   * Takes the leaders of a later version of the page. The bounds of shards rarely change, and then also the generation does.
   *
   * @returns false if that version may have other shards
   * @throws as the constructor
   */
  follow(next: PackedPage): boolean {
    const { generation, startsSum, count, start, end } = this.packed
    const isAlike = next.generation === generation && next.count === count && next.start === start && next.end === end
    if (isAlike && next.startsSum === startsSum) this.#label(next)
    return this.packed === next
  }

  #label(packed: PackedPage): void {
    const labels = [0]
    for (let node = 0; node < packed.nodeCount; node += 1) labels.push(1 + packed.nodeNumber(node))
    this.relabel((shard) => labels[1 + packed.leaderIndex(shard)] ?? 0)
    this.packed = packed
    this.isCurrent = true
  }
}
