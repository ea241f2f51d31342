import type { RawStmt } from 'libpg-query'
import { namesOf } from './scope.ts'
import type { Use } from './scope.ts'

/**
 * If a text is one COPY FROM STDIN without WHERE, and its data gives the tenant of each row, returns the name of the tenant
 * column. The proxy can then add a WHERE clause that checks each row before it is stored.
 *
 * @param uses the mentions of tenant tables in the text and in its triggers
 */
export function copyTenantOf(statements: readonly RawStmt[], uses: readonly Use[]): string | undefined {
  const [node, table] = [statements[0]?.stmt, uses[0]?.table]
  if (statements.length > 1 || uses.length > 1 || !node || !('CopyStmt' in node) || !table) return undefined
  const { is_from: isFrom, filename, whereClause, attlist, relation } = node.CopyStmt
  if (isFrom !== true || filename !== undefined || whereClause !== undefined) return undefined
  if (relation?.relname !== table.stored.name || table.stored.followsParent) return undefined
  return attlist === undefined || namesOf(attlist).includes(table.tenant) ? table.tenant : undefined
}
