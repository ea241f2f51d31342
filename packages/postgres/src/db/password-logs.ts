import { rows } from './connection.ts'
import type { Database } from './connection.ts'

// Keeps passwords out of the server's log and statistics. CREATE SUBSCRIPTION needs a password in its connection string, so
// Meridian sends that statement as a parameter to a function that executes it. Some logging settings record even that.

/** A setting under which PostgreSQL would record a password that is sent as a parameter, and used inside a function. */
export interface PasswordLog {
  /** The setting to change. */
  readonly name: string
  /** The value of the setting `name` that keeps the password from being recorded. */
  readonly safe: string
  /** The setting that has turned the recording on. */
  readonly cause: string
  /** Whether the password is always recorded. Otherwise that takes a slow, sampled or failed statement. */
  readonly isCertain: boolean
  /** Whether the connected role may change the setting `name`. */
  readonly isSettable: boolean
}

/** Lists the settings that would record a password now. With the safe values, pgaudit still records that the statement ran. */
const PASSWORD_LOGS = `
select distinct on (s.name) s.name, safe, cause, certain as "isCertain",
       s.context = 'user' or has_parameter_privilege(s.name, 'set') as "isSettable"
from (values
  ('pgaudit.log_statement', 'off', 'pgaudit.log', 'ddl|all', true),
  ('pgaudit.log_parameter', 'off', 'pgaudit.log', 'read|function|all', true),
  ('pg_stat_statements.track_utility', 'off', 'pg_stat_statements.track', 'all', true),
  ('log_parameter_max_length', '0', 'log_statement', 'all', true),
  ('log_parameter_max_length', '0', 'log_min_duration_statement', '^0$', true),
  ('log_parameter_max_length', '0', 'log_min_duration_statement', '^[1-9]', false),
  ('log_parameter_max_length', '0', 'log_min_duration_sample', '^[0-9]', false),
  ('log_parameter_max_length', '0', 'log_transaction_sample_rate', '[1-9]', false),
  ('log_parameter_max_length_on_error', '0', 'log_parameter_max_length_on_error', '', false),
  ('auto_explain.log_parameter_max_length', '0', 'auto_explain.log_min_duration', '^[0-9]', false)
) risk (name, safe, cause, pattern, certain)
  join pg_settings s on s.name = risk.name and s.setting <> safe
  join pg_settings c on c.name = cause and c.setting ~* pattern
order by s.name, certain desc`

export const readPasswordLogs = (db: Database): Promise<PasswordLog[]> => rows<PasswordLog>(db, PASSWORD_LOGS)

/**
 * Runs statements that hold a password, with safe values for the settings that the role may change.
 * `meridian postgres check` reports the other settings.
 */
export async function withoutPasswordLogs<T>(db: Database, work: () => Promise<T>): Promise<T> {
  const logs = (await readPasswordLogs(db)).filter(({ isSettable }) => isSettable)
  if (logs.length === 0) return work()
  await db.query(logs.map(({ name, safe }) => `set ${name} = ${safe}`).join(';'))
  try {
    return await work()
  } finally {
    // This fails in a transaction that has failed, whose end takes the settings back.
    await db.query(logs.map(({ name }) => `reset ${name}`).join(';')).catch(() => {})
  }
}
