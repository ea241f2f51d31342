import { pollUntil, systemClock } from '@meridian/loop'
import { codeOf, homeTenant, MeridianError, messageOf } from '@meridian/topology'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { keySql } from '../db/keys.ts'
import { FENCE_LOCKS, LAYOUT_LOCKS, SHARD_LOCKS, SHARED_LOCKS, tenantLockSql } from '../stored/fence/locks.ts'
import { readInstallation } from '../stored/installation.ts'
import {
  applyChanges,
  awaitGlobalRows,
  checkDirectoryCounts,
  planChanges,
  readPresentRows,
  tryChanges,
} from './directory.ts'
import type { PresentRows, RowChange, WantedRows } from './directory.ts'
import { readGlobalKeys, skipInReplay, watchGlobalKeys } from './global-keys.ts'
import { readTenantTables } from './tenant-rows.ts'
import type { TenantTable } from './tenant-rows.ts'
import { watchUnvalidatedKeys } from './unvalidated-keys.ts'

// Runs one transaction at a tenant's owner as the only writer of that tenant. Otherwise an order that is inserted during a
// restore could outlive its customer, whom the restore deletes with foreign keys switched off.
//
// Every writer holds one of the fence's advisory locks in shared mode (`fence/locks.ts`), so this transaction takes them
// exclusively. Writers of the tenant then get SQLSTATE 40001. Those of very many tenants wait, and all others go on.
//
// If another database is the home, a second transaction there writes the tenant's directory rows. Both make all their checks
// before either commits. The home commits first, because a repeated command needs the tenant's rows to find its directory rows.

/** The lock of the whole fence is keyed by its version, so the next versions are locked in advance. */
const VERSIONS_AHEAD = 32
const RUN_AGAIN = 'No row was changed. Run the command again'
const busy = (what: string): MeridianError => new MeridianError('RANGE_BUSY', `${what}. ${RUN_AGAIN}`)

export interface Waiting {
  /** The longest wait for each lock, and for each other database, in ms. */
  readonly waitMs: number
  readonly signal: AbortSignal
}

/** The directory rows that a command writes together with the tenant. */
export interface DirectoryWrite {
  readonly tables: readonly WantedRows[]
  /** The database that writes the global rows. It may be the tenant's owner. */
  readonly home: Database
  /** All databases that answer. */
  readonly databases: readonly Database[]
}

/**
 * Runs `work` in replica mode, so that no trigger or cascade of the application fires, and tables may be written in any order.
 * The foreign keys, the ownership and the lease are checked at the commit.
 *
 * @returns the result of `work`, and the changes of the directory rows
 */
export async function asSoleWriter<T>(
  db: Database,
  tenant: string,
  operations: readonly ('insert' | 'update' | 'delete')[],
  waiting: Waiting & { readonly directory?: DirectoryWrite | undefined },
  work: (tables: readonly TenantTable[]) => Promise<T>,
): Promise<{ result: T; changes: readonly RowChange[] }> {
  const { tables: wanted = [], home = db, databases = [] } = waiting.directory ?? {}
  const settings = {
    session_replication_role: 'replica',
    lock_timeout: String(waiting.waitMs),
    // A command that is cut off must not keep the tenant locked.
    idle_in_transaction_session_timeout: '1min',
  }
  const admit = (at: Database, tables: readonly TenantTable[], whose: string): Promise<unknown> =>
    at.query('select meridian.replay(t, o, array[$3]) from unnest($1::regclass[]) t, unnest($2::text[]) o', [
      tables.map(({ table }) => table),
      operations,
      whose,
    ])
  let committing: 'owner' | 'home' | undefined
  const write = async (): Promise<{ result: T; changes: readonly RowChange[] }> => {
    const isStillAlone = await lockTenant(db, tenant, waiting)
    if (wanted.length > 0 && !(await awaitGlobalRows(db, home, waiting)))
      throw busy("the tenant's owner has not received the latest directory rows from the home")
    for (const { table } of await readTenantTables(db, tenant))
      await db.query(`lock table ${table} in row exclusive mode`)
    const tables = await readTenantTables(db, tenant)
    await admit(db, tables, tenant)
    const before = await countForeignReferences(db, tenant)
    const checkUnvalidatedKeys = await watchUnvalidatedKeys(db, tenant)
    const [keys, others] = [await readGlobalKeys(db), databases.filter((other) => other !== db)]
    await skipInReplay(db, keys)
    const checkGlobalKeys = await watchGlobalKeys(db, tenant, keys, [...tables, ...wanted], others)
    const present: PresentRows = new Map(wanted.map((table) => [table, new Map()]))
    await readPresentRows(db, present)

    const result = await work(tables)
    // An interrupted restore has left directory rows whose parents have come back only now.
    await readPresentRows(db, present)
    const planned = await planChanges(db, present)
    const globalRows = homeTenant((await readInstallation(db)).keyType)
    const isTrial = planned.length > 0 && home !== db
    if (isTrial) await db.query('savepoint trial')
    else if (planned.length > 0) await admit(db, wanted, globalRows)
    const changes = planned.length > 0 ? await tryChanges(db, planned) : []
    await checkDirectoryCounts(db, wanted)
    await checkUnvalidatedKeys()
    await checkGlobalKeys()
    if (isTrial) await db.query('rollback to trial')
    for (const [key, count] of await countForeignReferences(db, tenant))
      if (count < (before.get(key) ?? 0))
        throw new MeridianError(
          'INVALID_ARGUMENT',
          `rows outside the tenant refer to rows that would be deleted, by ${key}. Change those rows first. ${RUN_AGAIN}`,
        )
    // The foreign keys take long to check, so that comes before the last look at the locks.
    await db.query('set constraints pg_temp.constraints immediate')
    const beginCommit = async (): Promise<void> => {
      if (!(await isStillAlone())) throw busy('the range of the tenant changed meanwhile')
      committing = isTrial ? 'home' : 'owner'
    }
    const writeAtHome = async (): Promise<void> => {
      await admit(home, wanted, globalRows)
      await skipInReplay(home, keys)
      await applyChanges(home, changes)
      await home.query('set constraints pg_temp.constraints immediate')
      await beginCommit()
    }
    await (isTrial ? transaction(home, writeAtHome, settings) : beginCommit())
    return { result, changes }
  }
  try {
    return await transaction(db, write, settings)
  } catch (error) {
    if (committing !== 'home') throw explained(error, committing === 'owner')
    throw new MeridianError(
      'UNAVAILABLE',
      `the commit was not confirmed: ${messageOf(error)}. The tenant may have its new directory rows and its old other rows. Run the command again`,
    )
  }
}

