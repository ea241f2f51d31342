import type { Observation, Order, SubjectHandler } from '@meridian/agent'
import { LinkedAbort } from '@meridian/loop'
import { MeridianError, NO_VERSION, versionText } from '@meridian/topology'
import type { StoredVersion } from '@meridian/topology'
import { rows, value } from '../../../db/connection.ts'
import { connectUntil } from '../../../db/connections.ts'
import { BASE_LOCKS } from '../../../stored/fence/fence-sql.ts'
import { END_PAUSE } from '../../../stored/pause.ts'
import type { PoolMember } from '../../../stored/peers.ts'
import type { AgentLimits } from '../../../streams/plan/step.ts'
import type { Session } from '../../../streams/session.ts'
import type { Stalls } from '../../../streams/stall/stalls.ts'
import { digestOfTables, driftOf, tableDigests } from '../../drift.ts'
import { holdersSql, LOGIN_LOCKS } from '../../run/record.ts'
import { parsePlannedVersion, PLAN_TEXT } from '../planned-version.ts'
import { revertVersion } from './apply.ts'
import { awaitLogin, needsNoCheck } from './await-login.ts'
import { awaitRows } from './await-rows.ts'
import type { SchemaContext, Version } from './context.ts'
import { readJournal } from './journal.ts'
import { preflight } from './preflight.ts'
import { Progress } from './progress.ts'
import { activate, adopt, assertSound, awaitStreams, contract, expand, forgetVersions } from './stages.ts'

// The agent's side of `meridian schema apply`. The agent is the process that manages one database. A rollout brings a schema
// version to all regions by giving each agent orders, which name a version and the stage to reach:
// 1. Check the version without changing anything.
// 2. Expand: run the steps that can be undone.
// 3. Activate the version after the gate, the cluster-wide commit from which it is never undone.
// 4. Contract: run the remaining steps.
//
// An order states a goal, so it can be repeated: a database that was down applies the versions that it missed, and one that
// has an abandoned version undoes it. Streams are logical replication between the databases.
//
// The agent calls `check` for an order of the first stage, `reach` for the others, and `observe` to report the database's
// state. An order's `stage` is `check`, `expand`, `active`, `contract`, or `revert` if the rollout is abandoned. Its `version`
// is the wanted one, and `active` is the last that has passed the gate. A version is identified by its `digest`, and `versions`
// fetches versions from the cluster. Peers are the other databases.

/** The advisory lock of the one connection that changes the schema. */
const WORK_LOCK = BASE_LOCKS + 5
const PEER_ANSWER_MS_MAX = 3_000
const POLL_EVERY_MS = 200
const LOOPBACK = /^(\/|127\.|::1$|localhost$)/

export interface SchemaTargetOptions {
  readonly config: PoolMember
  readonly limits: AgentLimits
  /** The agent's access to its database: the polled `state`, new connections, and the pool `forSteps`. */
  readonly session: Session
  /** Makes the agent read the database's state again, after a change. */
  readonly changed: () => Promise<void>
  /** What keeps incoming streams from advancing: rows that cannot be applied, or a stream that fails again and again. */
  readonly stalls?: Pick<Stalls, 'badRows' | 'failure'>
}

/** Carries out the orders of schema rollouts in one database. All durable progress is stored in that database. */
export class SchemaTarget implements SubjectHandler {
  /** The current activity or wait, for the agent's status. */
  note: string | undefined
  readonly #options: SchemaTargetOptions
  /** The checks that had to be skipped for the last version, which `observe` reports. */
  #unchecked: readonly string[] = []
  /** True between expand and the gate. If an incoming stream fails in that time, `observe` undoes the version. */
  #awaitsGate = false
  #undoReason: string | undefined

  constructor(options: SchemaTargetOptions) {
    this.#options = options
  }

