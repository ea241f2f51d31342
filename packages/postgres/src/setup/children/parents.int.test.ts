import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { tablesFile } from '../../db/tables-file.ts'
import type { Tables } from '../../db/tables-file.ts'
import { REFRESH_REFERENCES } from '../../stored/catalog-references.ts'
import { readInstallation } from '../../stored/installation.ts'
import { RECORD_TRIGGER } from '../../stored/mixed/protocol.ts'
import { COMPILE_CHILDREN } from '../../stored/sql/child-compile-sql.ts'
import { viaSql } from '../../stored/sql/kind-sql.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { installedTables } from '../adopt/installed-tables.ts'
import { check } from '../check/check.ts'
import { install, installSteps } from '../install/install.ts'
import { uninstall } from '../install/uninstall.ts'
import { readDirectory } from './find-directory.ts'

// Tests child tables whose rows have one of several parents, a global parent, or none.

let server: PostgresServer
beforeAll(async () => void (server = await startPostgres()))
afterAll(() => server[Symbol.asyncDispose]())

const SHOP = `create table carts (id int primary key, t smallint); create table bills (id int primary key, t bigint not null);
  alter table carts replica identity full; alter table bills replica identity full;
  create table addresses (id int primary key, cart int references carts deferrable initially deferred,
    "bill %s" int references bills on delete set null deferrable initially deferred, n int);
  create table notes (id int primary key, address int references addresses);
  insert into carts values (1, 1), (2, 2), (9, null); insert into bills values (1, 1), (2, 2), (3, 3000000000);
  insert into addresses values (1, 1, null), (2, null, 2), (3, 9, 3), (4, null, null); insert into notes values (1, 2)`
const BILL = '"bill %s"'
const fileWith = (via: unknown): Tables =>
  tablesFile.parse({
    keyspace: 'shop',
    column: 't',
    tables: [{ name: 'notes', via: 'address' }, { name: 'addresses', via }, 'carts', 'bills'],
  })
const BOTH = fileWith(['cart', 'bill %s'])
const OPTIONS = { keyType: 'bigint', adopt: true } as const

const tenantsOf = (db: Database, table: string): Promise<string | undefined> =>
  value(db, `select string_agg(concat(id, ':', t), ' ' order by id) from public.${table}`)
const found = async (db: Database, tables?: Tables): Promise<string[]> =>
  ((await check([db], tables)).databases[0]?.findings ?? [])
    .filter(({ code, severity }) => code === 'further-parent' || severity === 'refused' || code === 'child')
    .filter(({ message }) => !message.startsWith('install adds'))
    .map(({ severity, subject, message }) => `${severity} ${subject} ${message}`)

async function shop(name: string, tables = BOTH) {
  const database = await server.createDatabase(name, SHOP)
  const db = await database.connect()
  await install(db, tables, OPTIONS)
  return { database, db, app: await database.session() }
}

it('gives a row the tenant of whichever parent has one, and follows each parent', async () => {
  const { db, app } = await shop('follows')
  expect([await tenantsOf(db, 'addresses'), await tenantsOf(db, 'notes')]).toEqual(['1:1 2:2 3:3000000000 4:', '1:2'])
  expect(await found(db)).toEqual([])
  expect((await installSteps(db, BOTH, OPTIONS)).filter(({ locks }) => locks)).toEqual([])
  await app.query('delete from addresses where id <> 2')
  for (const [sql, tenants] of [
    ['insert into addresses values (5, 1, null), (6, null, 1), (7, 1, 1), (8, 9, 1)', '2:2 5:1 6:1 7:1 8:1'],
    ['update bills set t = 4 where id = 1; update carts set t = 4 where id = 1', '2:2 5:4 6:4 7:4 8:4'],
    ['update carts set t = null where id = 1', '2:2 5: 6:4 7:4 8:4'],
    ['update carts set t = 4 where id = 1; delete from addresses where id in (5, 6, 8)', '2:2 7:4'],
    [`update addresses set cart = 2 where id = 7; update addresses set ${BILL} = 2 where id = 7`, '2:2 7:2'],
    ['update carts set t = 5 where id = 2; update addresses set cart = null', '2:2 7:2'],
    [`update addresses set cart = 2, ${BILL} = null where id = 7`, '2:2 7:5'],
    [`update addresses set ${BILL} = 1 where id = 7; delete from addresses where id = 7`, '2:2'],
    ['insert into addresses values (9, 9, 7); insert into bills values (7, 7)', '2:2 9:7'],
    ['delete from bills where id = 7; update bills set t = 6 where id = 2', '2:6 9:7'],
  ] as const) {
    await app.query(sql)
    expect(await tenantsOf(db, 'addresses'), sql).toBe(tenants)
  }
  expect(await tenantsOf(db, 'notes')).toBe('1:6')
  await uninstall(db)
})

