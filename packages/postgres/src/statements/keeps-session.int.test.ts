import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import { startPostgres } from '../testing/index.ts'
import { Analyzer } from './analyzer.ts'
import { UNLISTED_CATALOG_SQL } from './catalog-sql.ts'
import { parseCatalog } from './catalog.ts'

const BODIES = {
  plain: 'update t set n = 1; insert into t values (1) on conflict (n) do update set n = 2',
  sets: 'if true then set work_mem = 99; end if',
  calls: 'perform sets()',
  configures: `perform set_config('a.b', 'c', true)`,
  creates: 'create temp table scratch ()',
  prepares: 'prepare p as select',
  deallocates: 'deallocate all',
  listens: 'listen news',
  builds: `execute 'select'`,
}
const SCHEMA = `create table t (n int primary key); create extension pg_trgm;
  ${Object.entries(BODIES)
    .map(
      ([name, body]) => `create function ${name}() returns int language plpgsql as $$ begin ${body}; return 1; end $$;`,
    )
    .join('')}
  create view v as select sets(); create table defaulted (n int default sets())`

let server, analyzer
beforeAll(async () => {
  server = await startPostgres()
  const db = await (await server.createDatabase('sessions', SCHEMA)).connect()
  analyzer = new Analyzer(parseCatalog(await value(db, UNLISTED_CATALOG_SQL)))
})
afterAll(() => server[Symbol.asyncDispose]())

it.each([
  'select plain(), now(), gen_random_uuid()',
  'begin; set transaction read only; set local role app; savepoint a; show work_mem; commit',
  'select set_config($1, $2, true)',
  'declare c cursor for table t; fetch c; close c',
])('knows that this leaves its session unchanged: %s', (sql) => {
  expect(analyzer.analyze(sql).analysis.keepsSession).toBe(true)
})

it.each([
  ...Object.keys(BODIES)
    .slice(1)
    .map((name) => `select ${name}()`),
  'set work_mem = 99',
  'set session characteristics as transaction read only',
  'reset all',
  'discard all',
  `select set_config('a.b', 'c', false)`,
  `select set_config('a.b', 'c', $1)`,
  `select set_config('a.b', sets()::text, true)`,
  `update pg_settings set setting = '99' where name = 'work_mem'`,
  'select set_limit(0.5)',
  'select pg_advisory_lock(1)',
  `select query_to_xml($1, true, true, '')`,
  'select 1 into temp scratch',
  'declare c cursor with hold for select',
  'do $$ begin end $$',
  'execute p',
  'table v',
  'insert into defaulted default values',
  'table missing',
  'select missing()',
  'selec',
])('assumes that this changes its session: %s', (sql) => {
  expect(analyzer.analyze(sql).analysis.keepsSession).not.toBe(true)
})
