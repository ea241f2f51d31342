import { randomUUID } from 'node:crypto'
import { fromWireRecord, LagMeter, Membership, RegionApi, RolloutTarget } from '@meridian/agent'
import type { Assignments } from '@meridian/agent'
import { LeaseClock, RegionLeases } from '@meridian/agent/fence'
import type { DoorLeases, RangeGeneration, ShardRecord } from '@meridian/agent/fence'
import { ClockGuardLoop, HybridClock, procUptimeClock, systemPhysicalClock } from '@meridian/hlc'
import { LoopScope, SideDuties, unlessAborted } from '@meridian/loop'
import type { FailingDuty, SideDuty } from '@meridian/loop'
import { ChannelPool, FaultGate, gated, grpcTransport } from '@meridian/rpc'
import type { RpcServer, Transport } from '@meridian/rpc'
import { counted, MeridianError, parseShardId, RELEASE } from '@meridian/topology'
import type { NodeEpoch, ShardId } from '@meridian/topology'
import { boundsUnder } from '../replica/bounds.ts'
import type { NodeStorage, OpenNodeStorage } from '../storage/node-storage.ts'
import { SqliteStorage } from '../storage/sqlite-storage.ts'
import { CopyBudget } from './copy-budget.ts'
import { dataService } from './data-service.ts'
import { LeadershipStartLimiter } from './leadership-start-limiter.ts'
import { Leftovers } from './leftovers.ts'
import { LostWrites } from './lost-writes.ts'
import { NODE_LIMITS } from './node-config.ts'
import type { DataNodeConfig } from './node-config.ts'
import { NodeSchemas } from './node-schemas.ts'
import { confirmedIndex } from './read-modes.ts'
import { ReplicaPeers } from './replica-peers.ts'
import { replicaServices } from './replica-service.ts'
import { RetryPacer } from './retry-pacer.ts'
import { ShardHost } from './shard-host.ts'
import type { ShardStatus } from './shard-status.ts'

export interface DataNodeStatus {
  readonly nodeId: string
  readonly address: string
  /** Undefined until the region has assigned one to this process. */
  readonly nodeEpoch: NodeEpoch | undefined
  /** Remaining time by the node's clock, ms. 0 if there is no lease. */
  readonly nodeLeaseMs: number
  readonly shards: readonly ShardStatus[]
  readonly failingDuties?: readonly FailingDuty[]
}

/**
 * The reference data node. It has a replica of each shard that its region assigns to it, and leads some of them. It
 * answers nothing until its region has assigned a node epoch and the epoch is on disk. Before that, it is not certain
 * that this is the disk with the node's promises.
 */
export class DataNode implements AsyncDisposable {
  readonly #config: DataNodeConfig
  readonly #storage: NodeStorage
  readonly #gate: FaultGate
  readonly #transport: Transport
  readonly #pool: ChannelPool
  /** This clock issues no stamps. It passes on the greatest received stamp. */
  readonly #hlc: HybridClock
  readonly #peers: ReplicaPeers
  readonly #hosts = new Map<ShardId, ShardHost>()
  readonly #leftovers: Leftovers
  readonly #lostWrites: LostWrites
  readonly #schemas: NodeSchemas
  readonly #sideDuties: SideDuties
  readonly #copies: CopyBudget
  readonly #retries: RetryPacer
  readonly #nodeLease = new LeaseClock()
  readonly #regionLeases = new RegionLeases()
  readonly #bounds = boundsUnder(this.#regionLeases)
  readonly #leases: DoorLeases = { node: this.#nodeLease, region: this.#regionLeases }
  readonly #lag: LagMeter
  readonly #leadershipStarts: LeadershipStartLimiter
  readonly #guard: ClockGuardLoop
  readonly #loops: LoopScope
  /** Ends before all else. */
  readonly #region: LoopScope
  #server: RpcServer | undefined
  #membership: Membership | undefined
  #life: NodeEpoch | undefined
  #registered = false
  /** Whether the region has told all shards of this node. Before that, each of them looks unused. */
  #assigned = false
  #draining = false
  #closed: Promise<void> | undefined

