import type { DatabaseAddress } from '../db/address.ts'
import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { SESSION_SETTINGS, startupOptions } from '../db/session-settings.ts'

/**
 * What can end a stream, hide rows from it, or change a value on its way. PostgreSQL itself sends dates and numbers
 * exactly. The time zone stays, because the application's constraints may depend on it.
 */
const NAMES = [
  'role',
  'row_security',
  'lc_monetary',
  'xmloption',
  'array_nulls',
  'standard_conforming_strings',
  'default_transaction_isolation',
  'default_transaction_read_only',
  'statement_timeout',
  'lock_timeout',
  'idle_session_timeout',
  'idle_in_transaction_session_timeout',
] as const

export const STREAM_SETTINGS: Readonly<Record<string, string>> = Object.fromEntries(
  NAMES.map((name) => [name, SESSION_SETTINGS[name]]),
)

/**
 * A sender gives up when its reader takes nothing for so long, and a slow transaction then begins again for ever. They are
 * raised to this many ms, where the server has less. A longer time, or none, stays as its operator has set it.
 */
const PATIENCE = { names: ['wal_sender_timeout', 'tcp_user_timeout'], ms: 60_000 } as const

const ENTRIES = Object.entries(STREAM_SETTINGS).map(([name, text]) => `${name}=${text}`)
const RAISED = PATIENCE.names.map((name) => `${name}=${PATIENCE.ms}`)
/** With two that depend on the server. A first copy arrives in the database's encoding, but is read in the client's. */
const WANTED = `(select entry, split_part(entry, '=', 1) as name, split_part(entry, '=', 2) as setting
  from unnest($1::text[] || $2::text[] || array['transaction_timeout=0', 'client_encoding=' || getdatabaseencoding()]) entry
  where current_setting(split_part(entry, '=', 1), true) is not null) wanted`
const STORED = `(select pg_get_userbyid(setrole) as role, setconfig from pg_db_role_setting
  where setrole <> 0 and setdatabase = (select oid from pg_database where datname = current_database())) stored`

/** The statements that {@link pinStreamSettings} would run. */
export async function missingStreamSettings(db: Database): Promise<string[]> {
  const missing = await rows<{ sql: string }>(
    db,
    `select format('alter role %I in database %I set %I = %L', session_user, current_database(), name, setting) as sql
     from ${WANTED} where not exists (select from ${STORED} where role = session_user and entry = any(setconfig))
       and (entry <> all($2) or (select reset_val::int from pg_settings s where s.name = wanted.name) between 1 and $3 - 1)`,
    [ENTRIES, RAISED, PATIENCE.ms],
  )
  return missing.map(({ sql }) => sql)
}

/**
 * Stores the settings for the connected role in this database. Nothing else reaches an apply worker, nor the WAL sender
 * of a subscriber whose minor version ignores `options` in a connection string.
 */
export async function pinStreamSettings(db: Database): Promise<void> {
  const missing = await missingStreamSettings(db)
  if (missing.length > 0) await transaction(db, () => db.query(missing.join(';')), { lock_timeout: '1s' })
}

/** Removes them from the connected role. A superuser removes them from the role that has them all. */
export async function unpinStreamSettings(db: Database): Promise<void> {
  const resets = await rows<{ sql: string }>(
    db,
    `select format('alter role %I in database %I reset %I', role, current_database(), name) as sql from ${WANTED}, ${STORED}
     where setconfig @> $1 and (role = session_user or current_setting('is_superuser')::boolean)
       and (entry <> all($2) or entry = any(setconfig))`,
    [ENTRIES, RAISED],
  )
  await db.query(resets.map(({ sql }) => sql).join(';'))
}

/** PostgreSQL ignores `connect_timeout` in a subscription. This ends a connection whose packets are dropped, ms. */
const SILENCE_MS_MAX = 10_000

/** The connection string of libpq. Its files are read by the server of the standby. */
export function conninfoOf(address: DatabaseAddress, password: string | undefined, major: number): string {
  const { hosts, user, database } = address
  const { sslmode, sslrootcert, sslcert, sslkey } = address.stream ?? address
  const fields = {
    host: hosts.map(({ host }) => host).join(','),
    port: hosts.map(({ port }) => port).join(','),
    user,
    password,
    dbname: database,
    sslmode,
    sslrootcert: sslrootcert ?? (sslmode === 'verify-full' && major >= 16 ? 'system' : undefined),
    sslcert,
    sslkey,
    options: startupOptions(STREAM_SETTINGS),
    target_session_attrs: 'primary',
    keepalives_idle: '5',
    keepalives_interval: '1',
    tcp_user_timeout: String(SILENCE_MS_MAX),
  }
  return Object.entries(fields)
    .flatMap(([name, text]) => (text === undefined ? [] : [`${name}='${text.replaceAll(/['\\]/g, '\\$&')}'`]))
    .join(' ')
}