  check(order: Order, signal: AbortSignal): Promise<void> {
    return this.#work(order, signal, async (context) => {
      if (order.version.number > order.active.number + 1)
        throw new MeridianError('INVALID_ARGUMENT', 'each version of a schema must pass its own gate')
      // First catch up with the versions that have passed the gate, because the check must see the schema that they leave.
      await this.#reach(context, { ...order, stage: 'check' })
      // Wait for any `meridian schema run`, which runs a migration tool's transactions directly in the databases.
      await awaitLogin(context)
      const version = await planned(order, await order.versions.version(order.version.digest, signal), signal)
      if (version.number <= order.active.number) return
      // A version with steps cannot succeed while replication is unable to apply some row (see `#awaitTenants`). So refuse it
      // now, before anything has changed. `badRow` describes that row.
      const badRow = version.plan.steps.length > 0 ? this.#options.stalls?.badRows[0] : undefined
      if (badRow !== undefined) throw new MeridianError('INVALID_ARGUMENT', badRow)
      // `preflight` throws if the version cannot be applied, and returns the checks that it had to skip. It costs several round
      // trips to the peers, which `schema run` can save: it compares their tables itself, and passes the result in `hints`.
      this.#unchecked = (await needsNoCheck(context, version, order.hints)) ? [] : await preflight(context, version)
    })
  }

  reach(order: Order, signal: AbortSignal): Promise<void> {
    return this.#work(order, signal, (context) => this.#reach(context, order))
  }

  /**
   * Reports the database's version and any changes made by hand. First undoes a not yet active version that has broken a
   * stream.
   */
  async observe(_subject: string, signal: AbortSignal): Promise<Observation> {
    const { session, config, stalls } = this.#options
    const broken = this.#awaitsGate ? stalls?.failure : undefined
    if (broken !== undefined) {
      await this.#work(undefined, signal, (context) => undoVersions(context, () => true))
      this.#undoReason = `${broken}. So this database took the version back. Correct the rows that break a new constraint, and retry`
    }
    return session.forSteps.use(async (db) => {
      // The database has the last version that it has expanded.
      const [has = NO_VERSION] = await rows<typeof NO_VERSION>(
        db,
        'select version as number, digest, label from meridian.schema join meridian.schema_version on version = expanded',
      )
      // Drift is a change of the tables by hand since the last completed version. While a version is unfinished, the tables
      // differ anyway, so drift cannot be detected.
      const tables = (await readJournal(db)).pending.length === 0 ? await tableDigests(db) : undefined
      const drift = tables && (await driftOf(db, config.database, tables))
      const details = {
        ...(tables && { tables: digestOfTables(tables) }),
        ...(drift !== undefined && { drift }),
        ...(this.#unchecked.length > 0 && { unchecked: this.#unchecked.join('; ') }),
      }
      return { has, unhealthy: this.#undoReason, details }
    }, signal)
  }

  /**
   * Brings the database to the order's version and stage. It first undoes the unfinished versions that do not lead to that
   * version, and then takes each missing version through expand, activate and contract, as far as the order allows.
   */
  async #reach(context: SchemaContext, order: Order): Promise<void> {
    const { db, signal } = context
    const { stage, versions, active } = order
    // The journal is this database's record of its last completed version, and of the unfinished ones (`pending`).
    const first = await readJournal(db)
    // A database without any version may have joined later with current tables. It then takes its version from a peer.
    if (first.completed === 0 && first.pending.length === 0 && active.number > 1)
      await adopt(context, await versions.history(active.digest, 0, signal))
    // An order for version 0 means that the cluster has no schema history, so this database drops its own.
    if (first.completed > 0 && order.version.number === 0) {
      await undoVersions(context, () => true, order)
      await forgetVersions(context)
    }
    const { completed, digest } = await readJournal(db)
    const versionsToApply = await versions.history(order.version.digest, completed, signal)
    // The ordered version must descend from the last one completed here, which cannot be undone.
    if ((versionsToApply[0]?.parent ?? order.version.digest) !== digest) throw passedGate(completed, order)
    await undoVersions(
      context,
      // A version whose undo has begun (`reverting`) must be undone completely, even if it is wanted again.
      (entry) => entry.reverting || !versionsToApply.some((each) => each.digest === entry.digest),
      order,
    )
    let hasNewTables = false
    for (const stored of versionsToApply) {
      // A version that still waits for its gate (`isPending`) may have to be undone, so it is at most expanded.
      const isPending = stored.number > active.number
      if (isPending && stage === 'check') break
      const version = await planned(order, stored, signal)
      await expand(context, version)
      if (isPending) {
        if (version.plan.steps.length === 0) break
        this.#awaitsGate = true
        // Wait until the peers have replicated the rows written so far, so that a failing stream shows before the gate.
        return awaitRows(context)
      }
      await activate(context, version)
      if (stored === versionsToApply.at(-1) && stage === 'active') return
      await contract(context, version)
      hasNewTables ||= version.plan.steps.some(({ creates, drops }) => creates.length + drops.length > 0)
    }
    // Tables were created or dropped, so wait until the incoming streams carry the present ones.
    if (hasNewTables) await awaitStreams(context)
    // Keep the list of skipped checks after a mere check, so that the user can still read it.
    if ((stage === 'contract' && versionsToApply.length > 0) || stage === 'revert') this.#unchecked = []
    // An earlier agent process may have committed its change, and died before it ended the pause of writes. So end it, unless it
    // belongs to `schema run` or to a restore point, whose sessions hold this advisory lock.
    await db.query(`${END_PAUSE} where not exists (${holdersSql(LOGIN_LOCKS.record)})`)
    await context.changed()
    // The last order remains in force after its rollout has ended. A stream that stops then is not the version's fault.
    if (stage !== 'contract' || !order.running || active.number === 0) return
    const last = await planned(order, await versions.version(active.digest, signal), signal)
    // This throws if a stream has stalled, or if two databases would generate the same ids.
    await assertSound(context, last)
    if (last.plan.steps.length > 0) await this.#awaitTenants(context)
  }

  /**
   * Waits until no tenant is set aside. Replication skips a tenant whose row the new schema rejects, so the stream looks
   * healthy, but the rollout must not count that as success.
   */
  async #awaitTenants({ clock, limits, signal, changed, note }: SchemaContext): Promise<void> {
    await changed()
    // `idleMs` is how long a stream may stand still before the agent gives it up.
    for (const endMs = clock.nowMs() + 3 * limits.idleMs; ; await clock.sleep(POLL_EVERY_MS, signal)) {
      const badRow = this.#options.stalls?.badRows[0]
      if (badRow === undefined) return
      if (clock.nowMs() > endMs) throw new MeridianError('UNAVAILABLE', badRow)
      note('waits for a tenant that is set aside')
    }
  }

  /** Runs `work` on a connection of its own, after terminating any backend that still runs an earlier order. */
  async #work(
    order: Order | undefined,
    given: AbortSignal,
    work: (context: SchemaContext) => Promise<void>,
  ): Promise<void> {
    const { config, session, changed } = this.#options
    const { nodeId, peers, database, clock, log } = config
    const { keyspace } = session.state
    if (order !== undefined && order.subject !== `schema/${keyspace}`)
      throw new MeridianError('CONFIG_INVALID', `this database has the tables of the keyspace ${keyspace}`)
    this.#awaitsGate = false
    this.#undoReason = undefined
    using over = new LinkedAbort(given)
    const { signal } = over
    try {
      const db = await session.connect(signal)
      const progress = new Progress((text) => {
        if (text !== this.note) order?.progress(text)
        this.note = text
      })
      // From another connection, watch in the background which backend blocks this one, for the progress notes.
      progress.watch(await value(db, 'select pg_backend_pid()'), session.forSteps, clock, signal).catch(() => {})
      const end = `select pg_terminate_backend(pid), pg_sleep(0.01) from pg_locks where locktype = 'advisory' and classid = $1
        and database = (select oid from pg_database where datname = current_database())`
      while (!(await value<boolean>(db, `select pg_try_advisory_lock(${WORK_LOCK}, 0)`)))
        await db.query(end, [WORK_LOCK])
      const setting = async (name: string, fallback: number): Promise<number> => {
        const ms = Number(await value(db, 'select current_setting($1, true)', [`meridian.${name}`]))
        return Number.isInteger(ms) && ms > 0 && ms < 2 ** 31 ? ms : fallback
      }
      const { limits } = this.#options
      await work({
        db,
        self: nodeId,
        peers: [...peers.keys()],
        // Only on the database's own machine can the agent check the free disk space.
        isLocal: database.hosts.every(({ host }) => LOOPBACK.test(host)),
        // Settings of the database can override how long writes may be paused, and how long a step tries to get its locks.
        limits: {
          ...limits,
          pauseMs: await setting('pause_ms', limits.pauseMs),
          lockWaitMs: await setting('lock_wait_ms', limits.lockWaitMs),
        },
        clock,
        log,
        signal,
        connectTo: (peer, until) => {
          const times = { connectTimeoutMs: PEER_ANSWER_MS_MAX, statementTimeoutMs: PEER_ANSWER_MS_MAX }
          const address = peers.get(peer)
          if (address === undefined) throw new Error(`assertion: ${peer} is no peer`)
          return connectUntil(address, { applicationName: 'meridian peer', ...times }, until)
        },
        drift: (now) => driftOf(db, database, now),
        changed,
        note: (text) => progress.note(text),
        blocker: () => progress.blocker,
      })
    } finally {
      this.note = undefined
      over.abort(new Error('the work has ended'))
    }
  }
}

