import type { Version } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { durably } from './durably.ts'
import { PRIVILEGES_SQL } from './privileges.ts'
import { TABLE_GUARDS_SQL } from './table-guards.ts'

// The record of the server parameters that Meridian has set in this database's server. A rollout brings numbered versions
// of a parameter set to all regions, and each database's agent applies them with ALTER SYSTEM. With this record, the agent
// can restore earlier values, and apply the version again after a promotion or a restore.

/** The table is created at the first rollout. Physical standbys get it, but not the file that `ALTER SYSTEM` writes. */
export const PARAMETERS_SQL = `
create table if not exists meridian.parameters (
  single boolean primary key default true check (single),
  document json not null
);`

/** A parameter that the agent has set at some time. */
export interface ManagedParameter {
  readonly name: string
  /** Whether `postgresql.auto.conf` of `ParameterRecord.server` may have a value that the agent wrote. */
  readonly isOurs: boolean
  /** What `ALTER SYSTEM` had set before. The agent restores it when the parameter is removed from the set. */
  readonly before: string | null
  /** Our latest values, as `valueSql` gives them. A standby that was cloned meanwhile has one in its file. */
  readonly written: readonly string[]
}

/** What the agent remembers of its parameter set. */
export interface ParameterRecord {
  /** The last version of the parameter set that the agent has reached. */
  readonly version: Version
  /** The values that this version gives the parameters in this region. */
  readonly values: readonly (readonly [name: string, value: string])[]
  readonly touched: readonly ManagedParameter[]
  /** The server and timeline that `touched` is about. */
  readonly server: string
  /** False while `postgresql.auto.conf` may have other values than `values`. */
  readonly isSettled: boolean
}

/** Identifies the server by its system identifier and timeline, so a promotion or a restore changes the result. */
export const serverOf = async (db: Database): Promise<string> =>
  (await value<string>(db, `select system_identifier || '/' || meridian.timeline() from pg_control_system()`)) ?? ''

/** Whether this server has been given the held version. */
export const isApplied = async (db: Database, held: ParameterRecord): Promise<boolean> =>
  held.isSettled && held.server === (await serverOf(db))

const hasTable = async (db: Database): Promise<boolean> =>
  (await value(db, `select to_regclass('meridian.parameters')`)) !== undefined

export async function readParameterRecord(db: Database): Promise<ParameterRecord | undefined> {
  if (!(await hasTable(db))) return undefined
  return value<ParameterRecord>(db, 'select document from meridian.parameters')
}

export async function storeParameterRecord(db: Database, held: ParameterRecord): Promise<void> {
  await durably(db, async () => {
    if (!(await hasTable(db))) await db.query(PARAMETERS_SQL + PRIVILEGES_SQL + TABLE_GUARDS_SQL)
    await db.query(
      'insert into meridian.parameters (document) values ($1) on conflict (single) do update set document = $1',
      [JSON.stringify(held)],
    )
  })
}
