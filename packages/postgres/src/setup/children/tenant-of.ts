import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { Copied, Via } from '../catalog.ts'

/** SQL for a row's tenant column, also if `install` has yet to fill it. @param row an alias */
export function tenantOf({ tenant, via }: Copied, row: string): string {
  const own = tenant === undefined ? 'null' : `${row}.${quoteName(tenant.name)}`
  if (via?.isPending !== true) return own
  const inherited = ofParent(via, row, tenantOf(via.parent, `${row}_`))
  return via.present === undefined ? inherited : `coalesce(${own}, ${inherited})`
}

/** SQL for a value of a row's parent, whose alias is that of the row with an underscore. */
export const ofParent = ({ key, joins }: Via, row: string, expression: string): string =>
  `(select ${expression} from ${quoteTable(key.target)} ${row}_ where ${joins(row, `${row}_`)})`

/** Whether the agent can evaluate {@link tenantOf}. */
export const hasReadableTenant = ({ isReadable, via }: Copied): boolean =>
  isReadable && (via?.isPending !== true || hasReadableTenant(via.parent))
