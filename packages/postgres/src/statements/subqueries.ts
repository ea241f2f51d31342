// Decides whether a condition may cross the boundary of a subquery. `select from (select * from orders) o where
// tenant_id = 1` needs only the rows of tenant 1. With `limit 10` in the subquery, the rows of other tenants decide
// which ten it returns, so a database that lacks them would give a wrong answer.

import type { Node, SelectStmt } from 'libpg-query'
import { classOfFunction } from './allow-list.ts'
import type { Catalog } from './catalog.ts'
import { isConstant, isStar, targetsOf, withoutCasts } from './nodes.ts'
import { originOf } from './outputs.ts'
import { namesOf } from './scope.ts'
import type { Scope, Use } from './scope.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

const PLAIN_CLAUSES: readonly string[] = [
  'targetList',
  'fromClause',
  'whereClause',
  'groupClause',
  'sortClause',
  'distinctClause',
  'withClause',
  'limitOption',
  'op',
]

/** Whether a SELECT has only the plain clauses and these, and neither DISTINCT ON nor grouping sets. */
const hasOnly = (select: SelectStmt, ...clauses: (keyof SelectStmt)[]): boolean =>
  Object.keys(select).every((key) => PLAIN_CLAUSES.includes(key) || clauses.some((each) => each === key)) &&
  (select.distinctClause ?? []).every((node) => Object.keys(node).length === 0) &&
  (select.groupClause ?? []).every((node) => !('GroupingSet' in node))

/** Whether an expression has a window function, a row lock, or a call that may have side effects. */
function affectsMoreThanItsRow(tree: unknown, catalog: Catalog): boolean {
  if (typeof tree !== 'object' || tree === null) return false
  spend(SMALL_STEP)
  if ('over' in tree || 'lockingClause' in tree) return true
  const node = tree as Node
  if ('FuncCall' in node) {
    const name = namesOf(node.FuncCall.funcname).at(-1) ?? ''
    if (catalog.routines.get(name)?.some(({ isVolatile }) => isVolatile)) return true
    if (catalog.mutableFunctions.has(name) && classOfFunction(name) !== 'anywhere') return true
  }
  return Object.values(tree).some((child) => affectsMoreThanItsRow(child, catalog))
}

/**
 * Returns the uses inside a subquery that a condition on its columns filters. GROUP BY is no obstacle: a table's column
 * in the select list has one value in each group, so the condition rejects whole groups.
 */
export function filteredUses(select: SelectStmt, scope: Scope | undefined, catalog: Catalog): Use[] {
  const uses = scope?.items.flatMap((item) => item.uses) ?? []
  return uses.length > 0 && hasOnly(select, 'havingClause') && !affectsMoreThanItsRow(select, catalog) ? uses : []
}

/** Whether a subquery is empty unless a row passes its WHERE. One with an aggregate can return a row anyway. */
export function isEmptyWithoutMatch(select: SelectStmt, scope: Scope): boolean {
  const expressions = [
    ...targetsOf(select.targetList).map(({ val }) => val),
    ...(select.sortClause ?? []).map((node) => ('SortBy' in node ? node.SortBy.node : undefined)),
  ]
  spend(expressions.length * SMALL_STEP)
  // A name must be known as a column, because `orders.count` can mean `count(orders)`.
  const isPlain = (node: Node | undefined): boolean =>
    isConstant(node) ||
    (node !== undefined && 'ColumnRef' in node && isStar(node)) ||
    originOf(withoutCasts(node), scope) !== undefined
  return hasOnly(select, 'limitCount', 'limitOffset') && expressions.every(isPlain)
}
