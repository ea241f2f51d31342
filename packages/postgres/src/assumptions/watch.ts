import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { formatTable } from '../db/quoting.ts'
import type { ShardedTable } from '../db/tables-file.ts'
import {
  breachSql,
  DATABASE_ASSUMPTIONS,
  IS_OUR_TRIGGER,
  PARTS,
  shownName,
  TABLE_ASSUMPTIONS,
} from '../stored/assumptions.ts'
import { stopSubscription } from '../stored/remove-streams.ts'
import { TRY_COMPILE_CHILDREN } from '../stored/sql/child-compile-sql.ts'
import { isLockFailure } from '../stored/table-locks.ts'
import type { Session } from '../streams/session.ts'
import { buildIdentity, mendIdentity } from './identity.ts'
import { paced } from './pace.ts'
import { mendPublications } from './publications.ts'
import { fencedTables, mendOwnTriggers, mendTriggers } from './triggers.ts'

/** Each wait for a lock delays the application a little. */
const RETRY_MS = 1_000
const COMPILE_EVERY_MS = 30_000

type Name = keyof typeof TABLE_ASSUMPTIONS

interface Part {
  /** Null if the table is gone. */
  readonly root: string | null
  readonly name: string
  readonly quoted: string
  /** Each change of one of our triggers gives another. */
  readonly triggers: string
  readonly broken: readonly Name[]
}

const LOOK = `select (select ${shownName('r')} from pg_class r where r.oid = t.relation) as root, ${shownName('c')} as name, c.oid::regclass::text as quoted,
  (select concat(sum(hashtext(concat(oid, ' ', xmin)))) from pg_trigger where tgrelid = c.oid and ${IS_OUR_TRIGGER}) as triggers,
  array_remove(array[${Object.entries(TABLE_ASSUMPTIONS)
    .map(([name, { isBroken }]) => `case when ${isBroken} then '${name}' end`)
    .join(',\n')}], null) as broken
  from ${PARTS} where (select complete from meridian.installation) order by c.oid`

const BREACHES = `select array_remove(array[${DATABASE_ASSUMPTIONS.map(breachSql).join(', ')}], null)`

const has = (parts: readonly Part[], name: Name): boolean => parts.some(({ broken }) => broken.includes(name))

function textOf({ root, name, quoted }: Part, broken: Name): string {
  const says = TABLE_ASSUMPTIONS[broken].says.replace('%s', () => quoted)
  return `${root === null ? 'a listed table' : `the table ${name}`} ${says}`
}

export interface WatchOptions {
  readonly session: Pick<Session, 'forSteps'>
  readonly clock: Clock
  readonly log: Logger
}

/** Checks what Meridian assumes of the tables and publications, and mends what is its own. */
export class AssumptionWatch {
  /** What does not hold, with the remedy. */
  notes: readonly string[] = []
  readonly #options: WatchOptions
  /** By table: its triggers when they were last found right. */
  readonly #right = new Map<string, string>()
  /** By what was to be mended. */
  readonly #failures = new Map<string, { readonly text: string; readonly atMs: number }>()
  /** Tables whose replica identity is being built. */
  readonly #building = new Set<string>()
  #compiledAtMs = -Infinity

  constructor(options: WatchOptions) {
    this.#options = options
  }

  run(signal: AbortSignal): Promise<void> {
    return paced(this.#options.clock, signal, () =>
      this.look(signal).catch((error: unknown) => {
        signal.throwIfAborted()
        this.notes = [`the tables cannot be checked: ${messageOf(error)}`]
      }),
    )
  }

  async look(signal: AbortSignal): Promise<void> {
    const { forSteps } = this.#options.session
    const read = (): Promise<Part[]> =>
      forSteps.use(async (db) => (await db.query<Part>({ name: 'meridian assumptions', text: LOOK })).rows)
    let parts = await read()
    const failed: string[] = []
    const mend = async (what: string, work: (db: Database) => Promise<boolean>): Promise<void> => {
      const failure = await this.#attempt(what, work, signal)
      if (failure !== undefined) failed.push(failure)
    }
    const due = [...Map.groupBy(parts, ({ root }) => root ?? '')]
      .map(([root, some]) => ({ root, some, triggers: some.map((part) => part.triggers).join() }))
      .filter(({ root, some, triggers }) => root && (this.#right.get(root) !== triggers || has(some, 'identity')))
    const [installation, tables] = (due.length > 0 && (await forSteps.use(fencedTables))) || []
    // A mend may have to wait for a lock. The plan starts the streams again when `assert_guarded` lets it.
    if (has(parts, 'guarded')) await forSteps.use((db) => this.#stopStreams(db))
    for (const { root, some, triggers } of due) {
      const table = tables?.find((each) => formatTable(each) === root)
      if (installation === undefined || table === undefined) continue
      await mend(`the triggers of Meridian on ${root}`, async (db) => {
        const mayCreate = !has(some, 'tenantColumn') && !has(some, 'tenantRequired')
        const wasWrong = await mendTriggers(db, installation, table, mayCreate)
        if (!wasWrong && mayCreate) this.#right.set(root, triggers)
        return wasWrong
      })
      // `watchPartitions` gives a new partition the identity of its table.
      const lacking = some.filter(({ broken }) => broken.includes('identity') && !broken.includes('knownPartition'))
      if (lacking.length > 0 && !this.#building.has(root))
        await mend(`the replica identity of ${root}`, async (db) => {
          void this.#build(table, [...(await mendIdentity(db, table))], signal)
          return true
        })
    }
    if (parts.length > 0) {
      await mend('the triggers in the schema meridian', mendOwnTriggers)
      await mend('the functions of child tables', (db) => this.#compileChildren(db))
      await mend('the publications', async (db) => (await mendPublications(db)).length > 0)
    }
    const building = [...this.#building].map(
      (root) => `the agent builds the index of the replica identity of ${root} again`,
    )
    if (due.length > 0) parts = await read()
    const texts = parts.flatMap((part) => part.broken.map((name) => textOf(part, name)))
    const others = (await forSteps.use((db) => value<string[]>(db, BREACHES))) ?? []
    this.notes = [...new Set([...texts, ...others, ...failed, ...building])]
  }

  /** After a restore, or DDL outside `schema run`. Until then the writes of a child are right, but slow. So it is no breach. */
  async #compileChildren(db: Database): Promise<false> {
    const nowMs = this.#options.clock.nowMs()
    if (nowMs < this.#compiledAtMs + COMPILE_EVERY_MS) return false
    await db.query(TRY_COMPILE_CHILDREN)
    this.#compiledAtMs = nowMs
    return false
  }

  async #stopStreams(db: Database): Promise<void> {
    const streams = await rows<{ name: string }>(db, 'select name from meridian.stream')
    for (const { name } of streams) await stopSubscription(db, name)
  }

  /** @param work returns whether it had something to mend. @returns why it has failed */
  async #attempt(
    what: string,
    work: (db: Database) => Promise<boolean>,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { session, clock, log } = this.#options
    const before = this.#failures.get(what)
    if (before !== undefined && clock.nowMs() < before.atMs + RETRY_MS) return before.text
    try {
      if (await session.forSteps.use(work)) log.warn({ what }, 'a change by hand was undone')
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

  /** Beside the looks, which must go on meanwhile. If it fails, the whole row stays the identity, or the next look begins anew. */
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
