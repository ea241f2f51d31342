// Carries a session's settings, role and prepared statements to another database when its tenant moves, so that the client
// notices nothing. The state is read with SQL from the old connection, and restored in the new one. Obstacles, such as
// temporary tables, cannot be carried. The file also reads the settings that name the tenant.

import { FIRST_USER_OID } from '../oids/type-lists.ts'
import type { TypeLists } from '../oids/type-lists.ts'
import { closeStatement, OWN_STATEMENT, parseStatement, statement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { OBSTACLES_SQL, obstaclesOf } from '../sql/obstacles.ts'
import type { StatementWatch } from '../sql/statement-watch.ts'
import { Fields } from '../wire/messages.ts'
import { SqlError } from '../wire/sql-error.ts'
import {
  askOwn,
  BEGIN,
  beginOwn,
  COMMIT,
  OWN_SEARCH_PATH,
  TIMEOUTS,
  timeoutsOf,
  withoutTimeouts,
} from './own-queries.ts'

/** Values travel as hex of UTF-8, because they can change `client_encoding` on the way. */
const hex = (sql: string): string => `pg_catalog.encode(pg_catalog.convert_to(${sql}, 'UTF8'), 'hex')`
const unhex = (sql: string): string => `pg_catalog.convert_from(pg_catalog.decode(${sql}, 'hex'), 'UTF8')`

/** The settings that the proxy changes for its own queries, and therefore reads first. */
const OWN = ['search_path', ...TIMEOUTS]
const READ = `
select 'setting', ${hex('name')}, ${hex('setting')}, null from pg_catalog.pg_settings
  where source = 'session' and name not in ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable', '${OWN.join("', '")}')
union all select 'prepared', name, statement, pg_catalog.array_to_string(parameter_types::pg_catalog.oid[], ' ')
  from pg_catalog.pg_prepared_statements where not from_sql and name <> '${OWN_STATEMENT}'
union all ${OBSTACLES_SQL}`
const READ_ONE = `select 'setting', ${hex('$1')}, ${hex('pg_catalog.current_setting($1, true)')}`
const READ_SEARCH_PATH = statement(READ_ONE, ['search_path'])
const SET_LOCAL = 'select from pg_catalog.set_config($1, $2, true)'
const READ_TENANTS = `select ${hex('name')}, ${hex('pg_catalog.current_setting(name, true)')} from pg_catalog.unnest($1::pg_catalog.text[]) name`
const SET_ONE = `select pg_catalog.set_config(${unhex('$1')}, ${unhex('$2')}, false)`
/**
 * The settings of identity, which `pg_settings` hides. They are set last, and in this order: each may take away the right to
 * set what is before it.
 */
const IDENTITY = ['session_authorization', 'role']
const RESETS = ['reset session authorization', 'reset role', 'reset all', 'discard sequences'].map((sql) =>
  statement(sql, []),
)
const RESTORED = statement('commit -- the state is restored', [])

const toHex = (text: string): string => Buffer.from(text).toString('hex')
const fromHex = (text = ''): string => Buffer.from(text, 'hex').toString()

export interface SessionState {
  /** Names and values, in hex. */
  readonly settings: readonly (readonly string[])[]
  /** The Parse of each named statement. */
  readonly prepared: ReadonlyMap<string, Buffer>
  /** What cannot be made again in another database, in words. */
  readonly obstacles: readonly string[]
}

/** Builds the queries that read a session's state. Only the database knows what was rolled back, and what functions did. */
export function stateQuestion(watch: StatementWatch, typeLists: TypeLists, server: ServerConnection): Buffer[] {
  return [
    BEGIN,
    ...showTimeouts(server),
    ...withoutTimeouts(server),
    READ_SEARCH_PATH,
    OWN_SEARCH_PATH,
    ...readRest(watch, typeLists, server),
    COMMIT,
  ]
}

/** Like {@link stateQuestion}, but for the implicit transaction of one batch, in which SET LOCAL would log a warning. */
export function stateQuestionWithoutBlock(
  watch: StatementWatch,
  typeLists: TypeLists,
  server: ServerConnection,
): Buffer[] {
  const own = [...timeoutsOf(server).map((name) => [name, '0']), ['search_path', 'pg_catalog, pg_temp']]
  return [
    ...showTimeouts(server),
    READ_SEARCH_PATH,
    statement(SET_LOCAL, ...own),
    ...readRest(watch, typeLists, server),
  ]
}

/** Each SHOW returns a row of one column. */
const showTimeouts = (server: ServerConnection): Buffer[] =>
  timeoutsOf(server).map((name) => statement(`show ${name}`, []))

const readRest = (watch: StatementWatch, typeLists: TypeLists, server: ServerConnection): Buffer[] => [
  statement(READ, []),
  statement(READ_ONE, ...[...watch.settings, ...IDENTITY].map((name) => [name])),
  typeLists.question(server.address),
]

/** Whether a custom setting is defined in a session with this state, if only as the empty string. */
export function hasSetting({ settings }: SessionState, name: string): boolean {
  const wanted = toHex(name)
  return settings.some(([each]) => each === wanted)
}

/**
 * Parses a session's state.
 *
 * @param rows the result of {@link stateQuestion}, and maybe other rows
 * @param missing the Parse of each statement that the present database could not prepare
 */
export function stateOf(
  rows: readonly Row[],
  watch: StatementWatch,
  missing: ReadonlyMap<string, Buffer>,
): SessionState {
  const settings: string[][] = []
  const prepared = new Map(missing.entries().filter(([name]) => name !== ''))
  for (const [kind, name = '', value, oids = ''] of rows) {
    if (value === undefined) continue
    if (kind === 'setting') settings.push([name, value])
    else if (kind === 'prepared') {
      // With 0, the database infers the type. Each database has its own OIDs for user-defined types, so the client's are
      // kept.
      const declared = watch.typesOf(name)
      const types = (oids.match(/\d+/g) ?? []).map((oid, at) =>
        Number(oid) < FIRST_USER_OID ? Number(oid) : (declared[at] ?? 0),
      )
      prepared.set(name, parseStatement(name, value, types))
    }
  }
  // The timeouts are the one-column rows of SHOW before the first setting. They are reversed to set `statement_timeout` last.
  const end = rows.findIndex(([kind]) => kind === 'setting')
  const start = rows.slice(0, end).findLastIndex((row) => row.length !== 1) + 1
  const shown = rows.slice(start, end).map(([value = ''], at) => [toHex(TIMEOUTS[at] ?? ''), toHex(value)])
  return { settings: [...settings, ...shown.toReversed()], prepared, obstacles: obstaclesOf(rows, watch) }
}

/** Reads what keeps the session in its database. Call it only between transactions. @throws as `ServerConnection.ask` */
export async function readObstacles(
  server: ServerConnection,
  watch: StatementWatch,
  signal: AbortSignal,
): Promise<string[]> {
  const messages = [...beginOwn(server), statement(OBSTACLES_SQL, []), COMMIT]
  return obstaclesOf(await askOwn(server, signal, () => server.ask(messages, signal)), watch)
}

/** Each setting that can name the tenant, with its value, which is empty if it has none. */
export type Tenants = (readonly [string, string])[]

const tenantsOf = (rows: readonly Row[]): Tenants => rows.map(([name, value]) => [fromHex(name), fromHex(value)])

/** Reads the tenant settings between transactions. @throws as `ServerConnection.ask` */
export async function readTenants(
  server: ServerConnection,
  settings: readonly string[],
  signal: AbortSignal,
): Promise<Tenants> {
  const messages = [...beginOwn(server), statement(READ_TENANTS, [`{${settings.join()}}`]), COMMIT]
  return tenantsOf(await askOwn(server, signal, () => server.ask(messages, signal)))
}

/** Reads the tenant settings inside the client's transaction. @throws as `ServerConnection.peek` */
export async function peekTenants(
  server: ServerConnection,
  settings: readonly string[],
  signal: AbortSignal,
): Promise<Tenants> {
  return tenantsOf(await server.peek(READ_TENANTS, [`{${settings.join()}}`], signal))
}

/** The messages that leave a session only the settings of `state`, and its named statements. */
export function resetTo(server: ServerConnection, state: SessionState, ...questions: Buffer[]): Buffer[] {
  // An older server has no `transaction_timeout`.
  const unknown = TIMEOUTS.slice(timeoutsOf(server).length).map(toHex)
  const settings = state.settings.filter(([name = '', value]) => !unknown.includes(name) || value !== toHex('0'))
  return [
    closeStatement(''),
    BEGIN,
    ...withoutTimeouts(server),
    ...RESETS,
    ...withoutTimeouts(server),
    OWN_SEARCH_PATH,
    ...questions,
    statement(SET_ONE, ...settings),
    RESTORED,
  ]
}

/** Whether `statement_timeout` is below a second, and so may cancel a query of the proxy before that has lifted it. */
export const hasShortTimeout = ({ settings }: SessionState): boolean =>
  settings.some(([name, value]) => fromHex(name) === 'statement_timeout' && /^\d{1,3}ms$/.test(fromHex(value)))

/**
 * Makes the session in `server` like the one that `state` was read from. Nothing else of it is left.
 *
 * @param has the statements that `server` has prepared
 * @returns the Parse of each statement that is missing, because it cannot be prepared now
 * @throws as `ask`
 */
export async function restoreState(
  server: ServerConnection,
  state: SessionState,
  has: ReadonlyMap<string, Buffer>,
  unnamed: Buffer | undefined,
  typeLists: TypeLists,
  signal: AbortSignal,
): Promise<Map<string, Buffer>> {
  const differing = (from: typeof has, to: typeof has): [string, Buffer][] =>
    [...from].filter(([name, parse]) => to.get(name)?.equals(parse) !== true)
  const lacking = differing(state.prepared, has)
  // Statements with user-defined parameter types are prepared at their first use, because only the session can translate
  // their OIDs.
  const later = lacking.filter(([, parse]) => hasUserTypes(parse))
  const wanted = lacking.filter(([, parse]) => !hasUserTypes(parse))
  const messages = [
    ...[...differing(has, state.prepared), ...lacking].map(([name]) => closeStatement(name)),
    ...resetTo(server, state, typeLists.question(server.address)),
  ]
  // The unnamed statement is most often used up, and may be one that cannot be parsed again.
  const batches = [Buffer.concat(messages), ...wanted.map(([, parse]) => parse), ...(unnamed ? [unnamed] : [])]
  const parsed = await askOwn(server, signal, async () => {
    const [rows = [], ...rest] = await server.askEach(batches, signal)
    if (rows instanceof SqlError) throw rows
    typeLists.note(server.address, rows)
    return rest
  })
  return new Map([...later, ...wanted.filter((_, at) => parsed[at] instanceof SqlError)])
}

function hasUserTypes(parse: Buffer): boolean {
  const fields = new Fields(parse)
  fields.string()
  fields.string()
  return Array.from({ length: fields.int16() }, () => fields.int32() >>> 0).some((oid) => oid >= FIRST_USER_OID)
}
