import { EMPTY_KEY, parseShardId, token } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rows, transaction, value } from '../../db/connection.ts'
import { keyOfTenant } from '../../db/keys.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { check } from '../../setup/check/check.ts'
import { readRelations } from '../../setup/catalog.ts'
import { install } from '../../setup/install/install.ts'
import { uninstall } from '../../setup/install/uninstall.ts'
import { openShard } from '../../stored/fence/fence.ts'
import { measureTenants } from '../../tenants/measure-tenants.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import { ODD_SCHEMA } from '../../testing/odd-schema.ts'
import { replaceRows, stageRows } from '../home/copy-home.ts'
import { tablesOf } from '../proof/compare-copy.ts'
import { findOpenCascades } from './cascades.ts'
import { compare } from './compare.ts'
import { TableRows } from './table-rows.ts'

// Tests copying, comparing and cascading deletes on a schema with unusual names, types and keys.

const { schema, rows: fill, ...listed } = ODD_SCHEMA
const FILE = tablesFile.parse({ keyspace: 'shop', ...listed })
const TEN = keyOfTenant('bigint', '10')
const ALL = [{ start: EMPTY_KEY, end: EMPTY_KEY }]
const HOUR = (): number => 3_600_000

let server: PostgresServer
let database: TestDatabase
let owner: Client
let standby: Client

beforeAll(async () => {
  server = await startPostgres()
  database = await server.createDatabase('owner', `${schema}; ${fill}`)
  owner = await database.connect()
  standby = await (await server.createDatabase('standby', schema)).connect()
  for (const db of [owner, standby]) await install(db, FILE, { keyType: 'bigint' })
  await openShard(owner, { id: parseShardId('1.0'), range: { start: EMPTY_KEY, end: TEN }, token: token(1, 1) }, HOUR)
})
afterAll(() => server[Symbol.asyncDispose]())

/** Copies the rows in the way that the agent copies global (tenantless) rows. Returns how many it has fetched. */
async function copy(source = database, sides = { db: standby, owner }): Promise<number> {
  const exporter = await source.connect()
  await exporter.query('begin isolation level repeatable read')
  const name = (await value<string>(exporter, 'select pg_export_snapshot()')) ?? ''
  const staged = await stageRows(sides, 'p', ALL, { name, at: { n: 0, wallMs: 0 }, nowMs: 0 })
  let fetched = 0
  for (const { temporary } of staged) fetched += (await rows(sides.db, `select from ${temporary}`)).length
  await transaction(sides.db, () => replaceRows(sides.db, staged), { session_replication_role: 'replica' })
  await exporter.end()
  return fetched
}

async function differences(): Promise<string[]> {
  const found: string[] = []
  for (const { table, rows: read } of await tablesOf(owner, ALL, false)) {
    const { different } = (await compare(read, { owner, standby, caughtUp: () => Promise.resolve() }, 9))(0)
    found.push(...different.map(({ kind, key, columns }) => [table.name, kind, key, ...columns].join(' ')))
  }
  return found
}

it('copies the rows, and names those that differ', async () => {
  await owner.query('create publication p for table public.t, public.c, public."P $$ %s", meridian.tombstone')
  await copy()
  expect(await differences()).toEqual([])
  await standby.query(`begin; set local session_replication_role = replica;
    update public."P $$ %s" set at = '(0,0)' where mail = 'Ann';
    update public.t set j = '{"a":"\\u0000"}' where "$t %" = 1 and path::text = 'b';
    delete from public.c where "$t %" = 20 and mail = 'BO'; commit`)
  expect((await differences()).toSorted()).toEqual([
    'P $$ %s changed {"mail": "Ann"} at',
    String.raw`c missing {"id": "\"x\"=>\"2\"", "$t %": 20}`,
    't changed {"ids": "[2:3]={1,2}", "$t %": 1, "mood": "sad", "path": "b"} j',
  ])
  await copy()
  expect(await differences()).toEqual([])
})

