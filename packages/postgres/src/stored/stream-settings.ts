import type { DatabaseAddress } from '../db/address.ts'
import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { SESSION_SETTINGS, startupOptions } from '../db/session-settings.ts'

// The session settings and the connection string of streams, Meridian's subscriptions between regions. WAL senders and
// apply workers inherit the defaults of their database. For example, a `statement_timeout` meant for the application would
// cancel every long initial copy. So Meridian pins safe values on its own role.

/**
 * The settings that can end a stream, hide rows from it, or change a value on its way. PostgreSQL itself sends dates and numbers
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
 * A WAL sender gives up when its subscriber reads nothing for this long, so a slow transaction would restart for ever.
 * These timeouts are raised to `ms` where the server has less. A longer or disabled timeout stays as its operator has set
 * it.
 */
const SENDER_TIMEOUTS = { names: ['wal_sender_timeout', 'tcp_user_timeout'], ms: 60_000 } as const

const ENTRIES = Object.entries(STREAM_SETTINGS).map(([name, text]) => `${name}=${text}`)
const RAISED = SENDER_TIMEOUTS.names.map((name) => `${name}=${SENDER_TIMEOUTS.ms}`)
/**
 * A FROM item with the wanted settings: $1, $2, and two that depend on the server. `client_encoding` is among them because
 * an initial copy arrives in the database's encoding, but is read in the client's.
 */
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
    [ENTRIES, RAISED, SENDER_TIMEOUTS.ms],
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

/** Removes the pinned settings from the connected role. A superuser removes them from any role that has them all. */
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

/** The libpq parameters of a subscription, without its password. The subscribing server reads the files that they name. */
export function streamParameters(address: DatabaseAddress, major: number): Record<string, string | undefined> {
  const { hosts, user, database } = address
  const { sslmode, sslrootcert, sslcert, sslkey } = address.stream ?? address
  return {
    host: hosts.map(({ host }) => host).join(','),
    port: hosts.map(({ port }) => port).join(','),
    user,
    dbname: database,
    sslmode,
    sslrootcert: sslrootcert ?? (sslmode === 'verify-full' && major >= 16 ? 'system' : undefined),
    sslcert,
    sslkey,
    channel_binding: address.typed?.channelBinding,
    options: startupOptions(STREAM_SETTINGS),
    target_session_attrs: 'primary',
    keepalives_idle: '5',
    keepalives_interval: '1',
    tcp_user_timeout: String(SILENCE_MS_MAX),
  }
}

export function conninfoOf(address: DatabaseAddress, password: string | undefined, major: number): string {
  return Object.entries({ ...streamParameters(address, major), password })
    .flatMap(([name, text]) => (text === undefined ? [] : [`${name}='${text.replaceAll(/['\\]/g, '\\$&')}'`]))
    .join(' ')
}
