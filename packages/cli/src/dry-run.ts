import type { MeridianClient } from '@meridian/client'
import {
  decideOwnership,
  inability,
  MeridianError,
  operationId,
  poolCan,
  poolObjection,
  RangeMap,
} from '@meridian/topology'
import type { OwnershipCommand, RangeDescriptor, RegionId } from '@meridian/topology'
import type { RouteMap } from './map-view.ts'

// These dry runs are computed from reads. A flag in the request would not be safe: an older server ignores a field that it
// does not know, and makes the change.

export const DRY_RUN_NOTE = 'dry run: nothing was changed'

export type Change = Extract<OwnershipCommand, { kind: 'assign' | 'set-replication' }>

/**
 * What a server would make of these ranges, by the rules that it decides with. Operation and stamp stay as they are.
 *
 * @throws MeridianError with which it would refuse
 */
export function foreseen(
  router: MeridianClient['router'],
  ranges: readonly RangeDescriptor[],
  command: Change,
): readonly RangeDescriptor[] {
  const [first] = ranges
  if (first === undefined) return []
  // Neither kind of command takes a new range id.
  const context = { operation: operationId('dry-run'), stamp: first.stamp, nextRangeId: first.rangeId }
  const before = RangeMap.empty.apply(ranges)
  const decision = decideOwnership(before, command, context)
  if (!decision.ok) throw decision.error
  return decision.puts.map((put) => {
    const old = before.get(put.keyspace, put.start) ?? put
    checkPool(router, old, put, command)
    const { operation, stamp } = old
    return { ...put, operation, stamp }
  })
}

/** What the servers ask of the nodes of a range. */
function checkPool(
  router: MeridianClient['router'],
  old: RangeDescriptor,
  range: RangeDescriptor,
  command: Change,
): void {
  const regions = [range.owner, ...range.standbys]
  const nodesOf = (region: RegionId) => router.knownMap(region)?.nodes.values()
  for (const region of regions) {
    const isNew = region !== old.owner && (region === range.owner || !old.standbys.includes(region))
    const objection = isNew ? poolObjection(nodesOf(region), range) : undefined
    if (objection !== undefined) throw new MeridianError('NOT_ENOUGH_NODES', `${region} ${objection}`)
  }
  if (command.kind === 'assign' || range.pool === undefined) return
  const { replicas = 1, splitBytes, splitRequests, mergeBytes } = command.policy
  const needs = { replicas: replicas > 1, split: splitBytes || splitRequests, merge: mergeBytes }
  const nodes = regions.flatMap((region) => nodesOf(region) ?? [])
  for (const ability of ['replicas', 'split', 'merge'] as const)
    if (needs[ability] && !poolCan(nodes, range, ability)) throw inability(range, ability)
}

/** @throws MeridianError REGION_UNKNOWN */
export function checkRegionsKnown(map: RouteMap, regions: readonly RegionId[]): void {
  const unknown = regions.find((id) => !map.global.regions.has(id))
  if (unknown !== undefined) throw new MeridianError('REGION_UNKNOWN', `there is no region ${unknown}`)
}
