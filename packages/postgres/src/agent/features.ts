import { RolloutTarget } from '@meridian/agent'
import { DriftWatch } from '../assumptions/drift.ts'
import { MaterializedViewWatch } from '../assumptions/materialized-views.ts'
import { watchPartitions } from '../assumptions/new-partitions.ts'
import { SequenceWatch } from '../assumptions/sequences.ts'
import { UncopyableRowWatch } from '../assumptions/uncopyable-rows.ts'
import { AssumptionWatch } from '../assumptions/watch.ts'
import { ClaimKeeper } from '../claims/claim-keeper.ts'
import { LostClaims } from '../claims/lost-claims.ts'
import { NewTenants } from '../global/new-tenants.ts'
import { ReaderKeeper } from '../global/reader-keeper.ts'
import { ReferenceChecker } from '../global/reference-checker.ts'
import { Sweeper } from '../global/sweeper.ts'
import { Completer } from '../mixed/completer.ts'
import { Coordinator } from '../mixed/coordinator.ts'
import { Resolver } from '../mixed/resolver.ts'
import { ParameterHandler } from '../parameters/parameter-handler.ts'
import type { Watch } from '../pulse/watch.ts'
import { SchemaTarget } from '../schema/apply/target/schema-target.ts'
import { MigrationRecovery } from '../schema/run/recover.ts'
import { IdFollower } from '../streams/ids/follow-ids.ts'
import { forgottenWriter } from '../streams/plan/writers.ts'
import { StandbySlotWatch } from '../streams/standby-slot-watch.ts'
import { AbandonedSessions } from './abandoned-sessions.ts'
import type { AgentRun, Loop, RunParts } from './agent-run.ts'
import { pulseWhileLate, writeMarks } from './heartbeat.ts'
import { restrictedTenants } from './restricted-tenants.ts'
import { RoleKeeper } from './role-keeper.ts'
import { mixedWriteCounter } from './tenant-service.ts'

// The list of an agent's background jobs. The agent is the process that manages one database. For each session with
// that database, `AgentRun` creates every feature below, runs its loops, and shows its notes in the status.

const COUNT_LOST_EVERY_MS = 5_000

/** All that one feature adds to the agent, during one session with its database. */
export interface Feature {
  readonly loops?: readonly Loop[]
  /** Jobs that run when their inputs change. Use them instead of loops that poll the database. */
  readonly watches?: readonly Watch[]
  /** Returns lines for the agent's status. Like `breaches`, it must read only memory. */
  readonly notes?: () => readonly (string | undefined)[]
  /** Returns the assumptions about the database that are violated, and that the agent cannot repair. */
  readonly breaches?: () => readonly (string | undefined)[]
}

type Open = (run: AgentRun, parts: RunParts) => Feature

/** Maintains logical replication with the other regions' databases (peers), compares copies, and writes heartbeats. */
const streams: Open = (run, { config: { synchronousStandby, clock } }) => ({
  loops: [
    (signal) => run.reconciler.run(signal),
    ...run.reconciler.peers.values().map((peer) => (signal: AbortSignal) => peer.run(signal)),
    (signal) => run.comparer.run(signal),
    (signal) => writeMarks(run.session, run.pulse, synchronousStandby, clock, signal),
    (signal) => pulseWhileLate(run.session, run.pulse, clock, signal),
  ],
  notes: () => run.applyLoad.notes,
  breaches: () => [forgottenWriter(run.reported())],
})

/** Reports physical standbys that hold up replication, and drops Meridian's slots on a former primary. */
const standbySlots: Open = ({ session }, { config: { database: address, clock, log } }) => {
  const watch = new StandbySlotWatch({ address, clock, log })
  return { watches: [watch.watchOf(session)], breaches: () => watch.notes }
}

/** Keeps count of the committed transactions that a region failover lost, which are listed for the operator. */
const quarantine: Open = (run) => ({
  watches: [
    {
      name: 'the lost transactions',
      inputs: ['quarantine'],
      pauseMs: () => COUNT_LOST_EVERY_MS,
      poll: () => run.countLost().then(() => 'settled'),
    },
  ],
})

/** Completes the transactions whose global rows a takeover has lost, and reports the tenants that stay closed. */
const halves: Open = ({ session, reconciler: { peers } }, { config: { nodeId: self, clock, log } }) => {
  const completer = new Completer({ self, session, peers, clock, log })
  return { watches: [completer.watch], breaches: () => completer.notes }
}

/** Looks after the tables that one region writes and all regions have, and after the ids of new tenants. */
const globalTables: Open = (run, { config: { database: address, clock, log } }) => {
  const { session } = run
  const sweeper = new Sweeper({ session, peers: run.reconciler.peers, clock, log })
  const checker = new ReferenceChecker({ session, address, peers: run.reconciler.peers, clock, log })
  const tenants = new NewTenants({ session, assignments: () => run.assignments, clock, log })
  return {
    loops: [(signal) => tenants.run(signal)],
    watches: [...sweeper.watches, checker.watch, mixedWriteCounter(run, clock, log)],
    notes: () => [...sweeper.notes, ...tenants.notes],
  }
}

