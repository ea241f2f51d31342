import type { Node, RangeVar } from 'libpg-query'
import { formatTable } from '../../../db/quoting.ts'
import { isSame } from '../../../setup/catalog.ts'
import { Refusal } from '../../definitions/problem.ts'
import { isCopied } from '../../definitions/schema.ts'
import type { Schema, Table } from '../../definitions/schema.ts'
import { all, as } from '../../definitions/statement.ts'
import type { Context } from './assessment.ts'

/** The columns that a write sets in existing rows, or `rows` if it removes some. */
type WrittenColumns = readonly (string | undefined)[] | 'rows'

/**
 * Refuses a migration statement that deletes rows of a shared table, or changes their keys, if a replicated table references
 * it. A shared table is not replicated: `meridian schema apply` runs the statement in each region's database.
 *
 * Example: `DELETE FROM countries WHERE code = 'FR'` succeeds in a region without French customers, and violates a foreign
 * key in the next. Tables that the same migration creates (`running` is undefined) are exempt.
 *
 * @throws Refusal
 */
export function checkReferencedRows(
  { schema, statement, running }: Context,
  tableOf: (name: RangeVar | undefined) => Table,
): void {
  for (const [name, touched] of writesOf(statement.node)) {
    const table = tableOf(name)
    const key = running(table) && shardedKeyTo(schema, table, touched, new Set())
    if (key === undefined) continue
    throw new Refusal(
      'sharded-data',
      `Rows of ${formatTable(table)} are needed by ${key}, whose rows differ by region. Keep them and their keys. ` +
        'Or drop that foreign key first, and add it again in a later version.',
    )
  }
}

function writesOf(node: Node | undefined): (readonly [RangeVar | undefined, WrittenColumns])[] {
  const set = (targets: readonly Node[] = []): WrittenColumns => targets.map((each) => as(each, 'ResTarget')?.name)
  return [
    ...(as(node, 'TruncateStmt')?.relations ?? []).map((each) => [as(each, 'RangeVar'), 'rows'] as const),
    ...all(node, 'DeleteStmt').map(({ relation }) => [relation, 'rows'] as const),
    ...all(node, 'UpdateStmt').map(({ relation, targetList }) => [relation, set(targetList)] as const),
    ...all(node, 'InsertStmt').map((each) => [each.relation, set(each.onConflictClause?.targetList)] as const),
    ...all(node, 'MergeStmt').flatMap(({ relation, mergeWhenClauses = [] }) =>
      mergeWhenClauses.map((each) => {
        const { commandType, targetList } = as(each, 'MergeWhenClause') ?? {}
        if (commandType === 'CMD_DELETE') return [relation, 'rows'] as const
        return [relation, set(commandType === 'CMD_UPDATE' ? targetList : [])] as const
      }),
    ),
  ]
}

/** Names a foreign key of a replicated table that the write affects, directly or through cascades among shared tables. */
function shardedKeyTo(schema: Schema, target: Table, touched: WrittenColumns, seen: Set<string>): string | undefined {
  for (const table of schema.tables()) {
    for (const { name, references, definition } of table.constraints) {
      if (references === undefined || !isSame(schema.rootOf(references) ?? references, target)) continue
      if (touched !== 'rows' && !references.columns.some((column) => touched.includes(column))) continue
      const key = `${name} of ${formatTable(table)}`
      if (isCopied(table)) return key
      if (seen.has(key) || !/\b(cascade|set\s+(null|default))\b/i.test(definition)) continue
      const further = shardedKeyTo(schema, table, 'rows', seen.add(key))
      if (further !== undefined) return further
    }
  }
  return undefined
}
