import { HybridClock, ZERO_TIMESTAMP } from '@meridian/hlc'
import { LoopScope, silentLogger } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { Mirror } from '@meridian/store/mirror'
import type { ShardRecord } from '@meridian/protocol'
import type { Store } from '@meridian/store'
import { encodeStamp, incarnation, nodeEpoch, nodeId, regionId, waitMsOf, zoneId } from '@meridian/topology'
import type { NodeEpoch, NodeId, NodeRecord, Page, Revision, ZoneId } from '@meridian/topology'
import { Assignments } from '../src/assignments/assignments.ts'
import { beginStore } from '../src/bootstrap.ts'
import { CONTROLLER_ROLE, RegionController } from '../src/controller/controller.ts'
import type { ControllerCommands } from '../src/controller/controller-commands.ts'
import type { NodeHoldings } from '../src/pages/shard-counts.ts'
import type { MoveOrder } from '../src/replica-move/move-driver.ts'
import type { ReplicaMove } from '../src/replica-move/move-record.ts'
import { NodeRegistry } from '../src/node-leases/node-registry.ts'
import { coordinate, StampedWriter } from '@meridian/store'
import type { OtherRegions } from '../src/other-regions.ts'
import type { OwnedRanges } from '../src/owned-ranges.ts'
import { REGION_TIMING } from '../src/region-timing.ts'
import type { RegionTiming } from '../src/region-timing.ts'
import { range, RigOthers, RigRanges } from './rig-ranges.ts'
import { violations, witness } from './region-witness.ts'
import type { Commit } from './region-witness.ts'
import { REGION_VIEW_PREFIXES, RegionView } from '../src/region-view.ts'
import { RigLoad } from './rig-load.ts'
import { RigPositions } from './rig-positions.ts'
import type { ReplicaPositions } from '../src/replica-move/replica-positions.ts'
import type { RenewalAnswer } from '../src/node-leases/renewal-batcher.ts'

/** For the tests of this package: region servers and nodes over any store, on any clock. */

export const EU = regionId('eu')
const RIG_STORE = { region: EU, incarnation: incarnation(1), id: 'rig', global: incarnation(1) }
export const NODE_LEASE_MS = 6000
export const NODE_WAIT_MS = waitMsOf(NODE_LEASE_MS)

/** A stream of numbers in [0, 1) that replays from its seed. */
export function seeded(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0
    return state / 2 ** 32
  }
}

export interface RigServerOptions {
  readonly store: Store
  readonly clock: Clock
  readonly ranges: OwnedRanges
  readonly others: OtherRegions
  readonly positions: ReplicaPositions
  readonly load?: RigLoad
  readonly name: string
  readonly wallMs: () => number
  readonly timing?: RegionTiming
  readonly nodeLeaseMs?: () => number
}

/** The parts of this package that one region server runs. */
export class RigServer implements AsyncDisposable {
  readonly name: string
  readonly store: Store
  readonly view: RegionView
  readonly registry: NodeRegistry
  readonly controller: RegionController
  readonly #assignments: Assignments
  readonly #mirror: Mirror
  readonly #scope = new LoopScope(silentLogger)

  private constructor(options: RigServerOptions, mirror: Mirror, view: RegionView) {
    const { store, clock, ranges, others, name } = options
    const hlc = new HybridClock({ origin: name, physical: { nowMs: options.wallMs } })
    const writer = new StampedWriter(store, hlc)
    this.name = name
    this.store = store
    this.#mirror = mirror
    this.view = view
    this.#assignments = new Assignments({ view: this.view, region: EU, ranges, others }, clock)
    this.registry = new NodeRegistry({ region: EU, store, view, writer })
    this.controller = new RegionController({
      region: EU,
      store,
      view: this.view,
      ranges,
      others,
      writer,
      timing: options.timing ?? REGION_TIMING,
      nodeLeaseMs: options.nodeLeaseMs ?? (() => NODE_LEASE_MS),
      clock,
      log: silentLogger,
      random: seeded(1),
      positions: options.positions,
      load: options.load ?? new RigLoad(clock),
      wallMs: options.wallMs,
    })
    const candidate = { role: CONTROLLER_ROLE, value: `${name}.test:7000`, ttlMs: 3000, clock, log: silentLogger }
    this.#scope.start('duties', (signal) =>
      coordinate(store, { ...candidate, signal, random: seeded(1) }, [
        (...leading) => this.controller.lead(...leading),
      ]),
    )
    this.#scope.start('watch', (signal) => this.controller.watch(signal))
  }

  static async open(options: RigServerOptions): Promise<RigServer> {
    const signal = AbortSignal.timeout(20_000)
    await beginStore(options.store, RIG_STORE, encodeStamp(ZERO_TIMESTAMP), signal)
    const { store, clock } = options
    const mirrorOptions = { clock, log: silentLogger, random: seeded(2), prefixes: REGION_VIEW_PREFIXES }
    const mirror = await Mirror.open(store, mirrorOptions, signal)
    return new RigServer(options, mirror, await RegionView.open(mirror, clock))
  }

  /** See `ControllerCommands.setDuty`. */
  setDuty(...[node, duty, forced, signal]: Parameters<ControllerCommands['setDuty']>): Promise<NodeHoldings> {
    return this.controller.acting(({ commands }) => commands.setDuty(node, duty, forced, signal))
  }

  /** See `MoveDriver.begin`. */
  moveReplica(order: MoveOrder, signal: AbortSignal): Promise<ReplicaMove> {
    return this.controller.acting(({ moves }) => moves.begin(order, signal))
  }

  /** See `Assignments.follow`. */
  assignments(node: NodeId, signal: AbortSignal, digest = 0n): ReturnType<Assignments['follow']> {
    return this.#assignments.follow(node, signal, digest)
  }

  /** Resigns, and does not campaign any more. */
  stop(): Promise<void> {
    return this.#scope[Symbol.asyncDispose]()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    await this.#mirror[Symbol.asyncDispose]()
    await this.store[Symbol.asyncDispose]()
  }
}

