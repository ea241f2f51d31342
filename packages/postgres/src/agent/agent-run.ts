import { EventEmitter } from 'node:events'
import { Membership, MEMBERSHIP_LIMITS, RegionApi, RolloutTarget } from '@meridian/agent'
import type { Assignments, LagMeter } from '@meridian/agent'
import { LeaseClock } from '@meridian/agent/fence'
import type { ClockGuardLoop } from '@meridian/hlc'
import { InterruptibleSleep, unlessAborted } from '@meridian/loop'
import type { ChannelPool, FaultGate } from '@meridian/rpc'
import { keyBytes, keyspaceName, MeridianError, RELEASE } from '@meridian/topology'
import type { KeyRange, NodeEpoch } from '@meridian/topology'
import { watchPartitions } from '../assumptions/new-partitions.ts'
import { SequenceWatch } from '../assumptions/sequences.ts'
import { AssumptionWatch } from '../assumptions/watch.ts'
import { shared } from '../db/connections.ts'
import { overlapping } from '../db/key-sets.ts'
import { NewTenants } from '../global/new-tenants.ts'
import { Sweeper } from '../global/sweeper.ts'
import { ParameterHandler } from '../parameters/parameter-handler.ts'
import { SchemaTarget } from '../schema/apply/target/schema-target.ts'
import { MigrationRecovery } from '../schema/run/recover.ts'
import { renewLeases } from '../stored/fence/fence.ts'
import { newId } from '../stored/names.ts'
import type { Copy, DatabaseState } from '../stored/state.ts'
import { ApplyLoad } from '../streams/apply-load.ts'
import { AssignmentSet, ledPairs, pairOf } from '../streams/assignments.ts'
import { FenceAssignments } from '../streams/fence-assignments.ts'
import { countLost } from '../streams/lost/quarantine.ts'
import { needsPeers } from '../streams/plan/owner.ts'
import { AGENT_LIMITS } from '../streams/plan/step.ts'
import type { Assignment } from '../streams/plan/step.ts'
import { forgottenWriter } from '../streams/plan/writers.ts'
import type { Reported } from '../streams/positions.ts'
import { takeRejoin } from '../streams/proof/boots.ts'
import { Comparer } from '../streams/proof/comparer.ts'
import { Reconciler } from '../streams/reconciler.ts'
import type { Session } from '../streams/session.ts'
import { Stalls } from '../streams/stall/stalls.ts'
import { StandbyRecord } from '../streams/standby-record.ts'
import { finishUpgrade } from '../streams/upgrade/convert.ts'
import type { PostgresAgentConfig } from './agent-config.ts'
import { stopWrites, WatchedLeases, writeMarks } from './heartbeat.ts'

/** The agent is the only node of its pool in its region, so this number decides nothing. */
const CAPACITY = 1_000
const BREACHES_MAX = 5
const RELEASE_MS = 5_000
const COUNT_EVERY_MS = 5_000
/** Only for a change that came while a shard was being opened: every other one wakes the loop. */
const LEASES_EVERY_MS = 1_000

export interface RunParts {
  readonly config: PostgresAgentConfig
  /** `host:port` that others reach the agent at. */
  readonly address: string
  readonly pool: ChannelPool
  readonly lag: LagMeter
  readonly guard: ClockGuardLoop
  readonly gate: Pick<FaultGate, 'leasesFromMs'>
  /** Every registration that this process begins has a name that starts with it. */
  readonly process: string
}

