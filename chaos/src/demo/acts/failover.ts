import type { OpenLoopWriter } from '@meridian/drill/workload/open-loop-writer'
import { distributionOf } from '@meridian/bench'
import { eventsOf, valueMark } from '@meridian/history'
import type { EventOf } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { ChannelPool } from '@meridian/rpc'
import { formatKey, MeridianError } from '@meridian/topology'
import { formatCount, formatMs } from '../../report/figures.ts'
import { clientIn, regionIn } from '../demo-context.ts'
import type { Act, DemoContext } from '../demo-context.ts'
import { demoScene } from '../demo-scene.ts'
import { DirectNode } from '../direct-node.ts'
import { demoRegisters, demoWriter } from '../demo-writer.ts'
import { diallingOf } from '@meridian/drill/workload/recorded-client'
import { sampleOf } from '@meridian/drill/workload/seeded-random'
import type { ServedWatch } from '../served-watch.ts'
import { besideKey, busiestLeader, routeNow } from '../shards.ts'
import type { KnownShard } from '../shards.ts'
import { waitUntil } from '@meridian/drill/wait-until'

const NAME = 'failover'
const WRITES_PER_S = 100
/** Number of writes acknowledged before the fault, and again after it, so that both sides have data to lose. */
const ACKNOWLEDGED_MIN = 200
const SHARDS_MAX = 24
const RESENDS = 20

export const failoverAct: Act = {
  name: NAME,
  shows:
    'Kills (SIGKILL) a node that leads shards, under load. Its shards get new leaders with the next epoch. No acknowledged write is lost or applied twice.',
  play: async (context) => {
    const { world, recorder, printer } = context
    const region = (world.regions[1] ?? world.regions[0])?.id ?? ''
    const victim = busiestLeader(context, region)
    const shards = sampleOf(victim.shards, SHARDS_MAX, context.random)
    const first = recorder.events.length
    printer.text(
      `${victim.node} leads ${victim.shards.length} shards; clients send ${WRITES_PER_S} writes/s to ${shards.length} of them at a fixed rate.`,
    )
    await using opened = new AsyncDisposableStack()
    const registers = await demoRegisters(context, shards, NAME, opened)
    const client = clientIn(context, region)
    await using writer = demoWriter({
      client,
      shards,
      context,
      name: NAME,
      writesPerS: WRITES_PER_S,
    })
    writer.start()
    const more = async (what: string) => {
      const target = writer.acknowledged + ACKNOWLEDGED_MIN
      await waitUntil(context, what, () => writer.acknowledged >= target)
    }
    await more('writes before the kill')
    const { scene, watch, begunNs: killedNs } = await demoScene(context, 'kill-leader', shards, { region })
    await scene.playTo('writes-again')
    await more('writes after the failover')
    await writer.stop()
    await registers.stop()
    const own = ({ act, client: name }: EventOf<'write'>): boolean => act === NAME && name === client.name
    const writes = eventsOf(recorder.events.slice(first), 'write').filter(own)
    const resends = await resend(context, region, shards, writes, killedNs)
    const found = await readShards(context, region, shards, writes)
    await scene.playTo('standby-again')
    const figures = { ...outage(writer, watch, writes, killedNs, scene.begunMs), ...resends, ...found }
    tell(context, figures)
    const { reads: registerReads, writes: registerWrites } = registers.counts
    printer.text(
      `at the same time, clients of all regions wrote the same few keys ${formatCount(registerWrites)} times and read them ${formatCount(registerReads)} times`,
    )
    return {
      region,
      node: victim.node,
      shards: shards.length,
      writesPerS: WRITES_PER_S,
      ...figures,
      registerReads,
      registerWrites,
    }
  },
}

type Outage = ReturnType<typeof outage> & Awaited<ReturnType<typeof resend>> & Awaited<ReturnType<typeof readShards>>

function outage(
  writer: OpenLoopWriter,
  watch: ServedWatch,
  writes: readonly EventOf<'write'>[],
  killedNs: number,
  killedMs: number,
) {
  const of = (status: string) => writes.filter((write) => write.status === status)
  const ok = of('ok')
  const before = writer.acks.filter(({ endMs }) => endMs < killedMs)
  return {
    firstServedMs: Math.min(...watch.afterMs),
    lastServedMs: Math.max(...watch.afterMs),
    largestGapMs: largestGapMs(ok),
    issued: writer.issued,
    unsent: writer.unsent,
    acknowledgedBefore: ok.filter(({ t }) => t < killedNs).length,
    acknowledgedAfter: ok.filter(({ t }) => t >= killedNs).length,
    failed: of('failed').length,
    unknown: of('unknown').length,
    recognisedRetries: ok.filter(({ duplicate }) => duplicate).length,
    beforeMs: distributionOf(before.map(({ dueMs, endMs }) => endMs - dueMs)),
  }
}

