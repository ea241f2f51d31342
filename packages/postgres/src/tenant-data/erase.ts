import { pollUntil, systemClock } from '@meridian/loop'
import { counted, homeTenant, messageOf, sum } from '@meridian/topology'
import { refreshView } from '../assumptions/refresh-view.ts'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { formatTable, quoteTable } from '../db/quoting.ts'
import { readInstallation } from '../stored/installation.ts'
import { rebuildStatistics } from '../stored/statistics.ts'
import { isLockFailure } from '../stored/table-locks.ts'
import { reachMark } from '../streams/verify/reach-mark.ts'
import { readListedKeys } from '../stored/foreign-keys.ts'
import { awaitGlobalRows } from './directory.ts'
import { deleteAtOwner, deleteCopy, limitWaits, prepareAnalyze, storeErasure, viewsWithTenants } from './erasures.ts'
import type { Erasure } from './erasures.ts'
import type { OnProgress } from './folder.ts'
import { countReferringRows } from './global-keys.ts'
import { entriesWith, eraseFromQuarantine } from './quarantine.ts'
import type { DirectoryWrite, Waiting } from './sole-writer.ts'
import {
  countDirectoryRows,
  countRows,
  ownsTenant,
  readCopy,
  readDirectoryRows,
  readTenantTables,
} from './tenant-rows.ts'

// Erases a tenant in all databases. A DELETE at the owner is not enough: after a move from us-east to eu-west, us-east may still
// have an old copy of the rows, lost transactions, materialized views, and sample values in `pg_stats`.

/** What a database has of a tenant. */
export interface Traces {
  /** The number of tables that were searched. */
  readonly tables: number
  readonly rows: number
  readonly directoryRows: number
  readonly quarantineEntries: number
  readonly claims: number
}

const countClaims = async (db: Database, tenant: string): Promise<number> =>
  Number(await value(db, 'select count(*) from meridian.claim where tenant = $1', [tenant]))

export async function findTraces(db: Database, tenant: string): Promise<Traces> {
  const counts = await countRows(db, tenant)
  return {
    tables: counts.size,
    rows: sum(counts.values()),
    directoryRows: sum((await countDirectoryRows(db, tenant)).values()),
    quarantineEntries: (await entriesWith(db, tenant)).length,
    claims: await countClaims(db, tenant),
  }
}

/**
 * Counts the global rows that refer to the tenant's rows or to its directory rows, by table. An erasure would leave them in every
 * region, without their parents. A database may lack the tenant or the newest global rows, so the highest count of a table is
 * taken. Only the owner is sure to know which directory rows are the tenant's.
 */
export async function findGlobalReferences(
  databases: Iterable<Database>,
  owner: Database,
  tenant: string,
): Promise<{ table: string; rows: number }[]> {
  const highest = new Map<string, number>()
  for (const db of databases) {
    const keys = (await readListedKeys(db)).filter(({ child }) => db === owner || !child.isDirectory)
    const tables = [...(await readTenantTables(db, tenant)), ...(await readDirectoryRows(db, tenant))]
    for (const [table, rows] of await countReferringRows(db, keys, tables))
      if (rows > (highest.get(table) ?? 0)) highest.set(table, rows)
  }
  return [...highest].map(([table, rows]) => ({ table, rows }))
}

interface EraseOptions extends Waiting {
  /** By the name of their agent. The connections need `showsDefaults`, for the refresh of materialized views. */
  readonly databases: ReadonlyMap<string, Database>
  readonly owner: Database
  /** The database that writes the directory rows. The default is the owner. */
  readonly home?: Database | undefined
  readonly erasure: Erasure
  readonly onProgress: OnProgress
}

/**
 * Deletes the tenant at its owner, and then cleans and searches every database. It may be repeated.
 *
 * @returns for each database, what is left or could not be checked
 * @throws MeridianError if the owner's transaction fails
 */
export async function eraseTenant(options: EraseOptions): Promise<Map<string, string[]>> {
  const { databases, owner, home = owner, erasure, signal, onProgress } = options
  const { tenant } = erasure
  const problems = new Map<string, string[]>(databases.keys().map((name) => [name, []]))
  const failed = new Set<string>()
  const inEach = async (doing: string, step: (db: Database) => Promise<string[]>): Promise<void> => {
    for (const [name, db] of databases) {
      if (failed.has(name)) continue
      onProgress(`${name}: ${doing}`)
      const found = await step(db).catch((error: unknown) => {
        signal.throwIfAborted()
        failed.add(name)
        return [messageOf(error)]
      })
      problems.get(name)?.push(...found)
    }
  }

  const analyzers = new Map<Database, () => Promise<string[]>>()
  await inEach('preparing', async (db) => {
    await limitWaits(db, options.waitMs)
    analyzers.set(db, await prepareAnalyze(db, tenant))
    return []
  })
  onProgress('deleting the rows at the owner')
  const directory = { tables: await readDirectoryRows(owner, tenant), home, databases: [...databases.values()] }
  await deleteAtOwner(owner, erasure, { ...options, directory })
  await inEach('erasing', async (db) => {
    if (directory.tables.length > 0) await followHome(db, directory, options)
    if (db !== owner) await deleteElsewhere(db, { ...options, directory })
    await eraseFromQuarantine(db, tenant)
    const stale = [...((await analyzers.get(db)?.()) ?? []), ...(await refreshViews(db, options))]
    return stale.map(
      (table) => `pg_stats keeps old values of ${table}. Erase again when it has new rows, or as a superuser`,
    )
  })
  await inEach('searching', (db) => confirmErased(db, options))
  return problems
}

