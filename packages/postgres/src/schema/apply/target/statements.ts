import { codeOf, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteName, quoteTable } from '../../../db/quoting.ts'
import { truncateTriggerSql } from '../../../stored/fence/fence-sql.ts'
import { ACCEPT_CHANGES } from '../../../stored/sql/changes-sql.ts'
import { isLockFailure } from '../../../stored/table-locks.ts'
import { interleave, sequenceOids } from '../../interleave.ts'
import { FORGET_DROPPED, tableOwner } from '../../listed-tables.ts'
import type { NewTable, SqlStep } from '../planned-version.ts'
import { offsetOf } from './context.ts'
import type { SchemaContext } from './context.ts'
import { hideColumnsSql, hideTableSql, republishSql } from './hidden.ts'
import { addedColumns, assertHarmless, readShapes } from './shape.ts'
import type { Moment, TableShape } from './shape.ts'

// The parts of running a step of `meridian schema apply` in one database: `readBefore` reads the catalog, `runAs` runs the
// user's SQL, and `settle` checks the result and adapts Meridian's own objects in the same transaction.
//
// A sharded table is distributed over regions by tenant. Its fence is the triggers that let only a tenant's owner write its
// rows.

/** The notices of `IF NOT EXISTS`: a table, column, schema or other object was there before. */
const SKIPPED = new Set(['42P07', '42701', '42P06', '42710'])

/**
 * Runs statements of a migration as `role`. They carry a fencing token that is valid for no tenant, so the fence refuses any
 * write to a sharded table, even by a trigger.
 *
 * @returns whether `IF NOT EXISTS` skipped something
 */
export async function runAs(db: Database, role: string, statements: readonly string[]): Promise<boolean> {
  let isSkipped = false
  const onNotice = ({ code }: { code?: string | undefined }): void => void (isSkipped ||= SKIPPED.has(code ?? ''))
  await db.query(`set role ${quoteName(role)}; set search_path = public; set client_min_messages = notice;
    set meridian.token = migration`)
  const leave = (): Promise<unknown> => db.query('reset role; reset search_path; reset meridian.token')
  db.on('notice', onNotice)
  try {
    for (const statement of statements) await db.query(statement)
  } catch (error) {
    // In an aborted transaction the reset fails, but the rollback then restores the settings.
    await leave().catch(() => {})
    throw error
  } finally {
    db.off('notice', onNotice)
  }
  await leave()
  return isSkipped
}

/** The state before a step, which is read before the step takes its first lock. */
export interface Before {
  readonly role: string
  readonly shapes: readonly TableShape[]
  readonly sequences: readonly number[]
  /** This database's offset for interleaved sequences. */
  readonly offset: number
  /** The tables that the steps really create: those that do not exist yet, or that the steps also drop. */
  readonly creates: readonly NewTable[]
}

export async function readBefore(context: SchemaContext, steps: readonly SqlStep[]): Promise<Before> {
  const { db } = context
  const creates = steps.flatMap((step) => step.creates)
  const drops = new Set(steps.flatMap((step) => step.drops.map(quoteTable)))
  const missing = await missingOf(db, creates)
  // A warm-up that changes nothing: a new connection loads PL/pgSQL and the catalogs now, and not while it holds a lock.
  await db.query(republishSql(0))
  return {
    role: await tableOwner(db),
    shapes: await readShapes(db),
    sequences: await sequenceOids(db),
    offset: offsetOf(context),
    creates: creates.filter((table) => missing.has(quoteTable(table)) || drops.has(quoteTable(table))),
  }
}

async function missingOf(db: Database, tables: readonly NewTable[]): Promise<Set<string>> {
  if (tables.length === 0) return new Set()
  const sql = 'select name from unnest($1::text[]) name where to_regclass(name) is null'
  return new Set((await rows<{ name: string }>(db, sql, [tables.map(quoteTable)])).map(({ name }) => name))
}

/**
 * Rejects DDL of this transaction that would harm replication. Then hides new columns and tables from replication and writers
 * until the version is active, fences new partitions, and interleaves new sequences so that regions generate different ids.
 */
export async function settle(db: Database, before: Before, moment: Moment): Promise<void> {
  const after = await readShapes(db)
  assertHarmless(before.shapes, after, moment)
  const gone = await missingOf(db, before.creates)
  const isNew = (table: TableShape): boolean =>
    table.newPartitions.length > (before.shapes.find(({ oid }) => oid === table.oid)?.newPartitions.length ?? 0)
  const sql = [
    FORGET_DROPPED,
    ...before.creates.filter((table) => !gone.has(quoteTable(table))).flatMap(hideTableSql),
    ...after.filter(isNew).flatMap((table) => table.newPartitions.map(truncateTriggerSql)),
    ...(moment === 'expand' ? after.flatMap((table) => hideColumnsSql(table, addedColumns(before.shapes, table))) : []),
  ]
  await db.query(sql.join(';\n'))
  await interleave(db, before.offset, before.sequences)
  await db.query(ACCEPT_CHANGES)
}

/**
 * Runs `work`, and prefixes its error with `source`, the migration's file and line. Lock failures pass unchanged, for a
 * retry. The details of a PostgreSQL error are dropped, because they may hold the application's rows.
 */
export async function at<T>(source: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (isLockFailure(error)) throw error
    if (isMeridianError(error)) throw new MeridianError(error.code, `${source}: ${error.message}`)
    const code = String(codeOf(error))
    if (code === '40001' && messageOf(error).startsWith('meridian: ')) {
      const advice = 'Look for a trigger or a foreign key that does so. Only the application may write them'
      throw new MeridianError('INVALID_ARGUMENT', `${source}: it changes rows of a sharded table. ${advice}`)
    }
    if (!/^[\dA-Z]{5}$/.test(code) || code === 'EPIPE') throw error
    const cause = Object.assign(new Error(code), { code })
    throw new MeridianError('INVALID_ARGUMENT', `${source}: ${messageOf(error)} (SQLSTATE ${code})`, { cause })
  }
}
