import { isDeepStrictEqual } from 'node:util'
import { closeStatement, OWN_STATEMENT, parseStatement, statement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import type { StatementWatch } from './statement-watch.ts'
import { FIRST_USER_OID } from './type-lists.ts'
import type { TypeLists } from './type-lists.ts'

/** Values travel as hex of UTF-8, because they can change `client_encoding` on the way. */
const hex = (sql: string): string => `pg_catalog.encode(pg_catalog.convert_to(${sql}, 'UTF8'), 'hex')`
const unhex = (sql: string): string => `pg_catalog.convert_from(pg_catalog.decode(${sql}, 'hex'), 'UTF8')`

const READ = `
select 'setting', ${hex('name')}, ${hex('setting')}, null from pg_catalog.pg_settings
  where source = 'session' and name not in ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable')
union all select 'prepared', name, statement, pg_catalog.array_to_string(parameter_types::pg_catalog.oid[], ' ')
  from pg_catalog.pg_prepared_statements where not from_sql and name <> '${OWN_STATEMENT}'
union all select 'obstacle', what, null, null from (values
  ('temporary tables', exists (select from pg_catalog.pg_depend
    where refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass and refobjid = pg_catalog.pg_my_temp_schema())),
  ('LISTEN', exists (select from pg_catalog.pg_listening_channels())),
  ('advisory locks', exists (select from pg_catalog.pg_locks where locktype = 'advisory' and pid = pg_catalog.pg_backend_pid())),
  ('cursors WITH HOLD', exists (select from pg_catalog.pg_cursors where is_holdable)),
  ('statements made by PREPARE', exists (select from pg_catalog.pg_prepared_statements where from_sql))
) as state (what, found) where found`
const READ_ONE = `select 'setting', ${hex('$1')}, ${hex('pg_catalog.current_setting($1, true)')}`
const SET_ONE = `select pg_catalog.set_config(${unhex('$1')}, ${unhex('$2')}, false)`
/** `pg_settings` hides them. They are set last, and in this order: each may take away the right to set what is before it. */
const IDENTITY = ['session_authorization', 'role']

export interface SessionState {
  /** Names and values, in hex. */
  readonly settings: readonly (readonly string[])[]
  /** The Parse of each named statement. */
  readonly prepared: ReadonlyMap<string, Buffer>
  /** What cannot be made again in another database, in words. */
  readonly obstacles: readonly string[]
}

/** For `ask`. Only the database knows what was rolled back, and what functions did. */
export function stateQuestion(watch: StatementWatch, typeLists: TypeLists, address: string): Buffer[] {
  const names = [...watch.settings, ...IDENTITY].map((name) => [name])
  return [statement(READ, []), statement(READ_ONE, ...names), typeLists.question(address)]
}

/** @param rows the answer to {@link stateQuestion}, and maybe others */
export function stateOf(rows: readonly Row[], watch: StatementWatch): SessionState {
  const settings: string[][] = []
  const prepared = new Map<string, Buffer>()
  const obstacles = watch.hasUnknownSetting ? ['settings whose names the proxy could not read'] : []
  for (const [kind, name = '', value, oids = ''] of rows) {
    if (kind === 'obstacle') obstacles.push(name)
    else if (value === undefined) continue
    else if (kind === 'setting') settings.push([name, value])
    else if (kind === 'prepared') {
      // With 0, the database infers the type.
      const types = (oids.match(/\d+/g) ?? []).map((oid) => (Number(oid) < FIRST_USER_OID ? Number(oid) : 0))
      prepared.set(name, parseStatement(name, value, types))
    }
  }
  return { settings, prepared, obstacles }
}

/** The tenant that the session has set; empty if none. @throws as `ask` */
export async function readTenant(server: ServerConnection, setting: string, signal: AbortSignal): Promise<string> {
  const [row] = await server.ask([statement(READ_ONE, [setting])], signal)
  return Buffer.from(row?.[2] ?? '', 'hex').toString()
}

/**
 * Makes the session in `server` like the one that `state` was read from.
 *
 * @param had the state in which `server` was left; undefined if it is new
 * @throws as `ask`
 */
export async function restoreState(
  server: ServerConnection,
  state: SessionState,
  had: SessionState | undefined,
  unnamed: Buffer | undefined,
  typeLists: TypeLists,
  signal: AbortSignal,
): Promise<void> {
  const differing = (from: SessionState | undefined, to: SessionState | undefined): [string, Buffer][] =>
    [...(from?.prepared ?? [])].filter(([name, parse]) => to?.prepared.get(name)?.equals(parse) !== true)
  if (unnamed === undefined && isDeepStrictEqual(had, state) && typeLists.isCurrent(server.address)) return
  const resets = had === undefined ? [] : ['reset session authorization', 'reset role', 'reset all']
  const messages = [
    ...resets.map((text) => statement(text, [])),
    typeLists.question(server.address),
    statement(SET_ONE, ...state.settings),
    closeStatement(''),
    ...differing(had, state).map(([name]) => closeStatement(name)),
    ...differing(state, had).map(([, parse]) => parse),
  ]
  // The unnamed statement is most often used up, and may be one that cannot be parsed again.
  typeLists.note(server.address, await server.ask(messages, signal, unnamed))
}
