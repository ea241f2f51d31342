import { codeOf } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { BANK } from '../../support/postgres-bank.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { startSchemaRegions } from '../../support/postgres-schemas.ts'

const KEY = 'tenant bigint, id uuid default gen_random_uuid()'
const tables = [...BANK.tables, 't', 'log']
const schema = `${BANK.schema}
  create type mood as enum ('sad'); create type pair as (a int, b int);
  create table t (${KEY}, n int not null default 1, code text, mood mood, pair pair, primary key (tenant, id));
  create table log (${KEY}, day int default 0, primary key (tenant, id, day)) partition by range (day);
  create table log_rest partition of log default;
  alter table log replica identity full; alter table log_rest replica identity full`

const row = (column: string, value: string, table = 't'): string =>
  `insert into ${table} (tenant, ${column}) values ($1, ${value})`
const afterGate = (sql: string): string => `begin; grant select on t to public; ${sql}; commit`

/** A migration, a write that works after it, and writes that each database takes as long as it can. Each builds on those before. */
type Form = [sql: string, write: string, ...others: string[]]

const COLUMNS: Form[] = [
  ['alter table t add a int', row('a', '1')],
  ['alter table t alter a set default 5', row('a', 'default')],
  [`alter table t add b text not null default 'x'`, row('b', `'y'`)],
  [
    'begin; alter table t add c int default 0 not null; alter table t alter c drop default; create index on t (c); commit',
    row('c', '1'),
  ],
  ['alter table t alter c set default 2', row('c', 'default')],
  ['alter table t add d int default 3; alter table t alter d drop default', row('d', '1')],
  ['alter table t add e timestamptz; alter table t alter e set default now()', row('e', 'default')],
  [`create sequence s; alter table t add f int; alter table t alter f set default nextval('s')`, row('f', 'default')],
  ['alter table t add g int generated always as (n * 2) stored', row('n', '2')],
  ['alter table t alter g drop expression', row('g', '9')],
  [afterGate('alter table t add h int default 4'), row('h', '1')],
  [afterGate('alter table t add i int default 4; alter table t alter i set default random() * 99'), row('i', '1')],
]
const CONSTRAINTS: Form[] = [
  [
    'alter table t add f int, add h int default 1, add i int default 1; create unique index by_f on t (f)',
    row('f', 'null'),
  ],
  [
    'alter table t add constraint small check (n < 9) not valid; alter table t validate constraint small',
    row('n', '3'),
  ],
  ['alter table t drop constraint small, add constraint small check (n < 5)', row('n', '4'), row('n', '7')],
  ['alter table t drop constraint small', row('n', '99')],
  ['alter table t alter h set not null', row('h', '1')],
  [afterGate('alter table t alter i set not null'), row('i', '1'), row('i', 'null')],
  ['alter table t alter h drop not null', row('h', 'null')],
  [
    afterGate('create unique index by_code on t (tenant, code)'),
    row('code', 'null'),
    row('code', `'a'`),
    row('code', `'a'`),
  ],
  ['drop index by_code', row('code', `'a'`)],
  ['alter table t add constraint one_f unique using index by_f', row('f', 'default')],
]
const TYPES: Form[] = [
  ['alter table t add a int, add b text, add c int default 1, add d int', row('a', '1')],
  [`alter type mood add value 'glad'`, row('mood', `'sad'`)],
  [`alter type mood rename value 'sad' to 'blue'`, row('mood', `'blue'`), row('mood', `'sad'`)],
  ['alter type mood rename to humor; alter table t alter n set default 2', row('mood', `'glad'`)],
  ['alter type pair add attribute c int', row('pair', `'(1,2,3)'`), row('pair', `'(1,2)'`)],
  ['alter table t alter a type bigint', row('a', '5000000000')],
  ['alter table t rename b to bee', row('bee', `'y'`), row('b', `'y'`)],
  ['alter table t drop d', row('n', '1'), row('d', '1')],
  ['alter table t drop constraint t_pkey, add primary key (tenant, id, c)', 'update t set c = c + 1 where tenant = $1'],
]
const OBJECTS: Form[] = [
  [
    `create function bump() returns trigger language plpgsql as $$ begin new.n := new.n + 1; return new; end $$;
     create trigger bump before insert on t for each row execute function bump()`,
    row('n', '1'),
  ],
  [
    'create view v as select id from t; alter table t enable row level security; create policy p on t using (true)',
    row('n', '1'),
  ],
  [
    `/* meridian: shared */ create table kinds (id int primary key); insert into kinds values (1);
     begin; alter table t add kind int constraint known references kinds deferrable; set constraints known immediate; commit`,
    row('kind', '1'),
  ],
  ['insert into kinds values (2)', row('kind', '2')],
  [`create table u (${KEY}, n bigserial unique, primary key (tenant, id))`, row('n', 'default', 'u')],
  ['alter table u replica identity full', 'update u set n = default where tenant = $1'],
  ['alter table u rename to w', row('n', 'default', 'w'), row('n', 'default', 'u')],
  ['drop table w', row('n', '1'), row('n', 'default', 'w')],
  ['alter table log add line text', row('line', `'a'`, 'log')],
  ['create table log_1 partition of log for values from (1) to (2)', row('day', '1', 'log')],
  ['alter table log detach partition log_1; drop table log_1', row('day', '1', 'log')],
]

