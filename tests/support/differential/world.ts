import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { MeridianClient } from '@meridian/client'
import { silentLogger } from '@meridian/loop'
import { CLAIMS_ON, install, tablesFile, withDatabase } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import { waitFor } from '@meridian/testkit'
import { keyspaceName, regionId } from '@meridian/topology'
import type { Client } from 'pg'
import { PostgresProxy, routesOf, Users } from '../../../packages/postgres-proxy/src/index.ts'
import { MOVE_ABORTED, RANGE_CHANGING } from '../command-error.ts'
import { startPostgresRegions } from '../postgres-regions.ts'
import type { PostgresRegions, Site } from '../postgres-regions.ts'
import type { Condition, Mover, ProxyName, Region, TwoRestrictions } from './story.ts'

/** The first is at the home, the second begins there, and the third stays in `eu`. */
export const TENANTS: readonly number[] = [1, 11, 21]
/** It runs until it is canceled. */
export const SLEEP = 'select pg_sleep(600)'
export const ORACLE = 'oracle'

const TABLES = `
  create type mood as enum ('sad', 'glad');
  create table accounts (tenant bigint not null, id int, balance bigint not null, feeling mood, primary key (tenant, id));
  create table payments (tenant bigint not null, id bigserial, amount int not null, primary key (tenant, id));
  create table users (id int primary key, name text, logins bigint not null);
  create table sites (tenant bigint not null, slug text primary key, visits int not null default 0);
  create table jobs (n int);
  create table teams (id int primary key);
  create table members (tenant bigint not null, id int, team int references teams on delete cascade, primary key (tenant, id));
  create table people (id bigserial primary key, email text unique, seats int not null default 0, joined timestamptz default now());
  create table tokens (id uuid primary key default gen_random_uuid(), person bigint references people on delete cascade);
  create table seats (tenant bigint, id uuid default gen_random_uuid(), person bigint references people on delete cascade, primary key (tenant, id));
  create table logs (id bigserial primary key, tenant bigint, what int);
  alter table logs replica identity full;
  create function count_seat() returns trigger language plpgsql as $$ begin
    update people set seats = seats + 1 where id = new.person; return null; end $$;
  create trigger counted after insert on seats for each row execute function count_seat();
  create view balances as select tenant, id, balance from accounts;
  create rule announce as on update to jobs do also notify news;
  create function set_tenant(id bigint) returns text language sql return set_config('meridian.key', id::text, true);
  create function sign_in(name text) returns text language sql return set_config('app.person', name, false);
  create function take(who bigint) returns boolean language plpgsql as $$ begin
    perform from accounts where tenant = who for update;
    if not found then insert into accounts values (who, 1, 0); end if;
    return meridian.owns(who); end $$;
  create function take_checked(who bigint) returns boolean language plpgsql as $$ declare kept accounts%rowtype; begin
    return take(who); end $$;
  create procedure pay(who bigint) language sql as 'update accounts set balance = balance + 1 where tenant = who';
  grant execute on routine take_checked, pay to app;
  grant truncate on payments to app;
  create function run(query text) returns void language plpgsql as $$ begin execute query; end $$;
  create function report(query text, out answer text) stable language plpgsql as $$ begin execute query into answer; end $$;
  grant execute on function set_tenant, sign_in, take, run, report to app;`
const GLOBAL_ROWS = `select 'team ' || id as line from teams
  union all select concat_ws(' ', 'user', id, name, logins) from users
  union all select concat_ws(' ', 'person', email, seats) from people
  union all select concat_ws(' ', 'token', email) from tokens left join people p on p.id = person`
/** Ids are left out: each database has its own. */
const ROWS = `select concat_ws(' ', 'account', tenant, id, balance, feeling) as line from accounts
  union all select concat_ws(' ', 'payment', tenant, amount) from payments
  union all select concat_ws(' ', 'member', tenant, id, team) from members
  union all select concat_ws(' ', 'site', tenant, slug, visits) from sites
  union all select concat_ws(' ', 'seat', tenant, email) from seats left join people p on p.id = person
  union all select concat_ws(' ', 'log', tenant, what) from logs
  union all ${GLOBAL_ROWS}`
