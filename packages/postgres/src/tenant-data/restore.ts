import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { codeOf, formatTenant, MeridianError, messageOf } from '@meridian/topology'
import type { Client } from 'pg'
import copyStreams from 'pg-copy-streams'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { HASH_KEY } from '../stored/claims/claim-sql.ts'
import { jump, readIdSequences, skipValues, stepsTo, whyStuck } from '../streams/ids/id-sequences.ts'
import { awaitGlobalRows } from './directory.ts'
import { writeExport } from './export.ts'
import { CSV, Meter } from './folder.ts'
import type { Manifest, OnProgress } from './folder.ts'
import { asSoleWriter } from './sole-writer.ts'
import type { Waiting } from './sole-writer.ts'
import { columnList, countRows, readDirectoryRows, readTenantTables } from './tenant-rows.ts'
import type { DirectoryRows, TenantTable } from './tenant-rows.ts'
import { checkUniqueKeys } from './unique-keys.ts'
import type { OtherDatabases } from './unique-keys.ts'

// Replaces a tenant's rows by those of an export. `stageExport` loads and checks the files in temporary tables, while the tenant
// still writes. `restoreTenant` then writes the differences in one transaction of the same session.

const refusal = (text: string): MeridianError => new MeridianError('INVALID_ARGUMENT', `${text}. No row was changed`)

const stagedName = ({ tables }: Manifest, table: string): string =>
  `pg_temp.meridian_staged_${tables.findIndex(({ name }) => name === table)}`

/** The directory tables that an export has. One that it lacks may have been a global table then, and is left as it is. */
const exportedDirectory = async (db: Database, { tenant, tables }: Manifest): Promise<DirectoryRows[]> =>
  (await readDirectoryRows(db, tenant)).filter((table) => tables.some(({ name }) => name === table.name))

/** @throws MeridianError INVALID_ARGUMENT if the export has another schema, or rows of another tenant */
export async function stageExport(
  db: Client,
  folder: string,
  manifest: Manifest,
  onProgress: OnProgress,
): Promise<void> {
  const tables = [...(await readTenantTables(db, manifest.tenant)), ...(await exportedDirectory(db, manifest))]
  await checkSchema(db, manifest, tables)
  for (const { name, file, columns, sha256 } of manifest.tables) {
    const { table, tenantColumn, condition } = tables.find((each) => each.name === name) as TenantTable
    const staged = stagedName(manifest, name)
    await db.query(`create table ${staged} as select ${columnList(columns)} from ${table} with no data`)
    const meter = new Meter(`loading ${name}`, onProgress)
    const copy = db.query(copyStreams.from(`copy ${staged} from stdin ${CSV}`))
    await pipeline(createReadStream(join(folder, file)), (chunks) => meter.pass(chunks), copy).catch(
      (error: unknown) => {
        throw /^2[23]/.test(String(codeOf(error)))
          ? refusal(`${file} does not fit the table ${name}: ${messageOf(error)}`)
          : error
      },
    )
    if (meter.sha256() !== sha256) throw refusal(`${file} changed while it was read`)
    // A row that belongs to the tenant of its parent can be judged only once that parent is restored.
    if (
      tenantColumn !== '' &&
      (await value(db, `select exists (select from ${staged} r where ${condition} is not true)`))
    )
      throw refusal(`${file} has rows of another tenant`)
    await db.query(`analyze ${staged}`)
  }
}

