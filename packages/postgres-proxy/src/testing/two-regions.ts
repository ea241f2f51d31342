// The fixture of the proxy's integration tests. It plays the control plane, so that a test can take a tenant's move step by
// step: announce the freeze in the map (the routes), close the old owner's fence (its check of ownership), announce the new
// owner, and open its fence.

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { createSecureContext } from 'node:tls'
import { silentLogger } from '@meridian/loop'
import {
  findPostgres,
  freezeShard,
  install,
  keyOfTenant,
  openShard,
  DRAINED_LOCKS,
  PROXY_LOCKS,
  READ_LEASE,
  renewLease,
  switchChecks,
  tablesFile,
  value,
} from '@meridian/postgres'
import type { Database, DrainOptions } from '@meridian/postgres'
import { selfSigned, startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import type { Route, RouteResult } from '@meridian/router'
import { tempDir, waitFor } from '@meridian/testkit'
import {
  codeOf,
  EMPTY_KEY,
  keyspaceName,
  messageOf,
  nodeId,
  parseShardId,
  rangeId,
  regionId,
  token,
} from '@meridian/topology'
import type { Key } from '@meridian/topology'
import pg from 'pg'
import type { Client, ClientConfig } from 'pg'
import { Users } from '../login/users.ts'
import { PostgresProxy } from '../proxy.ts'
import type { ProxyOptions } from '../proxy.ts'
import type { Routes } from '../routes.ts'

const SHOP = keyspaceName('shop')
const HUNDRED = keyOfTenant('bigint', '100')
/** Two types that the regions create in opposite orders, so that their OIDs are swapped. */
const ENUMS = [`create type mood as enum ('sad', 'glad');`, `create type size as enum ('s', 'm');`]
const schemaOf = (name: string): string => `
  create table notes (tenant bigint not null, id bigserial, body text, primary key (tenant, id));
  create table scratch (n integer);
  create table people (id int primary key, name text);
  ${(name === 'east' ? ENUMS : ENUMS.toReversed()).join('\n')}
  create function here() returns text language sql return '${name}';`

export type RegionName = 'east' | 'west'

export interface Region {
  readonly server: PostgresServer
  readonly database: TestDatabase
  readonly agent: Database
}

export interface RunningProxy extends AsyncDisposable {
  readonly proxy: PostgresProxy
  readonly port: number
  /** A session of node-postgres; by default that of tenant 1. It ends with the proxy. */
  connect(config?: ClientConfig): Promise<Client>
}

/**
 * Two databases with the real fence, and a map that the test changes. Tenants below 100 can move, and the home with them;
 * the others stay in `west`. Rows are not copied. `here()` names the region.
 */
export class TwoRegions implements Routes, AsyncDisposable {
  readonly east: Region
  readonly west: Region
  /** Self-signed, for 127.0.0.1. The databases have it too. */
  readonly certificate: { readonly cert: string; readonly key: string; readonly file: string }
  owner: RegionName = 'east'
  /** Replaces the route of the tenants that move. */
  #override: RouteResult | undefined
  #generation = 0
  #isFrozen = false
  readonly #listeners = new Set<() => void>()
  readonly #started: AsyncDisposableStack

  private constructor(
    east: Region,
    west: Region,
    certificate: TwoRegions['certificate'],
    started: AsyncDisposableStack,
  ) {
    this.east = east
    this.west = west
    this.certificate = certificate
    this.#started = started
  }

  /** @param isMixed `west` has the oldest PostgreSQL of this machine, not the latest */
  static async start(isMixed = false): Promise<TwoRegions> {
    await using started = new AsyncDisposableStack()
    const certificate = await selfSigned(started.use(await tempDir('meridian-proxy-')).path)
    const region = async (name: RegionName, at: number): Promise<Region> => {
      const server = started.use(
        await startPostgres({
          programs: findPostgres().at(at) ?? findPostgres()[0],
          settings: { ssl: 'on', max_prepared_transactions: '2' },
          files: { 'server.crt': certificate.cert, 'server.key': certificate.key },
        }),
      )
      const database = await server.createDatabase('store', schemaOf(name))
      const agent = await database.connect()
      const tables = tablesFile.parse({
        keyspace: SHOP,
        column: 'tenant',
        tables: ['notes'],
        global: ['people'],
        setting: 'app.tenant_id',
      })
      await install(agent, tables, { keyType: 'bigint', adopt: false })
      // Without streams, no copy is complete.
      await switchChecks(agent, false)
      return { server, database, agent }
    }
    const regions = new TwoRegions(
      await region('east', 0),
      await region('west', isMixed ? -1 : 0),
      certificate,
      started.move(),
    )
    await regions.#open(regions.west.agent, regions.#route(HUNDRED))
    await regions.moveTo('east')
    return regions
  }

  route(_keyspace: unknown, key: Key): RouteResult {
    return (key < HUNDRED && this.#override) || { ok: true, route: this.#route(key) }
  }

  replicas(_keyspace: unknown, key: Key): readonly Route[] {
    return (['east', 'west'] as const).map((name) => ({ ...this.#route(key), clientAddress: this.address(name) }))
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  homeKey(): Key {
    return EMPTY_KEY
  }

  address(name: RegionName): string {
    return `127.0.0.1:${this[name].server.port}`
  }

  /** Shows a freeze in the map, without changing a fence. */
  announceFreeze(): void {
    this.#isFrozen = true
    this.#changed()
  }

  closeFence(options?: DrainOptions): Promise<unknown> {
    return freezeShard(this[this.owner].agent, this.#route(EMPTY_KEY).shardId, options)
  }

  /** Lets the owner's write lease run out, as if its agent had stopped renewing it. Resolves when it has ended. */
  async letLeaseEnd(): Promise<void> {
    const { agent } = this[this.owner]
    await renewLease(agent, [this.#route(EMPTY_KEY).shardId], () => READ_LEASE.ms)
    await waitFor('the lease ends', () => value(agent, `select meridian.open_token('1') is null`))
  }

  /** Waits until a session with this application name fits the condition. */
  async activity(name: RegionName, application: string, condition = 'true'): Promise<void> {
    const admin = await this[name].database.connect('postgres')
    const sql = `select 1 from pg_stat_activity where application_name = $1 and ${condition}`
    await waitFor(`${application} in ${name}: ${condition}`, () => value(admin, sql, [application]))
    await admin.end()
  }

  /** Waits until a proxy polls the fence there, as it does while it holds a statement. */
  holding(name: RegionName): Promise<void> {
    const since = new Date().toISOString()
    return this.activity(name, 'meridian proxy', `query like '%a statement waits' and query_start > '${since}'`)
  }

  /** Waits until each proxy reports that it has drained the tenants that move. */
  async drained(): Promise<void> {
    const sql = `select not exists (select pid from pg_locks where classid = ${PROXY_LOCKS}
      except select pid from pg_locks join meridian.shard on objid = opening::oid
      where locktype = 'advisory' and start_key = '' and classid = ${DRAINED_LOCKS})`
    await waitFor('no read lease is left', () => value(this[this.owner].agent, sql), { everyMs: 1 })
  }

  /** Shows a new owner in the map, without changing a fence. */
  announceOwner(name: RegionName): void {
    this.owner = name
    this.#generation++
    this.#isFrozen = false
    this.#override = undefined
    this.#changed()
  }

  /** Points the route at another server of the owner's database, as after a local failover. */
  announceMember(port: number): void {
    this.announce({ ok: true, route: { ...this.#route(EMPTY_KEY), clientAddress: `127.0.0.1:${port}` } })
  }

  announce(result: RouteResult): void {
    this.#override = result
    this.#changed()
  }

  openFence(agent: Database = this[this.owner].agent): Promise<void> {
    return this.#open(agent, this.#route(EMPTY_KEY))
  }

  /** Runs all steps of a transfer; by default to the other region. */
  async moveTo(name: RegionName = this.owner === 'east' ? 'west' : 'east'): Promise<void> {
    this.announceFreeze()
    await this.closeFence()
    this.announceOwner(name)
    await this.openFence()
  }

  /** Starts a proxy that offers TLS, and accepts unencrypted connections too. */
  async startProxy(options: Partial<ProxyOptions> = {}): Promise<RunningProxy> {
    const users = new Users(`"app" "${TEST_PASSWORD}"\n"meridian" "${TEST_PASSWORD}"`, 'users')
    const context = createSecureContext(this.certificate)
    const proxy = new PostgresProxy({
      routes: this,
      keyspace: { name: SHOP, database: 'store', keyType: 'bigint' },
      users: () => users,
      clientTls: { context: () => context, isRequired: false },
      log: silentLogger,
      ...options,
      limits: { holdMs: 60_000, loginMs: 60_000, drainMs: 0, ...options.limits },
    })
    await once(proxy.server.listen(0, '127.0.0.1'), 'listening')
    const { port } = proxy.server.address() as AddressInfo
    return {
      proxy,
      port,
      async connect(config) {
        const login = { host: '127.0.0.1', port, user: 'app', password: TEST_PASSWORD, database: 'shop/1' }
        const client = new pg.Client({ ...login, ...config }).on('error', () => {})
        await client.connect()
        return client
      },
      [Symbol.asyncDispose]: () => proxy[Symbol.asyncDispose](),
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#started.disposeAsync()
  }

  #route(key: Key): Route {
    const moves = key < HUNDRED
    const name = moves ? this.owner : 'west'
    return {
      keyspace: SHOP,
      region: regionId(name),
      rangeId: rangeId(moves ? 1 : 2),
      shardId: parseShardId(moves ? '1.0' : '2.0'),
      start: moves ? EMPTY_KEY : HUNDRED,
      end: moves ? HUNDRED : EMPTY_KEY,
      token: token(moves ? Math.max(1, this.#generation) : 1, 1),
      leader: nodeId('agent'),
      address: '127.0.0.1:1',
      clientAddress: this.address(name),
      frozen: moves && this.#isFrozen,
    }
  }

  #open(agent: Database, { shardId, start, end, token: opened }: Route): Promise<void> {
    return openShard(agent, { id: shardId, range: { start, end }, token: opened }, () => 3_600_000)
  }

  #changed(): void {
    for (const listener of this.#listeners) listener()
  }
}

/** The first column of the first row. */
export async function one(client: Pick<Client, 'query'>, text: string, values: unknown[] = []): Promise<unknown> {
  return (await client.query({ text, values, rowMode: 'array' })).rows[0]?.[0]
}

/** The code and the message of the error, or `none`. */
export const failure = (client: Pick<Client, 'query'>, text: string, values: unknown[] = []): Promise<string> =>
  client.query(text, values).then(
    () => 'none',
    (error: unknown) => `${String(codeOf(error))} ${messageOf(error)}`,
  )