const JOBS = `select 'job ' || n as line from jobs`
const AGREE_MS = 20_000

/** Two regions with agents, streams and a proxy each, and one plain database with the same tables. */
export class World implements AsyncDisposable {
  readonly #regions: PostgresRegions
  readonly #oracle: Client
  readonly #admins: Readonly<Record<Region, Client>>
  readonly #started: AsyncDisposableStack
  readonly ports: Readonly<Record<ProxyName | typeof ORACLE, number>>
  readonly #places: Record<Mover, Region> = { home: 'us', tenant: 'us' }
  #moves: Promise<unknown> = Promise.resolve()
  #moving = 0
  /** Each ends one. */
  readonly #lags = new Set<() => void>()
  #endCondition: (() => unknown) | undefined

  private constructor(
    regions: PostgresRegions,
    oracle: Client,
    admins: Record<Region, Client>,
    ports: World['ports'],
    started: AsyncDisposableStack,
  ) {
    this.#regions = regions
    this.#oracle = oracle
    this.#admins = admins
    this.ports = ports
    this.#started = started
  }

  static async start(servers: readonly PostgresServer[]): Promise<World> {
    await using started = new AsyncDisposableStack()
    const [first] = servers
    if (first === undefined) throw new Error('two servers are needed')
    const owns = `create schema meridian; grant usage on schema meridian to app;
      create function meridian.owns(bigint) returns boolean language sql return true;`
    const plain = await first.createDatabase(ORACLE, TABLES + owns)
    const kinds = {
      tables: ['accounts', 'payments', 'members', 'sites', 'seats', 'logs'],
      global: ['users', 'teams', 'people', 'tokens'],
      local: ['jobs'],
    }
    const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', ...kinds })
    const fence = async (database: TestDatabase, at: number): Promise<void> => {
      const owner = await database.session('meridian')
      for (const table of ['payments', 'people', 'logs'])
        await owner.query(`alter sequence ${table}_id_seq increment by 16 restart ${at + 1}`)
      await withDatabase(database.address(), (db) =>
        install(db, file, { keyType: 'bigint', adopt: false, claims: CLAIMS_ON }),
      )
    }
    const prepare = async (databases: readonly TestDatabase[]): Promise<void> =>
      void (await Promise.all(databases.map(fence)))
    const regions = started.use(
      await startPostgresRegions({
        servers,
        database: 'shop',
        schema: TABLES,
        prepare,
        agent: () => ({ limits: { deleteAfterMs: 1000 } }),
      }),
    )
    const admins = {
      us: await regions.us.database.session('postgres'),
      eu: await regions.eu.database.session('postgres'),
    }
    // Otherwise a move takes a transaction that waits for this test as busy.
    for (const admin of Object.values(admins)) await admin.query('grant pg_read_all_stats to meridian')
    await regions.open()
    await regions.settled()
    // These boundaries never merge away, so each region keeps a range.
    for (const tenant of [11, 12, 21])
      await regions.until('a split', () => regions.command(`shard split shop/${tenant}`), RANGE_CHANGING)
    await regions.until('the transfer', () => regions.command('range transfer shop/21 --to eu'), MOVE_ABORTED)
    await regions.settled()
    const proxy = async (name: Region, holdMs = 60_000): Promise<number> => {
      const region = regionId(name)
      const options = { servers: [regions.serverOf(name)], region, bus: regions.bus, name: 'proxy' }
      const routes = routesOf(started.use(new MeridianClient(options)).router, region)
      const users = new Users(`"app" "${TEST_PASSWORD}"`, 'users')
      const keyspace = { name: keyspaceName('shop'), database: 'shop', keyType: 'bigint' } as const
      const limits = { holdMs, loginMs: 60_000, drainMs: 0 }
      const { server } = started.use(
        new PostgresProxy({ routes, keyspace, users: () => users, limits, log: silentLogger }),
      )
      await once(server.listen(0, '127.0.0.1'), 'listening')
      return (server.address() as AddressInfo).port
    }
    const ports = {
      us: await proxy('us'),
      eu: await proxy('eu'),
      impatient: await proxy('us', 2_000),
      oracle: first.port,
    }
    return new World(regions, await plain.session('meridian'), admins, ports, started.move())
  }

