import { waitFor } from '@meridian/testkit'
import { EMPTY_KEY } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { keyOfTenant } from '../../db/keys.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { quoteName } from '../../db/quoting.ts'
import { tablesFile } from '../../db/tables-file.ts'
import type { Tables } from '../../db/tables-file.ts'
import { publish } from '../../streams/steps/publications.ts'
import { createSlot } from '../../streams/steps/slots.ts'
import { verify } from '../../streams/verify/verify.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import { install } from '../install/install.ts'
import { rowConstraintWarnings, notValidWarnings } from '../row-constraints.ts'
import { check } from './check.ts'
import type { Finding } from './finding.ts'

// Runs the SQL fixes that `meridian postgres check` prints, on many kinds of schemas, and tests that the databases work
// afterwards.

const file = (tables: readonly string[], shared: readonly string[] = []): Tables =>
  tablesFile.parse({ keyspace: 'shop', column: 't', tables, shared })
const findingsOf = async (db: Database, tables: Tables): Promise<readonly Finding[]> =>
  (await check([db], tables)).databases[0]?.findings ?? []
const said = (findings: readonly Finding[], wanted: string): string[] =>
  findings.flatMap(({ severity, code, subject, message }) =>
    code === wanted ? `${severity} ${subject}: ${message}` : [],
  )

/**
 * Runs each printed fix with the privileges that it asks for, and checks again, until no fix is printed.
 *
 * @returns the codes of the fixed findings, and what is still refused
 */
async function followAdvice(
  databases: readonly TestDatabase[],
  tables: Tables,
): Promise<{ ran: string[]; left: Finding[] }> {
  const agents = await Promise.all(databases.map((each) => each.connect()))
  const admins = await Promise.all(databases.map((each) => each.session('postgres')))
  const ran = new Set<string>()
  for (let round = 0; round < 4; round++) {
    const found = (await check(agents, tables)).databases.flatMap(({ findings }, at) =>
      findings.map((each) => ({ ...each, admin: (each.fixNeeds.includes('superuser') ? admins : agents)[at] })),
    )
    if (found.every(({ fix }) => fix.length === 0))
      return {
        ran: [...ran].toSorted(),
        left: found.flatMap(({ admin: _admin, ...each }) => (each.severity === 'refused' ? each : [])),
      }
    for (const { code, fix, admin } of found) {
      for (const line of fix) await expect(admin?.query(line), line).resolves.toBeDefined()
      if (fix.length > 0) ran.add(code)
    }
  }
  throw new Error('the fixes do not remove their findings')
}

// In these definitions, `@` stands for the table's name. Each table has a sequence, and gets FAULTS.
const COLUMNS = 't int not null, id serial, n int'
const partitioned = (key: string): string => `create table "@" (${COLUMNS}${key}) partition by hash (id);
  create unlogged table "@0" partition of "@" for values with (modulus 2, remainder 0);
  create table "@1" partition of "@" for values with (modulus 2, remainder 1) partition by range (id);
  create table "@11" partition of "@1" default`
const plain = (more = ', primary key (id)'): string => `create unlogged table "@" (${COLUMNS}${more});`
const LONG = 'é'.repeat(21)
const KINDS: Readonly<Record<string, string>> = {
  keyed: plain(),
  keyless: plain(''),
  [`odd"; $$ '\\`]: plain(),
  [`${LONG}a`]: plain(),
  [`${LONG}b`]: plain(),
  only_unique: plain(', unique (id)'),
  fitting: plain(', primary key (id), unique (id, t)'),
  included: plain(', primary key (id) include (t)'),
  deferred: plain(', primary key (t, id) deferrable'),
  document: plain(`, primary key (id), body json default '{}'`),
  counted: plain(', k smallint generated always as identity primary key'),
  computed: plain(', primary key (id), g int not null generated always as (id * 2) stored, unique (t, g)'),
  nothing: `${plain()} alter table "@" replica identity nothing`,
  name_taken: `${plain()} create index "@_tenant_identity" on "@" (n)`,
  interrupted: plain(),
  nullable: `${plain(`, primary key (id), body json default '{}'`)} alter table "@" alter t drop not null`,
  global_keyed: plain(),
  global_keyless: plain(''),
  global_unique: plain(`, unique (id), body json default '{}'`),
  global_parts: partitioned(''),
  referring: `create unlogged table kinds (id serial primary key); ${plain(', primary key (id), kind int references kinds')}`,
  filtered: `${plain(', primary key (id), k serial, unique (t, k)')} alter table "@" set logged; create publication f for table "@" where (id > 0)`,
  listed: `${plain()} alter table "@" set logged; create publication l for table "@" (id, t)`,
  parts: partitioned(', primary key (id)'),
  parts_keyless: partitioned(''),
  parts_with_tenant: partitioned(', primary key (t, id)'),
  parts_none: `create table "@" (${COLUMNS}, primary key (id)) partition by range (id)`,
}
const FAULTS = `alter table "@" enable row level security, force row level security; create policy own on "@" using (t < 100);
  create trigger always before insert on "@" for each row execute function add_one(); alter table "@" enable always trigger always;
  create trigger replica before insert on "@" for each row execute function add_one(); alter table "@" enable replica trigger replica`