it('refuses a row whose parents have different tenants, however that comes about', async () => {
  const { database, db, app } = await shop('refuses')
  await app.query('insert into addresses values (5, 1, 1)')
  const before = await tenantsOf(db, 'addresses')
  for (const sql of [
    'insert into addresses values (6, 1, 2)',
    'insert into addresses values (6, 1, 7); insert into bills values (7, 7)',
    'insert into addresses values (6, 7, 8); insert into carts values (7, 7); insert into bills values (8, 8)',
    'update addresses set cart = 1 where id = 2',
    `update addresses set ${BILL} = 2 where id = 1; update addresses set n = 1`,
    'update carts set t = 2 where id = 1',
    'update bills set t = 2 where id = 1',
    'update carts set t = 2 where id = 9',
  ])
    await expect(app.query(sql), sql).rejects.toMatchObject({
      code: '23503',
      message: 'meridian: the parents of a row of addresses belong to different tenants',
    })
  expect(await tenantsOf(db, 'addresses')).toBe(before)
  // The rows that refer to a global cart can be in any region, so only the owner of all tenants may give it a tenant.
  expect(await value(db, `select meridian.key_of_any_tenant('public.carts')`)).toBe('addresses_cart_fkey')

  const other = await database.session()
  await app.query('begin; update bills set t = 7 where id = 2')
  const racing = other.query('insert into addresses values (6, 2, 2)').catch((error: unknown) => error)
  await expect.poll(() => value(db, 'select true from pg_locks where not granted')).toBe(true)
  await app.query('commit')
  expect(await racing).toMatchObject({ code: '23503' })

  const mixed = await server.createDatabase('mixed', `${SHOP}; insert into addresses values (5, 1, 2)`)
  expect(await found(await mixed.connect(), BOTH)).toEqual([
    expect.stringMatching(/^refused addresses .* links a row of tenant 1 to another tenant in bills/),
  ])
})

it('looks up a single parent by the compiled SQL, and follows renamed and dropped columns', async () => {
  const { database, db, app } = await shop('compiled')
  const scans = `select seq_scan + idx_scan from pg_stat_xact_all_tables where relid = 'meridian.child_table'::regclass`
  const written = async (sql: string): Promise<string> => {
    await app.query('begin')
    const [before, tenant] = [await value(app, scans), await value<string>(app, `${sql} returning t::text`)]
    const after = await value(app, scans)
    await app.query('rollback')
    return `${tenant} ${before === after ? 'compiled' : 'general'}`
  }
  const insert = (cart: string, bill: string): Promise<string> =>
    written(`insert into addresses values (5, ${cart}, ${bill})`)
  expect([await insert('1', 'null'), await insert('null', '2'), await insert('1', '1')]).toEqual([
    '1 compiled',
    '2 compiled',
    '1 general',
  ])
  expect(await written('update addresses set n = 1 where id = 2')).toBe('2 compiled')

  const owner = await database.session('meridian')
  const via = (): Promise<unknown> => value(app, `select ${viaSql(`'addresses'::regclass`)}`)
  await owner.query(`alter table addresses rename ${BILL} to bill`)
  expect([await insert('1', 'null'), await insert('null', '2')]).toEqual(['1 general', '2 general'])
  await db.query(`${REFRESH_REFERENCES}; ${COMPILE_CHILDREN}`)
  expect([await via(), await insert('null', '2')]).toEqual([['cart', 'bill'], '2 compiled'])
  await owner.query('alter table addresses drop cart')
  expect([await via(), await insert('2', 'null')]).toEqual([['bill'], '2 general'])
  expect(await found(db, fileWith(['cart', 'bill']))).toEqual([
    'warning addresses has no parent by cart any more. Take it out of "via".',
  ])
  await db.query(`${REFRESH_REFERENCES}; ${COMPILE_CHILDREN}`)
  expect(await insert('2', 'null')).toBe('2 compiled')
})

