import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { claimedIndexesOf } from '../../stored/claims/settings.ts'
import { findInstallation } from '../../stored/installation.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { readRowConstraints } from '../row-constraints.ts'
import { findDuplicates } from './duplicates.ts'
import { asWarning, inGeneral, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { formatRow, namingColumns, readUniqueRules, textsSql } from './unique-rules.ts'

// The part of `meridian postgres check` about the constraints of a replicated table. Each region writes its own tenants,
// and replicates them to other regions, their standbys. So with `UNIQUE (email)`, two regions can each accept the same
// address, and then cannot apply each other's row.

/** Warns of the unique indexes and exclusion constraints that writes in two regions can violate together. */
export async function uniqueFindings(db: Database, table: ReplicatedTable): Promise<Finding[]> {
  const { tenant } = table
  // A table without a tenant column is global, and only one region writes it.
  if (tenant === undefined) return []
  const rules = (await readUniqueRules(db, table)).filter((rule) => {
    const equal = table.columns.filter(({ name }) => rule.equalColumns.includes(name))
    // Sequences get another offset in each region. A uuid counts only as a generated primary key: any other may come from a
    // client, or from another system.
    const isDistinct = equal.some(
      (column) => column === tenant || column.sequence !== null || (rule.isPrimary && column.generatesUuid),
    )
    // A child table gets its tenant through the foreign key `via`, so rows with the same parent have the same tenant.
    const isOfOneParent = table.via?.key.columns.every((name) => rule.equalColumns.includes(name)) === true
    return !isDistinct && !isOfOneParent && !rule.isInherited
  })
  const claimed = rules.length === 0 ? [] : await claimedIndexesOf(db, quoteTable(table))
  return rules.flatMap((rule) => {
    if (claimed.includes(rule.name)) return []
    const unless = rule.isExclusion ? '' : ', unless `meridian postgres claims` protects it'
    const lack = rule.isExclusion ? `${tenant.name} WITH =` : tenant.name
    const what = rule.isExclusion ? 'rows that conflict' : 'the same value'
    const effect = rule.isDeferrable
      ? 'both rows reach every database, because it is deferrable. Only check and verify show that'
      : 'standbys stop following these tenants'
    const message = `lacks ${lack}, so it holds only within a region${unless}. If two regions write ${what}, ${effect}.`
    const found = warning('unique-across-tenants', formatTable(rule.table), `${rule.name} ${message}`)
    return inGeneral(found, `has a constraint or an index that ${message}`, rule.name)
  })
}

/**
 * Refuses stored rows that violate a deferrable or NOT VALID constraint. In an upgrade of Meridian these are only warnings,
 * because the database's agent (its managing process) does not serve until the upgrade is done.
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
