// The two regions in which the routing cases run. They have real databases, streams, agents and region servers.

import { readFileSync } from 'node:fs'
import { silentLogger } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { reasonIn } from '@meridian/postgres/routing'
import { SeenStatements, shownText } from '@meridian/postgres/forecast'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer } from '@meridian/postgres/testing'
import type { SeenStatement } from '@meridian/protocol'
import { startTcpCutter } from '@meridian/testkit'
import type { TcpCutter } from '@meridian/testkit'
import pg from 'pg'
import type { Client, QueryResult } from 'pg'
import { PostgresProxy, Users } from '../../../packages/postgres-proxy/src/index.ts'
import { ddlGuardStep } from '../../../packages/postgres/src/setup/install/ddl-guard.ts'
import { proxyOf } from '../postgres-reads.ts'
import { startPostgresRegions } from '../postgres-regions.ts'
import type { PostgresRegions } from '../postgres-regions.ts'
import type { Region, RoutingCase } from './case-file.ts'

const DATABASE = 'routing'
export const TENANT_TABLES = [
  'teams',
  'accounts',
  'cards',
  'members',
  'events',
  'mails',
  'labels',
  'quotas',
  'guests',
  'secrets',
  'visits',
  'logs',
]
export const CHILD_TABLES = [{ name: 'addresses', via: ['account', 'log'] }]
export const GLOBAL_TABLES = ['people', 'ranks', 'audit']
/** The application, the owner of its tables, and the superuser. */
const LOGINS = ['app', 'meridian', 'postgres']
const ROWS = `
  insert into people values (1, 'ann', 1), (2, 'bob', 57), (3, 'cat', null);
  insert into ranks values (1, 1), (2, 2);
  insert into accounts values (1, 101, 'ann@one', 10), (2, 102, 'cat@two', 20), (57, 157, 'bob@far', 570);
  insert into cards values (1, 101), (57, 157);
  insert into members values (1, 1), (57, 2);
  insert into mails values (1, 1), (2, null), (57, 57);
  insert into quotas values (57, 0), (1, 0);
  insert into guests values (57, 2);
  insert into visits values ('a', 0, 1, true), ('a', 1, 57, false);
  insert into logs values (1, 1, 101), (2, null, null), (57, 57, 157);
  insert into addresses (account, log) values (101, null), (null, 1), (157, null);
  insert into secrets values (1, 'near'), (57, 'far')`
/** Keeps the ids that `eu` generates apart from those of `us`, as interleaved sequences would. */
const SEPARATE_IDS = `select setval(name, 1000000) from unnest('{audit_id_seq, addresses_id_seq, teams_tenant_seq, events_id_seq}'::regclass[]) name`
/** Matches what the proxy adds to a statement with SKIP LOCKED. */
const OWNED_ROWS = /, lateral .*? "meridian owned"/
/** How long a statement may wait during an outage. Otherwise it may wait for a minute, so that a busy machine fails none. */
const OUTAGE_HOLD_MS = 3_000

/** What the proxy has done with one statement. */
export interface Observation {
  /** The last database that has received the statement. */
  readonly region: Region | undefined
  /** Why the proxy has sent it to another database. */
  readonly route: string | undefined
  readonly error: { readonly code: string; readonly reason: string | undefined; readonly message: string } | undefined
  /** The commands, row counts and rows. */
  readonly result: string
}

export type Recorded = Pick<SeenStatement, 'text' | 'need' | 'why' | 'route'>

/** Keeps each statement that a proxy counts for the dry run of a move. */
class Recorder extends SeenStatements {
  readonly recorded: Recorded[] = []

  override count(...[analysis, needed]: Parameters<SeenStatements['count']>): void {
    this.recorded.push({ text: shownText(analysis.shape), ...needed })
  }
}

export class CaseCluster {
  readonly regions: PostgresRegions
  /** A session of the superuser in the database of `us`. */
  readonly admin: Client
  readonly recorder = new Recorder()
  #outage: 'streams' | 'region' | undefined
  readonly #stack: AsyncDisposableStack
  /** The proxies reach each database through one of these, by its port. */
  readonly #taps = new Map<string, TcpCutter>()
  readonly #proxies = new Map<string, Awaited<ReturnType<typeof proxyOf>>>()
  /** The sessions of `ask`, by their proxies. */
  readonly #sessions = new Map<object, Client>()
  #current: { readonly sql: string; region?: Region; route?: string | undefined } | undefined

  private constructor(stack: AsyncDisposableStack, regions: PostgresRegions, admin: Client) {
    this.#stack = stack
    this.regions = regions
    this.admin = admin
  }

  /** Afterwards `us` is the home and owns all tenants, and `eu` has a copy of them. */
  static async start(stack: AsyncDisposableStack, servers: readonly PostgresServer[]): Promise<CaseCluster> {
    const schema = readFileSync(new URL('schema.sql', import.meta.url), 'utf8')
    const tables = { tables: [...TENANT_TABLES, ...CHILD_TABLES], global: GLOBAL_TABLES, local: ['jobs'] }
    const regions = stack.use(await startPostgresRegions({ servers, schema, ...tables, database: DATABASE }))
    await regions.open()
    await regions.settled()
    await regions.until('the rows are inserted', () => regions.us.sql(ROWS))
    await regions.eu.sql(SEPARATE_IDS)
    const cluster = new CaseCluster(stack, regions, await regions.us.database.connect('postgres'))
    for (const admin of [cluster.admin, await regions.eu.database.connect('postgres')])
      await admin.query('create schema statistics; create extension pg_stat_statements schema statistics')
    // Only a superuser can install the guard against DDL, or create a replication origin.
    await cluster.admin.query(ddlGuardStep('shop').sql)
    await cluster.admin.query(`select pg_replication_origin_create('feed')`)
    for (const [at, { port }] of servers.entries()) await cluster.#tap(at === 0 ? 'us' : 'eu', `127.0.0.1:${port}`)
    return cluster
  }

