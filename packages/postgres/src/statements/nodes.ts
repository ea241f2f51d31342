// Small readers of the parse tree, which the parts of the statement analyzer share.

import type { Node, ResTarget, SelectStmt } from 'libpg-query'

export const targetsOf = (list: readonly Node[] = []): ResTarget[] =>
  list.map((node) => ('ResTarget' in node ? node.ResTarget : {}))

export const selectOf = (node: Node | undefined): SelectStmt | undefined =>
  node !== undefined && 'SelectStmt' in node ? node.SelectStmt : undefined

export const itemsOf = (node: Node | undefined): Node[] =>
  node !== undefined && 'List' in node ? (node.List.items ?? []) : []

/** Returns an expression without the casts around it. */
export const withoutCasts = (node: Node | undefined): Node | undefined =>
  node !== undefined && 'TypeCast' in node ? withoutCasts(node.TypeCast.arg) : node

/** Whether an expression is `*`, `t.*` or `(row).*`, which stand for any number of values. */
export function isStar(node: Node | undefined): boolean {
  if (node === undefined) return false
  const path =
    'ColumnRef' in node ? node.ColumnRef.fields : 'A_Indirection' in node ? node.A_Indirection.indirection : []
  return path?.some((each) => 'A_Star' in each) === true
}

/** Whether an expression is a literal or a parameter, with any casts. */
export function isConstant(node: Node | undefined): boolean {
  const inner = withoutCasts(node)
  return inner !== undefined && ('A_Const' in inner || 'ParamRef' in inner)
}

export const isNull = (node: Node | undefined): boolean =>
  node !== undefined && 'A_Const' in node && node.A_Const.isnull === true
