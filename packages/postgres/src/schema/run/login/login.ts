import { MeridianError } from '@meridian/topology'
import { rows, value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteTable } from '../../../db/quoting.ts'
import { readSchema } from '../../definitions/read-schema.ts'
import type { Schema } from '../../definitions/schema.ts'
import { differing, digestOfTables, tableDigests } from '../../drift.ts'
import { LOGIN_LOCKS } from '../record.ts'
import type { Decision } from '../settle.ts'
import { Backfill } from './backfill.ts'
import { Databases, inAll } from './databases.ts'
import type { DatabasesOptions } from './databases.ts'
import { decideKinds } from './kinds.ts'
import type { ChosenKinds } from './kinds.ts'
import { ToolSession } from './tool-session.ts'
import type { CommitStep, Decide, Ended } from './transaction.ts'

// The core of `meridian schema run`. Logical replication carries no DDL, so a migration tool such as Django's connects to a
// temporary endpoint, the migration login, which runs each changing transaction in every region's database while the
// application's writes are paused. This file has the state that all of the tool's connections share, and lets them make changes
// one at a time, in turns.
//
// The databases are the members. The first is the lead, which answers the tool, and the others are followers. The command calls
// `open`, then `session` for each connection of the tool, and `release` when the tool has ended. Afterwards it records the
// result as a schema version by a rollout, in which each database's agent (its managing process) checks and accepts the
// version.

export interface MigrationLoginOptions extends DatabasesOptions {
  /** The user's choices of how to distribute new tables. */
  readonly chosenKinds: ChosenKinds
  /** Gets the tables that a transaction is about to make global. If it fails, the transaction does. */
  readonly beforeGlobal?: (tables: readonly Decision[]) => Promise<void>
  /** The option `--rows`: row changes commit in the regions that own the rows, without a pause. That is called a backfill. */
  readonly rows?: boolean | undefined
  /**
   * Called before the first change. If it fails, that change fails too.
   *
   * @param hold takes an advisory lock in each database, for which any rollout's check waits until {@link MigrationLogin.release}
   * @param found the schema before any change
   */
  readonly beforeChanges: (hold: () => Promise<void>, found: FoundSchema) => Promise<void>
  /** Called at each phase of a commit, so that tests can kill a process there. */
  readonly onStep?: (step: CommitStep) => Promise<void>
}

/** The schema that the databases have. */
export interface FoundSchema {
  readonly schema: Schema
  /** The highest count of freezes (schema changes in a pause) that a database has committed. */
  readonly freezes: number
  /** The digest of all table definitions. Undefined unless every database has answered with the same one. */
  readonly tablesDigest: string | undefined
}

/** The names of the database's functions and tables, by category. They decide where a statement must run. */
export interface Names {
  /** Functions that change nothing. */
  readonly harmless: ReadonlySet<string>
  /** Tenant tables, their partitions, and views. */
  readonly tenant: ReadonlySet<string>
  /** Tables that Meridian neither replicates nor keeps equal, so that their rows may differ by region. */
  readonly regional: ReadonlySet<string>
  /** The names that belong only to replicated (tenant or global) tables and their partitions. */
  readonly streamed: ReadonlySet<string>
}

/**
 * The query for {@link Names}. Its three parts find the harmless functions, the tenant and regional tables, and the replicated
 * tables. `meridian.listed_table` has the tables that Meridian manages: `tenant_column` is empty for a global table (replicated
 * whole), and NULL for a shared one (not replicated, but equal everywhere). OIDs below 16384 are built-in objects.
 *
 * Unless every database has every tenant (`$1`), a stable function counts as harmless only if it is built in or written in C,
 * because it may read rows that only some databases have.
 */
const NAMES = `
select 'harmless' as kind, proname::text as name from pg_proc group by proname
  having bool_and(oid < 16384 or provolatile = 'i' or provolatile = 's' and ($1 or probin is not null)) and proname !~ '^(nextval|setval|lo_.*|lowrite)$'
union select case when relkind = 'v' or tenant_column <> '' then 'tenant' when relation is null then 'regional' else 'other' end, relname
  from pg_class c left join meridian.listed_table on relation = coalesce(pg_partition_root(c.oid), c.oid)
  where c.oid > 16383 and relkind in ('r', 'p', 'v', 'm', 'f') and relnamespace <> 'meridian'::regnamespace
union select 'streamed', relname from pg_class c left join meridian.listed_table on relation = coalesce(pg_partition_root(c.oid), c.oid)
  where c.oid > 16383 and relkind in ('r', 'p', 'v', 'm', 'f') and relnamespace <> 'meridian'::regnamespace
  group by relname having bool_and(tenant_column is not null)`