/** The agent during one session with its database. Each registers anew, so its shards get a new epoch. */
export class AgentRun {
  readonly session: Session
  readonly reconciler: Reconciler
  readonly migration: MigrationRecovery
  readonly schema: SchemaTarget
  readonly comparer: Comparer
  readonly stalls: Stalls
  readonly sweeper: Sweeper
  readonly newTenants: NewTenants
  readonly #assumptions: AssumptionWatch
  readonly #sequences: SequenceWatch
  /** The region has seen a later state of this database. */
  isRefused = false
  readonly nodeLease = new LeaseClock()
  readonly applyLoad = new ApplyLoad()
  /** Emits `state` when the plan has read the database. Each change of a copy or an assignment makes it do so. */
  readonly readings: EventEmitter = new EventEmitter().setMaxListeners(0)
  readonly #parts: RunParts
  readonly #membership: Membership
  readonly #parameters: ParameterHandler
  readonly #target: RolloutTarget
  readonly #leases: WatchedLeases
  readonly #leaseSleep: InterruptibleSleep
  /** The most bytes seen of each table of each first copy. */
  readonly #copied = new Map<string, Map<string, number>>()
  readonly #countLost: () => Promise<Reported['lost']>
  /** One after the other, so that none overwrites a later one. */
  readonly #passLeasesOn: () => Promise<void>
  #lost: Reported['lost'] = new Map()
  #assignments: AssignmentSet | undefined
  readonly #fenceAssignments = new FenceAssignments()
  #toldSchema: string | undefined
  /** Until a lease is granted or dropped, the fence keeps that of an earlier run. */
  #hasLeases = false

