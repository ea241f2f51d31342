import type { NodeId } from '@meridian/topology'
import { rangesCondition } from '../../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import { copiedTables } from '../../db/tables-file.ts'
import { readRelations } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { namingColumns } from '../../setup/check/unique-rules.ts'
import { durably } from '../../stored/durably.ts'
import { readInstallation } from '../../stored/installation.ts'
import { steadyPublication } from '../../stored/names.ts'
import type { Copy, DatabaseState, RefusedCopy } from '../../stored/state.ts'
import { storeCopies } from '../steps/copies.ts'
import { pendingRows } from './pending.ts'
import type { Pending } from './pending.ts'
import { explain, refusalOf } from './remedy.ts'
import { badRowsOf, errorOf, inTrial, valueOf } from './trial.ts'
import type { BadRow, Sides } from './trial.ts'

// Decides whether tenants that are set aside can be replicated again. A standby sets a tenant aside when it cannot
// apply one of its rows: it keeps the old rows, skips further changes, and stores a `refusal` in its record of them
// (the copy). The agent periodically tries the owner's current rows in a trial, a transaction that it rolls back.

interface Context extends Sides {
  readonly self: NodeId
  readonly local: DatabaseState
  /** The last row that failed, by tenant. Trials update this map. */
  readonly badRows: Map<string, BadRow>
}

/**
 * Clears the refusal of each tenant whose initial copy would now succeed, so that the planner starts that copy. It
 * deletes old rows that a failover could still use, so it must not begin on a guess.
 *
 * @returns the readmitted tenants
 */
export async function readmit(context: Context, copies: readonly RefusedCopy[]): Promise<string[]> {
  const { db, local, badRows } = context
  const tables = (await readRelations(db, copiedTables(await readInstallation(db)))).filter(({ root }) => root === null)
  const changed: Copy[] = []
  const keepSetAside = async (copy: RefusedCopy, bad: BadRow): Promise<void> => {
    badRows.set(bad.tenant, bad)
    const refusal = refusalOf(bad, await explain(context, local, bad))
    if (refusal.text !== copy.refusal.text) changed.push({ ...copy, refusal })
  }
  // First retry only the row that failed last, which is cheap. The remaining candidates then get a trial of all their rows.
  const candidates = new Set(copies)
  for (const copy of copies) {
    const known = badRows.get(copy.refusal.tenant)
    const bad = known && (await tryRow(context, tables, known))
    if (bad === undefined) continue
    // The conflicting row belongs to a tenant that is also tried here, whose new copy may replace it.
    const { rival } = await explain(context, local, bad)
    if (copies.some(({ refusal }) => refusal.tenant === rival)) continue
    candidates.delete(copy)
    await keepSetAside(copy, bad)
  }
  // The old rows of a tenant that fails stay, and may be in the way of the others. So repeat until no further tenant fails.
  for (let size = Infinity; candidates.size > 0 && candidates.size < size;) {
    size = candidates.size
    for (const [copy, bad] of await tryCopies(context, tables, [...candidates])) {
      candidates.delete(copy)
      if (bad !== undefined) await keepSetAside(copy, bad)
    }
  }
  for (const copy of candidates) changed.push({ ...copy, refusal: undefined })
  if (changed.length > 0) await durably(db, () => storeCopies(db, local, changed))
  return [...candidates].map(({ refusal }) => refusal.tenant)
}

/** Tries a bad row as the owner has it now. While it fails, the rest of its tenant need not be read. */
async function tryRow(
  { db, owner, self }: Context,
  tables: readonly Relation[],
  { change }: BadRow,
): Promise<BadRow | undefined> {
  const { table, kind } = change
  if (!table.indexes.some(({ primary, identity }) => primary || identity)) return undefined
  // `fencedBy` is the table's tenant column.
  const key = new Map(namingColumns(table, table.fencedBy ?? '').map((name) => [name, valueOf(change, name) ?? null]))
  // Types that are not built in are compared as text, because their operators are not on the search path.
  const cast = (column: string): string => (table.columns.find(({ name }) => name === column)?.base ? '' : '::text')
  const condition = [...key]
    .map(([name, text]) => `${quoteName(name)}${cast(name)} ${text === null ? 'is null' : `= ${quoteText(text)}`}`)
    .join(' and ')
  const present: Pending[] = []
  for await (const batch of pendingRows(owner, steadyPublication(self), table, condition)) present.push(...batch)
  const changes: Pending[] = [
    // A trigger may refuse only updates.
    ...(kind === 'update' ? present.map((each) => ({ ...each, kind, key })) : []),
    { kind: 'delete', table, key, row: new Map() },
    ...present,
  ]
  // With no subscription named (`undefined`), the trial skips no tenant's rows.
  return (await inTrial(db, undefined, () => badRowsOf(db, tables, [changes])))[0]
}

/**
 * Deletes the tenants' rows and inserts the owner's, in a trial.
 *
 * @returns the copies that fail, each with its bad row, or without one if its old rows cannot be deleted
 */
function tryCopies(
  { db, owner, self, local }: Context,
  tables: readonly Relation[],
  copies: readonly RefusedCopy[],
): Promise<[RefusedCopy, BadRow?][]> {
  return inTrial(db, undefined, async (): Promise<[RefusedCopy, BadRow?][]> => {
    for (const table of tables) {
      const rowsOf = (some: readonly Copy[]): string => rangesCondition(local.keyType, table.fencedBy ?? '', some)
      for (const copy of copies)
        if (await errorOf(db, [{ text: `delete from ${quoteTable(table)} where ${rowsOf([copy])}` }])) return [[copy]]
      const found = await badRowsOf(db, [table], pendingRows(owner, steadyPublication(self), table, rowsOf(copies)))
      if (found.length > 0)
        return found.flatMap((bad) =>
          copies
            .filter(({ refusal }) => refusal.tenant === bad.tenant)
            .map((copy): [RefusedCopy, BadRow] => [copy, bad]),
        )
    }
    return []
  })
}
