import { regionId } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { range as rangeOf } from '../../test/rig-ranges.ts'
import { seeded } from '../../test/rig.ts'
import { placementAfter } from './demand-plan.ts'
import type { DemandWorld, Placement } from './demand-plan.ts'
import { loadAfter } from './shard-load.ts'
import type { ShardLoad } from './shard-load.ts'

const EVERY_MS = 10_000
const HOUR_MS = 3_600_000
const REGIONS = ['ap', 'eu', 'us'].map(regionId)
const RTT_MS: Record<string, number> = { 'eu,us': 71, 'ap,us': 236, 'ap,eu': 187 }

/** Writes per second by region, at an hour of the day. */
type Demand = (hour: number) => Record<string, number>

/** Plays a day in which each measurement is up to 50 % off. @returns the transfers of a range that begins in eu */
function day(demand: Demand, declared: Partial<RangeDescriptor> = {}) {
  const random = seeded(1)
  const moves: { readonly to: string; readonly atMs: number }[] = []
  let range: RangeDescriptor = { ...rangeOf('1:-'), demandRegions: REGIONS, ...declared }
  let load: ShardLoad | undefined
  let placement: Placement | undefined
  for (let atMs = 0; atMs < 24 * HOUR_MS; atMs += EVERY_MS) {
    const writes = { ...load?.counts.writes }
    for (const [region, perS] of Object.entries(demand(atMs / HOUR_MS)))
      writes[region] = (writes[region] ?? 0) + perS * (0.5 + random()) * (EVERY_MS / 1000)
    load = loadAfter(load, { counts: { shardId: '1.0', reads: 0, bytes: 0, writes }, source: 'a', atMs })
    const world: DemandWorld = {
      regions: REGIONS,
      rttMs: (from, to) => RTT_MS[[from, to].toSorted().join()] ?? 0,
      movedAgoMs: () => atMs - (moves.at(-1)?.atMs ?? -Infinity),
      obstacle: () => undefined,
    }
    placement = placementAfter(placement, range, load.writesPerS, world, EVERY_MS)
    if (!placement.moves || placement.proposed === undefined) continue
    moves.push({ to: placement.proposed, atMs })
    range = { ...range, owner: placement.proposed }
    // The controller of the new owner knows nothing.
    load = placement = undefined
  }
  return moves
}

const around = (noon: number, hour: number): number => 2 + 100 * Math.exp(-(((hour - noon) / 3) ** 2))
const sun: Demand = (hour) => ({ ap: around(4, hour), eu: around(12, hour), us: around(19, hour) })
const turns =
  (minutes: number): Demand =>
  (hour) => ({ [Math.floor((hour * 60) / minutes) % 2 === 0 ? 'us' : 'eu']: 100 })

describe('a day of shifting demand', () => {
  it.each<[string, Demand, string, Partial<RangeDescriptor>?]>([
    ['follows the sun', sun, 'ap eu us'],
    ['stays in the regions of its policy', sun, 'us', { demandRegions: REGIONS.slice(1) }],
    ['stays within its residency', sun, 'us', { residency: REGIONS.slice(1) }],
    ['stays without a policy', sun, '', { demandRegions: [] }],
    ['stays while it waits for its return', sun, '', { returnTo: regionId('us') }],
    ['stays if two regions write about as much', () => ({ eu: 45, us: 55 }), ''],
    ['stays if the writers change every ten minutes', turns(10), ''],
    ['stays for writers of no known region', () => ({ '': 100, mars: 100, us: 50 }), ''],
    ['stays if it has hardly any writes', () => ({ us: 0.2 }), ''],
  ])('the range %s', (_, demand, owners, declared) => {
    expect(
      day(demand, declared)
        .map(({ to }) => to)
        .join(' '),
    ).toBe(owners)
  })

  it('the range stays for two hours after each transfer, whatever the writers do', () => {
    const moves = day(turns(20))
    expect(moves.length).toBeGreaterThan(1)
    for (const [at, { atMs }] of moves.slice(1).entries())
      expect(atMs - (moves[at]?.atMs ?? 0)).toBeGreaterThanOrEqual(2 * HOUR_MS)
  })
})
