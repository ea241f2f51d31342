import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Database } from '../../db/connection.ts'
import { quoteTable } from '../../db/quoting.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { migrationOf, SHOP_SQL } from '../../testing/migrations.ts'
import { isRefused } from '../definitions/problem.ts'
import { readSchema } from '../definitions/read-schema.ts'
import { definitionOf } from '../definitions/schema.ts'
import type { Schema } from '../definitions/schema.ts'
import { planVersion } from './plan-version.ts'
import type { SqlStep } from './planned-version.ts'

// The planner of `schema apply` predicts table definitions and undo statements from a migration's SQL alone. These tests run
// the SQL in PostgreSQL, and compare the predictions with the catalog.

let server: PostgresServer
let db: Database

beforeAll(async () => {
  server = await startPostgres()
  db = await (await server.createDatabase('shop', SHOP_SQL)).connect('postgres')
  const tables = ['accounts', 'payments', 'log']
  await install(db, tablesFile.parse({ keyspace: 'shop', column: 'tenant_id', tables, shared: ['countries'] }), {
    keyType: 'bigint',
  })
})
afterAll(() => server[Symbol.asyncDispose]())

async function run(steps: readonly SqlStep[]): Promise<void> {
  await db.query('set search_path = public')
  for (const { sql, creates, drops } of steps) {
    for (const table of drops)
      await db.query('delete from meridian.listed_table where relation = $1::regclass', [quoteTable(table)])
    await db.query(sql.join(';\n'))
    for (const table of creates)
      await db.query('insert into meridian.listed_table values ($1::regclass, $2)', [quoteTable(table), table.column])
  }
}