const named = (sql: string, name: string): string => sql.replaceAll('@', () => name.replaceAll('"', '""'))

describe.each(findPostgres())('the advice of check on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  beforeAll(async () => void (server = await startPostgres({ programs })))
  afterAll(() => server[Symbol.asyncDispose]())
  const pair = async (name: string, schema: string): Promise<[TestDatabase, TestDatabase]> => [
    await server.createDatabase(`${name}_1`, schema),
    await server.createDatabase(`${name}_2`, schema),
  ]

  it('lets two sessions upsert one natural key at once, as they could before', async () => {
    // The first index holds each insert after it has looked for a conflict, and before it reaches the key.
    const schema = `create table seen (t int not null, token text not null);
      create function held(token text) returns text immutable language plpgsql as 'begin perform pg_advisory_xact_lock_shared(1); return token; end';
      create index on seen (held(token)); alter table seen add primary key (token)`
    const database = await server.createDatabase('upserts', schema)
    expect((await followAdvice([database], file(['seen']))).ran).toContain('replica-identity')
    const [holder, one, two] = await Promise.all([1, 2, 3].map(() => database.session('postgres')))
    await holder.query('select pg_advisory_lock(1)')
    const upserts = [one, two].map((db) => db.query(`insert into seen values (1, 'a') on conflict (token) do nothing`))
    const waiting = `select count(*)::int from pg_locks where locktype = 'advisory' and not granted`
    await expect.poll(() => value(holder, waiting), { timeout: 60_000 }).toBe(2)
    await holder.query('select pg_advisory_unlock(1)')
    await Promise.all(upserts)
    expect(await value(holder, 'select count(*)::int from seen')).toBe(1)
  })

  it('runs on every kind of table, which then takes inserts, updates and deletes, and passes them to a standby', async () => {
    const names = Object.keys(KINDS)
    const schema = Object.entries(KINDS).map(([name, sql]) => named(`${sql}; ${FAULTS}`, name))
    const addOne = `create function add_one() returns trigger language plpgsql as 'begin new.n := new.n + 1; return new; end'`
    const databases = await pair('kinds', [addOne, ...schema].join(';'))
    const global = names.filter((name) => name.startsWith('global'))
    const tenant = names.filter((name) => !global.includes(name))
    const tables = tablesFile.parse({ keyspace: 'shop', column: 't', tables: tenant, shared: ['kinds'], global })
    const [admin, standby] = [await databases[0].session('postgres'), await databases[1].session('postgres')]
    await admin.query('insert into interrupted (t) values (50), (50)')
    await expect(
      admin.query('create unique index concurrently interrupted_tenant_identity on interrupted (t)'),
    ).rejects.toThrow('could not create')
    await admin.query(
      'create role other; alter role meridian noinherit; alter table keyed owner to other; alter table kinds owner to other',
    )

    // On 15 the agent is a superuser.
    const ofRole = programs.major > 15 ? ['rights', 'row-security'] : []
    expect(await followAdvice(databases, tables)).toEqual({
      ran: ['replica-identity', 'replica-trigger', ...ofRole, 'sequence', 'unlogged'],
      left: [],
    })
    expect(await value(admin, 'select count(*)::int from pg_class where relforcerowsecurity')).toBe(names.length)
    for (const [at, database] of databases.entries()) {
      const db = await database.connect()
      await db.query('create table public.late partition of public.parts_none default')
      await install(db, tables, { keyType: 'bigint', adopt: at === 0 })
    }
    for (const name of names) await admin.query(`alter table ${quoteName(name)} disable trigger meridian_write`)
    expect(await followAdvice(databases, tables)).toEqual({ ran: ['fence-changed', 'replica-identity'], left: [] })

    const owner = await databases[0].connect()
    await publish(owner, 'p', [{ start: EMPTY_KEY, end: keyOfTenant('bigint', '10') }])
    await createSlot(owner, 's')
    // Meridian's replica trigger applies rows only from the subscription that `meridian.copy` names.
    const stream = 'meridian_000000000000_000000000000'
    await standby.query('select meridian.put_copy($1, $1, $2, meridian.next_version())', [
      '',
      { state: 'following', stream },
    ])
    await standby.query(`set role meridian;
      create subscription ${stream} connection 'host=127.0.0.1 port=${server.port} dbname=kinds_1 user=meridian password=${TEST_PASSWORD}'
      publication p with (slot_name = s, create_slot = false, copy_data = false${programs.major > 15 ? ', run_as_owner' : ''})`)
    const app = await databases[0].session()
    const writes = `insert into "@" (t, n) values (1, 0), (2, 0), (3, 0), (20, 0);
      update "@" set n = n + 10 where t > 1; delete from "@" where t = 3`
    for (const name of names) await expect(app.query(named(writes, name)), name).resolves.toBeDefined()
    for (const name of names) {
      const sql = `select string_agg(t || ':' || n, ' ' order by t) from ${quoteName(name)}`
      const copied = await waitFor(name, () => value<string>(standby, sql), {
        timeoutMs: 60_000,
        diagnose: server.logs,
      })
      expect(copied, name).toBe(global.includes(name) ? '1:1 2:11 20:11' : '1:1 2:11')
    }
  })

  it('pins the search path of each function that a stream would call, and of no other', async () => {
    const sql = (name: string, body: string, result = 'text'): string =>
      `create function ${name}(x text) returns ${result} language sql immutable as $$ select ${body} $$`
    const plpgsql = (name: string, body: string): string =>
      `create function ${name}(x text) returns text language plpgsql immutable as $$ ${body} $$`
    const broken = {
      in_check: sql('in_check', 'unaccent(x)'),
      in_generated: sql('in_generated', 'lower(unaccent(x))'),
      in_index: plpgsql('in_index', `begin if x = 'rare' then return "unaccent"(x); end if; return x; end`),
      in_predicate: sql('in_predicate', `to_tsvector('ours', x)::text`),
      in_domain: sql('in_domain', 'x::label::text'),
      in_nested: plpgsql('in_nested', 'declare l label := x; begin return l; end'),
      in_key: sql('in_key', 'public.in_check(x)'),
      in_part: plpgsql('in_part', `begin execute 'select count(*) from words'; return x; end`),
      in_atomic: 'create function in_atomic(x text) returns text immutable return in_check(x)',
      in_operator: sql('in_operator', '(select max(w) from words)'),
      in_overload: `create function in_overload(x citext) returns boolean language sql immutable as $$ select x = 'A' $$`,
    }
    const database = await server.createDatabase(
      'paths',
      `create extension unaccent; create extension citext; create domain label as text; create table words (w text);
       create text search configuration ours (copy = simple); ${Object.values({ ...broken, in_predicate: sql('in_predicate', 'x') }).join(';')};
       create operator ~~~ (function = in_operator, rightarg = text);
       ${sql('qualified', `replace(public.unaccent(x), 'words', '') -- unaccent(x)\n`)}; ${sql('in_default', 'unaccent(x)')};
       ${plpgsql('harmless', `declare label text := x; begin if label = '' then raise 'no words'; end if; return label; end`)};
       ${sql('pinned', 'unaccent(x)')} set search_path = public;
       create domain checked as text check (in_domain(value) <> ''); create domain deep as text check (in_nested(value) <> '');
       create domain deeper as deep; create type box2 as (inside deeper[]);
       create table a (t int primary key, x text default in_default('rare') check (in_check(x) <> ''), c checked default 'c', b box2 default row('{b}'),
         g text generated always as (in_generated(x)) stored, mail citext default 'a' check (in_overload(mail)), check (in_atomic(x) <> ''),
         check ((~~~ x) is null), check (qualified(x) || harmless(x) || pinned(x) <> ''));
       create index on a (in_index(x)) where in_predicate(x) <> '';
       ${broken.in_predicate.replace('create', 'create or replace')};
       create table b (t int not null, x text) partition by hash (in_key(x));
       create table b0 partition of b (check (in_part(x) <> '')) for values with (modulus 1, remainder 0)`,
    )
    const [db, tables] = [await database.connect(), file(['a', 'b'])]
    const asStream = `set search_path = ''; insert into public.a (t, x) values (1, 'rare'); insert into public.b values (1, 'b')`
    await expect(db.query(asStream)).rejects.toThrow('does not exist')
    const found = (await findingsOf(db, tables)).filter(({ code }) => code === 'function-path')
    expect(found.map(({ subject }) => /\.(\w+)/.exec(subject)?.[1])).toEqual(Object.keys(broken))
    expect(await followAdvice([database], tables)).toEqual({ ran: ['function-path', 'replica-identity'], left: [] })
    await db.query(asStream)
    expect(await value(db, 'select g from public.a')).toBe('rare')
  })

  it('reports constraints that are not immutable, and unlogged sequences', async () => {
    const database = await server.createDatabase(
      'mutable',
      `create domain past as date constraint keyword check (value <= current_date); set app.t = 1;
       create table a (t int primary key constraint plain check (abs(t)::text <> ''), born past, seen past[],
         made timestamptz default now() constraint harmless check (made <= now()), ends timestamptz constraint open check (ends >= now()),
         constraint operator check (made > born), constraint parsed check (born < 'now'::text::date),
         constraint setting check (t = current_setting('app.t')::int));
       insert into a (t, ends) values (1, now()); create unlogged sequence tickets`,
    )
    const [db, tables] = [await database.connect(), file(['a'])]
    expect(said(await findingsOf(db, tables), 'mutable-check')).toEqual(
      [
        /^warning a: harmless is not immutable.* trigger.$/,
        /^warning a: keyword is not immutable.* trigger.$/,
        /^refused a: the row \(t\)=\(1\) breaks open/,
        /^warning a: operator is not/,
        /^warning a: parsed is not/,
        /^warning a: setting is not .* could not be checked.*"app.t"/,
      ].map((pattern): unknown => expect.stringMatching(pattern)),
    )
    await db.query('alter table public.a drop constraint open')
    expect(await followAdvice([database], tables)).toEqual({ ran: ['sequence', 'sequence-unlogged'], left: [] })
    await install(db, tables, { keyType: 'bigint', adopt: true })
    const names = (await rowConstraintWarnings(db)).map((text) => text.split(' ')[2])
    expect(names.join(' ')).toBe('harmless operator parsed setting keyword')
    expect(await notValidWarnings(db)).toEqual([])
  })

  it('names an event trigger that would stop our DDL, and says how it goes on working', async () => {
    const databases = await pair(
      'events',
      'create table a (t int primary key); create table log (tag text primary key)',
    )
    const trigger = (name: string, event: string, body: string): string =>
      `create or replace function ${name}() returns event_trigger language plpgsql as $$ begin ${body} end $$;
       drop event trigger if exists ${name}; create event trigger ${name} on ${event} execute function ${name}()`
    const [admin, db] = [await databases[0].session('postgres'), await databases[0].connect()]
    const logging = 'insert into log values (tg_tag) on conflict do nothing;'
    await admin.query(`${trigger('early', 'ddl_command_start', logging)}; ${trigger('dropped', 'sql_drop', logging)}`)
    const tables = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['a'], local: ['log'] })
    expect(said(await findingsOf(db, tables), 'event-trigger')).toEqual([
      expect.stringMatching(/^refused event trigger early: .*"log" does not exist/),
    ])
    expect(await followAdvice(databases, tables)).toEqual({ ran: ['event-trigger'], left: [] })
    expect(said(await findingsOf(db, { ...tables, local: [], global: tables.local ?? [] }), 'event-trigger')).toEqual([
      expect.stringMatching(/^refused event trigger dropped or early: writes log/),
    ])
    const forbidding = (first = ''): string =>
      trigger('strict', `ddl_command_end when tag in ('ALTER PUBLICATION')`, `${first} raise 'not today';`)
    await admin.query(forbidding())
    const [refusal = ''] = said(await findingsOf(db, tables), 'event-trigger')
    expect(refusal).toMatch(/^refused event trigger strict: .*not today/)
    await admin.query(forbidding(refusal.split('with: ')[1]))
    expect(await followAdvice(databases, tables)).toEqual({ ran: [], left: [] })
    await install(db, tables, { keyType: 'bigint' })
    await publish(db, 'p', [{ start: EMPTY_KEY, end: keyOfTenant('bigint', '10') }])
    expect(await value(admin, `select tag from log where tag = 'CREATE PUBLICATION'`)).toBe('CREATE PUBLICATION')
  })

  it('has no line that would fail or break the application, and says what comes first', async () => {
    const database = await server.createDatabase(
      'unfixable',
      `create table templates (id int primary key, t int); insert into templates values (1, null);
       create table tenants (t int primary key); create table orphans (id int primary key, t int references tenants on delete set null);
       create table notes (id int primary key, t int not null); create publication warehouse for table notes (id);
       create table parts (id int primary key, t int not null) partition by list (id); create table part partition of parts default;
       create publication lake for table part (id, t);
       create unlogged table hen (t int primary key); create unlogged table egg (t int primary key references hen);
       alter table hen add foreign key (t) references egg;
       create table ids (t int primary key, down int generated always as identity (increment -1),
         few smallint generated always as identity (start 32760), pooled bigint generated always as identity (increment 50));
       create domain size as int; create table old (t int primary key, n int, s size); insert into old values (1, -1, 1), (2, 1, -1);
       alter table old add constraint positive check (n > 0) not valid, add check (n < 5) not valid;
       alter domain size add constraint sized check (value > 0) not valid`,
    )
    const tables = file('templates tenants orphans notes parts hen egg ids old'.split(' '))
    expect(await findingsOf(await database.connect(), tables)).toContainEqual(
      expect.objectContaining({
        subject: 'ids_pooled_seq',
        message: expect.stringContaining('may take 50 ids'),
        fixNeeds: ['review'],
      }),
    )
    const { ran, left } = await followAdvice([database], tables)
    expect(ran).toEqual(['replica-identity', 'sequence'])
    expect(left.map(({ subject, message }) => `${subject}: ${message}`)).toEqual(
      [
        /^notes: .* warehouse. Let its column list include t, id/,
        /^parts: .* lake. Remove its column list/,
        /^hen: .* cycle/,
        /^egg: .* cycle/,
        /^old: the row \(t\)=\(1\) breaks positive/,
        /^old: the row \(t\)=\(2\) breaks sized/,
        /^ids_few_seq: .* Too few values/,
      ].map((pattern): unknown => expect.stringMatching(pattern)),
    )
    const admin = await database.session('postgres')
    await admin.query(`alter publication warehouse set table notes (id, t);
      alter publication lake set table part; create publication everything for all tables`)
    const repaired = file(['tenants', 'orphans', 'notes', 'parts'])
    expect(await followAdvice([database], repaired)).toEqual({ ran: ['replica-identity'], left: [] })
    await admin.query(
      'insert into notes values (1, 1); insert into parts values (1, 1); update notes set id = 2; update parts set id = 2',
    )
    const findings = await findingsOf(await database.connect(), repaired)
    expect(said(findings, 'publication').join('\n')).toMatch(
      /notes: .* everything.* FOR ALL TABLES.*\n.*notes: .* warehouse/,
    )
    expect(said(findings, 'tenant-nullable')).toEqual([expect.stringMatching(/^warning orphans: .* sets it to NULL/)])
    expect(said(findings, 'new-partitions')).toEqual([expect.stringContaining('warning parts:')])
  })

  it('gives a shared table other ids in each region, also where it is installed already', async () => {
    const databases = await pair(
      'shared',
      `create table people (id bigserial primary key); insert into people default values;
       create table members (t int primary key, person bigint references people)`,
    )
    const [one, two, tables] = [
      await databases[0].connect(),
      await databases[1].connect(),
      file(['members'], ['people']),
    ]
    expect(said(await findingsOf(one, tables), 'sequence')).toEqual([
      expect.stringMatching(/^refused people_id_seq: .* another row of people/),
    ])
    for (const db of [one, two]) await install(db, tables, { keyType: 'bigint' })
    expect(said(await findingsOf(one, tables), 'sequence')).toEqual([expect.stringMatching(/^refused people_id_seq/)])
    expect(await followAdvice(databases, tables)).toEqual({ ran: ['sequence'], left: [] })
    for (const [from, to] of [
      [one, two],
      [two, one],
      [one, two],
    ] as const)
      await to.query('insert into public.people values ($1)', [
        await value(from, 'insert into public.people default values returning id'),
      ])
    expect(await followAdvice(databases, tables)).toEqual({ ran: [], left: [] })
  })

  it('interleaves every kind of sequence, except those of local tables', async () => {
    // For each sequence: its options, and how many ids the application takes for each value.
    const kinds: Record<string, [string, number]> = {
      bare: ['', 1],
      cached: ['cache 20', 1],
      owned: ['owned by notes.t', 1],
      pooled: ['increment 50', 50],
      pooled_round: ['increment 400', 400],
      negative: ['minvalue -9999 start -5000', 1],
      down: ['increment -1', 1],
      down_pooled: ['increment -10 maxvalue 99999999', 10],
      wheel: ['maxvalue 200 cycle', 1],
      wheel_down: ['increment -1 minvalue 1 maxvalue 200 cycle', 1],
    }
    const databases = await pair(
      'sequences',
      `create table notes (t int primary key); create table jobs (id serial);
       create function job_id() returns bigint language sql as $$ select nextval('public.jobs_id_seq') $$;
       create sequence tiny maxvalue 4 cycle;
       ${Object.entries(kinds)
         .map(([name, [options]]) => `create sequence ${name} ${options}`)
         .join(';')}`,
    )
    const tables = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['notes'], local: ['jobs'] })
    const [one, two] = [await databases[0].connect(), await databases[1].connect()]
    const generate = async (db: Database, name: string): Promise<number[]> =>
      (await value<number[]>(db, `select array_agg(nextval('public.${name}')::int) from generate_series(1, 40)`)) ?? []
    const earlier = new Map<string, number[]>()
    for (const name of Object.keys(kinds)) earlier.set(name, await generate(one, name))
    const { left } = await followAdvice(databases, tables)
    expect(said(left, 'sequence')).toEqual(Array(2).fill(expect.stringMatching(/^refused tiny: .* OWNED BY/)))
    for (const db of [one, two]) await db.query('alter sequence public.tiny owned by public.jobs.id')
    expect(await followAdvice(databases, tables)).toEqual({ ran: [], left: [] })
    for (const [name, [options, block]] of Object.entries(kinds)) {
      const [here, there] = [await generate(one, name), await generate(two, name)]
      const all = options.includes('cycle')
        ? [...new Set(here), ...new Set(there)]
        : [...(earlier.get(name) ?? []), ...here, ...there]
      const gaps = all.toSorted((a, b) => a - b).map((id, at, sorted) => id - (sorted[at - 1] ?? -Infinity))
      expect(Math.min(...gaps), name).toBeGreaterThanOrEqual(block)
    }
    expect(await generate(two, 'jobs_id_seq')).toContain(2)
    expect(said(await findingsOf(one, tables), 'sequence-local')).toEqual([
      expect.stringMatching(/jobs_id_seq.*job_id/),
    ])

    await install(one, tables, { keyType: 'bigint' })
    await one.query('create sequence public.late')
    expect(said(await findingsOf(one, tables), 'sequence')).toEqual([expect.stringMatching(/^refused late/)])
    await one.query('update meridian.installation set version = version - 1')
    expect(said(await findingsOf(one, tables), 'sequence')).toEqual([expect.stringMatching(/^refused late/)])
  })

  it('names the grants for every kind of object in a schema that the agent may not use', async () => {
    const database = await server.createDatabase('closed')
    const schemas = 'of_tenant of_child of_part of_global of_shared of_local of_target of_none of_ids of_type of_code'
    await (
      await database.session('postgres')
    ).query(`create role tenant_owner; grant all on schema public to tenant_owner;
      ${schemas
        .split(' ')
        .map((name) => `create schema ${name}; grant all on schema ${name} to tenant_owner`)
        .join(';')};
      set role tenant_owner; create sequence of_ids.fed; create sequence of_ids.bare; create type of_type.mood as enum ('ok');
      create function of_code.fits(int) returns boolean language sql immutable as 'select true';
      create table of_target.t (id serial primary key); create table of_local.t (id serial); create table of_none.t (id serial);
      create table of_global.t (id serial primary key); create table of_shared.t (id serial primary key);
      create table of_tenant.t (t int not null, id serial primary key, g int references of_global.t, s int references of_shared.t);
      create table of_child.t (id serial primary key, parent int not null references of_tenant.t);
      create table parts (t int primary key) partition by list (t); create table of_part.t partition of parts default;
      create table notes (t int, id bigint default nextval('of_ids.fed'), m of_type.mood, l int references of_target.t, primary key (t, m));
      insert into notes (t, m) values (1, 'ok'); alter table notes add check (of_code.fits(t)) not valid;
      reset role; revoke all on schema of_shared, of_local, of_none, of_ids, of_type, of_code from tenant_owner`)
    const tables = tablesFile.parse({
      keyspace: 'shop',
      column: 't',
      tables: ['notes', 'parts', 'of_tenant.t', { schema: 'of_child', name: 't', via: 'parent' }],
      global: ['of_global.t'],
      shared: ['of_shared.t'],
      local: ['of_local.t', 'of_target.t'],
    })
    expect((await followAdvice([database], tables)).left).toEqual([])
    await install(await database.connect(), tables, { keyType: 'bigint', adopt: true })
    expect((await followAdvice([database], tables)).left).toEqual([])
  })

  it('judges foreign keys between all kinds, and refuses only those that reach a table of no kind', async () => {
    const kinds = ['tenant', 'global', 'local', 'shared']
    const keys = (from: string, targets: readonly string[]): string[] =>
      targets.map((to) => `alter table "${from}" add to_${to} int constraint to_${to} references "${to}"`)
    const databases = await pair(
      'references',
      [
        ...[...kinds, 'unlisted'].map((name) => `create table "${name}" (t int not null, id bigserial primary key)`),
        'create unlogged table cache (id serial, body json); alter table global add mail text unique',
        ...keys('tenant', ['global', 'local']),
        ...keys('global', [...kinds, 'unlisted']),
        ...keys('local', kinds),
        ...keys('shared', ['global']),
      ].join(';'),
    )
    const tables = tablesFile.parse({
      keyspace: 'shop',
      column: 't',
      tables: ['tenant'],
      global: ['global'],
      local: ['local', 'cache', 'gone'],
      shared: ['shared'],
    })
    const db = await databases[0].connect()
    expect(said(await findingsOf(db, tables), 'sequence').map((each) => each.split(':')[0])).toEqual(
      kinds.map((name) => `refused ${name}_id_seq`),
    )
    const { left } = await followAdvice(databases, tables)
    expect(new Set(left.map(({ code, subject }) => `${code} ${subject}`))).toEqual(
      new Set(['foreign-key global', 'no-table gone']),
    )
    const findings = await findingsOf(db, tables)
    expect(said(findings, 'foreign-key').map((each) => each.split(' points')[0])).toEqual([
      'warning global: to_local',
      'warning global: to_tenant',
      'refused global: to_unlisted',
      'warning local: to_tenant',
      'warning shared: to_global',
      'warning tenant: to_local',
    ])
    expect(said(findings, 'delete-action').map((each) => each.split(' has')[0])).toEqual([
      'warning local: to_global',
      'warning tenant: to_global',
    ])
    expect(said(findings, 'unique-across-tenants')).toEqual([])
    expect(said(findings, 'unlisted')).toEqual([expect.stringMatching(/^warning unlisted:/)])
  })

  it('empties a table that becomes global away from the home, but never of a row that the home lacks', async () => {
    const databases = await pair(
      'joining',
      `create table people (id int primary key, seen timestamptz, body json); insert into people values (1, '2026-01-01', '{}');
       create table members (t int primary key, person int references people on delete cascade);
       create table notes (t int primary key); insert into notes values (1)`,
    )
    const [home, other] = [await databases[0].connect(), await databases[1].connect()]
    for (const db of [home, other])
      await install(db, file(['members'], ['people', 'notes']), { keyType: 'bigint', adopt: db === home })
    await other.query(`set session_replication_role = replica; insert into public.members values (1, 1);
      insert into public.people values (2); reset session_replication_role`)
    const tables = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['members', 'notes'], global: ['people'] })
    const refusals = async (): Promise<Finding[]> => (await followAdvice(databases, tables)).left
    const [notes, people] = await refusals()
    expect(people).toMatchObject({
      code: 'rows-twice',
      message: expect.stringContaining('1 row that the home lacks') as unknown,
    })
    await other.query(notes?.message.split('run here: ')[1] ?? 'no advice')
    await other.query(people?.message.split('give them up, run: ')[1] ?? 'no advice')
    expect(await refusals()).toEqual([])
    for (const db of [home, other]) await db.query(`insert into public.people values (2, '2026-01-02', '[]')`)
    await home.query('insert into public.people values (3)')

    const finding = (await check([home, other], tables)).databases[1]?.findings.find(({ fix }) => fix.length > 0)
    expect(finding).toMatchObject({ subject: 'people', fixNeeds: ['review'] })
    const [fix = '', session] = [finding?.fix[0], await databases[1].session('meridian')]
    await session.query(`set timezone = 'Asia/Tokyo'; insert into people values (4)`)
    await expect(session.query(fix)).rejects.toThrow('check again')
    await session.query('rollback; delete from people where id = 4')
    await session.query(fix)
    expect(await refusals()).toEqual([])
    expect(await value(other, 'select count(*)::int from public.members')).toBe(1)

    for (const db of [home, other]) await install(db, tables, { keyType: 'bigint' })
    expect((await check([home, other])).databases.flatMap(({ findings }) => said(findings, 'fence-missing'))).toEqual(
      [],
    )
    expect(said(await findingsOf(home, { ...tables, global: [], local: tables.global ?? [] }), 'installed')).toEqual([
      expect.stringMatching(/^refused people: is global/),
    ])
  })

  it('warns of each constraint that two regions can break, and names the rows that have broken one', async () => {
    const database = await server.createDatabase(
      'across',
      `create extension btree_gist; create extension citext;
       create table a (t int not null, id uuid primary key default gen_random_uuid(), token uuid constraint token unique, mail text,
         span int4range, unique (t, token), exclude using gist (t with =, span with &&),
         constraint unequal exclude using gist (t with <>, mail with =));
       create unique index lowered on a (lower(mail), token); create unique index on a (t, lower(mail));
       create table b (t int, id int, mail text, primary key (t, id)) partition by list (t); create table b1 partition of b default;
       create unique index of_partition on b1 (mail);
       create table c (t int, id int, mail citext constraint one_mail unique deferrable, span int4range, n int, primary key (t, id),
         constraint apart exclude using gist (span with &&) where (id > 0) deferrable, constraint one_null unique nulls not distinct (n) deferrable)`,
    )
    const [db, tables] = [await database.connect(), file(['a', 'b', 'c'])]
    await install(db, tables, { keyType: 'bigint' })
    // Insert the rows as an apply worker does, which checks no deferrable constraint.
    await db.query(`set session_replication_role = replica; insert into public.c values
      (1, 1, 'Ann', '[1,5)', 1), (2, 1, 'ann', null, 2), (3, 1, null, '[4,6)', null), (4, 0, null, '[1,9)', null)`)
    const findings = await findingsOf(db, tables)
    const warned = said(findings, 'unique-across-tenants')
    expect(warned.map((each) => each.split(' ')[2])).toEqual([
      'lowered',
      'token',
      'unequal',
      'of_partition',
      'apart',
      'one_mail',
      'one_null',
    ])
    expect(warned.filter((each) => each.includes('both rows reach every database'))).toHaveLength(3)
    const broken = [
      { constraint: 'apart', keys: ['(t, id)=(1, 1)', '(t, id)=(3, 1)'] },
      { constraint: 'one_mail', keys: ['(t, id)=(1, 1)', '(t, id)=(2, 1)'] },
      { constraint: 'one_null', keys: ['(t, id)=(3, 1)', '(t, id)=(4, 0)'] },
    ]
    const lines = (severity: string): unknown[] =>
      broken.map(({ constraint, keys }): unknown =>
        expect.stringContaining(`${severity} c: the rows ${keys.join(' and ')} break ${constraint}`),
      )
    expect(said(findings, 'duplicate')).toEqual(lines('refused'))
    expect((await verify(new Map([['us', db]]))).duplicates).toEqual(
      broken.map((each) => ({ database: 'us', table: 'c', ...each })),
    )
    await db.query('update meridian.installation set version = 2')
    expect(said(await findingsOf(db, tables), 'duplicate')).toEqual(lines('warning'))
  })
})