  /** Cuts the streams between the databases. With `region`, the proxy of `us` cannot reach the database of `eu` either. */
  setOutage(outage: 'streams' | 'region' | undefined): void {
    this.#outage = outage
    this.regions.cutStreams('eu', outage !== undefined)
    if (outage !== 'region') return
    const [, tapOfEu] = this.#taps.values()
    tapOfEu?.cutAll()
    // The cut ends each session of `ask` that is in the database of `eu`.
    this.#sessions.clear()
  }

  /** Runs one statement in a session without a tenant, which stays open for the next call. */
  async ask(region: Region, sql: string): Promise<Observation> {
    const proxy = await this.#proxy(region)
    const client = this.#sessions.get(proxy) ?? (await proxy.connect())
    this.#sessions.set(proxy, client)
    const observation = await this.#observe(client, sql)
    // An error without a name may have ended the session.
    if (observation.error !== undefined && observation.error.reason === undefined) this.#sessions.delete(proxy)
    return observation
  }

  /** Runs the statements of a case in a new session. What it has not committed is rolled back. */
  async run({ session, steps }: Pick<RoutingCase, 'session' | 'steps'>): Promise<Observation[]> {
    const { login } = await this.#proxy(session.proxy)
    const database = session.tenant === undefined ? 'shop' : `shop/${session.tenant}`
    const client = new pg.Client({ ...login, user: session.user, database }).on('error', () => {})
    await client.connect()
    try {
      return await Array.fromAsync(steps, ({ sql }) => this.#observe(client, sql))
    } finally {
      await client.end()
      if (steps.some(({ sql }) => sql.startsWith('PREPARE TRANSACTION'))) await this.#rollBackPrepared()
    }
  }

  async #observe(client: Client, line: string): Promise<Observation> {
    const [, sql = '', command, rest = ''] = /^(.*?)(?: \\(bind|stdin) (.*))?$/.exec(line) ?? []
    this.#current = { sql }
    const current = this.#current
    try {
      const values = command === 'bind' ? rest.split(' ') : []
      const sent =
        command === 'stdin' ? copyIn(client, sql, rest) : client.query({ text: sql, values, rowMode: 'array' })
      const results = [await sent].flat().map((each) => [each.command, each.rowCount, each.rows])
      return { region: current.region, route: current.route, error: undefined, result: JSON.stringify(results) }
    } catch (error) {
      if (!(error instanceof pg.DatabaseError)) throw error
      const { code = '', detail, message } = error
      const reason = reasonIn(detail)
      return { region: current.region, route: current.route, error: { code, reason, message }, result: code }
    }
  }

  async #tap(region: Region, address: string): Promise<void> {
    const tap = this.#stack.use(await startTcpCutter(address))
    tap.onBytes('upstream', (_, bytes) => {
      if (region === 'eu' && this.#outage === 'region') return 'cut'
      const text = bytes.toString().replace(OWNED_ROWS, '')
      if (this.#current !== undefined && text.includes(this.#current.sql)) this.#current.region = region
      return 'pass'
    })
    this.#taps.set(address, tap)
  }

  async #proxy(region: Region): ReturnType<typeof proxyOf> {
    const holdMs = this.#outage === undefined || region === 'eu' ? 60_000 : OUTAGE_HOLD_MS
    const known = this.#proxies.get(`${region} ${holdMs}`)
    if (known !== undefined) return known
    const log: Logger = {
      ...silentLogger,
      child: () => log,
      debug: (fields, event) => {
        if (event === 'statement routed' && this.#current) this.#current.route = Reflect.get(fields, 'reason')
      },
    }
    const users = new Users(LOGINS.map((user) => `"${user}" "${TEST_PASSWORD}"`).join('\n'), 'users')
    const wayTo = (address: string) => Promise.resolve({ via: this.#taps.get(address)?.address })
    const options = { log, users: () => users, statements: this.recorder, limits: { holdMs, drainMs: 0 } }
    const proxy = await proxyOf(this.#stack, this.regions, region, DATABASE, PostgresProxy, wayTo, options)
    this.#proxies.set(`${region} ${holdMs}`, proxy)
    return proxy
  }

  async #rollBackPrepared(): Promise<void> {
    for (const { database } of this.regions.sites) {
      const admin = await database.session('postgres')
      const { rowCount } = await admin.query(`select from pg_prepared_xacts where gid = 'order'`)
      if (rowCount === 1) await admin.query(`rollback prepared 'order'`)
      await admin.end()
    }
  }
}

/** Runs a COPY FROM STDIN with one row, whose values are separated by spaces. */
function copyIn(client: Client, sql: string, row: string): Promise<QueryResult> {
  const { promise, resolve, reject } = Promise.withResolvers<QueryResult>()
  const query = new pg.Query(sql, (error, result) => (error ? reject(error) : resolve(result as QueryResult)))
  const handleCopyInResponse = (connection): void => {
    connection.sendCopyFromChunk(Buffer.from(`${row.replaceAll(' ', '\t')}\n`))
    connection.endCopyFrom()
  }
  client.query(Object.assign(query, { handleCopyInResponse }))
  return promise
}
