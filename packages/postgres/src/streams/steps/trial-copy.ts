import { codeOf, MeridianError, spanOfTenant } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import type { Client } from 'pg'
import type { Database } from '../../db/connection.ts'
import { within } from '../../db/key-sets.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { NO_SCAN, ownRowsOf } from '../../db/own-rows.ts'
import { quoteTable } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import { isSame, readRelations } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { readRowConstraints } from '../../setup/row-constraints.ts'
import { durably } from '../../stored/durably.ts'
import { readInstallation } from '../../stored/installation.ts'
import { ALL_ROWS } from '../../stored/names.ts'
import type { Copy } from '../../stored/state.ts'
import { pendingRows, rowOf } from '../stall/pending.ts'
import type { Pending } from '../stall/pending.ts'
import { CONFLICTS, explain, placeOf, refusalOf } from '../stall/remedy.ts'
import { beyondLimit, OF_THE_TABLE } from '../stall/set-aside.ts'
import { badRowsOf, inTrial } from '../stall/trial.ts'
import type { BadRow, Sides } from '../stall/trial.ts'
import type { StepContext } from './context.ts'
import { storeCopies } from './copies.ts'
import { readRows } from './small-copy.ts'
import type { SmallTable, TableFilter } from './small-copy.ts'

// Prevents a standby from deleting outdated rows that it cannot copy again. For example, an old row violates a CHECK
// that was added as NOT VALID. After a takeover (region failover), every standby would delete that tenant, and its new
// copy would fail at this row. So the agent first runs a trial: it inserts the source's rows in a transaction that it
// rolls back. A tenant whose row fails is set aside: it keeps its old rows, and is not replicated until the cause is
// repaired.

type Filtered = Relation & TableFilter

const QUERY_CANCELED = '57014'
/** A takeover of these keys waits for the step, so the step must not wait for an application. */
const LOCK_LIMIT = `set local lock_timeout = '1s'`

/**
 * Finds out whether this database accepts the source's rows of these keys. A tenant with a bad row is set aside with its old rows.
 *
 * @param needsAll no tenant may be set aside, because this database is to own them all
 * @returns false if tenants were set aside. The next plan then replaces the others
 * @throws MeridianError UNAVAILABLE if a row is refused and its tenant cannot be set aside
 */
export async function tryCopy(
  context: StepContext,
  source: Database,
  keys: readonly KeyRange[],
  needsAll = false,
): Promise<boolean> {
  const { db, local, log, calledOff } = context
  if (keys.length === 0) return true
  const sides = { db, owner: source }
  const disconnect = (): void => void (source as Client).end()
  calledOff?.addEventListener('abort', disconnect)
  const found = await findRefusedRows(context, sides, keys).finally(() =>
    calledOff?.removeEventListener('abort', disconnect),
  )
  calledOff?.throwIfAborted()
  if (found.length === 0) return true

  // Setting tenants aside is no remedy if a column or privilege is missing, or if a table refuses rows of too many tenants.
  const blocking =
    found.find(({ error }) => needsAll || OF_THE_TABLE.test(error.code ?? '')) ?? beyondLimit(local, found)
  if (blocking !== undefined) {
    const { cause, remedy } = await explain(sides, local, blocking)
    throw new MeridianError(
      'UNAVAILABLE',
      `the old rows stay, because a new copy would fail at ${placeOf(blocking)}: ${cause}. ${remedy}`,
    )
  }
  const refused: Copy[] = []
  for (const bad of found) {
    const refusal = refusalOf(bad, await explain(sides, local, bad))
    refused.push(...within(local.copies, spanOfTenant(local.keyType, bad.tenant)).map((copy) => ({ ...copy, refusal })))
  }
  await durably(db, () => storeCopies(db, local, refused))
  log.warn({ tenants: found.map(({ tenant }) => tenant) }, 'tenants are set aside')
  return false
}

async function findRefusedRows(context: StepContext, sides: Sides, keys: readonly KeyRange[]): Promise<BadRow[]> {
  const { db, owner } = sides
  const rowsOf = ownRowsOf(context.local.keyType, keys)
  const tables = (await readRelations(db, copiedTables(await readInstallation(db))))
    .filter(({ root }) => root === null)
    .map((table): Filtered => ({ ...table, condition: rowsOf(table.fencedBy ?? NO_TENANT) }))
  await owner.query('begin isolation level repeatable read, read only')
  // `small` has all rows, or is undefined if they are too many or take too long to read.
  const small = await readRows(context, owner, ALL_ROWS, tables).catch((error: unknown) => {
    if (codeOf(error) !== QUERY_CANCELED) throw error
    return undefined
  })
  if (small !== undefined) return tryAllRows(db, tables, small)
  await owner.query('rollback')
  return tryViolatingRows(sides, tables)
}

/** Replaces the rows of each table in a trial, which finds every cause of a failure. */
async function tryAllRows(db: Database, tables: readonly Filtered[], small: readonly SmallTable[]): Promise<BadRow[]> {
  for (const table of tables) {
    const { rows = [], columnNames = [] } = small.find((each) => isSame(each.table, table)) ?? {}
    if (rows.length === 0) continue
    const key = new Map<string, string>()
    const inserts = rows.map((values): Pending => ({ kind: 'insert', table, key, row: rowOf(columnNames, values) }))
    const found = await inTrial(db, undefined, async () => {
      await db.query(`${LOCK_LIMIT}; ${NO_SCAN}; delete from ${quoteTable(table)} where ${table.condition}`)
      return badRowsOf(db, [table], [inserts])
    })
    if (found.length > 0) return found
  }
  return []
}

/** A trial of a large copy would take longer than the copy. So the source sends only the rows that violate a constraint of this database. */
async function tryViolatingRows({ db, owner }: Sides, tables: readonly Filtered[]): Promise<BadRow[]> {
  for (const table of tables) {
    const violations = (await readRowConstraints(db, table)).map(({ violation }) => violation)
    if (violations.length === 0) continue
    const condition = `(${table.condition}) and (${violations.join(' or ')})`
    for await (const batch of pendingRows(owner, ALL_ROWS, table, condition)) {
      const found = await inTrial(db, undefined, async () => {
        await db.query(LOCK_LIMIT)
        return badRowsOf(db, [table], [batch])
      })
      // The old rows are still there, so a conflict proves nothing.
      const refused = found.filter(({ error }) => !CONFLICTS.has(error.code ?? ''))
      if (refused.length > 0) return refused
    }
  }
  return []
}
