import { once } from 'node:events'
import { MeridianClient } from '@meridian/client'
import { silentLogger } from '@meridian/loop'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { keyspaceName, regionId } from '@meridian/topology'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { PostgresProxy, routesOf, Users } from '../../../packages/postgres-proxy/src/index.ts'
import { one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { sharedServers, startPostgresRegions } from '../../support/postgres-regions.ts'

// The application and its proxy are in `us`, the home. Tenant 1 is there too, and tenant 57 is in `eu`.

const SCHEMA = `
  create table people (id bigint primary key);
  create table accounts (tenant bigint not null, code uuid not null default gen_random_uuid(), balance int not null default 0,
    note text, primary key (tenant, code), unique (code));
  create table members (tenant bigint, person bigint references people on delete cascade, primary key (tenant, person));
  create table jobs (name text)`
const CODE = { 1: '00000000-0000-4000-8000-000000000001', 57: '00000000-0000-4000-8000-000000000057' }
const WHERE = `current_setting('port')::int`
const TOTAL = 'select sum(balance)::int from accounts'

describe('a session without a tenant', () => {
  const servers = sharedServers(2)
  const stack = new AsyncDisposableStack()
  let regions, port, us, eu
  afterAll(() => stack.disposeAsync())

  async function connect(database = 'shop', options = '') {
    const client = new pg.Client({ host: '127.0.0.1', port, user: 'app', password: TEST_PASSWORD, database, options })
    await client.on('error', () => {}).connect()
    return client
  }
  const failure = (client, text: string, values: unknown[] = []) =>
    client.query(text, values).then(
      () => 'none',
      (error) => `${error.code} ${error.message}`,
    )
  /** Until the proxy has a copy lease. */
  const leased = (app) => one(app, TOTAL)

  beforeAll(async () => {
    const tables = { tables: ['accounts', 'members'], global: ['people'], local: ['jobs'] }
    const agent = () => ({ limits: { deleteAfterMs: 1000, idleMs: 500 } })
    regions = stack.use(await startPostgresRegions({ servers, schema: SCHEMA, ...tables, database: 'reads', agent }))
    ;[us, eu] = servers.map((server) => server.port)
    await regions.open()
    await regions.settled()
    await regions.us.sql(`insert into people values (1), (2); insert into members values (1, 1), (57, 2);
      insert into accounts values (1, '${CODE[1]}', 0), (57, '${CODE[57]}', 1000)`)
    const region = regionId('us')
    const { router } = stack.use(
      new MeridianClient({ servers: [regions.serverOf('us')], region, bus: regions.bus, name: 'proxy' }),
    )
    const users = new Users(`"app" "${TEST_PASSWORD}"`, 'users')
    const proxy = stack.use(
      new PostgresProxy({
        routes: routesOf(router, region),
        keyspace: { name: keyspaceName('shop'), database: 'reads', keyType: 'bigint' },
        users: () => users,
        limits: { holdMs: 60_000, drainMs: 0 },
        log: silentLogger,
      }),
    )
    await once(proxy.server.listen(0, '127.0.0.1'), 'listening')
    port = proxy.server.address().port
  }, 400_000)

  it('may do anything while one database owns all tenants', async () => {
    const app = await connect()
    expect(await one(app, 'select count(*)::int from (select from accounts for update) locked')).toBe(2)
    await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'))
    await regions.settled()
    expect(await failure(app, 'select from accounts for update')).toMatch(/^0A000 .* locks rows that several regions/)
    expect(await failure(app, `set meridian.rows = 'owned'`)).toBe('none')
    expect(await failure(app, 'select from accounts where meridian.owns(tenant) for update')).toBe('none')
  })

  it('reads what any session of its region has written elsewhere', async () => {
    const [app, tenant] = [await connect(), await connect('shop/57')]
    const writes = [
      (to: number) => app.query('update accounts set balance = $1 where tenant = $2', [to, 57]),
      (to: number) => app.query(`update accounts set balance = ${to} where code = '${CODE[57]}'`),
      (to: number) => app.query('update accounts set balance = $1 where balance >= 1000', [to]),
      (to: number) => tenant.query(`with w as (update accounts set balance = ${to} where tenant = 57) select`),
    ]
    for (const write of [...writes, ...writes]) {
      const before = await one(app, TOTAL)
      // The stream is busy for a while.
      await regions.eu.sql(
        `update accounts set note = (select string_agg(md5(n::text), '') from generate_series(1, 50000) n) where tenant = 57`,
      )
      await write(before + 1)
      expect(await one(app, TOTAL)).toBe(before + 1)
    }
    expect(await one(app, TOTAL)).toBe(1008)
  })

  it('locks rows, and reads as serializable, at their owner', async () => {
    const app = await connect()
    const locked = `select ${WHERE} from accounts where code = $1 for update`
    expect([await one(app, locked, [CODE[1]]), await one(app, locked, [CODE[57]])]).toEqual([us, eu])
    expect(await one(app, locked, [CODE[1].replace(/1$/, '2')])).toBeUndefined()

    await app.query('begin')
    expect(await one(app, TOTAL)).toBe(1008)
    expect(await one(app, locked, [CODE[57]])).toBe(eu)
    await expect(regions.eu.sql('select from accounts where tenant = 57 for update nowait')).rejects.toThrow('lock')
    await app.query('savepoint a')
    expect(await failure(app, locked, [CODE[1]])).toMatch(/^0A000 .* has written or locked rows here/)
    await app.query('rollback to a')
    expect(await failure(app, `insert into jobs values ('mail')`)).toMatch(/^0A000 .* local table jobs/)
    await app.query('rollback')

    await app.query('begin isolation level serializable')
    expect(await one(app, `select ${WHERE} from accounts where tenant = 57`)).toBe(eu)
    expect(await failure(app, TOTAL)).toMatch(/^0A000 .* serializable/)
    await app.query('rollback')

    // The replay is refused in the text that has its BEGIN. The write must not run by itself then.
    await app.query('begin; select from accounts where tenant = 1 for update')
    expect(await failure(app, 'update accounts set balance = 0 where tenant = 57')).toMatch(/^0A000/)
    await app.query('rollback')
    expect(await one(app, TOTAL)).toBe(1008)
  })

  it('leaves no job in another region', async () => {
    const app = await connect()
    for (const condition of ['tenant = 57', `code = '${CODE[57]}'`]) {
      await app.query(`begin; insert into jobs values ('mail')`)
      expect(await failure(app, `update accounts set balance = 0 where ${condition}`)).toMatch(
        /^0A000 .* local table jobs/,
      )
      await app.query('rollback')
    }
    expect([await regions.eu.sql('select from jobs'), await one(app, TOTAL)]).toEqual([[], 1008])
  })

  it('goes to the owner or waits while the copy is late, unless its role allows that', async () => {
    const [app, waiting, report] = [await connect(), await connect(), await connect('shop', '-cmeridian.max_age=1h')]
    await leased(app)
    regions.cutStreams('eu', true)
    onTestFinished(() => regions.cutStreams('eu', false))
    await app.query('update accounts set balance = 2000 where tenant = 57')
    const total = one(waiting, TOTAL)
    const read = `select array[balance, ${WHERE}] from accounts`
    expect(await one(app, `${read} where tenant = $1`, [57])).toEqual([2000, eu])
    expect(await one(app, `${read} where code = $1`, [CODE[57]])).toEqual([2000, eu])
    expect(await one(app, `${read} where code = $1`, [CODE[1]])).toEqual([0, us])
    expect(await one(app, 'select count(*)::int from people')).toBe(2)
    expect(await one(report, TOTAL)).toBe(1008)
    await report.query('update accounts set balance = balance + 1 where tenant = 57')
    expect(await one(report, `${read} where tenant = 57`)).toEqual([2001, eu])
    await report.query(`set meridian.max_age = 'soon'`)
    expect(await failure(report, TOTAL)).toMatch(/^22023/)
    regions.cutStreams('eu', false)
    expect(await total).toBeGreaterThanOrEqual(2000)
  })

  it('is refused what needs a restricted tenant, whose rows reach no forbidden log', async () => {
    const app = await connect()
    await regions.settled()
    await regions.until('the restriction', () => regions.command('tenant restrict shop/57 --to eu'))
    const cleanUp = 'delete from people p where not exists (select from members where person = p.id)'
    expect(await failure(app, cleanUp)).toMatch(/^0A000 .* keeps no copy of some tenants.* members/)
    expect(await failure(app, 'select from accounts where code = $1', [CODE[57]])).toMatch(/^0A000 .* lacks/)
    expect(await one(app, 'select count(*)::int from members where tenant = $1', [57])).toBe(1)
    expect(await one(app, 'select balance from accounts where code = $1', [CODE[1]])).toBe(0)

    const admin = await regions.us.database.connect('postgres')
    const from = await one(admin, 'select pg_current_wal_insert_lsn()')
    await app.query(`insert into accounts (tenant, note) values (57, 'secret')`)
    await app.query('insert into accounts (tenant, note) values ($1, $2)', [57, 'secret'])
    await app.query(`insert into accounts (tenant, note) values (1, 'public')`)
    const isLogged = `select position($2::bytea in pg_read_binary_file('pg_wal/' || file_name, file_offset, 4000000)) > 0 from pg_walfile_name_offset($1)`
    await admin.query('checkpoint')
    expect([await one(admin, isLogged, [from, 'secret']), await one(admin, isLogged, [from, 'public'])]).toEqual([
      false,
      true,
    ])
  })

  it('is only counted while the checks are off', async () => {
    const app = await connect()
    const urls = regions.sites.map(({ database }) => database.url())
    const command = (...args: string[]) => regions.command(['postgres read-checks', ...urls, ...args].join(' '))
    await command('--off')
    await regions.until('the checks are off', async () => (await failure(app, TOTAL)) === 'none')
    await regions.until('it is counted', async () => /off.* 1 statement/.test(await command()))
    await command('--on')
    await regions.until('the checks are on', async () => (await failure(app, TOTAL)).startsWith('0A000'))
  })
})
