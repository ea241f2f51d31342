import { failOver, freezePage, handOver, shardToken, thawPage, tokensEqual } from '@meridian/topology'
import type { LoadTally, Page, RangeDescriptor, Revision, Shard, ShardId } from '@meridian/topology'
import { factsOf } from './page-facts.ts'
import type { Lives, PageIndex } from './page-world.ts'

/** Whether G gave the page's generation to another region. This region must not change such a page. */
export function isForeign(index: PageIndex, page: Page): boolean {
  const range = index.range(page.rangeId)
  return range !== undefined && range.generation === page.generation && range.owner !== index.world.region
}

/** Whether `lead` would change this owner page. */
export function needsLeaders(index: PageIndex, page: Page): boolean {
  const { world, lives } = index
  if (deadLeaderships(index, page) > 0) return true
  const { leaderless } = factsOf(page)
  if (leaderless.length === 0 || !index.isCurrent(page)) return false
  return leaderless.some((shard) => !world.isHeld(shard.shardId) && shard.replicas.some((node) => lives.has(node)))
}

/** Each round asks this of each page, and nodes rarely change. */
const counted = new WeakMap<Page, { readonly lives: Lives; readonly dead: number }>()

/** Number of shards of the page whose leader is not up, or is in another life. */
export function deadLeaderships({ lives }: PageIndex, page: Page): number {
  const known = counted.get(page)
  if (known?.lives === lives) return known.dead
  let dead = 0
  for (const { nodeId, nodeEpoch, shards } of factsOf(page).leaders) if (lives.get(nodeId) !== nodeEpoch) dead += shards
  counted.set(page, { lives, dead })
  return dead
}

/**
 * The page with leaders for all shards that may have one: first by `leaderRequests`, then by `failOver`. Held shards do
 * not change.
 */
export function lead(index: PageIndex, page: Page): Page {
  const { world, tally } = index
  const current = index.isCurrent(page)
  const waits = (shard: Shard): boolean => shard.status === 'leaderless' && (!current || world.isHeld(shard.shardId))
  let requested = page
  for (const shard of page.shards) {
    const target = world.leaderRequests.get(shard.shardId)
    if (target === undefined || shard.status !== 'leaderless' || waits(shard)) continue
    const decision = handOver(requested, shard.shardId, target, world.nodes)
    // If the target cannot lead any more, `failOver` chooses another leader.
    if (decision.ok) requested = decision.page
  }
  const { page: led } = failOver(requested, world.nodes, tally.loads)
  const shards = led.shards.map((shard, place) => {
    const before = page.shards[place]
    return before !== undefined && waits(before) ? before : shard
  })
  noteLeaders(page.shards, shards, tally)
  return { ...led, shards }
}

/**
 * The page, frozen or thawed as G shows its range (R13). A view of G that is older than the freeze must not thaw the
 * page: the range looks active there because it was not frozen yet. If G shows another generation, the page does not
 * change here: adoption or demotion will end the freeze.
 */
export function frozenAsG(page: Page, range: RangeDescriptor | undefined, revision: Revision): Page {
  if (page.role !== 'owner' || range?.generation !== page.generation) return page
  if (page.freeze !== undefined && revision < page.freeze.revision) return page
  return range.status === 'frozen' ? freezePage(page, range.operation, revision) : thawPage(page)
}

export function noteLeaders(before: readonly Shard[], after: readonly Shard[], tally: LoadTally): void {
  for (const [place, shard] of after.entries()) {
    if (shard.status === 'assigned' && before[place] !== shard) tally.add(shard.leader, { leaders: 1 })
  }
}

/** Removes the leader of a shard, under epoch + 1. This is the first half of a hand-over from a live leader (R6). */
export function vacate(page: Page, id: ShardId): Page {
  return { ...page, shards: page.shards.map((shard) => (shard.shardId === id ? leaderless(shard, 1n) : shard)) }
}

export function leaderless({ shardId, start, epoch, replicas, change, origin }: Shard, raise: bigint): Shard {
  const facts = { shardId, start, replicas, epoch: (epoch + raise) as Shard['epoch'] }
  return { ...facts, ...(change && { change }), ...(origin && { origin }), status: 'leaderless' }
}

/** How many shards of `before` have another token in `after`. */
export function changedShards(before: Page, after: Page): number {
  return after.shards.filter((shard, place) => {
    const old = before.shards[place]
    return old === undefined || !tokensEqual(shardToken(before, old), shardToken(after, shard))
  }).length
}
