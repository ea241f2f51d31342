import { silentLogger, systemClock as clock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { EVERY_KEY, keyBytes, nodeId, parseShardId, spanOfTenant } from '@meridian/topology'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { connect, rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { KeyType } from '../../db/keys.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { notValidWarnings } from '../../setup/row-constraints.ts'
import { ALL_ROWS } from '../../stored/names.ts'
import { observe } from '../../stored/observe.ts'
import { OWN_MARK } from '../../stored/sql/mark-sql.ts'
import type { FilledCopy } from '../../stored/state.ts'
import { measureTenants } from '../../tenants/measure-tenants.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { ODD_SCHEMA } from '../../testing/odd-schema.ts'
import { compareCopies } from '../proof/compare-copy.ts'
import type { StepContext } from './context.ts'
import { storeCopies, voided } from './copies.ts'
import { publish } from './publications.ts'
import { purge, tableWithRows } from './purge.ts'
import { makeStream, start } from './streams.ts'

// Tests the initial copy that the agent makes itself when rows are few, and its fallback to PostgreSQL's table
// synchronization.

let server: PostgresServer
beforeAll(async () => void (server = await startPostgres({ settings: { autovacuum: 'off' } })))
afterAll(() => server[Symbol.asyncDispose]())

const NOTES = 'create table notes (tenant bigint, id int, body text, primary key (tenant, id))'
const SENDERS =
  'select true from pg_stat_replication join pg_stat_activity using (pid) where datname = current_database()'
const READ = `select sum(pg_stat_get_tuples_returned(oid)) from pg_class where relnamespace = 'public'::regnamespace`
let pairs = 0

/** A source with rows, and a target without. */
async function pairOf(schema: string, fill: string, file: object = {}, keyType: KeyType = 'bigint') {
  const source = await server.createDatabase(`a${++pairs}`, `${schema}; ${fill}`)
  const target = await server.createDatabase(`b${pairs}`, schema)
  const [owner, db] = [await source.connect(), await target.connect()]
  const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], ...file })
  for (const each of [owner, db]) await install(each, tables, { keyType, adopt: each === owner })
  await owner.query(OWN_MARK)
  const contextOf = async () =>
    ({
      self: nodeId('b'),
      db: db as Database,
      local: await observe(db),
      clock,
      log: silentLogger,
      signal: new AbortController().signal,
      addressOf: (_node) => source.address(),
      connectTo: async (_, options): Promise<Database> => (options ? connect(source.address(), options) : owner),
    }) as StepContext
  return {
    source,
    owner,
    db,
    /** @returns who copies the rows */
    copy: async (...tenants: string[]) => {
      const originals = tenants.map((tenant) => ({ ...spanOfTenant(keyType, tenant), position: {} }) as FilledCopy)
      await makeStream(await contextOf(), { kind: 'temporary', source: nodeId('a'), failover: false }, originals)
      const last = `select bool_and(srsubstate = 'r') from pg_subscription_rel group by srsubid order by srsubid desc`
      return (await value(db, last)) ? 'agent' : 'PostgreSQL'
    },
    async start() {
      const context = await contextOf()
      for (const stream of context.local.streams) await start(context, stream)
    },
  }
}

const textOf = (db: Database, from: string) => rows(db, `select row(x.*)::text from public.${from} order by 1`)

it('brings exact values, and streams what is written after the start of the slot', async () => {
  const { schema, rows: fill, ...file } = ODD_SCHEMA
  const more = `alter table t add padded bpchar default 'a  ', add host inet default '10.0.0.1', add bytes bytea default '\\x00ff',
    add third float8 default 1 / 3.0, add nothing text, add own int generated always as identity, add twice int generated always as (n * 2) stored`
  const pair = await pairOf(`${schema}; ${more}`, fill, file)
  const { owner, db } = pair
  const before = await textOf(owner, 't x where "$t %" = 20')
  const clients: { query: (...args) => Promise<unknown> } = pg.Client.prototype
  const { query } = clients
  const spy = vi.spyOn(clients, 'query').mockImplementation(async function (this: Database, ...args) {
    const result: unknown = await Reflect.apply(query, this, args)
    if (args[0].startsWith?.('CREATE_REPLICATION_SLOT')) await owner.query('update public.t set n = 7')
    return result
  })
  expect(await pair.copy('20').finally(() => spy.mockRestore())).toBe('agent')
  expect(await textOf(db, 't x')).toEqual(before)
  expect(await textOf(db, 'c x')).toEqual(await textOf(owner, 'c x where "$t %" = 20'))
  await pair.start()
  await waitFor('the update', () => value(db, 'select bool_and(twice = 14) from public.t'))
})

