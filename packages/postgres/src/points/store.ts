import { codeOf, MeridianError } from '@meridian/topology'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { recoveryTime } from './target.ts'
import type { RecoveryTarget } from './target.ts'

// Stores restore points. Each database has the targets of all, so one survivor is enough to show them. They have no tenant data.

const UNDEFINED_TABLE = '42P01'

export interface RestorePoint {
  readonly keyspace: string
  readonly name: string
  /** In ISO 8601. This is no recovery target. */
  readonly createdAt: string
  readonly pausedMs: number
  readonly targets: readonly RecoveryTarget[]
}

export async function readPoints(db: Database): Promise<RestorePoint[]> {
  try {
    const found = await rows<{ document: RestorePoint }>(db, 'select document from meridian.restore_point')
    // Release 0.7.0 stored times with the suffix `Z`.
    return found.map(({ document }) => ({
      ...document,
      targets: document.targets.map((target) => ({ ...target, time: recoveryTime(Date.parse(target.time)) })),
    }))
  } catch (error) {
    if (codeOf(error) !== UNDEFINED_TABLE) throw error
    throw new MeridianError(
      'VERSION_MISMATCH',
      'a database has the schema of an earlier release, without restore points. Upgrade it: meridian postgres install',
    )
  }
}

/** Also ends the present WAL segment if the role may do so, because PostgreSQL archives only finished segments. */
export async function storePoint(db: Database, point: RestorePoint): Promise<void> {
  await db.query('insert into meridian.restore_point values ($1, $2) returning meridian.durable()', [point.name, point])
  await db.query(`do $$ begin
    if current_setting('archive_mode') <> 'off' and has_function_privilege('pg_switch_wal()', 'execute') then perform pg_switch_wal(); end if;
  end $$`)
}
