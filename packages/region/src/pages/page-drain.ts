import {
  canGetReplicas,
  chooseLeader,
  factsOf,
  fitToLead,
  nodeSchemaObjection,
  placesOn,
  shardAt,
  shardToken,
} from '@meridian/topology'
import type { Page } from '@meridian/topology'
import { vacate } from './page-leaders.ts'
import type { HandOver, PageIndex } from './page-world.ts'

/** Takes leaderships away from nodes that are up and being drained, or that lack the active schema version, a few at a time (R16). */
export class Drain {
  readonly #index: PageIndex
  readonly handOvers: HandOver[] = []

  constructor(index: PageIndex) {
    this.#index = index
  }

  /**
   * The page after the first half of its hand-overs: a shard loses its drained leader if another replica can lead it. A
   * frozen page does not change, because the operation that froze it still needs its leaders.
   */
  relieved(page: Page): Page {
    const index = this.#index
    const { world, nodes } = index
    if (this.handOvers.length >= world.handOversMax || page.freeze !== undefined || !index.isCurrent(page)) return page
    const range = index.range(page.rangeId) ?? page
    const drained = factsOf(page).leaders.flatMap(({ nodeId }) => {
      const node = nodes.get(nodeId)
      return node?.duty === 'serving' && nodeSchemaObjection(node, range) === undefined ? [] : nodeId
    })
    let relieved = page
    for (const place of placesOn(page, drained)) {
      if (this.handOvers.length >= world.handOversMax) break
      const shard = shardAt(page, place)
      if (shard.status !== 'assigned' || !drained.includes(shard.leader)) continue
      if (!index.isAlive({ nodeId: shard.leader, nodeEpoch: shard.leaderNodeEpoch })) continue
      const target = chooseLeader(fitToLead(shard.replicas, nodes, range), world.nodes, index.tally.loads)
      if (target === undefined || !canGetReplicas(target)) continue
      index.tally.add(target.nodeId, { leaders: 1 })
      relieved = vacate(relieved, place)
      const token = shardToken(relieved, shardAt(relieved, place))
      this.handOvers.push({ shardId: shard.shardId, target: target.nodeId, token })
    }
    return relieved
  }
}
