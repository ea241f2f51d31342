import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName } from '../db/quoting.ts'
import { MAY_READ_ORIGIN } from './sql/worker-restart-sql.ts'

// Change data capture must not mistake Meridian's writes for the application's. For example, a former owner deletes a tenant's
// rows and copies them again, and a consumer would delete them from its search index. So the agent writes under a replication
// origin, as subscriptions do. Origins need privileges, so each such transaction also has a logical decoding message.

/** Only one session can use an origin at a time, so the name of each ends with the process ID of its session. */
export const COPY_ORIGIN_PREFIX = 'meridian_copy_'

const ORIGIN_FUNCTIONS = ['create', 'drop', 'session_setup', 'session_reset', 'session_is_setup'].map(
  (name) => `pg_catalog.pg_replication_origin_${name}`,
)

/** SQL: the connected role can write under a replication origin. */
export const MAY_USE_ORIGINS = `(select bool_and(has_function_privilege(needed, 'execute'))
  from unnest('{${ORIGIN_FUNCTIONS.join()}}'::regproc[]) needed)`

/** The statement with which a superuser lets a role write under a replication origin. */
export const grantOriginsSql = (role: string): string =>
  `grant execute on function ${ORIGIN_FUNCTIONS.join(', ')} to ${quoteName(role)}`

/** Drops the copy origin of this session, and those that ended sessions have left behind. */
export const DROP_COPY_ORIGINS = `do $$
declare
  unused text;
begin
  for unused in select roname from pg_replication_origin where roname ~ '^${COPY_ORIGIN_PREFIX}[0-9]+$' and ${MAY_USE_ORIGINS}
      and not exists (select from pg_stat_activity where roname = '${COPY_ORIGIN_PREFIX}' || pid and pid <> pg_backend_pid()) order by 1 loop
    begin
      perform pg_replication_origin_drop(unused);
    -- Another session has dropped the origin first, or its own session is still exiting.
    exception when undefined_object or object_in_use or internal_error then null;
    end;
  end loop;
end $$`

/** A statement that reports to consumers of logical decoding why Meridian writes in this transaction. */
export const announceWriteSql = (reason: 'copy' | 'migration'): string => `do $$ begin
  perform pg_catalog.pg_logical_emit_message(true, 'meridian', '${reason}'::text);
exception when insufficient_privilege then null;
end $$`

/**
 * Runs the transactions of `work` under a replication origin, if the role has the privileges for that.
 * Meridian's subscriptions skip those transactions too, so `work` must not send a mark (a heartbeat row).
 */
export async function withCopyOrigin<T>(db: Database, work: () => Promise<T>): Promise<T> {
  if (!(await value(db, `select ${MAY_USE_ORIGINS}`))) return work()
  const origin = `'${COPY_ORIGIN_PREFIX}' || pg_backend_pid()`
  const reset = (): Promise<unknown> => db.query(`select pg_replication_origin_session_reset(); ${DROP_COPY_ORIGINS}`)
  await db.query(DROP_COPY_ORIGINS)
  await db.query(`select pg_replication_origin_create(${origin})`)
  await db.query(`select pg_replication_origin_session_setup(${origin})`)
  const result = await work().catch(async (error: unknown) => {
    // On a broken connection the first error is the one to report.
    await reset().catch(() => {})
    throw error
  })
  await reset()
  return result
}

/**
 * An SQL expression for the LSN up to which a subscription has applied. `oid` is SQL for the subscription's oid, after which its
 * replication origin is named. Managed services grant one function or the other.
 */
export async function originProgressSql(db: Database, oid: string): Promise<string> {
  return (await value(db, `select ${MAY_READ_ORIGIN.progress}`))
    ? `pg_replication_origin_progress('pg_' || ${oid}, true)`
    : `(select nullif(remote_lsn, '0/0') from pg_show_replication_origin_status() where external_id = 'pg_' || ${oid})`
}
