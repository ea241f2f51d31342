import { MeridianError } from '@meridian/topology'
import { value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { NO_TENANT } from '../../../db/keys.ts'
import { formatTable, quoteTable, quoteText } from '../../../db/quoting.ts'
import { TOMBSTONES } from '../../../db/tables-file.ts'
import { readRelations } from '../../../setup/catalog.ts'
import { refused } from '../../../setup/check/finding.ts'
import type { Finding } from '../../../setup/check/finding.ts'
import { foreignKeyFindings } from '../../../setup/check/foreign-key-findings.ts'
import { findReplicatedTable, findSharded, tableFindings } from '../../../setup/check/table-findings.ts'
import { streamClaims } from '../../../setup/install/claims.ts'
import { fenceSteps } from '../../../setup/install/install.ts'
import { readInstallation } from '../../../stored/installation.ts'
import { withShortLockWait } from '../../../stored/table-locks.ts'
import { interleave, sequenceOids } from '../../interleave.ts'
import { offsetOf, retryOnLockTimeout } from './context.ts'
import type { SchemaContext } from './context.ts'
import { dropGuardsSql, readHidden, republishSql } from './hidden.ts'
import type { Hidden } from './hidden.ts'

// Brings the columns and tables that a migration has added into use. `meridian schema apply` keeps them hidden (unpublished,
// and closed to writes) until the schema version is active. Then the agent that manages each database calls `reveal`.
//
// A new table's `column` gives its kind: the tenant column of a sharded table, `NO_TENANT` for a global table, which is
// replicated whole, or null for a shared table, which is not replicated. The fence is the triggers that let only a row's
// owning region write it.

/**
 * Checks that the hidden new tables are fit for replication.
 *
 * @throws MeridianError INVALID_ARGUMENT if `meridian postgres check` would refuse one of them
 */
export async function assertJoinable(db: Database): Promise<void> {
  const added = (await readHidden(db)).filter(({ isNew }) => isNew)
  if (added.length === 0) return
  const [installation, relations] = [await readInstallation(db), await readRelations(db, added)]
  const role = (await value<string>(db, 'select current_user')) ?? ''
  const tables = added.flatMap(({ column, ...table }) => (column ? [{ ...table, column }] : []))
  const global = added.filter(({ column }) => column === NO_TENANT)
  const file = {
    ...installation,
    tables: [...installation.tables, ...tables],
    global: [...(installation.global ?? []), ...global],
    shared: [...installation.shared, ...added.filter(({ column }) => column === null)],
  }
  const findings: Finding[] = await foreignKeyFindings(db, relations, file, [])
  for (const table of tables.map((each) => findSharded(relations, each))) {
    if ('severity' in table) findings.push(table)
    else if (table.keyType === installation.keyType) findings.push(...(await tableFindings(db, table, role)))
    else {
      const message = `has a tenant of ${table.tenant.type}, and the keyspace has ${installation.keyType} keys.`
      findings.push(refused('tenant-column', formatTable(table), message))
    }
  }
  for (const table of global.map((each) => findReplicatedTable(relations, each)))
    findings.push(...('severity' in table ? [table] : await tableFindings(db, table, role)))
  const first = findings.find(({ severity }) => severity === 'refused')
  if (first === undefined) return
  const fix = first.fix.length === 0 ? '' : ` Add to the migration: ${first.fix.join('; ')}`
  throw new MeridianError('INVALID_ARGUMENT', `the new table ${first.subject}: ${first.message}${fix}`)
}

/**
 * Makes all hidden columns and tables writable. A new table is fenced and listed here, and its sequences get this database's
 * offset. The agent's replication loop then adds it to the publications and subscriptions.
 */
export async function reveal(context: SchemaContext): Promise<void> {
  const { db } = context
  const hidden = await readHidden(db)
  if (hidden.length === 0) return
  context.note('opens the new columns and tables')
  // All new tables share one transaction, because tables that reference each other must begin to replicate together.
  const added = hidden.filter(({ isNew }) => isNew)
  for (const tables of [added, ...hidden.filter(({ isNew }) => !isNew).map((table) => [table])]) {
    await retryOnLockTimeout(context, tables, () =>
      withShortLockWait(db, tables, async () => {
        for (const table of tables) await db.query((await revealSql(context, table)).join(';\n'))
        if (tables !== added) return
        await streamTombstones(db)
        await interleave(db, offsetOf(context), await sequenceOids(db))
      }),
    )
  }
  await context.changed()
}

/** Starts replicating Meridian's table of tombstones, which records deletes of global rows, once there is a global table. */
async function streamTombstones(db: Database): Promise<void> {
  const { keyType, global = [], hasTombstones } = await readInstallation(db)
  if (hasTombstones || global.length === 0) return
  for (const { sql } of await fenceSteps(db, keyType, { ...TOMBSTONES, column: NO_TENANT })) await db.query(sql)
  await db.query('insert into meridian.listed_table values ($1, $2)', [quoteTable(TOMBSTONES), NO_TENANT])
  await streamClaims(db)
}

async function revealSql(context: SchemaContext, table: Hidden): Promise<string[]> {
  const { db } = context
  const { oid, isNew, column } = table
  const forget = `delete from meridian.hidden where relation = ${oid}::oid`
  // Only DROP TRIGGER takes a lock that blocks the application, so it comes last.
  if (!isNew) return [forget, republishSql(oid), ...dropGuardsSql(table)]
  const opened = [forget, ...dropGuardsSql(table)]
  if (column === null) return [...opened, `insert into meridian.listed_table values (${oid}, null)`]
  const fence = await fenceSteps(db, (await readInstallation(db)).keyType, { ...table, column })
  return [
    ...opened,
    ...fence.map(({ sql }) => sql),
    `insert into meridian.listed_table values (${oid}, ${quoteText(column)})`,
  ]
}
