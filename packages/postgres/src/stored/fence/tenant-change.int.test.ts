import { waitFor } from '@meridian/testkit'
import { EMPTY_KEY, parseShardId, token } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { keyOfTenant } from '../../db/keys.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { check } from '../../setup/check/check.ts'
import { install, installSteps } from '../../setup/install/install.ts'
import { uninstall } from '../../setup/install/uninstall.ts'
import { foldMixedWrites, readMixedWrites } from '../../tenants/mixed-writes.ts'
import { isDraining, outcome } from '../../testing/fenced-notes.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { closeShard, freezeShard, openShards, removeShard } from './fence.ts'

// Tests updates of a row's tenant column, which are allowed only while one database owns both the old and the new tenant.

let server: PostgresServer
let databases = 0
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

/** One shard for the global rows, and one for each of the tenants 1, 2 and 3. */
const shardOf = (n: number) => ({
  id: parseShardId(`${n + 1}.0`),
  range: {
    start: n === 0 ? EMPTY_KEY : keyOfTenant('bigint', `${n}`),
    end: n === 3 ? EMPTY_KEY : keyOfTenant('bigint', `${n + 1}`),
  },
  token: token(1, 1),
})
const SCHEMA = `
  create table users (id int primary key);
  create table sessions (id int primary key, gone int, t int references users on delete set null on update cascade, twice int generated always as (id * 2) stored);
  alter table sessions drop gone;
  create table orders (id int primary key, t int not null, author int references users on delete set null);
  create table lines (id int primary key, order_id int not null references orders);
  create table parts (id int primary key, line int not null references lines);
  create table events (id int, t int) partition by list (t);
  create table events_1 partition of events for values in (1); create table events_n partition of events default;
  create table themes (id int primary key, t int);
  create table pages (id int primary key, t int not null, theme int references themes);
  ${['sessions', 'orders', 'events', 'events_1', 'events_n', 'themes', 'pages'].map((name) => `alter table ${name} replica identity full;`).join('')}
  insert into users values (1), (2), (3); insert into sessions values (1, null), (2, 1); insert into orders values (1, 1), (2, 2);
  insert into lines values (1, 1), (2, 2); insert into parts values (1, 1); insert into events values (1, 1); insert into themes values (1, null), (2, null)`
const TABLES = tablesFile.parse({
  keyspace: 'shop',
  column: 't',
  global: ['users'],
  tables: [
    'sessions',
    'orders',
    'events',
    'themes',
    'pages',
    { name: 'lines', via: 'order_id' },
    { name: 'parts', via: 'line' },
  ],
})
const OPTIONS = { keyType: 'bigint', adopt: true } as const

async function shop({ isOpen = true } = {}) {
  const database = await server.createDatabase(`shop_${++databases}`, SCHEMA)
  const db = await database.connect()
  await install(db, TABLES, OPTIONS)
  if (isOpen) await openShards(db, [0, 1, 2, 3].map(shardOf), () => 3_600_000)
  return { database, db, app: await database.session() }
}
const tenantsOf = (db: Database, table: string): Promise<string | undefined> =>
  value(db, `select string_agg(concat(id, ':', t), ' ' order by id) from public.${table}`)

it.each([false, true])('lets a row change its tenant in every way, with open shards: %s', async (isOpen) => {
  const { db, app } = await shop({ isOpen })
  for (const [sql, table, tenants] of [
    ['update sessions set t = 2 where id = 1', 'sessions', '1:2 2:1'],
    ['update sessions set t = 3 - t', 'sessions', '1:1 2:2'],
    ['update sessions set t = null where id = 1', 'sessions', '1: 2:2'],
    ['insert into sessions values (1, 3) on conflict (id) do update set t = excluded.t', 'sessions', '1:3 2:2'],
    [
      'merge into sessions using users u on u.id = 1 when matched and t = 2 then update set t = u.id',
      'sessions',
      '1:3 2:1',
    ],
    ['delete from users where id = 3', 'sessions', '1: 2:1'],
    ['update events set t = 2', 'events_n', '1:2'],
    ['update events set t = null', 'events_n', '1:'],
    ['update events set t = 1', 'events_1', '1:1'],
    ['update themes set t = 1 where id = 1', 'themes', '1:1 2:'],
    ['update orders set t = 3 where id = 1', 'parts', '1:3'],
    ['update lines set order_id = 2 where id = 1', 'parts', '1:2'],
    ['update orders set t = 1 where id = 2; update lines set order_id = 1 where id = 2', 'lines', '1:1 2:3'],
  ] as const) {
    await app.query(sql)
    expect(await tenantsOf(db, table), sql).toBe(tenants)
  }
  expect(await outcome(app, 'update orders set t = -1')).toBe('23514')
  await uninstall(db)
})

