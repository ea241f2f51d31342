import pg from 'pg'
import { transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import { formatTable, quoteTable } from '../../db/quoting.ts'
import { findInstallation } from '../../stored/installation.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { MUTABLE_RISK, readRowConstraints } from '../row-constraints.ts'
import type { RowConstraint } from '../row-constraints.ts'
import { inGeneral, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { formatRow, namingColumns, textsSql } from './unique-rules.ts'

// The part of `meridian postgres check` about CHECK constraints that are not immutable. A row that met
// `CHECK (expires > now())` yesterday violates it today, and then no other region's database can copy it.

const CODE = 'mutable-check'

/** Warns of each such constraint. It refuses one that a stored row violates, except in an upgrade of Meridian. */
export async function mutableFindings(db: Database, tables: readonly ReplicatedTable[]): Promise<Finding[]> {
  const found: Finding[] = []
  // An unreadable table has a finding of its own.
  for (const table of tables.filter(({ isReadable }) => isReadable))
    for (const constraint of await readRowConstraints(db, table))
      if (constraint.isMutable) found.push(await findingOf(db, table, constraint))
  // A domain's constraint occurs once for each column of that domain.
  return [...new Map(found.map((each) => [`${each.subject} ${each.message}`, each])).values()]
}

async function findingOf(
  db: Database,
  table: ReplicatedTable,
  { name, isValidated, violation }: RowConstraint,
): Promise<Finding> {
  const [subject, risk] = [formatTable(table), `${name} ${MUTABLE_RISK}.`]
  let row: string | undefined
  try {
    // `rowFindings` searches for the rows that violate a NOT VALID constraint.
    if (isValidated) row = await violatingRow(db, table, violation)
  } catch (error) {
    if (!(error instanceof pg.DatabaseError)) throw error
    return warning(
      CODE,
      subject,
      `${risk} The stored rows could not be checked, and a copy may fail likewise: ${error.message}`,
    )
  }
  if (row === undefined) return inGeneral(warning(CODE, subject, risk), `has a constraint that ${MUTABLE_RISK}.`, name)
  const message = `the row ${row} breaks ${name}, which is not immutable. A first copy would stop there. Replace the constraint with a trigger, or correct such rows.`
  return ((await findInstallation(db))?.isOutdated === true ? warning : refused)(CODE, subject, message)
}

/** Returns the key of a row that meets `violation`. The transactions are read-only, because a volatile function may write. */
async function violatingRow(db: Database, table: ReplicatedTable, violation: string): Promise<string | undefined> {
  const columns = namingColumns(table, (table.via ? table.via.present : table.tenant)?.name ?? NO_TENANT)
  const sql = `select ${textsSql(columns)} from ${quoteTable(table)}
    where ($1::text[] is null or ${textsSql(columns)} = $1) and ${violation} limit 1`
  const search = (only: string[] | null): Promise<string[] | undefined> =>
    transaction(db, () => value<string[]>(db, sql, [only]), { transaction_read_only: 'on' })
  const key = await search(null)
  // A row that was inserted just after BEGIN seems to violate `created_at <= now()`. So a later transaction confirms it.
  return key && (await search(key)) && formatRow(columns, key)
}
