import { Scene } from '@meridian/drill/run/scene'
import type { SceneOptions } from '@meridian/drill/run/scene'
import { waitUntil } from '@meridian/drill/wait-until'
import { SlotWriter } from '@meridian/drill/workload/slot-writer'
import type { World } from '@meridian/lab'
import { LoopScope, silentLogger } from '@meridian/loop'
import { distributionOf } from '../distribution.ts'
import type { Distribution } from '../distribution.ts'
import { KEYSPACE, keyIn, OutageWorld } from './outage-world.ts'
import type { OutageOptions } from './outage-world.ts'

export interface FailoverOptions extends OutageOptions {
  readonly kills: number
  /** Node lease and failover wait, ms; there are three renewals per lease. */
  readonly nodeLeaseMs: number
  readonly nodeWaitMs: number
  readonly writesPerS: number
  /** A client also sends lease reads to every shard, so the nodes rely on their leases. */
  readonly leaseReads: boolean
}

export interface FailoverLine {
  readonly bench: 'failover'
  readonly kill: number
  readonly node: string
  /** Number of shards that the node led. */
  readonly shards: number
  /** From SIGKILL to the acknowledgement of the first write due after it, in the first and the last of its shards. */
  readonly firstMs: number
  readonly lastMs: number
}

export interface FailoverResult {
  readonly bench: 'failover-summary'
  readonly kills: number
  readonly nodeLeaseMs: number
  readonly nodeWaitMs: number
  readonly writesPerS: number
  /** Over all shards of all kills. */
  readonly perShardMs: Distribution
  readonly lastShardMs: Distribution
  readonly leaseReads: boolean
  /** The longest time between two acknowledged writes of a shard, after SIGTERM and after SIGKILL, and the ratio of their medians. */
  readonly stopGapMs: Distribution
  readonly killGapMs: Distribution
  readonly ratio: number
  readonly failed: number
  readonly unknown: number
}

const SHARDS = 12
const SETTLE_WRITES = 100
const READ_EVERY_MS = 500
/** A gap begins with the last write before the fault, at most so long before it. */
const BEFORE_MS = 250

/**
 * Measures how long shards acknowledge no writes after SIGTERM and after SIGKILL of their leader node, in turns. Each time
 * it is the node that leads most shards.
 */
