// When shards were created. A shard's id begins with a range id, and all shards that share one were created by the same commit of
// the global tier. So one time in the record of the range serves up to 512 shards, and every region reads the same one.
import type { Timestamp } from '@meridian/hlc'
import { shardIdParts } from '../ids.ts'
import type { RangeId, ShardId } from '../ids.ts'
import type { NamedShard, RangeDescriptor, ShardBirth } from './range-descriptor.ts'

/** A takeover writes the records of many ranges in one value of the store, so they must stay small. */
const BIRTHS_MAX = 32

/**
 * When the global tier decided to create this shard of the range, ms since 1970. A split or a merge of shards creates new ones.
 * Undefined if a server before 0.8.0 has created it or merged its range, or if merges have brought too many births into the range.
 */
export function shardCreatedMs({ births }: Pick<RangeDescriptor, 'births'>, shard: ShardId): number | undefined {
  const { range } = shardIdParts(shard)
  return births?.find(({ rangeId }) => rangeId === range)?.wallMs
}

/**
 * The birth of the shards that the commit with this stamp names after `rangeId`.
 */
export const birthOf = (rangeId: RangeId, { wallMs }: Timestamp): ShardBirth => ({ rangeId, wallMs })

/**
 * The births of these shards, up to the limit. Without this, the list of a range would grow with every split and merge.
 *
 * @param shards undefined: they are not known
 */
export function birthsFor(
  { births = [] }: Pick<RangeDescriptor, 'births'>,
  shards: readonly Pick<NamedShard, 'shardId'>[] | undefined,
): readonly ShardBirth[] {
  const needed = shards && new Set(shards.map(({ shardId }) => shardIdParts(shardId).range))
  return births.filter(({ rangeId }) => needed?.has(rangeId) ?? true).slice(0, BIRTHS_MAX)
}

/** The births of all these ranges, each once. */
export function birthsIn(ranges: readonly RangeDescriptor[]): readonly ShardBirth[] {
  return [...new Map(ranges.flatMap(({ births = [] }) => births).map((birth) => [birth.rangeId, birth])).values()]
}
