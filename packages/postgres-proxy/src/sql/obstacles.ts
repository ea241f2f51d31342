// An obstacle is session state that the proxy cannot recreate in another database, such as a temporary table. The proxy asks
// for obstacles before it moves a session, and fails instead of losing them silently.

import { IS_APPLICATION_LOCK } from '@meridian/postgres'
import { refusal } from '@meridian/postgres/routing'
import type { Row } from '../server-connection.ts'
import { refusalError } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import type { StatementWatch } from './statement-watch.ts'

/**
 * The obstacles that work only at the home: the database that owns the global tables, and in which sessions of all regions
 * share their advisory locks and notifications.
 */
export const HOME_OBSTACLES: readonly string[] = ['LISTEN', 'advisory locks']

/** Tests whether the application holds advisory locks on this connection. Those that the fence takes on each write do not count. */
export const HAS_ADVISORY_LOCKS = `exists (select from pg_catalog.pg_locks
  where locktype = 'advisory' and pid = pg_catalog.pg_backend_pid() and ${IS_APPLICATION_LOCK})`

/**
 * Returns one row for each kind of obstacle that the session has. Its first column tells these rows from those of the other
 * queries for a session's state, which may be sent with it.
 */
export const OBSTACLES_SQL = `select 'obstacle', what, null, null from (values
  ('temporary tables', exists (select from pg_catalog.pg_depend
    where refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass and refobjid = pg_catalog.pg_my_temp_schema())),
  ('LISTEN', exists (select from pg_catalog.pg_listening_channels())),
  ('advisory locks', ${HAS_ADVISORY_LOCKS}),
  ('cursors WITH HOLD', exists (select from pg_catalog.pg_cursors where is_holdable)),
  ('statements made by PREPARE', exists (select from pg_catalog.pg_prepared_statements where from_sql))
) as state (what, found) where found`

/**
 * What keeps a session in its database, in words.
 *
 * @param rows the response to {@link OBSTACLES_SQL}, and maybe others
 * @param watch has read the session's statements for the names of custom settings, which PostgreSQL does not list. A setting with
 * an unknown name cannot be copied.
 */
export const obstaclesOf = (rows: readonly Row[], watch: StatementWatch): string[] => [
  ...(watch.hasUnknownSetting ? ['settings whose names the proxy could not read'] : []),
  ...rows.flatMap(([kind, name = '']) => (kind === 'obstacle' ? name : [])),
]

/** Returns the error for a transaction that needs another database, while these obstacles keep its session here. */
export const cannotLeave = (obstacles: readonly string[]): SqlError =>
  refusalError(refusal('session-cannot-leave', { state: obstacles.join(' and ') }))
