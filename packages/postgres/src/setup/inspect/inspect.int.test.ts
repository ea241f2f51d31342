import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Database } from '../../db/connection.ts'
import { formatTable } from '../../db/quoting.ts'
import { tablesFile, viaColumns } from '../../db/tables-file.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { check } from '../check/check.ts'
import { install } from '../install/install.ts'
import { marksOf, tablesFileText } from './file-text.ts'
import { inspect, proposeTenants } from './inspect.ts'
import type { Inspection } from './inspect.ts'
import { reviewsIn } from './reviews.ts'

// Tests how `meridian postgres inspect` guesses from a schema what a tenant is, and how each table is distributed.

let server: PostgresServer
let databases = 0
beforeAll(async () => {
  server = await startPostgres()
})
afterAll(() => server[Symbol.asyncDispose]())

const withSchema = async (sql: string): Promise<Database> =>
  (await server.createDatabase(`My_App_${++databases}`, sql)).connect()

const kindsOf = ({ tables }: Inspection): Record<string, string> =>
  Object.fromEntries(
    tables.map((table) => [
      formatTable(table),
      table.via ? `via ${viaColumns(table).join(' ')}` : (table.column ?? table.kind),
    ]),
  )

it('follows foreign keys to the tenants under any name, and down to children', async () => {
  const db = await withSchema(`
    create table users (id serial primary key, email text unique, last_project int);
    create table sessions (token text primary key, user_id int not null references users);
    create table organizations (id serial primary key);
    create table organization_users (organization_id int not null references organizations, user_id int not null references users);
    create table projects (id serial primary key, organization_id int not null references organizations);
    alter table users add foreign key (last_project) references projects;
    create table invoices (id serial primary key, payer int not null references organizations, reseller int references organizations);
    create table templates (id serial primary key, organization_id int references organizations);
    create table labels (id serial primary key);
    create table tasks (id serial primary key, draft int references templates, project_id int not null references projects);
    create table task_labels (label_id int not null references labels, task_id int not null references tasks);
    create table task_logs (task_id int references tasks, at date) partition by range (at);
    create table task_logs_old partition of task_logs default;
    create table outbox (id serial primary key);
    create table jobs (id serial primary key, organization_id int, attempts int);
    create table page_cache (key text primary key);
    create unlogged table presence (organization_id int);
    create table schema_migrations (version text primary key);
    create view names as select email from users`)
  const found = await inspect(db, 'organizations')
  expect(found).toMatchObject({ keyspace: 'my-app-1', column: 'organization_id' })
  expect(kindsOf(found)).toEqual({
    organizations: 'id',
    organization_users: 'organization_id',
    projects: 'organization_id',
    templates: 'organization_id',
    invoices: 'payer',
    tasks: 'via project_id',
    task_labels: 'via task_id',
    task_logs: 'via task_id',
    users: 'global',
    sessions: 'global',
    labels: 'global',
    jobs: 'organization_id',
    outbox: 'global',
    page_cache: 'local',
    presence: 'local',
    schema_migrations: 'shared',
  })
  expect(found.tables.filter(({ doubt }) => !doubt).map(formatTable)).toEqual([
    'organization_users',
    'organizations',
    'projects',
    'schema_migrations',
    'task_labels',
    'tasks',
  ])
  expect(await inspect(db, 'organization_id')).toEqual(found)
  expect(await proposeTenants(db)).toMatchObject({ isClear: true, candidates: { 0: { name: 'organizations' } } })

  const ofKind = (kind: string): object[] =>
    found.tables
      .filter((table) => table.kind === kind)
      .map(({ name, column, via }) => (column ? { name, column, via } : { name }))
  const lists = { tables: ofKind('tenant'), global: ofKind('global'), local: ofKind('local'), shared: ofKind('shared') }
  const file = tablesFile.parse({ keyspace: found.keyspace, column: found.column, ...lists })
  const findings = (await check([db], file)).databases.flatMap((each) => each.findings)
  expect(findings.filter(({ severity, fix }) => severity === 'refused' && fix.length === 0)).toEqual([])
  await install(db, file, { keyType: 'bigint', adopt: true })
  expect(kindsOf(await inspect(db, 'organizations'))).toEqual(kindsOf(found))
})

