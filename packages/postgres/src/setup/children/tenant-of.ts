import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { ReplicatedTable, Via } from '../catalog.ts'

// Builds SQL for the tenant of a row. A child table gets its tenant column from a parent row, through the foreign key
// `via`. While `install` has yet to fill that column (`isPending`), `check` must follow the foreign keys instead.

/** SQL for the tenant of the row with the alias `row`, or `null` for a table without tenants. */
export function tenantOf({ tenant, via }: ReplicatedTable, row: string): string {
  const own = tenant === undefined ? 'null' : `${row}.${quoteName(tenant.name)}`
  if (via?.isPending !== true) return own
  const inherited = ofParent(via, row, tenantOf(via.parent, `${row}_`))
  return via.present === undefined ? inherited : `coalesce(${own}, ${inherited})`
}

/** SQL for a value of a row's parent, whose alias is that of the row with an underscore. */
export const ofParent = ({ key, joins }: Via, row: string, expression: string): string =>
  `(select ${expression} from ${quoteTable(key.target)} ${row}_ where ${joins(row, `${row}_`)})`

/** Whether the connected role can read all tables that {@link tenantOf} needs. */
export const hasReadableTenant = ({ isReadable, via }: ReplicatedTable): boolean =>
  isReadable && (via?.isPending !== true || hasReadableTenant(via.parent))
