import { EventEmitter } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { findPostgres, value } from '@meridian/postgres'
import type { Finding } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import type { PostgresServer } from '@meridian/postgres/testing'
import { tempDir, waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createProgram } from '../../program/program.ts'
import { runProgram } from '../../program/run-program.ts'
import { addPostgresCommands } from './commands.ts'

// `adopt` on a server with PostgreSQL's default settings and a physical standby. The tests build on each other.

const DEFAULTS = {
  wal_level: 'replica',
  max_connections: '100',
  max_prepared_transactions: '0',
  max_wal_senders: '10',
  max_worker_processes: '8',
  ...(findPostgres()[0].major < 16 ? { superuser_reserved_connections: '3' } : { reserved_connections: '0' }),
}
const PATIENCE = { timeoutMs: 60_000 }
const stack = new AsyncDisposableStack()
let primary: PostgresServer, standby: PostgresServer, file: string

beforeAll(async () => {
  primary = stack.use(await startPostgres({ settings: DEFAULTS }))
  await primary.createDatabase('shop', 'create table orders (t int, id int, primary key (t, id))')
  standby = stack.use(await startPostgres({ standbyOf: primary, settings: DEFAULTS }))
  file = join(stack.use(await tempDir()).path, 'shop.yaml')
  await writeFile(file, 'keyspace: shop\ncolumn: t\ntables: [orders]')
  await waitFor('the standby follows', () => ask(primary, 'select true from pg_stat_replication'), PATIENCE)
}, 120_000)
afterAll(() => stack.disposeAsync())

async function ask(server: PostgresServer, sql: string): Promise<unknown> {
  const db = await server.database('shop').session('postgres')
  return value(db, sql).finally(() => void db.end())
}

/** The lines that a person types at a terminal. */
const typed: string[] = []
const stdin = {
  isTTY: true,
  [Symbol.asyncIterator]: () => Readable.from([Buffer.from(`${typed.shift()}\n`)])[Symbol.asyncIterator](),
}

async function run(...args: string[]): Promise<string> {
  let text = ''
  const sink = { isTTY: typed.length > 0, write: (chunk: string | Uint8Array) => (text += String(chunk)) }
  const write = { stdout: sink, stderr: sink }
  const program = createProgram({ version: '1.2.3', env: {}, signals: new EventEmitter(), write, stdin })
  addPostgresCommands(program)
  await runProgram(program, ['postgres', ...args])
  return text
}
const postgres = (command: string, ...more: string[]): Promise<string> =>
  run(command, primary.database('shop').url().replace('meridian@', 'agent@'), '--tables', file, ...more)
const adopt = (...more: string[]): Promise<string> =>
  postgres('adopt', '--admin', 'postgres', '--admin-password-file', primary.passwordFile, '--yes', ...more)
const replayWarnings = async (): Promise<Finding[]> =>
  JSON.parse(await postgres('check', '--json')).databases[0].findings.filter(({ code }) => code === 'standby-replay')
const altered = (): Promise<unknown> =>
  ask(primary, `select array(select name from pg_file_settings where sourcefile like '%auto.conf')`)

async function restart(server: PostgresServer): Promise<void> {
  await server.stop()
  await server.start()
}

let printed: string[] = []

it('--yes changes only wal_level, and prints the settings that the standby needs first', async () => {
  const text = await adopt()
  expect(await altered()).toEqual(['wal_level'])
  expect(text).toMatch(/on every standby first.*not changed on the primary.*--standbys-ready.*Restart the server/s)
  printed = [...new Set(text.match(/(?<=^ {2})alter system .*/gm))]
  for (const name of Object.keys(DEFAULTS)) expect(printed.join()).toContain(name)
}, 120_000)

it('a standby that is disconnected counts if it has a slot', async () => {
  await standby.stop()
  expect(await adopt('--dry-run')).not.toContain('standby first')
  await ask(primary, `select pg_create_physical_replication_slot('away', true)`)
  expect(await adopt()).toContain('or slots for them: away.')
  expect(await altered()).toEqual(['wal_level'])
  expect(await replayWarnings()).toMatchObject([{ subject: 'slot away' }])
  await ask(primary, `select pg_drop_replication_slot('away')`)
  await standby.start()
  await waitFor('the standby follows', () => ask(primary, 'select true from pg_stat_replication'), PATIENCE)
}, 120_000)

it('at a terminal, only the typed confirmation changes the other settings', async () => {
  const answer = (line: string): Promise<string> => {
    typed.push('adopt', line)
    return postgres('adopt', '--admin', 'postgres', '--admin-password-file', primary.passwordFile)
  }
  expect(await answer('')).toContain('Type standbys')
  expect(await altered()).toEqual(['wal_level'])
  await answer('standbys')
  expect(await altered()).toContain('max_connections')
  await ask(primary, 'alter system reset all')
}, 120_000)

it('check names a standby that a false confirmation has stopped, and the printed statements repair it', async () => {
  await adopt('--standbys-ready')
  expect(await altered()).toEqual(expect.arrayContaining(Object.keys(DEFAULTS)))
  await restart(primary)
  await waitFor(
    'the pause',
    async () => (await ask(standby, 'select pg_get_wal_replay_pause_state()')) === 'paused',
    PATIENCE,
  )
  expect(await replayWarnings()).toMatchObject([{ message: expect.stringContaining('does not replay') }])

  for (const statement of printed) await ask(standby, statement)
  await restart(standby)
  expect(await adopt()).toContain('All databases have the fence')
  await ask(primary, 'insert into orders values (1, 1)')
  await waitFor('the row is replayed', () => ask(standby, 'select true from orders'), PATIENCE)
  expect(await replayWarnings()).toEqual([])
}, 120_000)

it('uninstall says in which order to lower the settings, and restores none that rules a standby out', async () => {
  const plan = () => run('uninstall', primary.database('shop').url('postgres'), '--dry-run')
  expect(await plan()).toMatch(/reset "wal_level".*Lower them there only after/s)
  const record = String(await ask(primary, `select obj_description('meridian'::regnamespace)`))
  await ask(primary, `comment on schema meridian is '${record.replace('"replica"', '"minimal"')}'`)
  expect(await plan()).toMatch(/^(?!.*reset "wal_level").*and was minimal. Your physical standbys/s)
})

it('the standby can be promoted, and then serves logical replication', async () => {
  await primary.stop()
  expect(await ask(standby, 'select pg_promote()')).toBe(true)
  expect(await ask(standby, 'show wal_level')).toBe('logical')
}, 120_000)

it('names all settings for one restart if another tool owns them', async () => {
  primary = stack.use(await startPostgres({ settings: { ...DEFAULTS, 'cnpg.config_sha256': 'x' } }))
  await primary.createDatabase('shop', 'create table orders (t int, id int, primary key (t, id))')
  await ask(primary, `select pg_create_physical_replication_slot('member')`)
  const text = await adopt()
  const [, listed = ''] =
    /So that one restart .*\n((?: {2}.*\n)+)Set them on every physical standby first/.exec(text) ?? []
  expect(text).toMatch(/^1 refused\. Nothing was changed/m)
  for (const setting of listed.trim().split('\n')) await ask(primary, `alter system set ${setting}`)
  await restart(primary)
  expect(await adopt('--dry-run', '--all')).toMatch(/^(?!.*restart).*install the fence/s)
}, 120_000)
