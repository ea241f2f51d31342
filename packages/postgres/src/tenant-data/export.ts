import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { formatTenant, homeTenant, MeridianError, messageOf } from '@meridian/topology'
import type { Client } from 'pg'
import copyStreams from 'pg-copy-streams'
import { transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { readIdSequences } from '../streams/ids/id-sequences.ts'
import { createFolder, CSV, Meter, PRIVATE_FILE, writeManifest } from './folder.ts'
import type { Manifest, OnProgress } from './folder.ts'
import { anyInstallation, columnList, readCopy, readDirectoryRows, readTenantTables } from './tenant-rows.ts'
import type { TenantTable } from './tenant-rows.ts'

const COMPLETE_COPIES = new Set(['leading', 'retired', 'following', 'sealed', 'kept'])

/**
 * Writes a tenant's rows into a new folder, from one snapshot. It blocks no writer.
 *
 * @param db a connection without a statement timeout: the driver would never clear the timer of a `COPY TO`
 */
export async function exportTenant(
  db: Client,
  tenant: string,
  folder: string,
  onProgress: OnProgress,
): Promise<Manifest> {
  const tables = [...(await readTenantTables(db, tenant)), ...(await readDirectoryRows(db, tenant))]
  return transaction(db, async () => {
    await db.query('set transaction isolation level repeatable read, read only')
    // The locks precede the snapshot, to which a table would look empty after a migration has rewritten it.
    for (const { table } of tables) await db.query(`lock table ${table} in access share mode`)
    return writeExport(db, tenant, folder, onProgress)
  })
}

/** Does the work of {@link exportTenant}, in a transaction in which the tenant's rows do not change. */
export async function writeExport(
  db: Client,
  tenant: string,
  folder: string,
  onProgress: OnProgress,
): Promise<Manifest> {
  const state = (await readCopy(db, tenant))?.state ?? 'none'
  // Such an export would look sound, and its restore would delete the missing rows.
  if (!COMPLETE_COPIES.has(state))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `this database has no complete copy of tenant ${formatTenant(tenant)}. Export from the database that owned it at that time`,
    )
  const { keyspace, keyType } = await anyInstallation(db)
  const directory: readonly TenantTable[] = await readDirectoryRows(db, tenant)
  if (directory.length > 0 && !COMPLETE_COPIES.has((await readCopy(db, homeTenant(keyType)))?.state ?? 'none'))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      'this database has no complete copy of the directory tables. Export when it has the global rows: meridian home show',
    )
  await createFolder(folder)
  const exportedAt = new Date().toISOString()
  const all = [...(await readTenantTables(db, tenant)), ...directory]
  const tables: Manifest['tables'] = []
  for (const [at, table] of all.entries()) {
    const file = `${at + 1}-${table.name.replaceAll(/[^\w.]/g, '_')}.csv`
    const meter = new Meter(`exporting ${table.name} (${at + 1} of ${all.length})`, onProgress)
    const written = await writeTable(db, table, folder, file, meter)
    tables.push(directory.includes(table) ? { ...written, isDirectory: true } : written)
  }
  const sequences = await lastValues(db)
  return writeManifest(folder, {
    format: 1,
    keyspace,
    tenant,
    exportedAt,
    fromOwner: state === 'leading',
    tables,
    sequences,
  })
}

async function writeTable(
  db: Client,
  { name, table, tenantColumn, columns, condition }: TenantTable,
  folder: string,
  file: string,
  meter: Meter,
): Promise<Manifest['tables'][number]> {
  const copy = db.query(
    copyStreams.to(`copy (select ${columnList(columns)} from ${table} r where ${condition}) to stdout ${CSV}`),
  )
  try {
    await pipeline(
      copy,
      (chunks) => meter.pass(chunks),
      createWriteStream(join(folder, file), { ...PRIVATE_FILE, flags: 'wx' }),
    )
  } catch (error) {
    // The protocol cannot leave a `COPY TO`, so a rollback would wait for ever.
    copy.on('error', () => {})
    db.connection.stream.destroy()
    throw new MeridianError(
      'UNAVAILABLE',
      `the export of ${name} failed: ${messageOf(error)}. Delete ${folder} before you try again`,
    )
  }
  // The number of rows arrives after the last row, and before the next result.
  await db.query('select')
  const types = columns.map((column) => ({ name: column.name, type: column.type }))
  return { name, tenantColumn, columns: types, file, rows: copy.rowCount, bytes: meter.bytes, sha256: meter.sha256() }
}

async function lastValues(db: Database): Promise<Manifest['sequences']> {
  // A backup of an early release lacks this function.
  if ((await value(db, `select to_regproc('meridian.id_sequences')`)) === undefined) return {}
  return Object.fromEntries(
    (await readIdSequences(db)).map(({ name, next, step, reported = next - step }) => [
      name,
      String(reported > next - step ? reported : next - step),
    ]),
  )
}
