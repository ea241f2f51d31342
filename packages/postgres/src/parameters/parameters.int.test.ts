import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { rows, value, withDatabase } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { parameterGrants } from '../db/providers.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { uninstall } from '../setup/install/uninstall.ts'
import { readParameterRecord } from '../stored/held-parameters.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { applyValues, restoreValues } from './apply-values.ts'
import { readDefinitions, readFiles } from './catalog.ts'
import { checkValues } from './check-values.ts'
import { valuesInForce } from './in-force.ts'
import { numberOf, valueProblem } from './value-syntax.ts'

// Tests how a parameter set (versioned server settings) is validated, applied with ALTER SYSTEM and reported, on a real server.

const GRANTED = [
  'work_mem',
  'timezone',
  'search_path',
  'log_line_prefix',
  'log_destination',
  'statement_timeout',
  'max_connections',
  'max_files_per_process',
  'random_page_cost',
]
let server: PostgresServer
let db: Database
let admin: Database

async function connect(): Promise<void> {
  ;[db, admin] = [await server.database('shop').connect(), await server.database('shop').connect('postgres')]
}
beforeAll(async () => {
  server = await startPostgres({ settings: { max_connections: '100' } })
  await server.createDatabase('shop', 'create table notes (tenant text primary key)')
  await connect()
  await install(db, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] }), { keyType: 'text' })
  // On PostgreSQL 15 the agent is a superuser for other reasons.
  await admin.query(['alter role meridian nosuperuser', ...parameterGrants('meridian', GRANTED)].join(';'))
})
afterEach(async () => {
  await admin.query('alter system reset all')
  await admin.query('drop table if exists meridian.parameters; select pg_reload_conf()')
})
afterAll(() => server[Symbol.asyncDispose]())

const check = (values: Record<string, string>, on = db) => checkValues(on, new Map(Object.entries(values)), new Map())
const apply = (values: Record<string, string>, digest = 'd') =>
  applyValues(db, { number: 1, label: '1', digest }, new Map(Object.entries(values)))
const altered = async (on = admin) => Object.fromEntries((await readFiles(on)).altered)
const shown = async (name: string, on = server) =>
  value(await on.database('shop').session(), 'select current_setting($1)', [name])
async function inForce(): Promise<Record<string, string>> {
  const held = (await readParameterRecord(db)) ?? expect.unreachable()
  const found = await withDatabase(server.database('shop').address(), (plain) => valuesInForce(plain, held), {
    plain: true,
  })
  return Object.fromEntries(found.map((each) => [each.key, `${each.value} ${each.state} ${each.note}`.trim()]))
}

it.each([
  ['work_men', '4MB', 'no such parameter'],
  ['work_mem', '4mb', 'one of the units B, kB, MB, GB, TB'],
  ['work_mem', '1kB', 'must be from 64 to'],
  ['jit', 'maybe', 'must be on or off'],
  ['log_statement', 'some', 'must be one of none, ddl, mod, all'],
  ['timezone', 'Mars/Olympus', 'invalid value for parameter'],
  ['search_path', 'a b', 'no list of names'],
  ['log_line_prefix', 'a\nb', 'line break'],
  ['block_size', '1', 'cannot be changed'],
  ['wal_level', 'replica', 'Meridian depends on it'],
  ['max_wal_senders', '8', 'at least 32'],
  ['archive_command', 'true', 'runs a program'],
  ['local_preload_libraries', 'x', 'loads a library'],
  ['log_directory', 'x', 'may name a file'],
  ['port', '1', 'who can reach the server'],
  ['zero_damaged_pages', 'on', 'debugging'],
  ['data_directory', 'x', 'may name a file'],
  ['jit', 'on', 'grant alter system on parameter "jit" to "meridian";'],
])('refuses %s = %j', async (name, text, problem) => {
  expect((await check({ [name]: text })).problems).toEqual([expect.stringContaining(problem)])
})