async function readNames(db: Database, isWhole: boolean): Promise<Names> {
  const found = await rows<{ kind: string; name: string }>(db, NAMES, [isWhole])
  const named = (wanted: string): Set<string> =>
    new Set(found.flatMap(({ kind, name }) => (kind === wanted ? name : [])))
  return {
    harmless: named('harmless'),
    tenant: named('tenant'),
    regional: named('regional'),
    streamed: named('streamed'),
  }
}

/** Runs the transactions of a migration tool in all databases of a keyspace. `docs/internals/migration-login.md` has the protocol. */
export class MigrationLogin implements Disposable {
  readonly databases: Databases
  /** Each transaction that has paused the writes. */
  readonly pauses: Ended[] = []
  /** Runs row changes without a pause. Set only with the option `rows`. */
  readonly backfill: Backfill | undefined
  readonly #options: MigrationLoginOptions
  /** The one empty turn that {@link holdOwners} takes. */
  #firstTurn: Promise<void> | undefined
  #names: Promise<Names> | undefined
  /** Set once the preparations for the first change have started. */
  #begun: Promise<unknown> | undefined
  /** Resolves when the last session that has asked for a turn has ended it. */
  #turn: Promise<void> = Promise.resolve()

  private constructor(databases: Databases, options: MigrationLoginOptions) {
    this.databases = databases
    this.#options = options
    this.backfill = options.rows ? new Backfill(databases) : undefined
  }

  static async open(options: MigrationLoginOptions): Promise<MigrationLogin> {
    // Close the connections if the constructor throws.
    using unused = new DisposableStack()
    const login = new MigrationLogin(unused.use(await Databases.open(options)), options)
    unused.move()
    return login
  }

  /** The latest decision about each new table's kind: tenant, global, shared or local. */
  get decisions(): Decision[] {
    const committed = this.pauses.flatMap(({ decisions }) => decisions)
    return [...new Map(committed.map((each) => [quoteTable(each), each])).values()]
  }

