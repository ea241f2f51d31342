import type { ShardPosition } from '@meridian/protocol'
import { seededRandom } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { nodeId } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import { overlapping } from '../../src/db/key-sets.ts'
import type { Assignment } from '../../src/streams/plan/step.ts'
import { Agent } from './agent.ts'
import { Applications } from './applications.ts'
import { compareInBackground } from './comparer.ts'
import { Database, GLOBAL } from './database.ts'
import type { Disk } from './database.ts'
import { HomeLedger } from './home-ledger.ts'
import { Ledger, Violation } from './ledger.ts'
import type { Mutant } from './mutants.ts'
import { Ranges, TENANTS } from './ranges.ts'
import type { Range } from './ranges.ts'
import { replicate } from './replication.ts'
import { SynchronousRecords } from './synchronous.ts'
import { drive } from './transfer.ts'
import type { Transfer } from './transfer.ts'

export const NODES = [nodeId('us'), nodeId('eu'), nodeId('ap')] as const
const TICK_MS = 500
const LEASE_MS = 2_000
const STOP_LEASE_MS = 12_000
const COMPARE_TICKS = 12
/** Polls of other databases, assignments and healthy subscriptions lag by at most this many ticks. */
export const STALE_TICKS = 3

export interface Setup {
  /** The seed of the order in which agents, subscriptions and applications act. */
  readonly seed: number
  /** The major version of PostgreSQL in each region. Its length is the number of regions. */
  readonly majors: readonly number[]
  /** Turns synchronous replication on: the commits of `eu` wait for `us`, and those of the others for `eu`. */
  readonly isSynchronous?: boolean
  /** With `isSynchronous`, a database refuses writes while its synchronous standby is away. */
  readonly isStrict?: boolean
  /** Applications also write global rows. */
  readonly hasGlobalRows?: boolean
  /** No operator follows the agents' advice at the end, so replication must recover by itself. */
  readonly isUnattended?: boolean
  /** The initial standbys of `us`, which owns all keys at first. The default is all other regions. */
  readonly standbys?: readonly NodeId[]
}

/**
 * A deterministic simulation of two or three regions, each with a database and the agent that manages its replication,
 * and of the control plane as far as agents see it. In each tick of `run`, all parts act in a random order. A broken
 * rule throws a `Violation`.
 */
export class World {
  readonly clock = { nowMs: 1_000 }
  readonly log: string[] = []
  readonly databases: readonly Database[]
  readonly agents = new Map<NodeId, Agent>()
  readonly backups = new Map<NodeId, Disk>()
  readonly transfers = new Map<Range, Transfer>()
  /** For each region, the keys whose write lease is recorded as having no end. No standby may take them over. */
  readonly endlessKeys = new Map<NodeId, readonly KeyRange[]>()
  /** The time until which replication stalls, by subscriber and source. */
  readonly lagsUntilMs = new Map<`${string} ${string}`, number>()
  readonly applications = new Applications(this)
  readonly ranges: Ranges
  readonly ledger: Ledger
  readonly home = new HomeLedger()
  readonly synchronous = new SynchronousRecords(this)
  readonly isStrict: boolean
  readonly random: SeededRandom
  readonly mutant: Mutant
  readonly #isSynchronous: boolean
  readonly #leasedUntilMs = new Map<NodeId, number>()
  /** The end of the longer lease that each region has recorded for a graceful shutdown of its agent. */
  readonly #stoppedUntilMs = new Map<NodeId, number>()
  #ticks = 0

  constructor(setup: Setup, mutant: Mutant = {}) {
    const { seed, majors, standbys, isSynchronous = false, isStrict = false, hasGlobalRows = false } = setup
    this.isStrict = isSynchronous && isStrict
    this.random = seededRandom(seed)
    this.mutant = mutant
    this.#isSynchronous = isSynchronous
    this.databases = NODES.flatMap((node, at) => (majors[at] ? new Database(node, majors[at], this.clock) : []))
    for (const db of this.databases) db.hasGlobalRows = hasGlobalRows
    this.ranges = new Ranges(NODES[0], standbys ?? NODES.slice(1, majors.length))
    this.ledger = new Ledger(this.databases)
    for (const db of this.databases) this.startAgent(db)
  }

  database(node: string): Database {
    const db = this.databases.find((each) => each.node === node)
    if (db === undefined) throw new Error(`there is no region ${node}`)
    return db
  }

  say(text: string): void {
    this.log.push(`${++this.clock.nowMs} ${text}`)
  }

  startAgent(db: Database): void {
    this.agents.set(db.node, new Agent(this, db))
    this.ranges.registered(db.node)
  }

  synchronousStandbyOf(node: NodeId): NodeId | undefined {
    return this.#isSynchronous ? NODES[node === NODES[1] ? 0 : 1] : undefined
  }

