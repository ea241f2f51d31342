import { chooseLeader, canGetReplicas, shardToken } from '@meridian/topology'
import type { NodeId, NodeRecord, Page } from '@meridian/topology'
import { factsOf } from './page-facts.ts'
import { vacate } from './page-leaders.ts'
import type { HandOver, PageIndex } from './page-world.ts'

const byDuty = (nodes: readonly NodeRecord[]) => ({
  staying: nodes.filter(canGetReplicas),
  drained: new Set(nodes.filter((node) => node.status === 'up' && !canGetReplicas(node)).map(({ nodeId }) => nodeId)),
})
/** Each round asks, and nodes rarely change. */
const sorted = new WeakMap<readonly NodeRecord[], ReturnType<typeof byDuty>>()

/** Takes leaderships away from nodes that are up and being drained, a few at a time (R16). */
export class Drain {
  readonly #index: PageIndex
  readonly #drained: ReadonlySet<NodeId>
  readonly #staying: readonly NodeRecord[]
  readonly handOvers: HandOver[] = []

  constructor(index: PageIndex) {
    this.#index = index
    const { staying, drained } = sorted.getOrInsertComputed(index.world.nodes, byDuty)
    this.#staying = staying
    this.#drained = drained
  }

  /**
   * The page after the first half of its hand-overs: a shard loses its drained leader if another replica can lead it. A
   * frozen page does not change, because the operation that froze it still needs its leaders.
   */
  relieved(page: Page): Page {
    if (this.#drained.size === 0 || page.freeze !== undefined || !this.#index.isCurrent(page)) return page
    const { world, lives } = this.#index
    if (!factsOf(page).leaders.some(({ nodeId }) => this.#drained.has(nodeId))) return page
    let relieved = page
    for (const [place, shard] of page.shards.entries()) {
      if (this.handOvers.length >= world.handOversMax) break
      if (shard.status !== 'assigned' || !this.#drained.has(shard.leader)) continue
      if (lives.get(shard.leader) !== shard.leaderNodeEpoch) continue
      const target = chooseLeader(shard.replicas, this.#staying, this.#index.tally.loads)
      if (target === undefined) continue
      this.#index.tally.add(target.nodeId, { leaders: 1 })
      relieved = vacate(relieved, shard.shardId)
      const nobody = relieved.shards[place]
      if (nobody === undefined) throw new Error(`shard ${shard.shardId} is not where it was`)
      this.handOvers.push({ shardId: shard.shardId, target: target.nodeId, token: shardToken(relieved, nobody) })
    }
    return relieved
  }
}
