import { describe, expect, it } from 'vitest'
import { migrationOf, SHOP_SQL } from '../../testing/migrations.ts'
import { Schema } from '../definitions/schema.ts'
import { planVersion } from './plan-version.ts'
import { parsePlannedVersion } from './planned-version.ts'

// Tests the plan that `schema apply` makes of one migration. The gate is the commit that makes the new version active:
// `expand` statements run before it and can be undone, and `contract` statements run after it. A freeze pauses all writes.

const shop = planVersion(new Schema(), migrationOf(SHOP_SQL), new Map())
const plan = (up: string, down?: string) => planVersion(shop.schema, migrationOf(up, down), new Map([['Size', '7']]))
/** Summarizes each statement in execution order, as in `expand ACCESS EXCLUSIVE scan tightens`. */
const outcomes = (up: string, down?: string) => {
  const { statements, problems } = plan(up, down)
  return statements.map(({ stage, freeze, lock, work, line }) =>
    [stage, freeze && 'freeze', lock, work, ...problems.filter((each) => each.line === line).map(({ code }) => code)]
      .filter(Boolean)
      .join(' '),
  )
}

it.each(['Größe', '敬缠; 昏伶', '👩‍💻', '\u001B[32m\f\u0001', 'a\u00A0b'])(
  'keeps the text %j, and the lines after it',
  (text) => {
    const add = `alter table accounts add a text default '${text}'`
    const { statements, problems } = plan(`-- ${text}\n${add}; /* ${text} */\nalter table accounts add b int;`)
    expect([problems, statements]).toMatchObject([
      [],
      [
        { line: 2, sql: add },
        { line: 3, sql: 'alter table accounts add b int' },
      ],
    ])
  },
)

it('names a no-break space', () => {
  const { problems } = plan('\nalter\u00A0table accounts add a int')
  expect(problems).toMatchObject([{ line: 2, message: expect.stringContaining('no-break') }])
})

it('plans the first tables without a problem, in a form that agents read', () => {
  expect(shop.problems).toEqual([])
  expect(parsePlannedVersion(JSON.stringify(shop.version))).toEqual(shop.version)
  expect(shop.version.steps.flatMap(({ creates }) => creates.map(({ name, column }) => [name, column]))).toEqual([
    ['countries', null],
    ['accounts', 'tenant_id'],
    ['payments', 'tenant_id'],
    ['log', 'tenant_id'],
  ])
})

