import type { CeilingStore } from '@meridian/hlc'
import { MemoryDisk } from '@meridian/data-node/memory'
import type { RegionServerOptions } from '@meridian/region-server'
import { Machine } from '../kernel/machine.ts'
import { SimProcess } from '../kernel/process.ts'
import type { Life, ProcessKind } from '../kernel/process.ts'
import { SimRandom } from '../kernel/random.ts'
import { Scheduler } from '../kernel/scheduler.ts'
import { Links } from '../net/links.ts'
import { SimNetwork } from '../net/network.ts'
import { SimBusNetwork } from '../net/sim-bus.ts'
import { SimEtcd } from '../store/sim-etcd.ts'
import { SimStore } from '../store/sim-store.ts'
import type { StoreTap } from '../store/sim-store.ts'
import type { Bends } from './bends.ts'
import { addressOf, regionsOf } from './plan.ts'
import type { Profile, RegionPlan } from './plan.ts'

/**
 * Writes must not arrive twice: one copy could be refused and the other acknowledged. Real connections repeat nothing.
 */
const UNREPEATABLE = new Set(['DataService/Write'])

const CLOCK_SPREAD_MS = 200
/** Share of runs with the takeover moratorium. */
const MORATORIUM_SHARE = 0.4

/** An error that must never occur, in any process. */
export interface Failure {
  readonly process: string
  readonly what: string
  readonly error: unknown
  readonly atMs: number
}

/**
 * The parts of a simulated cluster below the ports: machines, network, stores, bus, disks. `servers`, `nodes` and
 * `clients` start the program's real code on them.
 */
export class SimCluster {
  readonly seed: number
  readonly profile: Profile
  readonly bends: Bends
  readonly scheduler: Scheduler
  readonly links: Links
  readonly network: SimNetwork
  readonly bus: SimBusNetwork
  readonly plans: readonly RegionPlan[]
  readonly processes = new Map<string, SimProcess>()
  /** By name: `g`, and each region. */
  readonly stores = new Map<string, SimEtcd>()
  readonly disks = new Map<string, MemoryDisk>()
  /** Disks of replaced machines. */
  readonly lostDisks: MemoryDisk[] = []
  readonly failures: Failure[] = []
  /** Undefined: the defaults, which no simulated region reaches. */
  readonly limits: RegionServerOptions['limits']
  storeTap: StoreTap | undefined
  readonly #ceilings = new Map<string, number>()

  constructor(seed: number, profile: Profile, bends: Bends = {}) {
    this.seed = seed
    this.profile = profile
    this.bends = bends
    this.scheduler = new Scheduler(SimRandom.of(seed, 'ties'))
    this.links = new Links(this.scheduler, SimRandom.of(seed, 'links'))
    this.network = new SimNetwork(this.scheduler, this.links, UNREPEATABLE, bends)
    this.bus = new SimBusNetwork(this.scheduler, this.links, bends)
    const moratorium = profile.moratorium ?? SimRandom.of(seed, 'moratorium').chance(MORATORIUM_SHARE)
    this.plans = regionsOf(profile, { ...(bends.timing && { timing: bends.timing }), moratorium })
    const limits = SimRandom.of(seed, 'limits')
    // With the higher number, a region changes its ways whenever a node dies or returns.
    const listedNodesMax = limits.pick([0, profile.nodesPerRegion - 1])
    const smallNodesMax = profile.actsLarge ? 0 : undefined
    this.limits = profile.lowLimits ? { listedNodesMax, shortlistNodes: 1 + limits.int(6), smallNodesMax } : undefined
    this.#store(
      'g',
      this.plans.map(({ region }) => ({ name: `g/${region}`, title: region, region })),
      // With the default timeout of 2 s, nearly all elections without a split vote end in this time.
      [2000, 3800],
    )
    for (const { region, servers, nodes, client } of this.plans) {
      const members = [1, 2, 3].map((at) => ({ name: `e/${region}/${at}`, title: `${region}-e${at}`, region }))
      this.#store(region, members, [1000, 2200])
      for (const name of servers) this.#process(name, 'server', region)
      for (const name of nodes) {
        this.#process(name, 'node', region)
        this.disks.set(name, new MemoryDisk())
      }
      this.#process(client, 'client', region)
    }
  }

  get nowMs(): number {
    return this.scheduler.nowMs
  }

  process(name: string): SimProcess {
    const process = this.processes.get(name)
    if (process === undefined) throw new Error(`assertion: no process ${name}`)
    return process
  }

  store(name: string): SimEtcd {
    const store = this.stores.get(name)
    if (store === undefined) throw new Error(`assertion: no store ${name}`)
    return store
  }

  random(name: string): SimRandom {
    return SimRandom.of(this.seed, name)
  }

  openStore(name: string, life: Life): SimStore {
    return new SimStore({
      etcd: this.store(name),
      life,
      scheduler: this.scheduler,
      links: this.links,
      random: life.random,
      tap: this.storeTap,
      bends: this.bends,
      hasRollouts: this.profile.rollouts === true,
    })
  }

  ceilingOf(life: Life, saved: (ceilingMs: number) => void): CeilingStore {
    const { name } = life.process
    const save = (ceilingMs: number): void => {
      if (!life.alive) return
      const raisedMs = Math.max(this.#ceilings.get(name) ?? 0, ceilingMs)
      this.#ceilings.set(name, raisedMs)
      saved(raisedMs)
    }
    return {
      load: () => this.#ceilings.get(name) ?? 0,
      save,
      saveAhead: async (ceilingMs) => {
        await life.clock.sleep(2)
        save(ceilingMs)
      },
    }
  }

  /** The machine of a process comes back with empty disks. */
  replaceDisks(name: string): void {
    this.#ceilings.delete(name)
    const disk = this.disks.get(name)
    if (disk === undefined) return
    this.lostDisks.push(disk)
    this.disks.set(name, new MemoryDisk())
  }

  fail(process: string, what: string, error: unknown): void {
    this.failures.push({ process, what, error, atMs: this.nowMs })
  }

  #store(name: string, members: SimEtcd['members'], electionMs: readonly [number, number]): void {
    const { scheduler, links } = this
    const random = SimRandom.of(this.seed, `store ${name}`)
    this.stores.set(name, new SimEtcd({ name, scheduler, links, random, members, electionMs }))
  }

  #process(name: string, kind: ProcessKind, region: string): void {
    const random = SimRandom.of(this.seed, `machine ${name}`)
    const originMs = random.between(1000, 10_000_000)
    const machine = new Machine(this.scheduler, name, originMs, random.between(-CLOCK_SPREAD_MS, CLOCK_SPREAD_MS))
    const process = new SimProcess(name, kind, region, machine, this.seed)
    this.processes.set(name, process)
    this.network.place(addressOf(name), process)
  }
}
