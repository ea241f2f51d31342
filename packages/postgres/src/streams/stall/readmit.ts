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

interface Context extends Sides {
  readonly self: NodeId
  readonly local: DatabaseState
  /** The last that was found of each tenant. Trials change it. */
  readonly badRows: Map<string, BadRow>
}

/**
 * Clears the refusals of those copies whose first copy would now succeed, so that the plan makes it. It would delete rows
 * that can still take over, so it must not begin on a guess.
 *
 * @returns their tenants
 */
export async function readmit(context: Context, copies: readonly RefusedCopy[]): Promise<string[]> {
  const { db, local, badRows } = context
  const tables = (await readRelations(db, copiedTables(await readInstallation(db)))).filter(({ root }) => root === null)
  const changed: Copy[] = []
  const keep = async (copy: RefusedCopy, bad: BadRow): Promise<void> => {
    badRows.set(bad.tenant, bad)
    const refusal = refusalOf(bad, await explain(context, local, bad))
    if (refusal.text !== copy.refusal.text) changed.push({ ...copy, refusal })
  }
  const hopeful = new Set(copies)
  for (const copy of copies) {
    const known = badRows.get(copy.refusal.tenant)
    const bad = known && (await tryRow(context, tables, known))
    if (bad === undefined) continue
    // A new copy may replace the row that is in the way.
    const { rival } = await explain(context, local, bad)
    if (copies.some(({ refusal }) => refusal.tenant === rival)) continue
    hopeful.delete(copy)
    await keep(copy, bad)
  }
  // The old rows of a tenant that fails stay, and may be in the way of the others.
  for (let size = Infinity; hopeful.size > 0 && hopeful.size < size;) {
    size = hopeful.size
    for (const [copy, bad] of await tryCopies(context, tables, [...hopeful])) {
      hopeful.delete(copy)
      if (bad !== undefined) await keep(copy, bad)
    }
  }
  for (const copy of hopeful) changed.push({ ...copy, refusal: undefined })
  if (changed.length > 0) await durably(db, () => storeCopies(db, local, changed))
  return [...hopeful].map(({ refusal }) => refusal.tenant)
}

/** Tries a bad row as the owner has it now. While it fails, the rest of its tenant need not be read. */
async function tryRow(
  { db, owner, self }: Context,
  tables: readonly Relation[],
  { change }: BadRow,
): Promise<BadRow | undefined> {
  const { table, kind } = change
  if (!table.indexes.some(({ primary, identity }) => primary || identity)) return undefined
  const key = new Map(namingColumns(table, table.fencedBy ?? '').map((name) => [name, valueOf(change, name) ?? null]))
  // The operators of other types are not on the search path.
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
  return (await inTrial(db, undefined, () => badRowsOf(db, tables, [changes])))[0]
}

/** Does what a first copy does. @returns copies that fail; without a row, if their old rows cannot be deleted */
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