/** The longest time without an acknowledged write: the outage as clients see it. */
function largestGapMs(writes: readonly EventOf<'write'>[]): number {
  const times = writes.map(({ t }) => t).toSorted((a, b) => a - b)
  return Math.max(0, ...times.slice(1).map((t, i) => (t - (times[i] ?? t)) / NS_PER_MS))
}

/** Sends writes that the killed leader had acknowledged to the new leader, with their original identity. */
async function resend(
  context: DemoContext,
  region: string,
  shards: readonly KnownShard[],
  writes: readonly EventOf<'write'>[],
  killedNs: number,
) {
  const { recorder, signal, world } = context
  await using pool = new ChannelPool(diallingOf(regionIn(world, region)))
  const numbers = new Map(
    Array.from({ length: writes.length }, (_, number) => {
      const shard = shards[number % shards.length]
      return [
        shard === undefined ? '' : formatKey(besideKey(shard.anchor, `${NAME}-${number}`)),
        { shard, number },
      ] as const
    }),
  )
  const acknowledged = writes.filter(({ status, t }) => status === 'ok' && t < killedNs)
  let recognised = 0
  const again = sampleOf(acknowledged, RESENDS, context.random)
  for (const write of again) {
    const found = numbers.get(write.key)
    const route = found?.shard === undefined ? undefined : routeNow(context, found.shard)
    if (found?.shard === undefined || route === undefined)
      throw new MeridianError('NO_ROUTE', `${write.key} has no leader`)
    const node = new DirectNode(pool, route.address)
    const value = Buffer.from(`${NAME} ${found.number}`)
    if (valueMark(value) !== write.value) throw new Error(`assertion: ${write.key} was written with another value`)
    const { session, sequence } = write
    const key = besideKey(found.shard.anchor, `${NAME}-${found.number}`)
    const answer = await node.write(
      route.shardId,
      route.token,
      { session, sequence: BigInt(sequence), key, value },
      signal,
    )
    if (answer.outcome !== 'answered') throw new MeridianError('UNAVAILABLE', `a repeat was refused: ${answer.code}`)
    const { duplicate } = answer
    if (duplicate && answer.index.toString() === write.index) recognised += 1
    recorder.record({
      kind: 'resend',
      shard: write.shard,
      session,
      sequence,
      index: answer.index.toString(),
      duplicate,
    })
  }
  return { resent: again.length, recognised }
}

/** Compares the shards, read from their new leaders, with the answers that clients got. */
async function readShards(
  context: DemoContext,
  region: string,
  shards: readonly KnownShard[],
  writes: readonly EventOf<'write'>[],
) {
  const { keyspace, signal } = context
  const rows = new Map<string, string>()
  let twice = 0
  for (const shard of shards) {
    const route = routeNow(context, shard)
    if (route === undefined) throw new MeridianError('NO_ROUTE', `shard ${shard.route.shardId} has no leader`)
    for await (const row of clientIn(context, region).scan(
      keyspace,
      { start: route.start, end: route.end },
      { signal },
    )) {
      const key = formatKey(row.key)
      if (rows.has(key)) twice += 1
      rows.set(key, row.index.toString())
    }
  }
  const there = ({ key }: EventOf<'write'>) => rows.has(key)
  const ok = writes.filter(({ status }) => status === 'ok')
  return {
    present: ok.filter(there).length,
    missing: ok.filter((write) => !there(write)).length,
    moved: ok.filter((write) => there(write) && rows.get(write.key) !== write.index).length,
    twice,
    failedPresent: writes.filter((write) => write.status === 'failed' && there(write)).length,
    unknownPresent: writes.filter((write) => write.status === 'unknown' && there(write)).length,
  }
}

function tell({ printer }: DemoContext, figures: Outage): void {
  const lines = [
    `before the kill: a write takes p50 ${formatMs(figures.beforeMs.p50)}, p99 ${formatMs(figures.beforeMs.p99)}, counted from its scheduled time`,
    `first write in the new epoch ${formatMs(figures.firstServedMs)} after the kill, last shard after ${formatMs(figures.lastServedMs)}`,
    `longest time without an acknowledged write: ${formatMs(figures.largestGapMs)}`,
    `writes acknowledged: ${formatCount(figures.acknowledgedBefore)} before the kill, ${formatCount(figures.acknowledgedAfter)} after it; failed: ${figures.failed}, outcome unknown: ${figures.unknown}`,
    `read back: ${formatCount(figures.present)} acknowledged writes found, ${figures.missing} missing, ${figures.twice + figures.moved} applied twice; ${figures.failedPresent} failed writes found`,
    `${figures.resent} acknowledged writes were sent again to the new leaders; ${figures.recognised} were recognised as duplicates`,
  ]
  for (const line of lines) printer.text(line)
}
