import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteTable } from '../../../db/quoting.ts'
import { durably } from '../../../stored/durably.ts'
import { briefly, isLockFailure, stillLocked } from '../../../stored/table-locks.ts'
import type { SqlStep } from '../planned-version.ts'
import { patiently } from './context.ts'
import type { SchemaContext } from './context.ts'
import { dropGuardsSql, readHidden, republishSql } from './hidden.ts'
import { recordStep, setUndo } from './journal.ts'
import type { NumberedStep, VersionEntry } from './journal.ts'
import { at, readBefore, runAs, settle, tableOwner } from './statements.ts'

/** Runs a step that needs no freeze, and records it. */
export async function applyStep(context: SchemaContext, step: NumberedStep): Promise<void> {
  const { db, log } = context
  const fields = { step: `schema ${step.stage}`, version: step.version, source: step.source }
  context.note(`runs ${step.source}`)
  log.debug(fields, 'step begun')
  await at(step.source, async () => {
    if (!step.transactional) return applyAlone(context, step)
    const before = await readBefore(context, [step])
    await patiently(context, step.tables, () =>
      briefly(db, step.tables, async () => {
        await recordStep(db, step, true)
        // What was there before must outlast a rollback.
        if (await runAs(db, before.role, step.sql)) await setUndo(db, step.version, step.number, [])
        await settle(db, before, step.stage)
      }),
    )
  })
  log.info(fields, 'step done')
}

/** Undefined if there is no such index. */
const isValid = (db: Database, index: NonNullable<SqlStep['index']>): Promise<boolean | undefined> =>
  value(db, 'select indisvalid from pg_index where indexrelid = to_regclass($1)', [quoteTable(index)])

/** No transaction can record such a step. So it is recorded before it begins, and the index tells how far it came. */
async function applyAlone(context: SchemaContext, step: NumberedStep): Promise<void> {
  const { db } = context
  const key = [step.version, step.number]
  const isBegun = await value(db, 'select true from meridian.schema_step where version = $1 and step = $2', key)
  const created = step.index?.action === 'create' ? step.index : undefined
  if (created !== undefined && isBegun !== true && (await isValid(db, created)) === true) {
    // It fails without IF NOT EXISTS.
    await runAlone(context, step)
    return durably(db, () => recordStep(db, { ...step, undo: [] }, true))
  }
  if (isBegun !== true) await durably(db, () => recordStep(db, step, false))
  await runAlone(context, step, isBegun === true)
  await durably(db, () => db.query('update meridian.schema_step set done = true where version = $1 and step = $2', key))
}

/** Reads and writes do not queue behind `CONCURRENTLY`, so it may wait long. @param mayBeDone it was interrupted */
async function runAlone({ db, limits, blocker }: SchemaContext, step: SqlStep, mayBeDone = false): Promise<void> {
  const { index } = step
  const dropInvalid = async (): Promise<void> => {
    if (index?.action === 'create' && (await isValid(db, index)) === false)
      await db.query(`drop index concurrently ${quoteTable(index)}`)
  }
  await db.query(`set lock_timeout = ${Math.ceil(limits.lockWaitMs)}`)
  try {
    await dropInvalid()
    if (index !== undefined && mayBeDone && (await isValid(db, index)) === (index.action === 'create' || undefined))
      return
    await runAs(db, await tableOwner(db), step.sql)
  } catch (error) {
    if (isLockFailure(error))
      throw stillLocked(`${blocker() ?? 'another process'} keeps a transaction open`, limits.lockWaitMs)
    // An invalid index slows writes, and a unique one refuses some. If this fails, the next run drops it.
    await dropInvalid().catch(() => {})
    throw error
  } finally {
    await db.query('reset lock_timeout').catch(() => {})
  }
}

/** Takes back all that a version has done before its gate, from wherever it or an earlier call has stopped. */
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
  const widened = (await readHidden(db)).filter((table) => !table.isNew && names.has(quoteTable(table)))
  await patiently(context, step.tables, () =>
    briefly(db, step.tables, async () => {
      await record()
      await db.query(widened.flatMap(dropGuardsSql).join(';'))
      await runAs(db, before.role, step.sql)
      await settle(db, before, 'revert')
      await db.query(widened.map(({ oid }) => republishSql(oid)).join(';'))
    }),
  )
}
