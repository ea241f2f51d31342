// The agent, Meridian's process beside each database, renews the database's right to accept writes (its lease) over
// ordinary connections. If an application's pool takes every slot of `max_connections` while the agent reconnects, the
// lease ends, and a healthy database refuses all writes. Reserved slots prevent that.
import { value } from './connection.ts'
import type { Database } from './connection.ts'

/** The slots to reserve for an agent, and for the agents of other regions that read its database. */
export const RESERVED_CONNECTIONS = 24

/**
 * The value for `max_prepared_transactions`. A transaction that writes both a tenant and global rows (such as users) may need a
 * prepared transaction in the database that owns the global rows. This many can commit there at once, from all regions
 * together.
 */
export const PREPARED_TRANSACTIONS = 64

/** From PostgreSQL 16 on, members of this role may use the slots of `reserved_connections`. */
export const RESERVED_ROLE = 'pg_use_reserved_connections'

/** The setting that reserves slots for the agent. On PostgreSQL 15, the agent is a superuser. */
export const reserveSettingOf = (major: number): string =>
  major < 16 ? 'superuser_reserved_connections' : 'reserved_connections'

/** Whether only reserved slots are free. `backend_type` is NULL for the sessions of roles that the agent is no member of. */
const IS_FULL = `
select count(*) >= current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
  - coalesce(current_setting('reserved_connections', true)::int, 0)
from pg_stat_activity where datid is not null and usesysid is not null and coalesce(backend_type, 'client backend') = 'client backend'`

/** Whether the server was full without the present session, which has therefore taken a reserved slot. */
export const IS_FULL_FOR_OTHERS_SQL: string = `${IS_FULL} and pid <> pg_backend_pid()`

/** A line for `status` while the server refuses the logins of applications. */
export async function fullServerLines(db: Database): Promise<string[]> {
  const line =
    'the database has used up max_connections, except for reserved slots, so it refuses new sessions. ' +
    "Make the application's pools smaller (see pg_stat_activity), or raise max_connections"
  return (await value(db, IS_FULL)) === true ? [line] : []
}
