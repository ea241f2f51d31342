import { silentLogger as log, systemClock as clock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { nodeId, parseShardId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { writeMarks } from '../../src/agent/heartbeat.ts'
import { rows, value } from '../../src/db/connection.ts'
import type { Database } from '../../src/db/connection.ts'
import { tablesFile } from '../../src/db/tables-file.ts'
import { Pulse } from '../../src/pulse/pulse.ts'
import { install } from '../../src/setup/install/install.ts'
import { tagOf } from '../../src/stored/names.ts'
import { dropSlot, dropSubscription, stopSubscription } from '../../src/stored/remove-streams.ts'
import { hasStream, markOf, ownMark, steadyFrom } from '../../src/stored/state-queries.ts'
import { UNLISTED } from '../../src/streams/lost/list-lost.ts'
import { dropQuarantine } from '../../src/streams/lost/quarantine.ts'
import { isReadyToLead } from '../../src/streams/plan/readiness.ts'
import { AGENT_LIMITS } from '../../src/streams/plan/step.ts'
import { barriersOf } from '../../src/streams/positions.ts'
import { rejoin } from '../../src/streams/proof/boots.ts'
import { Comparer } from '../../src/streams/proof/comparer.ts'
import { Reconciler } from '../../src/streams/reconciler.ts'
import { Session } from '../../src/streams/session.ts'
import type { PostgresServer } from '../../src/testing/index.ts'
import type { Entry } from './database.ts'
import type { Event } from './events.ts'
import { Ranges, TRANSFER } from './ranges.ts'
import { outcomeOf } from './stories.ts'
import { NODES } from './world.ts'

const [US, EU] = NODES
const otherThan = (node: NodeId): NodeId => (node === US ? EU : US)
const PATIENCE = { timeoutMs: 60_000, everyMs: 100 }
const LOST = `select array(select it -> 'new' ->> 'id' from json_array_elements(document::json -> 'changes') it) as rows,
  case when id <> '${UNLISTED}' then 'listed' when document::jsonb ? 'changes' then 'saved' else 'unlisted' end as kind
  from meridian.lost order by n`

/**
 * Plays the simulation's events on real PostgreSQL, so that a test can compare the outcome with the model's. Two
 * databases of one server stand for two regions, each with the agent's real control loop. A stopped database refuses
 * connections.
 */
export class RealWorld implements Disposable {
  readonly #server: PostgresServer
  readonly #ranges = new Ranges(US, [EU])
  readonly #agents = new Map<NodeId, { session: Session; reconciler: Reconciler; life: AbortController }>()
  #rows = 0

  constructor(server: PostgresServer) {
    this.#server = server
  }

  /** @returns the major version of the server */
  async begin(): Promise<number> {
    const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
    for (const node of [US, EU]) {
      const made = await this.#server.createDatabase(
        node,
        'create table notes (tenant text, id text, primary key (tenant, id))',
      )
      await install(await made.connect(), tables, { keyType: 'text' })
    }
    for (const node of [US, EU]) await this.#start(node)
    return this.#agent(US).session.state.major
  }

  async outcome(node: NodeId): Promise<ReturnType<typeof outcomeOf>> {
    const { session } = this.#agent(node)
    return session.connections.use(async (db) => {
      const ids = await value<string[]>(db, 'select array(select id from public.notes)')
      return outcomeOf(await session.observe(), ids ?? [], await rows<Entry>(db, LOST))
    })
  }

  async play(event: Event): Promise<unknown> {
    const [kind, name = '', what = 'a'] = event.split(' ')
    const node = nodeId(name)
    switch (kind) {
      case 'write':
        await this.#in(node, (db) =>
          db.query('insert into public.notes values ($1, $2)', [what, `${what}${++this.#rows}`]),
        )
        return this.#awaitMark(node)
      case 'start':
        return this.#start(node)
      case 'stop':
        return this.#stop(node)
      case 'split':
        return this.#reassign(() => this.#ranges.split(what))
      case 'merge':
        return this.#reassign(() => this.#ranges.merge(what))
      case 'freeze':
        return this.#freeze(what, node)
      case 'abort':
        return this.#ranges.freeze(this.#ranges.of(what), false)
      case 'standby':
        return this.#reassign(() => this.#ranges.toggleStandby(this.#ranges.of(what), node))
      case 'transfer':
      case 'takeover':
        if (kind === 'transfer') await this.#freeze(what, node)
        return this.#reassign(() => this.#ranges.move(this.#ranges.of(what), node))
      case 'lose-slots':
        return this.#in('postgres', async (db) => {
          const slots = await rows<{ name: string }>(
            db,
            'select slot_name as name from pg_replication_slots where database = $1',
            [node],
          )
          for (const slot of slots) await dropSlot(db, slot.name)
        })
      case 'clone': {
        const sql =
          'select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) from pg_replication_slots where slot_name ~ $1'
        return waitFor(
          'the slot is free',
          () => this.#in(otherThan(node), (db) => db.query(sql, [tagOf(node)])),
          PATIENCE,
        )
      }
      case 'back-up':
        await this.#stop(node)
        await this.#sql(`create database backup template ${node} owner meridian`)
        return this.#start(node)
      case 'restore':
        this.#agent(node).life.abort()
        // PostgreSQL refuses to drop a database that has subscriptions.
        await this.#in(node, async (db) => {
          for (const stream of this.#agent(node).session.state.streams) {
            await stopSubscription(db, stream.name)
            await dropSubscription(db, stream.name)
          }
        })
        for (const each of [US, EU]) await this.#stop(each)
        await this.#sql(`drop database ${node}`, `alter database backup rename to ${node}`)
        // Crash recovery closes the ranges for writes, as it does after the restore of a base backup.
        await this.#server.kill()
        await this.#server.start()
        return this.#start(otherThan(node))
      case 'accept-loss':
        return this.#in(node, (db) => rejoin(db, true))
      case 'drop':
        return this.#in(node, (db) => dropQuarantine(db, parseShardId(what)))
      default:
        throw new Error(`only the model plays "${event}"`)
    }
  }

  [Symbol.dispose](): void {
    for (const { life } of this.#agents.values()) life.abort()
  }

  #agent(node: NodeId) {
    const agent = this.#agents.get(node)
    if (agent === undefined) throw new Error(`${node} is stopped`)
    return agent
  }

  async #in<T>(name: string, work: (db: Database) => Promise<T>): Promise<T> {
    const db = await this.#server.database(name).connect('postgres')
    await using _ = { [Symbol.asyncDispose]: () => db.end() }
    return await work(db)
  }

  async #sql(...statements: string[]): Promise<void> {
    for (const sql of statements) await this.#in('postgres', (db) => db.query(sql))
  }

  #reassign(change: () => void): void {
    change()
    for (const { reconciler } of this.#agents.values()) reconciler.reassigned()
  }

  /** Waits until the owner has written a new heartbeat row (mark), and each running standby has received it. */
  async #awaitMark(owner: NodeId): Promise<void> {
    const before = await this.#agent(owner).session.observe()
    const isReached = ([
      node,
      {
        session: { state },
      },
    ]: [NodeId, { session: Session }]) => {
      const mark = node === owner ? ownMark(state) : markOf(state, steadyFrom(state, owner)?.name)
      return (mark?.wallMs ?? 0) > before.nowMs || (node !== owner && !state.copies.some(hasStream))
    }
    await waitFor('a later mark', () => [...this.#agents].every(isReached), PATIENCE)
  }

  async #freeze(tenant: string, to: NodeId): Promise<void> {
    const range = this.#ranges.of(tenant)
    const factsOf = (node: NodeId) =>
      this.#agent(node).reconciler.factsOf(this.#agent(node).session.state, this.#ranges.assignmentsOf(node))
    const isReady = () => this.#ranges.assignmentsOf(to).every((assignment) => isReadyToLead(factsOf(to), assignment))
    await waitFor('the target is ready', isReady, PATIENCE)
    this.#ranges.freeze(range, true)
    const holdsBarrier = () => {
      const [[barrier], { local }] = [barriersOf(factsOf(range.owner), TRANSFER), factsOf(to)]
      return barrier && (markOf(local, steadyFrom(local, range.owner)?.name)?.n ?? 0) >= barrier.index
    }
    await waitFor('the target holds the barrier', holdsBarrier, PATIENCE)
  }

  async #stop(node: NodeId): Promise<void> {
    this.#agent(node).life.abort()
    this.#agents.delete(node)
    await this.#sql(`alter database ${node} allow_connections false`)
    const sql = 'select count(pg_terminate_backend(pid))::int from pg_stat_activity where datname = $1'
    await this.#in('postgres', (db) =>
      waitFor('its sessions end', async () => (await value(db, sql, [node])) === 0, PATIENCE),
    )
  }

  async #start(self: NodeId): Promise<void> {
    await this.#sql(`alter database ${self} allow_connections true`)
    const [life, peer] = [new AbortController(), otherThan(self)]
    const { signal } = life
    const session = await Session.open(this.#server.database(self).address(), self, signal)
    const reconciler = new Reconciler({
      self,
      connections: session.forSteps,
      observe: session.observe,
      observed: () => session.state,
      assignments: () => this.#ranges.assignmentsOf(self),
      peers: new Map([[peer, this.#server.database(peer).address()]]),
      synchronousStandby: undefined,
      limits: { ...AGENT_LIMITS, idleMs: 5_000, deleteAfterMs: 8_000 },
      leaseLeft: () => 600_000,
      isReleased: () => Promise.resolve(true),
      clock,
      log,
      random: Math.random,
    })
    this.#agents.set(self, { session, reconciler, life })
    const comparer = new Comparer({ session, peers: reconciler.peers, idleMs: 1_000, clock, log })
    const loops = [reconciler, comparer, ...reconciler.peers.values()].map((each) => each.run(signal))
    for (const loop of [
      ...loops,
      session.watch(clock, signal),
      writeMarks(session, new Pulse(clock), undefined, clock, signal),
    ])
      void loop.catch((error: unknown) => signal.aborted || Promise.reject(error))
  }
}