async function checkSchema(db: Database, manifest: Manifest, tables: readonly TenantTable[]): Promise<void> {
  if (await value(db, 'select exists (select from meridian.hidden)'))
    throw new MeridianError('RANGE_BUSY', 'the schema is changing. Wait for that: meridian schema status')
  const columnsOf = (all: readonly (TenantTable | Manifest['tables'][number])[]): Set<string> =>
    new Set(
      all.flatMap(({ name: table, tenantColumn, columns }) =>
        columns.map(({ name, type }) => `${table}.${name} ${type}${name === tenantColumn ? ' (the tenant)' : ''}`),
      ),
    )
  const [exported, present] = [columnsOf(manifest.tables), columnsOf(tables)]
  const only = (side: string, columns: Set<string>): string =>
    columns.size === 0
      ? ''
      : `Only the ${side} has ${[...columns].slice(0, 5).join(', ')}${columns.size > 5 ? ' and more' : ''}. `
  const differences = only('export', exported.difference(present)) + only('database', present.difference(exported))
  if (differences !== '')
    throw refusal(`the export has another schema. ${differences}Give a clone the present schema, and export from it`)
}

/** Advances the sequences past the ids of an export. They are behind it only if the database was restored since. */
export async function advanceSequences(db: Database, { sequences }: Manifest): Promise<void> {
  for (const sequence of await readIdSequences(db)) {
    const floor = BigInt(sequences[sequence.name] ?? sequence.next - 1n)
    const steps = stepsTo(sequence, floor)
    if (whyStuck(sequence, floor) !== undefined)
      throw refusal(
        `the sequence ${sequence.name} cannot pass ${floor}, its value in the export. Widen it, or grant USAGE on it`,
      )
    if (steps > 0n && !(await jump(db, sequence, floor))) await skipValues(db, sequence, floor, steps)
  }
}

interface RestoreOptions extends Waiting {
  /** A new folder for an export of the rows that are replaced. */
  readonly saveTo?: string | undefined
  readonly onProgress: OnProgress
  /** Where the unique values are checked. Without them, this database must own all tenants. */
  readonly others?: OtherDatabases
  /** The database that writes the directory rows. The default is this one. */
  readonly home?: Database | undefined
}

const NO_OTHERS: OtherDatabases = { reached: new Map(), unreached: new Map(), isRestricted: false }

/** Numbers of rows. */
export type RowChanges = Record<'inserted' | 'updated' | 'deleted', number>

/** Call it on the connection of {@link stageExport}, at the tenant's owner. */
export async function restoreTenant(db: Client, manifest: Manifest, options: RestoreOptions): Promise<RowChanges> {
  const { tenant } = manifest
  const { saveTo, onProgress, others = NO_OTHERS, home = db } = options
  const wanted = (await exportedDirectory(db, manifest)).map((table) => ({
    ...table,
    staged: stagedName(manifest, table.name),
  }))
  const directory = { tables: wanted, home, databases: [...others.reached.values()] }
  onProgress("waiting for the tenant's transactions")
  const restore = async (tables: readonly TenantTable[]): Promise<RowChanges> => {
    if (await value(db, 'select true from meridian.erased_tenant where tenant = $1', [tenant]))
      throw refusal(`tenant ${formatTenant(tenant)} was erased, so it cannot be restored`)
    await checkSchema(db, manifest, [...tables, ...(await exportedDirectory(db, manifest))])
    if (saveTo !== undefined) await writeExport(db, tenant, saveTo, onProgress)
    const changes = { inserted: 0, updated: 0, deleted: 0 }
    for (const [at, table] of tables.entries()) {
      onProgress(`restoring ${table.name} (${at + 1} of ${tables.length})`)
      await mergeRows(db, table, stagedName(manifest, table.name), changes)
      await checkClaims(db, table)
    }
    onProgress('checking the unique values in the other databases')
    await checkUniqueKeys(db, tables, others)
    onProgress('checking the rows and their foreign keys')
    const counts = await countRows(db, tenant)
    const wrong = manifest.tables.find((each) => counts.has(each.name) && counts.get(each.name) !== each.rows)
    if (wrong !== undefined)
      throw refusal(
        `${wrong.name} would have ${counts.get(wrong.name)} rows, and the export has ${wrong.rows}. Check it for duplicate keys`,
      )
    return changes
  }
  const { result, changes } = await asSoleWriter(
    db,
    tenant,
    ['insert', 'update', 'delete'],
    { ...options, directory },
    restore,
  )
  for (const change of changes) result[change.old === null ? 'inserted' : change.new === null ? 'deleted' : 'updated']++
  // The rows have committed, so a copy that is late is no failure.
  if (changes.length > 0) await awaitGlobalRows(db, home, options).catch(() => false)
  return result
}