it('names the parent that the file lacks, and adds it only if no row has to change', async () => {
  const { db, app } = await shop('further', fileWith('cart'))
  const command = `\`meridian schema kind shop addresses --to tenant --via cart --via 'bill %s'\``
  expect(await found(db)).toEqual([
    'warning addresses has 2 global rows that refer to a tenant by bill %s. Every region stores such rows, also where their tenant is ' +
      `not allowed. If they belong to that tenant, write "via: [cart, bill %s]" in the tables file, and run ${command}.`,
  ])
  expect(await found(await (await server.createDatabase('comma', SHOP)).connect(), fileWith('cart, n'))).toContainEqual(
    expect.stringContaining('Write several columns as a list: via: [cart, n]'),
  )
  expect(await found(db, BOTH)).toEqual([expect.stringMatching(/^refused addresses has 2 global rows .* schema kind/)])
  await app.query('delete from notes; delete from addresses where id in (2, 3)')
  expect(await found(db)).toEqual([expect.stringMatching(/^warning addresses a row that refers .* gets no tenant/)])
  expect(await found(db, BOTH)).toEqual([])
  await install(db, BOTH, OPTIONS)
  await app.query('insert into addresses values (2, null, 2)')
  expect(await tenantsOf(db, 'addresses')).toBe('1:1 2:2 4:')
  expect((await installedTables(db)).tables.find(({ name }) => name === 'addresses')?.via).toEqual(['cart', 'bill %s'])
})

it('gives a reply the tenant of its thread, at any depth', async () => {
  const database = await server.createDatabase(
    'replies',
    `${SHOP}; create table remarks (id int primary key, bill int references bills, "to" int references remarks);
     insert into remarks values (4, null, 3), (3, null, 2), (2, null, 1), (1, 2, null), (5, null, 6), (6, null, 5), (7, 1, 7)`,
  )
  const fileOf = (via: string[]) => ({
    ...BOTH,
    tables: [...BOTH.tables, { schema: 'public', name: 'remarks', column: 't', via }],
  })
  const [db, app] = [await database.connect(), await database.session()]
  expect(await found(db, fileOf(['bill']))).toEqual([
    expect.stringMatching(/^warning remarks has 1 global row that refers to a tenant by to.*via: \[bill, to\]/),
  ])
  expect(await found(db, fileOf(['to', 'bill']))).toEqual([])
  await install(db, fileOf(['to', 'bill']), OPTIONS)
  expect([await tenantsOf(db, 'remarks'), await found(db)]).toEqual(['1:2 2:2 3:2 4:2 5: 6: 7:1', []])
  for (const [sql, tenants] of [
    [
      'insert into remarks values (8, null, 4), (9, 2, 8); delete from remarks where id in (5, 6)',
      '1:2 2:2 3:2 4:2 7:1 8:2 9:2',
    ],
    ['update bills set t = 5 where id = 2', '1:5 2:5 3:5 4:5 7:1 8:5 9:5'],
    ['delete from remarks where id = 9; update remarks set "to" = 7 where id = 3', '1:5 2:5 3:1 4:1 7:1 8:1'],
  ] as const) {
    await app.query(sql)
    expect(await tenantsOf(db, 'remarks'), sql).toBe(tenants)
  }
  await expect(app.query('insert into remarks values (9, 2, 8)')).rejects.toThrow('belong to different tenants')
  await uninstall(db)
})

