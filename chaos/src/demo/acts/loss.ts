import type { OpenLoopWriter } from '@meridian/drill/workload/open-loop-writer'
import { eventsOf } from '@meridian/history'
import { globalLeader } from '@meridian/lab'
import { ChannelPool } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { formatCount, formatMs } from '../../report/figures.ts'
import { clientIn, regionIn } from '../demo-context.ts'
import type { Act, DemoContext } from '../demo-context.ts'
import { demoScene } from '../demo-scene.ts'
import { demoWriter } from '../demo-writer.ts'
import { sampleOf } from '@meridian/drill/workload/seeded-random'
import { diallingOf } from '@meridian/drill/workload/recorded-client'
import { quarantineAt, recordQuarantine } from '@meridian/drill/workload/stored'
import { caughtUp } from '../replica-reports.ts'
import { placeKey } from '../../cities/place.ts'
import { knownShards } from '../shards.ts'
import type { KnownShard } from '../shards.ts'
import { waitUntil } from '@meridian/drill/wait-until'

const NAME = 'loss'
const WRITES_PER_S = 100
const ACKNOWLEDGED_MIN = 200
const SHARDS_MAX = 24

export const lossAct: Act = {
  name: NAME,
  shows:
    'Kills (SIGKILL) every process of one region. Standby regions take over its ranges. When the region comes back, it becomes a standby and reports the acknowledged writes that no other region has.',
  play: async (context) => {
    const { world, recorder, printer, clock, signal } = context
    const lost = await victim(context)
    const all = shardsOwnedBy(context, lost)
    const shards = sampleOf(all, SHARDS_MAX, context.random)
    const heir = heirOf(context, lost)
    const before = ownedBy(context, heir, lost)
    printer.text(
      `${lost} owns ${before} ranges (${all.length} shards); clients there and in ${heir} each send ${WRITES_PER_S} writes/s to ${shards.length} of them.`,
    )
    const first = recorder.events.length
    const writer = (region: string) =>
      demoWriter({
        client: clientIn(context, region),
        shards,
        context,
        name: `${NAME}-${region}`,
        writesPerS: WRITES_PER_S,
        patient: true,
      })
    await using near = writer(lost)
    await using far = writer(heir)
    near.start()
    far.start()
    const more = async (what: string, of: OpenLoopWriter) => {
      const target = of.acknowledged + ACKNOWLEDGED_MIN
      await waitUntil(context, what, () => of.acknowledged >= target)
    }
    await Promise.all([more('writes before the loss', near), more('writes before the loss', far)])

    const { scene, watch } = await demoScene(context, 'kill-region', shards, { region: lost, heir })
    await scene.playTo('kill')
    const stopped = near.stop()
    const { lastMs: takenMs } = await scene.playTo('taken-over')
    await scene.playTo('writes-again')
    await more('writes after the takeover', far)
    await far.stop()
    const firstServedMs = Math.min(...watch.afterMs)
    const lastServedMs = Math.max(...watch.afterMs)
    printer.text(
      `first write acknowledged by another region ${formatMs(firstServedMs)} after the kill, last of ${shards.length} shards after ${formatMs(lastServedMs)}; all ${before} ranges taken over after ${formatMs(takenMs)}`,
    )

    const backMs = clock.nowMs()
    await scene.playTo('heal')
    await stopped
    await using pool = new ChannelPool(diallingOf(regionIn(world, heir)))
    const replicas = (world.regions.find(({ id }) => id === lost)?.nodes ?? []).map(({ address }) => address)
    await waitUntil(context, `the replicas in ${lost} to catch up`, async () => {
      const behind = await caughtUp(context, pool, heir as RegionId, replicas, all)
      printer.progress(
        `${all.length - behind} of ${all.length} shards have caught up after ${formatMs(clock.nowMs() - backMs)}`,
      )
      return behind === 0
    })
    const followMs = clock.nowMs() - backMs
    const ids = all.map(({ route }) => route.shardId)
    const quarantine = await quarantineAt(clientIn(context, heir).client, replicas, ids, signal)
    recordQuarantine(recorder, quarantine)
    const entries = quarantine.flatMap((shard) => shard.entries).filter(({ entry }) => Boolean(entry?.session))
    const writes = eventsOf(recorder.events.slice(first), 'write').filter(({ act }) => act === NAME)
    const count = (status: string) => writes.filter((write) => write.status === status).length
    printer.text(
      `${lost} is back and holds standby copies of all ${all.length} shards after ${formatMs(followMs)}; it put ${formatCount(entries.length)} log entries into quarantine, of which ${entries.filter(({ committed }) => committed).length} were committed there and exist in no other region`,
    )
    printer.text(
      `writes: ${formatCount(count('ok'))} acknowledged, ${count('failed')} failed, ${count('unknown')} with unknown outcome`,
    )
    return {
      region: lost,
      heir,
      ranges: before,
      shards: shards.length,
      firstServedMs,
      lastServedMs,
      takenMs,
      followMs,
      quarantined: entries.length,
      acknowledged: count('ok'),
      failed: count('failed'),
      unknown: count('unknown'),
    }
  },
}

/** A region that does not have the global leader. Losing that leader also costs an election, which `bench` measures. */
async function victim(context: DemoContext): Promise<string> {
  const leader = await globalLeader(context.world)
  const found = context.world.regions.toReversed().find(({ id }) => id !== leader)
  if (found === undefined)
    throw new MeridianError('REGION_UNKNOWN', 'this act needs a cluster with at least two regions')
  return found.id
}

function ownedBy(context: DemoContext, seenFrom: string, owner: string): number {
  const { ranges } = clientIn(context, seenFrom).client.router.map.global
  return ranges.list(context.keyspace).filter((range) => range.owner === owner).length
}

/** Shards that a region leads now, even if another region owned their countries at first. */
function shardsOwnedBy(context: DemoContext, region: string): readonly KnownShard[] {
  const { router } = clientIn(context, region).client
  return knownShards(context).flatMap((shard) => {
    const now = router.route(context.keyspace, placeKey(shard.anchor))
    return now.ok && now.route.region === region ? [{ ...shard, route: now.route }] : []
  })
}

/** The region that takes over most ranges of the lost region. */
function heirOf(context: DemoContext, lost: string): string {
  const { ranges } = clientIn(context, lost).client.router.map.global
  const heirs = Map.groupBy(
    ranges.list(context.keyspace).filter((range) => range.owner === lost),
    ({ standbys }) => standbys[0] ?? '',
  )
  const [most] = [...heirs].toSorted(([, a], [, b]) => b.length - a.length)
  if (most === undefined || most[0] === '')
    throw new MeridianError('NO_ROUTE', `no region holds copies of the ranges of ${lost}`)
  return most[0]
}
