import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { get } from 'node:http'
import { get as secureGet } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { regionPorts } from '@meridian/deploy'
import { waitUntil } from '@meridian/drill/wait-until'
import type { World, WorldDatabase, WorldPostgres } from '@meridian/lab'
import { connect, findPostgres, keyOfTenant, parseAddress, tablesFile, value } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { TenantServiceDefinition } from '@meridian/protocol'
import { counted, EMPTY_KEY, keyspaceName, MeridianError, regionId } from '@meridian/topology'
import type { Key, RegionId } from '@meridian/topology'
import { OutageWorld } from '../outage/outage-world.ts'
import type { OutageOptions } from '../outage/outage-world.ts'

export const SHOP = keyspaceName('shop')
export const ACCOUNTS = 10
export const DOCUMENTS = 'create table documents (tenant bigint, id bigint, body text, primary key (tenant, id))'
export const TABLES = ['accounts', 'documents', 'tellers', 'branches', 'history']
export const TABLES_SQL = `${DOCUMENTS};
  create table accounts (tenant bigint, id integer, balance bigint, primary key (tenant, id));
  create table tellers (like accounts including all);
  create table branches (tenant bigint primary key, balance bigint);
  create table history (tenant bigint, id uuid, account integer, delta integer, at timestamptz, primary key (tenant, id))`
const SETTINGS = { shared_buffers: '256MB' }
const WAIT_MS_MAX = 600_000

export interface ShopOptions extends OutageOptions {
  /** Creates the keyspace: the first region owns it, and the second is its standby. */
  readonly openKeyspace: (world: World, postgres: WorldPostgres) => Promise<void>
  /** Length of one measurement. */
  readonly seconds: number
  readonly rounds: number
}

export interface ShopRegion extends WorldDatabase {
  readonly id: RegionId
}

/** Three regions with PostgreSQL, agents and proxies. Each tenant has accounts. */
export class Shop implements AsyncDisposable {
  readonly cluster: OutageWorld
  readonly owner: ShopRegion
  readonly standby: ShopRegion
  /** At first its database has no range. */
  readonly third: ShopRegion
  readonly #options: ShopOptions
  readonly #open: AsyncDisposableStack

  private constructor(options: ShopOptions, cluster: OutageWorld, open: AsyncDisposableStack) {
    const [owner, standby, third] = cluster.world.regions.flatMap(({ id, database }) =>
      database === undefined ? [] : [{ ...database, id: regionId(id) }],
    )
    if (!owner || !standby || !third) throw new Error('assertion: a cluster without three databases')
    this.owner = owner
    this.standby = standby
    this.third = third
    this.cluster = cluster
    this.#options = options
    this.#open = open
  }

  /** @param tenants they are numbered from 0. With `hasPeople`, there is a global table. Tenant 0 has the `documents` */
  static async open(
    options: ShopOptions,
    tenants: number,
    { connections = 200, timing = {}, hasPeople = false, documents = 0 } = {},
  ): Promise<Shop> {
    const postgres: WorldPostgres = {
      programs: findPostgres()[0],
      keyType: 'bigint',
      tables: tablesFile.parse({
        keyspace: SHOP,
        column: 'tenant',
        tables: TABLES,
        global: hasPeople ? ['people'] : [],
      }),
      settings: { ...SETTINGS, max_connections: String(connections) },
      async create(db, position) {
        await db.query(TABLES_SQL)
        if (hasPeople) await db.query('create table people (id integer primary key)')
        if (position > 0) return
        await db.query(`insert into accounts
          select tenant, id, 0 from generate_series(0, ${tenants - 1}) tenant, generate_series(1, ${ACCOUNTS}) id`)
        await db.query(`insert into documents select 0, generate_series(1, ${documents}), 'new'`)
      },
    }
    const open = new AsyncDisposableStack()
    try {
      const shop = new Shop(options, open.use(await OutageWorld.open({ ...options, postgres }, timing)), open)
      await options.openKeyspace(shop.cluster.world, postgres)
      // The loss of a region is measured up to an automatic takeover.
      const [{ operations }, id] = [shop.cluster.client(shop.owner.id), shop.cluster.operation('policy')]
      await operations.setPolicy(
        id,
        { keyspace: SHOP, key: EMPTY_KEY },
        { maxLagMs: 'any' },
        { signal: options.signal },
      )
      await shop.follows(shop.standby)
      await shop.until('the proxy', () => shop.session(SHOP).then(Boolean, () => false))
      return shop
    } catch (error) {
      await open.disposeAsync()
      throw error
    }
  }

  /** @param name ends the name of the process, such as `agent` */
  pid({ id }: ShopRegion, name: string): number | undefined {
    return this.cluster.world.processes().find((each) => each.region === id && each.name.endsWith(name))?.pid
  }

