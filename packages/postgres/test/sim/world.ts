import { fromWireToken } from '@meridian/protocol'
import type { Barrier, ShardPosition } from '@meridian/protocol'
import { seededRandom } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { compareTokens, nodeId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { barriersOf } from '../../src/agent/positions.ts'
import { hasStream, isAheadOf, overlapping } from '../../src/agent/state.ts'
import type { Facts, Planned } from '../../src/agent/plan/step.ts'
import type { StreamCopy } from '../../src/agent/state.ts'
import { Agent } from './agent.ts'
import type { Planner } from './agent.ts'
import { Database } from './database.ts'
import type { Disk } from './database.ts'
import { Ledger, Violation } from './ledger.ts'
import { Ranges, TENANTS, TRANSFER } from './ranges.ts'
import type { Range } from './ranges.ts'
import { replicate } from './replication.ts'

export const NODES = [nodeId('us'), nodeId('eu'), nodeId('ap')] as const
const TICK_MS = 500
const LEASE_MS = 2_000
const TRANSFER_MS_MAX = 15_000
const COMPARE_AFTER_MS = 5_000
/** A reading of another database is at most so many ticks old. */
export const STALE_TICKS = 3

/** Regions with a database and an agent each, and the control plane as far as agents see it. */
export class World {
  readonly clock = { nowMs: 1_000 }
  readonly log: string[] = []
  readonly databases: readonly Database[]
  readonly agents = new Map<NodeId, Agent>()
  readonly backups = new Map<NodeId, Disk>()
  readonly transfers = new Map<Range, { to: NodeId; sinceMs: number; barrier?: Barrier | undefined }>()
  readonly ranges: Ranges
  readonly ledger: Ledger
  readonly random: SeededRandom
  /** Applications write all the time. */
  isBusy = false
  readonly #planner: Planner
  readonly #leasedUntilMs = new Map<NodeId, number>()
  #ticks = 0
  #rows = 0

  constructor(seed: number, regions: number, planner: Planner) {
    this.random = seededRandom(seed)
    this.#planner = planner
    this.databases = NODES.slice(0, regions).map((node) => new Database(node, this.clock))
    this.ranges = new Ranges(NODES[0], NODES.slice(1, regions))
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
    const { node } = db
    const isServed = (range: Range) =>
      ![range.owner, ...range.standbys].includes(node) && this.position(range.owner, range)?.role === 'serving'
    const agent = new Agent({
      db,
      others: this.databases.filter((other) => other !== db),
      planner: (facts) => this.#checked(db, facts),
      random: this.random,
      isReleased: (copy) => !db.isCut && overlapping(this.ranges.all, copy).every(isServed),
      onDeleted: (rows) => this.ledger.checkDeleted(db, rows),
      onEnded: (step, failure) => {
        const on = typeof step.on === 'string' ? step.on : `[${step.on.start},${step.on.end})`
        const why = 'why' in step ? step.why : 'standing' in step ? step.standing : 'gap' in step ? step.gap : ''
        this.say(`  ${node} ${step.kind} ${on} ${failure === undefined ? (why ?? '') : `FAILED: ${failure}`}`)
      },
    })
    this.agents.set(node, agent)
    this.ranges.registered(node)
  }

  /** What the control plane hears from an agent that knows the present generation. */
  position(node: NodeId, { shard, generation }: Range): ShardPosition | undefined {
    const positions = this.database(node).isCut ? [] : this.agents.get(node)?.positions()
    return positions?.find(({ shardId, promised }) => shardId === shard && promised?.generation === BigInt(generation))
  }

  hasLease(node: NodeId): boolean {
    return (this.#leasedUntilMs.get(node) ?? 0) > this.clock.nowMs
  }

  write(tenant: string): void {
    const db = this.databases.find((each) => each.admits(tenant))
    if (db === undefined) return
    const row = `${tenant}${++this.#rows}`
    db.commit({ inserted: [row] })
    this.ledger.writers.set(row, db)
    this.ledger.owed.set(row, this.clock.nowMs)
  }

  run(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      this.clock.nowMs += TICK_MS
      this.#ticks += 1
      const acts = this.databases.flatMap((db) => this.#actsOf(db))
      acts.push(() => this.#replicate(), ...this.transfers.keys().map((range) => () => this.#transfer(range)))
      if (this.isBusy) acts.push(() => this.write(this.random.pick(TENANTS)))
      for (; acts.length > 0; this.clock.nowMs++) acts.splice(this.random.int(acts.length), 1)[0]?.()
    }
  }

  /** No term begins with a first copy, and no database resumes by itself while it sees a standby with rows that it lost. */
  #checked(db: Database, facts: Facts): Planned[] {
    const planned = this.#planner(facts)
    for (const step of planned) {
      if (step.kind === 'seal' && db.disk.streams.get(step.copy.stream)?.isCopied === false)
        throw new Violation('complete copy', `${db.node} seals a first copy that has not ended`)
      if (step.kind !== 'stand' || step.standing !== 'resumed') continue
      for (const other of this.databases.filter(({ node }) => typeof facts.peers.get(node) === 'object'))
        for (const duty of facts.duties.filter(({ role }) => role === 'leader')) {
          const copy = other.disk.copies.filter(hasStream).find(({ shard }) => shard === duty.shard)
          if (copy?.position.generation !== duty.generation) continue
          // Writes after the standby's last mark are a limit in restore.md.
          const markedMs = other.disk.marks.get(copy.position.term)?.wallMs ?? 0
          const { takenBack, owed } = this.ledger
          const lost = other
            .rowsOf(duty)
            .filter((row) => takenBack.get(db)?.has(row) && (owed.get(row) ?? 0) < markedMs)
          this.ledger.checkHas(db, lost, 'when it resumes')
        }
    }
    return planned
  }

  #actsOf(db: Database): (() => void)[] {
    const agent = this.agents.get(db.node)
    if (agent === undefined) return []
    const isDue = () => this.#ticks % STALE_TICKS === 0 || this.random.int(3) === 0
    return [
      ...this.databases.filter((other) => other !== db && isDue()).map((other) => () => agent.read(other)),
      ...(!db.isCut && isDue() ? [() => agent.assign(this.ranges.dutiesOf(db.node))] : []),
      () => agent.reconcile(),
      () => agent.work(),
      () => this.#heartbeat(db),
    ]
  }

  /** Probes, marks, leases and comparisons. Only a lease opens a fence, so fences are checked here. */
  #heartbeat(db: Database): void {
    const [{ disk, node }, { nowMs }] = [db, this.clock]
    if (this.random.int(2) === 0) disk.probedMs = nowMs
    if (!db.isCut) this.#leasedUntilMs.set(node, nowMs + LEASE_MS)
    for (const copy of disk.copies) {
      if (copy.state === 'following' && nowMs - (db.workers.get(copy.stream) ?? nowMs) > COMPARE_AFTER_MS) {
        const isDue = disk.proofs.get(copy.position.term)?.compared !== String(db.workers.get(copy.stream))
        if (isDue) this.#compare(db, copy)
      }
      if (copy.state !== 'leading' || disk.boot.standing !== 'resumed') continue
      if (disk.marks.get(copy.position.term)?.barrier === null) db.raiseMark(copy.position.term, { wallMs: nowMs })
      const fence = disk.fences.get(copy.shard)
      const isOwn = overlapping(this.ranges.all, copy).every((it) => it.generation === copy.position.generation)
      if (fence && isOwn && !db.isCut) fence.untilMs = nowMs + LEASE_MS
    }
    const shared = TENANTS.find(
      (it) => db.admits(it) && this.databases.some((other) => other !== db && other.admits(it)),
    )
    if (shared) throw new Violation('one fence', `two databases take writes of ${shared}`)
  }

  #replicate(): void {
    for (const db of this.databases) db.activeSlots.clear()
    for (const db of this.databases)
      for (const [name, stream] of db.disk.streams)
        replicate(db, this.database(stream.source), name, stream, this.random.pick([0, 1, 3, Infinity, Infinity]))
  }

  /** As `Comparer` does. @returns whether the rows were compared, and are equal */
  #compare(db: Database, copy: StreamCopy): boolean {
    const [owner, stream, { term }] = [this.database(copy.source), db.disk.streams.get(copy.stream), copy.position]
    if (stream) replicate(db, owner, copy.stream, stream, Infinity)
    const [mark, worker] = [db.disk.marks.get(term), db.workers.get(copy.stream)]
    if (!worker || !mark || !stream?.enabled || mark.n !== owner.disk.marks.get(term)?.n) return false
    const isEqual = db.rowsOf(copy).toSorted().join() === owner.rowsOf(copy).toSorted().join()
    db.disk.proofs.set(term, {
      compared: String(worker),
      difference: isEqual ? null : 'run `meridian postgres recopy`',
    })
    for (const row of owner.rowsOf(copy)) this.ledger.unnoticed.get(db)?.delete(row)
    return isEqual
  }

  /** As the driver of transfers does: compare, freeze, wait for the barrier, commit. */
  #transfer(range: Range): void {
    const transfer = this.transfers.get(range)
    if (transfer === undefined || this.clock.nowMs - transfer.sinceMs > TRANSFER_MS_MAX) {
      this.transfers.delete(range)
      return this.ranges.freeze(range, false)
    }
    const [source, target] = [this.database(range.owner), this.database(transfer.to)]
    const [position, leader] = [this.position(target.node, range), this.agents.get(source.node)]
    if (position === undefined || position.installing || position.obstacle !== undefined) return
    if (!range.isFrozen) {
      const copy = target.disk.copies.filter(hasStream).find(({ shard }) => shard === range.shard)
      if (copy === undefined || this.position(source.node, range) === undefined) return
      const isAhead = isAheadOf(target.observe(), copy, this.agents.get(target.node)?.facts().peers.get(copy.source))
      return this.ranges.freeze(range, isAhead || this.#compare(target, copy))
    }
    if (leader && !source.isCut && leader.duties?.some((it) => it.shard === range.shard && it.epoch === range.epoch))
      transfer.barrier ??= barriersOf(leader.facts(), TRANSFER).find(({ shardId }) => shardId === range.shard)
    const { barrier } = transfer
    if (barrier === undefined || position.lastIndex < barrier.index) return
    if (compareTokens(fromWireToken(position.lastToken), fromWireToken(barrier.token)) < 0) return
    if (source.observe().standing === 'resumed') this.ledger.checkHas(target, source.rowsOf(range), 'after a transfer')
    this.move(range, target.node)
  }

  move(range: Range, to: NodeId): void {
    this.transfers.delete(range)
    this.ranges.move(range, to)
    this.say(`${to} owns [${range.start},${range.end}) in generation ${range.generation}`)
  }
}
