import { rows, rowsOfAll, transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_SCAN } from '../../db/own-rows.ts'
import { announceWriteSql, withCopyOrigin } from '../../stored/own-writes.ts'
import { MAY_REMOVE_STATISTICS, partsSql, rebuildStatistics } from '../../stored/statistics.ts'
import { errorOf } from '../stall/trial.ts'

// A purge deletes the rows of tenants that have left this database. Their values must also leave `pg_statistic`,
// because the data may no longer be allowed in this region. ANALYZE does that, except for a table that is now empty.
//
// On PostgreSQL 16 and 17, only a superuser can remove the statistics of such a table. But the statistics of a single
// row have neither a histogram nor common values. So one transaction inserts a row, runs ANALYZE, and deletes it.

/** The rows of one table that a purge deletes. */
export interface PurgedRows {
  /** The quoted name of the table. */
  readonly table: string
  readonly condition: string
}

/** One purged row as text, by the quoted name of its table or partition. */
export type SampleRows = ReadonlyMap<string, string>

/** Reads the rows that {@link purgeStatistics} may need. Call it before they are deleted. */
export async function sampleRows(db: Database, { table, condition }: PurgedRows): Promise<SampleRows> {
  const samples = new Map<string, string>()
  const parts = `select unnest(${partsSql(table)})::regclass::text as name where not ${MAY_REMOVE_STATISTICS}`
  for (const { name } of await rows<{ name: string }>(db, parts)) {
    const select = `select row(t.*)::text as text from ${name} t where ${condition} limit 1`
    for (const { text } of await rowsOfAll<{ text: string }>(db, [NO_SCAN, select])) samples.set(name, text)
  }
  return samples
}

/**
 * Removes the values of purged rows from the planner's statistics.
 *
 * @returns the tables and partitions whose statistics only a superuser can remove
 */
export async function purgeStatistics(db: Database, purged: PurgedRows, samples: SampleRows): Promise<string[]> {
  const stale = await rebuildStatistics(db, purged.table)
  const repairable = [...samples].filter(([table]) => stale.includes(table))
  if (repairable.length === 0) return stale
  await withCopyOrigin(db, async () => {
    for (const [table, row] of repairable) await analyzeWithRow(db, { ...purged, table }, row)
  })
  return rebuildStatistics(db, purged.table)
}

/** The statistics of arrays and text search vectors list the elements even of a single row, so these columns are left empty. */
const INSERT_SQL = `
  select format('insert into %1$s (%2$s) overriding system value select %3$s from unnest(array[$1::%1$s])',
    attrelid::regclass, string_agg(quote_ident(attname), ','),
    string_agg(case when typcategory = 'A' then '''{}''' when 'tsvector'::regtype in (t.oid, typbasetype) then '''''' else quote_ident(attname) end, ','))
  from pg_attribute join pg_type t on t.oid = atttypid
  where attrelid = $1::regclass and attnum > 0 and attgenerated = '' group by attrelid`

/** Changes nothing if a constraint refuses the row. The table is then reported as stale. */
async function analyzeWithRow(db: Database, { table, condition }: PurgedRows, row: string): Promise<void> {
  const statements = [
    { text: announceWriteSql('copy') },
    { text: (await value<string>(db, INSERT_SQL, [table])) ?? '', values: [row] },
    { text: `analyze ${table}; delete from ${table} where ${condition}` },
  ]
  await transaction(db, () => errorOf(db, statements), { session_replication_role: 'replica' })
}
