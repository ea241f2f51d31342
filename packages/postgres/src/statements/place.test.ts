import { parseSync } from 'libpg-query'
import { describe, expect, it } from 'vitest'
import { STATEMENT_PLACES } from './allow-list.ts'
import { Analyzer } from './analyzer.ts'
import { parseCatalog } from './catalog.ts'
import { needsOf } from '../forecast/need.ts'
import { TransactionNeeds } from '../forecast/transaction-needs.ts'

// `orders` is a tenant table, `users` a global table, `jobs` a local table, `shown` a view, and `ids` a sequence.

const relation = (name: string): object => ({
  schema: 'public',
  name,
  id: name,
  root: name,
  view: name === 'shown' ? 'select 1' : null,
  uniques: [{ name: `${name}_key`, columns: ['id'], isTotal: true }],
  foreignKeys: [],
  hooks: [],
  columns: ['id', 't'].map((column) => ({ name: column, type: 'bigint', notNull: true })),
})
const ROUTINES = {
  lock_out: 'begin alter role intern nologin; end',
  rotate: `begin execute format('alter role %I password %L', session_user, $1); end`,
  invite: `begin execute 'create user ' || quote_ident($1); end`,
  audit: `begin execute $1; raise notice 'create user failed'; end`,
  widen: 'begin alter table orders add n int default 1::int check (n >= 0); end',
  stage: 'begin create temp table staged (n int); drop table staged; end',
}
const LOCKS = ['pg_advisory_xact_lock', 'pg_try_advisory_xact_lock']
const BUILT_IN = ['now', 'lo_get', 'format', 'count', 'string_agg', ...LOCKS]
const analyzer = new Analyzer(
  parseCatalog(
    JSON.stringify({
      listed: Object.entries({ orders: 't', users: '' }).map(([name, column]) => ({ schema: 'public', name, column })),
      relations: ['orders', 'users', 'jobs', 'shown', 'ids'].map(relation),
      routines: Object.entries(ROUTINES).map(([name, source]) => ({
        schema: 'public',
        name,
        source,
        language: 'plpgsql',
        parameters: [],
      })),
      builtIn: [{ schema: 'pg_catalog', names: BUILT_IN }],
      mutableFunctions: ['now', 'lo_get', ...LOCKS],
      voidFunctions: ['pg_advisory_xact_lock'],
      everywhere: [],
    }),
  ),
)
const analysisOf = (sql: string) => analyzer.analyze(sql).analysis

/** `home` or `here`, and what the statement uses. A use with `?` is one that the database may rule out. */
function outcome(sql: string): string {
  const { changesRoles, perDatabase, possibleUses = [] } = analysisOf(sql)
  return [changesRoles ? 'home' : 'here', ...perDatabase, ...possibleUses.map(({ use }) => `${use}?`)].join(' ')
}