it('makes the only parent decide, also if it is global', async () => {
  const { db, app } = await shop('global', fileWith('cart'))
  await app.query('insert into notes values (2, 1); update addresses set cart = 9 where id = 1')
  await app.query(
    `set local meridian.key = '1'; insert into addresses values (5, 8); insert into carts values (8, null)`,
  )
  expect([await tenantsOf(db, 'addresses'), await tenantsOf(db, 'notes')]).toEqual(['1: 2: 3: 4: 5:', '1: 2:'])
  await expect(app.query('insert into addresses (id, cart, t) values (6, 9, 1)')).rejects.toThrow('different tenants')
  await db.query(
    'begin; set local session_replication_role = replica; update public.notes set t = 1 where id = 1; commit',
  )
  expect(await found(db)).toContainEqual(expect.stringMatching(/^warning notes has 1 row with a tenant, whose parent/))
})

it.each([
  ['members', 'id', 'team'],
  ['members', 'person', 'team'],
  ['teams', 'owner', 'id'],
  ['hosts', 'id', 't'],
  ['members', 'team', undefined],
  ['teams', 'id', undefined],
  ['profiles', 'id', undefined],
])('the directory table %s with the column %s is told to name %s', async (name, column, better) => {
  const database = await server.createDatabase(
    `${name}_${column}`,
    `create table people (id bigint primary key); create table profiles (id bigint primary key);
     create table teams (id bigint primary key, owner bigint references people, parent bigint references teams);
     create table members (id bigint primary key, person bigint references people, team bigint references teams);
     create table hosts (id bigint primary key, t bigint); create table posts (t bigint primary key references teams)`,
  )
  const file = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['posts'], directory: [{ name, column }] })
  const refusal = await readDirectory(await database.connect(), file).then(() => undefined, String)
  expect(refusal).toEqual(better && expect.stringContaining(`show that ${better} is`))
})

it('keeps the parents and the directory in a dump, which gives the columns other numbers', async () => {
  const database = await server.createDatabase(
    'dumped',
    `${SHOP.replace('addresses (id int primary key,', 'addresses (gone int, id int primary key,').replace('create table notes', 'alter table addresses drop gone; create table notes')};
     create table seats (gone int, t bigint, id int primary key); alter table seats drop gone`,
  )
  const seats = { schema: 'public', name: 'seats' }
  const tables = { ...BOTH, global: [seats], directory: [{ ...seats, column: 't' }] }
  await install(await database.connect(), tables, OPTIONS)
  const restored = await server.createDatabase('restored')
  const run = (program: string, name: string, input?: Buffer): Buffer =>
    execFileSync(join(server.programs.bin, program), [`postgres://postgres@127.0.0.1:${server.port}/${name}`], {
      env: { PGPASSWORD: TEST_PASSWORD },
      input,
      maxBuffer: Infinity,
    })
  run('psql', 'restored', run('pg_dump', 'dumped'))
  const [db, app] = [await restored.connect(), await restored.session()]
  await app.query('insert into addresses values (5, 1, null), (6, null, 2)')
  expect(await tenantsOf(db, 'addresses')).toBe('1:1 2:2 3:3000000000 4: 5:1 6:2')
  await db.query(REFRESH_REFERENCES)
  const installed = await installedTables(db)
  expect(installed.directory).toEqual(tables.directory)
  expect(installed.tables).toEqual(expect.arrayContaining([...tables.tables]))
})

it.each([
  ['null', true],
  ['not null', false],
])('prepares a child for global rows if its key is "%s": %s', async (constraint, isPrepared) => {
  const database = await server.createDatabase(
    `rows_${isPrepared}`,
    `create table carts (id int, t int, primary key (t, id), unique (id));
     create table alerts (id int primary key, cart int ${constraint} references carts (id))`,
  )
  const db = await database.connect()
  const tables = ['carts', { name: 'alerts', via: 'cart' }]
  await install(db, tablesFile.parse({ keyspace: 'shop', column: 't', tables }), OPTIONS)
  const records = `select count(*) > 0 from pg_trigger where tgrelid = 'public.alerts'::regclass and tgname = $1`
  expect(await value(db, records, [RECORD_TRIGGER])).toBe(isPrepared)
  expect((await readInstallation(db)).hasTombstones === true).toBe(isPrepared)
})
