import { MeridianError } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT } from '../db/keys.ts'
import { quoteTable } from '../db/quoting.ts'
import type { ShardedTable } from '../db/tables-file.ts'
import { readRelations } from '../setup/catalog.ts'
import { identityFindings } from '../setup/check/identity-findings.ts'
import { readPublications } from '../setup/check/publications.ts'
import { findReplicatedTable, findSharded } from '../setup/check/table-findings.ts'
import { withShortLockWait } from '../stored/table-locks.ts'

// Restores a table's replica identity after a manual change, such as dropping its index. Meridian's publications filter
// rows by the tenant column, and PostgreSQL refuses updates and deletes unless that column is in the replica identity.
// The agent's `AssumptionWatch` calls this. `withShortLockWait` runs a transaction that waits only a moment for its table locks.

/**
 * Whether a table can use `REPLICA IDENTITY FULL`. With a column list or a generated column, updates would still fail.
 */
const TAKES_FULL = `select not exists (select from pg_publication_rel where prrelid = $1::regclass and prattrs is not null)
  and not exists (select from pg_attribute where attrelid = $1::regclass and attgenerated <> '' and not attisdropped)`

const isBuild = (sql: string): boolean => !sql.startsWith('alter table')

/** Returns the statements that `meridian postgres check` prints to fix the table's replica identity. */
async function fixOf(db: Database, table: ShardedTable): Promise<string[]> {
  const relations = await readRelations(db, [table])
  const found = table.column === NO_TENANT ? findReplicatedTable(relations, table) : findSharded(relations, table)
  if ('severity' in found) throw new MeridianError('CONFIG_INVALID', found.message)
  // The last argument asks for the SQL of the fix.
  const findings = await identityFindings(db, found, await readPublications(db, found), true)
  const refusals = findings.filter(({ severity }) => severity === 'refused')
  const withoutFix = refusals.find(({ fix }) => fix.length === 0)
  if (withoutFix !== undefined) throw new MeridianError('CONFIG_INVALID', withoutFix.message)
  return refusals.flatMap((each) => each.fix)
}

/**
 * Gives a table the replica identity that `check` asks for. If that needs a new index, the table gets `REPLICA IDENTITY
 * FULL` meanwhile, where possible.
 *
 * @returns the statements that remain for {@link buildIdentity}
 * @throws MeridianError CONFIG_INVALID if the operator has to choose the fix
 */
export async function repairIdentity(db: Database, table: ShardedTable): Promise<readonly string[]> {
  // Check before locking, so that a problem that waits for the operator does not lock the table at each poll.
  if ((await fixOf(db, table)).length === 0) return []
  const repair = async (): Promise<string[]> => {
    // A migration may have changed the table before the lock was granted.
    const fix = await fixOf(db, table)
    if (!fix.some(isBuild)) return db.query(fix.join(';')).then(() => [])
    if (await value(db, TAKES_FULL, [quoteTable(table)]))
      await db.query(`alter table ${quoteTable(table)} replica identity full`)
    return fix
  }
  return withShortLockWait(db, [table], repair, 'access exclusive')
}

/**
 * Builds the index without blocking writes, and makes it the replica identity. That takes long on a large table.
 *
 * @param statements each is removed from this array once it has run, so that a retry resumes
 */
export async function buildIdentity(db: Database, table: ShardedTable, statements: string[]): Promise<void> {
  for (let sql = statements[0]; sql !== undefined; sql = statements[0]) {
    const next = sql
    await (isBuild(next) ? db.query(next) : withShortLockWait(db, [table], () => db.query(next), 'access exclusive'))
    statements.shift()
  }
}