it('asks the source as often for many tables as for one', async () => {
  const counts = []
  for (const length of [1, 8]) {
    const tables = Array.from({ length }, (_, at) => `t${at}`)
    const each = (sql: string): string => tables.map((name) => sql.replace('notes', name)).join(';')
    const { db, copy } = await pairOf(each(NOTES), each('insert into notes values (1, 1)'), { tables })
    using query = vi.spyOn(pg.Client.prototype, 'query')
    expect(await copy('1')).toBe('agent')
    counts.push(query.mock.contexts.filter((client) => client !== db).length)
  }
  expect(counts[1]).toBe(counts[0])
})

it('leaves the copy to PostgreSQL if it is large, has a bad row, or meets a change of the schema', async () => {
  const { owner, db, copy } = await pairOf(
    NOTES,
    `insert into notes values (1, 1, repeat('x', 34000000)), (3, 1, 'good'), (3, 2, 'bad'), (5, 1, ''), (7, 1, '')`,
  )
  await db.query(`alter table public.notes add check (body <> 'bad')`)
  expect([await copy('1'), await copy('3'), await copy('5')]).toEqual(['PostgreSQL', 'PostgreSQL', 'agent'])
  await owner.query('update meridian.schema set freezes = 1')
  expect(await copy('7')).toBe('PostgreSQL')
  expect(await rows(db, 'select tenant from public.notes')).toEqual([{ tenant: '5' }])
})

it.each([
  ['bigint', 'n', '', (n: number) => String(n)],
  ['text', `n || ' "\\{,}'''`, 'collate "POSIX"', (n: number) => `${n} "\\{,}'`],
  ['uuid', `lpad(n::text, 32, '0')::uuid`, '', (n: number) => `00000000-0000-0000-0000-0000000000${n}`],
] as const)(
  "reads no other tenant's rows to find, copy, compare and delete small ones of %s",
  async (type, name, collation, tenantOf) => {
    const { owner, db, copy } = await pairOf(
      `${NOTES.replace('bigint', `${type} ${collation}`)} partition by range (id); create table part partition of notes default`,
      `insert into notes select ${name}, generate_series(1, case n % 2 when 0 then 2 else 2000 end) from generate_series(10, 30) n; analyze notes`,
      {},
      type,
    )
    const readRows = async (): Promise<number> => {
      await waitFor('the sender has ended', async () => !(await value(owner, SENDERS)))
      await owner.query('select pg_stat_force_next_flush()')
      return Number(await value(owner, READ))
    }
    const tenants = Array.from({ length: 11 }, (_, at) => tenantOf(10 + 2 * at))
    const keys = tenants.map((tenant) => spanOfTenant(type, tenant))
    const before = await readRows()
    expect(await copy(...tenants)).toBe('agent')
    expect(await rows(db, 'select from public.notes')).toHaveLength(22)
    expect(await compareCopies({ owner, standby: db, stream: '' }, keys, true, () => true)).toEqual([])
    await purge(owner, keys)
    expect(await tableWithRows(owner, keys)).toBeUndefined()
    const spans = [{ start: Buffer.from(keyBytes(keys[0].start)), end: Buffer.from(keyBytes(keys[0].end)) }]
    expect(await measureTenants(owner, { keyspace: 'shop', spans, limit: 1, largest: false, namesOnly: true })).toEqual(
      [],
    )
    expect((await readRows()) - before).toBeLessThan(500)
    expect(await value(owner, 'select count(*)::int from public.notes')).toBe(20_000)
  },
)

