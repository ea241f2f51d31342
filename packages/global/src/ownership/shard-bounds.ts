import { formatKey, MeridianError, rangeIsOpen, shardIndexOf, SHARDS_PER_PAGE_MAX } from '@meridian/topology'
import type { Key, KeyspaceName, Page, RangeDescriptor, RangeId, RegionId, Shard } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'

/** What a server of the owner region sees of its ranges. */
export interface BoundsParts {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'ranges' | 'openings'>
  readonly regionView: { readonly pages: ReadonlyMap<RangeId, { readonly page: Page }> }
}

/** Most shard bounds that a refusal names. */
const BOUNDS_TOLD = 8

/**
 * Checks that a split is at shard bounds. An active range holds data in shards, and a split elsewhere would cut a
 * shard, which only `splitShard` does. Only the owner region knows the bounds. They never change within one generation. So this check of
 * the local view stays true until the split commits under that generation, or the commit is refused.
 *
 * @throws MeridianError NOT_OWNER_REGION, SPLIT_NOT_AT_SHARD_BOUND, NOT_SERVING when the page has not been seen here
 */
export function checkShardBounds(server: BoundsParts, keyspace: KeyspaceName, at: readonly Key[]): void {
  for (const key of at) {
    const range = server.globalView.ranges.find(keyspace, key)
    if (range === undefined || range.status === 'vacant') continue
    const page = ownPage(server, range, 'split')
    if (!page.shards.some((shard) => shard.start === key)) throw betweenBounds(page, key)
  }
}

/**
 * The shard that `key` would cut in two, with its page and range.
 *
 * @throws MeridianError NOT_OWNER_REGION, RANGE_NOT_ACTIVE, RANGE_BUSY, INVALID_ARGUMENT if a shard
 * starts there already, NOT_SERVING when the shard has no leader or its page has not been seen here
 */
