import type { ShardId } from '@meridian/topology'
import { holds, overlapping } from '../../db/key-sets.ts'
import type { DatabaseState, ForcedShard } from '../../stored/state.ts'
import type { Assignment, Facts, Step } from './step.ts'

// Returns a database to normal operation after `force-open`. A key range (a shard) normally takes writes only under a
// lease from the control plane; with that command, the operator opens it without one. This plan prevents both a gap in
// writes when the control plane returns, and a forced range that stays open beside a new owner.
//
// Example: two shards of us-east are forced open during an outage. Afterwards the control plane still assigns the first
// to us-east, so it passes to the lease without closing. The second now belongs to eu-west, so it closes.

/**
 * Whether the operator has opened this shard with `force-open`. The agent's usual reasons to stop its writes then do
 * not apply.
 */
export const isForced = ({ forced }: DatabaseState, shard: ShardId): boolean =>
  forced?.shards.some((each) => each.shard === shard) === true

/**
 * Ends `force-open` for each shard that could now take writes under a lease, or that must close.
 *
 * @param mayOpen whether synchronous mode allows writes. Until it does, the shard stays forced, which warns a standby
 *   that is still recorded as having every commit.
 */
export function planForced(facts: Facts, mayOpen: boolean): Step[] {
  const { forced } = facts.local
  if (!forced) return []
  const released = new Map(
    forced.shards.flatMap((each) => {
      const leases = leasesAfter(facts, each, mayOpen)
      return leases === undefined ? [] : [[each.shard, leases] as const]
    }),
  )
  return released.size > 0 || forced.shards.length === 0
    ? [{ kind: 'release-forced', on: 'forced shards', released }]
    : []
}

/**
 * Decides what follows `force-open` for one shard. It closes if the region has lost it, a move had stopped its writes,
 * the database was restored, or its owner or bounds have changed meanwhile.
 *
 * @returns the assignments whose lease keeps the shard open, an empty list if it closes, or undefined if it stays
 *   forced
 */
function leasesAfter({ local, assignments }: Facts, forced: ForcedShard, mayOpen: boolean): Assignment[] | undefined {
  const owned = overlapping(assignments, forced).filter(({ role }) => role !== 'standby')
  if (!holds(owned, forced) || forced.isFrozen || local.standing === 'behind' || local.standing === 'restored')
    return []
  if (!mayOpen || local.standing !== 'resumed' || !owned.every(({ role, leased }) => role === 'leader' && leased))
    return undefined
  return owned.every(({ generation }) => generation === forced.generation) ? owned : []
}