/**
 * Makes the tenant's rows in a table equal to the staged ones, and adds to `changes`. Rows that stay are updated in place. An
 * application's UPDATE waits for the row before the fence sees it, and would silently miss a row that is deleted and inserted.
 */
async function mergeRows(
  db: Database,
  { table, columns, condition }: TenantTable,
  staged: string,
  changes: RowChanges,
): Promise<void> {
  const run = async (sql: string): Promise<number> => (await db.query(sql)).rowCount ?? 0
  // Values are compared as text, because some types lack `=`, or take 1.0 for 1.00.
  const same = (some: typeof columns, source = 's.'): string =>
    `row(${columnList(some, 't.')})::text collate "C" = row(${columnList(some, source)})::text collate "C"`
  const { keys = [], others = [] } = Object.groupBy(columns, ({ isKey, isFixed }) =>
    isKey || isFixed ? 'keys' : 'others',
  )
  const hasKey = keys.some(({ isKey }) => isKey)
  const sameKey = hasKey ? same(keys) : 'false'
  const deleteUnless = (match: string): Promise<number> =>
    run(`delete from ${table} t where ${condition} and not exists (select from ${staged} s where ${match})`)

  // No index serves these joins, and the planner may take a large tenant for a small one.
  await db.query('set local enable_nestloop = off')
  changes.deleted += await deleteUnless(sameKey)
  if (hasKey && others.length > 0) {
    await db.query('savepoint in_place')
    try {
      // The staged row is one value here, so that the column in `condition` is not ambiguous.
      const row = '(s.meridian_row).'
      changes.updated += await run(`update ${table} t set (${columnList(others)}) = row(${columnList(others, row)})
        from (select meridian_row from ${staged} meridian_row) s where ${condition} and ${same(keys, row)} and not ${same(others, row)}`)
    } catch (error) {
      // Two rows cannot exchange a unique value in place.
      if (!['23505', '23P01'].includes(String(codeOf(error)))) throw error
      await db.query('rollback to in_place')
      changes.deleted += await deleteUnless(same(columns))
    }
    await db.query('release in_place')
  }
  changes.inserted += await run(`insert into ${table} (${columnList(columns)}) overriding system value
    select ${columnList(columns)} from ${staged} s where not exists (select from ${table} t where ${condition} and ${sameKey})`)
  await db.query('set local enable_nestloop = on')
}

/** Refuses a unique value that a tenant of another database has taken since the export. The agent claims the others afterwards. */
async function checkClaims(db: Database, { table, condition }: TenantTable): Promise<void> {
  const indexes = 'select name, value_sql as sql from meridian.claimed_index where relation = $1::regclass'
  for (const { name, sql } of await rows<{ name: string; sql: string }>(db, indexes, [table])) {
    // Claims are hashes of a value's text in this style.
    await db.query('set local intervalstyle = postgres')
    const [taken] = await rows<{ tenant: string | null }>(
      db,
      `select c.tenant::text from (select ${sql} from ${table} where ${condition} offset 0) v (value)
       join meridian.claim c on index_name = $1 and hash = meridian.claim_hash(${HASH_KEY}, $1, value)
       where not meridian.claims_for(c.tenant) limit 1`,
      [name],
    )
    if (taken === undefined) continue
    const holder = taken.tenant === null ? 'a global row' : `tenant ${formatTenant(taken.tenant)}`
    throw refusal(`${holder} now has one of the export's values of the unique index ${name}. Change it there first`)
  }
}
