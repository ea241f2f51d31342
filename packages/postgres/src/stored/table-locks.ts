import { codeOf, formatMs, MeridianError } from '@meridian/topology'
import { isLockTimeout, rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { LOCK_PUBLICATIONS } from './sql/filter-sql.ts'

// Locks application tables for DDL without stalling the application. A request for a strong lock that waits behind one long
// transaction blocks every later query on the table. So Meridian waits only a moment, and its callers try again.

/** Transactions queue behind a lock that we wait for, so this is their longest delay. */
export const LOCK_TIMEOUT = '50ms'
/** Longer than `deadlock_timeout`, after which autovacuum gives way. */
const VACUUM_TIMEOUT = '3s'
const DEADLOCK = '40P01'

export const isLockFailure = (error: unknown): boolean => isLockTimeout(error) || codeOf(error) === DEADLOCK

/** Finds transactions that keep a lock on some tables from one poll to the next. */
export class Holders {
  readonly #tables: readonly QualifiedName[]
  #before = new Set<string>()

  constructor(tables: readonly QualifiedName[]) {
    this.#tables = tables
  }

  /** Polls `pg_locks`. Describes a transaction that also held a lock at the previous poll, or returns undefined. */
  async poll(db: Database): Promise<string | undefined> {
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
 * SQL that waits until autovacuum has left these tables. Reads and writes do not queue behind it.
 *
 * It keeps no lock. If we held one while we wait for a stronger one, PostgreSQL would end a transaction of the application that
 * does the same as a deadlock: at once, before any timeout.
 */
export const awaitVacuumSql = (quotedTables: string): string =>
  `savepoint vacuumed; lock table ${quotedTables} in share update exclusive mode; rollback to vacuumed; release vacuumed;`

/**
 * A durable transaction that waits only a moment for a lock that stops others. It first locks those tables that exist.
 *
 * @param mode the strongest that `work` needs, where that is known: see {@link awaitVacuumSql}
 */
export function withShortLockWait<T>(
  db: Database,
  tables: readonly QualifiedName[],
  work: () => Promise<T>,
  mode: 'share update exclusive' | 'share row exclusive' | 'access exclusive' = 'share update exclusive',
): Promise<T> {
  const locked = async (): Promise<T> => {
    await lockPublications(db)
    const found = await rows<{ name: string }>(
      db,
      `select oid::regclass::text as name from pg_class
       where oid in (select to_regclass(unnest($1::text[]))) and relkind in ('r', 'p') order by oid`,
      [tables.map(quoteTable)],
    )
    const names = found.map(({ name }) => name).join(', ')
    const brief = `set local lock_timeout = '${LOCK_TIMEOUT}'; select meridian.durable()`
    await db.query(names === '' ? brief : `${awaitVacuumSql(names)} ${brief}; lock table ${names} in ${mode} mode`)
    return work()
  }
  return transaction(db, locked, { lock_timeout: VACUUM_TIMEOUT })
}

/** @param pid null or 0 if the transaction has no process */
export const processText = (pid: number | null): string => (pid ? `process ${pid}` : 'a prepared transaction')

/** Takes the advisory lock that serializes changes of Meridian's publications. It must precede any table lock. */
export async function lockPublications(db: Database): Promise<void> {
  await db.query(`select ${LOCK_PUBLICATIONS}`)
}