function explained(error: unknown, isCommitting: boolean): unknown {
  if (error instanceof MeridianError) return error
  const [code, text] = [String(codeOf(error)), messageOf(error).replace(/^meridian: /, '')]
  if (code === '40001') return busy(`the tenant or the home is moving, or its database takes no writes (${text})`)
  if (code === '55P03' || code === '40P01') return busy('another transaction holds locks of the tenant')
  if (code.startsWith('23'))
    return new MeridianError(
      'INVALID_ARGUMENT',
      `${text}. Add the missing rows outside the tenant, or change those that are in the way. ${RUN_AGAIN}`,
    )
  if (code === '55000')
    return new MeridianError(
      'CONFIG_INVALID',
      `${text}. Give it a plain ENABLE for the time of this command. ${RUN_AGAIN}`,
    )
  if (!isCommitting)
    return new MeridianError(
      code === '42501' ? 'FORBIDDEN' : 'UNAVAILABLE',
      `PostgreSQL: ${text}. No row was changed`,
      { cause: error },
    )
  return new MeridianError(
    'UNAVAILABLE',
    `the commit was not confirmed: ${text}. The tenant has all its old rows or all its new rows. Run the command again`,
  )
}

/** @returns a function that tells whether the locks still exclude all writers. A split or merge gives a shard other locks. */
async function lockTenant(db: Database, tenant: string, { waitMs, signal }: Waiting): Promise<() => Promise<boolean>> {
  const { keyType } = await readInstallation(db)
  const keysSql = `select ${tenantLockSql(keyType)} as kind, opening::integer, fence.version
    from meridian.shard, meridian.fence, (select $1::text::${keyType} as tenant) given
    where start_key <= ${keySql(keyType, '$1::text')} order by start_key desc limit 1`
  type Keys = { kind: number; opening: number | null; version: number }
  const [keys] = await rows<Keys>(db, keysSql, [tenant])
  if (keys === undefined || keys.opening === null) throw busy('the tenant is moving')
  const { kind, opening, version } = keys
  await db.query(`select pg_advisory_xact_lock(${kind}, ${opening}); select pg_advisory_xact_lock(${SHARD_LOCKS}, ${opening});
    select pg_advisory_xact_lock(${FENCE_LOCKS}, generate_series(${version}, ${version + VERSIONS_AHEAD}))`)

  // Writers that began under an earlier state of the fence hold other keys.
  const othersSql = `select from pg_locks where ${SHARED_LOCKS} and pid is distinct from pg_backend_pid()
    and (classid in (${kind}, ${FENCE_LOCKS}, ${LAYOUT_LOCKS})
      or classid = ${SHARD_LOCKS} and not exists (select from meridian.shard where opening = objid::bigint))`
  const isAlone = async (): Promise<boolean> => (await rows(db, othersSql)).length === 0
  if (!(await pollUntil(isAlone, Boolean, { clock: systemClock, signal, everyMs: 50, limitMs: waitMs })))
    throw busy('another transaction still writes the tenant')
  return async () => {
    const [now] = await rows<Keys>(db, keysSql, [tenant])
    return now?.opening === opening && now.version <= version + VERSIONS_AHEAD && (await isAlone())
  }
}

/** For each foreign key that can lead from one tenant to another, a query that counts the references to the tenant `$1`. */
const FOREIGN_REFERENCES = `
select format('the constraint %I of %s', conname, conrelid::regclass) as key,
  format('select count(*) from %s c join %s p on %s where p.%I = %6$L and c.%5$I is distinct from %6$L',
    conrelid::regclass, confrelid::regclass, matches, parent.tenant_column, child.tenant_column, $1::text) as query
from pg_constraint
  join meridian.listed_table child on child.relation = coalesce(pg_partition_root(conrelid), conrelid)
  join meridian.listed_table parent on parent.relation = coalesce(pg_partition_root(confrelid), confrelid),
  lateral (select string_agg(format('p.%I operator(%s.%s) c.%I', p.attname, oprnamespace::regnamespace, oprname, c.attname), ' and ') as matches,
      bool_or((c.attname, p.attname) = (child.tenant_column, parent.tenant_column)) as has_tenant
    from unnest(conkey, confkey, conpfeqop) k (ours, theirs, operator) join pg_operator o on o.oid = operator
      join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, ours)
      join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)) pairs
where contype = 'f' and conparentid = 0 and child.tenant_column <> '' and parent.tenant_column <> '' and not has_tenant`

/** In tenant tables, `meridian.replay` checks only the tenant's own references. This counts those of the others. */
async function countForeignReferences(db: Database, tenant: string): Promise<Map<string, number>> {
  const counts = new Map<string, number>()
  for (const { key, query } of await rows<{ key: string; query: string }>(db, FOREIGN_REFERENCES, [tenant]))
    counts.set(key, Number(await value(db, query)))
  return counts
}
