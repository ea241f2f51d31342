import { LagMeter, Membership, RegionApi, RolloutTarget } from '@meridian/agent'
import type { NodeIdentity } from '@meridian/agent'
import { RegionLeases } from '@meridian/agent/fence'
import { LoopScope, silentLogger, systemClock } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import { GetPositionsResponse, ShardServiceDefinition } from '@meridian/protocol'
import { ChannelPool, GrpcChannel, implement, refusedCall, serve } from '@meridian/rpc'
import type { Channel, RpcServer } from '@meridian/rpc'
import { MeridianError, nodeEpoch, nodeId, RELEASE, zoneId } from '@meridian/topology'
import type { NodeEpoch } from '@meridian/topology'
import { DatalessNode } from './dataless-node.ts'

const noData = (): Promise<never> => Promise.reject(new MeridianError('SHARD_UNKNOWN', 'this node has no data'))

/**
 * A data node without data and replicas. All that concerns its region is real: its `Membership`, its orders of rollouts, its
 * listener, its certificate and its connections.
 */
export class SimulatedNode extends DatalessNode {
  readonly #servers: readonly string[]
  readonly #tls: TlsIdentity | undefined
  readonly #loops = new LoopScope(silentLogger)
  readonly #pool = new ChannelPool({ transport: { connect: (address) => this.#connect(address) } })
  #identity: NodeIdentity = { nodeEpoch: nodeEpoch(0), attempt: '' }
  #listener: RpcServer | undefined

  constructor(id: string, place: number, servers: readonly string[], tls: TlsIdentity | undefined) {
    super(id, place)
    this.#servers = servers
    this.#tls = tls
  }

  get epoch(): NodeEpoch {
    return this.#identity.nodeEpoch
  }

  async start(): Promise<void> {
    const service = implement(ShardServiceDefinition, {
      getPositions: () => Promise.resolve(GetPositionsResponse.decode(new Uint8Array())),
      getLoad: () => Promise.resolve(this.load()),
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
      nodeLease: this.lease,
      leasesOnDemand: true,
      regionLeases: new RegionLeases(),
      guard: { jumps: 0, cleared: () => true },
      ledPairs: () => this.pairs,
      onLife: () => {},
      onLifeLost: () => void (this.isExpired ||= this.isAlive),
      onAssignments: (message) => this.apply(message),
    })
    const as = { nodeId: nodeId(this.id) }
    const target = new RolloutTarget({ ...common, as, kinds: {}, pool: this.#pool, servers: this.#servers })
    this.#loops.start('membership', (signal) => membership.run(signal))
    this.#loops.start('rollouts', (signal) => target.run(signal))
  }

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
      isConnected: () => channel.isConnected(),
      holdOff: (ms) => channel.holdOff(ms),
      sparePings: () => channel.sparePings(),
      unary: (service, method, request, options) => {
        if (method.name === 'RenewNode') this.server = address
        return this.isAlive ? channel.unary(service, method, request, options) : refusedCall(systemClock)
      },
      stream: (service, method, request, { signal }) => {
        if (method.name === 'WatchAssignments') this.isAssigned = false
        return channel.stream(service, method, request, { signal })
      },
      [Symbol.asyncDispose]: () => channel[Symbol.asyncDispose](),
    }
  }
}