/** The catalog spells expressions in its own way. */
const loosely = (schema: Schema): string[] =>
  [...schema.tables()]
    .map(
      (table) =>
        `${definitionOf(table).sql} ${table.partitions
          .map(({ name }) => name)
          .toSorted()
          .join()}`,
    )
    .map((sql) => sql.replaceAll(/::(character varying|\w+)|[()" ]/g, '').toLowerCase())
    .toSorted()

it.each([
  `create index on accounts (tenant_id, balance?)`,
  `create index on accounts (id) include (note?)`,
  `create index on accounts (lower(note?))`,
  `create index on accounts (id) where accounts.balance? > 0`,
  `alter table accounts add unique (tenant_id, note?)`,
  `alter table accounts add check (balance? > 0)`,
  `alter table accounts add exclude (tenant_id with =, note? with =)`,
  `alter table accounts add foreign key (note?) references countries`,
  `alter table accounts add a text references countries (code?)`,
  `alter table accounts add a int generated always as (id? * 2) stored`,
  `alter table accounts alter note type text using upper(note?)`,
  `alter table accounts alter note? set statistics 10`,
  `alter table accounts cluster on accounts_note?`,
  `alter table payments validate constraint payments_amount_check?`,
  `alter table payments rename constraint payments_amount_check? to positive`,
  `alter table log detach partition log_old?`,
  `create table t (tenant_id int, id int, primary key (tenant_id, id?))`,
  `create table t (tenant_id int primary key) partition by hash (tenant_id?)`,
  `create table t (tenant_id int primary key, ax int, a? int)`,
  `create table t (tenant_id int primary key, tenant_idx int, foreign key (tenant_id) references t (tenant_id?))`,
  `create trigger t before update of note? on accounts for each row execute function touch()`,
  `create trigger t before update on accounts for each row when (old.* <> new.* and new.id? > 0) execute function touch()`,
  `create policy p on accounts using (exists (select from countries c where c.code = country?))`,
  `create statistics s on id, note? from accounts`,
  `create sequence s owned by accounts.id?`,
  `create view v as select count(a), max(a.balance?) as top from accounts a order by top, count`,
  `comment on column accounts.note? is 'a'`,
  `grant select (note?) on accounts to app`,
  `insert into countries (code, rank, name?) values ('fr', 1, 'a')`,
  `insert into countries values ('fr', 'a', 1) on conflict (code?) do update set name = excluded.name`,
  `update countries set name? = 'a'`,
  `update countries set name = 'a' where code? = 'fr'`,
])('refuses a misspelt name as PostgreSQL does: %s', async (pattern) => {
  const { schema } = await readSchema(db)
  for (const typo of ['', 'x']) {
    const sql = pattern.replace('?', typo)
    const fails = await db.query(`begin; set local role meridian; set local search_path = public; ${sql}`).then(
      () => false,
      () => true,
    )
    await db.query('rollback')
    const { problems } = planVersion(schema, migrationOf(sql), new Map())
    expect([fails, isRefused(problems)], sql).toEqual([typo !== '', typo !== ''])
  }
})

const long = 'a_name_that_is_long_enough_to_be_cut_in_the_names_of_its_parts'

// Each case builds on the schema that the earlier cases have left.
it.each([
  `create schema billing;
   create table billing."Invoice" (
     tenant_id bigint not null, id bigserial, "order" int4 unique, total decimal(12, 2) not null default 0 check (total >= 0),
     whole numeric(5), code char(3) collate "C", tags varchar(9)[], at timestamptz(3) default now(), day time, f float,
     r float(10), bits varbit(4), b bool default false, j json, mood mood, span interval day to second,
     twice bigint generated always as (id * 2) stored, n int generated by default as identity (start 5),
     parent bigint, country text constraint home references countries (code) on delete set null deferrable,
     foreign key (tenant_id, parent) references billing."Invoice", primary key (tenant_id, id),
     unique nulls not distinct (tenant_id, code) include (day), check (f < r), check (r < f));
   create index on billing."Invoice" (lower(code), "order" desc) where b;
   comment on table billing."Invoice" is 'a; b'`,
  `create table ${long} (tenant_id int primary key, é${long.slice(4)} int unique check (é${long.slice(4)} > 0));
   create index on ${long} (tenant_id, é${long.slice(4)})`,
  `create type size as enum ('s', 'l');
   create function double(a int) returns int language sql as $f$ select a * 2; $f$;
   alter table accounts add size size not null default 's', add limits int check (limits > 0), add check (balance >= 0) not valid;
   alter table accounts validate constraint accounts_balance_check;
   create unique index concurrently by_limits on accounts (tenant_id, limits);
   create index on accounts using hash (country);
   alter table accounts alter note set not null;
   create view rich as select id from accounts`,
  `alter table accounts add constraint limits_key unique using index by_limits;
   alter table accounts alter opened set default now(), alter balance drop default, alter note drop not null;
   alter table accounts rename limits to "limit";
   alter table accounts rename constraint accounts_limits_check to positive;
   alter index accounts_note rename to by_note;
   alter table countries rename code to iso;
   alter table countries rename to lands;
   alter type size rename to fit`,
  `alter table accounts drop note, add note int, alter opened type timestamptz using opened at time zone 'UTC';
   create index by_note on accounts (note);
   alter table billing."Invoice" drop code, drop f;
   create table log_new partition of log default;
   drop table log_old`,
  `drop view rich; drop table accounts cascade; alter table lands drop constraint countries_pkey cascade`,
])('agrees with the catalog: %#', async (sql) => {
  const { schema: before } = await readSchema(db)
  const { problems, version, schema } = planVersion(before, migrationOf(sql), new Map())
  expect(problems.filter(({ severity }) => severity === 'refused')).toEqual([])

  const expand = version.steps.filter(({ stage }) => stage === 'expand')
  await run(expand)
  await run(expand.toReversed().flatMap(({ undo }) => undo ?? []))
  const { schema: back } = await readSchema(db)
  expect([loosely(back), back.objects]).toEqual([loosely(before), before.objects])

  await run(version.steps)
  const { schema: after } = await readSchema(db)
  expect([loosely(schema), schema.objects]).toEqual([loosely(after), after.objects])
})
