import {
  changedPlaces,
  factsOf,
  failOver,
  freezePage,
  isMerging,
  handOver,
  leaderlessShards,
  shardAt,
  shardCount,
  thawPage,
  withLeaders,
} from '@meridian/topology'
import type { LoadTally, Page, RangeDescriptor, Revision, Shard, ShardId } from '@meridian/topology'
import type { PageIndex } from './page-world.ts'

/** Whether G gave the page's generation to another region. This region must not change such a page. */
export function isForeign(index: PageIndex, page: Page): boolean {
  const range = index.range(page.rangeId)
  return range !== undefined && range.generation === page.generation && range.owner !== index.world.region
}

/** Whether `lead` would change this owner page. */
export function needsLeaders(index: PageIndex, page: Page): boolean {
  const { dead, vacant } = unled(index, page)
  return dead > 0 || (index.isCurrent(page) && vacant.some((shard) => !index.world.isHeld(shard)))
}

/** The shards of an owner page that no live node leads. */
interface Unled {
  /** Number of shards whose leader is not up, or is in another life. */
  readonly dead: number
  /** Shards without a leader that have a replica that is up. */
  readonly vacant: readonly ShardId[]
}

/** After a large failure, many rounds ask this of each page while no node changes. */
const known = new WeakMap<Page, Unled & { readonly nodes: PageIndex['nodes'] }>()

export function unled(index: PageIndex, page: Page): Unled {
  const { nodes } = index
  const before = known.get(page)
  if (before?.nodes === nodes) return before
  let dead = 0
  for (const life of factsOf(page).leaders) if (!index.isAlive(life)) dead += life.shards
  const vacant = leaderlessShards(page)
    .filter(({ replicas }) => replicas.some((node) => nodes.get(node)?.status === 'up'))
    .map(({ shardId }) => shardId)
  const found = { nodes, dead, vacant }
  known.set(page, found)
  return found
}

/**
 * The page with leaders for all shards that may have one: first by `leaderRequests`, then by `failOver`. Held shards do
 * not change.
 */
export function lead(index: PageIndex, page: Page): Page {
  const { world, tally } = index
  const current = index.isCurrent(page)
  const waits = (shard: ShardId): boolean => !current || world.isHeld(shard)
  const range = index.range(page.rangeId)
  let requested = page
  for (const { shardId } of world.leaderRequests.size === 0 ? [] : leaderlessShards(page)) {
    const target = world.leaderRequests.get(shardId)
    if (target === undefined || waits(shardId)) continue
    const decision = handOver(requested, shardId, target, world.nodes, range)
    // If the target cannot lead any more, `failOver` chooses another leader.
    if (!decision.ok) continue
    requested = decision.page
    tally.add(target, { leaders: 1 })
  }
  return failOver(requested, world.nodes, tally, waits, range)
}

/**
 * The page, frozen or thawed as G shows its range (R13). A view of G that is older than the freeze must not thaw the
 * page: the range looks active there because it was not frozen yet. If G shows another generation, the page does not
 * change here: adoption or demotion will end the freeze.
 */
export function frozenAsG(page: Page, range: RangeDescriptor | undefined, revision: Revision): Page {
  if (page.role !== 'owner' || range?.generation !== page.generation) return page
  if (page.freeze !== undefined && revision < page.freeze.revision) return page
  if (range.status !== 'frozen') return thawPage(page)
  return freezePage(page, (isMerging(range) ? undefined : range.freezeId) ?? range.operation, revision)
}

export function noteLeaders(shards: readonly Shard[], tally: LoadTally): void {
  for (const shard of shards) if (shard.status === 'assigned') tally.add(shard.leader, { leaders: 1 })
}

/** Removes the leader of shard `index`, under epoch + 1. This is the first half of a hand-over from a live leader (R6). */
export function vacate(page: Page, index: number): Page {
  return withLeaders(page, [{ index, epoch: (shardAt(page, index).epoch + 1n) as Shard['epoch'], leader: undefined }])
}

export function leaderless({ shardId, start, epoch, replicas, change, origin }: Shard): Shard {
  return { shardId, start, replicas, epoch, ...(change && { change }), ...(origin && { origin }), status: 'leaderless' }
}

/** How many shards have another token after a change of leaders, a freeze or a thaw. */
export const changedShards = (before: Page, after: Page): number =>
  changedPlaces(before, after)?.length ?? shardCount(after)