export async function runFailover(
  options: FailoverOptions,
): Promise<{ readonly lines: readonly FailoverLine[]; readonly result: FailoverResult }> {
  const { kills, nodeLeaseMs, nodeWaitMs, writesPerS, leaseReads, clock, signal, progress } = options
  await using world = await OutageWorld.open(options, {
    nodeLease: `${nodeLeaseMs}ms`,
  })
  const [home, next] = world.world.regions
  if (home === undefined || next === undefined) throw new Error('assertion: a cluster of one region')
  await world.createRanges(home.id, next.id, 1, SHARDS)
  const region = home.id
  const client = world.client(region)
  const slots = Array.from({ length: SHARDS }, (_, shard) => shard)
  const route = (shard: number) => client.router.route(KEYSPACE, keyIn(0, shard, 'route'))
  const routed = () => slots.every((shard) => route(shard).ok)
  await waitUntil(options, 'every shard to have a leader', routed)
  await using writer = new SlotWriter({
    keyspace: KEYSPACE,
    client,
    slots: SHARDS,
    keyOf: (shard, number) => keyIn(0, shard, String(number)),
    writesPerS,
    clock,
    signal,
  })
  writer.start()
  await using readers = new LoopScope(silentLogger)
  for (const shard of leaseReads ? slots : [])
    readers.start('lease reads', async (abort) => {
      for (; ; await clock.sleep(READ_EVERY_MS, abort))
        await client.get(KEYSPACE, keyIn(0, shard, 'read'), { mode: 'lease', signal: abort }).catch(() => {})
    })
  const leaderOf = (shard: number): string => {
    const found = route(shard)
    return found.ok ? found.route.leader : ''
  }
  let calmMs = clock.nowMs() + nodeWaitMs

  /** Ends the node that leads most shards, and starts it again. */
  async function strike(by: 'SIGTERM' | 'SIGKILL') {
    const settled = writer.acks.length + SETTLE_WRITES
    // Of three nodes, the brake lets only one be declared dead early within one failover wait.
    const isCalm = () => by === 'SIGTERM' || clock.nowMs() >= calmMs
    await waitUntil(options, 'writes before the fault', () => writer.acks.length >= settled && routed() && isCalm())
    const [most] = [...Map.groupBy(slots, leaderOf)].toSorted(([, a], [, b]) => b.length - a.length)
    const node = home?.nodes.find(({ id }) => id === most?.[0])
    if (most === undefined || node === undefined) throw new Error('assertion: nobody leads')
    const [, led] = most
    const scene = await Scene.open('kill-leader', {
      clock,
      signal,
      client,
      region,
      keyspace: KEYSPACE,
      keys: led.map((shard) => keyIn(0, shard, 'route')),
      unserved: (sinceMs) =>
        writer.servedSince(sinceMs).filter((ms, shard) => ms === undefined && led.includes(shard)).length,
      faults: by === 'SIGKILL' ? world.world.faults : terminating(world.world, node.processName),
    })
    await scene.playTo('new-leader')
    if (by === 'SIGKILL') calmMs = clock.nowMs() + nodeWaitMs
    await scene.playTo('writes-again')
    const struckMs = scene.begunMs
    const [served, gaps] = [writer.servedSince(struckMs), writer.gapsMs(struckMs - BEFORE_MS, clock.nowMs())]
    await scene.playTo('standby-again')
    const afterMs = led.map((shard) => (served[shard] ?? 0) - struckMs)
    return { node: node.id, afterMs, gapsMs: led.map((shard) => gaps[shard] ?? 0) }
  }

  const lines: FailoverLine[] = []
  const [perShard, stopGaps, killGaps]: [number[], number[], number[]] = [[], [], []]
  for (let kill = 1; kill <= kills; kill += 1) {
    const stopped = await strike('SIGTERM')
    const { node, afterMs, gapsMs } = await strike('SIGKILL')
    perShard.push(...afterMs)
    stopGaps.push(...stopped.gapsMs)
    killGaps.push(...gapsMs)
    const line: FailoverLine = {
      bench: 'failover',
      kill,
      node,
      shards: afterMs.length,
      firstMs: round(Math.min(...afterMs)),
      lastMs: round(Math.max(...afterMs)),
    }
    lines.push(line)
    const [afterStop, afterKill] = [stopped.gapsMs, gapsMs].map((each) => round(Math.max(...each)))
    progress(`round ${kill} of ${kills}: longest gap ${afterStop} ms after SIGTERM, ${afterKill} ms after SIGKILL`)
  }
  const [stopGapMs, killGapMs] = [rounded(distributionOf(stopGaps)), rounded(distributionOf(killGaps))]
  await writer.stop()
  const result: FailoverResult = {
    bench: 'failover-summary',
    kills,
    nodeLeaseMs,
    nodeWaitMs,
    writesPerS,
    perShardMs: rounded(distributionOf(perShard)),
    lastShardMs: rounded(distributionOf(lines.map(({ lastMs }) => lastMs))),
    leaseReads,
    stopGapMs,
    killGapMs,
    ratio: Number((killGapMs.p50 / stopGapMs.p50).toFixed(2)),
    failed: writer.failed,
    unknown: writer.unknown,
  }
  return { lines, result }
}

/** Takes the place of a kill. The scene goes on while the process hands its shards over. */
const terminating = (world: World, name: string): SceneOptions['faults'] => ({
  begin: async () => {
    const ended = terminate(world, name)
    return { end: () => ended.then(() => world.restart(name)) }
  },
})

/** Sends SIGTERM. The process stays away, as a killed one does: its start would take CPU time from the failover. */
async function terminate(world: World, name: string): Promise<void> {
  const pid = world.processes().find((each) => each.name === name)?.pid
  if (pid === undefined) throw new Error(`assertion: ${name} does not run`)
  const exited = Promise.withResolvers<void>()
  const stopListening = world.onExit((exit) => exit.name === name && exited.resolve())
  process.kill(pid, 'SIGTERM')
  await exited.promise.finally(stopListening)
  await world.kill(name)
}

export const round = (ms: number): number => Math.round(ms * 10) / 10

export const rounded = ({ count, p50, p99, max }: Distribution): Distribution => ({
  count,
  p50: round(p50),
  p99: round(p99),
  max: round(max),
})
