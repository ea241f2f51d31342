import {
  adoptPages,
  canGetReplicas,
  heldShards,
  MeridianError,
  nodesIn,
  openPage,
  rangesOverlap,
  replicasOf,
  sameShards,
  standbyPage,
} from '@meridian/topology'
import type { Page, PageDecision, RangeDescriptor, RangeId } from '@meridian/topology'
import type { Family } from './page-families.ts'
import { frozenAsG, leaderless, noteLeaders } from './page-leaders.ts'
import type { PageIndex, PagePlan, PageTxn } from './page-world.ts'
import { beginningOf } from './range-beginning.ts'
import { RegionLimits } from '../region-timing.ts'
import type { OwnerPage } from '../other-regions.ts'

/** Writes the pages of a family under their new generations, and deletes the old pages. */
export function settle(index: PageIndex, family: Family): Pick<PagePlan, 'txns' | 'refusals'> {
  const { world } = index
  const puts: Page[] = []
  const refusals: { rangeId: RangeId; error: MeridianError }[] = []
  for (const range of family.owned) {
    const decision = owned(index, range)
    if (!decision.ok) return { txns: [], refusals: [{ rangeId: range.rangeId, error: decision.error }] }
    puts.push(decision.page)
  }
  const unmade: RangeDescriptor[] = []
  for (const range of family.followed) {
    const decision = followed(index, range)
    if (decision?.ok === true) puts.push(decision.page)
    else unmade.push(range)
    if (decision?.ok === false) refusals.push({ rangeId: range.rangeId, error: decision.error })
  }
  const replaced = new Set(puts.map(({ rangeId }) => rangeId))
  const old = new Set(family.old.map(({ page }) => page.rangeId))
  // Do not replace a page unless G shows newer ranges for all its keys. Otherwise its other shards would be lost.
  if (puts.some(({ rangeId }) => world.pages.has(rangeId) && !old.has(rangeId))) return { txns: [], refusals }
  // A shard ends when it is cut. So a range must replace each of its keys.
  const remains = (page: Page): boolean => !old.has(page.rangeId)
  const isCut = (put: Page, { shards }: Page): boolean =>
    shards.some(({ shardId }) => put.shards.some(({ origin }) => origin === shardId))
  if (puts.some((put) => index.pagesOver(put).some((page) => remains(page) && isCut(put, page))))
    return { txns: [], refusals }
  // Keep an old page while a followed range has no new page yet: only the old page says where its copies are.
  const needed = ({ page }: { readonly page: Page }): boolean =>
    unmade.some((range) => range.keyspace === page.keyspace && rangesOverlap(range, page))
  const deletes = family.old.filter((stored) => !replaced.has(stored.page.rangeId) && !needed(stored))
  return {
    txns: staged(
      index,
      family,
      puts,
      deletes.map(({ page }) => page.rangeId),
    ),
    refusals,
  }
}

/** The owner page of a range that this region owns. */
function owned(index: PageIndex, range: RangeDescriptor): PageDecision {
  const { world, tally } = index
  // Use all older pages that hold keys of the range: even those not superseded as a whole know its shards.
  const sources = index.pagesOver(range).filter((page) => page.generation < range.generation)
  const decision =
    sources.length === 0
      ? opened(index, range)
      : adoptPages(range, sources, world.nodes, tally.loads, index.after(range))
  if (!decision.ok) return decision
  const { page } = decision
  // The old leader of a shard that is cut now may still answer lease reads (R6).
  const held = page.shards.find(({ origin }) => origin !== undefined && world.isHeld(origin))
  if (held !== undefined)
    return { ok: false, error: new MeridianError('RANGE_BUSY', `shard ${held.origin} is changing its leader`) }
  const shards = page.shards.map((shard) => (world.isHeld(shard.shardId) ? leaderless(shard) : shard))
  noteLeaders(shards, tally)
  // Only a new range adds load: adopted replicas were held here before.
  if (sources.length === 0)
    for (const { replicas } of shards) for (const node of replicas) tally.add(node, { replicas: 1 })
  return { ok: true, page: frozenAsG({ ...page, shards }, range, world.rangesRevision) }
}

function opened({ world, tally }: PageIndex, range: RangeDescriptor): PageDecision {
  const { rangeId } = range
  const bounds = beginningOf(range, {
    isLost: world.isLost(range),
    ledIn: world.ownerPage(rangeId)?.region,
    opening: world.openings.get(rangeId),
  })
  if (bounds instanceof MeridianError) return { ok: false, error: bounds }
  return openPage(range, bounds, world.nodes, replicasOf(range), tally.loads)
}

