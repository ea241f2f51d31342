import { Scene } from '@meridian/drill/run/scene'
import { waitUntil } from '@meridian/drill/wait-until'
import { SlotWriter } from '@meridian/drill/workload/slot-writer'
import { commitFloorMs } from '@meridian/tax'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { distributionOf } from '../distribution.ts'
import type { Distribution } from '../distribution.ts'
import { regionId } from '@meridian/topology'
import { round, rounded } from './failover.ts'
import { KEYSPACE, keyIn, OutageWorld, rangeStart } from './outage-world.ts'
import type { OutageOptions } from './outage-world.ts'

export interface TransferOptions extends OutageOptions {
  readonly transfers: number
  readonly writesPerS: number
}

export interface TransferLine {
  readonly bench: 'transfer'
  readonly transfer: number
  readonly source: string
  readonly target: string
  /** The longest time without an acknowledged write, per shard. */
  readonly gapMs: Distribution
  /** From the call until the journal reports the end. */
  readonly tookMs: number
}

export interface TransferResult {
  readonly bench: 'transfer-summary'
  readonly transfers: number
  readonly writesPerS: number
  readonly shards: number
  /** Over all shards of all transfers. */
  readonly gapMs: Distribution
  /** The longest gap of each shard in the same time without a transfer, for comparison. */
  readonly quietGapMs: Distribution
  /** Two round trips between the regions, and one commit at the global leader. */
  readonly floorMs: number
  /** The median gap, divided by the sum of the floor, the quiet gap and 50 ms. It is that of the slower direction. */
  readonly ratio: number
  readonly failed: number
  readonly unknown: number
}

const SHARDS = 8
const WARM_UP_MS = 1000
const QUIET_MS = 2000
/** For disks and calls inside the regions. */
const LOCAL_MS = 50

/**
 * Measures how long each shard of a range acknowledges no writes while the range moves back and forth under load. It moves between
 * the region of the global leader and the one furthest from it. The writer is at the source, where the pause is longest.
 */
export async function runTransfer(
  options: TransferOptions,
): Promise<{ readonly lines: readonly (TransferLine | SpeedLine)[]; readonly result: TransferResult }> {
  const { transfers, writesPerS, signal, progress } = options
  await using world = await OutageWorld.open(options)
  const voters = world.world.regions.map(({ id }) => id)
  const rtt = (a: string, b: string): number => (a === b ? 0 : world.world.matrix.rttMs(a, b))
  const [home] = voters
  const far = home && voters.toSorted((a, b) => rtt(home, a) - rtt(home, b)).at(-1)
  if (home === undefined || far === undefined) throw new Error('assertion: a cluster without regions')
  await world.createRanges(home, far, 1, SHARDS)
  await world.client(home).control.preferLeader(regionId(home), { signal })
  await world.ledFrom(home)
  const floorMs = 2 * rtt(home, far) + commitFloorMs(home, home, voters, rtt)
  const runs: (Awaited<ReturnType<typeof measure>> & { readonly line: TransferLine })[] = []
  for (let transfer = 1; transfer <= transfers; transfer += 1) {
    const [source, target] = transfer % 2 === 1 ? [home, far] : [far, home]
    const run = await measure(options, world, source, target)
    const [gapMs, tookMs] = [rounded(distributionOf(run.gaps)), round(run.tookMs)]
    runs.push({ ...run, line: { bench: 'transfer', transfer, source, target, gapMs, tookMs } })
    progress(
      `transfer ${transfer} of ${transfers}: ${source} to ${target}, longest gap ${gapMs.max} ms, took ${tookMs} ms`,
    )
  }
  const quietGapMs = rounded(distributionOf(runs.flatMap(({ quiet }) => quiet)))
  const aimMs = floorMs + quietGapMs.p50 + LOCAL_MS
  const medianOf = (some: typeof runs): number => distributionOf(some.flatMap(({ gaps }) => gaps)).p50
  const ways = Map.groupBy(runs, ({ line }) => (line.source === home ? 'away from' : 'towards'))
  const result: TransferResult = {
    bench: 'transfer-summary',
    transfers,
    writesPerS,
    shards: SHARDS,
    gapMs: rounded(distributionOf(runs.flatMap(({ gaps }) => gaps))),
    quietGapMs,
    floorMs: round(floorMs),
    ratio: Number((Math.max(...ways.values().map(medianOf)) / aimMs).toFixed(2)),
    failed: runs.reduce((sum, { failed }) => sum + failed, 0),
    unknown: runs.reduce((sum, { unknown }) => sum + unknown, 0),
  }
  const aim = [`floor, quiet gap and ${LOCAL_MS} ms`, aimMs] as const
  const goals = [
    ...ways
      .entries()
      .map(([way, some]) =>
        speedLine(`gap ${way} the global leader, median`, 'ms', medianOf(some), { within: 1 }, aim),
      ),
    speedLine('gap of the first transfer, median', 'ms', medianOf(runs.slice(0, 1)), undefined, aim),
    speedLine('writes that were refused or not answered', 'writes', result.failed + result.unknown, { most: 0 }),
  ]
  return { lines: [...runs.map(({ line }) => line), ...goals], result }
}

/** One transfer. `gaps` and `quiet` have the longest gap of each shard, ms. */
async function measure(options: TransferOptions, world: OutageWorld, source: string, target: string) {
  const { writesPerS, clock, signal } = options
  const client = world.client(source)
  const routedTo = (region: string) =>
    Array.from({ length: SHARDS }, (_, shard) => client.router.route(KEYSPACE, keyIn(0, shard, 'route'))).every(
      (found) => found.ok && found.route.region === region,
    )
  await waitUntil(options, 'every shard to have a leader', () => routedTo(source))
  const keyOf = (shard: number, number: number) => keyIn(0, shard, String(number))
  await using writer = new SlotWriter({ keyspace: KEYSPACE, client, slots: SHARDS, keyOf, writesPerS, clock, signal })
  writer.start()
  await clock.sleep(WARM_UP_MS + QUIET_MS, signal)
  const scene = await Scene.open('transfer-range', {
    clock,
    signal,
    client,
    region: source,
    heir: target,
    restMs: 80,
    keyspace: KEYSPACE,
    keys: [rangeStart(0)],
    unserved: (sinceMs) => writer.servedSince(sinceMs).filter((ms) => ms === undefined).length,
    faults: world.world.faults,
  })
  const { lastMs: tookMs } = await scene.playTo('transfer')
  await scene.playTo('writes-again')
  const { begunMs } = scene
  await writer.stop()
  const { failed, unknown } = writer
  const [quiet, gaps] = [writer.gapsMs(begunMs - QUIET_MS, begunMs), writer.gapsMs(begunMs, clock.nowMs())]
  return { quiet, gaps, tookMs, failed, unknown }
}
