import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { uninstall } from '../setup/install/uninstall.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { foldMixedWrites, readMixedWrites } from './mixed-writes.ts'

// Tests the counts of transactions that write both a tenant and global rows (rows without a tenant), or change a row's tenant.

let server: PostgresServer
let databases = 0
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

/** SQL that lets this database write all tenants: one open shard, and a long lease. */
const OPEN = `
insert into meridian.shard (id, start_key, end_key, low, gate, opening, token, state, lease) values ('1.0', '', '', 0, 1, 1, 'g1.e1', 'open', 1);
select setval('meridian.lease_1', meridian.now_ms() + 3600000)`

async function shop() {
  const database = await server.createDatabase(
    `shop_${++databases}`,
    'create table users (id int primary key); create table notes (tenant bigint, id int, primary key (tenant, id))',
  )
  const [db, app, other] = await Promise.all([database.connect(), database.connect('app'), database.connect('app')])
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], global: ['users'] })
  await install(db, tables, { keyType: 'bigint', adopt: false })
  await db.query(OPEN)
  for (const session of [app, other]) await session.query('set search_path = public')
  const read = async (tenants: string[] = [], pageToken = '') => {
    await foldMixedWrites(db, 'bigint', true)
    return readMixedWrites(db, 'bigint', { tenants, pageToken })
  }
  const counts = async (tenants?: string[]): Promise<string[]> =>
    (await read(tenants)).counts.map(({ tenant, table, transactions }) => `${tenant} ${table} ${transactions}`)
  return { db, app, other, read, counts }
}

it('counts serializable writers of one tenant side by side, and notes nothing for other transactions', async () => {
  const { db, app, other, counts } = await shop()
  await app.query('insert into notes values (7, 1), (8, 1)')
  await app.query('insert into users values (1); insert into notes values (0, 1)')
  expect(await value(db, 'select count(*)::int from meridian.mixed_write')).toBe(0)
  for (const [id, session] of [app, other].entries())
    await session.query(`begin isolation level serializable; insert into users values (${10 + id});
      insert into notes values (7, ${10 + id}); set constraints all immediate`)
  expect(await counts()).toEqual([])
  await Promise.all([app.query('commit'), other.query('commit')])
  expect(await counts(['007', '8'])).toEqual(['7 users 2'])
  // The application stands in for the trigger that runs a cascade.
  await db.query('grant execute on function meridian.mark_cascade to app')
  await app.query(`delete from users where id = 1; insert into notes values (7, 2);
    select meridian.mark_cascade(true); delete from notes where tenant = 8; select meridian.mark_cascade(false)`)
  expect(await counts()).toEqual(['7 users 3'])
  expect(await value(db, 'select count(*)::int from meridian.mixed_write')).toBe(0)

  await foldMixedWrites(db, 'bigint', false)
  expect(await readMixedWrites(db, 'bigint', { tenants: [], pageToken: '' })).toEqual({
    counts: [],
    nextPageToken: '',
    obstacle: 'Upgrade all agents.',
  })
  await uninstall(db)
  expect(await value(db, `select to_regnamespace('meridian')`)).toBeUndefined()
})

it('counts the transactions that pass rows between two tenants under both, at any owner', async () => {
  const { db, app } = await shop()
  await app.query('insert into notes values (7, 1), (7, 2), (9, 3)')
  await app.query('update notes set tenant = 8 where tenant = 7')
  await app.query('update notes set tenant = 7 where id = 1; update notes set tenant = 8 where id = 1')
  await app.query('begin; update notes set tenant = 8; rollback')
  await foldMixedWrites(db, 'bigint', false)
  const { counts } = await readMixedWrites(db, 'bigint', { tenants: [], pageToken: '', tenantChanges: true })
  expect(counts).toMatchObject([
    { tenant: '7', otherTenant: '8', table: 'notes', transactions: 2 },
    { tenant: '8', otherTenant: '7', table: 'notes', transactions: 2 },
  ])
  expect(await value(db, 'select count(*)::int from meridian.tenant_change')).toBe(0)
})

it('pages through thousands of tenants, and counts those that a transaction does not name', async () => {
  const { app, read, counts } = await shop()
  await app.query(`do $$ begin for n in 0..309 loop
    insert into users values (n); insert into notes select n * 10 + t, 1 from generate_series(1, 10) t; commit; end loop; end $$`)
  const first = await read()
  const second = await read([], first.nextPageToken)
  expect(new Set([...first.counts, ...second.counts].map(({ tenant }) => tenant)).size).toBe(3100)
  expect(second.nextPageToken).toBe('')
  await app.query('insert into users values (-1); insert into notes select t, 2 from generate_series(1, 100) t')
  expect(await counts(['100'])).toEqual([' users 1', '100 users 1'])
})
