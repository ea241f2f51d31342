import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { findInstallation } from '../../stored/installation.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { readRowConstraints } from '../row-constraints.ts'
import { findDuplicates } from './duplicates.ts'
import { asWarning, refused } from './finding.ts'
import type { Finding } from './finding.ts'
import { formatRow, namingColumns, textsSql } from './unique-rules.ts'

// The part of `meridian postgres check` that finds rows of a replicated table that violate one of its constraints.

/**
 * Refuses stored rows that violate a deferrable or NOT VALID constraint. In an upgrade of Meridian these are only warnings,
 * because the rows cannot be corrected until the database serves again.
 */
export async function rowFindings(db: Database, table: ReplicatedTable): Promise<Finding[]> {
  const [subject, tenant] = [formatTable(table), (table.via ? table.via.present : table.tenant)?.name ?? NO_TENANT]
  const found = (await findDuplicates(db, table, tenant, 1)).map(({ constraint, keys }) =>
    refused(
      'duplicate',
      subject,
      `the rows ${keys.join(' and ')} break ${constraint}. Change or delete one, at its owner. verify lists more.`,
    ),
  )
  const columns = namingColumns(table, tenant)
  for (const { name, isValidated, violation } of await readRowConstraints(db, table)) {
    if (isValidated) continue
    const key = await value<string[]>(
      db,
      `select ${textsSql(columns)} from ${quoteTable(table)} where ${violation} limit 1`,
    )
    if (key === undefined) continue
    const message = `the row ${formatRow(columns, key)} breaks ${name}, which is NOT VALID. A first copy would stop there. Correct such rows, or drop the constraint.`
    found.push(refused('not-valid', subject, message))
  }
  const isUpgrade = found.length > 0 && (await findInstallation(db))?.isOutdated === true
  return isUpgrade ? found.map(asWarning) : found
}
