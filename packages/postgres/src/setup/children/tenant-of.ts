import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { ParentKey, ReplicatedTable } from '../catalog.ts'

// Builds SQL for the tenant of a row. A child table gets its tenant column from a parent row, through a foreign key
// (`via`). While `install` has yet to fill that column (`isPending`), `check` must follow the foreign keys instead.

/** SQL for the tenant of the row with the alias `row`, or `null` for a table without tenants. */
export function tenantOf({ tenant, via }: ReplicatedTable, row: string): string {
  const own = tenant === undefined ? 'null' : `${row}.${quoteName(tenant.name)}`
  if (via?.isPending !== true) return own
  const inherited = ofParents(via.parents, row, ({ parent }, alias) => tenantOf(parent, alias))
  return via.present === undefined ? inherited : `coalesce(${own}, ${inherited})`
}

/** SQL for a value of the first of a row's parents in which it is not NULL. `expression` gets the alias of the parent row. */
export function ofParents<T extends ParentKey>(
  parents: readonly T[],
  row: string,
  expression: (parent: T, alias: string) => string,
): string {
  const alias = `${row}_`
  const lookups = parents.map(
    (each) =>
      `(select ${expression(each, alias)} from ${quoteTable(each.key.target)} ${alias} where ${each.joins(row, alias)})`,
  )
  return lookups.length === 1 ? lookups.join() : `coalesce(${lookups.join(', ')})`
}

/** Whether the connected role can read all tables that {@link tenantOf} needs. */
export const hasReadableTenant = ({ isReadable, via }: ReplicatedTable): boolean =>
  isReadable && (via?.isPending !== true || via.parents.every(({ parent }) => hasReadableTenant(parent)))
