import { randomUUID } from 'node:crypto'
import { ROLE_FUNCTIONS_SQL } from '@meridian/postgres/roles'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import {
  answers,
  copyData,
  isReady,
  query,
  rawSession,
} from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { failure } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { CLIENT, message } from '../../../packages/postgres-proxy/src/wire/messages.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { marksIn } from '../../support/marks.ts'
import { CODE, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// Tenant 57 is restricted to `eu`, and tenant 60 to `us`, the home. Each statement has a mark of its own in place of `@`, which
// the files, the WAL and the log of the other region must never have.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let regions, proxies

const MORE = `create table leads (id bigserial primary key, tenant bigint, body text); alter table leads replica identity full;
  create table orders (tenant bigint not null, id bigint primary key);
  create table lines (id bigserial primary key, "order" bigint not null references orders, body text);
  create function add_note(given jsonb) returns void language sql
    as $$ insert into public.accounts (tenant, note) values ((given ->> 'tenant')::bigint, given ->> 'note') $$;
  create table drafts (id bigserial primary key, tenant bigint not null default 57, body text);
  create table mails (id bigserial primary key, tenant bigint not null, body text);
  create function assign() returns trigger language plpgsql as $$ begin new.tenant := 57; return new; end $$;
  create trigger zzz_assign before insert on mails for each row execute function assign()`

beforeAll(async () => {
  const tables = ['accounts', 'members', 'leads', 'drafts', 'mails', 'orders', { name: 'lines', via: 'order' }]
  const started = await startReading(stack, servers, { database: 'marks', schema: `${SCHEMA}; ${MORE}`, tables })
  regions = started.regions
  for (const { database } of regions.sites)
    await (await database.session('postgres')).query('alter role app reset log_min_messages')
  proxies = { us: started, eu: await started.startProxy('eu') }
  await regions.us.sql('insert into orders values (57, 570)')
  await restrict(57, 'eu')
}, 400_000)
afterAll(() => stack.disposeAsync())

const restrict = (tenant: number, to: string) =>
  regions.until('the restriction', () => regions.command(`tenant restrict shop/${tenant} --to ${to}`), MOVE_ABORTED)

const marks = new Map<string, string>()
function markFor(name: string): string {
  const mark = `private${randomUUID().replaceAll('-', '')}`
  marks.set(mark, name)
  return mark
}

/** The names of the marks that a region stores. Two controls show that the search reaches its WAL and its log. */
async function storedIn(site: 'us' | 'eu'): Promise<string[]> {
  const [server, admin] = [servers[site === 'us' ? 0 : 1], await regions[site].database.session('postgres')]
  const [inWal, inLog] = [markFor('WAL'), markFor('log')]
  await admin.query(`select pg_logical_emit_message(true, 'test', '${inWal}')`)
  await admin.query('checkpoint')
  await failure(await regions[site].database.session(), `select 1 / 0 -- ${inLog}`)
  await regions.until('the log has the control', () => server.logs().includes(inLog))
  const texts = [server.logs(), ...regions.log].join()
  const found = new Set([
    ...(await marksIn(server.dataFolder, [...marks.keys()])),
    ...marks.keys().filter((mark) => texts.includes(mark)),
  ])
  expect([found.delete(inWal), found.delete(inLog)]).toEqual([true, true])
  const names = [...found].map((mark) => marks.get(mark))
  marks.clear()
  return names
}

const INSERT = 'insert into accounts (tenant, note)'
const OF_57 = `tenant = 57 and code = '${CODE[57]}'`
const FORMS: [name: string, outcome: string | Record<string, string>, ...statements: string[]][] = [
  ['an INSERT', 'none', `${INSERT} values (57, '@'), (57, '@')`],
  [
    'an upsert',
    'none',
    `insert into accounts values (57, '${CODE[57]}') on conflict (tenant, code) do update set note = '@'`,
  ],
  ['an UPDATE by a unique value', 'none', `update accounts set note = '@' where code = '${CODE[57]}'`],
  ['a MERGE', 'none', `merge into accounts using (select) s on ${OF_57} when matched then update set note = '@'`],
  ['a write in WITH', 'none', `with w as (update accounts set note = '@' where ${OF_57} returning 1) table w`],
  ['a DELETE', 'none', `delete from accounts where tenant = 57 and note = '@'`],
  ['a search', 'none', `select from accounts where note = '@'`],
  ['a child row', 'none', `insert into lines ("order", body) values (570, '@')`],
  ['a subquery', 'none', `${INSERT} values ((select tenant from members where person = 2), '@')`],
  ['a setting', 'none', `set app.tenant = '57'`, `${INSERT} values (current_setting('app.tenant')::bigint, '@')`],
  ['a function', 'none', `select add_note('{"tenant": 57, "note": "@"}')`],
  ['a record set', 'none', `${INSERT} select * from json_to_recordset('[{"t": 57, "n": "@"}]') r (t bigint, n text)`],
  ['a DO block', 'none', `do $$ begin ${INSERT} values (57, '@'); end $$`],
  [
    'a global row first',
    'none',
    'begin',
    'insert into people select max(id) + 1 from people',
    `${INSERT} values (57, '@')`,
    'commit',
  ],
  ['SQL PREPARE', { us: '0A000', eu: 'none' }, `prepare p as ${INSERT} values (57, $1)`, `execute p('@')`],
  ['too many values', '42601', `${INSERT} values (57, '@', 1)`],
  ['a wrong type', '22P02', `insert into accounts (tenant, balance) values (57, '@')`],
  ['a duplicate', '23505', `insert into accounts values (57, '${CODE[57]}', 0, '@')`],
  ['a session of another tenant', 'none', `set meridian.key = '1'`, `${INSERT} values (57, '@')`],
]

it.each(['us', 'eu'])('no statement through the proxy of %s leaves a value in the forbidden region', async (site) => {
  for (const [name, outcome, ...statements] of FORMS) {
    const [app, mark] = [await proxies[site].connect(), markFor(name)]
    const outcomes: string[] = []
    for (const sql of statements) outcomes.push(await failure(app, sql.replaceAll('@', mark)))
    expect
      .soft(outcomes.find((each) => each !== 'none') ?? 'none', name)
      .toMatch(new RegExp(`^${outcome[site] ?? outcome}`))
    await app.end()
  }
  const app = await proxies[site].connect()
  await app.query({ name: 'named', text: `${INSERT} values ($1, $2)`, values: [57, markFor('parameters')] })
  expect(await storedIn('us')).toEqual([])
})

it('a refused COPY leaves no value', async () => {
  for (const [format, rows] of [
    ['text', '57\t@\n'],
    ['csv', '1,public\n57,@\n1,public\n'],
  ]) {
    const peer = await rawSession(proxies.us.login.port, 'shop')
    const copy = query(`copy accounts (tenant, note) from stdin (format ${format})`)
    peer.socket.write(Buffer.concat([copy, copyData(rows.replace('@', markFor(format))), message(CLIENT.copyDone)]))
    expect(await answers(peer, isReady)).toEqual(['G', 'E 0A000', 'Z I'])
    peer.end()
  }
  expect(await regions.us.sql(`select from accounts where note = 'public'`)).toEqual([])
  expect(await storedIn('us')).toEqual([])
})

it('a lock that times out at the home leaves no value of its key', async () => {
  const [holder, app] = [await proxies.us.connect(), await proxies.eu.connect()]
  const [plain, bound] = [markFor('a Query'), markFor('a Bind')]
  await holder.query('select pg_advisory_lock(hashtext($1)), pg_advisory_lock(hashtext($2))', [plain, bound])
  await app.query('set lock_timeout = 20')
  expect(await failure(app, `select pg_advisory_xact_lock(hashtext('${plain}'))`)).toMatch(/^55P03/)
  expect(await failure(app, `select pg_advisory_lock(hashtext('${bound}') + $1)`, [0])).toMatch(/^55P03/)
  await holder.end()
  expect(await storedIn('us')).toEqual([])
})

// The tests above hold without a superuser's functions, as on a managed service.
describe('with the functions of a superuser', () => {
  beforeAll(async () => (await regions.us.database.session('postgres')).query(ROLE_FUNCTIONS_SQL))

  const UNSEEN: [name: string, ...statements: string[]][] = [
    ['several rows', `${INSERT} values (1, 'public'), (57, '@')`],
    ['an expression', `${INSERT} values (50 + 7, '@')`],
    ['a query', `${INSERT} select n, '@' from generate_series(57, 57) n`],
    ['a child', `insert into lines ("order", body) values (500 + 70, '@')`],
    ['a default', `insert into drafts (body) values ('@')`],
    ['a trigger', `insert into mails (tenant, body) values (1, '@')`],
    ['a check that fails too', `insert into accounts values (50 + 7, null, 0, '@')`],
    ['after a write', 'begin', `${INSERT} values (1, 'public')`, `${INSERT} values (50 + 7, '@')`],
    ['a handler', `do $$ begin ${INSERT} values (57, '@'); exception when others then null; end $$`],
    ['a change of tenant', `update accounts set tenant = 57, note = '@' where tenant = 1`],
  ]

  it.each([
    ['that names another tenant', () => proxies.us.connect('shop/1')],
    ['that names no tenant', () => proxies.us.connect()],
    ['that bypasses the proxy', () => regions.us.database.session()],
  ])('a session %s leaves no value of a row whose tenant only the database can tell', async (_, connect) => {
    for (const [name, ...statements] of UNSEEN) {
      const [app, mark] = [await connect(), markFor(name)]
      for (const sql of statements) await failure(app, sql.replaceAll('@', mark))
      await failure(app, 'rollback')
    }
    expect(await storedIn('us')).toEqual([])
  })

  it('a migration leaves no value of a row that it inserts', async () => {
    const agent = await regions.us.database.session('postgres')
    const insert = `begin; set local meridian.migrating = on; ${INSERT} values (57, '${markFor('a migration')}')`
    expect(await failure(agent, insert)).toMatch(/^55000.*does not hold/)
    await agent.query('rollback')
    expect(await storedIn('us')).toEqual([])
  })

  const COPY = 'copy accounts (tenant, balance, note) from stdin'
  it.each([
    ['has a malformed line', COPY, '57\tx\t@\n', 'E 22P02'],
    ['has a condition', `${COPY} where balance = 0`, '57\t0\t@\n', 'E 0A000'],
    ['is canceled', COPY, '57\t0\t@\n', 'E 57014'],
  ])('a COPY that %s leaves no value', async (name, sql, rows, error) => {
    const peer = await rawSession(proxies.us.login.port, 'shop/1')
    const end = name === 'is canceled' ? message(CLIENT.copyFail, 'canceled') : message(CLIENT.copyDone)
    peer.socket.write(Buffer.concat([query(sql), copyData(rows.replace('@', markFor(name))), end]))
    expect(await answers(peer, isReady)).toEqual(['G', error, 'Z I'])
    peer.end()
    expect(await storedIn('us')).toEqual([])
  })

  it('a COPY stores rows without a tenant', async () => {
    const peer = await rawSession(proxies.us.login.port, 'shop')
    const copy = query('copy leads (tenant, body) from stdin')
    peer.socket.write(Buffer.concat([copy, copyData('\\N\tcopied\n'), message(CLIENT.copyDone)]))
    expect(await answers(peer, isReady)).toEqual(['G', 'C', 'Z I'])
    peer.end()
    const deleted = await (await proxies.us.connect()).query('delete from leads where tenant is null')
    expect(deleted.rowCount).toBe(1)
  })

  it('a child leaves no value if its parent cannot be looked for', async () => {
    const [app, mark] = [await regions.us.database.session(), markFor('a child')]
    await regions.us.stopAgent('planned')
    expect(await failure(app, `insert into lines ("order", body) values (570, '${mark}')`)).toMatch(/^57P03/)
    await regions.us.startAgent()
    expect(await storedIn('us')).toEqual([])
  })

  it('a session logs its errors again after a refusal', async () => {
    const app = await regions.us.database.session()
    await failure(app, `${INSERT} values (57, '')`)
    await failure(app, `select 1 / 0 -- ${markFor('a later error')}`)
    expect(await storedIn('us')).toEqual(['a later error'])
  })
})

it('no row of a tenant that is restricted to the home becomes global, until the rule is lifted', async () => {
  const early = await proxies.us.connect('shop/60')
  await early.query(`insert into leads (tenant, body) values (60, 'early')`)
  await early.query('begin isolation level repeatable read')
  await early.query('select from leads where tenant = 60')
  await restrict(60, 'us')
  expect(await failure(early, 'update leads set tenant = null where tenant = 60')).toMatch(/^40001/)
  await early.query('rollback')
  const app = await proxies.us.connect()
  await app.query(`insert into leads (tenant, body) values (1, 'public'), (60, $1)`, [markFor('a lead')])
  const release = (tenant: number) => app.query(`update leads set tenant = null where tenant = ${tenant}`)
  await expect(release(60)).rejects.toMatchObject({ code: '0A000', detail: 'Reason: restricted-row-to-global.' })
  await release(1)
  await regions.until(
    'the other row has arrived',
    async () => (await regions.eu.sql('select from leads where tenant is null')).length === 1,
  )
  expect(await storedIn('eu')).toEqual([])
  await regions.until('the rule is lifted', () => regions.command('tenant restrict shop/60 --lift'), MOVE_ABORTED)
  await regions.until('the row can become global', async () => (await release(60)).rowCount === 2)
})
