import { execFileSync } from 'node:child_process'
import { EventEmitter } from 'node:events'
import { join } from 'node:path'
import { install, rows, tablesFile, value } from '@meridian/postgres'
import { adoptDatabases, planAdoption } from '@meridian/postgres/adopt'
import { startPostgres, TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createProgram } from '../../program/program.ts'
import { runProgram } from '../../program/run-program.ts'
import { addPostgresCommands } from './commands.ts'

const SCHEMA = `
create extension unaccent;
create function folded(x text) returns text language sql immutable as 'select unaccent(x)';
create function own_path() returns int language sql set search_path = public as 'select 1';
create sequence own_step increment by 16;
create table "Or'ders" (id serial primary key, t int not null, name text check (folded(name) <> ''));
create table tags (name text primary key, t int not null);
create table own_identity (id int primary key, t int not null); alter table own_identity replica identity full;
insert into "Or'ders" (t) values (1)`
const TABLES = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ["Or'ders", 'tags', 'own_identity'] })

let us: PostgresServer, eu: PostgresServer
beforeAll(async () => {
  const settings = { wal_level: 'replica', max_prepared_transactions: '0' }
  const files = { 'postgresql.auto.conf': "max_wal_senders = '7'\n" }
  ;[us, eu] = await Promise.all([startPostgres({ settings, files }), startPostgres()])
})
afterAll(() => Promise.all([us, eu].map((server) => server[Symbol.asyncDispose]())))

async function uninstall(...args: string[]) {
  let text = ''
  const sink = { write: (chunk: string | Uint8Array) => (text += String(chunk)) }
  const write = { stdout: sink, stderr: sink }
  const program = createProgram({ version: '1.2.3', env: {}, signals: new EventEmitter(), write })
  addPostgresCommands(program)
  expect(await runProgram(program, ['postgres', 'uninstall', ...args, '--yes']), text).toBe(0)
  return text
}

async function adopt(user: string, ...databases: TestDatabase[]) {
  const adoption = {
    tables: TABLES,
    addresses: databases.map((each) => ({ ...each.address(), user })),
    admin: { user: 'postgres', passwordFile: us.passwordFile },
    triesStreams: false,
    signal: new AbortController().signal,
  }
  const { obstacles, restarts } = await adoptDatabases(adoption, await planAdoption(adoption), () => {})
  expect(obstacles).toEqual([])
  return restarts
}

function client(server: PostgresServer, program: string, args: string[], input = '') {
  const env = { PGPASSWORD: TEST_PASSWORD, PGHOST: '127.0.0.1', PGPORT: `${server.port}`, PGUSER: 'postgres' }
  return execFileSync(join(server.programs.bin, program), args, { env, input, encoding: 'utf8' })
}

/** Runs the SQL that the command has printed for its first database. */
const undo = (server: PostgresServer, name: string, printed: string) =>
  client(server, 'psql', ['-X', '-v', 'ON_ERROR_STOP=1', name], /(^ {2}.*\n)+/m.exec(printed)?.[0])

/** All schemas, roles, privileges, settings, slots and origins of a server. */
async function stateOf(server: PostgresServer) {
  const dump = client(server, 'pg_dumpall', ['--schema-only']).replaceAll(/^\\(un)?restrict .*/gm, '')
  const sql = `select name || '=' || setting from pg_file_settings union all select slot_name from pg_replication_slots
    union all select roname from pg_replication_origin order by 1`
  return { dump, others: await rows(await server.database('postgres').connect('postgres'), sql) }
}

it('leaves both servers as they were, also if the adoption was abandoned before its restart', async () => {
  const [first, second] = [await us.createDatabase('shop', SCHEMA), eu.database('shop')]
  const before = [await stateOf(us), await stateOf(eu)]
  expect(await adopt('agent', first)).toHaveLength(1)
  undo(us, 'shop', await uninstall(first.url('postgres')))
  expect(await stateOf(us)).toEqual(before[0])

  await adopt('agent', first, second)
  await us.stop()
  await us.start()
  expect(await adopt('agent', first, second)).toEqual([])
  for (const database of [first, second]) {
    const db = await database.session('postgres')
    await db.query(`select pg_create_logical_replication_slot('meridian_spare_1', 'pgoutput')`)
    // Another region has generated this id. The second database is a former standby that still has the row.
    await db.query(`alter table "Or'ders" disable trigger all; insert into "Or'ders" values (5000, 1)`)
    await db.end()
  }
  const urls = [first.url('postgres'), second.url('postgres')]
  expect(await uninstall(...urls, '--dry-run')).toMatch(/^-- .* counts by 16\.$.* and the role agent$/ms)
  const printed = await uninstall(...urls)
  expect(printed).not.toContain('own_')
  undo(us, 'shop', printed)
  client(eu, 'psql', ['-X', '-v', 'ON_ERROR_STOP=1'], /(?<=run: ).*/.exec(printed)?.[0])
  expect([await stateOf(us), await stateOf(eu)]).toEqual(before)
  expect(await value(await first.session(), `insert into "Or'ders" (t) values (1) returning id`)).toBeGreaterThan(5000)
}, 120_000)

it('keeps a role that another database needs, and only locks one that owns a table', async () => {
  const [one, two] = [await eu.createDatabase('one', SCHEMA), await eu.createDatabase('two', SCHEMA)]
  for (const database of [one, two]) await adopt('meridian_shop', database)
  const db = await two.session('postgres')
  const canLogIn = () => value(db, `select rolcanlogin from pg_roles where rolname = 'meridian_shop'`)
  expect(await uninstall(one.url('postgres'))).toMatch(/meridian_shop can still log in.* the database two\./)
  expect(await canLogIn()).toBe(true)

  // Earlier releases have kept no record.
  await db.query(
    `comment on schema meridian is null; create table kept as select 1; alter table kept owner to meridian_shop`,
  )
  expect(await uninstall(two.url('postgres'))).toMatch(/is not recorded.*meridian_shop is locked.*counts by 16/s)
  expect([await canLogIn(), await value(db, 'table kept')]).toEqual([false, 1])
}, 120_000)

it('prints the SQL that drops the role if it is logged in as that role', async () => {
  const database = await eu.createDatabase('three', SCHEMA)
  await adopt('itself', database)
  undo(eu, 'three', await uninstall(database.url().replace('meridian@', 'itself@')))
  expect(await value(await database.connect(), `select to_regrole('itself')`)).toBeUndefined()
}, 120_000)

it('advises no change to a superuser that has served as the agent', async () => {
  const database = await eu.createDatabase('four', SCHEMA)
  await install(await database.connect('postgres'), TABLES, { keyType: 'bigint', adopt: true })
  const printed = await uninstall(database.url('postgres'))
  expect(printed).toMatch(/The role postgres .* is a superuser/)
  expect(printed).not.toMatch(/(alter|drop) role "?postgres/)
})