/** The standby page of a range that this region follows. Undefined while it cannot be made. */
function followed(index: PageIndex, range: RangeDescriptor): PageDecision | undefined {
  const { world, tally } = index
  const own = index.pagesOver(range).filter((page) => page.generation < range.generation)
  const source = layoutOf(index, range, own)
  if (source === undefined) return undefined
  const held = heldShards(source, own)
  const placed = source.shards.filter((shard) => !held.has(shard.shardId))
  const up = nodesIn(world.nodes, range).filter(canGetReplicas).length
  // Nodes come up one after the other. Without this wait, the first node would get the only copy.
  if (placed.length > 0 && up < replicasOf(range) && !world.isOverdue(range.rangeId)) return undefined
  const decision = standbyPage(range, source, own, world.nodes, replicasOf(range), tally.loads)
  if (!decision.ok) return decision
  for (const shard of decision.page.shards) {
    if (held.has(shard.shardId)) continue
    for (const node of shard.replicas) tally.add(node, { replicas: 1 })
  }
  return decision
}

/**
 * A page with the shards of a followed range: the owner's page, if the feed has delivered it. Otherwise it is made from
 * the pages by which this region led or followed the range before. If the owner merged ranges after it cut a shard, that
 * may lack the cut; `relaidOut` corrects it.
 */
function layoutOf(index: PageIndex, range: RangeDescriptor, own: readonly Page[]): Page | undefined {
  const theirs = index.world.ownerPage(range.rangeId)
  const told = theirs?.page.generation === range.generation && theirs.region === range.owner ? theirs.page : undefined
  // The origins in the owner's page may be shards that this region has never seen.
  if (told !== undefined && (range.shards === undefined || own.length === 0)) return told
  const decision = adoptPages(range, own, [], new Map(), index.after(range))
  return decision.ok ? decision.page : told
}

/** Of each standby page, the owner's page that has the same shards: most pages are compared once. */
const alike = new WeakMap<Page, Page>()

/** Whether the page of the range's owner is known, and has other shards than this standby page. */
export function hasOtherShards(page: Page, range: RangeDescriptor, theirs: OwnerPage | undefined): theirs is OwnerPage {
  if (theirs?.page.generation !== range.generation || theirs.region !== range.owner) return false
  if (alike.get(page) !== theirs.page && sameShards(theirs.page, page)) alike.set(page, theirs.page)
  return alike.get(page) !== theirs.page
}

/** A standby page whose shards are not those of the owner's page, with the right ones. Otherwise undefined. */
export function relaidOut(index: PageIndex, range: RangeDescriptor, page: Page): Page | undefined {
  const { world } = index
  const theirs = world.ownerPage(range.rangeId)
  if (!hasOtherShards(page, range, theirs)) return undefined
  const decision = standbyPage(range, theirs.page, [page], world.nodes, replicasOf(range), index.tally.loads)
  return decision.ok ? decision.page : undefined
}

/**
 * One transaction if the family fits into it. A larger family is written in stages: first the pages under new keys,
 * then all pages that replace old ones, then the deletions. So after a crash between two stages, every shard is in at
 * least one page. If it is in two, the page of the higher generation counts. The next round continues from there.
 */
function staged(index: PageIndex, family: Family, puts: readonly Page[], deletes: readonly RangeId[]): PageTxn[] {
  const purpose = family.owned.length > 0 ? 'own' : puts.length > 0 ? 'follow' : 'tidy'
  if (puts.length === 0 && deletes.length === 0) return []
  if (puts.length + deletes.length <= RegionLimits.pagesPerAdoptionMax) return [index.txn(purpose, puts, deletes)]
  const fresh = puts.filter(({ rangeId }) => !index.world.pages.has(rangeId))
  if (fresh.length > 0) return chunks(fresh).map((pages) => index.txn(purpose, pages, []))
  if (puts.length > RegionLimits.pagesPerAdoptionMax) {
    throw new Error(
      `${puts.length} pages would have to be replaced at once: G was changed by more than one bounded step`,
    )
  }
  if (puts.length > 0) return [index.txn(purpose, puts, [])]
  return chunks(deletes).map((ids) => index.txn('tidy', [], ids))
}

function chunks<T>(items: readonly T[]): T[][] {
  const size = RegionLimits.pagesPerAdoptionMax
  return Array.from({ length: Math.ceil(items.length / size) }, (_, place) =>
    items.slice(place * size, (place + 1) * size),
  )
}