/** The statements of each outcome, one after each `|`. */
const CASES = {
  home: `create role r login nosuperuser | create user r in role app`,
  'home roles': `create role r createrole | alter role r superuser | alter role r createdb | alter role r replication
    | alter role r password 'md5${'0'.repeat(32)}' | create role r password 'md5${'0'.repeat(32)}'`,
  'home roles?': `create role r password 'x' | alter role r password 'x' | alter user current_user password 'x' | alter role r set work_mem = '1MB'
    | alter role r in database shop reset all | drop role r, s | grant r to s | revoke r from s | alter role r rename to s
    | alter group g add user r | do $$ begin alter role r nologin; end $$ | select lock_out()
    | do $$ begin if true then grant r to s; end if; end $$`,
  'here two-phase': `prepare transaction 'x' | begin; prepare transaction 'x'`,
  'here large-objects': 'select lo_get(7) | grant select on large object 7 to r | alter large object 7 owner to r',
  'here notify': 'listen news | notify news',
  'here schema?': `create extension if not exists citext | create schema if not exists s | create sequence if not exists ids
    | create unique index if not exists orders_key on orders (id)`,
  'here schema': `alter collation c refresh version | alter database shop connection limit 1 | alter database shop set timezone = 'UTC'
    | alter default privileges grant select on tables to r | alter domain d set not null | alter type e add value 'x'
    | alter event trigger e disable | alter extension e update | alter extension e add table jobs
    | alter foreign data wrapper w no handler | alter function f stable | alter operator family f using btree drop operator 1 (int, int)
    | alter operator + (int, int) set (restrict = none) | alter text search configuration c drop mapping for word
    | alter text search dictionary d (a) | alter type t set (storage = plain) | create type t as (n int)
    | create access method m type index handler h | create cast (t as int) with inout | create conversion c for 'a' to 'b' from f
    | create domain d int | create type e as enum () | create event trigger e on sql_drop execute function f()
    | create extension citext | create foreign data wrapper w | create server s foreign data wrapper w
    | create foreign table f () server s | create function f() returns int return 1
    | create operator class c for type t using btree as storage t | create operator family f using btree
    | create language l handler h | create type r as range (subtype = int) | create schema s | create sequence s
    | create transform for t language l (from sql with function f) | create aggregate a (int) (sfunc = f, stype = int)
    | drop owned by r | import foreign schema s from server s into s | reassign owned by r to s | create view v as select
    | create materialized view m as select | alter role all set timezone = 'UTC'
    | alter policy p on orders using (true) | create policy p on users | create table part partition of orders default
    | create trigger t after insert on orders execute function f() | create rule r as on insert to users do nothing
    | alter sequence ids restart | create unique index on orders (id) | drop index orders_key | alter index users_key rename to k
    | alter function f depends on extension e | alter table orders set schema s | alter function f owner to r
    | alter table orders add n int | alter table orders add if not exists n int | alter table orders disable trigger all
    | alter view shown set (security_invoker) | comment on column orders.id is 'x' | drop table jobs, orders | drop view shown
    | drop trigger t on public.orders | drop function f | revoke select on orders from r | grant select on shown to r
    | grant usage on sequence ids to r | grant select on all tables in schema public to r | revoke connect on database shop from r
    | alter table users rename id to n | security label on table orders is 'x'
    | do $$ begin revoke all on orders from r; end $$ | select widen()`,
  here: `commit prepared 'x' | rollback prepared 'x' | vacuum orders | analyze | checkpoint
    | alter database shop refresh collation version | alter server s version 'x' | alter publication p add table orders
    | alter statistics s set statistics 1 | alter subscription s disable | alter system set work_mem = '1MB'
    | alter table all in tablespace a set tablespace b | alter tablespace t set (seq_page_cost = 1)
    | alter user mapping for r server s options (add a 'b') | cluster orders | create publication p
    | create statistics on id, t from orders | create subscription s connection '' publication p | create tablespace t location ''
    | create user mapping for r server s | create database d | drop subscription s | drop tablespace t
    | drop user mapping for r server s | drop database d | load 'auto_explain' | reindex table orders
    | create temp table orders (like orders) | create table if not exists orders () | create table scratch as select
    | create temp view v as table orders | create temp sequence s | alter sequence s restart | drop view v
    | create function pg_temp.f() returns int return 1 | drop function pg_temp.f() | create type pg_temp.e as enum ()
    | drop type pg_temp.e | drop table pg_temp.orders | drop table if exists scratch | alter table jobs add n int
    | create trigger t after insert on jobs execute function f() | comment on column scratch.n is 'x' | grant all on jobs to r
    | create index concurrently on orders (id) | drop index orders_id_idx | create unique index on jobs (id)
    | alter table orders set (fillfactor = 90), alter id set statistics 9 | alter table orders add if not exists id int
    | comment on role r is 'x' | grant set on parameter work_mem to r | select stage()`,
}
const ALL = Object.entries(CASES).flatMap(([wanted, texts]) => texts.split('|').map((sql) => [sql.trim(), wanted]))

describe('the place of a statement', () => {
  it('follows from its type and its objects', () => {
    expect(ALL.map(([sql]) => [sql, outcome(sql)])).toEqual(ALL)
  })

  it('has a case for each type of statement that changes an object', () => {
    const tried = new Set(ALL.flatMap(([sql]) => parseSync(sql).stmts.flatMap(({ stmt }) => Object.keys(stmt))))
    const types = [...STATEMENT_PLACES].flatMap(([type, place]) =>
      place === 'session' || place === 'data' ? [] : type,
    )
    expect(types.filter((type) => !tried.has(type))).toEqual([])
  })

  it('is the home for a role in dynamic SQL, and in a text that cannot be parsed', () => {
    const texts = [`select rotate('x')`, `select invite('x')`, 'alter role r password 1', `select audit('x')`]
    expect(texts.map(outcome)).toEqual(['home', 'home', 'home', 'here'])
  })
})