it('takes and refuses the same spellings as PostgreSQL, and reads the same numbers', async () => {
  const names = ['work_mem', 'temp_buffers', 'lock_timeout', 'vacuum_cost_delay', 'random_page_cost', 'geqo_effort']
  const numbers = ['0', '5', '-1', '+7', '010', '09', '0x50', '2.5', '3.5', '1e3', '100.5', '1,000', '1_000', '', 'on']
  const units = ['', 'B', ' kB', 'MB', 'mb', 'TB', 'ms', ' s', 'min', 'm', 'd']
  const words = ['on', 'OFF', 'o', 'of', 't', 'tru', 'True', 'ye', 'n', '1', '2', 'Partition', '']
  const cases = [
    ...names.flatMap((name) => numbers.flatMap((number) => units.map((unit) => [name, number + unit] as const))),
    ...['enable_sort', 'constraint_exclusion'].flatMap((name) => words.map((word) => [name, word] as const)),
  ]
  const definitions = await readDefinitions(db, [...new Set(cases.map(([name]) => name))])
  await admin.query(`create function pg_temp.taken(key text, text text) returns text language plpgsql as $$
    declare taken text;
    begin
      perform set_config(key, text, true);
      taken := (select setting from pg_settings where name = key);
      raise exception '';
    exception when others then return taken;
    end $$`)
  const answers = await rows<{ taken: string | null }>(
    admin,
    'select pg_temp.taken(key, text) from unnest($1::text[], $2::text[]) as given (key, text)',
    [cases.map(([name]) => name), cases.map(([, text]) => text)],
  )
  const disagreements = cases.filter(([name, text], index) => {
    const [definition = expect.unreachable(), taken] = [definitions.get(name), answers[index]?.taken]
    if (taken === null || valueProblem(definition, text) !== undefined)
      return (taken === null) !== (valueProblem(definition, text) !== undefined)
    return definition.type === 'integer' && numberOf(definition, text) !== Number(taken)
  })
  expect(disagreements).toEqual([])
})

it("keeps users' text as text", async () => {
  const prefix = `'; drop table notes; -- \\' $$ "%m" # `
  const values = { log_line_prefix: prefix, search_path: `"$user", Public, "a, ""b"" 'c'"`, work_mem: '8192' }
  expect(await check(values)).toEqual({ problems: [], warnings: [] })
  await apply({ ...values, statement_timeout: '1min' })
  expect(await shown('log_line_prefix')).toBe(prefix)
  expect(await shown('search_path')).toBe(`"$user", public, "a, ""b"" 'c'"`)
  expect(await inForce()).toMatchObject({
    work_mem: '8MB applied',
    statement_timeout: '1min applied',
    search_path: `"$user", public, "a, ""b"" 'c'" applied`,
  })
})

it('gives a removed key the value that it had before', async () => {
  await admin.query(`alter system set work_mem = '5MB'`)
  await apply({ work_mem: '6MB', random_page_cost: '2' })
  await apply({ work_mem: '7MB', random_page_cost: '2' })
  await apply({})
  expect([await altered(), await shown('work_mem'), await shown('random_page_cost')]).toEqual([
    { work_mem: '5MB' },
    '5MB',
    '4',
  ])
  await admin.query(`alter system set work_mem = '6MB'`)
  await apply({ random_page_cost: '3' })
  expect(await altered()).toEqual({ work_mem: '6MB', random_page_cost: '3' })
})

it('leaves no part of a version that PostgreSQL refuses, or that a crash cuts short', async () => {
  await apply({ work_mem: '6MB' }, 'first')
  const next = { work_mem: '7MB', random_page_cost: '2', log_destination: 'nowhere' }
  await expect(apply(next, 'second')).rejects.toThrow('log_destination: invalid value')
  expect([await altered(), (await readParameterRecord(db))?.version.digest]).toEqual([{ work_mem: '6MB' }, 'first'])

  const dying = await server.database('shop').connect()
  const query = dying.query.bind(dying) as (...args: unknown[]) => unknown
  Reflect.set(dying, 'query', (...args: unknown[]) => {
    if (String(args[0]).includes('nowhere')) dying.connection.stream.destroy()
    return query(...args)
  })
  await expect(
    applyValues(dying, { number: 2, label: '2', digest: 'second' }, new Map(Object.entries(next))),
  ).rejects.toThrow('log_destination')
  expect(await altered()).toEqual({ work_mem: '7MB', random_page_cost: '2' })
  await restoreValues(db)
  expect(await altered()).toEqual({ work_mem: '6MB' })
})

