import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { formatTable } from '../db/quoting.ts'
import type { ShardedTable } from '../db/tables-file.ts'
import type { Outcome, Watch } from '../pulse/watch.ts'
import {
  breachSql,
  DATABASE_ASSUMPTIONS,
  IS_OUR_TRIGGER,
  PARTS,
  shownName,
  TABLE_ASSUMPTIONS,
} from '../stored/assumptions.ts'
import { REFRESH_REFERENCES } from '../stored/catalog-references.ts'
import { stopSubscription } from '../stored/remove-streams.ts'
import { TRY_COMPILE_CHILDREN } from '../stored/sql/child-compile-sql.ts'
import { isLockFailure } from '../stored/table-locks.ts'
import type { Session } from '../streams/session.ts'
import { buildIdentity, repairIdentity } from './identity.ts'
import { paced } from './pace.ts'
import { addParentTriggers } from './parent-triggers.ts'
import { repairPublications } from './publications.ts'
import { fencedTables, repairOwnTriggers, repairTriggers } from './triggers.ts'

/** The pause before a failed repair is retried. Each wait for a lock delays the application a little. */
const RETRY_MS = 1_000
const COMPILE_EVERY_MS = 30_000

type Name = keyof typeof TABLE_ASSUMPTIONS

/** A replicated table or one of its partitions, with the names of the assumptions that it violates (`broken`). */
interface Part {
  /** The name of the table at the root of the partition tree. Null if that table was dropped. */
  readonly root: string | null
  readonly name: string
  readonly quoted: string
  /** A hash of Meridian's triggers on the relation, which changes whenever one of them does. */
  readonly triggers: string
  readonly broken: readonly Name[]
}

const POLL = `select (select ${shownName('r')} from pg_class r where r.oid = t.relation) as root, ${shownName('c')} as name, c.oid::regclass::text as quoted,
  (select concat(sum(hashtext(concat(oid, ' ', xmin)))) from pg_trigger where tgrelid = c.oid and ${IS_OUR_TRIGGER}) as triggers,
  array_remove(array[${Object.entries(TABLE_ASSUMPTIONS)
    .map(([name, { isBroken }]) => `case when ${isBroken} then '${name}' end`)
    .join(',\n')}], null) as broken
  from ${PARTS} where (select complete from meridian.installation) order by c.oid`

const BREACHES = `select array_remove(array[${DATABASE_ASSUMPTIONS.map(breachSql).join(', ')}], null)`

const has = (parts: readonly Part[], name: Name): boolean => parts.some(({ broken }) => broken.includes(name))

function textOf({ root, name, quoted }: Part, broken: Name): string {
  const message = TABLE_ASSUMPTIONS[broken].message.replace('%s', () => quoted)
  return `${root === null ? 'a listed table' : `the table ${name}`} ${message}`
}

export interface WatchOptions {
  readonly session: Pick<Session, 'forSteps'>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Keeps manual DDL from silently breaking replication or the checks of writes. For example, a data load that disables
 * all triggers of a table also disables Meridian's.
 *
 * The agent, the process that manages this database, checks the catalogs for the assumptions in `stored/assumptions.ts`.
 * It repairs what Meridian has installed (triggers, replica identities, publications), and reports the rest in its
 * status.
 */
export class AssumptionWatch {
  /** The violated assumptions and failed repairs of the last poll, each with its remedy. */
  notes: readonly string[] = []
  readonly #options: WatchOptions
  /** The hashes of each table's triggers when they were last found correct. */
  readonly #correctTriggers = new Map<string, string>()
  /** The last failure of each repair, by the description of its object. */
  readonly #failures = new Map<string, { readonly text: string; readonly atMs: number }>()
  /** Tables whose replica identity is being built. */
  readonly #building = new Set<string>()
  #compiledAtMs = -Infinity
  #repairCount = 0

  constructor(options: WatchOptions) {
    this.#options = options
  }

  readonly watch: Watch = {
    name: 'the tables',
    inputs: ['catalog', 'configuration'],
    pauseMs: paced(),
    recheckMs: COMPILE_EVERY_MS,
    poll: (signal) =>
      this.poll(signal).catch((error: unknown) => {
        signal.throwIfAborted()
        this.notes = [`the tables cannot be checked: ${messageOf(error)}`]
        return 'unfinished'
      }),
  }

