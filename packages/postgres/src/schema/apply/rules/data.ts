import type { InsertStmt, RangeVar } from 'libpg-query'
import { formatTable } from '../../../db/quoting.ts'
import { Refusal } from '../../definitions/problem.ts'
import { isCopied, isSharded } from '../../definitions/schema.ts'
import type { Table } from '../../definitions/schema.ts'
import { all, as, nameOf, Statement } from '../../definitions/statement.ts'
import { isTime } from '../../definitions/type-names.ts'
import type { Context, StatementAssessment } from './assessment.ts'
import { checkReferencedRows } from './referenced-rows.ts'
import { sameValues } from './sequences.ts'
import { varyingIn } from './varying.ts'

/**
 * The rule of `meridian schema plan` for INSERT, UPDATE, DELETE, MERGE and TRUNCATE in a migration.
 *
 * Every region's database runs the statement by itself. That is right only for shared tables, such as a list of countries,
 * which are not replicated but filled alike everywhere. So the rule refuses a statement that reads or writes a replicated
 * ("copied": sharded or global) table, or that could give each region other values, as `now()` or a serial column would.
 *
 * The statement counts as undoable only if this migration creates its tables, because dropping them removes the rows.
 */
export function changeRows(context: Context): StatementAssessment {
  const { schema, statement, running } = context
  const { node } = statement
  const writes = (['InsertStmt', 'UpdateStmt', 'DeleteStmt', 'MergeStmt'] as const).flatMap((kind) => all(node, kind))
  const truncated = (as(node, 'TruncateStmt')?.relations ?? []).map((each) => as(each, 'RangeVar'))
  const own = new Set(all(node, 'CommonTableExpr').map(({ ctename }) => ctename))
  const tableOf = (name: RangeVar | undefined): Table => schema.rootOf(nameOf(name)) ?? schema.table(nameOf(name))
  const targets = [...writes.map(({ relation }) => relation), ...truncated].map(tableOf)
  const sharded = targets.find(isSharded)
  if (sharded !== undefined) {
    const message = `${formatTable(sharded)} is sharded: only the owner of a tenant may write its rows. Change them through the proxy, between two versions.`
    throw new Refusal('sharded-data', message)
  }
  const global = targets.find(isCopied)
  if (global !== undefined) {
    const message = `${formatTable(global)} is global: only the home may write its rows. Change them through the proxy, or use \`schema run\`.`
    throw new Refusal('sharded-data', message)
  }
  const read = all(node, 'RangeVar')
    .filter(({ schemaname, relname }) => schemaname !== undefined || !own.has(relname))
    .map(tableOf)
    .find(isCopied)
  if (read !== undefined)
    throw new Refusal('sharded-data', `Each region has other rows of ${formatTable(read)}. Write the values out.`)
  if (as(node, 'TruncateStmt')?.restart_seqs === true) throw sameValues('Leave out RESTART IDENTITY.')
  checkReferencedRows(context, tableOf)
  const hasTimes = targets.some(({ columns }) => columns.some(({ type }) => isTime(type)))
  const varying = varyingIn(node, hasTimes)
  if (varying !== undefined)
    throw new Refusal('varying-value', `${varying} may give another value in each region. Write the value out.`)
  for (const table of targets) {
    const inserts = all(node, 'InsertStmt').filter(({ relation }) => tableOf(relation) === table)
    const usesAnyDefault =
      all(node, 'SetToDefault').length > 0 ||
      all(node, 'MergeWhenClause').some(({ commandType }) => commandType === 'CMD_INSERT')
    const defaulted = usesAnyDefault ? table.columns : inserts.flatMap((insert) => leftOut(table, insert))
    const column = defaulted.find(
      (each) =>
        each.generated.endsWith('AS IDENTITY') ||
        (each.default !== '' && varyingIn(new Statement(`SELECT ${each.default}`).node, isTime(each.type))),
    )
    if (column !== undefined) {
      const message = `The default of ${formatTable(table)}.${column.name} may differ in each region. Give the column a value.`
      throw new Refusal('varying-value', message)
    }
  }
  return {
    ...(targets.every((table) => running(table) === undefined) ? { undo: [] } : {}),
    lock: truncated.length > 0 ? 'ACCESS EXCLUSIVE' : 'ROW EXCLUSIVE',
    tables: targets.map(({ schema: place, name }) => ({ schema: place, name })),
    names: targets.map(({ name }) => name),
  }
}

/** The columns for which an INSERT gives no value, and which therefore get their defaults. */
function leftOut({ columns }: Table, { cols, selectStmt }: InsertStmt): Table['columns'] {
  const named = cols?.map((each) => as(each, 'ResTarget')?.name)
  if (named !== undefined) return columns.filter(({ name }) => !named.includes(name))
  const select = as(selectStmt, 'SelectStmt')
  return columns.slice((as(select?.valuesLists?.[0], 'List')?.items ?? select?.targetList ?? []).length)
}