it('reports overrides and changes by hand, and leaves them alone', async () => {
  await admin.query(`alter role app set work_mem = '1MB'; alter database shop set timezone = 'CET'`)
  const values = { work_mem: '6MB', timezone: 'Asia/Tokyo', random_page_cost: '2' }
  expect((await check(values)).warnings).toContain('work_mem: is overridden: 1MB for role app')
  await apply(values)
  await admin.query('alter system set random_page_cost = 9')
  await restoreValues(db)
  expect(await inForce()).toEqual({
    work_mem: '6MB overridden 1MB for role app',
    timezone: 'CET overridden CET for this database',
    random_page_cost: '2 differs set to 9 by ALTER SYSTEM, outside Meridian',
  })
  await admin.query('alter role app reset all; alter database shop reset all')
})

it('says what waits for a restart', async () => {
  expect((await check({ max_connections: '120' })).warnings).toEqual([
    expect.stringContaining('at the next restart'),
    expect.stringContaining('physical standbys'),
  ])
  await apply({ max_files_per_process: '900' })
  await apply({ max_connections: '120' })
  expect(await inForce()).toEqual({ max_connections: '100 pending-restart 120 after a restart of PostgreSQL' })
  const restart = async (): Promise<void> => {
    await server.stop()
    await server.start()
    await connect()
  }
  await restart()
  expect(await inForce()).toEqual({ max_connections: '120 applied' })
  await apply({})
  expect(await inForce()).toEqual({ max_connections: expect.stringMatching(/^120 pending-restart reset/) })
  await restart()
  expect(await inForce()).toEqual({})
})

it('brings a promoted standby to the present version', async () => {
  await apply({ work_mem: '6MB', random_page_cost: '2' })
  await using standby = await startPostgres({ standbyOf: server })
  await apply({ work_mem: '7MB', timezone: 'Asia/Tokyo' }, 'second')
  const promoted = await standby.database('shop').connect('postgres')
  const lsn = await value(admin, 'select pg_current_wal_lsn()')
  await expect
    .poll(() => value(promoted, 'select pg_last_wal_replay_lsn() >= $1', [lsn]), { timeout: 60_000 })
    .toBe(true)
  await promoted.query('select pg_promote()')
  await restoreValues(await standby.database('shop').connect())
  const now = await Promise.all(['work_mem', 'random_page_cost', 'timezone'].map((name) => shown(name, standby)))
  expect(now).toEqual(['7MB', '4', 'Asia/Tokyo'])
})

it('refuses where another tool owns the parameters, rights are missing, or the file is broken', async () => {
  await admin.query('create role rds_superuser')
  expect((await check({ work_mem: '6MB' })).problems).toEqual([expect.stringContaining('Amazon RDS owns')])
  await admin.query('drop role rds_superuser')

  const [advice = ''] = (await check({ work_mem: '6MB' }, await server.database('shop').connect('app'))).problems
  await admin.query(advice.slice(advice.indexOf('grant')))
  expect((await check({ work_mem: '6MB' }, await server.database('shop').connect('app'))).problems).toEqual([])

  const file = join(server.dataFolder, 'postgresql.conf')
  const text = await readFile(file)
  await appendFile(file, 'no_such_parameter = 1\n')
  expect((await check({ work_mem: '6MB' })).problems).toEqual([expect.stringMatching(/postgresql.conf:\d+: unrecog/)])
  await writeFile(file, text)
})

it('does not keep the schema from being removed', async () => {
  await apply({})
  await uninstall(admin)
  expect(await value(admin, `select to_regnamespace('meridian')`)).toBeUndefined()
})
