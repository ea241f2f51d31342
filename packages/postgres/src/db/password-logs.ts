import { rows, value } from './connection.ts'
import type { Database } from './connection.ts'

// Keeps passwords and SCRAM secrets out of the server's log and statistics, when Meridian creates subscriptions or copies
// roles.
//
// Many settings log a statement with its parameters, but none logs a result. So the server returns a one-time pad, Meridian
// sends the secret encrypted with it ("sealed"), and the statement decrypts it. CREATE SUBSCRIPTION and ALTER ROLE need the
// secret in their text, so PL/pgSQL executes them. A few settings record even such nested statements, and `withoutPasswordLogs`
// switches those off meanwhile.

/** A setting under which PostgreSQL would record a password that a nested statement has. */
export interface PasswordLog {
  /** The setting to change. */
  readonly name: string
  /** The value of the setting `name` that keeps the password from being recorded. */
  readonly safe: string
  /** The setting that has turned the recording on. */
  readonly cause: string
  /** Whether the password is always recorded. Otherwise that takes a statement that waits for a lock. */
  readonly isCertain: boolean
  /** Whether the connected role may change the setting `name`. */
  readonly isSettable: boolean
}

/**
 * Lists the settings that would record a password now. Each row of `risk` says: if the setting `cause` matches `pattern`, a
 * password is recorded unless `name` has the value `safe`. With the safe values, pgaudit still records that the statement ran.
 */
const PASSWORD_LOGS = `
select distinct on (s.name) s.name, safe, cause, certain as "isCertain",
       s.context = 'user' or has_parameter_privilege(s.name, 'set') as "isSettable"
from (values
  ('pgaudit.log_statement', 'off', 'pgaudit.log', 'ddl|all', true),
  ('pgaudit.log_parameter', 'off', 'pgaudit.log', 'read|function|all', true),
  ('pg_stat_statements.track_utility', 'off', 'pg_stat_statements.track', 'all', true),
  ('debug_print_parse', 'off', 'debug_print_parse', 'on', true),
  ('debug_print_rewritten', 'off', 'debug_print_rewritten', 'on', true),
  ('debug_print_plan', 'off', 'debug_print_plan', 'on', true),
  ('log_lock_waits', 'off', 'log_lock_waits', 'on', false)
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

/** The custom setting in which a session keeps its one-time pad. */
const PAD = 'meridian.pad'
/** Stores $1 random bytes in the session, as hex, and returns them. Hashed random uuids supply them, 32 at a time. */
const NEW_PAD = `select set_config('${PAD}', left(string_agg(encode(sha256(uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid())), 'hex'), ''), 2 * $1::int), false)
  from generate_series(0, $1::int / 32)`

/** Encrypts a text for {@link unsealed} in the same session, and returns hex. The result is valid until the next call. */
export async function seal(db: Database, text: string): Promise<string> {
  const bytes = Buffer.from(text)
  const pad = Buffer.from((await value<string>(db, NEW_PAD, [bytes.length])) ?? '', 'hex')
  return Buffer.from(bytes.map((byte, at) => byte ^ pad.readUInt8(at))).toString('hex')
}

/**
 * SQL for the XOR, as `bytea`, of two hex texts of equal length. `substr` drops the 4 bytes of length that `varbit_send` puts
 * first. It is no stored function, because it must work before Meridian is installed in the database.
 */
export const xorSql = (a: string, b: string): string =>
  `substr(varbit_send(('x' || ${a})::varbit # ('x' || ${b})::varbit), 5)`

/** SQL for the original text. @param sealed SQL for a result of {@link seal}, such as `$1` */
export const unsealed = (sealed: string): string =>
  `convert_from(${xorSql(`${sealed}::text`, `current_setting('${PAD}')`)}, 'UTF8')`

/**
 * Runs statements that hold passwords, in one transaction. An error is raised again with only its SQLSTATE and message, because
 * its context or detail could show a password. This works before Meridian is installed in the database.
 */
export function executeSecretly(db: Database, statements: readonly string[]): Promise<void> {
  return withoutPasswordLogs(db, async () => {
    const sealed = await seal(db, JSON.stringify(statements))
    await db.query(`do $$
declare
  statements text[] := array(select json_array_elements_text(${unsealed(`'${sealed}'`)}::json));
  statement text;
begin
  foreach statement in array statements loop execute statement; end loop;
exception when others or query_canceled then
  raise exception using errcode = sqlstate, message = sqlerrm;
end $$`)
  })
}
