import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { WITH_PARTITIONS } from '../catalog.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { warning } from './finding.ts'
import type { Finding } from './finding.ts'

/** A table below this size is scanned so quickly that it needs no index. */
const BYTES_MIN = 8 * 2 ** 20

const UNINDEXED = `
select nspname as schema, relname as name, pg_relation_size(c.oid)::float8 as bytes
from pg_class c join pg_namespace n on n.oid = relnamespace join pg_attribute on attrelid = c.oid and attname = $3
where c.oid = any(array${WITH_PARTITIONS}) and relkind = 'r' and not exists (select from pg_index
  where indrelid = c.oid and indkey[0] = attnum and indisvalid and indpred is null and indcollation[0] in (attcollation, '"C"'::regcollation))
order by 1, 2`

/**
 * Warns, for `meridian postgres check`, of a large table or its partitions without an index that begins with the tenant
 * column. Moving a tenant to another region would scan all their rows.
 */
export async function indexFindings(db: Database, table: ReplicatedTable): Promise<Finding[]> {
  const column = table.tenant?.name
  if (column === undefined) return []
  const parts = await rows<QualifiedName & { bytes: number }>(db, UNINDEXED, [table.schema, table.name, column])
  if (parts.reduce((sum, { bytes }) => sum + bytes, 0) < BYTES_MIN) return []
  const message = `has no index that begins with ${column}. Each move and each list of tenants reads the rows of other tenants.`
  const fix = parts.map((part) => `create index concurrently on ${quoteTable(part)} (${quoteName(column)})`)
  return [warning('tenant-index', formatTable(table), message, ...fix)]
}