/** A data node as the region sees it: it registers, renews, and reports what it has applied. */
export class RigNode {
  readonly id: NodeId
  readonly zone: ZoneId
  offer: Pick<NodeRecord, 'pool' | 'abilities'> = {}
  epoch: NodeEpoch = nodeEpoch(0)
  applied = 0n as Revision
  #seen = 0n as Revision
  /** While true the node applies nothing and sends nothing. */
  paused = false
  /** While true the node goes on renewing, but does not apply its assignments. */
  deaf = false
  /** While true the node goes on renewing and answering, but its assignments do not arrive. */
  unassigned = false
  /** Whether its renewals say that it relies on no lease. */
  forgoesLease = false
  readonly leases: (RenewalAnswer & { nodeEpoch: NodeEpoch; untilMs: number; grantedMs: number })[] = []
  /** The assignments that it got from the server that it followed last. */
  readonly held = new Map<string, ShardRecord>()
  #followed: RigServer | undefined
  /** The applied revisions, with their times. */
  readonly history: { atMs: number; revision: Revision }[] = []
  /** The time at which each life of this node ended. */
  readonly ends = new Map<bigint, number>()
  /** The lives whose end this node told the region. */
  readonly told = new Set<bigint>()
  readonly #clock: Clock
  readonly errors: unknown[] = []

  constructor(id: string, zone: string, clock: Clock) {
    this.#clock = clock
    this.id = nodeId(id)
    this.zone = zoneId(zone)
  }

  async register(server: RigServer, signal: AbortSignal, attempt = ''): Promise<void> {
    this.epoch = await server.registry.register(
      {
        nodeId: this.id,
        zone: this.zone,
        address: `${this.id}.test:7001`,
        offer: this.offer,
        capacity: 100,
        previousEpoch: this.epoch,
        attempt,
      },
      signal,
    )
  }

