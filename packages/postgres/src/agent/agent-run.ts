import { EventEmitter } from 'node:events'
import { Membership, MEMBERSHIP_LIMITS, RegionApi } from '@meridian/agent'
import type { Assignments, LagMeter } from '@meridian/agent'
import { LeaseClock } from '@meridian/agent/fence'
import type { ClockGuardLoop } from '@meridian/hlc'
import { aborted, unlessAborted } from '@meridian/loop'
import type { ChannelPool, FaultGate } from '@meridian/rpc'
import { keyBytes, keyspaceName, MeridianError, RELEASE, sum } from '@meridian/topology'
import type { NodeEpoch } from '@meridian/topology'
import { shared } from '../db/connections.ts'
import { overlapping } from '../db/key-sets.ts'
import { Pulse } from '../pulse/pulse.ts'
import { WatchLoop } from '../pulse/watch.ts'
import { newId } from '../stored/names.ts'
import type { Copy, DatabaseState } from '../stored/state.ts'
import { hasWaitingAgent } from '../streams/agent-lock.ts'
import { ApplyLoad } from '../streams/apply-load.ts'
import { AssignmentSet, ledPairs } from '../streams/assignments.ts'
import { notePromotions } from '../streams/lost/note-promotion.ts'
import { countLost } from '../streams/lost/quarantine.ts'
import { needsPeers } from '../streams/plan/owner.ts'
import { AGENT_LIMITS } from '../streams/plan/step.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { Reported } from '../streams/positions.ts'
import { takeRejoin } from '../streams/proof/boots.ts'
import { Comparer } from '../streams/proof/comparer.ts'
import { Reconciler } from '../streams/reconciler.ts'
import type { Session } from '../streams/session.ts'
import { Stalls } from '../streams/stall/stalls.ts'
import { StandbyRecord } from '../streams/standby-record.ts'
import type { PostgresAgentConfig } from './agent-config.ts'
import { FEATURES } from './features.ts'
import type { Feature } from './features.ts'
import { stopWrites } from './heartbeat.ts'
import { askInheritance } from './inheritance.ts'
import { FenceLeases } from './leases.ts'

// Wires together the parts of an agent, the process that manages one PostgreSQL database. `PostgresAgent` creates an
// `AgentRun` each time it connects to the primary, and discards it when that session ends.
//
// The run registers as a node with the region servers, Meridian's control processes. Each registration starts a new
// "life" of the node, numbered by its node epoch. The region then sends assignments: the shards (intervals of tenants)
// that this database must write as their leader, or copy as a standby. The reconciler sets up logical replication to
// match them. Region leases, the time-limited rights to write, go into the fence: the triggers that refuse writes to
// tenants that this database does not own.

/** The capacity that the agent registers. It is its pool's only node in the region, so no placement depends on it. */
const CAPACITY = 1_000
const BREACHES_MAX = 5
const RELEASE_MS = 5_000

/** A background task that runs until the signal aborts. If it ends earlier, the session with the database ends too. */
export type Loop = (signal: AbortSignal) => Promise<void>

export interface RunParts {
  readonly config: PostgresAgentConfig
  /** `host:port` that others reach the agent at. */
  readonly address: string
  readonly pool: ChannelPool
  readonly lag: LagMeter
  readonly guard: ClockGuardLoop
  readonly gate: Pick<FaultGate, 'leasesFromMs'>
  /** A random id of this process, and the prefix of the name of each registration attempt that it begins. */
  readonly process: string
}

/**
 * The agent during one session with its database: its registration in the region, and the parts that its features and
 * services share. Each run registers anew, so its shards get a new epoch, the counter of their changes of leader.
 */
export class AgentRun {
  readonly session: Session
  readonly reconciler: Reconciler
  readonly comparer: Comparer
  readonly stalls: Stalls
  readonly pulse: Pulse
  readonly limits: typeof AGENT_LIMITS
  /** Counts the entries of the quarantine, which lists the committed transactions that a region failover lost. */
  readonly countLost: () => Promise<Reported['lost']>
  /** The region has refused the registration, because it has seen a later state of this database. */
  isRefused = false
  readonly nodeLease = new LeaseClock()
  readonly applyLoad = new ApplyLoad()
  /** Emits `state` before each plan of the reconciler, and so after each change of a copy or an assignment. */
  readonly readings: EventEmitter = new EventEmitter().setMaxListeners(0)
  readonly #parts: RunParts
  readonly #membership: Membership
  readonly #leases: FenceLeases
  readonly #features: readonly Feature[]
  readonly #watchLoops: readonly WatchLoop[]
  /** The highest count of copied bytes seen during each initial table synchronization, by subscription and table. */
  readonly #copied = new Map<string, Map<string, number>>()
  #lost: Reported['lost'] = new Map()
  #assignments: AssignmentSet | undefined
  /**
   * The assignments of an earlier life. They keep the fence's leases renewed until the region has sent the assignments
   * of the present life. The reconciler never plans by them.
   */
  #inherited: readonly Assignment[] | undefined
  #reportedSchema: string | undefined
  readonly #begunAtMs: number