  private constructor(config: DataNodeConfig, storage: NodeStorage) {
    this.#config = config
    this.#storage = storage
    const { clock, physical = systemPhysicalClock, log, maxClockOffsetMs } = config
    this.#hlc = new HybridClock({
      origin: 'node',
      physical,
      ...(maxClockOffsetMs === undefined ? {} : { maxOffsetMs: maxClockOffsetMs }),
    })
    this.#lag = new LagMeter(clock, NODE_LIMITS.lagSampleMs)
    this.#leadershipStarts = new LeadershipStartLimiter(NODE_LIMITS, this.#lag)
    const hold = (): void => {
      this.#regionLeases.drop()
      this.#confirmRegionLease()
    }
    this.#gate = new FaultGate({ clock, log, hold, crash: config.crash })
    this.#transport = gated(config.transport ?? grpcTransport(config.dial?.tls), this.#gate, clock)
    this.#pool = new ChannelPool({ ...config.dial, hlc: this.#hlc, transport: this.#transport })
    this.#peers = new ReplicaPeers(this.#pool, () => ({
      nodeId: config.nodeId,
      address: config.advertise ?? this.address,
    }))
    const boot = 'boot' in config ? config.boot : procUptimeClock()
    this.#guard = new ClockGuardLoop({
      clock,
      physical,
      ...(boot === undefined ? {} : { boot }),
      onSuspect: ({ pair, byMs }) => {
        this.#nodeLease.drop()
        this.#regionLeases.drop()
        for (const host of this.#hosts.values()) host.forgetFreshness()
        this.#membership?.clockJumped()
        log.warn({ pair, byMs }, 'clocks disagree; all leases were dropped')
      },
    })
    this.#leftovers = new Leftovers({
      nodeId: config.nodeId,
      hosts: this.#hosts,
      storage,
      reopen: (shard) => this.#hosts.set(shard, this.#open(shard)),
      api: new RegionApi(this.#pool, config.regionServers),
      peers: this.#peers,
      deleteAfterMs: config.deleteAfterMs ?? NODE_LIMITS.deleteAfterMs,
      clock,
      log,
    })
    this.#lostWrites = new LostWrites({
      nodeId: config.nodeId,
      hosts: () => (this.#assigned ? this.#hosts.values() : []),
      storage,
      api: new RegionApi(this.#pool, config.regionServers),
      peers: this.#peers,
      clock,
      log,
    })
    this.#schemas = new NodeSchemas(storage, () => this.#membership?.schemasChanged())
    this.#sideDuties = new SideDuties({ clock, log, random: config.random ?? Math.random })
    this.#loops = new LoopScope(config.log, (_loop, error) => this.#broken(error))
    this.#region = new LoopScope(config.log, (_loop, error) => this.#broken(error))
    const storedBytes = (): number => this.#hosts.values().reduce((sum, { shard }) => sum + shard.bytes, 0)
    this.#copies = new CopyBudget(clock, config.copyBudget, this.#loops.signal, storedBytes)
    this.#retries = new RetryPacer(clock, this.#loops.signal)
    for (const shard of storage.shards) this.#hosts.set(shard, this.#open(shard))
  }

  /**
   * Opens the disk and listens. Registration continues in the background, because the region may start later.
   *
   * @throws MeridianError PORT_IN_USE, WORLD_IN_USE, CONFIG_INVALID
   */
  static async start(config: DataNodeConfig): Promise<DataNode> {
    const { onBroken, openStorage = sqliteStorage, dataDir, log } = config
    const storage = openStorage({
      dataDir,
      onSpace: (error) => {
        if (error === undefined) log.info({ dataDir }, 'the disk has space again')
        else log.error({ err: error, dataDir }, 'the disk is full: nothing is written until there is space')
      },
      nodeId: config.nodeId,
      ...(onBroken === undefined ? {} : { onFailure: onBroken }),
    })
    const node = new DataNode(config, storage)
    try {
      await node.#start()
    } catch (error) {
      await node[Symbol.asyncDispose]()
      throw error
    }
    return node
  }

  /** `host:port` that the node listens on. */
  get address(): string {
    return this.#server?.address ?? ''
  }

  status(): DataNodeStatus {
    return {
      nodeId: this.#config.nodeId,
      address: this.address,
      nodeEpoch: this.#life,
      nodeLeaseMs: Math.max(0, this.#nodeLease.validUntil - this.#config.clock.nowMs()),
      shards: [...this.#hosts.values()].map((host) => host.status),
      failingDuties: this.#sideDuties.failing(),
    }
  }

  /** Whether the node serves requests, and if not, why. */
  readiness(): { readonly isReady: boolean; readonly notes: readonly string[] } {
    const notes = this.#gate.notes()
    const nowMs = this.#config.clock.nowMs()
    if (this.#draining) notes.push('the node is shutting down')
    else if (!this.#registered) notes.push('the node has not received its node epoch from the region yet')
    else if (this.#nodeLease.validUntil <= nowMs) notes.push('the node lease has ended: the region did not renew it')
    else {
      const led = this.#ledPairs()
      const lacking = led.filter((pair) => !this.#regionLeases.check(pair, nowMs)).length
      if (lacking > 0) notes.push(`${lacking} of ${counted(led.length, 'range')} led here: no valid region lease`)
      return { isReady: lacking === 0 || lacking < led.length, notes: [...notes, ...this.#sideDuties.notes()] }
    }
    return { isReady: false, notes }
  }

  /**
   * Stops leading, tells the region so that other nodes lead at once, waits for running requests up to a limit, then
   * closes. Idempotent.
   */
  [Symbol.asyncDispose](): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    await this.#region[Symbol.asyncDispose]()
    this.#draining = true
    await this.#server?.[Symbol.asyncDispose]()
    await this.#loops[Symbol.asyncDispose]()
    for (const host of this.#hosts.values()) host.end()
    this.#gate[Symbol.dispose]()
    await this.#pool[Symbol.asyncDispose]()
    await this.#storage[Symbol.asyncDispose]()
  }

  async #start(): Promise<void> {
    const { clock, log } = this.#config
    const server = await this.#transport.serve({
      listen: this.#config.listen,
      services: [
        ...(this.#config.services ?? []),
        dataService({
          clock,
          leases: this.#leases,
          lookAtClocks: () => this.#guard.look(),
          mayReadLocally: () => this.#membership?.mayReadLocally() === true,
          shard: (id) => this.#atDoor(id),
          schema: (keyspace) => this.#schemas.standing(keyspace, this.#membership?.activeSchema(keyspace)),
        }),
        ...replicaServices({
          confirm: (host) => confirmedIndex({ clock, leases: this.#leases }, host),
          replica: (id) => this.#replica(id),
          hosts: () => {
            this.#mayAnswer()
            return this.#hosts
          },
          withheld: () => this.#leftovers.withheld,
          isUnchecked: (host) => this.#lostWrites.isUnchecked(host),
          storage: this.#storage,
          speed: () => ({ cpuMs: this.#config.cpuMs?.() ?? 0, syncMs: this.#membership?.probedMs ?? 0 }),
          peers: this.#peers,
          endMerged: (id) => {
            if (!this.#assigned) throw new MeridianError('RANGE_BUSY', 'the node does not know its shards yet')
            return this.#leftovers.endMerged(id)
          },
        }),
      ],
      log,
      hlc: this.#hlc,
      drainMs: NODE_LIMITS.drainMs,
      ...(this.#config.protoDir === undefined ? {} : { protoDir: this.#config.protoDir }),
      ...(this.#config.authorize === undefined ? {} : { authorize: this.#config.authorize }),
    })
    this.#server = server
    server.setServing(false)
    const membership = this.#joinRegion(server.address)
    this.#membership = membership
    this.#loops.start('clock guard', (signal) => this.#guard.run(signal))
    this.#loops.start('lag', (signal) => this.#lag.run(signal))
    this.#loops.start('ticks', (signal) => this.#tick(signal))
    this.#region.start('membership', (signal) => membership.run(signal))
    this.#startSideDuty('leftovers', (signal, report) => this.#leftovers.run(signal, report))
    this.#startSideDuty('lost writes', (signal) => this.#lostWrites.run(signal))
    if (this.#config.isTarget === true) this.#startSideDuty('rollouts', (signal) => this.#rolloutTarget().run(signal))
  }

  #rolloutTarget(): RolloutTarget {
    const { nodeId, regionServers: servers, clock, log, random = Math.random, bendTarget } = this.#config
    const kinds = { schema: bendTarget?.(this.#schemas) ?? this.#schemas }
    return new RolloutTarget({ as: { nodeId }, kinds, pool: this.#pool, servers, clock, log, random })
  }

  #startSideDuty(name: string, duty: SideDuty): void {
    this.#region.start(name, (signal) => this.#sideDuties.run(name, duty, signal))
  }

  #joinRegion(address: string): Membership {
    const { nodeId, zone, capacity, clock, log, regionServers } = this.#config
    return new Membership({
      nodeId,
      zone,
      labels: this.#config.labels ?? {},
      address: this.#config.advertise ?? address,
      capacity,
      release: this.#config.release ?? RELEASE,
      api: () => new RegionApi(this.#pool, regionServers),
      clock,
      log,
      random: this.#config.random ?? Math.random,
      newAttempt: this.#config.newAttempt ?? randomUUID,
      lag: this.#lag,
      identity: () => this.#storage.identity,
      storeIdentity: (identity, signal) => unlessAborted(this.#storage.storeIdentity(identity), signal),
      probe: (signal) => unlessAborted(this.#storage.probe(clock.nowMs()), signal),
      nodeLease: this.#nodeLease,
      leasesOnDemand: true,
      regionLeases: this.#regionLeases,
      leasesFromMs: () => this.#gate.leasesFromMs,
      guard: this.#guard,
      ledPairs: () => this.#ledPairs(),
      schemas: () => this.#schemas.held,
      onLife: (epoch) => {
        this.#life = epoch
        this.#registered = true
        this.#server?.setServing(true)
      },
      onLifeLost: () => {
        this.#life = undefined
        this.#leadershipStarts.clear()
        for (const host of this.#hosts.values()) host.stepDown()
      },
      onAssignments: (message) => this.#assign(message),
    })
  }

  /** Returns true if the node led a shard before and no longer leads it. */
  #assign(message: Assignments): boolean {
    const life = this.#life
    if (life === undefined) return false
    const before = [...this.#hosts.values()].filter(leads)
    const records = message.shards.map(fromWireRecord)
    const named = new Set(records.map(({ shardId }) => shardId))
    const parts = Map.groupBy(records, ({ origin }) => origin)
    // A part without this data must not vote. So the whole message comes again later.
    for (const id of parts.keys()) if (id !== undefined) this.#leftovers.checkNotAsked(id)
    for (const record of records) {
      const origin = record.origin && this.#hosts.get(record.origin)
      if (origin !== undefined) this.#hostOf(record.shardId).inherit(origin, record)
    }
    for (const record of records) this.#learn(record, life)
    for (const id of message.removed) if (!named.has(parseShardId(id))) this.#remove(parseShardId(id))
    if (message.complete) for (const id of this.#hosts.keys()) if (!named.has(id)) this.#remove(id)
    this.#assigned ||= message.complete
    for (const [id, own] of parts) {
      const origin = id && this.#hosts.get(id)
      if (origin !== undefined) void this.#leftovers.endCut(origin, own)
    }
    this.#confirmRegionLease()
    return before.some((host) => !leads(host))
  }

  /** Applies the record at once, except a new leadership that must wait for others to start first. */
  #learn(record: ShardRecord, life: NodeEpoch): void {
    const host = this.#hostOf(record.shardId)
    if (!host.wouldStartLeading(record, life)) this.#leadershipStarts.withdraw(record.shardId)
    else if (!this.#leadershipStarts.admit(record, this.#config.clock.nowMs())) return
    host.learn(record, life)
  }

  #remove(shard: ShardId): void {
    this.#leadershipStarts.withdraw(shard)
    this.#hosts.get(shard)?.remove()
  }

  #riseNext(): void {
    const life = this.#life
    if (life === undefined) return
    const isStarting = (shard: ShardId): boolean => this.#hosts.get(shard)?.view?.role === 'sealing'
    const begin = this.#leadershipStarts.next(this.#config.clock.nowMs(), isStarting)
    if (begin.length === 0) return
    for (const record of begin) this.#hostOf(record.shardId).learn(record, life)
    this.#confirmRegionLease()
  }

  /**
   * Asks the region to confirm its lease for shards that this node leads without a valid lease. It also asks if the
   * lease is left from an earlier leadership, because that lease was not renewed while the node did not lead the shard.
   */
  #confirmRegionLease(): void {
    const nowMs = this.#config.clock.nowMs()
    const lacks = (pair: RangeGeneration): boolean =>
      !this.#regionLeases.check(pair, nowMs, NODE_LIMITS.confirmReserveMs)
    if (this.#ledPairs().some(lacks)) this.#membership?.confirmRegionLease()
  }

  #ledPairs(): RangeGeneration[] {
    const pairs = new Map<string, RangeGeneration>()
    for (const host of this.#hosts.values()) {
      const { view } = host
      if (view === undefined || !leads(host)) continue
      const pair = { rangeId: view.newest.rangeId, generation: view.newest.token.generation }
      pairs.set(`${pair.rangeId}/${pair.generation}`, pair)
    }
    return [...pairs.values()]
  }

  #atDoor(id: string): ShardHost | undefined {
    this.#mayAnswer()
    return this.#hosts.get(parseShardId(id))
  }

  #replica(id: string): ShardHost {
    this.#mayAnswer()
    return this.#hostOf(parseShardId(id))
  }

  #mayAnswer(): void {
    if (this.#draining) throw new MeridianError('UNAVAILABLE', 'the node is shutting down')
    if (!this.#registered)
      throw new MeridianError('UNAVAILABLE', 'the node has not received its node epoch from the region yet')
  }

  #hostOf(id: ShardId): ShardHost {
    let host = this.#hosts.get(id)
    if (host === undefined) {
      this.#leftovers.check(id)
      if (this.#hosts.size >= NODE_LIMITS.shardsMax)
        throw new MeridianError('OVERLOADED', `a node holds at most ${NODE_LIMITS.shardsMax} shards`)
      host = this.#open(id)
      this.#hosts.set(id, host)
    }
    return host
  }

  #open(shardId: ShardId): ShardHost {
    const { nodeId, clock, log, bounds = this.#bounds, rules } = this.#config
    return new ShardHost({
      shardId,
      self: nodeId,
      storage: this.#storage,
      peers: this.#peers,
      clock,
      log,
      bounds,
      rules,
      retries: this.#retries,
      budget: this.#copies,
      confirm: (host) => confirmedIndex({ clock, leases: this.#leases }, host),
      onBroken: (error) => this.#broken(error),
    })
  }

  async #tick(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#config.clock.sleep(NODE_LIMITS.tickMs, signal)
      for (const host of this.#hosts.values()) {
        if (host.wantsTicks) host.tick()
        else if (host.isUnheardOf) this.#hosts.delete(host.shardId)
      }
      this.#riseNext()
    }
  }

  #broken(error: unknown): void {
    if (this.#config.onBroken !== undefined) {
      this.#config.onBroken(error)
      return
    }
    // The state of this node is no longer reliable, so the process must end. Nothing may catch this error.
    setImmediate(() => {
      throw new Error('the data node found a broken invariant and must stop', { cause: error })
    })
  }
}

const sqliteStorage: OpenNodeStorage = (options) => new SqliteStorage(options)

function leads({ view }: ShardHost): boolean {
  return view !== undefined && (view.role === 'serving' || view.role === 'sealing')
}