it('proposes to exempt the primary keys of text whose values are random, and no others', async () => {
  const keys = {
    Uuids: 'gen_random_uuid()',
    compact: `replace(gen_random_uuid()::text, '-', '')`,
    ulids: `'01ARZ3NDEKTSV4RRFFQ69G5FA' || n`,
    cuids: `'cjld2cjxh0000qzrmn831i7r' || n`,
    digests: 'md5(n::text)',
    named: `'886313e1-3b8a-5372-9b90-0c9aee199e5' || n`,
    mixed: `case n when 9 then 'admin' else gen_random_uuid()::text end`,
  }
  const db = await withSchema(`create table tenants (id int primary key);
    ${Object.entries(keys)
      .map(
        ([
          name,
          key,
        ]) => `create table "${name}" (id varchar(36) primary key, tenant_id int not null, token text unique);
          insert into "${name}" select ${key}, 1, gen_random_uuid() from generate_series(1, 9) n;`,
      )
      .join('')}
    create table empty (id text primary key, tenant_id int not null);
    create table unused (id varchar(36) primary key, tenant_id int not null);
    create table generated (id text primary key default gen_random_uuid()::text, tenant_id int not null);
    create table users (id text primary key default gen_random_uuid()); insert into users default values;
    create table profiles (id text primary key references users, tenant_id int not null); insert into profiles select id, 1 from users`)
  const text = tablesFileText(await inspect(db, 'tenant_id'))
  expect(text.slice(text.indexOf('claims:')).split('\n')).toEqual([
    'claims:',
    '  exempt:',
    '    - Uuids_pkey # id has UUIDs in all rows that were read',
    '    - compact_pkey # id has UUIDs in all rows that were read',
    '    - cuids_pkey # id has CUIDs in all rows that were read',
    '    - generated_pkey # the default of id is a UUID',
    '    - ulids_pkey # id has ULIDs in all rows that were read',
    '    - unused_pkey # the table is empty, and other keys of 36 characters have UUIDs',
    '',
  ])
})

it('takes no rows from a tenant for the name of their table, and marks each guess that can lose or spread rows', async () => {
  const db = await withSchema(`
    create table tenants (id int primary key);
    create table tasks (id int primary key, tenant_id int not null, queue text, retry_count int);
    create table river_crossings (id int primary key, tenant_id int not null);
    create table good_job_notes (task int not null references tasks);
    create table data_migrations (tenant_id int not null);
    create unlogged table drafts (task int not null references tasks);
    create table oban_jobs (id int primary key);
    create table active_storage_blobs (id int primary key);
    create table active_storage_attachments (record_type text, record_id int, blob_id int references active_storage_blobs);
    create table audits (id int primary key, tenant_id int references tenants on delete set null);
    create table "odd # REVIEW: name" (owner_type text, owner_id int);
    create table settings (name text); create table themes (name text);
    create table countries (code text primary key)`)
  const found = await inspect(db, 'tenants')
  expect(kindsOf(found)).toMatchObject({
    tasks: 'tenant_id',
    river_crossings: 'tenant_id',
    good_job_notes: 'via task',
    data_migrations: 'tenant_id',
  })
  const reviews = reviewsIn(tablesFileText(found)).map(
    ({ list, table, doubt }) => `${list} ${table}: ${doubt.split(/[,:]/)[0]}`,
  )
  expect(reviews).toEqual([
    'local drafts: drafts_task_fkey points to tasks',
    'global active_storage_attachments: record_id can name a row of a tenant',
    'global active_storage_blobs: by its name it may hold files or records of tenants',
    'global audits: tenant_id names a tenant',
    'global "odd # REVIEW: name": owner_id can name a row of a tenant',
    'local oban_jobs: no standby has its rows',
    'tables good_job_notes: looks like a queue',
    'tables river_crossings: looks like a queue',
    'tables tasks: looks like a queue',
    'tables tenants: audits is in every region',
    'global the others: the rows of the tables below are copied to every region too',
  ])
  const marked = tablesFileText(found).matchAll(/^ {2}- (\w+|".*") .*\n +# REVIEW FIRST: /gm)
  expect([...marked].map(([, name]) => name)).toEqual([
    'active_storage_attachments',
    'active_storage_blobs',
    'audits',
    '"odd # REVIEW: name"',
    'drafts',
  ])
  expect(marksOf(found)).toMatchObject({ count: reviews.length, dangerous: { length: 5 } })
  expect(tablesFileText(found)).toMatch(
    /- countries .*\n +# REVIEW: the rows of the tables below.*\n +- settings .*\n +- themes /,
  )
})

it('knows the templates of pg_partman, with and without the right to read its settings', async () => {
  const database = await server.createDatabase(
    'partitioned',
    `create schema partman; create table events (tenant_id int not null) partition by list (tenant_id);
     create table partman.template_public_events (like events); create table pattern (like events);
     create table partman.part_config as select unnest('{partman.template_public_events, public.pattern}'::text[]) as template_table`,
  )
  await (
    await database.connect('postgres')
  ).query(`create extension tcn schema partman; alter extension tcn add table partman.part_config;
    update pg_extension set extname = 'pg_partman' where extname = 'tcn'`)
  const kinds = { events: 'tenant_id', 'partman.template_public_events': 'local' }
  expect(kindsOf(await inspect(await database.connect(), 'tenant_id'))).toEqual({ ...kinds, pattern: 'local' })
  expect(kindsOf(await inspect(await database.connect('app'), 'tenant_id'))).toEqual({ ...kinds, pattern: 'tenant_id' })
})

it('makes sessions global that get their tenant at the login', async () => {
  const db = await withSchema(`
    create table teams (id int primary key);
    create table web_sessions (id text primary key, secret_hash bytea, team_id int references teams);
    create table api_sessions (id text primary key, token text, team_id int not null references teams);
    create table sessions (id int primary key, speaker text, team_id int references teams)`)
  const kinds = { teams: 'id', web_sessions: 'global', api_sessions: 'team_id', sessions: 'team_id' }
  expect(kindsOf(await inspect(db, 'teams'))).toEqual(kinds)
})

it('needs no foreign keys, and says which one would make a child', async () => {
  const db = await withSchema(`
    create table "Site" ("siteId" uuid primary key);
    create table session (id uuid primary key, "siteId" uuid not null);
    create table event (id uuid primary key, site_id uuid not null);
    create table event_tag (id int primary key, event_id uuid not null, tag text);
    create table event_note (tag_id int);
    create table event_link (event_from_id uuid)`)
  const found = await inspect(db, 'site')
  const global = { event_tag: 'global', event_note: 'global', event_link: 'global' }
  expect(kindsOf(found)).toEqual({ Site: 'siteId', session: 'siteId', event: 'site_id', ...global })
  expect(found.tables.find(({ name }) => name === 'event_tag')?.doubt).toContain('from event_id to event')
  for (const [, sql = ''] of tablesFileText(found).matchAll(/To add the key: (.*)/g)) await db.query(sql)
  expect(kindsOf(await inspect(db, 'site'))).toMatchObject({
    event_tag: 'via event_id',
    event_note: 'via tag_id',
    event_link: 'via event_from_id',
  })
})

it.each([
  ['slug text unique', 'create table users (id int primary key)', /^$/],
  ['slug text unique', '', /^two regions can accept the same slug/],
  ['', 'create table users (id int primary key, team_id int references teams)', /^users .* under "directory"/],
  ['', 'create table invites (team_id int references teams on delete set null)', /^invites .* under "directory"/],
])('keeps the tenants in a tenant table with "%s" "%s"', async (column, more, doubt) => {
  const db = await withSchema(`create table teams (id int primary key ${column && `, ${column}`});
    create table notes (team_id int not null references teams); ${more}`)
  const { tables } = await inspect(db, 'teams')
  const teams = tables.find(({ name }) => name === 'teams')
  expect(teams).toMatchObject({ kind: 'tenant', column: 'id' })
  expect(teams?.doubt ?? '').toMatch(doubt)
})

it('names all possible parents of a child, unless one gives each row a tenant', async () => {
  const db = await withSchema(`
    create table carts (id int primary key, shop_id int not null);
    create table bills (id int primary key, shop_id int not null);
    create table templates (id int primary key, shop_id int);
    create table addresses (id int primary key, cart int references carts, bill int references bills, label int);
    create table labels (id int primary key, address int not null references addresses);
    alter table addresses add foreign key (label) references labels;
    create table lines (cart int not null references carts, bill int references bills);
    create table mails (template int not null references templates, address int references addresses)`)
  const found = await inspect(db, 'shop_id')
  expect(kindsOf(found)).toMatchObject({
    addresses: 'via bill cart',
    labels: 'via address',
    lines: 'via cart',
    mails: 'via template',
  })
  await db.query('insert into public.templates values (1, null)')
  expect(kindsOf(await inspect(db, 'shop_id'))).toMatchObject({ mails: 'via template address' })
  expect(tablesFileText(found)).toMatch(/addresses, via: \[bill, cart\] }.*\n.*rows where bill and cart are NULL/)
})

