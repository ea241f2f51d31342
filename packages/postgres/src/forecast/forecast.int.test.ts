import { afterAll, beforeAll, expect, it } from 'vitest'
import { startPostgres } from '../testing/postgres-server.ts'
import { forecast } from './forecast.ts'

const TABLES = { tables: [{ schema: 'public', name: 'orders', column: 'tenant' }], shared: [], global: [], local: [] }
let server, database, admin
beforeAll(async () => {
  server = await startPostgres({ settings: { shared_preload_libraries: 'pg_stat_statements' } })
  database = await server.createDatabase('shop', 'create table orders (tenant bigint not null, note text)')
  admin = await database.connect('postgres')
})
afterAll(() => server[Symbol.asyncDispose]())

it('advises no restart if the library is loaded, also to a role that may not read the list of libraries', async () => {
  const [advice] = (await forecast(await database.connect('app'), TABLES)).unknown
  expect(advice).toContain('create extension')
  expect(advice).not.toContain('restart')
})

it('takes no normalized text for an unconfined statement, and names the settings that hide statements', async () => {
  await admin.query('create extension pg_stat_statements schema public; select public.pg_stat_statements_reset()')
  const app = await database.session()
  await app.query('select from orders where tenant = any(array[1, 2]::bigint[])')
  await app.query('select normalize(note, nfc) from orders where tenant = 1')
  const { unknown, waitingInOutage } = await forecast(admin, TABLES)
  expect(waitingInOutage.filter(({ text }) => text.includes('orders'))).toEqual([])
  expect(unknown).toEqual([expect.stringContaining('select normalize(note, ?) from orders')])

  await admin.query(`set pg_stat_statements.track_utility = off; alter role app set pg_stat_statements.track = 'none'`)
  expect((await forecast(admin, TABLES)).unknown.slice(0, 2)).toEqual([
    expect.stringContaining('pg_stat_statements.track is none for the role app'),
    expect.stringContaining('pg_stat_statements.track_utility is off, which hides LISTEN'),
  ])
})

it('lists what the proxy refuses for the place of its object, and not what it sends there', async () => {
  await admin.query(`reset all; alter role app reset all; select public.pg_stat_statements_reset()`)
  const refused = [`prepare transaction 'order'`, 'revoke truncate on public.orders from app']
  for (const sql of [...refused, `alter role app set work_mem = '5MB'`, 'create temp table staged ()', 'analyze'])
    await admin.query(sql)
  const { refusedAfterMove } = await forecast(admin, TABLES)
  expect(refusedAfterMove.map(({ text }) => text)).toEqual(['prepare transaction ?', refused[1]])
})

it('lists an advisory lock only if the proxy cannot take it at the home, and forwards no call of meridian.owns', async () => {
  await admin.query(`create schema meridian; create function meridian.owns(bigint) returns boolean stable return true`)
  await admin.query('select public.pg_stat_statements_reset()')
  const app = await database.session('postgres')
  await app.query(`select pg_advisory_xact_lock(hashtext('job'))`)
  await app.query(`select pg_advisory_xact_lock(hashtext(format('job:%s', 7)))`)
  await app.query('select note from orders where meridian.owns(tenant)')
  expect(await forecast(admin, TABLES)).toMatchObject({
    refusedAwayFromHome: [{ text: 'select pg_advisory_xact_lock(hashtext(format(?)))' }],
    refusedAfterRestriction: [{ text: 'select note from orders where meridian.owns(tenant)' }],
    forwardedAfterRestriction: [],
  })
})
