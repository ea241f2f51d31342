import type { RegionId } from '@meridian/topology'
import type { Stage } from './stage.ts'

/** The region that has a role now. Other texts stay as they are. */
export function roleOf({ regions, observer }: Stage, text: string): string {
  const changing = { '$global-leader': observer.last('global-leader'), $home: observer.ranges[0]?.owner }
  return new Map(Object.entries({ ...regions, ...changing })).get(text) ?? text
}

/** The region that a step names, by its id or its role. @throws MeridianError REGION_UNKNOWN */
export const regionOf = (stage: Stage, text: string): RegionId => stage.cluster.known(roleOf(stage, text))
