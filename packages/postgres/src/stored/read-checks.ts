import { setTimeout as delay } from 'node:timers/promises'
import { counted, waitMsOf } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { PROXY_LOCKS, SHARED_LOCKS } from './fence/locks.ts'
import { COPY_LEASE } from './sql/copy-lease-sql.ts'

// The switch of a database's read checks. With the checks on, proxies keep a statement from reading tenants whose
// replicated rows (copies) are missing or stale here. They rely on a copy lease: the database's short-lived promise that
// its copies are complete and recent. The agent, which manages the database, must let those leases end before it deletes a
// copy.

/** Whether proxies check what sessions read in a database. */
export interface ReadChecks {
  readonly isOn: boolean
  /** Statements that the checks would have held, led elsewhere or refused. A crash or a switch begins the count anew. */
  readonly unchecked: number
}

export async function readChecks(db: Database): Promise<ReadChecks> {
  const [found] = await rows<ReadChecks>(
    db,
    `select is_on as "isOn", coalesce(pg_sequence_last_value('meridian.unchecked'), 0)::float8 as unchecked from meridian.read_checks`,
  )
  if (found === undefined) throw new Error('assertion: meridian.read_checks has no row')
  return found
}

/** Turns the checks on or off. Proxies follow within a second. */
export async function switchChecks(db: Database, isOn: boolean): Promise<void> {
  const sql = `update meridian.read_checks set is_on = $1 where is_on <> $1 returning setval('meridian.unchecked', 0)`
  await db.query(sql, [isOn])
}

/** The warning for `status`. Empty if the checks are on. */
export async function uncheckedLines(db: Database, keyspace: string): Promise<string[]> {
  const { isOn, unchecked } = await readChecks(db)
  if (isOn) return []
  return [
    `sessions are not checked, and may read old or missing rows. The checks would have delayed, rerouted or refused ${counted(unchecked, 'statement')}. ` +
      `Switch them on: meridian postgres read-checks ${keyspace} --on`,
  ]
}

/**
 * Waits until all copy leases have ended. Call it after copies are given up and before their rows are deleted, so that no
 * proxy forwards a response that lacks those rows.
 */
export async function outlastCopyLeases(db: Database): Promise<void> {
  await db.query(`select nextval('meridian.purges')`)
  const isRead = `select is_on and exists (select from pg_locks where classid = ${PROXY_LOCKS} and ${SHARED_LOCKS}) from meridian.read_checks`
  if (await value<boolean>(db, isRead)) await delay(waitMsOf(COPY_LEASE.ageMs))
}
