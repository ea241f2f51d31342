import { quoteName, quoteText } from '../../../db/quoting.ts'
import { all, as, strings } from '../../apply/statement.ts'
import type { Parsed } from './classify.ts'

const HEAD = /^\s*delete\s+from\b/i

/**
 * A `DELETE FROM t WHERE c IN (constants)`, by which ORMs delete the rows that they have read. `meridian schema run --rows`
 * sends such a statement to each region that owns some of the rows. The list may have values of tenants that must not reach
 * that region, so it is first narrowed to the rows that the region holds.
 */
export interface ListedDelete {
  /** A query for the name of the table's tenant column, as JSON. */
  readonly tenantColumnSql: string
  /** Builds a query for the listed values whose rows also meet `condition`, as a JSON array. */
  valuesSql(condition: string): string
  /** The statement with only these values. */
  limitedTo(values: readonly string[]): string
}

/** Recognizes a {@link ListedDelete}. Returns undefined for any other statement. */
export function listedDelete({ sql, node }: Parsed): ListedDelete | undefined {
  const { relation, whereClause, ...rest } = as(node, 'DeleteStmt') ?? {}
  const { kind, name, lexpr, rexpr } = as(whereClause, 'A_Expr') ?? {}
  const field = strings(as(lexpr, 'ColumnRef')?.fields).at(-1)
  const isList = kind === 'AEXPR_IN' && strings(name).join() === '='
  const isConstant = (['ParamRef', 'ColumnRef', 'FuncCall'] as const).every((each) => all(rexpr, each).length === 0)
  if (!relation?.inh || !field || Object.keys(rest).length > 0 || !isList || !isConstant || !HEAD.test(sql))
    return undefined
  const table = [relation.schemaname, relation.relname].flatMap((part) => (part ? quoteName(part) : [])).join('.')
  const column = quoteName(field)
  return {
    tenantColumnSql: `select to_json((select tenant_column from meridian.listed_table where relation = ${quoteText(table)}::regclass))`,
    valuesSql: (condition) =>
      `select coalesce(json_agg(distinct ${column}::text), '[]') from ${sql.replace(HEAD, '')}\nand ${condition}`,
    limitedTo: (values) => `delete from ${table} where ${column} in (${values.map(quoteText).join() || 'null'})`,
  }
}
