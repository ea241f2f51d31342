import { counted } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { viaColumns } from '../../db/tables-file.ts'
import type { ShardedTable } from '../../db/tables-file.ts'
import type { Sharded } from '../catalog.ts'
import { parentNames } from '../children/find-children.ts'
import { hasReadableTenant, tenantOf } from '../children/tenant-of.ts'
import { inGeneral, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

/**
 * Reports, for `meridian postgres check`, what `install` will do to a child table, and what would stop it. A child table
 * gets its tenant from a parent row, through the foreign key `via`. Until `install` has filled its tenant column, it is
 * pending.
 *
 * @param listed the table's entry in the user's tables file
 */
export async function childFindings(
  db: Database,
  table: Sharded,
  listed: ShardedTable | undefined,
): Promise<Finding[]> {
  const [{ tenant, via }, subject] = [table, formatTable(table)]
  const lost = viaColumns(listed ?? {}).filter((name) => !via?.parents.some(({ column }) => column === name))
  if (lost.length > 0) {
    const advice = via
      ? 'Take it out of "via".'
      : 'Name its foreign key with "via". Without one, inserts must name their tenant.'
    return [warning('child', subject, `has no parent by ${lost.join(' or ')} any more. ${advice}`)]
  }
  if (via?.isPending !== true) return []
  const parent = parentNames(via)
  const filling = (from: string): string =>
    via.present === undefined
      ? `install adds the column ${tenant.name}, fills it from ${from}, and keeps it filled. SELECT * then has one more column, and COPY needs a column list.`
      : `install fills ${tenant.name} from ${from} where it is NULL, and keeps it filled.`
  const found = [inGeneral(warning('child', subject, filling(parent)), filling('the parent'), `from ${parent}`)]
  if (tenant.notNull && via.present?.notNull !== true && hasReadableTenant(table)) {
    const count = Number(
      await value(db, `select count(*) from ${quoteTable(table)} c where ${tenantOf(table, 'c')} is null`),
    )
    if (count > 0)
      found.push(
        refused(
          'child',
          subject,
          `has ${counted(count, 'row')} without a parent in ${parent}. Correct or delete them.`,
        ),
      )
  }
  return found
}