  constructor(parts: RunParts, session: Session, signal: AbortSignal) {
    const { config } = parts
    const { clock, log } = config
    const limits = { ...AGENT_LIMITS, ...config.limits }
    this.#parts = parts
    this.session = session
    this.#countLost = shared(async () => (this.#lost = await session.connections.use(countLost)))
    this.#passLeasesOn = shared(() => this.#renewLeases())
    session.onNews(() => this.reconciler.wake())
    this.#leaseSleep = new InterruptibleSleep(clock)
    this.#leases = new WatchedLeases(() => {
      this.#hasLeases = true
      this.#leaseSleep.interrupt()
      this.reconciler.wake()
    })
    this.reconciler = new Reconciler({
      self: config.nodeId,
      connections: session.forSteps,
      observe: () => this.#observe(),
      peers: config.peers,
      assignments: () => this.assignments,
      synchronousStandby: config.synchronousStandby,
      isStrict: config.isStrict,
      record: new StandbyRecord(config.nodeId, parts.pool, config.regionServers),
      limits,
      leaseLeft: (assignment) => {
        this.#fenceAssignments.opens(assignment)
        return this.#leaseLeft(assignment)
      },
      isReleased: (copy) => this.#isReleased(copy, signal),
      clock,
      log,
      random: Math.random,
      onState: () => this.readings.emit('state'),
    })
    this.stalls = new Stalls({
      self: config.nodeId,
      assignments: () => this.assignments,
      connections: session.forSteps,
      peers: this.reconciler.peers,
      clock,
      log,
      signal,
    })
    this.#membership = this.#join()
    this.migration = new MigrationRecovery(config, session, () => this.reconciler.reassigned(false))
    this.schema = new SchemaTarget({
      config,
      limits,
      session,
      changed: () => this.#schemaChanged(),
      stalls: this.stalls,
    })
    this.comparer = new Comparer({ session, peers: this.reconciler.peers, idleMs: limits.idleMs, clock, log })
    this.sweeper = new Sweeper({ session, peers: this.reconciler.peers, clock, log })
    this.newTenants = new NewTenants({ session, assignments: () => this.assignments, clock, log })
    this.#assumptions = new AssumptionWatch({ session, clock, log })
    this.#sequences = new SequenceWatch({ session, peers: this.reconciler.peers, clock, log })
    const { pool, database } = config
    this.#parameters = new ParameterHandler({ pool, database, connections: session.connections, clock, log })
    this.#target = new RolloutTarget({
      as: { nodeId: config.nodeId },
      kinds: { schema: this.schema, parameters: this.#parameters },
      pool: parts.pool,
      servers: config.regionServers,
      clock,
      log,
      random: Math.random,
    })
  }

  get life(): NodeEpoch | undefined {
    return this.#assignments?.life
  }

  get assignments(): readonly Assignment[] | undefined {
    return this.#assignments?.all
  }

  get foreignKeyspaces(): string[] {
    return this.#assignments?.foreign ?? []
  }

  /** What Meridian assumes of the database, does not find, and cannot mend. */
  get breaches(): string[] {
    const all = [
      ...[forgottenWriter(this.reported()) ?? []].flat(),
      ...this.#assumptions.notes,
      ...this.#sequences.notes,
    ]
    return all.length > BREACHES_MAX
      ? [...all.slice(0, BREACHES_MAX), `${all.length - BREACHES_MAX} more findings`]
      : all
  }

  /** Each runs until the signal aborts. If one throws, the session is over. */
  loops(): Record<string, (signal: AbortSignal) => Promise<void>> {
    const { clock, log, synchronousStandby } = this.#parts.config
    return {
      database: (signal) => this.session.watch(clock, signal),
      membership: (signal) => this.#membership.run(signal),
      reconciler: (signal) => this.reconciler.run(signal),
      comparisons: (signal) => this.comparer.run(signal),
      migration: (signal) => this.migration.run(signal),
      rollouts: (signal) => this.#target.run(signal),
      parameters: (signal) => this.#parameters.run((subject) => this.#target.changed(subject), signal),
      leases: async (signal) => {
        for (;;) {
          await this.#leaseSleep.wait(LEASES_EVERY_MS, signal)
          await this.#passLeasesOn()
        }
      },
      marks: (signal) => writeMarks(this.session, synchronousStandby, clock, signal),
      load: (signal) => this.applyLoad.run(this.session, clock, signal),
      partitions: (signal) => watchPartitions(this.session, clock, log, signal),
      assumptions: (signal) => this.#assumptions.run(signal),
      offsets: (signal) => this.#sequences.run(signal),
      sweeps: (signal) => this.sweeper.run(signal),
      sequences: (signal) => this.newTenants.run(signal),
      upgrade: (signal) =>
        finishUpgrade({ connections: this.session.connections, facts: () => this.reported(), clock, log }, signal),
      quarantine: async (signal) => {
        for (; ; await clock.sleep(COUNT_EVERY_MS, signal)) await this.#countLost()
      },
      ...Object.fromEntries(
        [...this.reconciler.peers].map(([node, peer]) => [`peer ${node}`, (signal: AbortSignal) => peer.run(signal)]),
      ),
    }
  }

  clockJumped(): void {
    this.nodeLease.drop()
    this.#leases.drop()
    this.#membership.clockJumped()
  }

  /** See `FaultGateOptions.hold`. */
  async hold(): Promise<void> {
    this.#leases.drop()
    this.#membership.confirmRegionLease()
    await this.#passLeasesOn()
    await stopWrites(this.session)
  }

  /** As last read. */
  reported(local = this.session.state): Reported {
    const sum = (bytes: Map<string, number>): number => bytes.values().reduce((a, b) => a + b, 0)
    return {
      ...this.reconciler.factsOf(local, this.assignments ?? []),
      obstacles: this.stalls.among(this.reconciler.obstacles),
      lost: this.#lost,
      copiedBytes: new Map([...this.#copied].map(([stream, bytes]) => [stream, sum(bytes)])),
    }
  }

  /** @param withLost counts the quarantine too. It is read last, so a list that the state calls stored is counted. */
  async read(withLost: boolean): Promise<Reported> {
    const local = await this.#observe()
    if (withLost) await this.#countLost()
    return this.reported(local)
  }

  async #observe(): Promise<DatabaseState> {
    const state = await this.session.observe()
    this.stalls.look(state)
    const before = new Map(this.#copied)
    this.#copied.clear()
    for (const { name, copying, unready } of state.subscriptions) {
      const most = before.get(name) ?? new Map<string, number>()
      for (const [table, bytes] of Object.entries(copying ?? {})) most.set(table, Math.max(bytes, most.get(table) ?? 0))
      if (unready > 0) this.#copied.set(name, most)
    }
    return state
  }

  async #schemaChanged(): Promise<void> {
    this.reconciler.wake()
    const { digest } = (await this.#observe()).schema
    if (digest !== this.#toldSchema) this.#membership.schemasChanged()
    this.#toldSchema = digest
  }

  /** Copies the region leases into the fence, which ends by itself when nobody does. */
  async #renewLeases(): Promise<void> {
    const { session } = this
    const assignments = this.#fenceAssignments.of((await session.observe()).fenceRows, this.assignments)
    if (!this.#hasLeases) return
    await session.connections.use((db) =>
      renewLeases(db, (shard) => {
        const assignment = assignments.get(shard)
        return assignment === null ? 0 : assignment && this.#leaseLeft(assignment)
      }),
    )
  }

  #leaseLeft(assignment: Assignment): number {
    const { guard, config } = this.#parts
    guard.look()
    if (!this.#leads(assignment) || this.session.state.standing !== 'resumed') return 0
    return Math.max(0, this.#leases.validUntil(pairOf(assignment)) - config.clock.nowMs())
  }

  /** Until the region has told a new life its assignments, the fence stays as it is. */
  #leads(keys: KeyRange): boolean {
    const { assignments } = this
    return assignments === undefined || overlapping(assignments, keys).some(({ role }) => role === 'leader')
  }

  #api(): RegionApi {
    return new RegionApi(this.#parts.pool, this.#parts.config.regionServers)
  }

  #join(): Membership {
    const { config, address, lag, guard, gate, process } = this.#parts
    const { session } = this
    // An epoch is stored before it is used. So a registration that was cut short served nothing, unless the database is
    // an old copy. It is none if the process or the server has run ever since. For such an attempt the region repeats
    // its answer, even after it has declared the node dead.
    const isUnused = (name: string): boolean => name.startsWith(process) || name.endsWith(session.boot)
    const hasMembers = config.database.hosts.length > 1
    const { attempt } = session.identity
    return new Membership({
      nodeId: config.nodeId,
      zone: config.zone,
      labels: {},
      address,
      clientAddress: hasMembers ? session.primary : config.clientAddress,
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
      leasesFromMs: () => gate.leasesFromMs,
      guard,
      ledPairs: () => ledPairs(this.assignments ?? []),
      schemas: () => new Map([[keyspaceName(session.state.keyspace), session.state.schema]]),
      onLife: (epoch) => {
        // A repeated registration keeps its first address. The next session makes a new one.
        if (hasMembers && attempt !== '' && !attempt.endsWith(session.boot))
          throw new MeridianError('UNAVAILABLE', 'its registration may name a former primary')
        this.#assignments = new AssignmentSet({
          self: config.nodeId,
          life: epoch,
          keyspace: session.state.keyspace,
          isLeased: (pair) => this.#leases.check(pair, config.clock.nowMs()),
        })
      },
      onLifeLost: () => void (this.#assignments = undefined),
      onOldDisk: async (nodeEpoch) => {
        this.isRefused = true
        if (!(await session.connections.use(takeRejoin))) return
        await session.storeIdentity({ nodeEpoch, attempt: '' })
        throw new MeridianError('UNAVAILABLE', 'it registers again as a restored database')
      },
      onAssignments: (message) => this.#assign(message),
    })
  }

  /** Returns true if the node led a shard before and does not lead it now. Then its fence takes no writes (N9). */
  #assign(message: Assignments): boolean | Promise<boolean> {
    const { ended = [], given = [] } = this.#assignments?.apply(message) ?? {}
    const idOf = ({ shard, generation, role }: Assignment): string => `${shard} ${generation} ${role}`
    const [before, after] = [new Set(ended.map(idOf)), new Set(given.map(idOf))]
    const added = given.filter((assignment) => !before.has(idOf(assignment)))
    if (added.length > 0)
      this.reconciler.reassigned(added.some((assignment) => needsPeers(this.session.state, assignment)))
    if (message.complete || ended.length + given.length > 0) this.reconciler.wake()
    const nowMs = this.#parts.config.clock.nowMs()
    if (
      ledPairs(this.assignments ?? []).some(
        (pair) => !this.#leases.check(pair, nowMs, MEMBERSHIP_LIMITS.confirmReserveMs),
      )
    )
      this.#membership.confirmRegionLease()
    const lost = ended.filter((assignment) => assignment.role === 'leader' && !after.has(idOf(assignment)))
    if (lost.every((assignment) => this.#leads(assignment))) return lost.length > 0
    this.#hasLeases = true
    return this.#passLeasesOn().then(() => true)
  }

  async #isReleased(copy: Copy, signal: AbortSignal): Promise<boolean> {
    const [start, end] = [Buffer.from(keyBytes(copy.start)), Buffer.from(keyBytes(copy.end))]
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