  async poll(signal: AbortSignal): Promise<Outcome> {
    const repairCount = this.#repairCount
    const { forSteps } = this.#options.session
    const read = (): Promise<Part[]> =>
      forSteps.use(async (db) => (await db.query<Part>({ name: 'meridian assumptions', text: POLL })).rows)
    let parts = await read()
    const failed: string[] = []
    const repair = async (what: string, work: (db: Database) => Promise<boolean>): Promise<void> => {
      const failure = await this.#attempt(what, work, signal)
      if (failure !== undefined) failed.push(failure)
    }
    const due = [...Map.groupBy(parts, ({ root }) => root ?? '')]
      .map(([root, some]) => ({ root, some, triggers: some.map((part) => part.triggers).join() }))
      .filter(
        ({ root, some, triggers }) =>
          root &&
          (this.#correctTriggers.get(root) !== triggers || has(some, 'identity') || has(some, 'tenantTriggers')),
      )
    const [installation, tables] = (due.length > 0 && (await forSteps.use(fencedTables))) || []
    // The guard trigger, which skips replicated rows from a wrong source, is broken, and its repair may wait for a
    // lock. So stop the subscriptions now. The reconciler enables them again once `assert_guarded` passes.
    if (has(parts, 'guarded')) await forSteps.use((db) => this.#stopStreams(db))
    for (const { root, some, triggers } of due) {
      const table = tables?.find((each) => formatTable(each) === root)
      if (installation === undefined || table === undefined) continue
      await repair(`the triggers of Meridian on ${root}`, async (db) => {
        const mayCreate = !has(some, 'tenantColumn') && !has(some, 'tenantRequired')
        const wasWrong = await repairTriggers(db, installation, table, mayCreate)
        if (!wasWrong && mayCreate) this.#correctTriggers.set(root, triggers)
        return wasWrong
      })
      // `watchPartitions` gives a new partition the identity of its table.
      const lacking = some.filter(({ broken }) => broken.includes('identity') && !broken.includes('knownPartition'))
      if (lacking.length > 0 && !this.#building.has(root))
        await repair(`the replica identity of ${root}`, async (db) => {
          void this.#build(table, [...(await repairIdentity(db, table))], signal)
          return true
        })
    }
    if (parts.length > 0) {
      await repair('the triggers in the schema meridian', repairOwnTriggers)
      await repair('the functions of child tables', (db) => this.#compileChildren(db))
      // These are missing after each new key, so adding them never counts as a repair.
      await repair('the triggers for foreign keys of global tables', (db) => addParentTriggers(db).then(() => false))
      await repair('the publications', async (db) => (await repairPublications(db)).length > 0)
    }
    const building = [...this.#building].map(
      (root) => `the agent builds the index of the replica identity of ${root} again`,
    )
    if (due.length > 0) parts = await read()
    const texts = parts.flatMap((part) => part.broken.map((name) => textOf(part, name)))
    const others = (await forSteps.use((db) => value<string[]>(db, BREACHES))) ?? []
    this.notes = [...new Set([...texts, ...others, ...failed, ...building])]
    if (texts.length + others.length > 0 || this.#repairCount > repairCount) return 'found'
    return this.notes.length > 0 ? 'unfinished' : 'settled'
  }

  /**
   * Regenerates the trigger functions of child tables, whose rows take their tenant from a parent row. A restore, or
   * DDL outside `schema run`, outdates them. Writes are then slow but correct, so this never counts as a repair.
   * The same events outdate Meridian's records of tables and columns.
   */
  async #compileChildren(db: Database): Promise<false> {
    const nowMs = this.#options.clock.nowMs()
    if (nowMs < this.#compiledAtMs + COMPILE_EVERY_MS) return false
    await db.query(`${REFRESH_REFERENCES}; ${TRY_COMPILE_CHILDREN}`)
    this.#compiledAtMs = nowMs
    return false
  }

  async #stopStreams(db: Database): Promise<void> {
    const streams = await rows<{ name: string }>(db, 'select name from meridian.stream')
    for (const { name } of streams) await stopSubscription(db, name)
  }

  /**
   * Runs a repair, unless it has just failed.
   *
   * @param work returns whether it found something to repair
   * @returns the message for the status if the repair has failed
   */
  async #attempt(
    what: string,
    work: (db: Database) => Promise<boolean>,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { session, clock, log } = this.#options
    const before = this.#failures.get(what)
    if (before !== undefined && clock.nowMs() < before.atMs + RETRY_MS) return before.text
    try {
      if (await session.forSteps.use(work)) {
        this.#repairCount += 1
        log.warn({ what }, 'a change by hand was undone')
      }
      this.#failures.delete(what)
      return undefined
    } catch (error) {
      signal.throwIfAborted()
      const why = isLockFailure(error) ? 'a transaction holds a lock. See pg_stat_activity' : messageOf(error)
      const text = `the agent cannot restore ${what}: ${why}`
      if (text !== before?.text) log.warn({ what, reason: why }, 'a change by hand cannot be undone')
      this.#failures.set(what, { text, atMs: clock.nowMs() })
      return text
    }
  }

  /**
   * Builds the index of a replica identity in the background, so that polls continue. If that fails, the table keeps
   * `REPLICA IDENTITY FULL`, or the next poll starts over.
   */
  async #build(table: ShardedTable, statements: string[], signal: AbortSignal): Promise<void> {
    const { session, clock, log } = this.#options
    this.#building.add(formatTable(table))
    while (statements.length > 0 && !signal.aborted) {
      await session.forSteps
        .use((db) => buildIdentity(db, table, statements))
        .catch(async (error: unknown) => {
          log.warn({ table: formatTable(table), reason: messageOf(error) }, 'cannot build a replica identity')
          if (!isLockFailure(error)) statements.length = 0
          await clock.sleep(RETRY_MS, signal).catch(() => {})
        })
    }
    this.#building.delete(formatTable(table))
  }
}
