import type { AcceptedLoss } from '@meridian/history'
import { EMPTY_KEY } from '@meridian/topology'
import type { Key, RegionId } from '@meridian/topology'
import { NS_PER_MS } from '../result/gaps.ts'
import { RANGES } from '../workload/postgres/all/lanes.ts'
import type { Stage } from './stage.ts'

// Which writes a step gives up on purpose. The objective `lostWrites: accepted` allows the loss of these, and of no others.

/** The workload's ranges that a region owns now, by the names that its writes have. */
function ownedBy({ observer, workload, cluster }: Stage, region: RegionId): string[] {
  const keys: (readonly [string, Key | undefined])[] = [
    ...cluster.regions.map((first) => [first, workload.keysOf(first).key] as const),
    [RANGES.global, EMPTY_KEY],
    [RANGES.restricted, workload.restrictedKey],
  ]
  const ownerOf = (key: Key): RegionId | undefined => observer.ranges.findLast(({ start }) => start <= key)?.owner
  return keys.flatMap(([name, key]) => (key !== undefined && ownerOf(key) === region ? [name] : []))
}

/** Of a promotion that begins now, and whose standby lacks the last commits. */
export const lossOfPromotion = (stage: Stage, region: RegionId): AcceptedLoss => ({
  ranges: ownedBy(stage, region),
  since: stage.recorder.now(),
})

/**
 * Of a failover by hand that begins now. It never includes global rows, because the region that takes them over has every
 * acknowledged global write.
 *
 * @returns a function of the loss that the command has stated for each range; undefined if it knew no limit
 */
export function lossOfFailover(
  stage: Stage,
  region: RegionId,
): (lossesMs: readonly (number | undefined)[]) => AcceptedLoss {
  const ranges = ownedBy(stage, region).filter((name) => name !== RANGES.global)
  // A loss counts back from the region's last write, which is no earlier than its loss.
  const lostAt = stage.faults.hitSince(region) ?? stage.recorder.now()
  return (lossesMs) => ({
    ranges,
    since: Math.max(0, lostAt - Math.max(0, ...lossesMs.map((ms) => ms ?? Infinity)) * NS_PER_MS),
  })
}