it('fetches only the global rows that may differ, whether the copy is behind or ahead', async () => {
  const sql = `create table users (id int primary key, mail text unique, about text default repeat('x', 200));
    create table logins (id int); alter table logins replica identity full; create table notes (tenant bigint primary key)`
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], global: ['users', 'logins'] })
  const home = await server.createDatabase('home', sql)
  const sides = { owner: await home.connect(), db: await (await server.createDatabase('reader', sql)).connect() }
  const write = (db: Client, changes: string) =>
    db.query(`begin; set local session_replication_role = replica; set local search_path = public; ${changes}; commit`)
  const contents = (db: Client) =>
    value(
      db,
      `select md5(array(select u::text from public.users u union all select l::text from public.logins l order by 1)::text)`,
    )
  for (const db of Object.values(sides)) await install(db, file, { keyType: 'bigint' })
  await write(
    sides.owner,
    'insert into users select n, n from generate_series(1, 25000) n; insert into logins values (1), (1), (2)',
  )
  await sides.owner.query(
    'create publication p for table public.users, public.logins, public.notes, meridian.tombstone',
  )
  expect(await copy(home, sides)).toBe(25_003)
  expect(await copy(home, sides)).toBe(0)

  await write(
    sides.owner,
    `insert into users values (0, 'new'); delete from users where id = 1; insert into logins values (1);
     update users set mail = null where id = 2; update users set mail = 2 where id = 3; update users set mail = 3 where id = 2`,
  )
  await write(
    sides.db,
    `insert into users values (-1, 'new'); delete from users where id = 4; insert into logins values (2), (3)`,
  )
  expect(await copy(home, sides)).toBeLessThan(30)
  expect(await contents(sides.db)).toBe(await contents(sides.owner))
})

it('takes writes, and cascades a delete whatever the session has set', async () => {
  const app = await database.session()
  await app.query(`set datestyle = 'SQL, DMY'; update "P $$ %s" set n = 1; update t set n = 1 where "$t %" = 1`)
  await app.query(
    `update "P $$ %s" set mail = 'ANN' where path::text = 'a.b'; delete from "P $$ %s" where path::text = 'a.b'`,
  )
  await expect(app.query(`insert into "P $$ %s" (mail) values ('aNN')`)).rejects.toMatchObject({ code: '55000' })
  await openShard(owner, { id: parseShardId('2.0'), range: { start: TEN, end: EMPTY_KEY }, token: token(1, 1) }, HOUR)
  expect(await findOpenCascades(owner, 0)).toHaveLength(4)
  await owner.query('select meridian.sweep((select jsonb_agg(t) from meridian.tombstone t), 20)')
  expect(await rows(app, `select "$t %" as tenant, path::text from t order by 1`)).toEqual([
    { tenant: 1, path: 'b' },
    { tenant: 20, path: 'b' },
  ])
  expect(await value(app, 'select array_agg(num_nulls(mail, tags, days) order by "$t %", id::text) from c')).toEqual([
    3, 0, 3, 0,
  ])
})

it('counts the rows of a tenant in a large table', async () => {
  const large = await server.createDatabase(
    'large',
    `create table t (tenant int, id int, asked int default 2, filler text, primary key (tenant, id)) with (fillfactor = 10);
     insert into t select case when n > 3 then 2 else 1 end, n, 2, repeat('x', 700) from generate_series(1, 2200) n`,
  )
  const db = await large.connect()
  await install(db, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['t'] }), { keyType: 'bigint' })
  const spans = [{ start: Buffer.alloc(0), end: Buffer.alloc(0) }]
  const measured = await measureTenants(db, { keyspace: 'shop', spans, limit: 2, largest: false, namesOnly: false })
  expect(measured.map(({ size }) => size?.rows)).toEqual([3, 2197])
})

it('finds a reference to another tenant by the operator of its key', async () => {
  const linked = await server.createDatabase(
    'linked',
    `create extension citext; create extension ltree;
     create table people (mail citext primary key, path ltree unique, t int not null);
     create table invites (t int primary key, mail citext references people, path ltree references people (path));
     insert into people values ('ann', 'a', 1); insert into invites values (2, 'Ann', null)`,
  )
  const file = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['people', 'invites'] })
  const findings = (await check([await linked.connect()], file)).databases[0]?.findings ?? []
  expect(findings.filter(({ code }) => code === 'foreign-key').map(({ message }) => message)).toEqual([
    expect.stringContaining('invites_mail_fkey links a row of tenant 2 to another tenant'),
    expect.stringContaining('invites_path_fkey lacks t'),
  ])
})

it('is removed again', async () => {
  await owner.query('drop publication p')
  await uninstall(owner)
  expect(await value(owner, `select to_regnamespace('meridian')`)).toBeUndefined()
})

it('sorts no whole rows, which would write a large table to temporary files', async () => {
  await owner.query(`create table public.wide (id int primary key, body text);
    insert into public.wide select n, repeat('x', 1500) from generate_series(1, 3000) n`)
  const [relation] = await readRelations(owner, [{ schema: 'public', name: 'wide' }])
  const table = new TableRows(relation, 'true')
  const db = await database.connect('postgres')
  await db.query(`set enable_hashagg = off; set work_mem = '1MB'; set temp_file_limit = 0`)
  const { buckets, parts } = await table.checksums(db)
  expect(parts.get(0)?.count).toBe(3000)
  expect(await Array.fromAsync(table.digests(db, [...buckets.keys()]))).toHaveLength(3000)
  await db.end()
})
