import { setMaxListeners } from 'node:events'
import { LagMeter } from '@meridian/agent'
import { ClockGuardLoop, HybridClock, procUptimeClock, systemPhysicalClock } from '@meridian/hlc'
import { aborted, backoffMs, LinkedAbort, LoopScope } from '@meridian/loop'
import { CommitModeServiceDefinition, StopNoticeServiceDefinition } from '@meridian/protocol'
import { ChannelPool, FaultGate, gated, grpcTransport, implement } from '@meridian/rpc'
import type { RpcServer, Transport } from '@meridian/rpc'
import { isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { formatAddress } from '../db/address.ts'
import { unblockRepair } from './unblock-repair.ts'
import { newId } from '../stored/names.ts'
import { AGENT_LIMITS } from '../streams/plan/step.ts'
import { DATABASE_DOWN, Session } from '../streams/session.ts'
import type { PostgresAgentConfig } from './agent-config.ts'
import { AgentRun } from './agent-run.ts'
import { disconnectedStatus, statusOf } from './agent-status.ts'
import type { AgentStatus } from './agent-status.ts'
import { assertErased } from './await-erasures.ts'
import { assertNotAwaitingRejoin } from './await-rejoin.ts'
import { takeoverRecordService } from './record-service.ts'
import { shardService } from './shard-service.ts'
import { tenantService } from './tenant-service.ts'

const RECONNECT = { delayMsMin: 50, delayMsMax: 1_000 }
const LAG_SAMPLE_MS = 100
const DRAIN_MS = 2_000
/** A waiting agent no longer counts as able to take over when its database has not responded for this long. */
const WAITING_MS = 3_000
const WAITS = 'another agent runs for this database. This one waits, and takes over when that one stops'

/**
 * The agent: the process that manages one PostgreSQL database, and represents it as a node to the region's control
 * servers. It maintains replication with the other regions, and renews the leases (time-limited rights to write)
 * without which the database's triggers, the fence, refuse writes.
 *
 * This class has the gRPC listener and the reconnect loop. It follows the primary: whenever the connection breaks, it
 * connects again and starts a new `AgentRun`, which registers and does the work. All state is in the database, so the
 * process may be killed at any time. A second agent for the same database waits until the first has stopped.
 */
export class PostgresAgent implements AsyncDisposable {
  #config: PostgresAgentConfig
  readonly #hlc: HybridClock
  readonly #gate: FaultGate
  readonly #transport: Transport
  readonly #pool: ChannelPool
  readonly #guard: ClockGuardLoop
  readonly #lag: LagMeter
  readonly #loops: LoopScope
  readonly #process = newId()
  #server: RpcServer | undefined
  #run: AgentRun | undefined
  /** The most recent session with the database. It is kept after its end, for the registration and the state that it knew. */
  #lastSession: Session | undefined
  #trouble = 'the agent has not reached its database yet'
  /** The details of the error that ended the last session, or the last attempt to begin one. */
  #troubleDetails: MeridianError['details'] = {}
  /** When this agent last found that another agent manages the database. */
  #waitedMs = -Infinity
  /** Ends the session that runs, or the wait for one. */
  #endSession: ((why: unknown) => void) | undefined
  #closed: Promise<void> | undefined

  private constructor(config: PostgresAgentConfig) {
    const { clock, log, maxClockOffsetMs, crash, dial, transport = grpcTransport(dial?.tls) } = config
    const physical = systemPhysicalClock
    const boot = procUptimeClock()
    this.#config = config
    this.#hlc = new HybridClock({
      origin: 'node',
      physical,
      ...(maxClockOffsetMs !== undefined && { maxOffsetMs: maxClockOffsetMs }),
    })
    this.#gate = new FaultGate({ clock, log, hold: () => this.#current().hold(), crash })
    this.#transport = gated(transport, this.#gate, clock)
    this.#pool = new ChannelPool({ ...dial, hlc: this.#hlc, transport: this.#transport })
    this.#lag = new LagMeter(clock, LAG_SAMPLE_MS)
    this.#guard = new ClockGuardLoop({
      clock,
      physical,
      ...(boot && { boot }),
      onSuspect: ({ pair, byMs }) => {
        this.#run?.clockJumped()
        log.warn({ pair, byMs }, 'clocks disagree; all leases were dropped')
      },
    })
    this.#loops = new LoopScope(log, (_loop, error) => config.onBroken(error))
  }

  /**
   * Starts the agent and its listener. The database and the region servers may start later.
   *
   * @throws MeridianError PORT_IN_USE
   */
  static async start(config: PostgresAgentConfig): Promise<PostgresAgent> {
    const agent = new PostgresAgent(config)
    try {
      await agent.#start()
    } catch (error) {
      await agent[Symbol.asyncDispose]()
      throw error
    }
    return agent
  }

  /** `host:port` that the agent listens on. */
  get address(): string {
    return this.#server?.address ?? ''
  }

  /** Another agent has the database, and this one would take over. */
  get isWaiting(): boolean {
    return this.#config.clock.nowMs() - this.#waitedMs < WAITING_MS
  }

  status(): AgentStatus {
    const { clock, limits } = this.#config
    if (this.#run === undefined)
      return {
        ...disconnectedStatus(
          this.isWaiting ? WAITS : this.#trouble,
          limits?.slotBytesMax ?? AGENT_LIMITS.slotBytesMax,
        ),
        isDatabaseDown: this.#troubleDetails['reason'] === DATABASE_DOWN,
      }
    const status = statusOf(this.#run, clock.nowMs())
    return { ...status, notes: [...status.notes, ...this.#gate.notes()] }
  }

  /** Applies these settings by starting a new session with the database. No write of the application fails. */
  reconfigure(changes: Pick<PostgresAgentConfig, 'peers' | 'regionServers' | 'synchronousStandby' | 'isStrict'>): void {
    this.#config = { ...this.#config, ...changes }
    const endSession = this.#endSession
    const end = (): void => endSession?.(new MeridianError('UNAVAILABLE', 'its configuration has changed'))
    // On a busy machine, a new session can take longer than the lease lasts. So this is a planned stop.
    if (this.#run === undefined) end()
    else void this.#run.beginStop('node').then(end, end)
  }

  /**
   * Stops the agent. Idempotent. Replication continues, and so do writes until the lease ends, so a quick restart stops
   * none.
   */
  [Symbol.asyncDispose](): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    if (this.#config.isStopPlanned?.() === true) await this.#run?.beginStop('node')
    await this.#loops[Symbol.asyncDispose]()
    await this.#server?.[Symbol.asyncDispose]()
    this.#gate[Symbol.dispose]()
    await this.#pool[Symbol.asyncDispose]()
  }

  /** Returns the run if it has registered with the region (has a `life`). Otherwise throws UNAVAILABLE with the reason. */
  #current(): AgentRun {
    if (this.#run?.life !== undefined) return this.#run
    const { reason } = this.#troubleDetails
    const details = reason === undefined || this.#run !== undefined ? {} : { reason }
    throw new MeridianError('UNAVAILABLE', this.status().notes[0] ?? this.#trouble, { details })
  }

  async #start(): Promise<void> {
    const { listen, clock, log, protoDir, authorize, services = [] } = this.#config
    const commitMode = implement(CommitModeServiceDefinition, {
      getCommitMode: () => Promise.resolve({ synchronousStandby: this.#config.synchronousStandby ?? '' }),
    })
    const stopNotice = implement(StopNoticeServiceDefinition, {
      announceStop: async () => {
        await this.#run?.beginStop('server')
        return {}
      },
    })
    this.#server = await this.#transport.serve({
      listen,
      services: [
        ...services,
        commitMode,
        stopNotice,
        shardService(() => this.#current(), clock),
        tenantService(() => this.#current()),
        takeoverRecordService(() => this.#current()),
      ],
      log,
      hlc: this.#hlc,
      drainMs: DRAIN_MS,
      ...(protoDir !== undefined && { protoDir }),
      ...(authorize && { authorize }),
    })
    this.#server.setServing(false)
    this.#loops.start('clock guard', (signal) => this.#guard.run(signal))
    this.#loops.start('lag', (signal) => this.#lag.run(signal))
    this.#loops.start('sessions', (signal) => this.#followPrimary(signal))
  }

  async #followPrimary(signal: AbortSignal): Promise<void> {
    const { database, clock, log } = this.#config
    for (let failures = 0; ; failures++) {
      const before = this.#lastSession
      const error = await this.#runSession(signal)
      signal.throwIfAborted()
      if (isMeridianError(error, 'VERSION_MISMATCH')) throw error
      // This attempt did open a session, so the backoff starts over.
      if (this.#lastSession !== before) failures = 0
      const trouble = `the agent has no session with its database: ${messageOf(error)}`
      if (failures === 0 || trouble !== this.#trouble)
        log.warn({ database: formatAddress(database), reason: messageOf(error) }, 'no session with the database')
      this.#trouble = trouble
      this.#troubleDetails = isMeridianError(error) ? error.details : {}
      await clock.sleep(backoffMs(RECONNECT, failures, Math.random), signal)
    }
  }

  #noteWaiting(): void {
    const { clock, log } = this.#config
    if (this.#waitedMs === -Infinity) log.info({}, 'waiting: another agent runs for this database')
    this.#waitedMs = clock.nowMs()
    this.#troubleDetails = {}
    this.#trouble = 'the agent waits for another agent, and its database does not answer'
  }

  /** Connects to the database, and runs the agent's loops until the session ends. Returns the reason for its end. */
  async #runSession(signal: AbortSignal): Promise<unknown> {
    const config = this.#config
    using over = new LinkedAbort(signal)
    setMaxListeners(0, over.signal)
    const end = (error: unknown): void => over.abort(error)
    this.#endSession = end
    try {
      const last = this.#lastSession
      const session = await Session.open(
        config.database,
        config.nodeId,
        over.signal,
        () => this.#noteWaiting(),
        async (db) => {
          await assertNotAwaitingRejoin(db, config.peers.values(), over.signal)
          await assertErased(db, { pool: this.#pool, servers: config.regionServers }, last !== undefined, over.signal)
          await unblockRepair(db, config.peers, over.signal)
        },
        last && { state: last.state, nodeEpoch: last.identity.nodeEpoch },
      ).finally(() => void (this.#waitedMs = -Infinity))
      // A promoted standby may lack the last registration. A deposed primary, with its earlier timeline, must not get it.
      // The node epoch numbers the registrations.
      const isSameOrPromoted =
        last?.state.system === session.state.system && last.state.timeline <= session.state.timeline
      if (isSameOrPromoted && last.identity.nodeEpoch > session.identity.nodeEpoch)
        await session.storeIdentity(last.identity)
      this.#lastSession = session
      this.#troubleDetails = {}
      const { major, timeline } = session.state
      config.log.info({ database: formatAddress(config.database), major, timeline }, 'session with the database begun')
      const address = config.advertise ?? this.address
      const run = new AgentRun(
        {
          config,
          address,
          pool: this.#pool,
          lag: this.#lag,
          guard: this.#guard,
          gate: this.#gate,
          process: this.#process,
        },
        session,
        over.signal,
      )
      this.#run = run
      this.#server?.setServing(true)
      const loops = run.loops().map((loop) => loop(over.signal).then(() => end(undefined), end))
      await aborted(over.signal)
      this.#run = undefined
      this.#server?.setServing(false)
      await Promise.all(loops)
    } catch (error) {
      end(error)
    }
    return over.signal.reason
  }
}