  /** The connection ends with the cluster. */
  async connect(region: ShopRegion, other: Partial<DatabaseAddress> = {}): ReturnType<typeof connect> {
    const db = await connect({ ...parseAddress(region.url), ...other }, { connectTimeoutMs: WAIT_MS_MAX })
    this.#open.defer(() => void db.connection.stream.destroy())
    return db
  }

  /** A session of an application in the owner's region. */
  session(database: string, port: number = this.owner.proxyPort, tls = false): ReturnType<typeof connect> {
    const hosts = [{ host: '127.0.0.1', port }]
    return this.connect(this.owner, { hosts, user: 'app', database, sslmode: tls ? 'require' : 'disable' })
  }

  /** A page of the standby's agent. */
  async standbyAgent(path: '/readyz' | '/metrics'): Promise<string> {
    const { basePort, signal } = this.#options
    const place = { host: '127.0.0.1', port: regionPorts(basePort, 1).agentMetrics(1), path, signal }
    const pems = this.cluster.world.regions[1]?.tls?.pems
    const [response] = await once(pems ? secureGet({ ...place, ...pems }) : get(place), 'response')
    return text(response)
  }

  /** Runs `meridian tenant move --from-file`. */
  async move(tenants: readonly number[], to: ShopRegion, standby: ShopRegion): Promise<void> {
    const { binaries, dataDir, signal, progress } = this.#options
    progress(`moving ${counted(tenants.length, 'tenant')} to ${to.id}`)
    const file = join(dataDir, 'moves.csv')
    await writeFile(file, tenants.map((tenant) => `${tenant},${to.id}\n`).join(''))
    const command = ['tenant', 'move', SHOP, '--from-file', file, '--standbys', standby.id]
    await promisify(execFile)(process.execPath, [binaries.main, '--data', this.cluster.world.dataDir, ...command], {
      signal,
      maxBuffer: Infinity,
    })
  }

  /** The job of `tenant move`, without a process that would take a core from the pause. */
  async place(tenant: number, { id: owner }: Pick<ShopRegion, 'id'>): Promise<void> {
    const [{ signal }, operation] = [this.#options, this.cluster.operation('transfer')]
    const { calls, operations } = this.cluster.client(owner)
    await calls.of(TenantServiceDefinition, { signal }).placeTenants({
      operation,
      keyspace: SHOP,
      tenants: [{ tenant: String(tenant), owner, standbys: [], residency: [], line: 0 }],
      reason: 'bench',
      requester: '',
      validateOnly: false,
    })
    await this.until('the end of the move', async () => {
      const { ended, phase, note } = await operations.get(operation, { signal })
      if (ended && phase !== 'done') throw new MeridianError('TRANSFER_ENDED', `a move has ended as ${phase}: ${note}`)
      return ended
    })
  }

  /** Makes the owner's region lead the global tier. */
  async lead(): Promise<void> {
    await this.cluster.client(this.owner.id).control.preferLeader(this.owner.id, { signal: this.#options.signal })
    await this.cluster.ledFrom(this.owner.id)
  }

  /** How the standby's server connects to the owner's. Ask before any tenant has moved. */
  async link(): Promise<string> {
    const admin = await this.connect(this.standby, { user: 'postgres' })
    return (await value<string>(admin, 'select subconninfo from pg_subscription')) ?? ''
  }

  /** Waits until the region is a standby, and all its copies are complete. */
  async follows(region: ShopRegion): Promise<void> {
    const db = await this.connect(region)
    await this.until(`complete copies in ${region.id}`, () => hasCompleteCopies(db))
    await db.end()
  }

  /** The same for a database with a plain subscription. */
  subscribed(db: Database): Promise<void> {
    const sql = `select bool_and(srsubstate = 'r') from pg_subscription_rel`
    return this.until('a complete copy', async () => (await value(db, sql)) === true)
  }

  /** By default it asks ten times a second, so that asking costs the databases little. */
  until(what: string, condition: () => Promise<boolean>, everyMs = 100): Promise<void> {
    const { clock, signal } = this.#options
    return waitUntil({ clock, signal, limitMs: WAIT_MS_MAX }, what, async () => {
      if (await condition()) return true
      await clock.sleep(everyMs, signal)
      return false
    })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#open.disposeAsync()
  }
}

/** Whether the database is a standby, and all its copies are complete. */
export async function hasCompleteCopies(db: Database): Promise<boolean> {
  const sql = `select bool_or(state = 'following') and bool_and(state in ('following', 'leading'))
    from (select document ->> 'state' as state from meridian.copy) copies`
  return (await value(db, sql)) === true
}

export const keyOf = (tenant: number): Key => keyOfTenant('bigint', String(tenant))