  /**
   * The agent's report on a range. Undefined if the agent is unreachable, or does not know the range's present
   * generation.
   */
  position(node: NodeId, { shard, generation }: Range): ShardPosition | undefined {
    const position = this.database(node).isCut ? undefined : this.agents.get(node)?.position(shard)
    return position?.promised?.generation === BigInt(generation) ? position : undefined
  }

  isReleased({ node, isCut }: Database, keys: KeyRange): boolean {
    const isServed = (range: Range) =>
      ![range.owner, ...range.standbys].includes(node) && this.position(range.owner, range)?.role === 'serving'
    return !isCut && overlapping(this.ranges.all, keys).every(isServed)
  }

  hasLease(node: NodeId): boolean {
    return [this.#leasedUntilMs, this.#stoppedUntilMs].some((ends) => (ends.get(node) ?? 0) > this.clock.nowMs)
  }

  /** Shuts an agent down gracefully, as SIGTERM does. Its ranges stay open under a longer lease. */
  stopAsPlanned({ node, isCut }: Database): void {
    const [agent, untilMs] = [this.agents.get(node), this.clock.nowMs + STOP_LEASE_MS]
    this.agents.delete(node)
    if (agent === undefined || isCut) return
    if (this.mutant.flaw !== 'stop not recorded') this.#stoppedUntilMs.set(node, untilMs)
    agent.renewLeases(this.#ledBy(node), untilMs)
  }

  #ledBy(node: NodeId): Assignment[] {
    return this.ranges.assignmentsOf(node).filter(({ role }) => role === 'leader')
  }

  lags(reader: Database, source: NodeId): boolean {
    return (this.lagsUntilMs.get(`${reader.node} ${source}`) ?? 0) > this.clock.nowMs
  }

  move(range: Range, to: NodeId): void {
    this.transfers.delete(range)
    this.ranges.move(range, to)
    this.say(`${to} owns [${range.start},${range.end}) in generation ${range.generation}`)
  }

  run(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      this.clock.nowMs += TICK_MS
      this.#ticks += 1
      const acts: (() => void)[] = []
      for (const db of this.databases) this.#addActs(acts, db)
      for (const [range, transfer] of this.transfers) acts.push(() => drive(this, range, transfer))
      acts.push(
        () => this.#replicate(),
        () => this.applications.act(),
      )
      for (; acts.length > 0; this.clock.nowMs++) {
        acts.splice(this.random.int(acts.length), 1)[0]?.()
        for (const db of this.databases) this.home.checkServed(db)
      }
      this.synchronous.check()
      const shared = [GLOBAL, ...TENANTS].find((tenant) => this.databases.filter((db) => db.admits(tenant)).length > 1)
      if (shared) throw new Violation('one fence', `two databases take writes of ${shared}`)
    }
  }

  #isDue(): boolean {
    return this.#ticks % STALE_TICKS === 0 || this.random.int(3) === 0
  }

  #addActs(acts: (() => void)[], db: Database): void {
    const agent = this.agents.get(db.node)
    if (agent === undefined) return
    for (const other of this.databases) if (other !== db && this.#isDue()) acts.push(() => agent.read(other))
    if (!db.isCut && this.#isDue()) acts.push(() => agent.assign(this.ranges.assignmentsOf(db.node)))
    if (this.#ticks % COMPARE_TICKS === 0) acts.push(() => compareInBackground(this, db))
    acts.push(
      () => agent.reconcile(),
      () => agent.work(),
      () => this.#heartbeat(db, agent),
    )
  }

  /** Runs an agent's periodic duties: probes the database, renews the leases, and writes a heartbeat row (mark). */
  #heartbeat(db: Database, agent: Agent): void {
    const [{ disk, node }, { nowMs }] = [db, this.clock]
    if (this.random.int(2) === 0) disk.probedMs = nowMs
    const isShortened = agent.renewLeases(db.isCut ? [] : this.#ledBy(node), nowMs + LEASE_MS)
    if (!db.isCut) {
      this.#leasedUntilMs.set(node, nowMs + LEASE_MS)
      if (isShortened || this.mutant.flaw === 'stop ended first') this.#stoppedUntilMs.delete(node)
      agent.recordEndless()
    }
    const synchronous = disk.synchronousNames === '' ? null : (this.synchronousStandbyOf(node) ?? null)
    if (disk.boot.standing === 'resumed' && nowMs >= agent.noMarksUntilMs)
      db.sendMark({ ...db.nextMark(), synchronous })
  }

  #replicate(): void {
    for (const db of this.databases) db.activeSlots.clear()
    for (const db of this.databases) {
      for (const subscription of db.disk.subscriptions.values()) {
        const commits = this.#isDue() ? Infinity : this.random.int(4)
        replicate(this, db, subscription, this.lags(db, subscription.stream.source) ? 0 : commits)
      }
    }
    for (const db of this.databases) this.applications.acknowledge(db)
  }
}
