import { quoteName, quoteText } from '../../../db/quoting.ts'
import { all, as, strings } from '../../apply/statement.ts'
import type { Parsed } from './classify.ts'

const HEAD = /^\s*delete\s+from\b/i

/** `DELETE FROM t WHERE c IN (constants)`, by which ORMs delete the rows that they have read. It can be cut into parts. */
export interface ListedDelete {
  /** Gives the tenant column of its table, as JSON. */
  readonly tenantColumnSql: string
  /** Gives those of its values that rows with this condition have, as JSON. */
  valuesSql(condition: string): string
  /** The statement with only these values. */
  limitedTo(values: readonly string[]): string
}

/** Undefined for any other statement. */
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
