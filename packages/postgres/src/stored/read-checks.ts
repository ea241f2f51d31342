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
  /** Whether sessions that name a tenant are checked too. After an upgrade from 0.6.0, their statements are only counted. */
  readonly checksNamed: boolean
  /** Whether the agent is of an earlier release, which deletes copies without waiting for readers. */
  readonly hasOldAgent: boolean
  /** Statements that the checks would have held, led elsewhere or refused. A crash or a switch begins the count anew. */
  readonly unchecked: number
}

/** The schema of 0.6.0 lacks this table. */
const hasNamedChecks = async (db: Database): Promise<boolean> =>
  (await value<boolean>(db, `select to_regclass('meridian.named_checks') is not null`)) === true

export async function readChecks(db: Database): Promise<ReadChecks> {
  const named = (await hasNamedChecks(db)) ? '(select n.is_on from meridian.named_checks n)' : 'false'
  const [found] = await rows<ReadChecks>(
    db,
    `select is_on as "isOn", is_on and ${named} as "checksNamed", node is not null and not has_agent as "hasOldAgent",
       coalesce(pg_sequence_last_value('meridian.unchecked'), 0)::float8 as unchecked from meridian.read_checks, meridian.agent`,
  )
  if (found === undefined) throw new Error('assertion: meridian.read_checks has no row')
  return found
}

/** Turns the checks on or off. Proxies follow within a second. */
export async function switchChecks(db: Database, isOn: boolean): Promise<void> {
  for (const table of (await hasNamedChecks(db)) ? ['read_checks', 'named_checks'] : ['read_checks'])
    await db.query(
      `update meridian.${table} set is_on = $1 where is_on <> $1 returning setval('meridian.unchecked', 0)`,
      [isOn],
    )
}

/** Records that this database's agent calls {@link outlastCopyLeases} before it deletes rows. */
export async function announceAgent(db: Database): Promise<void> {
  await db.query('update meridian.read_checks set has_agent = true where not has_agent')
}

/** The warning for `status`. Empty if all checks are on. */
export async function uncheckedLines(db: Database, keyspace: string): Promise<string[]> {
  const { isOn, checksNamed, unchecked } = await readChecks(db)
  if (checksNamed) return []
  const risk = isOn
    ? 'sessions that name a tenant are not checked, and may read old or missing rows of other tenants'
    : 'sessions without a tenant are not checked, and may read old or missing rows'
  return [
    `${risk}. The checks would have delayed, rerouted or refused ${counted(unchecked, 'statement')}. ` +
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