describe.each([
  ['columns', 'tables', COLUMNS],
  ['columns', 'rows', COLUMNS],
  ['constraints', 'tables', CONSTRAINTS],
  ['types', 'tables', TYPES],
  ['objects', 'tables', OBJECTS],
] as const)('changes of %s, with late %s in one region', (_, late, forms) => {
  const servers = sharedServers(2, { settings: { wal_retrieve_retry_interval: '200ms' } })
  let shop: Awaited<ReturnType<typeof startSchemaRegions>>
  beforeAll(async () => {
    shop = await startSchemaRegions({ servers, schema, tables })
    await shop.bank.stop()
  }, 400_000)
  afterAll(() => shop?.[Symbol.asyncDispose]())

  it.each(forms)('all rows arrive: %s', async (sql, write, ...others) => {
    const { us, eu, until } = shop.regions
    const owners = [
      [us, 1],
      [eu, 11],
    ] as const
    const copies = us.count('copy-rows') + eu.count('copy-rows')
    const tryAll = async (): Promise<void> => {
      for (const text of [row('n', '1'), write, ...others])
        for (const [site, tenant] of owners)
          await site.sql(text, [tenant]).catch((error: unknown) => expect(codeOf(error)).toMatch(/^(22|23|40|42)/))
    }
    await shop.migrateLate(sql, late, tryAll)
    await shop.comesTo('done')
    for (const [site, tenant] of owners) await until('the new version takes writes', () => site.sql(write, [tenant]))
    await tryAll()
    await shop.sound()
    expect(us.count('copy-rows') + eu.count('copy-rows')).toBe(copies)
  })

  if (forms !== OBJECTS) return
  it('halts over a tenant that the version has stopped', async () => {
    const { us, eu, sites, until } = shop.regions
    // The worker of a stream has no search path, so it does not find the table.
    const valid = (
      table: string,
    ): string => `create or replace function valid(k int) returns bool language plpgsql immutable
      as $$ begin if k is null then return true; end if; return k in (select id from ${table}); end $$`
    await shop.migrate(`${valid('public.kinds')}; alter table t add check (valid(kind)); create index spare on t (n)`)
    await shop.comesTo('done')
    await shop.migrateLate(`${valid('kinds')}; drop index concurrently spare`, late, async () => {
      await us.sql(row('kind', '1'), [1])
    })
    expect((await shop.comesTo('halted')).note).toMatch(/tenant 1 is set aside.* of t: a trigger or function/)
    for (const site of sites) await site.sql(valid('public.kinds'))
    const refused = `select from meridian.copy where document -> 'refusal' is not null`
    await until('the agent has tried the row again', async () => (await eu.sql(refused)).length === 0)
    await shop.steer('retryRollout')
    await shop.comesTo('done')
    // Until its new copy begins, the old one counts as settled.
    const unfinished = `select from meridian.copy where document ->> 'state' not in ('leading', 'following')`
    await until('the tenant is copied again', async () => (await eu.sql(unfinished)).length === 0)
    await shop.sound()
  })
})