it.each([
  ['alter table accounts add a int not null default ${size}', 'expand ACCESS EXCLUSIVE'],
  [`alter table accounts add a jsonb default '{}'::jsonb`, 'expand ACCESS EXCLUSIVE'],
  [`alter table accounts add a text default 'now'`, 'expand ACCESS EXCLUSIVE'],
  ['alter table accounts add a int generated always as (id * 2) stored', 'expand ACCESS EXCLUSIVE rewrite'],
  ['alter table log add a int', 'contract freeze ACCESS EXCLUSIVE'],
  ['-- meridian: freeze\nalter table accounts add a int', 'contract freeze ACCESS EXCLUSIVE'],
  ['create index on accounts (balance)', 'expand SHARE UPDATE EXCLUSIVE scan'],
  ['create index on log (line)', 'expand SHARE scan blocking-index'],
  ['create unique index on accounts (note)', 'expand SHARE UPDATE EXCLUSIVE scan unique-across-tenants'],
  ['create table t (tenant_id int primary key, c text references countries)', 'expand SHARE ROW EXCLUSIVE'],
  ['alter table accounts add check (balance > 0)', 'expand ACCESS EXCLUSIVE scan tightens blocking-constraint'],
  ['alter table accounts add check (balance > 0) not valid', 'expand ACCESS EXCLUSIVE tightens'],
  ['alter table accounts alter note set not null', 'expand ACCESS EXCLUSIVE scan tightens blocking-constraint'],
  [`alter type mood add value 'calm'`, 'expand stays'],
  ['create or replace function other() returns int language sql return 1', 'expand'],
  ['create or replace function touch() returns trigger language plpgsql as $x$ begin; end $x$', 'contract'],
  ['create trigger t before update on accounts for each row execute function touch()', 'contract SHARE ROW EXCLUSIVE'],
  ['alter table accounts drop note', 'contract freeze ACCESS EXCLUSIVE loses-data'],
  ['alter table countries drop name', 'contract ACCESS EXCLUSIVE loses-data'],
  ['alter table accounts rename note to remark', 'contract freeze ACCESS EXCLUSIVE rename'],
  ['alter table accounts alter note type text', 'contract freeze ACCESS EXCLUSIVE'],
  ['alter table accounts alter note type varchar(5)', 'contract freeze ACCESS EXCLUSIVE rewrite rewrite'],
  ['alter table accounts alter balance drop not null', 'contract ACCESS EXCLUSIVE'],
  ['alter table accounts replica identity full', 'contract freeze ACCESS EXCLUSIVE'],
  ['drop index concurrently accounts_note', 'contract SHARE UPDATE EXCLUSIVE'],
  ['drop table log_old', 'contract freeze ACCESS EXCLUSIVE loses-data'],
  [`update countries set name = 'France' where code = 'fr'`, 'contract ROW EXCLUSIVE'],
  [`insert into countries values ('fr', upper('France'), 1)`, 'contract ROW EXCLUSIVE'],
  [`alter table accounts alter balance set default 1`, 'contract ACCESS EXCLUSIVE'],
  [`create table log_new partition of log default`, 'contract freeze ACCESS EXCLUSIVE'],
  [`alter table accounts add a timestamptz default '2030-01-01'`, 'expand ACCESS EXCLUSIVE time-constant'],
  [`alter table accounts add a timestamptz default '2030-01-01 00:00-05'`, 'expand ACCESS EXCLUSIVE'],
  [`alter table accounts add a date default '01/02/2030'`, 'expand ACCESS EXCLUSIVE time-constant'],
  [`alter table accounts add a moood`, 'expand ACCESS EXCLUSIVE unknown-name'],
  [
    `create trigger t before update on accounts for each row execute function tuch()`,
    'contract SHARE ROW EXCLUSIVE unknown-name',
  ],
  [`create view v as select id from acounts`, 'expand unknown-name'],
  [`drop view nothing`, 'contract unknown-name'],
  [`create type mood as enum ()`, 'contract exists'],
])('%s: %s', (sql, verdict) => expect(outcomes(sql)).toEqual([verdict]))

it.each([
  ['alter table accounts add a timestamptz default now()', 'varying-default'],
  [`alter table accounts add a date default 'today'`, 'varying-default'],
  ['alter table countries add a uuid default gen_random_uuid()', 'varying-default'],
  ['alter table accounts add a bigserial', 'varying-default'],
  ['alter table accounts add a int not null', 'required-column'],
  ['alter table accounts add a int; alter table accounts alter a set not null', 'required-column'],
  ['alter table accounts alter opened type timestamptz', 'varying-value'],
  ['alter table accounts alter note type text using random()', 'varying-value'],
  ['alter table accounts rename tenant_id to t', 'tenant-column'],
  ['alter table accounts drop nothing', 'no-column'],
  ['alter table "Accounts" add a int', 'no-table'],
  ['alter table log_old add a int', 'partition'],
  ['alter table log attach partition x default', 'attach'],
  ['alter table payments drop constraint payments_pkey', 'replica-identity'],
  ['alter table accounts disable trigger all', 'fence'],
  ['drop trigger meridian_write on accounts', 'fence'],
  ['delete from meridian.shard', 'fence'],
  ['alter table accounts force row level security', 'stops-replication'],
  ['alter sequence payments_id_seq restart', 'sequence'],
  [`alter sequence payments_id_seq set unlogged`, 'sequence'],
  [`create unlogged sequence s`, 'sequence'],
  [`create sequence s maxvalue 1000 cycle`, 'sequence'],
  [`create table t (tenant_id int primary key, n int generated always as identity (increment -1))`, 'sequence'],
  [`truncate countries restart identity`, 'sequence'],
  ['create table t (id int primary key)', 'sharded-or-shared'],
  ['create table t (id serial primary key, tenant_id int not null)', 'replica-identity'],
  ['create table t (tenant_id int, primary key (tenant_id) deferrable)', 'replica-identity'],
  ['create table t (tenant_id uuid primary key)', 'tenant-column'],
  ['/* meridian: shared */ create table t (a bigint, b int, foreign key (a, b) references accounts)', 'foreign-key'],
  ['/* meridian: sharded */ create table t (a int)', 'directive'],
  ['create table t (tenant_id int primary key); -- meridian: shared', 'directive'],
  ['create table accounts (tenant_id int primary key)', 'exists'],
  ['create unlogged table t (tenant_id int primary key)', 'unlogged'],
  ['create table t as select 1', 'table-from-query'],
  ['update accounts set balance = 0', 'sharded-data'],
  ['truncate log_old', 'sharded-data'],
  ['with gone as (delete from payments returning 1) delete from countries', 'sharded-data'],
  ['update countries set rank = (select count(*) from accounts)', 'sharded-data'],
  [`update countries set code = 'gb' where code = 'uk'`, 'sharded-data'],
  [`delete from countries where code = 'uk'`, 'sharded-data'],
  ['truncate countries cascade', 'sharded-data'],
  [`insert into countries values ('uk', '', 1) on conflict (code) do update set code = 'gb'`, 'sharded-data'],
  [`merge into countries using (values ('uk')) old (c) on code = c when matched then delete`, 'sharded-data'],
  ['update countries set since = current_timestamp', 'varying-value'],
  [`insert into countries (code) values ('fr')`, 'varying-value'],
  ['drop type mood cascade', 'cascade'],
  ['do $$ begin end $$', 'opaque'],
  ['create role x', 'unsupported'],
  ['set search_path = billing', 'setting'],
  ['begin; create index concurrently on accounts (id); commit', 'transaction'],
  ['begin; alter table accounts add a int', 'transaction'],
  ['alter table accounts drop opened; drop index concurrently accounts_note; drop table log', 'transaction'],
  ['alter table accounts add a int default ${other}', 'placeholder'],
  ['-- +goose Down', 'down-section'],
  ['\\set x 1', 'syntax'],
  [`select 'never closed`, 'syntax'],
])('refuses %s: %s', (sql, code) => {
  const refused = plan(`-- café 😀\n/* ;\n */\n${sql}\n`).problems.filter(({ severity }) => severity === 'refused')
  expect(refused).toMatchObject([{ code, file: 'V2__test.sql', line: 4 }])
})

