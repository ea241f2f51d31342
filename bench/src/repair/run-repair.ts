import { randomBytes } from 'node:crypto'
import type { MeridianClient } from '@meridian/client'
import { waitUntil } from '@meridian/drill/wait-until'
import { SlotWriter } from '@meridian/drill/workload/slot-writer'
import type { WorldNode } from '@meridian/lab'
import { inParallel } from '@meridian/loop'
import { NodeOperationServiceDefinition } from '@meridian/protocol'
import { MeridianError, nodeId, regionId } from '@meridian/topology'
import type { Key, RegionId, Shard } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { round, rounded } from '../outage/failover.ts'
import { KEYSPACE, keyIn, OutageWorld } from '../outage/outage-world.ts'
import type { OutageOptions } from '../outage/outage-world.ts'
import { loopbackSpeed } from './link-speed.ts'
import type { BalanceFigures, RepairFigures, RepairResult } from './repair-goals.ts'

export interface RepairOptions extends OutageOptions {
  /** Rounded up, so that all ranges have the same number. At most 2,000: a region remembers 1,024 moves. */
  readonly shards: number
  readonly megabytes: number
  readonly writesPerS: number
  /** MiB per second that a node may send for copies. Undefined: the default. */
  readonly copyBudget: number | undefined
  /** Whether a node is added after the repair. */
  readonly balance: boolean
}

/** Six have the data, and the last one is added later. They are in one zone, so that each can take any replica. */
const NODES = 7
const SHARDS_PER_RANGE_MAX = 100
const VALUE_BYTES_MAX = 50_000
const VALUES_PER_WRITE = 10
const LOADERS = 4
const WARM_UP_MS = 5000
const CALM_MS = 15_000
const WAIT_MS_MAX = 3_600_000

/** Measures the repair after the loss of a node, first without writes and then with them. Then the balancing after one is added. */
export async function runRepair(options: RepairOptions): Promise<RepairResult> {
  const linkMBps = Math.round(await loopbackSpeed(options.clock))
  const idle = await inNewCluster(options, (run, lost) => run.lose(lost, linkMBps))
  options.progress(`repaired without writes in ${idle.repair.copyMs} ms`)
  return inNewCluster(options, async (run, lost, added) => {
    const loss = await run.loseUnderWrites(lost, linkMBps)
    options.progress(
      `repaired in ${loss.repair.copyMs} ms; median write ${loss.duringMs.p50} ms, before ${loss.calmMs.p50} ms`,
    )
    const size = { shards: run.slots.length, megabytes: options.megabytes }
    const result = { bench: 'repair' as const, ...size, linkMBps, withoutWrites: idle.repair, ...loss }
    return options.balance ? { ...result, balance: await run.add(added) } : result
  })
}

async function inNewCluster<T>(
  options: RepairOptions,
  measure: (run: RepairRun, lost: WorldNode, added: WorldNode) => Promise<T>,
): Promise<T> {
  const copyBudget = options.copyBudget === undefined ? {} : { perNode: `${options.copyBudget}MiB` }
  const regions = [{ nodes: NODES, zones: ['one'], copyBudget }, { nodes: 1 }, { nodes: 1 }]
  await using world = await OutageWorld.open(options, { replaceAfter: '5s', balanceAfter: 'never' }, regions)
  const [home] = world.world.regions
  const [lost, added] = [home?.nodes[0], home?.nodes.at(-1)]
  if (home === undefined || lost === undefined || added === undefined) throw new Error('assertion: no nodes')
  const run = new RepairRun(options, world, regionId(home.id))
  await run.fill(added)
  return await measure(run, lost, added)
}

class RepairRun {
  /** The numbers of all shards, in key order. */
  readonly slots: readonly number[]
  readonly #options: RepairOptions
  readonly #world: OutageWorld
  readonly #region: RegionId
  readonly #client: MeridianClient
  readonly #perRange: number