describe('dynamic SQL', () => {
  it.each([
    [String.raw`execute format(E'\n ALTER ROLE %I PASSWORD %L', session_user, p)`, true],
    [String.raw`execute E'\x61lter\040\u0072ole r password \'x\''`, true],
    [`execute concat_ws(' ', 'ALTER ROLE', quote_ident(session_user), 'PASSWORD', quote_literal(p))`, true],
    [`execute array_to_string(array['drop', 'role', r], ' ')`, true],
    [`execute format('%2$s role %1$I', r, case when p = 'new' then 'create' else 'drop' end)`, true],
    [`execute '/* rotate */ alter ' || 'user ' || r || ' nologin'`, true],
    [`execute 'select 1; drop role r'`, true],
    [`a := 'alter '; if p then a := a || 'role r'; end if; b = a || ' nologin'; execute b`, true],
    [`declare c constant text default 'drop role r'; begin execute c; end`, true],
    [`select format('drop role %I', name) into strict c from jobs where kind = 'old'; execute c`, true],
    [`for r in select 'old', 'drop role ' || name as c from jobs loop execute r.c; end loop`, true],
    [`foreach c in array array['select 1', 'drop role r'] loop execute c; end loop`, true],
    [`execute format('insert into %I values ($1)', 'audit') using 'create user ' || s`, false],
    [`execute format('insert into audit values (%L)', 'create user ' || s)`, false],
    [`execute 'insert into audit values (' || quote_literal('; create user ' || s) || ')'`, false],
    [`execute 'insert into audit values (''done; create user ' || s || ''')'`, false],
    [`note := 'create user ' || s; c := 'select 1'; execute c; insert into jobs values (note)`, false],
    [`execute case when p = 'drop user ' || s then 'select 1' else 'select 2' end`, false],
    [`execute 'create user mapping for r server s'`, false],
    [`execute ${'('.repeat(20_000)}'select user'${')'.repeat(20_000)}`, false],
  ])('case %# changes a role only if such a command can reach EXECUTE', (body, wanted) => {
    expect(analysisOf(`do $$ begin ${body}; end $$`).changesRoles, body.slice(0, 200)).toBe(wanted)
  })

  it('is found in the code of DO that is a string with escapes', () => {
    expect(outcome(String.raw`do E'begin\n execute \'drop role r\'; end'`)).toBe('home')
  })
})

it.each([
  ['drop table orders', 'orders', true],
  ['drop table jobs, orders, users', 'orders', true],
  ['alter table orders add n int', 'orders', true],
  ['create unique index on orders (id)', 'orders', true],
  ['drop view shown', 'shown', true],
  ['drop table orders; drop table orders', 'orders', false],
  ['discard temp; drop table orders', 'orders', false],
  ['do $$ begin drop table orders; end $$', 'orders', false],
  ['alter table users add n int default widen()', 'orders', false],
  ['drop table orders, public.users', undefined, false],
  ['create view orders as select', undefined, false],
  ['create sequence orders', undefined, false],
  ['drop function orders', undefined, false],
  ['grant select on all tables in schema orders to r', undefined, false],
  ['alter table pg_temp.orders add n int', undefined, false],
])('%s may mean a temporary %s, and the database can tell: %s', (sql, ...wanted) => {
  const { shadowableName, shadowedSql } = analysisOf(sql)
  expect([shadowableName, shadowedSql !== undefined]).toEqual(wanted)
})

describe('the forecast', () => {
  const needs = (sql: string, hasTenant: boolean) => needsOf(analysisOf(sql), hasTenant).map(({ need }) => need)

  it.each([
    [`alter role r password 'x'`, [], []],
    ['alter role r superuser', ['one-owner'], ['one-owner']],
    ['revoke select on orders from r', ['one-owner'], ['one-owner']],
    ['create extension if not exists citext', [], []],
    [`prepare transaction 'x'`, ['one-owner'], []],
    ['select lo_get(7)', ['at-home'], ['owner-at-home']],
  ])('of %s is %j, and %j in a session with a tenant', (sql, ...wanted) => {
    expect([needs(sql, false), needs(sql, true)]).toEqual(wanted)
  })

  it('has a transaction that changes a role and writes a tenant', () => {
    const transaction = new TransactionNeeds()
    const found = ['create role r', 'delete from orders where t = 1'].map((sql) =>
      transaction.next(analysisOf(sql), false, []),
    )
    expect(found).toMatchObject([[], [{ need: 'tenant-with-home' }]])
  })
})

it.each([
  ['insert into users values (1), (2)', true],
  ['insert into users values (1) on conflict (id) do update set t = 2', true],
  ['insert into users values (1) on conflict do nothing', false],
  ['insert into users select id from users', false],
  ['insert into users values ((select count(*) from orders))', false],
  ['insert into jobs values (1)', false],
  ['update users set t = 1', false],
])('%s is certain to write only a global row: %s', (sql, wanted) => {
  expect(analysisOf(sql).insertsGlobalRow).toBe(wanted)
})

it.each([
  ['select count(*) from orders join users using (id)', true],
  ['select id from orders order by id limit 1', true],
  ['begin; update users set t = 1', true],
  ['select id from orders limit 1', false],
  ['select pg_advisory_xact_lock(1)', true],
  ['select pg_try_advisory_xact_lock(1)', false],
  ['select now()', false],
  ['select current_timestamp', false],
  [`select string_agg(id, '') from users`, false],
  ['select xmin from users', false],
  ['table shown', false],
  ['insert into users default values returning id', false],
])('only rows decide the result of %s: %s', (sql, wanted) => {
  expect(analysisOf(sql).isRepeatable).toBe(wanted)
})
