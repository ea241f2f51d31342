import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Client } from 'pg'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { connect, rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { check } from '../setup/check/check.ts'
import { refreshClaimed } from '../setup/install/claims.ts'
import { install } from '../setup/install/install.ts'
import { startPostgres, TEST_PASSWORD } from '../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../testing/index.ts'
import { PRIVATE_FUNCTIONS, PRIVATE_RELATIONS } from '../testing/private-objects.ts'
import { REPAIR_SEQUENCES } from './agent-sql.ts'
import { CLAIMS_ON } from './claims/settings.ts'
import { storeParameterRecord } from './held-parameters.ts'
import { listedName, namesIn, PUBLIC_FUNCTIONS, PUBLIC_RELATIONS } from './privileges.ts'

const FILE = tablesFile.parse({
  keyspace: 'shop',
  column: 'tenant',
  tables: ['orders', 'events', { name: 'lines', via: 'order_id' }],
  global: ['plans'],
})
const SCHEMA = `create table plans (id int primary key) partition by range (id);
  create table orders (id serial primary key, tenant bigint not null, code text unique, plan int references plans on delete cascade);
  create table lines (id serial primary key, order_id int not null references orders);
  create table events (tenant bigint, id int, order_id int, unique (id)) partition by range (id);
  alter table events replica identity full`
const PUBLIC_FUNCTION_NAMES = namesIn(...Object.values(PUBLIC_FUNCTIONS))
const FUNCTIONS = `pg_proc where pronamespace = 'meridian'::regnamespace`
const RELATIONS = `pg_class where relnamespace = 'meridian'::regnamespace and relkind in ('r', 'S', 'v')`

let server: PostgresServer, database: TestDatabase, agent: Database, admin: Database
beforeAll(async () => {
  server = await startPostgres()
  database = await server.createDatabase('shop', SCHEMA)
  ;[agent, admin] = [await database.connect(), await database.connect('postgres')]
  const logins = ['reader', 'writer', 'loader', 'backup', 'stranger', 'keeper']
  await admin.query(`${logins.map((name) => `create role ${name} login password '${TEST_PASSWORD}'`).join(';')};
    grant pg_write_all_data to loader; grant set on parameter session_replication_role to loader;
    grant select on all tables in schema public to backup; grant select on all sequences in schema public to backup;
    grant create on schema public to stranger, keeper;
    alter default privileges for role meridian grant select on tables to reader, public;
    ${['tables', 'sequences', 'functions', 'schemas'].map((kind) => `alter default privileges for role meridian grant all on ${kind} to writer`).join(';')}`)
  await install(agent, FILE, { keyType: 'bigint', adopt: true, claims: CLAIMS_ON })
  await install(admin, FILE, { keyType: 'bigint' })
  await refreshClaimed(agent)
  await storeParameterRecord(agent, {
    version: { number: 1, digest: '', label: '' },
    values: [],
    touched: [],
    server: '',
    isSettled: true,
  })
})
afterAll(() => server[Symbol.asyncDispose]())

const names = async (name: string, from: string): Promise<string[]> =>
  (await value<string[]>(agent, `select array(select distinct ${listedName(name)} from ${from} order by 1)`)) ?? []

async function as<T>(user: string, work: (db: Client) => Promise<T>): Promise<T> {
  const db = await connect({ ...database.address(), user })
  await using _ = { [Symbol.asyncDispose]: () => db.end() }
  return await work(db)
}

it('has a decision on the privileges of each object', async () => {
  const advice = `Decide who may use each object of the schema meridian. If only the agent and SECURITY DEFINER functions do, list it in
    testing/private-objects.ts. If a proxy, an application or a trigger that runs as the writer does, list it in stored/privileges.ts`
  expect(await names('proname', FUNCTIONS), advice).toEqual([...PUBLIC_FUNCTION_NAMES, ...PRIVATE_FUNCTIONS].toSorted())
  expect(await names('relname', RELATIONS), advice).toEqual(
    [...namesIn(...Object.values(PUBLIC_RELATIONS)), ...PRIVATE_RELATIONS].toSorted(),
  )
})

it.each(['stranger', 'reader', 'writer'])('gives the role %s only what the list gives to PUBLIC', async (role) => {
  const executable = `${FUNCTIONS} and has_function_privilege('${role}', oid, 'execute')`
  expect(await names('proname', executable)).toEqual(PUBLIC_FUNCTION_NAMES.toSorted())
  for (const privilege of ['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'REFERENCES', 'TRIGGER']) {
    const listed = Object.entries(PUBLIC_RELATIONS).flatMap(([given, list]) => (given.includes(privilege) ? list : []))
    const usable = `${RELATIONS} and has_table_privilege('${role}', oid, '${privilege}')`
    expect(await names('relname', usable), privilege).toEqual(namesIn(...listed).toSorted())
  }
  expect(await value(agent, `select has_schema_privilege('${role}', 'meridian', 'create')`)).toBe(false)
})

it('lists each public SECURITY DEFINER function under a reason that makes it safe', async () => {
  const { definerTriggers, definerReaders, definerWriters, definersOfProxies } = PUBLIC_FUNCTIONS
  const definers = `${FUNCTIONS} and prosecdef and has_function_privilege('public', oid, 'execute')`
  expect(await names('proname', definers)).toEqual(
    namesIn(definerTriggers, definerReaders, definerWriters, definersOfProxies).toSorted(),
  )
  expect(await names('proname', `${definers} and prorettype = 'trigger'::regtype`)).toEqual(namesIn(definerTriggers))
  const writers = await names('proname', `${definers} and prosrc ~ '(insert into|update|delete from) meridian|setval'`)
  expect(writers.filter((name) => namesIn(definerReaders).includes(name))).toEqual([])
  expect(
    await names(
      'proname',
      `${FUNCTIONS} and prosecdef and 'search_path=pg_catalog, pg_temp' <> all(coalesce(proconfig, '{}'))`,
    ),
  ).toEqual([])
})

it('lets every role execute what triggers and public functions call with its privileges', async () => {
  const calls = await rows<{ call: string; callee: string }>(
    agent,
    `select distinct caller || ' calls ' || callee[1] as call, callee[1] as callee from (
       select proname::text, substring(pg_get_functiondef(oid) from '\\n.*') from ${FUNCTIONS} and not prosecdef and proname = any($1)
       union all select 'a trigger', pg_get_triggerdef(t.oid) from pg_trigger t join pg_class c on c.oid = tgrelid
         where relnamespace = 'public'::regnamespace) callers (caller, source),
       regexp_matches(source, 'meridian[.]([a-z_]+)[(]', 'g') callee order by 1`,
    [PUBLIC_FUNCTION_NAMES],
  )
  // Only apply workers and writes of claims take these branches, and both run as the agent.
  expect(
    calls.filter(({ callee }) => !PUBLIC_FUNCTION_NAMES.includes(callee)).map(({ call }) => call),
    'These functions must be listed in stored/privileges.ts',
  ).toEqual(['admit_global calls claims_for', 'own_stream calls timeline', 'skips calls is_source'])
})

it.each(['origin', 'replica'])('refuses a member of pg_write_all_data the tables with SQL or keys, as %s', (mode) =>
  as('loader', async (db) => {
    await db.query(`set session_replication_role = ${mode}`)
    const tables = `claimed_index mixed_secret mixed_request tentative_image burial tombstone listed_table child_table installation
      schema_step migration lost parameters role_record role_secret`
    for (const table of namesIn(tables))
      for (const sql of [`insert into meridian.${table} default values`, `delete from meridian.${table}`])
        await expect(db.query(sql), sql).rejects.toThrow(`only the role of the agent may write meridian.${table}`)
    await expect(db.query('update meridian.claimed_index set definition = 1')).rejects.toThrow(
      'only the role of the agent',
    )
  }),
)

/** How many rows the statements insert into the tables of the schema `meridian`. They are rolled back. */
async function insertedBy(user: string, sql: string, table = '%'): Promise<number> {
  return as(user, async (db) => {
    await db.query(`begin; ${sql}`)
    const count = `select sum(pg_stat_get_xact_tuples_inserted(oid))::int from ${RELATIONS} and relname like '${table}'`
    return (await value<number>(db, count)) ?? NaN
  })
}

it.each([
  ['stranger', `select meridian.tell_change('public.orders', 1, 2)`],
  [
    'app',
    `select pg_current_xact_id(); lock public.orders in row exclusive mode; select meridian.tell_change('public.orders', 1, 2)`,
  ],
  [
    'stranger',
    `select pg_current_xact_id(); prepare p as delete from public.orders; select meridian.tell_change('public.orders', 1, 2)`,
  ],
  [
    'stranger',
    `create table public.own as select 1 n; update public.own set n = 2; select meridian.tell_change('public.own', 1, 2)`,
  ],
  ['stranger', 'select meridian.note_replica_write(0)'],
  ['stranger', `set meridian.ddl = off; select meridian.admit_replica('1')`, 'unclaimed_write'],
])('ignores a call by %s that no write has caused: %s', async (user, sql, table) => {
  expect(await insertedBy(user, sql, table)).toBe(0)
})

it('still signals a changed tenant, and notes a write in replica mode', async () => {
  const change = `insert into public.orders (tenant) values (1); update public.orders set tenant = 2`
  expect(await insertedBy('app', change, 'signal')).toBe(2)
  const load = `set meridian.ddl = off; set session_replication_role = replica; insert into public.orders values (7, 1, 'a')`
  expect(await insertedBy('loader', load, 'unclaimed_write')).toBe(1)
})

it.each(namesIn(PUBLIC_FUNCTIONS.definerTriggers))('lets %s do nothing on the table of a stranger', async (name) => {
  const triggers = ['before', 'after'].map(
    (when) =>
      `create trigger at_${when} ${when} insert or update or delete on public.own for each row execute function meridian.${name}()`,
  )
  // Its check constraint fails if the agent evaluates it.
  const sql = `create table public.own (tenant bigint, id int primary key check (current_user = 'stranger'));
    create table public.own_child (id int references public.own on delete set default);
    insert into public.own values (null, 1); ${triggers.join(';')}; set local meridian.tentative = on;
    insert into public.own values (null, 2); update public.own set tenant = 1 where id = 2; delete from public.own; set constraints all immediate`
  expect(await insertedBy('stranger', sql)).toBe(0)
})

it('gives a sequence that the agent recreates its listed privileges', async () => {
  const read = `select array_agg(oid order by relname) as oids, array_agg(relacl::text order by relname) as privileges
    from ${RELATIONS} and relname in ('calm', 'mixed_votes')`
  const [before] = await rows(agent, read)
  const unreadable = `if s.name in ('meridian.calm', 'meridian.mixed_votes') then raise internal_error; end if`
  await agent.query(REPAIR_SEQUENCES.replace('perform pg_sequence_last_value(s.oid)', unreadable))
  const [after] = await rows(agent, read)
  expect(after?.oids).not.toEqual(before?.oids)
  expect(after?.privileges).toEqual(before?.privileges)
})

it('lets an owner without the privileges of the agent add a partition', async () => {
  await admin.query(
    `begin; alter table public.plans owner to keeper; alter table public.events owner to keeper; set local role keeper`,
  )
  await using _ = { [Symbol.asyncDispose]: async () => void (await admin.query('rollback')) }
  const added = admin.query(`create table public.first_plans partition of public.plans default;
    create table public.first_events partition of public.events default`)
  await expect(added).resolves.toHaveLength(2)
})

it('names the roles that can reach keys or write in the schema, and keeps the backups working', async () => {
  const findings = async (code: string) =>
    (await check([agent])).databases.flatMap((each) => each.findings).filter((finding) => finding.code === code)
  const exposed = async (): Promise<string[]> =>
    (await findings('agent-exposed')).map(({ subject, message }) => `${subject} ${message.slice(0, 17)}`)
  expect(await exposed()).toEqual(['role loader has privileges to'])

  const fix = (await findings('backup-role')).find(({ subject }) => subject === 'role backup')?.fix ?? []
  for (const sql of fix) await admin.query(sql)
  await admin.query(`create role auditors; grant select (secret) on meridian.mixed_secret to auditors;
    alter role stranger noinherit; grant auditors to stranger`)
  await install(agent, FILE, { keyType: 'bigint' })
  expect(await exposed()).toEqual(['role loader has privileges to', 'role backup, stranger can read the keys'])
  const { stdout } = await promisify(execFile)(
    join(server.programs.bin, 'pg_dump'),
    ['--no-subscriptions', `postgres://backup@127.0.0.1:${server.port}/shop`],
    { env: { PGPASSWORD: TEST_PASSWORD }, maxBuffer: 2 ** 24 },
  )
  expect(stdout).toContain('COPY meridian.mixed_secret')
})
