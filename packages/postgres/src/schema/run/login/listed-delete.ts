import { quoteName, quoteText } from '../../../db/quoting.ts'
import { all, as, strings } from '../../definitions/statement.ts'
import type { Parsed } from './classify.ts'

const DELETE_FROM = /^\s*delete\s+from\b/i

/**
 * A `DELETE FROM t WHERE c IN (constants)`, by which ORMs delete the rows that they have read. `meridian schema run --rows`
 * sends such a statement to each region that owns some of the rows. The list may have values of tenants that must not reach
 * that region, so it is first narrowed to the rows that the region holds. "Listed" in the name refers to the IN list.
 */
export interface ListedDelete {
  /**
   * A query for the name of the table's tenant column, as JSON. It reads `meridian.listed_table`, Meridian's catalog of the
   * tables that it manages, which has nothing to do with the IN list.
   */
  readonly tenantColumnSql: string
  /**
   * Builds a query for the values of the IN list whose rows also meet `condition`, as a JSON array. The caller passes an SQL
   * condition on the tenant column that selects the tenants of one region, such as `tenant_id < 100`.
   */
  valuesSql(condition: string): string
  /** The statement with only these values in its IN list. Without any, it deletes nothing. */
  limitedTo(values: readonly string[]): string
}

/** Recognizes a {@link ListedDelete}. Returns undefined for any other statement. */
export function listedDelete({ sql, node }: Parsed): ListedDelete | undefined {
  const { relation, whereClause, ...otherClauses } = as(node, 'DeleteStmt') ?? {}
  const { kind, name, lexpr, rexpr } = as(whereClause, 'A_Expr') ?? {}
  const field = strings(as(lexpr, 'ColumnRef')?.fields).at(-1)
  const isInList = kind === 'AEXPR_IN' && strings(name).join() === '='
  const isConstant = (['ParamRef', 'ColumnRef', 'FuncCall'] as const).every((each) => all(rexpr, each).length === 0)
  // `limitedTo` rebuilds the statement, and would lose ONLY (`inh` is false), USING, RETURNING and WITH.
  if (
    !relation?.inh ||
    !field ||
    Object.keys(otherClauses).length > 0 ||
    !isInList ||
    !isConstant ||
    !DELETE_FROM.test(sql)
  )
    return undefined
  const table = [relation.schemaname, relation.relname].flatMap((part) => (part ? quoteName(part) : [])).join('.')
  const column = quoteName(field)
  return {
    tenantColumnSql: `select to_json((select tenant_column from meridian.listed_table where relation = ${quoteText(table)}::regclass))`,
    valuesSql: (condition) =>
      `select coalesce(json_agg(distinct ${column}::text), '[]') from ${sql.replace(DELETE_FROM, '')}\nand ${condition}`,
    limitedTo: (values) => `delete from ${table} where ${column} in (${values.map(quoteText).join() || 'null'})`,
  }
}