/** Loads the plan of a version, which has the SQL steps of each stage. */
async function planned({ versions }: Order, stored: StoredVersion, signal: AbortSignal): Promise<Version> {
  const text = stored.texts[PLAN_TEXT]
  if (text === undefined)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${versionText(stored)} has no plan for PostgreSQL. Use \`meridian schema apply\``,
    )
  return { ...stored, plan: parsePlannedVersion((await versions.text(text, signal)).toString()) }
}

const passedGate = (number: number, order?: Order): MeridianError =>
  new MeridianError(
    'VERSION_MISMATCH',
    `its version ${number} has passed a gate, and is not in the history of ${versionText(order?.version ?? NO_VERSION)}. ` +
      'If the cluster was restored from an old backup, apply the same migrations again',
  )

/** Undoes the chosen unfinished versions, the newest first. @throws MeridianError VERSION_MISMATCH if one is already active */
async function undoVersions(
  context: SchemaContext,
  shouldUndo: (entry: { readonly digest: string; readonly reverting: boolean }) => boolean,
  order?: Order,
): Promise<void> {
  const { pending, active } = await readJournal(context.db)
  for (const entry of pending.filter(shouldUndo).toReversed()) {
    if (entry.version <= active) throw passedGate(entry.version, order)
    await revertVersion(context, entry)
  }
}
