// A system column differs between a logical replica and the database that owns the rows, so the proxy normally sends a
// statement that reads one to the owner. This file finds the exceptions, in which the value never reaches the client.
// The usual batch delete, `delete from logs where ctid in (select ctid from logs limit 100)`, is right in every
// database.

import type { Node } from 'libpg-query'
import { namesOf } from './scope.ts'

const isColumn = (node: Node | undefined, name: string): node is Node =>
  node !== undefined && 'ColumnRef' in node && namesOf(node.ColumnRef.fields).at(-1) === name

/** Returns the reference to `ctid` from which an operand takes all its values. */
function ctidOf(node: Node | undefined): Node | undefined {
  if (node === undefined || !('SubLink' in node)) return isColumn(node, 'ctid') ? node : undefined
  const { subselect } = node.SubLink
  const [only, more] = (subselect && 'SelectStmt' in subselect ? subselect.SelectStmt.targetList : undefined) ?? []
  return only && 'ResTarget' in only && !more && isColumn(only.ResTarget.val, 'ctid') ? only.ResTarget.val : undefined
}

/** Returns the references to system columns that this expression makes harmless: two `ctid` that it compares, or `tableoid::regclass`. */
export function harmlessReferences(node: Node): Node[] {
  if ('TypeCast' in node) {
    const { arg, typeName } = node.TypeCast
    return isColumn(arg, 'tableoid') && namesOf(typeName?.names).at(-1) === 'regclass' ? [arg] : []
  }
  const operands =
    'A_Expr' in node && node.A_Expr.kind !== 'AEXPR_NULLIF'
      ? [node.A_Expr.lexpr, node.A_Expr.rexpr]
      : 'SubLink' in node
        ? [node.SubLink.testexpr, node]
        : []
  const references = operands.map(ctidOf)
  return references.every((each) => each !== undefined) ? references : []
}
