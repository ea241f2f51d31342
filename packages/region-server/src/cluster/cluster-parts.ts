import type { GlobalView, OwnershipService } from '@meridian/global'
import type { ClusterServiceDefinition } from '@meridian/protocol'
import type { RegionController, RegionView } from '@meridian/region'
import type { HandlersOf } from '@meridian/rpc'
import type { StampedWriter } from '@meridian/store'
import { keyspaceName, MeridianError, regionId } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { optionalField } from '../request-fields.ts'
import type { Inventory } from './inventory.ts'

export interface ClusterParts {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'ranges' | 'regions'>
  readonly ownership: Pick<OwnershipService, 'catchUp' | 'seeOwnChanges'>
  readonly regionView: Pick<RegionView, 'moves' | 'pages' | 'expected' | 'waitFor'>
  readonly regionWriter: Pick<StampedWriter, 'commit'>
  readonly controller: Pick<RegionController, 'acting'>
  readonly inventory: Inventory
}

export type ClusterHandlers<Names extends keyof (typeof ClusterServiceDefinition)['methods']> = Pick<
  HandlersOf<typeof ClusterServiceDefinition>,
  Names
>

/** The field `region`, if it is given. @throws MeridianError REGION_UNKNOWN */
export function namedRegion({ inventory }: ClusterParts, text: string): RegionId | undefined {
  const region = optionalField('region', text, regionId)
  const all = inventory.regions()
  if (region === undefined || all.includes(region)) return region
  throw new MeridianError('REGION_UNKNOWN', `there is no region ${region}; there are ${all.toSorted().join(', ')}`)
}

/** Those of the field `keyspace`, or all. @throws MeridianError KEYSPACE_UNKNOWN */
export function namedRanges({ globalView }: ClusterParts, text: string): readonly RangeDescriptor[] {
  const keyspace = optionalField('keyspace', text, keyspaceName)
  const ranges = globalView.ranges.list(keyspace)
  if (keyspace === undefined || ranges.length > 0) return ranges
  throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${keyspace}`, { details: { keyspace } })
}

/** @throws MeridianError NOT_OWNER_REGION, with which the HTTP API passes the call on */
export function requireHere({ region }: ClusterParts, what: string, owner: RegionId): void {
  if (owner !== region)
    throw new MeridianError('NOT_OWNER_REGION', `${what} belongs to ${owner}: ask that region`, { details: { owner } })
}

export const succeeded = (message: string) => ({ status: 'success', message })
export const validated = (message: string) => ({ status: 'validated', message: `${message}; nothing was changed` })