export function shardToCut(
  server: BoundsParts,
  keyspace: KeyspaceName,
  key: Key,
): { readonly range: RangeDescriptor; readonly page: Page; readonly shard: Shard } {
  const range = server.globalView.ranges.find(keyspace, key)
  if (range === undefined) throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`)
  if (range.status === 'vacant')
    throw new MeridianError('RANGE_NOT_ACTIVE', `range ${range.rangeId} is vacant and has no shards yet`)
  const page = ownPage(server, range, 'split')
  const shard = page.shards[shardIndexOf(page, key)]
  if (shard === undefined) throw new Error(`page ${page.rangeId} has no shard`)
  const { shardId, change, status } = shard
  if (shard.start === key)
    throw new MeridianError('INVALID_ARGUMENT', `shard ${shardId} starts at ${formatKey(key)} already`, {
      details: { field: 'key', startsThere: shardId },
    })
  if (range.status !== 'active')
    throw new MeridianError(
      'RANGE_BUSY',
      `range ${range.rangeId} is ${range.status} for ${range.operation}; try again after that`,
    )
  if (change !== undefined)
    throw new MeridianError('RANGE_BUSY', `a replica of shard ${shardId} is moving; try again after that`)
  if (status !== 'assigned') throw new MeridianError('NOT_SERVING', `shard ${shardId} has no leader; try again later`)
  return { range, page, shard }
}

/** The refusal names keys at which the range can be split without cutting a shard. */
function betweenBounds(page: Page, key: Key): MeridianError {
  // The first shard starts where the range starts, and the range cannot be split there.
  const bounds = page.shards.slice(1).map(({ start }) => start)
  const above = bounds.findIndex((bound) => bound > key)
  const middle = above < 0 ? bounds.length : above
  const near = bounds.slice(Math.max(0, middle - BOUNDS_TOLD / 2), middle + BOUNDS_TOLD / 2).map(formatKey)
  const where =
    bounds.length === 0
      ? 'it has one shard, and this would cut it'
      : near.length === bounds.length
        ? `its shards meet at ${near.join(', ')}`
        : `of its ${bounds.length} shard bounds the nearest are ${near.join(', ')}`
  return new MeridianError(
    'SPLIT_NOT_AT_SHARD_BOUND',
    `range ${page.rangeId} cannot be split at ${formatKey(key)}: ${where}`,
    { details: { rangeId: String(page.rangeId), bounds: near.join(' ') } },
  )
}

/**
 * Checks that the merged range has few enough shards for one page. Only the owner region can see this. Everything else,
 * such as whether two ranges meet at the key, is checked by the decision itself.
 *
 * @throws MeridianError NOT_OWNER_REGION, TOO_MANY_SHARDS, NOT_SERVING when a page has not been seen here
 */
export function checkMergedShards(server: BoundsParts, keyspace: KeyspaceName, at: Key): void {
  const right = server.globalView.ranges.get(keyspace, at)
  const left = server.globalView.ranges.list(keyspace).findLast(({ start }) => start < at)
  if (right === undefined || left === undefined || right.owner !== left.owner) return
  const shards = [left, right]
    .filter(rangeIsOpen)
    .reduce((sum, range) => sum + ownPage(server, range, 'merge').shards.length, 0)
  if (shards <= SHARDS_PER_PAGE_MAX) return
  throw new MeridianError(
    'TOO_MANY_SHARDS',
    `ranges ${left.rangeId} and ${right.rangeId} have ${shards} shards together; a range has at most ${SHARDS_PER_PAGE_MAX}`,
  )
}

/**
 * A range is opened only once. A repeated request succeeds if it names the same shards.
 *
 * @throws MeridianError RANGE_NOT_VACANT when the range is open, or is being opened, with other shards; RANGE_BUSY when
 * those cannot be read
 */
export function checkSameShards(server: BoundsParts, range: RangeDescriptor, bounds: readonly Key[]): void {
  const page = pageOf(server, range)
  const known = page?.shards.slice(1).map(({ start }) => start) ?? server.globalView.openings.get(range.rangeId)
  if (known === 'unreadable') {
    throw new MeridianError('RANGE_BUSY', `the shards that range ${range.rangeId} is to have cannot be read`)
  }
  if (known === undefined || (known.length === bounds.length && known.every((key, at) => key === bounds[at]))) return
  const some = known.slice(0, BOUNDS_TOLD).map(formatKey).join(', ')
  const where = known.length === 0 ? '' : ` that meet at ${some}${known.length > BOUNDS_TOLD ? ', ...' : ''}`
  const shards = known.length === 0 ? 'one shard' : `${known.length + 1} shards`
  throw new MeridianError(
    'RANGE_NOT_VACANT',
    `range ${range.rangeId} ${page === undefined ? 'is being opened' : 'was opened'} with ${shards}${where}; ` +
      'a range keeps the shards it was opened with; see them: meridian shard list',
    { details: { rangeId: String(range.rangeId) } },
  )
}

/** The owner's page of the range, as this server sees it. Undefined if its generation is not the range's. */
function pageOf(server: BoundsParts, range: RangeDescriptor): Page | undefined {
  const page = server.regionView.pages.get(range.rangeId)?.page
  return page?.role === 'owner' && page.generation === range.generation ? page : undefined
}

/** @throws MeridianError NOT_OWNER_REGION, NOT_SERVING when the page has not been seen here */
export function ownPage(server: BoundsParts, range: RangeDescriptor, verb: 'split' | 'merge'): Page {
  if (range.owner !== server.region) {
    throw new MeridianError(
      'NOT_OWNER_REGION',
      `range ${range.rangeId} is ${range.status} in ${range.owner}; only that region may ${verb} it`,
      { details: { owner: range.owner } },
    )
  }
  const page = pageOf(server, range)
  if (page === undefined) {
    throw new MeridianError('NOT_SERVING', `the shards of range ${range.rangeId} are being set up; try again`)
  }
  return page
}
