import type { ShardPosition } from '@meridian/protocol'
import {
  compareEnds,
  generation,
  keyOfBytes,
  keyspaceName,
  mayLackWritesOf,
  parseShardId,
  shardIdParts,
} from '@meridian/topology'
import type { RangeDescriptor, RangeMap } from '@meridian/topology'

/**
 * Why the list of the writes that takeovers left behind in a log is not final. Undefined if it is. The ranges decide, because a
 * node that returns may not know yet that they were taken over.
 */
export function debtOf(position: ShardPosition, ranges: RangeMap): string | undefined {
  const { lastToken, losses } = position
  if (losses?.compared !== true) {
    const last = generation(lastToken?.generation ?? 0n)
    if (rangesOf(position, ranges).some((range) => mayLackWritesOf(range, last)))
      return 'has not compared its log with that of the new owner'
  }
  // After a restore, nobody may have the keys.
  if (losses?.unchecked === true && rangesOf(position, ranges).length > 0)
    return 'has not asked the new owner which writes were sent again'
  return losses?.debt
}

function rangesOf({ shardId, role, promised, lastToken, losses }: ShardPosition, ranges: RangeMap): RangeDescriptor[] {
  if (losses === undefined || losses.keyspace === '') {
    if (role !== 'none' && lastToken?.generation === promised?.generation) return []
    // Without its keys, only the name of the shard tells where it began.
    const { range } = shardIdParts(parseShardId(shardId))
    return ranges.list().filter(({ rangeId }) => rangeId === range)
  }
  const [keyspace, end] = [keyspaceName(losses.keyspace), keyOfBytes(losses.end)]
  const found: RangeDescriptor[] = []
  for (let range = ranges.find(keyspace, keyOfBytes(losses.start)); range !== undefined;) {
    found.push(range)
    range = compareEnds(range.end, end) < 0 ? ranges.find(keyspace, range.end) : undefined
  }
  return found
}
