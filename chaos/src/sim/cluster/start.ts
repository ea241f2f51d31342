import { MeridianClient } from '@meridian/client'
import type { ClientObserver } from '@meridian/client'
import { DataNode } from '@meridian/data-node'
import { MemoryStorage, RULES } from '@meridian/data-node/memory'
import type { MemoryDisk } from '@meridian/data-node/memory'
import { ClockBehindError } from '@meridian/hlc'
import type { ClockTap } from '@meridian/hlc'
import { silentLogger } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { startRegionServer, StoreLostError } from '@meridian/region-server'
import type { RegionServerOptions, RegionServerPorts } from '@meridian/region-server'
import { nodeId, RELEASE, ZERO_TOKEN } from '@meridian/topology'
import type { Release, ShardId, Token } from '@meridian/topology'
import { failingTarget } from '../faults/failing-target.ts'
import type { Life } from '../kernel/process.ts'
import { transportOf } from '../net/transport.ts'
import { addressOf } from './plan.ts'
import type { RegionPlan } from './plan.ts'
import type { SimCluster } from './sim-cluster.ts'

/** Pause before the supervisor restarts a process. */
const RESTART_MS = 1000

/** How long one sync of a disk takes, ms. */
const SYNC_MS = [0.2, 6] as const

/** Pause before a sync is tried again on a full disk, as in the real storage. */
const SPACE_RETRY_MS = 500

/** Tells the recorder about the lives of processes and the content of their disks. */
export interface LifeTap {
  begun(life: Life): void
  /** It ended by itself and will be restarted. */
  gaveUp(life: Life): void
  clock(life: Life): ClockTap
  ceiling(life: Life, ceilingMs: number): void
  synced(life: Life, shard: ShardId, promisedBefore: Token, promised: Token, lastIndex: number): void
  /** After each sync, also of a disk without shards. */
  flushed?(life: Life): void
}

/** Starts and stops the processes of a simulated cluster: the program's real classes on simulated ports. */
export class Processes {
  /** Whether a server that is closed lets its nodes begin planned stops. */
  areStopsPlanned = false
  readonly #sim: SimCluster
  readonly #storages = new Map<string, MemoryStorage>()
  readonly #nodes = new Map<string, DataNode>()
  readonly #servers = new Map<string, AsyncDisposable>()
  /** Extra time for a sync of a disk, ms. */
  readonly diskDelayMs = new Map<string, number>()
  /** Nodes whose syncs wait until there is space again. */
  readonly fullDisks = new Set<string>()
  /** The release that a region's processes run from their next start on. Default: the release of this source. */
  readonly releases = new Map<string, Release>()
  /** Targets of rollouts are slow or fail at times. */
  targetsFail = false
  log: (life: Life) => Logger = () => silentLogger
  tap: LifeTap | undefined
  onOpen: NonNullable<RegionServerOptions['onOpen']> = () => {}
  /** With it, servers publish events and call webhooks. */
  postWebhook: ((life: Life) => RegionServerPorts['postWebhook']) | undefined

  constructor(sim: SimCluster) {
    this.#sim = sim
  }

  /** @param late nodes that are started later */
  startAll(late: readonly string[] = []): void {
    for (const plan of this.#sim.plans) {
      for (const name of plan.servers) this.startServer(plan, name)
      for (const name of plan.nodes) if (!late.includes(name)) this.startNode(plan, name)
    }
  }

  start(name: string): void {
    const plan = this.#sim.plans.find(({ servers, nodes }) => servers.includes(name) || nodes.includes(name))
    if (plan === undefined) throw new Error(`assertion: ${name} is no server and no node`)
    if (plan.servers.includes(name)) this.startServer(plan, name)
    else this.startNode(plan, name)
  }

  startServer({ region, config }: RegionPlan, name: string): void {
    const sim = this.#sim
    const life = this.#begin(name)
    const place = config.servers.find((each) => each.id === nodeId(name))
    if (place === undefined) throw new Error(`assertion: ${name} has no place`)
    const { machine } = life.process
    const ceiling = sim.ceilingOf(life, (ceilingMs) => this.tap?.ceiling(life, ceilingMs))
    const ports: RegionServerPorts = {
      clock: life.clock,
      physical: machine.wall,
      boot: machine.boot,
      wallUs: () => BigInt(Math.round(machine.wall.nowMs() * 1000)),
      random: life.random.next,
      ceiling: sim.bends.ceiling?.(life, ceiling) ?? ceiling,
      ...(this.tap === undefined ? {} : { clockTap: this.tap.clock(life) }),
      fsync: async () => {
        const ms = life.random.between(...SYNC_MS)
        await life.clock.sleep(ms)
        return ms
      },
      transport: transportOf(sim.network, life),
      openStore: (tier) => Promise.resolve(sim.openStore(tier === 'global' ? 'g' : region, life)),
      openBus: (isCut) => Promise.resolve(sim.bus.open(life, isCut)),
      crash: () => this.#restart(life),
      fetchIssuerKeys: () => Promise.reject(new Error('nobody logs in here')),
      postWebhook: this.postWebhook?.(life),
      openMetrics: () =>
        Promise.resolve({ operation: () => {}, elected: () => {}, [Symbol.asyncDispose]: () => Promise.resolve() }),
    }
    const onFailure = (loop: string, error: unknown): void => {
      // If the clock was set back, the process restarts until the clock has caught up. If a store has lost its data, it
      // counts as a new store after the restart.
      if (error instanceof ClockBehindError || error instanceof StoreLostError) this.#restart(life)
      else this.#failed(life, loop, error)
    }
    const { release } = life
    const options = { config, place, ports, release, log: this.log(life), onFailure, onSideFailure: onFailure }
    startRegionServer({
      ...options,
      limits: sim.limits,
      onOpen: this.onOpen,
      isStopPlanned: () => this.areStopsPlanned,
    }).then(
      (server) => {
        this.#servers.set(name, server)
      },
      (error: unknown) => onFailure('start', error),
    )
  }