  async follow(server: RigServer, signal: AbortSignal): Promise<void> {
    this.#followed = server
    for await (const update of server.assignments(this.id, signal)) {
      if (this.unassigned) continue
      const { revision } = update
      if (this.#followed === server) {
        if (update.complete) this.held.clear()
        for (const record of update.shards) this.held.set(record.shardId, record)
        for (const id of update.removed) this.held.delete(id)
      }
      if (revision > this.#seen) this.#seen = revision
      this.catchUp()
    }
  }

  /** Applies what has arrived, unless it is paused or deaf. */
  catchUp(): void {
    if (this.paused || this.deaf || this.#seen <= this.applied) return
    this.applied = this.#seen
    this.history.push({ atMs: this.#clock.nowMs(), revision: this.applied })
  }

  /** Ends the process. Its disk stays, and so does its epoch. */
  kill(): void {
    this.paused = true
    if (!this.ends.has(this.epoch)) this.ends.set(this.epoch, this.#clock.nowMs())
  }

  /** Ends the process as SIGTERM does. */
  async stop(server: RigServer, signal: AbortSignal): Promise<void> {
    this.kill()
    this.told.add(this.epoch)
    await server.registry.endLife(this.id, this.epoch, signal)
  }

  async renew(servers: readonly RigServer[], signal: AbortSignal): Promise<void> {
    const request = {
      nodeId: this.id,
      nodeEpoch: this.epoch,
      appliedRevision: this.applied,
      forgoesLease: this.forgoesLease,
    }
    const sentMs = this.#clock.nowMs()
    for (const server of servers.filter(({ controller }) => controller.isController)) {
      try {
        const answer = await server.controller.renew(request, signal)
        if (request.forgoesLease) return
        const grantedMs = this.#clock.nowMs()
        this.leases.push({ ...answer, nodeEpoch: request.nodeEpoch, untilMs: sentMs + answer.leaseMs, grantedMs })
        return
      } catch (error) {
        this.errors.push(error)
      }
    }
  }
}

/** A region in memory. All waits use one manual clock. */
export class Rig implements AsyncDisposable {
  readonly clock = new ManualClock()
  readonly cluster = new MemoryCluster({ clock: this.clock })
  readonly ranges = new RigRanges()
  readonly others = new RigOthers()
  readonly servers: RigServer[] = []
  readonly nodes = new Map<string, RigNode>()
  readonly positions = new RigPositions(this.nodes)
  readonly load = new RigLoad(this.clock)
  readonly commits: Commit[] = []
  /** How far the wall clock of all servers is ahead of `clock`, ms. */
  wallAheadMs = 1_000_000
  /** The lease that renewals grant from now on, ms. */
  nodeLeaseMs = NODE_LEASE_MS
  readonly #ending = new AbortController()
  readonly #timing: RegionTiming

  constructor(timing: RegionTiming = REGION_TIMING) {
    this.#timing = timing
    void witness(new MemoryStore(this.cluster), this.clock, this.commits, this.signal)
  }

  /** The rules that the history of E breaks. See `violations` of `region-witness.ts`. */
  violations(): string[] {
    const traces = [...this.nodes.values()].map((node) => ({
      nodeId: node.id,
      leases: node.leases,
      applied: node.history,
      ends: node.ends,
      told: node.told,
    }))
    return violations(this.commits, traces, NODE_WAIT_MS, this.positions.served)
  }

  get signal(): AbortSignal {
    return this.#ending.signal
  }

  async server(name: string): Promise<RigServer> {
    const server = await RigServer.open({
      store: new MemoryStore(this.cluster),
      clock: this.clock,
      ranges: this.ranges,
      others: this.others,
      positions: this.positions,
      load: this.load,
      name,
      wallMs: () => this.wallAheadMs + this.clock.nowMs(),
      timing: this.#timing,
      nodeLeaseMs: () => this.nodeLeaseMs,
    })
    this.servers.push(server)
    for (const node of this.nodes.values()) void node.follow(server, this.signal)
    await this.clock.advance(0)
    return server
  }

  /** `a@z1 b@z2`: starts these nodes. They register through the first server, follow it, and renew every 2 s. */
  async join(world: string, offer: RigNode['offer'] = {}): Promise<void> {
    const server = this.servers[0]
    if (server === undefined) throw new Error('no server')
    for (const text of world.split(' ')) {
      const [id = '', zone = ''] = text.split('@')
      const node = new RigNode(id, zone, this.clock)
      node.offer = offer
      this.nodes.set(id, node)
      await node.register(server, this.signal)
      for (const each of this.servers) void node.follow(each, this.signal)
      void this.#renewals(node)
    }
    await this.clock.advance(0)
  }

  /** Lets the region open a range. Waits until the first server sees the page, and returns it. */
  async open(text: string, ...bounds: string[]): Promise<Page> {
    const { rangeId: id, generation } = range(text)
    const view = this.servers[0]?.view
    const page = () => view?.pages.get(id)?.page
    this.ranges.open(text, ...bounds)
    await view?.seen(this.signal, () => page()?.generation === generation)
    const opened = page()
    if (opened === undefined) throw new Error(`range ${id} has no page`)
    return opened
  }

  node(id: string): RigNode {
    const node = this.nodes.get(id)
    if (node === undefined) throw new Error(`no node ${id}`)
    return node
  }

  /** Advances the clock in steps, so that each step sees the effects of the step before. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 50) await this.clock.advance(Math.min(50, left))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ending.abort(new Error('closed'))
    await Promise.all(this.servers.map((server) => server[Symbol.asyncDispose]()))
    await this.cluster[Symbol.asyncDispose]()
  }

  async #renewals(node: RigNode): Promise<void> {
    while (!this.signal.aborted) {
      if (!node.paused) void node.renew(this.servers, this.signal)
      await this.clock.sleep(2000, this.signal).catch(() => {})
    }
  }
}
