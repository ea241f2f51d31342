import type { ShardId } from '@meridian/topology'
import { holds, overlapping } from '../../db/key-sets.ts'
import type { DatabaseState, ForcedShard } from '../../stored/state.ts'
import type { Assignment, Facts, Step } from './step.ts'

/** Whether a person keeps this fence row open. Only the loss of its range closes it then. */
export const isForced = ({ forced }: DatabaseState, shard: ShardId): boolean =>
  forced?.shards.some((each) => each.shard === shard) === true

/**
 * The way back from `force-open`. A shard leaves the order when it could open by itself, or when it has to close.
 *
 * @param mayOpen see the function of that name. So a standby that the global tier still counts as in step stays warned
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

/** The assignments whose lease the shard goes on with; none if it closes. Undefined: it stays forced. */
function leasesAfter({ local, assignments }: Facts, forced: ForcedShard, mayOpen: boolean): Assignment[] | undefined {
  const owned = overlapping(assignments, forced).filter(({ role }) => role !== 'standby')
  if (!holds(owned, forced) || forced.isFrozen || local.standing === 'behind' || local.standing === 'restored')
    return []
  if (!mayOpen || local.standing !== 'resumed' || !owned.every(({ role, leased }) => role === 'leader' && leased))
    return undefined
  return owned.every(({ generation }) => generation === forced.generation) ? owned : []
}