/** Renews the right to read global rows. At the home, it also keeps the list of the databases that have that right. */
const readers: Open = (run, { config: { nodeId: self, regionServers: servers, clock, log }, pool }) => {
  const { session, pulse } = run
  const [assignments, passOnLeases] = [() => run.assignments, () => run.passOnLeases()]
  const { peers } = run.reconciler
  const keeper = new ReaderKeeper({ self, session, peers, pulse, assignments, passOnLeases, pool, servers, clock, log })
  run.readings.on('state', () => keeper.look())
  return { loops: [(signal) => keeper.run(signal)], breaches: () => keeper.notes }
}

/** Commits the transactions that write both a tenant of this database and the global rows of another, and the reverse. */
const mixedTransactions: Open = ({ session, reconciler: { peers } }, { config: { nodeId: self, clock, log } }) => {
  const parts = { self, session, peers, clock, log }
  const [coordinator, resolver] = [new Coordinator(parts), new Resolver(parts)]
  return {
    loops: [(signal) => coordinator.run(signal), (signal) => resolver.run(signal)],
    breaches: () => [...coordinator.notes, ...resolver.notes],
  }
}

/** Keeps unique values unique in all regions. */
const claims: Open = ({ session, reconciler: { peers } }, { config: { nodeId: self, clock, log } }) => {
  const parts = { self, session, peers, clock, log }
  const [keeper, lost] = [new ClaimKeeper(parts), new LostClaims(parts)]
  return {
    loops: [(signal) => lost.run(signal)],
    watches: [keeper.watch],
    breaches: () => [...keeper.notes, lost.note],
  }
}

/** Detects manual changes to tables, triggers, sequences and other objects, and repairs those that it can. */
const assumptions: Open = ({ session, reconciler: { peers } }, { config: { database, clock, log } }) => {
  const watch = new AssumptionWatch({ session, clock, log })
  const sequences = new SequenceWatch({ session, peers, clock, log })
  const ids = new IdFollower(clock)
  const drift = new DriftWatch({ address: database, peers, clock })
  return {
    loops: [(signal) => drift.run(signal), (signal) => watchPartitions(session, clock, log, signal)],
    watches: [watch.watch, sequences.watch, ...(peers.size > 0 ? [ids.watchOf(session.forSteps)] : [])],
    breaches: () => [...watch.notes, ...sequences.notes, ...ids.notes, ...drift.notes],
  }
}

/** Makes the roles and passwords of this server follow those of the home. */
const roles: Open = ({ session, reconciler: { peers } }, { config: { database: address, pool, clock, log } }) => {
  const keeper = new RoleKeeper({ session, address, pool, peers, clock, log })
  return { watches: [keeper.watch], breaches: () => keeper.notes }
}

/** Ends the sessions that hold locks for a proxy that has fallen silent. */
const abandonedSessions: Open = ({ session }, { config: { log } }) => {
  const abandoned = new AbandonedSessions(session.forSteps, log)
  return { watches: [abandoned.watch], breaches: () => abandoned.notes }
}

const uncopyableRows: Open = ({ session }) => {
  const watch = new UncopyableRowWatch()
  return { watches: [watch.watchOf(session)], breaches: () => watch.notes }
}

const materializedViews: Open = (run, { config: { database: address, clock } }) => {
  const {
    session,
    reconciler: { peers },
  } = run
  const watch = new MaterializedViewWatch({ session, address, peers, assignments: () => run.assignments, clock })
  return { watches: [watch.watch], breaches: () => watch.notes }
}

/** Carries out this database's part in `schema apply`, and in rollouts of server parameters. */
const rollouts: Open = (run, { config, pool: channels }) => {
  const { session, stalls, limits } = run
  const { nodeId, pool, database, regionServers: servers, clock, log } = config
  const schema = new SchemaTarget({ config, limits, session, stalls, changed: () => run.schemaChanged() })
  const parameters = new ParameterHandler({ pool, database, connections: session.connections, clock, log })
  const kinds = { schema, parameters }
  const target = new RolloutTarget({ as: { nodeId }, kinds, pool: channels, servers, clock, log, random: Math.random })
  return {
    loops: [(signal) => target.run(signal), (signal) => parameters.run((subject) => target.changed(subject), signal)],
    notes: () => (schema.note === undefined ? [] : [`the schema changes: it ${schema.note}`]),
  }
}

/** Recovers from an interrupted schema change that came through the login for migration tools. */
const migrationLogin: Open = ({ session, reconciler }, { config }) => {
  const recovery = new MigrationRecovery(config, session, () => reconciler.reassigned(false))
  return { watches: [recovery.watch], notes: () => [recovery.note] }
}

export const FEATURES: readonly Open[] = [
  streams,
  standbySlots,
  quarantine,
  halves,
  globalTables,
  restrictedTenants,
  readers,
  mixedTransactions,
  claims,
  assumptions,
  roles,
  abandonedSessions,
  uncopyableRows,
  materializedViews,
  rollouts,
  migrationLogin,
]
