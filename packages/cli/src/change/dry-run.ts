import type { CallOptions, MeridianClient } from '@meridian/client'
import { fromWireRange, PreviewServiceDefinition, toWireLoadPolicy } from '@meridian/protocol'
import type { PreviewRangesRequest } from '@meridian/protocol'
import { keyBytes, MeridianError } from '@meridian/topology'
import type { Key, OwnershipCommand, RangeDescriptor, RegionId } from '@meridian/topology'
import type { RouteMap } from '../ask/map-view.ts'

export const DRY_RUN_NOTE = 'dry run: nothing was changed'

export type Change = Extract<OwnershipCommand, { kind: 'assign' | 'set-replication' }>

/**
 * Those of `ranges` that would change, as they would be. Operation and stamp stay as they are.
 *
 * @throws MeridianError with which the server would refuse
 */
export async function foreseen(
  { calls }: MeridianClient,
  ranges: readonly RangeDescriptor[],
  change: Change,
  call: CallOptions,
): Promise<readonly RangeDescriptor[]> {
  const changed = await calls.of(PreviewServiceDefinition, call).previewRanges({ change: toWireChange(change) })
  return changed.ranges.map(fromWireRange).map((range) => {
    const { operation, stamp, standbys } = ranges.find(({ rangeId }) => rangeId === range.rangeId) ?? range
    // The standbys may be those of an earlier dry run, of which the server knows nothing.
    return { ...range, operation, stamp, ...(change.kind === 'set-replication' && { standbys }) }
  })
}

function toWireChange(change: Change): PreviewRangesRequest['change'] {
  const named = { operation: '', keyspace: change.keyspace }
  const bytes = (key: Key): Buffer => Buffer.from(keyBytes(key))
  if (change.kind === 'assign') {
    const assignments = change.assignments.map(({ start, owner, standbys }) => ({
      start: bytes(start),
      owner,
      standbys: [...standbys],
    }))
    const expected = (change.expected ?? []).map(({ start, generation }) => ({ start: bytes(start), generation }))
    return { $case: 'assign', value: { ...named, assignments, expected } }
  }
  const { replicas = 0, leaderZones, spares, spread, ...load } = change.policy
  const lists = {
    leaderZones: leaderZones && { zones: [...leaderZones] },
    spares: spares && { regions: [...spares] },
    spread: spread && { labels: [...spread] },
  }
  return {
    $case: 'replication',
    value: { ...named, ...lists, starts: change.starts.map(bytes), replicas, load: toWireLoadPolicy(load) },
  }
}

/** @throws MeridianError REGION_UNKNOWN */
export function checkRegionsKnown(map: RouteMap, regions: readonly RegionId[]): void {
  const unknown = regions.find((id) => !map.global.regions.has(id))
  if (unknown !== undefined) throw new MeridianError('REGION_UNKNOWN', `there is no region ${unknown}`)
}