const waitFor = (isDone: () => Promise<boolean>, { waitMs, signal }: Waiting): Promise<boolean> =>
  pollUntil(isDone, Boolean, { clock: systemClock, signal, everyMs: 200, limitMs: waitMs })

/** Waits until the home's delete of the directory rows has arrived. An outdated copy gets no changes, so it is cleaned here. */
async function followHome(db: Database, { home, tables }: DirectoryWrite, waiting: Waiting): Promise<void> {
  const { state = 'none' } = (await readCopy(db, homeTenant((await readInstallation(db)).keyType))) ?? {}
  // Children come first, because they are found by their parents.
  if (!['leading', 'retired', 'copying', 'fetching', 'following'].includes(state))
    await deleteCopy(db, tables.toReversed())
  else if (!(await awaitGlobalRows(db, home, waiting)))
    throw new Error('it has not received the latest directory rows from the home. See: meridian replication list')
}

/** Waits until no rows of the tenant are on their way to this database or its quarantine, and deletes those that it has. */
async function deleteElsewhere(
  db: Database,
  options: EraseOptions & { readonly directory: DirectoryWrite },
): Promise<void> {
  const { databases, erasure, waitMs } = options
  const { tenant } = erasure
  let obstacle = ''
  const attempt = async (): Promise<boolean> => {
    // The tenant has moved here since the erasure began.
    if (await ownsTenant(db, tenant)) return deleteAtOwner(db, erasure, options).then(() => true)
    const copy = await readCopy(db, tenant)
    if (copy?.state === 'leading' || copy?.state === 'retired') {
      obstacle = 'it has owned the tenant, and its agent has not yet listed the lost transactions'
      return false
    }
    if (copy !== undefined && 'source' in copy && ['copying', 'fetching', 'following'].includes(copy.state)) {
      obstacle = `it has not caught up with ${copy.source}`
      const source = databases.get(copy.source)
      // A stream can be replaced meanwhile, so one attempt takes only a part of the time.
      if (copy.state !== 'following' || source === undefined || !(await reachMark(source, db, copy.stream, waitMs / 4)))
        return false
      // These rows are new. Deleting them only here would make the standby differ from its owner.
      if ((await findTraces(source, tenant)).rows > 0) return true
    }
    await deleteCopy(db, await readTenantTables(db, tenant))
    return true
  }
  if (!(await waitFor(attempt, options))) throw new Error(`${obstacle}. See: meridian replication list`)
}

/** @returns the views whose statistics only a superuser can remove */
async function refreshViews(db: Database, waiting: Waiting): Promise<string[]> {
  const stale: string[] = []
  for (const view of await viewsWithTenants(db)) {
    const failure = (why: string): Error =>
      new Error(`the materialized view ${formatTable(view)} was not refreshed: ${why}`)
    const refresh = (): Promise<boolean> =>
      refreshView(db, view).then(
        () => true,
        (error: unknown) => {
          if (isLockFailure(error)) return false
          throw failure(view.grant === null ? messageOf(error) : `a superuser must run: ${view.grant}`)
        },
      )
    if (view.isPopulated && !(await waitFor(refresh, waiting))) throw failure('other transactions keep it locked')
    if (view.grant === null) stale.push(...(await rebuildStatistics(db, quoteTable(view))))
  }
  return stale
}

/** Searches the database again, and records the erasure as complete if the tenant's rows are gone. */
async function confirmErased(db: Database, options: EraseOptions): Promise<string[]> {
  const { tenant } = options.erasure
  await waitFor(async () => (await countClaims(db, tenant)) === 0, options)
  const { rows, directoryRows, quarantineEntries, claims } = await findTraces(db, tenant)
  const unknown = await entriesWith(db, null)
  await storeErasure(db, options.erasure, rows + directoryRows + quarantineEntries === 0)
  return [
    rows > 0 && `it has ${counted(rows, 'new row')} of the tenant. Stop the application from writing them`,
    directoryRows > 0 &&
      `it has ${counted(directoryRows, 'new directory row')} of the tenant. Stop the application from writing them`,
    quarantineEntries > 0 && 'its quarantine has new entries of the tenant',
    claims > 0 &&
      `it still has ${counted(claims, 'claim')} of unique values, which the owner's agent deletes. See: meridian status`,
    unknown.length > 0 && 'its quarantine has rows of unknown tenants. Review and drop them: meridian quarantine list',
  ].filter((problem) => problem !== false)
}