it.each([
  ['on delete cascade', ['sharded-data']],
  ['', []],
])('follows a foreign key "%s" among shared tables to a sharded one', (action, codes) => {
  const zones = plan(`/* meridian: shared */ create table zones (id int primary key);
    alter table countries add zone int references zones ${action}`)
  const { problems } = planVersion(zones.schema, migrationOf('delete from zones'), new Map())
  expect(problems.map(({ code }) => code)).toEqual(codes)
})

describe('stages', () => {
  const order = (up: string) => plan(up).statements.map(({ stage, sql }) => `${stage}: ${sql}`)

  it('splits an ALTER TABLE as Prisma writes it', () => {
    expect(order('ALTER TABLE "accounts" DROP COLUMN "note",\nADD COLUMN     "a" DECIMAL(65,30);')).toEqual([
      'expand: ALTER TABLE "accounts" ADD COLUMN     "a" DECIMAL(65,30)',
      'contract: ALTER TABLE "accounts" DROP COLUMN "note"',
    ])
  })

  it.each([
    ['alter table accounts drop note', 'alter table accounts add note int', true],
    ['alter table accounts drop note', 'create index accounts_note on accounts (id)', true],
    ['alter table accounts drop note', 'create view v as select * from accounts', true],
    ['alter table accounts drop note', 'alter table payments add note int', false],
    ['alter table accounts rename to people', 'alter table people add a int', true],
    ['drop table payments', 'create table payments (tenant_id int primary key)', true],
    ['alter type mood rename to old', `create type mood as enum ('a')`, true],
    ['begin; drop index accounts_note', 'alter table payments add a int; commit', true],
  ])('after %s, %s waits: %s', (first, second, waits) => {
    const { statements, problems } = plan(`${first};\n${second}`)
    expect(statements.find(({ line }) => line === 2)?.stage).toBe(waits ? 'contract' : 'expand')
    expect(problems.some(({ code }) => code === 'after-gate')).toBe(waits)
  })

  it('keeps a transaction of the file together, and skips what the agent sets itself', () => {
    const { steps } = plan(
      `set lock_timeout = '1s'; begin; alter table accounts add a int; create index on accounts (a); commit;;
       create index on accounts (a)`,
    ).version
    expect(
      steps.map(({ sql, transactional, undo }) => [sql, transactional, undo?.flatMap((each) => each.sql)]),
    ).toEqual([
      [
        ['alter table accounts add a int', 'CREATE INDEX accounts_a_idx on accounts (a)'],
        true,
        ['DROP INDEX accounts_a_idx', 'ALTER TABLE accounts DROP COLUMN a'],
      ],
      [
        ['CREATE INDEX CONCURRENTLY accounts_a_idx1 on accounts (a)'],
        false,
        ['DROP INDEX CONCURRENTLY IF EXISTS accounts_a_idx1'],
      ],
    ])
  })

  it(`adds Django's field before the gate, and drops its default in a freeze`, () => {
    const { steps } = plan(`begin; alter table accounts add a int default 0 not null;
      alter table accounts alter a drop default; create index on accounts (a); commit`).version
    expect(steps).toMatchObject([
      { stage: 'expand', freeze: false, sql: { length: 2 } },
      { stage: 'contract', freeze: true, sql: ['alter table accounts alter a drop default'] },
    ])
  })

  it('keeps the default of an added column until a freeze, also in later versions', () => {
    let { schema } = shop
    const freezes = ['add a int', 'add b int', 'alter a set default 1', 'alter b set default 1'].map((command) => {
      const next = planVersion(schema, migrationOf(`alter table accounts ${command}`), new Map())
      schema = next.schema
      return next.statements[0]?.freeze
    })
    expect(freezes).toEqual([false, false, true, false])
  })

  it.each([
    ['alter table accounts add check (id > 0) not valid', true],
    ['alter table accounts alter note set not null', true],
    ['create unique index on accounts (tenant_id, note)', true],
    ['create index on accounts (id)', false],
    ['alter table countries add check (rank > 0)', false],
    ['create table t (tenant_id int primary key); alter table t add check (tenant_id > 0)', false],
  ])('after the gate, %s needs a freeze: %s', (sql, freeze) => {
    expect(plan(`begin; drop index accounts_note; ${sql}; commit`).version.steps).toMatchObject([{ freeze }])
  })

  it('takes a new name for no new table', () => {
    expect(plan('alter table payments rename to bills').version.steps).toMatchObject([{ creates: [], drops: [] }])
  })
})