  startNode({ config, servers }: RegionPlan, name: string): void {
    const sim = this.#sim
    const life = this.#begin(name)
    const place = config.nodes.find((each) => each.id === nodeId(name))
    const disk = sim.disks.get(name)
    if (place === undefined || disk === undefined) throw new Error(`assertion: ${name} has no place or no disk`)
    const { machine } = life.process
    const storage = new MemoryStorage(disk, (flush) => {
      const ms = life.random.between(...SYNC_MS) + (this.diskDelayMs.get(name) ?? 0)
      const sync = (): void => {
        if (this.fullDisks.has(name)) sim.scheduler.after(SPACE_RETRY_MS, `sync ${name}`, sync)
        else life.deliver(() => this.#sync(life, disk, flush))
      }
      sim.scheduler.after(ms, `sync ${name}`, sync)
    })
    this.#storages.set(name, storage)
    let attempts = 0
    const { bends } = sim
    DataNode.start({
      nodeId: place.id,
      region: config.region,
      zone: place.zone,
      labels: place.labels,
      listen: place.listen,
      advertise: place.advertise,
      capacity: place.capacity,
      dataDir: '',
      regionServers: servers.map(addressOf),
      release: life.release,
      clock: life.clock,
      // A mutant changes the whole clock: the bug is in the code that reads it, not in the machine.
      physical: { nowMs: () => machine.wall.nowMs() + (life.clock.nowMs() - machine.nowMs()) },
      boot: machine.boot,
      log: this.log(life),
      random: life.random.next,
      newAttempt: () => `${name}.${life.number}.${++attempts}`,
      openStorage: () => storage,
      ...(config.timing.deleteAfterMs === undefined ? {} : { deleteAfterMs: config.timing.deleteAfterMs }),
      ...(bends.rules && { rules: { ...RULES, ...bends.rules } }),
      isTarget: sim.profile.rollouts === true,
      bendTarget: (handler) => {
        const failing = failingTarget(life, handler, () => this.targetsFail)
        return bends.target?.(life, failing) ?? failing
      },
      transport: transportOf(sim.network, life),
      crash: () => this.#restart(life),
      onBroken: (error) => this.#failed(life, 'broken', error),
    }).then(
      (node) => {
        this.#nodes.set(name, node)
      },
      (error: unknown) => this.#failed(life, 'start', error),
    )
  }

  startClient({ client: name, servers }: RegionPlan, observe: ClientObserver): MeridianClient {
    const sim = this.#sim
    const life = this.#begin(name)
    const client = new MeridianClient({
      servers: servers.map(addressOf),
      bus: sim.bus.open(life),
      dialling: { transport: transportOf(sim.network, life) },
      name,
      id: `${name}.${life.number}`,
      clock: life.clock,
      physical: life.process.machine.wall,
      log: this.log(life),
      random: life.random.next,
      observe,
    })
    sim.bends.router?.(client.router)
    return client
  }

  /** As after SIGKILL or a power failure: `share` of the unsynced data survives. */
  kill(name: string, share = 0): void {
    const { life } = this.#sim.process(name)
    if (life === undefined) return
    life.end()
    this.#storages.get(name)?.crash(share)
    this.#storages.delete(name)
    this.#nodes.delete(name)
    this.#servers.delete(name)
  }

  /** As after SIGTERM: the process closes everything and ends. Then its supervisor restarts it. */
  stop(name: string): void {
    const { life } = this.#sim.process(name)
    if (life === undefined) return
    this.close(name).then(
      () => this.#restart(life),
      (error: unknown) => this.#failed(life, 'stop', error),
    )
  }

  /** The first half of `stop`. */
  close(name: string): PromiseLike<void> {
    return (this.#nodes.get(name) ?? this.#servers.get(name))?.[Symbol.asyncDispose]() ?? Promise.resolve()
  }

  node(name: string): DataNode | undefined {
    return this.#nodes.get(name)
  }

  #begin(name: string): Life {
    const process = this.#sim.process(name)
    const life = process.begin()
    life.release = this.releases.get(process.region) ?? RELEASE
    const { handlerClock } = this.#sim.bends
    if (handlerClock !== undefined)
      life.bendClock = (nowMs) => (life.handling === '' ? nowMs : handlerClock(life, life.handling, nowMs))
    this.tap?.begun(life)
    return life
  }

  #sync(life: Life, disk: MemoryDisk, flush: () => void): void {
    const before = new Map(disk.shards.map((shard) => [shard, disk.load(shard)?.promised ?? ZERO_TOKEN]))
    flush()
    this.tap?.flushed?.(life)
    for (const shard of disk.shards) {
      const now = disk.load(shard)
      if (now === undefined) continue
      const lastIndex = now.base.index + now.entries.length
      this.tap?.synced(life, shard, before.get(shard) ?? ZERO_TOKEN, now.promised, lastIndex)
    }
  }

  #failed(life: Life, what: string, error: unknown): void {
    if (!life.alive) return
    this.#sim.fail(life.process.name, what, error)
    this.#restart(life)
  }

  #restart(life: Life): void {
    if (!life.alive) return
    const { name } = life.process
    this.tap?.gaveUp(life)
    this.kill(name, 1)
    this.#sim.scheduler.after(RESTART_MS, `restart ${name}`, () => {
      if (this.#sim.process(name).life === undefined) this.start(name)
    })
  }
}
