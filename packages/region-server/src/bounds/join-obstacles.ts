import type { ShardPosition } from '@meridian/protocol'
import { getOrInsert, isMeridianError, losslessSince, nodesOfShard, rangeIsOpen } from '@meridian/topology'
import type { RangeDescriptor, RegionId, Shard, ShardId } from '@meridian/topology'
import { currentPage } from '../region-sights.ts'
import type { RegionSight } from '../region-sights.ts'
import type { Bound } from './batches.ts'

/** One replica of a shard at a bound. */
interface Copy {
  readonly range: RangeDescriptor
  readonly region: RegionId
  readonly shard: Shard
  readonly address: string
}

type SightOf = (region: RegionId) => RegionSight
type Ask = (address: string, shards: readonly ShardId[]) => Promise<readonly ShardPosition[]>

/**
 * For each bound, why it must stay for now; undefined if it need not. The trouble of one side would become that of both: a first
 * copy would bar their takeover, and a list of lost transactions would be owed for keys that lost none.
 */
export async function joinObstacles(
  bounds: readonly Bound[],
  sightOf: SightOf,
  ask: Ask,
): Promise<(string | undefined)[]> {
  const found = bounds.map((bound) => copiesAt(bound, sightOf))
  const asked = new Map<string, Set<ShardId>>()
  for (const copy of found.flat())
    if (typeof copy !== 'string') getOrInsert(asked, copy.address, () => new Set()).add(copy.shard.shardId)
  const heard = new Map<string, ShardPosition>()
  const questions = [...asked].map(async ([address, shards]) => {
    try {
      for (const told of await ask(address, [...shards])) heard.set(`${address} ${told.shardId}`, told)
    } catch (error) {
      if (!isMeridianError(error)) throw error
    }
  })
  await Promise.all(questions)
  const obstacleOf = (copy: Copy): string[] => {
    const why = troubleOf(copy, heard.get(`${copy.address} ${copy.shard.shardId}`))
    return why === undefined ? [] : [`the copy of shard ${copy.shard.shardId} in ${copy.region} ${why}`]
  }
  return found.map((copies) => (typeof copies === 'string' ? copies : copies.flatMap(obstacleOf)[0]))
}

/** @returns an obstacle, if the pages show one */
function copiesAt({ key, left, right }: Bound, sightOf: SightOf): Copy[] | string {
  const copies: Copy[] = []
  for (const region of rangeIsOpen(right) ? [right.owner, ...right.standbys] : []) {
    const sight = sightOf(region)
    const below = currentPage(sight, left)?.shards.findLast(({ start }) => start < key)
    const above = currentPage(sight, right)?.shards.find(({ start }) => start === key)
    if (below === undefined || above === undefined) return `${region} has not set up the shards yet`
    if (nodesOfShard(below).toSorted().join() !== nodesOfShard(above).toSorted().join())
      return `shards ${below.shardId} and ${above.shardId} are on different nodes of ${region}`
    for (const node of above.replicas) {
      const address = sight.addressOf(node)
      if (address === undefined) return `node ${node} of ${region} is not known`
      copies.push({ range: left, region, shard: below, address }, { range: right, region, shard: above, address })
    }
  }
  return copies
}

function troubleOf({ range }: Copy, told: ShardPosition | undefined): string | undefined {
  if (told === undefined) return 'gives no answer'
  if (told.installing) return 'is not finished'
  if (told.obstacle) return 'has stopped'
  if ((told.lastToken?.generation ?? 0n) < losslessSince(range)) return 'has not caught up with the last takeover'
  return told.role === 'serving' || told.role === 'follower' ? undefined : 'does not serve yet'
}