it('keeps the directory tables that are installed, for any role', async () => {
  const database = await server.createDatabase(
    'directory',
    `create table teams (id int primary key); create table notes (id int primary key, team_id int not null);
     create table members (id int primary key, team_id int not null references teams);
     create table grants (id int primary key, member int not null references members)`,
  )
  const db = await database.connect()
  expect((await inspect(db, 'teams')).tables.map(({ kind }) => kind)).not.toContain('directory')
  const directory = [{ name: 'teams', column: 'id' }, 'members', { name: 'grants', via: 'member' }]
  const file = tablesFile.parse({ keyspace: 'shop', column: 'team_id', tables: ['notes'], directory })
  await install(db, file, { keyType: 'bigint', adopt: true })
  expect(tablesFileText(await inspect(await database.connect('app'), 'teams'))).toMatch(
    /^directory:\n.*{ name: grants, via: member }.*\n +- members .*\n.*{ name: teams, column: id }/m,
  )
})

it('gives the reason for each table that cannot fit, and refuses a tenant that has no tables', async () => {
  const db = await withSchema(`
    create table shops (id int primary key);
    create table orders (shop_id text not null);
    create table prices (shop_id numeric not null);
    create table logs (shop_id int not null);
    create table old_logs () inherits (logs);
    create table countries (id int primary key, code text unique)`)
  const { tables } = await inspect(db, 'shops')
  expect(tables.flatMap(({ name, problem }) => (problem ? `${name} ${problem}` : []))).toEqual([
    expect.stringMatching(/^logs uses INHERITS/),
    expect.stringMatching(/^old_logs uses INHERITS/),
    expect.stringMatching(/^orders shop_id has the type text/),
    expect.stringMatching(/^prices shop_id has the type numeric/),
  ])
  await expect(inspect(db, 'countries')).rejects.toThrow('no table would belong to tenants')
  await expect(inspect(db, 'shopz')).rejects.toThrow('Candidates: shops')
})
