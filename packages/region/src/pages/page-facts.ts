import { nodesOfShard, shardAt, shardCount } from '@meridian/topology'
import type { NodeEpoch, NodeId, Page, Shard } from '@meridian/topology'

/** One life of a node, and how many shards of a page it leads. */
export interface PageLeader {
  readonly nodeId: NodeId
  readonly nodeEpoch: NodeEpoch
  readonly shards: number
}

/** Facts of a page that are needed often, by node instead of by shard. */
export interface PageFacts {
  /** For each node that holds shards of the page, also as a learner: the positions of these shards in the page. */
  readonly places: ReadonlyMap<NodeId, readonly number[]>
  readonly leaders: readonly PageLeader[]
  readonly leaderless: readonly Shard[]
  /** The numbers of replicas that shards of the page have. */
  readonly replicaCounts: ReadonlySet<number>
}

/** A page never changes, so its facts are collected once. */
const known = new WeakMap<Page, PageFacts>()

/** Whether every shard of the page has this number of replicas. */
export function haveReplicas(page: Page, count: number): boolean {
  const { replicaCounts } = factsOf(page)
  return replicaCounts.size === 1 && replicaCounts.has(count)
}

/** Cached: a round over the whole region costs a few steps per page, and only changed pages are read in full. */
export function factsOf(page: Page): PageFacts {
  const before = known.get(page)
  if (before !== undefined) return before
  const places = new Map<NodeId, number[]>()
  const leaders = new Map<NodeId, { nodeId: NodeId; nodeEpoch: NodeEpoch; shards: number }[]>()
  const leaderless: Shard[] = []
  const replicaCounts = new Set<number>()
  for (let place = 0; place < shardCount(page); place += 1) {
    const shard = page.packed?.placement(place) ?? shardAt(page, place)
    replicaCounts.add(shard.replicas.length)
    for (const node of nodesOfShard(shard)) {
      const held = places.get(node)
      if (held === undefined) places.set(node, [place])
      else held.push(place)
    }
    if (shard.status === 'leaderless') {
      leaderless.push(shardAt(page, place))
      continue
    }
    const { leader: nodeId, leaderNodeEpoch: nodeEpoch } = shard
    const lives = leaders.getOrInsert(nodeId, [])
    const life = lives.find((each) => each.nodeEpoch === nodeEpoch)
    if (life === undefined) lives.push({ nodeId, nodeEpoch, shards: 1 })
    else life.shards += 1
  }
  const facts = { places, leaders: [...leaders.values()].flat(), leaderless, replicaCounts }
  known.set(page, facts)
  return facts
}

/** The shards of the page that any of these nodes holds, in key order. */
export function shardsOn(page: Page, nodes: readonly NodeId[]): Shard[] {
  const { places } = factsOf(page)
  const found = new Set(nodes.flatMap((node) => places.get(node) ?? []))
  return [...found].toSorted((a, b) => a - b).map((place) => shardAt(page, place))
}

/** See `PackedPage.changedSince`. Also undefined if one of them is absent or not packed. */
export const changedPlaces = (before: Page | undefined, after: Page | undefined): number[] | undefined =>
  before?.packed && after?.packed?.changedSince(before.packed)
