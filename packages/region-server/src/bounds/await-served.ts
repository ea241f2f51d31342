import { pollUntil } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { ChannelPool } from '@meridian/rpc'
import { isMeridianError } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { askLogPositions } from '../nodes/node-positions.ts'
import { currentPage } from '../region-sights.ts'
import type { RegionSight } from '../region-sights.ts'

// Prevents thousands of splits or merges from ending a database's lease. A lease is renewed only for the present generation
// of a range, and each split or merge begins a new one. If the owner's agent were 2,000 ranges behind, the leases of their
// old generations would run out before it had opened the new ones.

const WAIT = { everyMs: 100, limitMs: 10_000 }

interface Means {
  readonly sightOf: (region: RegionId) => RegionSight
  readonly pool: ChannelPool
  readonly clock: Clock
}

/**
 * Waits until the owners serve the last of their ranges among `changed`, which returns these as they are now. This only
 * paces the caller, and proves nothing: it also ends at a time limit, and if a node cannot be asked.
 */
export async function awaitServed(
  means: Means,
  changed: () => readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<void> {
  const look = (): Promise<boolean[]> => {
    const last = new Map(changed().flatMap((range) => (range.status === 'active' ? [[range.owner, range]] : [])))
    return Promise.all(last.values().map((range) => isBehind(means, range, signal)))
  }
  await pollUntil(look, (behind) => !behind.includes(true), { clock: means.clock, signal, ...WAIT })
}

async function isBehind({ sightOf, pool }: Means, range: RangeDescriptor, signal: AbortSignal): Promise<boolean> {
  const sight = sightOf(range.owner)
  const shard = currentPage(sight, range)?.shards[0]
  if (shard === undefined) return true
  const address = shard.status === 'assigned' ? sight.addressOf(shard.leader) : undefined
  if (address === undefined) return false
  try {
    const [position] = await askLogPositions(pool, address, [shard.shardId], signal)
    return position?.role !== 'serving' || (position.lastToken?.generation ?? 0n) < range.generation
  } catch (error) {
    if (signal.aborted || !isMeridianError(error)) throw error
    return false
  }
}