  /** Read from the lead, on its `control` connection, which is the login's own. Cached until the end of the next turn. */
  get names(): Promise<Names> {
    return (this.#names ??= this.databases.members[0].control.use((db) => readNames(db, this.databases.isWhole)))
  }

  /** Opens a session for one connection of the tool, with the settings of its startup message. */
  async session(settings: ReadonlyMap<string, string>): Promise<ToolSession> {
    // The first statement needs the names, so they are read while the connection opens. A failure shows at that statement.
    this.names.catch(() => {})
    return ToolSession.open(this, await this.databases.connect(this.databases.members[0]), settings)
  }

  /** Waits until no other session changes anything, and all databases are ready. Returns the function that ends the turn. */
  async takeTurn(): Promise<() => void> {
    const { databases } = this
    const [earlier, { promise, resolve }] = [this.#turn, Promise.withResolvers<void>()]
    this.#turn = promise
    try {
      await earlier
      // Connecting takes several round trips, so it begins early. A failure shows below, after the other checks.
      await (this.#begun ??= Promise.all([this.#begin(), this.#connectFollowers().catch(() => {})]))
      await databases.awaitReady()
      await this.#connectFollowers()
    } catch (error) {
      resolve()
      throw error
    }
    return () => {
      this.#names = undefined
      resolve()
    }
  }

  /**
   * Keeps tenants from moving while a backfill writes at their owners. The first call takes a turn, and so runs
   * `beforeChanges`. There the command starts a rollout, during which no tenant moves. Each call also waits until no session
   * pauses the writes.
   */
  async holdOwners(): Promise<void> {
    await (this.#firstTurn ??= this.takeTurn().then((end) => end()))
    await this.#turn
  }

  onStep(step: CommitStep): Promise<void> {
    return this.#options.onStep?.(step) ?? Promise.resolve()
  }

  /** Chooses the kinds of the tables that a transaction has created. The transaction calls this just before its commit. */
  readonly decide: Decide = async (db, before, hasRows) => {
    // A table that this login has made global may still become a tenant table, because tools often add foreign keys later.
    const made = this.decisions.filter(({ kind }) => kind === 'global').map(quoteTable)
    const decisions = await decideKinds(db, before, this.#options.chosenKinds, new Set(made), hasRows)
    const global = decisions.filter(({ kind }) => kind === 'global')
    if (global.length > 0) await this.#options.beforeGlobal?.(global)
    return decisions
  }

  /** Reads the schema from a database that has committed the most freezes, and compares the tables of all. */
  async read(): Promise<FoundSchema> {
    const { members, nearest } = this.databases
    const results = await Promise.allSettled(
      members.map(({ control }) =>
        control.use((db) => Promise.all([value<number>(db, 'select freezes from meridian.schema'), tableDigests(db)])),
      ),
    )
    const answers = results.map((each) => (each.status === 'fulfilled' ? each.value : undefined))
    // A database that has not answered counts as -1, so that it is not chosen.
    const counts = answers.map((each) => (each === undefined ? -1 : (each[0] ?? 0)))
    const freezes = Math.max(...counts)
    const source = [nearest, ...members].find((each) => counts[members.indexOf(each)] === freezes) ?? nearest
    const [found] = await inAll([source], ({ control }) => control.use(readSchema))
    if (found === undefined) throw new Error('assertion: no database was read')
    const digests = answers.map((each) => each && digestOfTables(each[1]))
    return { schema: found.schema, freezes, tablesDigest: new Set(digests).size === 1 ? digests[0] : undefined }
  }

  /** Whether this login or an earlier one has committed a change that no schema version records yet. */
  async hasUnrecorded(): Promise<boolean> {
    // Each change stores the last `completed` schema version in `meridian.unrecorded`. It is recorded once a later one
    // completes.
    const sql = `select true from meridian.unrecorded join meridian.schema using (completed)`
    const found = await Promise.allSettled(
      this.databases.members.map(({ control }) => control.use((db) => value(db, sql))),
    )
    const answers = found.filter((each) => each.status === 'fulfilled')
    if (answers.length === 0) throw new MeridianError('UNAVAILABLE', 'the login has lost all databases')
    return answers.some((each) => each.value === true)
  }

  /** Waits for the transaction that still runs, and lets rollouts go on. */
  async release(): Promise<void> {
    await this.#turn
    if (this.#begun === undefined) return
    const unlock = `select pg_advisory_unlock(${LOGIN_LOCKS.changes})`
    await Promise.allSettled(this.databases.members.map(({ control }) => control.use((db) => db.query(unlock))))
  }

  [Symbol.dispose](): void {
    this.databases[Symbol.dispose]()
  }

  async #connectFollowers(): Promise<void> {
    const { databases } = this
    await inAll(databases.members.slice(1), async (member) => {
      if (member.follower?.lost !== undefined || member.follower === undefined)
        member.follower = await databases.connect(member)
    })
  }

  /** Runs once, before the first change: checks that all databases have the same tables, and calls `beforeChanges`. */
  async #begin(): Promise<void> {
    const { databases } = this
    await databases.awaitReady()
    const found = await this.read()
    if (found.tablesDigest === undefined) await this.#assertEqualTables()
    const hold = async (): Promise<void> => {
      await databases.each((db) => db.query(`select pg_advisory_lock(${LOGIN_LOCKS.changes})`))
    }
    await this.#options.beforeChanges(hold, found)
  }

  async #assertEqualTables(): Promise<void> {
    const { databases } = this
    const [first = {}, ...others] = await databases.each(tableDigests)
    for (const [at, tables] of others.entries()) {
      const names = differing(first, tables)
      if (names === undefined) continue
      const [a, b] = [databases.members[0].node, databases.members[at + 1]?.node]
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `${a} and ${b} have different definitions of ${names}. \`meridian schema baseline --dry-run\` shows how`,
      )
    }
  }
}