  constructor(options: RepairOptions, world: OutageWorld, region: RegionId) {
    this.#options = options
    this.#world = world
    this.#region = region
    this.#client = world.client(region)
    const ranges = Math.ceil(options.shards / SHARDS_PER_RANGE_MAX)
    this.#perRange = Math.ceil(options.shards / ranges)
    this.slots = Array.from({ length: ranges * this.#perRange }, (_, slot) => slot)
  }

  /** Opens the shards on all nodes but one, and writes their data. */
  async fill(without: WorldNode): Promise<void> {
    const { megabytes, progress, signal } = this.#options
    await this.#until('all nodes', () => this.#counts().size === NODES)
    await this.#world.world.kill(without.processName)
    await this.#until(`${without.id} to be down`, () => !this.#counts().has(without.id))
    await this.#world.createRanges(this.#region, undefined, this.slots.length / this.#perRange, this.#perRange)
    await this.#until('leaders', () =>
      this.slots.every((slot) => this.#client.router.route(KEYSPACE, this.#key(slot, '')).ok),
    )
    const bytes = (megabytes * 1e6) / this.slots.length
    const values = Math.ceil(bytes / VALUE_BYTES_MAX)
    const value = randomBytes(Math.ceil(bytes / values))
    await inParallel(this.slots, { concurrentMax: LOADERS }, async (slot) => {
      const writes = Array.from({ length: values }, (_, at) => ({ key: this.#key(slot, `v${at}`), value }))
      while (writes.length > 0) {
        const outcomes = await this.#client.write(KEYSPACE, writes.splice(0, VALUES_PER_WRITE), {
          timeoutMs: 120_000,
          signal,
        })
        if (outcomes.some(({ status }) => status !== 'ok'))
          throw new MeridianError('UNAVAILABLE', 'the data could not be written: try fewer --megabytes')
      }
      if ((slot + 1) % 200 === 0) progress(`${slot + 1} of ${this.slots.length} shards written`)
    })
  }

  /** Kills the node, and waits until its replicas are replaced. */
  async lose(node: WorldNode, linkMBps: number) {
    const { clock } = this.#options
    const isHit = ({ replicas }: Shard): boolean => replicas.includes(nodeId(node.id))
    const replicas = this.#shards().filter(isHit).length
    const killedMs = clock.nowMs()
    await this.#world.world.kill(node.processName)
    await this.#until('the first copy', () => this.#shards().some(({ change }) => change !== undefined))
    const beganMs = clock.nowMs()
    await this.#until('the repair', () => this.#shards().every((shard) => !isHit(shard) && shard.change === undefined))
    const endedMs = clock.nowMs()
    const megabytes = (this.#options.megabytes * replicas) / this.slots.length
    const repair: RepairFigures = {
      replicas,
      megabytes: round(megabytes),
      fromKillMs: round(endedMs - killedMs),
      copyMs: round(endedMs - beganMs),
      linkMs: round((1000 * megabytes) / linkMBps),
      moves: await this.#moves('leave.'),
    }
    return { repair, killedMs, beganMs, endedMs }
  }

  async loseUnderWrites(
    node: WorldNode,
    linkMBps: number,
  ): Promise<Pick<RepairResult, 'repair' | 'calmMs' | 'duringMs' | 'unanswered'>> {
    const { clock, signal, writesPerS } = this.#options
    const others = this.#shards().flatMap(({ replicas }, slot) => (replicas.includes(nodeId(node.id)) ? [] : [slot]))
    const keyOf = (at: number, number: number): Key => this.#key(others[at] ?? 0, String(number))
    await using writer = new SlotWriter({
      keyspace: KEYSPACE,
      client: this.#client,
      slots: others.length,
      keyOf,
      writesPerS,
      clock,
      signal,
    })
    writer.start()
    await clock.sleep(WARM_UP_MS + CALM_MS, signal)
    const { repair, killedMs, beganMs, endedMs } = await this.lose(node, linkMBps)
    await writer.stop()
    // From sending: the writer's own tick is longer than a write, and would hide a difference.
    const latency = (fromMs: number, toMs: number) =>
      rounded(
        distributionOf(
          writer.acks.flatMap(({ sentMs, endMs }) => (sentMs >= fromMs && sentMs < toMs ? [endMs - sentMs] : [])),
        ),
      )
    return {
      repair,
      calmMs: latency(killedMs - CALM_MS, killedMs),
      duringMs: latency(beganMs, endedMs),
      unanswered: writer.failed + writer.unknown + writer.unsent,
    }
  }

  async add(node: WorldNode): Promise<BalanceFigures> {
    const { clock, signal } = this.#options
    await this.#world.world.restart(node.processName)
    await this.#until(`${node.id} to be up`, () => this.#counts().has(node.id))
    const before = this.#counts()
    const beganMs = clock.nowMs()
    await this.#until('even replicas', async () => {
      const { moving, replicas } = await this.#server().balanceRegion({ order: 'begin' })
      if (moving === 0 && replicas?.toMove === 0) return true
      await clock.sleep(1000, signal)
      return false
    })
    const after = this.#counts()
    return {
      imbalanceBefore: imbalanceOf([...before.values()]),
      imbalanceAfter: imbalanceOf([...after.values()]),
      moves: await this.#moves('balance.'),
      leastMoves: [...after].reduce((sum, [id, count]) => sum + Math.max(0, count - (before.get(id) ?? 0)), 0),
      tookMs: round(clock.nowMs() - beganMs),
    }
  }

  #key(slot: number, name: string): Key {
    return keyIn(Math.floor(slot / this.#perRange), slot % this.#perRange, name)
  }

  #shards(): Shard[] {
    const { map } = this.#client.router
    const { pages } = map.region(this.#region)
    return map.global.ranges.list(KEYSPACE).flatMap(({ rangeId }) => pages.get(rangeId)?.shards ?? [])
  }

  /** Replicas of each node that is up. */
  #counts(): ReadonlyMap<string, number> {
    const all = this.#shards().flatMap(({ replicas }) => replicas)
    const up = [...this.#client.router.map.region(this.#region).nodes.values()].filter(({ status }) => status === 'up')
    return new Map(up.map(({ nodeId: id }) => [id, all.filter((node) => node === id).length]))
  }

  #server() {
    return this.#client.calls.of(NodeOperationServiceDefinition, { signal: this.#options.signal })
  }

  async #moves(prefix: string): Promise<number> {
    return (await this.#server().listMoves({})).moves.filter(({ operation }) => operation.startsWith(prefix)).length
  }

  /** Looks seldom, because each look takes time from the writer. */
  #until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const { clock, signal, progress } = this.#options
    progress(`waiting for ${what}`)
    return waitUntil({ clock, signal, limitMs: WAIT_MS_MAX }, what, () => clock.sleep(100, signal).then(condition))
  }
}

function imbalanceOf(counts: readonly number[]): number {
  const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length
  return Math.ceil((1000 * Math.max(...counts)) / mean) / 1000
}
