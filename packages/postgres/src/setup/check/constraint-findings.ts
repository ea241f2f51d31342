import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { findInstallation } from '../../stored/installation.ts'
import { HAS_TENANT } from '../../stored/sql/child-sql.ts'
import type { Copied } from '../catalog.ts'
import { findDuplicates } from './duplicates.ts'
import { asWarning, inGeneral, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { formatRow, namingColumns, readUniqueRules, textsSql } from './unique-rules.ts'

/** Unique indexes and exclusion constraints that two regions can break together. */
export async function uniqueFindings(db: Database, table: Copied): Promise<Finding[]> {
  const { tenant } = table
  // One region writes a global table.
  if (tenant === undefined) return []
  return (await readUniqueRules(db, table)).flatMap((rule) => {
    const equal = table.columns.filter(({ name }) => rule.equalColumns.includes(name))
    // Any other uuid may come from a client, or from another system.
    const isDistinct = equal.some(
      (column) => column === tenant || column.sequence !== null || (rule.isPrimary && column.drawsUuid),
    )
    const isOfOneParent = table.via?.key.columns.every((name) => rule.equalColumns.includes(name)) === true
    if (isDistinct || isOfOneParent || rule.isInherited) return []
    const lack = rule.isExclusion ? `${tenant.name} WITH =` : tenant.name
    const what = rule.isExclusion ? 'rows that conflict' : 'the same value'
    const effect = rule.isDeferrable
      ? 'both rows reach every database, because it is deferrable. Only check and verify show that'
      : 'standbys stop following these tenants'
    const message = `lacks ${lack}, so it holds only within a region. If two regions write ${what}, ${effect}.`
    const found = warning('unique-across-tenants', formatTable(rule.table), `${rule.name} ${message}`)
    return inGeneral(found, `has a constraint or an index that ${message}`, rule.name)
  })
}

/** Rows that break a constraint of their table. They do not stop an upgrade, without which no agent serves. */
export async function rowFindings(db: Database, table: Copied): Promise<Finding[]> {
  const [subject, tenant] = [formatTable(table), (table.via ? table.via.present : table.tenant)?.name ?? NO_TENANT]
  const found = (await findDuplicates(db, table, tenant, 1)).map(({ constraint, keys }) =>
    refused(
      'duplicate',
      subject,
      `the rows ${keys.join(' and ')} break ${constraint}. Change or delete one, at its owner. verify lists more.`,
    ),
  )
  const columns = namingColumns(table, tenant)
  for (const { name, part, holds } of await rows<Record<'name' | 'part' | 'holds', string>>(db, NOT_VALID, [
    quoteTable(table),
  ])) {
    const key = await value<string[]>(db, `select ${textsSql(columns)} from ${part} where not (${holds}) limit 1`)
    if (key === undefined) continue
    const message = `the row ${formatRow(columns, key)} breaks ${name}, which is NOT VALID. A first copy would stop there. Correct such rows, or drop the constraint.`
    found.push(refused('not-valid', subject, message))
  }
  const isUpgrade = found.length > 0 && (await findInstallation(db))?.isFirstRelease === true
  return isUpgrade ? found.map(asWarning) : found
}

/** Constraints of the table, its partitions and its columns' domains that old rows may break. */
const NOT_VALID = `
select conname as name, conrelid::regclass::text as part, coalesce(pg_get_expr(conbin, conrelid),
         (select format('num_nulls(%I) = 0', attname) from pg_attribute where attrelid = conrelid and attnum = conkey[1])) as holds
from pg_constraint where not convalidated and contype in ('c', 'n') and coninhcount = 0 and conname <> '${HAS_TENANT}'
  and to_jsonb(pg_constraint) ->> 'conenforced' is distinct from 'false'
  and conrelid in (select $1::regclass union select relid from pg_partition_tree($1::regclass))
union all
select conname, attrelid::regclass::text, format('select %s from (select %I as value) given', pg_get_expr(conbin, 0), attname)
from pg_attribute join pg_constraint on contypid = atttypid
where attrelid = $1::regclass and not attisdropped and not convalidated and contype = 'c' order by 1`
