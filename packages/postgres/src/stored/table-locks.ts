import { codeOf, formatMs, MeridianError } from '@meridian/topology'
import { isLockTimeout, rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import type { SchemaContext } from '../schema/apply/target/context.ts'
import { processText } from '../schema/apply/target/progress.ts'
import { lockPublications } from '../streams/steps/publications.ts'

/** Transactions queue behind a lock that we wait for, so this is their longest delay. */
export const LOCK_TIMEOUT = '50ms'
/** Longer than `deadlock_timeout`, after which autovacuum gives way. */
const VACUUM_TIMEOUT = '3s'
const LOOK_EVERY_MS = 100
const DEADLOCK = '40P01'

export const isLockFailure = (error: unknown): boolean => isLockTimeout(error) || codeOf(error) === DEADLOCK

/** Finds transactions that keep a lock on some tables from one look to the next. */
export class Holders {
  readonly #tables: readonly QualifiedName[]
  #before = new Set<string>()

  constructor(tables: readonly QualifiedName[]) {
    this.#tables = tables
  }

  /** @returns who they are, for people; undefined if there are none */
  async look(db: Database): Promise<string | undefined> {
    const now = await rows<{ id: string; pid: number | null; at: number }>(
      db,
      `select distinct virtualtransaction as id, pid, at::int - 1 as at
       from unnest($1::text[]) with ordinality t (name, at), pg_locks
       where granted and mode <> 'ShareUpdateExclusiveLock' and pid is distinct from pg_backend_pid()
         and database = (select oid from pg_database where datname = current_database())
         and to_regclass(name) = coalesce(pg_partition_root(relation), relation) order by 2`,
      [this.#tables.map(quoteTable)],
    )
    const holder = now.find(({ id }) => this.#before.has(id))
    this.#before = new Set(now.map(({ id }) => id))
    const table = holder && this.#tables[holder.at]
    if (holder === undefined || table === undefined) return undefined
    return `${processText(holder.pid)} holds a lock on ${formatTable(table)}`
  }
}

export const stillLocked = (who: string, waitedMs: number): MeridianError =>
  new MeridianError(
    'UNAVAILABLE',
    `${who}, and has for ${formatMs(waitedMs)}. End that transaction (see pg_stat_activity), and try again`,
  )

/**
 * A durable transaction that waits only a moment for a lock that stops others. It first takes the lock of VACUUM on those
 * tables that exist: reads and writes do not queue behind that one.
 */
export function briefly<T>(db: Database, tables: readonly QualifiedName[], work: () => Promise<T>): Promise<T> {
  const locked = async (): Promise<T> => {
    await lockPublications(db)
    const found = await rows<{ name: string }>(
      db,
      `select oid::regclass::text as name from pg_class
       where oid in (select to_regclass(unnest($1::text[]))) and relkind in ('r', 'p') order by oid`,
      [tables.map(quoteTable)],
    )
    const lock = `lock table ${found.map(({ name }) => name).join(', ')} in share update exclusive mode;`
    await db.query(
      `${found.length > 0 ? lock : ''} set local lock_timeout = '${LOCK_TIMEOUT}'; select meridian.durable()`,
    )
    return work()
  }
  return transaction(db, locked, { lock_timeout: VACUUM_TIMEOUT })
}

/**
 * Repeats `attempt` while it fails for a lock. While one transaction keeps the lock it is not tried, so a long
 * transaction delays the application once.
 *
 * @throws MeridianError UNAVAILABLE after `lockWaitMs`
 */
export async function patiently<T>(
  { db, clock, signal, limits, note }: SchemaContext,
  tables: readonly QualifiedName[],
  attempt: () => Promise<T>,
): Promise<T> {
  const endMs = clock.nowMs() + limits.lockWaitMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isLockFailure(error)) throw error
    }
    const holders = new Holders(tables)
    let who = await holders.look(db)
    do {
      await clock.sleep(LOOK_EVERY_MS, signal)
      who = await holders.look(db)
      if (clock.nowMs() >= endMs) throw stillLocked(who ?? 'another transaction holds a lock', limits.lockWaitMs)
      if (who !== undefined) note(`waits: ${who}`)
    } while (who !== undefined)
  }
}
