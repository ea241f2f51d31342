import { inability, MeridianError, peerObjection, poolCan, poolObjection } from '@meridian/topology'
import type { Ability, InPool, NodeRecord, RangeDescriptor, RegionId } from '@meridian/topology'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'

type Placed = InPool & Pick<RangeDescriptor, 'owner' | 'standbys'>

/** @throws MeridianError NOT_ENOUGH_NODES if one of the regions has no node that the range may use */
export function checkPoolIn(nodesOf: NodesOf, range: InPool, regions: readonly RegionId[]): void {
  for (const region of regions) {
    const objection = poolObjection(nodesOf(region), range)
    if (objection === undefined) continue
    throw new MeridianError(
      'NOT_ENOUGH_NODES',
      `${region} ${objection}: start one there, or choose another region or node pool`,
      {
        details: { region, pool: range.pool ?? '' },
      },
    )
  }
}

/** @throws MeridianError NOT_ENOUGH_NODES if no rows can pass between the region and one of the others */
export function checkPeers(nodesOf: NodesOf, range: InPool, region: RegionId, others: readonly RegionId[]): void {
  const objection = peerObjection(nodesOf, range, region, others)
  if (objection !== undefined)
    throw new MeridianError('NOT_ENOUGH_NODES', `${objection}. For all such agents, see: meridian status`, {
      details: { region, pool: range.pool ?? '' },
    })
}

/** The regions that the target of a transfer must know. A standby needs only the owner: the way out of a region stays open. */
export const partnersOf = ({ owner, standbys }: Placed, target: RegionId): RegionId[] =>
  standbys.includes(target) ? [owner] : [owner, ...standbys]

/** A range can do only what its nodes in all its regions can: each of them may become its owner. */
const nodesOfRange = (nodesOf: NodesOf, { owner, standbys }: Placed): NodeRecord[] =>
  [owner, ...standbys].flatMap((region) => [...(nodesOf(region) ?? [])])

export const rangeCan = (nodesOf: NodesOf, range: Placed, ability: Ability): boolean =>
  poolCan(range.pool === undefined ? [] : nodesOfRange(nodesOf, range), range, ability)

/** @param field of the request, if one asks for the ability @throws MeridianError INVALID_ARGUMENT, with advice, unless `rangeCan` */
export function checkRangeCan(
  nodesOf: NodesOf,
  range: Placed,
  ability: Parameters<typeof inability>[1],
  field?: string,
): void {
  if (!rangeCan(nodesOf, range, ability)) throw inability(range, ability, field)
}