describe('the down file', () => {
  const up = `alter table countries add zone int; update countries set name = 'France' where code = 'fr'`
  const down = `update countries set name = 'FR' where code = 'fr'; alter table countries drop zone`

  it('lets a version run before the gate that has no derived way back', () => {
    expect(plan(up).version.steps.map(({ stage }) => stage)).toEqual(['expand', 'contract'])
    const { wayBack, version } = plan(up, down)
    expect(wayBack).toBe('down-file')
    expect(version.steps).toMatchObject([{ stage: 'expand', undo: [{ sql: down.split('; '), freeze: false }] }])
  })

  it.each([
    ['leaves something', 'update countries set name = null'],
    ['removes rows that sharded ones may need', `${down}; delete from countries`],
    ['cannot be read', 'drop tabel x'],
    ['writes sharded rows', `${down}; delete from accounts`],
  ])('is not used if it %s', (_, text) => {
    expect(plan(up, text)).toMatchObject({
      wayBack: 'derived',
      problems: [{ code: 'down-file', file: 'U2__test.sql' }],
    })
  })
})

it('takes the care of a sharded table with a global one', () => {
  const create = '-- meridian: global\ncreate table users (id int primary key, mail text);'
  const made = plan(create)
  expect(made.version.steps.flatMap(({ creates }) => creates)).toEqual([
    { schema: 'public', name: 'users', column: '' },
  ])
  const next = (up: string) => planVersion(made.schema, migrationOf(up), new Map())
  for (const up of ['alter table users drop mail', 'alter table users rename to people', 'drop table users'])
    expect(next(up).statements, up).toMatchObject([{ freeze: true }])
  const refusals = (up: string) =>
    next(up).problems.flatMap(({ severity, code }) => (severity === 'refused' ? code : []))
  expect(refusals(`insert into users values (1, 'ann')`)).toEqual(['sharded-data'])
  expect(refusals('alter table users drop constraint users_pkey')).toEqual(['replica-identity'])
  expect(refusals('alter table users rename to people; alter table people drop constraint users_pkey')).toEqual([
    'replica-identity',
  ])
})
