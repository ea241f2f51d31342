import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { TRUNCATE_TRIGGER } from '../../stored/fence/fence-sql.ts'
import { countStreams } from '../../stored/installation.ts'
import type { ReplicatedTable, Relation } from '../catalog.ts'
import { refused } from './finding.ts'
import type { Finding } from './finding.ts'

// The part of `meridian postgres check` that finds rows that logical replication has never seen. For example, ATTACH
// PARTITION adds a filled table without any insert, so the standbys (the regions that replicate this database) lack its
// rows.

const ADVICE =
  'Logical replication does not copy such rows. Remove all standbys with `meridian range standbys`, run install, and add them again.'

/**
 * Whether `install` or a migration has already set this table or partition up for replication. Meridian's TRUNCATE trigger
 * shows that, because a new partition inherits the row triggers but not this one.
 */
const wasSetUp = ({ triggers }: Relation): boolean => triggers.some(({ name }) => name === TRUNCATE_TRIGGER)

/**
 * Refuses rows that DDL has brought into the replicated (`copied`) tables. Until `install` has passed, no transfer of
 * tenants to another region completes.
 */
export async function uncopiedFindings(db: Database, copied: readonly ReplicatedTable[]): Promise<Finding[]> {
  // Without replication slots and subscriptions, there is no standby that could lack rows.
  if ((await countStreams(db)) === 0) return []
  const wasTableDropped = await value(
    db,
    `select true from meridian.listed_table
     where tenant_column is not null and not exists (select from pg_class where oid = relation)`,
  )
  const found: Finding[] = []
  for (const table of copied) {
    // A new table is suspect only if a replicated one was dropped: it may be a filled replacement under the old name.
    if (!wasSetUp(table)) {
      if (wasTableDropped === true)
        found.push(
          refused('uncopied', formatTable(table), `is new, and may replace a table that was dropped. ${ADVICE}`),
        )
      continue
    }
    for (const part of table.partitions.filter((each) => each.isReadable && !wasSetUp(each))) {
      // Rows that are older than the ATTACH PARTITION were written outside the published table, so they were never sent.
      if (await wasAttachedWithRows(db, part))
        found.push(
          refused(
            'uncopied',
            formatTable(part),
            `was attached, and has rows that may be older than the ATTACH PARTITION. ${ADVICE}`,
          ),
        )
    }
  }
  return found
}

/**
 * Whether a partition may have had rows when it was attached. If one transaction created and attached it, only rows of that
 * transaction count. Otherwise every row counts, because an update hides when a row was inserted.
 */
async function wasAttachedWithRows(db: Database, part: Relation): Promise<boolean> {
  const sql = `select true from pg_inherits i join pg_type y on y.typrelid = i.inhrelid
    where i.inhrelid = $1::regclass and exists (select from ${quoteTable(part)} p where not y.xmin = i.xmin or p.xmin = i.xmin)`
  return (await value(db, sql, [quoteTable(part)])) === true
}
