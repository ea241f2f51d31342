import { MeridianError } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT } from '../db/keys.ts'
import { quoteTable } from '../db/quoting.ts'
import type { ShardedTable } from '../db/tables-file.ts'
import { readRelations } from '../setup/catalog.ts'
import { identityFindings } from '../setup/check/identity-findings.ts'
import { readPublications } from '../setup/check/publications.ts'
import { findCopied, findSharded } from '../setup/check/table-findings.ts'
import { briefly } from '../stored/table-locks.ts'

/** With `REPLICA IDENTITY FULL`, a column list or a generated column would make updates fail too. */
const TAKES_FULL = `select not exists (select from pg_publication_rel where prrelid = $1::regclass and prattrs is not null)
  and not exists (select from pg_attribute where attrelid = $1::regclass and attgenerated <> '' and not attisdropped)`

const isBuild = (sql: string): boolean => !sql.startsWith('alter table')

async function fixOf(db: Database, table: ShardedTable): Promise<string[]> {
  const relations = await readRelations(db, [table])
  const found = table.column === NO_TENANT ? findCopied(relations, table) : findSharded(relations, table)
  if ('severity' in found) throw new MeridianError('CONFIG_INVALID', found.message)
  const findings = await identityFindings(db, found, await readPublications(db, found), true)
  const refusals = findings.filter(({ severity }) => severity === 'refused')
  const open = refusals.find(({ fix }) => fix.length === 0)
  if (open !== undefined) throw new MeridianError('CONFIG_INVALID', open.message)
  return refusals.flatMap((each) => each.fix)
}

/**
 * Gives a table the replica identity that `check` asks for. If that needs an index, the whole row stands in until it is built.
 *
 * @returns the statements that build it and put it to use: see {@link buildIdentity}
 * @throws MeridianError CONFIG_INVALID if a person has to choose
 */
export async function mendIdentity(db: Database, table: ShardedTable): Promise<readonly string[]> {
  // What waits for a person must not lock the table at each look.
  if ((await fixOf(db, table)).length === 0) return []
  const mend = async (): Promise<string[]> => {
    // A migration may have come before the lock.
    const fix = await fixOf(db, table)
    if (!fix.some(isBuild)) return db.query(fix.join(';')).then(() => [])
    if (await value(db, TAKES_FULL, [quoteTable(table)]))
      await db.query(`alter table ${quoteTable(table)} replica identity full`)
    return fix
  }
  return briefly(db, [table], mend, 'access exclusive')
}

/** It takes as long as the table is large, and stops no write. @param statements those that are done are taken out */
export async function buildIdentity(db: Database, table: ShardedTable, statements: string[]): Promise<void> {
  for (let sql = statements[0]; sql !== undefined; sql = statements[0]) {
    const next = sql
    await (isBuild(next) ? db.query(next) : briefly(db, [table], () => db.query(next), 'access exclusive'))
    statements.shift()
  }
}
