import { LagMeter, Membership, RegionApi, RolloutTarget } from '@meridian/agent'
import type { Assignments, NodeIdentity } from '@meridian/agent'
import { LeaseClock, RegionLeases } from '@meridian/agent/fence'
import type { RangeGeneration } from '@meridian/agent/fence'
import { LoopScope, silentLogger, systemClock } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import { GetPositionsResponse, ShardServiceDefinition } from '@meridian/protocol'
import { ChannelPool, GrpcChannel, implement, refusedCall, serve } from '@meridian/rpc'
import type { Channel, RpcServer } from '@meridian/rpc'
import { generation, MeridianError, nodeEpoch, nodeId, rangeId, RELEASE, zoneId } from '@meridian/topology'
import type { NodeEpoch } from '@meridian/topology'
import { ZONES } from './layout.ts'

class CountedLease extends LeaseClock {
  /** How often it had ended before the next renewal was answered. */
  lapses = 0

  override granted(sentMs: number, durationMs: number): void {
    if (this.validUntil > -Infinity && !this.check(systemClock.nowMs())) this.lapses += 1
    super.granted(sentMs, durationMs)
  }
}

const noData = (): Promise<never> => Promise.reject(new MeridianError('SHARD_UNKNOWN', 'this node has no data'))

/**
 * A data node without data and replicas. All that concerns its region is real: its `Membership`, its orders of rollouts, its
 * listener, its certificate and its connections.
 */
export class SimulatedNode {
  readonly id: string
  readonly zone: string
  /** The shards that it leads, with the range of each. */
  readonly led = new Map<string, number>()
  isAlive = true
  /** Whether its present stream has told it its shards. */
  isAssigned = false
  /** Whether the region has declared it dead while it was alive. */
  isExpired = false
  /** Where it sent its last renewal. */
  server = ''
  readonly #servers: readonly string[]
  readonly #tls: TlsIdentity | undefined
  readonly #lease = new CountedLease()
  readonly #loops = new LoopScope(silentLogger)
  readonly #pool = new ChannelPool({ transport: { connect: (address) => this.#connect(address) } })
  #identity: NodeIdentity = { nodeEpoch: nodeEpoch(0), attempt: '' }
  #listener: RpcServer | undefined
  #stream = new AbortController()
  #pairs: RangeGeneration[] = []

  constructor(id: string, place: number, servers: readonly string[], tls: TlsIdentity | undefined) {
    this.id = id
    this.zone = ZONES[place % ZONES.length] ?? ''
    this.#servers = servers
    this.#tls = tls
  }

  get epoch(): NodeEpoch {
    return this.#identity.nodeEpoch
  }

  get hasLease(): boolean {
    return this.#lease.check(systemClock.nowMs())
  }

  get lapses(): number {
    return this.#lease.lapses
  }

  /** Resolves once it listens. It goes on until `die`. */
  async start(): Promise<void> {
    const service = implement(ShardServiceDefinition, {
      getPositions: () => Promise.resolve(GetPositionsResponse.decode(new Uint8Array())),
      getLoad: () => Promise.resolve(this.#load()),
      getBarriers: noData,
      listQuarantine: noData,
      dropQuarantine: noData,
    })
    const listening = { listen: '127.0.0.1:0', services: [service], log: silentLogger, tls: this.#tls, drainMs: 0 }
    this.#listener = await serve(listening)
    const common = { clock: systemClock, log: silentLogger, random: Math.random }
    const membership = new Membership({
      ...common,
      nodeId: nodeId(this.id),
      zone: zoneId(this.zone),
      labels: {},
      address: this.#listener.address,
      capacity: 100,
      release: RELEASE,
      api: () => new RegionApi(this.#pool, this.#servers),
      newAttempt: () => `after-${this.epoch}`,
      // All nodes share one event loop, so its delay says nothing about one of them.
      lag: new LagMeter(systemClock, Infinity),
      identity: () => this.#identity,
      storeIdentity: (identity) => Promise.resolve(void (this.#identity = identity)),
      probe: () => Promise.resolve(),
      nodeLease: this.#lease,
      leasesOnDemand: true,
      regionLeases: new RegionLeases(),
      guard: { jumps: 0, cleared: () => true },
      ledPairs: () => this.#pairs,
      onLife: () => {},
      onLifeLost: () => void (this.isExpired ||= this.isAlive),
      onAssignments: (message) => this.#apply(message),
    })
    const as = { nodeId: nodeId(this.id) }
    const target = new RolloutTarget({ ...common, as, kinds: {}, pool: this.#pool, servers: this.#servers })
    this.#loops.start('membership', (signal) => membership.run(signal))
    this.#loops.start('rollouts', (signal) => target.run(signal))
  }

  /** Breaks its stream of assignments. */
  reconnect(): void {
    this.isAssigned = false
    this.#stream.abort()
  }

  /** As a process that is killed: it tells nobody. */
  async die(): Promise<void> {
    this.isAlive = false
    await this.#listener?.[Symbol.asyncDispose]()
    await this.#loops[Symbol.asyncDispose]()
    await this.#pool[Symbol.asyncDispose]()
  }

  #connect(address: string): Channel {
    const channel = new GrpcChannel(address, { tls: this.#tls })
    return {
      address,
      stopRedialling: () => channel.stopRedialling(),
      unary: (service, method, request, options) => {
        if (method.name === 'RenewNode') this.server = address
        return this.isAlive ? channel.unary(service, method, request, options) : refusedCall(systemClock)
      },
      stream: (service, method, request, { signal }) => {
        if (method.name !== 'WatchAssignments') return channel.stream(service, method, request, { signal })
        this.isAssigned = false
        this.#stream = new AbortController()
        return channel.stream(service, method, request, { signal: AbortSignal.any([signal, this.#stream.signal]) })
      },
      [Symbol.asyncDispose]: () => channel[Symbol.asyncDispose](),
    }
  }

  /** Each shard has one read and one write a second. */
  #load() {
    const count = Math.round(performance.now() / 1000)
    const load = { reads: count, writes: { here: count }, bytes: 100 * count }
    return { shards: Array.from(this.led.keys(), (shardId) => ({ shardId, ...load })), cpuMs: 0, syncMs: 1 }
  }

  #apply({ complete, shards, removed }: Assignments): boolean {
    if (complete) this.led.clear()
    let gaveUp = false
    for (const id of removed) gaveUp = this.led.delete(id) || gaveUp
    for (const { shardId, rangeId: range, leader } of shards) {
      if (leader === this.id) this.led.set(shardId, range)
      else gaveUp = this.led.delete(shardId) || gaveUp
    }
    if (shards.length > 0)
      this.#pairs = Array.from(new Set(this.led.values()), (id) => ({
        rangeId: rangeId(id),
        generation: generation(1),
      }))
    this.isAssigned = true
    return gaveUp
  }
}
