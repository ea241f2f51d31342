import { regionId } from '@meridian/topology'
import type { LoadPolicy } from '@meridian/topology'
import type { WireLoadPolicy } from './generated.ts'

export function toWireLoadPolicy({ splitBytes, splitRequests, mergeBytes, demandRegions }: LoadPolicy): WireLoadPolicy {
  return {
    splitBytes: splitBytes === undefined ? undefined : BigInt(splitBytes),
    splitRequests,
    mergeBytes: mergeBytes === undefined ? undefined : BigInt(mergeBytes),
    demand: demandRegions && { regions: [...demandRegions] },
  }
}

/** Has only the fields that were sent. @throws MeridianError INVALID_ARGUMENT */
export function fromWireLoadPolicy(wire: WireLoadPolicy | undefined): LoadPolicy {
  const { splitBytes, splitRequests, mergeBytes, demand } = wire ?? {}
  return {
    ...(splitBytes !== undefined && { splitBytes: Number(splitBytes) }),
    ...(splitRequests !== undefined && { splitRequests }),
    ...(mergeBytes !== undefined && { mergeBytes: Number(mergeBytes) }),
    ...(demand !== undefined && { demandRegions: demand.regions.map(regionId) }),
  }
}