it('keeps the old rows of each tenant that a new copy would refuse', async () => {
  const { owner, db, copy } = await pairOf(
    `create domain size as int; create domain height as size; create type box2 as (sides height[]); create type sizes as range (subtype = size);
     create function allowed(int) returns boolean return true;
     create table notes (tenant bigint, id int, body text, n int default 1 check (allowed(n)), value box2, spans sizes_multirange,
       primary key (tenant, id)) partition by list (id);
     create table first partition of notes for values in (1); create table rest partition of notes default`,
    '',
  )
  const hasNotNull = server.programs.major >= 18
  for (const each of [owner, db])
    await each.query(`set local session_replication_role = replica; set local search_path = public;
      insert into notes (tenant, id, n) values (1, 1, -1), (2, 1, 7), (3, 1, 13), (6, 1, null), (7, 2, 7), (8, 1, 8);
      insert into notes (tenant, id, value, spans) values (4, 1, '("{1,-1}")', null), (5, 1, null, '{[-1,)}');
      alter table notes add constraint covered check (n >= 0) not valid; alter table first add constraint lucky check (n <> 7) not valid;
      create or replace function allowed(int) returns boolean return $1 <> 13;
      alter domain size add constraint sized check (value > 0) not valid;
      alter table notes add constraint given ${hasNotNull ? 'not null n' : 'check (n is not null)'} not valid`)
  expect((await notValidWarnings(db)).map((text) => text.split(' ').at(-1))).toEqual([
    'lucky',
    'covered',
    'given',
    'sized',
  ])
  await publish(owner, ALL_ROWS)
  const before = await textOf(db, 'notes x')
  const refusals = async (): Promise<string[]> => {
    await storeCopies(db, await observe(db), [voided({ ...EVERY_KEY, shard: parseShardId('1.0') })])
    await copy(...'1 2 3 4 5 6 7 8'.split(' '))
    expect(await textOf(db, 'notes x')).toEqual(before)
    return (await observe(db)).copies.flatMap(({ refusal }) =>
      refusal ? refusal.tenant + (refusal.text.includes('NOT VALID') ? ' not valid' : '') : [],
    )
  }
  const violating = ['1 not valid', '2 not valid', '3', '4 not valid', '5 not valid', '6 not valid']
  await db.query('create unique index only_here on public.rest (n) where tenant = 8')
  await owner.query('insert into public.notes values (8, 2), (8, 3)')
  expect(await refusals()).toEqual([...violating, '8'])
  const mutable = (await observe(db)).copies.filter(({ refusal }) => refusal?.text.includes('is not immutable'))
  expect(mutable.map(({ refusal }) => refusal?.tenant)).toEqual(['3'])
  // Of a large copy, only the rows that violate a constraint are tried.
  await owner.query(
    `delete from public.rest where tenant = 8; insert into public.notes values (7, 3, repeat('x', 34000000))`,
  )
  expect(await refusals()).toEqual(violating)
})

it.each(['meridian', 'postgres'] as const)(
  'leaves no value of a purged tenant in any statistics, as the role %s',
  async (role) => {
    const tables = ['notes', 'emptied', 'parts', 'lone', 'earlier']
    const fill = (table: string, tenants: string): string => `
    create index on ${table} (lower(body)); create statistics ${table}_pairs (mcv) on tenant, body, upper(body) from ${table};
    comment on statistics ${table}_pairs is 'it''s kept';
    insert into ${table} select t, n, v, v, array[v], v::tsvector
      from unnest(array[${tenants}]) t, generate_series(1, 30) n, concat(case t when 2 then 'secret' else 'open' end, n % 20) v;
    analyze ${table};`
    const { source } = await pairOf(
      `${NOTES}; alter table notes add "$$ %s" text, add tags text[], add words tsvector;
     create table emptied (like notes including all); create table earlier (like notes including all);
     create table parts (like notes including all) partition by list (tenant);
     create table part1 partition of parts for values in (1); create table part2 partition of parts for values in (2);
     create table lone (like notes including all) partition by list (id);
     create table lone1 partition of lone for values in (1, 2); create table lone2 partition of lone default`,
      `${tables.map((table) => fill(table, ['emptied', 'lone'].includes(table) ? '2' : '1, 2')).join('')}
     delete from earlier where tenant = 2; alter table notes alter "$$ %s" set statistics 0`,
      { tables },
    )
    const admin = await source.connect('postgres')
    const holding = (text: string) =>
      value<string[]>(
        admin,
        `select array(select tablename::text from pg_stats s where s::text ~* $1 union select statistics_name from pg_stats_ext s where s::text ~* $1
        union select statistics_name from pg_stats_ext_exprs s where s::text ~* $1)`,
        [`${text}\\d`],
      )
    const definitions = `select pg_get_statisticsobjdef(oid), stxowner, stxstattarget, obj_description(oid) from pg_statistic_ext
    union all select attname, attrelid, attstattarget, '' from pg_attribute where attrelid = 'public.notes'::regclass order by 1`
    const before = await rows(admin, definitions)
    expect(await holding('secret')).toEqual(
      expect.arrayContaining([...tables, 'part2', 'emptied_lower_idx', 'lone_pairs']),
    )
    expect(await purge(await source.connect(role), [spanOfTenant('bigint', '2')])).toEqual([])
    expect(await holding('secret')).toEqual([])
    expect(await holding('open')).toEqual(
      expect.arrayContaining(['notes', 'notes_pairs', 'notes_lower_idx', 'parts', 'part1']),
    )
    expect([await rows(admin, definitions), await tableWithRows(admin, [spanOfTenant('bigint', '2')])]).toEqual([
      before,
      undefined,
    ])
  },
)