  get isMoving(): boolean {
    return this.#moving > 0
  }

  /** Of the type `mood` in each region. They differ, since the oracle has used some OIDs of its server. */
  oids(): Promise<number[]> {
    const sql = `select 'mood'::regtype::oid`
    return Promise.all(this.#regions.sites.map(async (site) => Number((await site.sql(sql))[0]?.['oid'])))
  }

  /** Puts all rows and ranges where each story begins. */
  async reset(): Promise<void> {
    await this.calm()
    for (const what of ['home', 'tenant'] as const) if (this.#places[what] !== 'us') await this.move(what)
    const { us, eu, until } = this.#regions
    const write = async (site: Site, sql: string): Promise<void> => {
      await until('the rows are reset', () => site.sql(sql))
      await this.#oracle.query(sql)
    }
    for (const tenant of TENANTS)
      await write(
        tenant === 21 ? eu : us,
        `delete from payments where tenant = ${tenant}; delete from accounts where tenant = ${tenant};
          delete from seats where tenant = ${tenant}; delete from logs where tenant = ${tenant};
          delete from sites where tenant = ${tenant}; insert into sites values (${tenant}, 'site ${tenant}');
          insert into accounts select ${tenant}, id, 1000, 'sad' from generate_series(1, 3) id`,
      )
    await write(us, `delete from users; insert into users select id, 'user ' || id, 0 from generate_series(1, 3) id`)
    await write(us, 'delete from people; delete from logs where tenant is null')
    for (const site of [us, eu]) await write(site, 'delete from jobs')
    const left = await this.differences('us')
    if (left.length > 0) throw new Error(`the rows were not reset: ${left.join('; ')}`)
    // The agent claims the values that were written without a proxy.
    const claims = `select from meridian.claim where index_name = 'sites_pkey'`
    await until('the slugs are claimed', async () => (await us.sql(claims)).length === TENANTS.length)
    await this.spread()
  }

  /** To the other region, after the moves before it. */
  move(what: Mover): Promise<unknown> {
    const { command, until } = this.#regions
    const to = (this.#places[what] = this.#places[what] === 'us' ? 'eu' : 'us')
    const line = `range transfer shop/${what === 'home' ? 1 : 11} --to ${to}`
    this.#moving++
    this.#moves = this.#moves
      .then(() => until(line, () => command(line), MOVE_ABORTED))
      .then(() => this.#regions.settled())
      .finally(() => this.#moving--)
    // `calm` reports it.
    this.#moves.catch(() => {})
    return this.#moves
  }

  /** Begins a condition, which lasts until `endCondition`. */
  async begin(condition: Condition | TwoRestrictions): Promise<void> {
    const { command, until, settled, us, eu } = this.#regions
    if (condition === 'outage') {
      this.#endCondition = await this.#stopApplying('us')
      return
    }
    const copies = [{ tenant: 21, standby: 'us', site: us }]
    if (condition === 'pair of restrictions') copies.push({ tenant: 11, standby: 'eu', site: eu })
    const setStandbys = (tenant: number, list: string): Promise<unknown> =>
      until('the standbys change', () => command(`replication set shop/${tenant} --standbys ${list}`), RANGE_CHANGING)
    this.#endCondition = async () => {
      for (const { tenant, standby } of copies) await setStandbys(tenant, standby)
      await settled()
    }
    const isAbsent = `select where meridian.watch_copy(false, 0)::text ~ 'absent'`
    for (const { tenant, site } of copies) {
      await setStandbys(tenant, 'none')
      await until('the copy is given up', async () => (await site.sql(isAbsent)).length > 0)
    }
  }

  async endCondition(): Promise<void> {
    await this.#endCondition?.()
    this.#endCondition = undefined
  }

  /** Delays the stream to a region. */
  async lag(region: Region, ms: number): Promise<void> {
    const resume = await this.#stopApplying(region)
    const end = (): void => {
      clearTimeout(timer)
      this.#lags.delete(end)
      resume()
    }
    const timer = setTimeout(end, ms)
    this.#lags.add(end)
  }

  /** Stops the processes that apply the stream in a region, and returns a function that continues them. */
  async #stopApplying(region: Region): Promise<() => void> {
    const { rows } = await this.#admins[region].query<{ pid: number }>(
      'select pid from pg_stat_subscription where pid is not null',
    )
    const signal = (name: NodeJS.Signals): void => {
      for (const { pid } of rows)
        try {
          process.kill(pid, name)
        } catch {
          // It has ended by itself.
        }
    }
    signal('SIGSTOP')
    return () => signal('SIGCONT')
  }

  /** Until nothing lags or moves. */
  async calm(): Promise<void> {
    for (const end of this.#lags) end()
    await this.#moves
  }

  /** Until all regions have the global rows of the home. */
  async spread(): Promise<void> {
    await this.calm()
    const { us, eu, until } = this.#regions
    const sql = `${GLOBAL_ROWS} union all select c::text from meridian.claim c order by 1`
    await until('the global rows are everywhere', async () => isDeepStrictEqual(await us.sql(sql), await eu.sql(sql)))
  }

  /** Waits until no region has a freed slug, or a row that refers to a deleted person. */
  async awaitDeletes(): Promise<void> {
    const slugs = (await this.#oracle.query<{ slug: string }>('select slug from sites')).rows.map(({ slug }) => slug)
    const left = `select from seats where person is not null and person not in (select id from people)
      union all select from sites where slug <> all ($1)`
    for (const site of this.#regions.sites)
      await this.#regions.until('the deletes arrive', async () => (await site.sql(left, [slugs])).length === 0)
  }

  /** The process and the start of a `SLEEP` that runs in a region. */
  async sleeper(): Promise<string | undefined> {
    const sql = `select concat_ws(' ', pid, query_start) as who from pg_stat_activity
      where wait_event = 'PgSleep' and strpos(query, $1) > 0`
    const found = await Promise.all(
      Object.values(this.#admins).map((admin) => admin.query<{ who: string }>(sql, [SLEEP])),
    )
    return found.flatMap(({ rows }) => rows)[0]?.who
  }

  /** The rows in which a region still differs from the oracle when the streams have had time. @param worker has the jobs */
  async differences(worker: Region): Promise<string[]> {
    await this.calm()
    const compare = async (site: Site): Promise<string[]> => {
      const wanted = await this.#oracle.query<{ line: string }>(
        site.name === worker ? `${ROWS} union all ${JOBS}` : ROWS,
      )
      const lacking = wanted.rows.map(({ line }) => line)
      const extra = (await site.sql<{ line: string }>(`${ROWS} union all ${JOBS}`)).filter(
        ({ line }) => !lacking.includes(line) || lacking.splice(lacking.indexOf(line), 1).length === 0,
      )
      return [
        ...lacking.map((line) => `${site.name} lacks ${line}`),
        ...extra.map(({ line }) => `${site.name} has ${line}`),
      ]
    }
    const all = async (): Promise<string[]> => (await Promise.all(this.#regions.sites.map(compare))).flat()
    const agree = waitFor('the rows agree', async () => (await all()).length === 0, {
      timeoutMs: AGREE_MS,
      everyMs: 20,
    })
    return agree.then(() => [], all)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.calm()
    } finally {
      await this.#started.disposeAsync()
    }
  }
}