  constructor(parts: RunParts, session: Session, signal: AbortSignal) {
    const { config } = parts
    const { clock, log } = config
    const limits = { ...AGENT_LIMITS, ...config.limits }
    const assignments = () => this.assignments
    this.#parts = parts
    this.#begunAtMs = clock.nowMs()
    this.limits = limits
    this.session = session
    this.countLost = shared(async () => (this.#lost = await session.connections.use(countLost)))
    session.onNews(() => this.reconciler.wake())
    this.#leases = new FenceLeases({
      session,
      guard: parts.guard,
      clock,
      log,
      nodeId: config.nodeId,
      pool: parts.pool,
      servers: config.regionServers,
      assignments: () => this.#leased,
      onChange: () => this.reconciler.planAgain(),
    })
    this.reconciler = new Reconciler({
      self: config.nodeId,
      connections: session.forSteps,
      observe: (isRoutine) => this.#observe(isRoutine),
      observed: () => session.state,
      peers: config.peers,
      assignments,
      synchronousStandby: config.synchronousStandby,
      isStrict: config.isStrict,
      record: new StandbyRecord(config.nodeId, parts.pool, config.regionServers),
      limits,
      leaseLeft: (assignment) => this.#leases.forOpening(assignment),
      isReleased: (copy) => this.#isReleased(copy, signal),
      clock,
      log,
      random: Math.random,
      beforeFirstPlan: (first) => notePromotions(session, first, log, signal),
      onState: () => this.readings.emit('state'),
    })
    const { peers } = this.reconciler
    this.stalls = new Stalls({
      self: config.nodeId,
      assignments,
      connections: session.forSteps,
      peers,
      clock,
      log,
      signal,
    })
    this.comparer = new Comparer({ session, peers, idleMs: limits.idleMs, clock, log })
    this.#membership = this.#join()
    this.pulse = new Pulse(clock)
    this.pulse.onReading(({ applyWorkers }) => this.applyLoad.addSample(session.state, applyWorkers?.[0]))
    this.#features = FEATURES.map((open) => open(this, parts))
    this.#watchLoops = this.#features.flatMap(({ watches = [] }) =>
      watches.map((watch) => new WatchLoop(watch, this.pulse, clock, log)),
    )
  }

  get ageMs(): number {
    return this.#parts.config.clock.nowMs() - this.#begunAtMs
  }

  get life(): NodeEpoch | undefined {
    return this.#assignments?.life
  }

  get assignments(): readonly Assignment[] | undefined {
    return this.#assignments?.all
  }

  /** The assignments for which the fence's leases are renewed. */
  get #leased(): readonly Assignment[] | undefined {
    return this.assignments ?? this.#inherited
  }

  get foreignKeyspaces(): string[] {
    return this.#assignments?.foreign ?? []
  }

  get notes(): string[] {
    return this.#features.flatMap(({ notes }) => notes?.() ?? []).filter((note) => note !== undefined)
  }

  /** The violated assumptions about the database that the agent cannot repair, as lines for the operator. */
  get breaches(): string[] {
    const all = [
      ...this.#features.flatMap(({ breaches }) => breaches?.() ?? []),
      ...this.#watchLoops.map(({ note }) => note),
    ].filter((each) => each !== undefined)
    return all.length > BREACHES_MAX
      ? [...all.slice(0, BREACHES_MAX), `${all.length - BREACHES_MAX} more findings`]
      : all
  }

  loops(): Loop[] {
    return [
      (signal) => this.session.watch(this.#parts.config.clock, signal),
      (signal) => this.#membership.run(signal),
      (signal) => this.#leases.run(signal),
      (signal) => this.#leases.recordEndless(signal),
      (signal) => this.#leases.stops.run(signal),
      (signal) => this.#inherit(signal).then(() => aborted(signal)),
      ...this.#features.flatMap(({ loops = [] }) => loops),
      ...this.#watchLoops.map((loop) => (signal: AbortSignal) => loop.run(signal)),
    ]
  }

  clockJumped(): void {
    this.nodeLease.drop()
    this.#leases.clockJumped()
    this.#membership.clockJumped()
  }

  /** Obtains a longer lease, so that writes continue during a planned stop of this agent or of a region server. */
  beginStop(who: 'node' | 'server'): Promise<void> {
    return this.#leases.stops.begin(who)
  }

  /** Resolves when the fence has the leases as they are now. */
  passOnLeases(): Promise<void> {
    return this.#leases.passOn()
  }

  /** Gives up the region leases and stops all writes, for a failure drill. See `FaultGateOptions.hold`. */
  async hold(): Promise<void> {
    this.#leases.drop()
    this.#membership.confirmRegionLease()
    await this.#leases.passOn()
    await stopWrites(this.session)
  }

  /** Collects the facts that status and gRPC responses are built from. Runs no query: it uses the state last read. */
  reported(local = this.session.state): Reported {
    return {
      ...this.reconciler.factsOf(local, this.assignments ?? []),
      obstacles: this.stalls.mergeInto(this.reconciler.obstacles),
      lost: this.#lost,
      copiedBytes: new Map([...this.#copied].map(([stream, bytes]) => [stream, sum(bytes.values())])),
    }
  }

  /**
   * Reads the database's state anew, and returns the facts for a report.
   *
   * @param withLost also counts the quarantine's entries. They are counted after the state is read, so if the state says
   *   that a shard's lost transactions are stored, the count includes them.
   */
  async read(withLost: boolean): Promise<Reported> {
    const local = await this.#observe(true)
    if (withLost) await this.countLost()
    return this.reported(local)
  }

  async #observe(isRoutine = false): Promise<DatabaseState> {
    const state = await this.session.observe(isRoutine)
    this.stalls.poll(state)
    const before = new Map(this.#copied)
    this.#copied.clear()
    for (const { name, copying, unready } of state.subscriptions) {
      const most = before.get(name) ?? new Map<string, number>()
      for (const [table, bytes] of Object.entries(copying ?? {})) most.set(table, Math.max(bytes, most.get(table) ?? 0))
      if (unready > 0) this.#copied.set(name, most)
    }
    return state
  }

  async schemaChanged(): Promise<void> {
    this.reconciler.wake()
    const { digest } = (await this.#observe()).schema
    if (digest !== this.#reportedSchema) this.#membership.schemasChanged()
    this.#reportedSchema = digest
  }

  #api(): RegionApi {
    return new RegionApi(this.#parts.pool, this.#parts.config.regionServers)
  }

  /** Fetches the previous agent's assignments, so that the shards it left open keep their leases during registration. */
  async #inherit(signal: AbortSignal): Promise<void> {
    const { config, pool } = this.#parts
    const { nodeId: self, regionServers: servers, clock, log } = config
    const { keyspace, fenceRows } = this.session.state
    const isWanted = (): boolean => fenceRows.length > 0 && this.#leased === undefined
    const found = await askInheritance({ self, keyspace, pool, servers, clock, log }, isWanted, signal)
    this.#inherited ??= found?.assignments
    this.#membership.confirmRegionLease(found?.server)
  }

  #join(): Membership {
    const { config, address, lag, guard, gate, process } = this.#parts
    const { session } = this
    // A registration attempt is named by this process, a random id and `session.boot`, which identifies this start of
    // PostgreSQL. The name stays in the database until the attempt has succeeded.
    //
    // A node epoch is stored before it is used. So an interrupted attempt has served nothing, unless the database was
    // restored from an old copy. A restore is ruled out if this process or the PostgreSQL server has run ever since. For
    // such an attempt the region repeats its response, even after it has declared the node dead.
    const isUnused = (name: string): boolean => name.startsWith(process) || name.endsWith(session.boot)
    const hasSeveralHosts = config.database.hosts.length > 1
    const { attempt } = session.identity
    return new Membership({
      nodeId: config.nodeId,
      zone: config.zone,
      labels: {},
      address,
      clientAddress: hasSeveralHosts ? session.primary : config.clientAddress,
      member: {
        pool: config.pool,
        peers: [...config.peers.keys()],
        abilities: [
          'split',
          'relabel',
          'lag',
          ...(session.state.keyType === 'bigint' ? (['integer-keys'] as const) : []),
          ...(session.state.keyType === 'uuid' ? (['uuid-keys'] as const) : []),
        ],
      },
      capacity: CAPACITY,
      release: RELEASE,
      api: () => this.#api(),
      clock: config.clock,
      log: config.log,
      random: Math.random,
      newAttempt: () => session.identity.attempt || `${process}${newId()}${session.boot}`,
      lag,
      identity: () => ({ ...session.identity, ...(isUnused(session.identity.attempt) && { attempt: '' }) }),
      storeIdentity: (identity, signal) => unlessAborted(session.storeIdentity(identity), signal),
      probe: (signal) => unlessAborted(session.probe(), signal),
      nodeLease: this.nodeLease,
      regionLeases: this.#leases,
      keepsRegionLeases: true,
      leasesFromMs: () => gate.leasesFromMs,
      guard,
      ledPairs: () => ledPairs(this.#leased ?? []),
      schemas: () => new Map([[keyspaceName(session.state.keyspace), session.state.schema]]),
      onLife: (epoch) => {
        // A repeated registration keeps the address of its first attempt. End the session, so that the next registers
        // anew.
        if (hasSeveralHosts && attempt !== '' && !attempt.endsWith(session.boot))
          throw new MeridianError('UNAVAILABLE', 'its registration may name a former primary')
        if (attempt !== '' && !attempt.startsWith(process))
          throw new MeridianError('UNAVAILABLE', 'its registration may name the host of another agent')
        this.#assignments = new AssignmentSet({
          self: config.nodeId,
          life: epoch,
          keyspace: session.state.keyspace,
          isLeased: (pair) => this.#leases.check(pair, config.clock.nowMs()),
        })
      },
      onLifeLost: () => {
        this.#inherited = this.#leased
        this.#assignments = undefined
      },
      onOldDisk: async (nodeEpoch) => {
        const wasRefused = this.isRefused
        this.isRefused = true
        // Another database has registered since, so this one may be a deposed primary.
        this.#inherited = []
        this.#leases.drop()
        // With `meridian postgres rejoin`, the operator has allowed this database to register although it is outdated.
        if (await session.connections.use(takeRejoin)) {
          await session.storeIdentity({ nodeEpoch, attempt: '' })
          throw new MeridianError('UNAVAILABLE', 'it registers again as a restored database')
        }
        // A second agent that waits for this database may know the registration that a promotion has lost.
        if (wasRefused && (await session.connections.use(hasWaitingAgent)))
          throw new MeridianError('UNAVAILABLE', 'the region refuses it, so the waiting agent gets its turn')
      },
      onAssignments: (message) => this.#assign(message),
    })
  }

  /**
   * Applies a message with assignments from the region.
   *
   * @returns true if the node has stopped leading a shard. By then the fence refuses its writes (invariant N9)
   */
  #assign(message: Assignments): boolean | Promise<boolean> {
    const { ended = [], given = [] } = this.#assignments?.apply(message) ?? {}
    const idOf = ({ shard, generation, role }: Assignment): string => `${shard} ${generation} ${role}`
    const [before, after] = [new Set(ended.map(idOf)), new Set(given.map(idOf))]
    const added = given.filter((assignment) => !before.has(idOf(assignment)))
    if (added.length > 0)
      this.reconciler.reassigned(added.some((assignment) => needsPeers(this.session.state, assignment)))
    if (message.complete || ended.length + given.length > 0) this.reconciler.planAgain()
    // Ask for a lease at once if a range that this node writes has none, or one that is about to end.
    const nowMs = this.#parts.config.clock.nowMs()
    if (
      ledPairs(this.assignments ?? []).some(
        (pair) => !this.#leases.check(pair, nowMs, MEMBERSHIP_LIMITS.confirmReserveMs),
      )
    )
      this.#membership.confirmRegionLease()
    const lost = ended.filter((assignment) => assignment.role === 'leader' && !after.has(idOf(assignment)))
    // If the node still leads the keys under another shard, as after a split, return at once. Otherwise wait until the
    // fence has lost their leases.
    if (lost.every((assignment) => this.#leases.leads(assignment))) return lost.length > 0
    return this.#leases.passOn().then(() => true)
  }

  /** Asks the region whether this database may delete its copy of some keys, and checks that none is assigned again. */
  async #isReleased(copy: Copy, signal: AbortSignal): Promise<boolean> {
    const [start, end] = [Buffer.from(keyBytes(copy.start)), Buffer.from(keyBytes(copy.end))]
    // A `void` copy has been given up, and has no position.
    const generation = BigInt(copy.state === 'void' ? 0 : copy.position.generation)
    const request = {
      nodeId: this.#parts.config.nodeId,
      shardIds: [copy.shard],
      keys: [start],
      left: [{ shardId: copy.shard, keyspace: this.session.state.keyspace, start, end, generation, compared: true }],
    }
    const { shards } = await this.#api().ask((client) =>
      client.releaseShards(request, { timeoutMs: RELEASE_MS, signal }),
    )
    const { assignments } = this
    return shards.length > 0 && assignments !== undefined && overlapping(assignments, copy).length === 0
  }
}