it('refuses it between two owners, and reports why', async () => {
  const { db, app } = await shop()
  await removeShard(db, shardOf(1).id)
  for (const [sql, text] of [
    [
      'update sessions set t = 1 where id = 1',
      'sessions cannot pass from the global rows to tenant 1, because they have different owners',
    ],
    ['update sessions set t = 2 where id = 2', 'from tenant 1 to tenant 2'],
    ['update orders set t = 1 where id = 2', 'from tenant 2 to tenant 1'],
    ['update lines set order_id = 2 where id = 1', 'lines cannot pass from tenant 1 to tenant 2'],
    ['update events set t = 2', 'events cannot pass from tenant 1 to tenant 2'],
    ['delete from users where id = 1', 'from tenant 1 to the global rows'],
    ['update themes set t = 2', 'tenants of other regions can refer to it by pages_theme_fkey'],
  ] as const)
    await expect(app.query(sql), sql).rejects.toMatchObject({
      code: '0A000',
      message: expect.stringContaining(text) as unknown,
    })
  expect(await outcome(app, 'update sessions set t = 2 where id = 1; update orders set t = 3 where id = 2')).toBe('ok')
  await removeShard(db, shardOf(2).id)
  expect(await outcome(app, 'update events set t = 2')).toBe('NOT_LEADER')
})

it.each([
  ['the old tenant', 1, 'update orders set t = 3 - t where id = 1'],
  ['the new tenant', 2, 'update orders set t = 3 - t where id = 1'],
  ['the home', 0, 'update sessions set t = case when t is null then 1 end where id = 1'],
  [
    'a tenant that may refer to the row',
    3,
    'update themes set t = 1 where id = (select min(id) from themes where t is null)',
  ],
])('makes a freeze of %s wait for it, and is refused afterwards', async (_, n, sql) => {
  const { database, db, app } = await shop()
  const observer = await database.connect()
  await app.query(`begin; ${sql}`)
  let isFrozen = false
  const freeze = freezeShard(db, shardOf(n).id, { graceMs: 60_000 }).then(() => (isFrozen = true))
  await waitFor('the freeze waits', () => isDraining(observer))
  expect(isFrozen).toBe(false)
  await app.query('commit')
  await freeze
  expect(await outcome(app, sql)).toBe('RANGE_FROZEN')
})

it('lets a global key change and be used again while it owns every tenant, and counts that', async () => {
  const { db, app } = await shop()
  await app.query('update users set id = 4 where id = 1; delete from users where id = 2')
  await app.query('insert into users values (2); delete from users where id = 3; insert into users values (3)')
  expect([await tenantsOf(db, 'sessions'), await value(db, 'select count(*)::int from meridian.tombstone')]).toEqual([
    '1: 2:4',
    0,
  ])
  await foldMixedWrites(db, 'bigint', true)
  const { counts } = await readMixedWrites(db, 'bigint', { tenants: ['2'], pageToken: '' })
  expect(counts).toMatchObject([{ tenant: '', table: 'users', transactions: 2 }])

  await app.query('update orders set author = 2 where id = 2')
  await removeShard(db, shardOf(2).id)
  expect(await outcome(app, 'update users set id = 5 where id = 3')).toBe('0A000')
  await app.query('delete from users where id = 2')
  expect(await outcome(app, 'insert into users values (2)')).toBe('55000')
  // The tenant is back before its cascade has run.
  await openShards(db, [shardOf(2)], () => 3_600_000)
  expect(await outcome(app, 'insert into users values (2)')).toBe('55000')
})

it('does not commit after the old tenant was lost', async () => {
  const { db, app } = await shop()
  await app.query('begin; update sessions set t = 2 where id = 2')
  await closeShard(db, shardOf(1).id)
  expect(await outcome(app, 'commit')).toBe('NOT_LEADER')
})

it.each(['child', 'parent'])('leaves no child behind that is added meanwhile, with the %s first', async (first) => {
  const { database, db, app } = await shop()
  const other = await database.session()
  const both = ['insert into lines values (3, 1)', 'update orders set t = 2 where id = 1']
  const [early = '', late = ''] = first === 'child' ? both : both.toReversed()
  await app.query(`begin; ${early}`)
  const waiting = other.query(late)
  await waitFor('the other waits', () => value(db, 'select true from pg_locks where not granted'))
  await app.query('commit')
  await waiting
  expect(await tenantsOf(db, 'lines')).toBe('1:2 2:2 3:2')
})

it('replaces the triggers of 0.5.0', async () => {
  const { db, app } = await shop()
  await db.query(`drop trigger zz_meridian_whole on public.orders;
    create or replace trigger meridian_tenant after update on public.orders for each row when (old.t <> new.t)
      execute function meridian.forbid('a change of the tenant', 'Insert a new row, and delete the old one.');
    create or replace trigger "Meridian_skip" before update or delete on public.orders for each row
      when (current_setting('meridian.rows', true) <> '' and meridian.passes_over(old.t::bigint)) execute function meridian.skip()`)
  expect(await outcome(app, `set local meridian.rows = 'owned'; update orders set author = 1`)).toBe('ok')
  expect(await outcome(app, 'update orders set t = 3')).toBe('0A000')
  await install(db, TABLES, OPTIONS)
  expect(await outcome(app, 'update orders set t = 3')).toBe('ok')
  // PostgreSQL parses each node of these conditions for each UPDATE.
  const nodes = `select sum(regexp_count(tgqual::text, '[{]'))::int from pg_trigger
    where tgrelid = 'public.orders'::regclass and tgenabled = 'O' and tgtype & 16 > 0`
  expect(await value(db, nodes)).toBeLessThanOrEqual(14)
  expect((await installSteps(db, TABLES, OPTIONS)).filter(({ locks }) => locks)).toEqual([])
  expect((await check([db])).databases[0]?.findings.filter(({ code }) => code.startsWith('fence'))).toEqual([])
})
