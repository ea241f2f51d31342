import { distributionOf } from '@meridian/bench'
import type { Scene } from '@meridian/drill/run/scene'
import { eventsOf } from '@meridian/history'
import type { EventOf } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { MeridianError } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { formatCount, formatMs } from '../../report/figures.ts'
import { formatTable } from '../../report/table.ts'
import { clientIn } from '../demo-context.ts'
import type { Act, DemoContext } from '../demo-context.ts'
import { demoScene } from '../demo-scene.ts'
import { demoWriter } from '../demo-writer.ts'
import { sampleOf } from '@meridian/drill/workload/seeded-random'
import { knownShards } from '../shards.ts'
import type { KnownShard } from '../shards.ts'
import { waitUntil } from '@meridian/drill/wait-until'

const NAME = 'transfer'
/** Writes per second from each of two regions. */
const WRITES_PER_S = 100
/** Number of writes acknowledged before the transfer, and again after it. */
const ACKNOWLEDGED_MIN = 300
const SHARDS_MIN = 3
const SHARDS_MAX = 12

interface Moving {
  readonly country: string
  readonly range: RangeDescriptor
  readonly shards: readonly KnownShard[]
}

export const transferAct: Act = {
  name: NAME,
  shows:
    'Transfers a country to another region while clients in both regions write to it. Writes pause when the copies have caught up, one commit changes the owner, and no request fails.',
  play: async (context) => {
    const { recorder, printer } = context
    const { country, range, shards } = choose(context)
    const [target] = range.standbys
    if (target === undefined) throw new MeridianError('NO_ROUTE', `no region holds a copy of ${country}`)
    printer.text(
      `${country} (${shards.length} shards) moves from ${range.owner} to ${target}; clients in each of them send ${WRITES_PER_S} writes/s at a fixed rate.`,
    )
    const first = recorder.events.length
    const writers = [range.owner, target].map((region) =>
      demoWriter({
        client: clientIn(context, region),
        shards,
        context,
        name: `${NAME}-${region}`,
        writesPerS: WRITES_PER_S,
        patient: true,
      }),
    )
    await using cleanup = new AsyncDisposableStack()
    for (const writer of writers) cleanup.use(writer).start()
    const more = async (what: string) => {
      const goals = writers.map((writer) => ({ writer, target: writer.acknowledged + ACKNOWLEDGED_MIN }))
      await waitUntil(context, what, () => goals.every(({ writer, target: goal }) => writer.acknowledged >= goal))
    }
    await more('writes before the transfer')
    const { scene } = await demoScene(context, 'transfer-range', shards, { region: range.owner, heir: target })
    await scene.playTo('writes-again')
    const { phases } = scene
    await more('writes after the transfer')
    printer.progress('waiting for the last writes')
    for (const writer of writers) await writer.stop()
    const writes = eventsOf(recorder.events.slice(first), 'write').filter(({ act }) => act === NAME)
    const gaps = distributionOf(shards.map(({ route }) => largestGapMs(writes, route.shardId)))
    const count = (status: string) => writes.filter((write) => write.status === status).length
    const figures = {
      phases,
      gapMs: gaps,
      acknowledged: count('ok'),
      failed: count('failed'),
      unknown: count('unknown'),
    }
    printer.lines(['', ...phaseTable(phases), ''])
    printer.text(
      `longest time without an acknowledged write, per shard: p50 ${formatMs(gaps.p50)}, max ${formatMs(gaps.max)}`,
    )
    printer.text(
      `writes: ${formatCount(figures.acknowledged)} acknowledged, ${figures.failed} failed, ${figures.unknown} with unknown outcome`,
    )
    return { country, from: range.owner, to: target, shards: shards.length, ...figures }
  },
}

/** A country of the first region that has a standby and few shards; the largest when none has so few. */
function choose(context: DemoContext): Moving {
  const home = context.world.regions[0]?.id ?? ''
  const { ranges } = clientIn(context, home).client.router.map.global
  const byCountry = Map.groupBy(
    knownShards(context).filter(({ region }) => region === home),
    ({ country }) => country,
  )
  const candidates = [...byCountry].flatMap(([country, shards]) => {
    const start = shards[0]?.route.start
    const range = start === undefined ? undefined : ranges.find(context.keyspace, start)
    return range === undefined || range.standbys.length === 0 ? [] : [{ country, range, shards }]
  })
  const few = candidates.filter(({ shards }) => shards.length >= SHARDS_MIN && shards.length <= SHARDS_MAX)
  const [chosen] = few.length > 0 ? sampleOf(few, 1, context.random) : bySize(candidates)
  if (chosen === undefined) throw new MeridianError('NO_ROUTE', `${home} has no country with a standby region`)
  return chosen
}

const bySize = (candidates: readonly Moving[]) => candidates.toSorted((a, b) => b.shards.length - a.shards.length)

function phaseTable(phases: Scene['phases']): readonly string[] {
  return formatTable(
    [{ title: 'phase' }, { title: 'first seen after', align: 'right' }],
    phases.map(({ phase, atMs }) => [phase, formatMs(atMs)]),
  )
}

/** Time between two acknowledged writes of one shard. */
function largestGapMs(writes: readonly EventOf<'write'>[], shard: string): number {
  const times = writes
    .filter((write) => write.shard === shard && write.status === 'ok')
    .map(({ t }) => t)
    .toSorted((a, b) => a - b)
  return Math.max(0, ...times.slice(1).map((t, i) => (t - (times[i] ?? t)) / NS_PER_MS))
}
