import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { rows, value } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { tableDigests } from '../../schema/drift.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import { adoptDatabases } from './adopt.ts'
import { installedTables } from './installed-tables.ts'
import { Connections, findMembers } from './members.ts'
import type { Adoption } from './members.ts'
import { planAdoption } from './plan.ts'
import { preparations } from './preparation.ts'

// Tests the roles, settings, schema and rows that `meridian postgres adopt` copies from an existing database to a new region.

const adoptionOf = (databases: readonly TestDatabase[], lists: object = {}, admin = 'postgres'): Adoption => ({
  tables: tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['orders'], ...lists }),
  addresses: databases.map((each) => each.address()),
  admin: { user: admin, passwordFile: databases[0]?.address().passwordFile },
  triesStreams: false,
  signal: new AbortController().signal,
})

/** Prepares the last database from the first. @returns the titles of the steps, and the name of the source */
async function prepare(adoption: Adoption): Promise<{ titles: string[]; source: string }> {
  using connections = new Connections(adoption)
  const [source, ...others] = await findMembers(adoption, connections)
  const member = others.at(-1)
  if (source === undefined || member === undefined) throw new Error('two databases are needed')
  const steps = await preparations(adoption, member, source)
  for (const { run } of steps) await run()
  return { titles: steps.map(({ title }) => title.replace(source.name, 'SOURCE')), source: source.name }
}

const ORDERS = 'create table orders (t int, id int, primary key (t, id)); insert into orders values (1, 1)'

