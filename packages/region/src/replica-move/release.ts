import { nodesOfShard, shardIdParts, shardToken, tokensEqual } from '@meridian/topology'
import type { Generation, Key, NodeId, Page, Shard, ShardId } from '@meridian/topology'
import type { OtherRegions, OwnerPage } from '../other-regions.ts'
import type { OwnedRanges } from '../owned-ranges.ts'
import type { RegionView } from '../region-view.ts'
import type { PositionSurvey } from './position-survey.ts'
import { factsOf } from '../pages/page-facts.ts'
import type { ShardPosition } from './replica-positions.ts'

/** A shard of which a node may delete its data, if its log ends in this generation or the leader has its last entry. */
export interface ReleasedShard {
  readonly shardId: ShardId
  readonly generation: Generation
  /** `host:port` */
  readonly leaderAddress: string
}

/**
 * The shards among `asked` that `page` gives to other nodes, and that no page gives to `node`. A standby page proves
 * nothing: if the owner region is lost, each copy may be needed.
 */
export function freeShards(pages: readonly Page[], page: Page, node: NodeId, asked: readonly ShardId[]): Shard[] {
  if (page.role !== 'owner') return []
  const wanted = new Set(asked)
  const found = page.shards.filter(({ shardId, change }) => wanted.has(shardId) && change === undefined)
  if (found.length === 0) return []
  const held = new Set(
    pages.flatMap((each) => (factsOf(each).places.get(node) ?? []).map((place) => each.shards[place]?.shardId)),
  )
  return found.filter((shard) => !held.has(shard.shardId) && !nodesOfShard(shard).includes(node))
}

/** Whether the leader reports that it serves. Then a write quorum has everything that was ever committed here. */
export function isServed(page: Page, shard: Shard, positions: ReadonlyMap<NodeId, ShardPosition>): boolean {
  const position = shard.status === 'assigned' ? positions.get(shard.leader) : undefined
  return position?.role === 'serving' && tokensEqual(position.promised, shardToken(page, shard))
}

export interface ReleaseParts {
  readonly view: Pick<RegionView, 'pages' | 'nodes'>
  readonly ranges: OwnedRanges
  readonly others: Pick<OtherRegions, 'ownerPage'>
  readonly survey: Pick<PositionSurvey, 'askAt'>
}

export interface ReleaseQuestion {
  readonly node: NodeId
  readonly shards: readonly ShardId[]
  /** Keys of these shards. They only help to find the ranges. */
  readonly keys: readonly Key[]
}

/** The shards that other nodes serve without the one that asks, in this region or in the one that owns them now (R23). */
export async function releasedShards(
  parts: ReleaseParts,
  question: ReleaseQuestion,
  signal: AbortSignal,
): Promise<ReleasedShard[]> {
  const { view, ranges, survey } = parts
  const pages = [...view.pages.values()].map(({ page }) => page)
  const here = pages.map((page) => ({ page, addressOf: (node: NodeId) => view.nodes.get(node)?.node.address }))
  const found = [...here, ...pagesElsewhere(parts, question)]
    .filter(({ page }) => ranges.get(page.rangeId)?.generation === page.generation)
    .flatMap(({ page, addressOf }) =>
      freeShards(pages, page, question.node, question.shards).flatMap((shard) =>
        shard.status === 'assigned' ? [{ page, shard, address: addressOf?.(shard.leader) }] : [],
      ),
    )
  const answers = [...Map.groupBy(found, ({ shard }) => shard.leader)].map(async ([leader, led]) => {
    const leaderAddress = led[0]?.address
    if (leaderAddress === undefined) return []
    const ids = led.map(({ shard }) => shard.shardId)
    const positions = await survey.askAt(leader, leaderAddress, ids, signal)
    return led
      .filter(({ page, shard }) => isServed(page, shard, positions.get(shard.shardId) ?? new Map()))
      .map(({ page, shard }) => ({ shardId: shard.shardId, generation: page.generation, leaderAddress }))
  })
  return (await Promise.all(answers)).flat()
}

/** Pages of other regions that may have these shards. To unpack all their pages would take seconds. */
function pagesElsewhere({ ranges, others }: ReleaseParts, { shards, keys }: ReleaseQuestion): OwnerPage[] {
  const keyspaces = new Set([...ranges.ranges()].map(({ keyspace }) => keyspace))
  const ids = new Set([
    ...shards.map((shard) => shardIdParts(shard).range),
    ...[...keyspaces].flatMap((keyspace) => keys.flatMap((key) => ranges.find(keyspace, key)?.rangeId ?? [])),
  ])
  return [...ids].flatMap((id) => {
    const [range, theirs] = [ranges.get(id), others.ownerPage(id)]
    return range?.status === 'active' && theirs?.region === range.owner ? [theirs] : []
  })
}
