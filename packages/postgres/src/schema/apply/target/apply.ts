import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteTable } from '../../../db/quoting.ts'
import { durably } from '../../../stored/durably.ts'
import { withShortLockWait, isLockFailure, stillLocked } from '../../../stored/table-locks.ts'
import { tableOwner } from '../../listed-tables.ts'
import type { SqlStep } from '../planned-version.ts'
import { retryOnLockTimeout } from './context.ts'
import type { SchemaContext } from './context.ts'
import { dropGuardsSql, readHidden, republishSql } from './hidden.ts'
import { recordStep, setUndo } from './journal.ts'
import type { NumberedStep, VersionEntry } from './journal.ts'
import { at, readBefore, runAs, settle } from './statements.ts'

// Runs and undoes the steps of a migration in one database while the application keeps writing. The agent, the process that
// manages that database, calls this during `meridian schema apply`. Progress is recorded in `meridian.schema_step`, so that
// after a crash no step is lost or runs twice.
//
// `withShortLockWait` is a transaction with a short lock timeout, and `retryOnLockTimeout` retries it.
// `settle` checks that the DDL is safe for replication, and hides new columns and tables until the gate, the commit that
// makes the version active in all regions.

/** Runs a step that needs no pause of writes, and records it. */
export async function applyStep(context: SchemaContext, step: NumberedStep): Promise<void> {
  const { db, log } = context
  const fields = { step: `schema ${step.stage}`, version: step.version, source: step.source }
  context.note(`runs ${step.source}`)
  log.debug(fields, 'step begun')
  await at(step.source, async () => {
    if (!step.transactional) return applyAlone(context, step)
    const before = await readBefore(context, [step])
    await retryOnLockTimeout(context, step.tables, () =>
      withShortLockWait(db, step.tables, async () => {
        await recordStep(db, step, true)
        // IF NOT EXISTS has found an existing object. Clear the step's undo, so that a rollback does not drop that object.
        if (await runAs(db, before.role, step.sql)) await setUndo(db, step.version, step.number, [])
        await settle(db, before, step.stage)
      }),
    )
  })
  log.info(fields, 'step done')
}

/** Whether an index is valid. Undefined if it does not exist. */
const isValid = (db: Database, index: NonNullable<SqlStep['index']>): Promise<boolean | undefined> =>
  value(db, 'select indisvalid from pg_index where indexrelid = to_regclass($1)', [quoteTable(index)])

/**
 * Applies a `CONCURRENTLY` step, which cannot share a transaction with its record. So the step is recorded before it begins,
 * and after a crash the state of the index shows how far it came.
 */
async function applyAlone(context: SchemaContext, step: NumberedStep): Promise<void> {
  const { db } = context
  const key = [step.version, step.number]
  const isBegun = await value(db, 'select true from meridian.schema_step where version = $1 and step = $2', key)
  const created = step.index?.action === 'create' ? step.index : undefined
  if (created !== undefined && isBegun !== true && (await isValid(db, created)) === true) {
    // The index existed before. Run the statement anyway, so that it fails unless it has IF NOT EXISTS.
    await runAlone(context, step)
    return durably(db, () => recordStep(db, { ...step, undo: [] }, true))
  }
  if (isBegun !== true) await durably(db, () => recordStep(db, step, false))
  await runAlone(context, step, isBegun === true)
  await durably(db, () => db.query('update meridian.schema_step set done = true where version = $1 and step = $2', key))
}

/**
 * Runs a step outside a transaction. Reads and writes do not queue behind `CONCURRENTLY`, so its lock timeout is long.
 *
 * @param mayBeDone an interrupted attempt may already have completed the step
 */
async function runAlone({ db, limits, blocker }: SchemaContext, step: SqlStep, mayBeDone = false): Promise<void> {
  const { index } = step
  const dropInvalid = async (): Promise<void> => {
    if (index?.action === 'create' && (await isValid(db, index)) === false)
      await db.query(`drop index concurrently ${quoteTable(index)}`)
  }
  await db.query(`set lock_timeout = ${Math.ceil(limits.lockWaitMs)}`)
  try {
    await dropInvalid()
    // Nothing is left to do if the index to create is valid (true), or the index to drop is gone (undefined).
    if (index !== undefined && mayBeDone && (await isValid(db, index)) === (index.action === 'create' || undefined))
      return
    await runAs(db, await tableOwner(db), step.sql)
  } catch (error) {
    if (isLockFailure(error))
      throw stillLocked(`${blocker() ?? 'another process'} keeps a transaction open`, limits.lockWaitMs)
    // An invalid index slows writes, and rejects some if it is unique. If this drop fails, the next attempt repeats it.
    await dropInvalid().catch(() => {})
    throw error
  } finally {
    await db.query('reset lock_timeout').catch(() => {})
  }
}

/** Undoes the steps of a version that is not active yet, last first. It can resume after a partial apply or a partial undo. */
export async function revertVersion(context: SchemaContext, entry: VersionEntry): Promise<void> {
  const { db } = context
  const { version, steps } = entry
  await durably(db, async () => {
    await db.query('update meridian.schema set expanded = least(expanded, $1)', [version - 1])
    await db.query('update meridian.schema_version set reverting = true where version = $1', [version])
  })
  await context.changed()
  for (const { step, source, undo } of steps.toReversed()) {
    context.note(`takes back ${source}`)
    for (const [done, each] of undo.entries())
      await at(`taking back ${source}`, () =>
        undoStep(context, each, () => setUndo(db, version, step, undo.slice(done + 1))),
      )
    context.log.info({ step: 'schema revert', version, source }, 'step done')
  }
  await durably(db, () => db.query('delete from meridian.schema_version where version = $1', [version]))
}

async function undoStep(context: SchemaContext, step: SqlStep, record: () => Promise<void>): Promise<void> {
  const { db } = context
  if (!step.transactional) {
    await runAlone(context, step, true)
    return durably(db, record)
  }
  const before = await readBefore(context, [step])
  const names = new Set(step.tables.map(quoteTable))
  const withHiddenColumns = (await readHidden(db)).filter((table) => !table.isNew && names.has(quoteTable(table)))
  await retryOnLockTimeout(context, step.tables, () =>
    withShortLockWait(db, step.tables, async () => {
      await record()
      // The triggers that refuse writes to hidden columns depend on those columns, and would make DROP COLUMN fail.
      await db.query(withHiddenColumns.flatMap(dropGuardsSql).join(';'))
      await runAs(db, before.role, step.sql)
      await settle(db, before, 'revert')
      await db.query(withHiddenColumns.map(({ oid }) => republishSql(oid)).join(';'))
    }),
  )
}