describe.each(findPostgres())('what another region gets, on PostgreSQL $major', (programs) => {
  let us: PostgresServer, eu: PostgresServer
  beforeAll(async () => void ([us, eu] = await Promise.all([startPostgres({ programs }), startPostgres({ programs })])))
  afterAll(() => Promise.all([us, eu].map((server) => server[Symbol.asyncDispose]())))

  it('is the schema and the shared rows, also from a database that has the fence', async () => {
    const source = await us.createDatabase(
      'kinds',
      `${ORDERS}; create extension unaccent; create table users (id int primary key); insert into users values (1);
       create table lines (id int primary key, t0 int not null, o int not null, foreign key (t0, o) references orders on delete cascade);
       create function folded(x text) returns text language sql immutable as 'select unaccent(x)';
       create table plans (id int primary key, author int references users, name text check (folded(name) <> ''));
       create table prices (plan int primary key references plans); insert into plans values (1, 1, 'a'); insert into prices values (1);
       create function forbid() returns trigger language plpgsql as $$ begin raise 'fired'; end $$;
       create trigger meridian_of_theirs before insert on plans execute function forbid(); alter table plans enable always trigger meridian_of_theirs;
       create table cache (id serial, body oid); insert into cache (body) values (lo_from_bytea(0, 'secret'));
       create materialized view totals as select count(*)::int as n from orders; create publication feed for table users;
       create sequence numbers; select setval('numbers', 100);
       create table jobs (command text); insert into jobs values ('send mails'); analyze`,
    )
    await (
      await source.session('postgres')
    ).query(`create extension postgres_fdw; create server far foreign data wrapper postgres_fdw;
      create user mapping for app server far options (password 'secret'); create foreign table remote (n int) server far;
      create view near as table remote; create materialized view fetched as table near with no data;
      alter extension unaccent add table jobs;
      update pg_extension set extconfig = array['jobs'::regclass], extcondition = '{""}' where extname = 'unaccent';
      create function noted() returns event_trigger language plpgsql as 'begin perform from cache; end';
      create event trigger noted on ddl_command_end execute function noted()`)
    const lists = { tables: ['orders', { name: 'lines', via: 'o' }], global: ['users'], shared: ['plans', 'prices'] }
    const databases = [source, eu.database('kinds'), eu.database('third')]
    const two = adoptionOf(databases.slice(0, 2), lists)
    const { titles, source: name } = await prepare(two)
    expect(titles).toEqual([
      'pin the search path of event trigger noted, public.folded(text) in SOURCE',
      'create the database kinds',
      'copy the schema, and the rows of 2 shared tables, from SOURCE, without 1 large object; 1 user mapping; 1 publication; the rows of jobs, fetched',
    ])
    for (const adoption of [two, adoptionOf(databases, lists)])
      expect(await adoptDatabases(adoption, { source: name }, () => {})).toEqual({ obstacles: [], restarts: [] })
    const numbers = databases.map(async (each) => value(await each.connect(), `select nextval('public.numbers')::int`))
    expect(await Promise.all(numbers)).toEqual([128, 145, 162])
    const counts = 'orders users cache pg_largeobject_metadata pg_user_mapping pg_publication plans prices'.split(' ')
    for (const database of databases.slice(1)) {
      const db = await database.session('postgres')
      const sql = `select array[${counts.map((table) => `(select count(*)::int from ${table})`).join()}]`
      expect(await value(db, sql)).toEqual([0, 0, 0, 0, 0, 0, 1, 1])
      expect(await value(db, 'table totals')).toBe(0)
      expect(await value(db, `select last_value::int from cache_id_seq`)).toBe(1)
      expect(await rows(db, `select from pg_stats where tablename = 'orders'`)).toEqual([])
      await expect(db.query('insert into plans values (2)')).rejects.toThrow('fired')
      await expect(db.query('insert into orders values (2, 2)')).rejects.toThrow('NOT_LEADER')
      expect(await tableDigests(await database.connect())).toEqual(await tableDigests(await source.connect()))
    }
  }, 180_000)

  it('comes from a database in service without its administrator, and leaves that one alone', async () => {
    const source = await us.createDatabase(
      'serving',
      `${ORDERS}; create table lines (id serial primary key, t0 int not null, o int not null, foreign key (t0, o) references orders)`,
    )
    const there = await source.session('postgres')
    await there.query(`create role buyer login password 'of the buyer'; grant select on orders to buyer;
      create role other_agent login in role buyer`)
    const first = adoptionOf([source], { tables: ['orders', { name: 'lines', via: 'o' }] })
    await adoptDatabases(first, await planAdoption(first), () => {})
    const tables = await installedTables(await source.connect())
    expect(tables.tables).toEqual(first.tables.tables.toReversed())

    const [served, target] = [source.address(), eu.database('serving')]
    const secret = await value<string>(there, `select rolpassword from pg_authid where rolname = 'buyer'`)
    const joining: Adoption = {
      ...first,
      tables,
      addresses: [served, target.address()],
      serving: new Map([[served, undefined]]),
      foreignRoles: ['other_agent'],
      secrets: new Map([['buyer', secret ?? '']]),
    }
    const plan = await planAdoption(joining)
    expect(plan.databases[0]?.steps).toEqual([])
    const changed = new Set<string>()
    expect(await adoptDatabases(joining, plan, (name) => changed.add(name))).toEqual({ obstacles: [], restarts: [] })
    expect([...changed]).toEqual([plan.databases[1]?.database])
    const here = await target.session('postgres')
    expect(await value(here, `select rolpassword from pg_authid where rolname = 'buyer'`)).toBe(secret)
    expect(await tableDigests(await target.connect())).toEqual(await tableDigests(await source.connect()))
    expect(await rows(here, `select from pg_roles where rolname = 'other_agent'`)).toEqual([])
    const offset = `select nextval('lines_id_seq') % 16`
    expect(await value(here, offset)).not.toBe(await value(there, offset))
  }, 120_000)

  it('is refused if shared rows refer to local ones', async () => {
    const source = await us.createDatabase(
      'dangling',
      `${ORDERS}; create table files (id int primary key); create table plans (logo int references files);
       insert into files values (1); insert into plans values (1)`,
    )
    await expect(
      prepare(adoptionOf([source, eu.database('dangling')], { shared: ['plans'], local: ['files'] })),
    ).rejects.toThrow('rows of the shared table plans refer by plans_logo_fkey to files')
    expect(
      await rows(await eu.database('postgres').session(), `select from pg_database where datname = 'dangling'`),
    ).toEqual([])
  })

  it('has no membership that gives more than in the source', async () => {
    const source = await us.createDatabase('members', ORDERS)
    const hasOptions = programs.major > 15
    await (
      await source.session('postgres')
    ).query(`create role boss; create role staff; grant select on orders to boss, staff;
      create role clerk in role boss; create role chief noinherit; grant staff to chief with admin option;
      ${hasOptions ? 'create role reader; grant staff to reader with set false; create role keeper; grant staff to keeper with admin true, set false, inherit false' : ''}`)
    const db = await eu.database('postgres').session('postgres')
    await db.query('create role boss superuser')
    const { titles } = await prepare(adoptionOf([source, eu.database('members')]))
    expect(titles[0]).toContain('clerk (no member of boss')
    const sql = `select member::regrole::text, to_jsonb(m) - array['oid', 'roleid', 'member', 'grantor'] as options
      from pg_auth_members m where roleid = 'staff'::regrole order by 1`
    const copied = await rows(db, sql)
    expect(copied).toHaveLength(hasOptions ? 3 : 1)
    expect(copied).toEqual(await rows(await source.session(), sql))
    expect(await value(db, `select pg_has_role('clerk', 'boss', 'member')`)).toBe(false)
  })

  it.skipIf(programs.major < 16)('has the settings that the administrator of a service can store', async () => {
    const source = await us.createDatabase('service', ORDERS)
    for (const server of [us, eu]) {
      const db = await server.database('postgres').session('postgres')
      await db.query(`create role master login createdb createrole password '${TEST_PASSWORD}'; grant meridian, app to master with admin option;
        create role provider superuser; create role stranger; alter role provider set timezone = '${server === us ? 'UTC' : 'Asia/Tokyo'}';
        alter role app set log_statement = 'mod'`)
    }
    await (
      await source.session('postgres')
    ).query(`grant select on orders to provider; alter role stranger set work_mem = '5MB';
      alter role app set work_mem = '6MB'; alter role app in database service set work_mem = '7MB'; alter database service set log_temp_files = 1`)
    const [target, adoption] = [eu.database('service'), adoptionOf([source, eu.database('service')], {}, 'master')]
    const refusal = await prepare(adoption).then(String, String)
    expect(refusal).toMatch(/may not copy a setting.*set "log_temp_files"$/)
    await (await target.session('postgres')).query(`${refusal.split('same value: ')[1]} = 1`)
    await prepare(adoption)
    const app = await target.session()
    expect(await rows(app, `select current_setting('work_mem') as memory, count(*)::int from orders`)).toEqual([
      { memory: '7MB', count: 0 },
    ])
  })
})
