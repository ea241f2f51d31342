import type { MeridianClient } from '@meridian/client'
import { Scene } from '@meridian/drill/run/scene'
import { untilKnown, waitUntil } from '@meridian/drill/wait-until'
import { SlotWriter } from '@meridian/drill/workload/slot-writer'
import { globalLeader } from '@meridian/lab'
import { regionId } from '@meridian/topology'
import { round } from './failover.ts'
import { KEYSPACE, keyIn, OutageWorld } from './outage-world.ts'
import type { OutageOptions } from './outage-world.ts'

export interface RegionLossOptions extends OutageOptions {
  readonly ranges: number
  readonly writesPerS: number
  /** The leader of the global tier is in the lost region. */
  readonly withLeader: boolean
}

export interface RegionLossResult {
  readonly bench: 'region-loss'
  readonly withLeader: boolean
  readonly ranges: number
  readonly writesPerS: number
  readonly lost: string
  readonly heir: string
  /** The region lease and the wait of a takeover that follows from it; no takeover can be faster. */
  readonly waitMs: number
  /** From the kill until a client's map has another owner for the first and the last range of the lost region. */
  readonly firstTakenMs: number
  readonly lastTakenMs: number
  /** Until the first acknowledged write to a lost range, and until every measured range has had one. */
  readonly firstServedMs: number
  readonly lastServedMs: number
  /** Until every shard has a leader. */
  readonly allLedMs: number
  readonly failed: number
  readonly unknown: number
}

/** Number of ranges that get writes, evenly selected. */
const WRITTEN_MAX = 40
const WAIT_MS = 9431
const PREDICT_EVERY_MS = 5000

/** Kills (SIGKILL) everything in a region with many ranges, and measures when other regions accept writes to them. */
export async function runRegionLoss(options: RegionLossOptions): Promise<RegionLossResult> {
  const { ranges, writesPerS, withLeader, clock, signal, progress } = options
  await using world = await OutageWorld.open(options)
  const leader = await globalLeader(world.world)
  const lost = world.world.regions.toReversed().find(({ id }) => id !== leader)
  const heir = world.world.regions.find(({ id }) => id !== lost?.id)
  if (lost === undefined || heir === undefined) throw new Error('assertion: a cluster of one region')
  const client = world.client(heir.id)
  // Opening thousands of ranges is so much demand that the global leader would move to this region by itself.
  const leads = withLeader ? lost.id : heir.id
  await client.control.preferLeader(regionId(leads), { signal })
  await world.createRanges(lost.id, heir.id, ranges, 1)
  const at = (range: number) => client.router.route(KEYSPACE, keyIn(range, 0, 'route'))
  const all = Array.from({ length: ranges }, (_, i) => i)
  const ledIn = (region: string) =>
    all.filter((range) => {
      const found = at(range)
      return found.ok && found.route.region === region
    }).length
  await waitUntil(options, 'every range to have a leader', async () => {
    const led = ledIn(lost.id)
    progress(`${led} of ${ranges} ranges have leaders`)
    if (led < ranges) await clock.sleep(1000, signal)
    return led === ranges
  })
  await copied(options, client, lost.id)
  const step = Math.max(1, Math.floor(ranges / WRITTEN_MAX))
  const written = all.filter((range) => range % step === 0)
  await using writer = new SlotWriter({
    keyspace: KEYSPACE,
    client,
    slots: written.length,
    keyOf: (slot, number) => keyIn(written[slot] ?? 0, 0, String(number)),
    writesPerS,
    clock,
    signal,
  })
  writer.start()
  await waitUntil(options, 'writes before the loss', () =>
    writer.servedSince(0).every((served) => served !== undefined),
  )
  await world.ledFrom(leads)
  const scene: Scene = await Scene.open('kill-region', {
    clock,
    signal,
    client,
    region: lost.id,
    keyspace: KEYSPACE,
    keys: all.map((range) => keyIn(range, 0, 'route')),
    unserved: () => writer.servedSince(scene.begunMs).filter((ms) => ms === undefined).length,
    faults: world.world.faults,
  })
  progress(`killing ${lost.id}`)
  const { firstMs: firstTakenMs, lastMs: lastTakenMs } = await scene.playTo('taken-over')
  progress(`${ranges} ranges taken over after ${Math.round(lastTakenMs)} ms`)
  const { lastMs: allLedMs } = await scene.playTo('new-leader')
  await scene.playTo('writes-again')
  const served = writer.servedSince(scene.begunMs).map((ms) => (ms ?? Infinity) - scene.begunMs)
  await writer.stop()
  return {
    bench: 'region-loss',
    withLeader,
    ranges,
    writesPerS,
    lost: lost.id,
    heir: heir.id,
    waitMs: WAIT_MS,
    firstTakenMs: round(firstTakenMs),
    lastTakenMs: round(lastTakenMs),
    firstServedMs: round(Math.min(...served)),
    lastServedMs: round(Math.max(...served)),
    allLedMs: round(allLedMs),
    failed: writer.failed,
    unknown: writer.unknown,
  }
}

/** A range is not taken over before its standby has finished its copy. Without a lag, no node has told of that copy yet. */
async function copied(options: RegionLossOptions, client: MeridianClient, lost: string): Promise<void> {
  const { ranges, clock, signal, progress } = options
  await waitUntil(options, 'the standby to copy every range', async () => {
    await clock.sleep(PREDICT_EVERY_MS, signal)
    const loss = await untilKnown(clock, signal, () => client.operations.predictLoss(regionId(lost), { signal }))
    const ready = loss.ranges.filter(({ target, lagEntries }) => target !== '' && lagEntries !== undefined).length
    progress(`${ready} of ${ranges} ranges could be taken over`)
    return ready === ranges
  })
}
