import { silentLogger, systemClock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import type { Client } from 'pg'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import { Connections } from '../../db/connections.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { BLOCKERS, END_BLOCKER_SQL } from '../../stored/sql/blocker-sql.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import { Blockers } from './blockers.ts'

// Tests that the agent ends local transactions whose locks block an apply worker for too long, and spares all others.

const SCHEMA = `create table users (id int primary key, logins int); insert into users values (1, 0), (2, 0);
  create table notes (author int references users); create table orgs (t int primary key)`
const STREAM = 'meridian_0123456789ab_0123456789ab'
const WAITS = { timeoutMs: 60_000 }

let server: PostgresServer
let standby: TestDatabase
let home: Client
let agent: Client
let poll: (msMax?: number) => Promise<void>
let logins = 0

beforeAll(async () => {
  server = await startPostgres()
  home = await (await server.createDatabase('home', SCHEMA)).session('meridian')
  standby = await server.createDatabase('standby', SCHEMA)
  agent = await standby.connect()
  await install(agent, tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['orgs'] }), { keyType: 'bigint' })
  await home.query('create publication p for table users')
  await home.query(`select pg_create_logical_replication_slot('${STREAM}', 'pgoutput')`)
  await agent.query(`create subscription ${STREAM} connection 'host=127.0.0.1 port=${server.port} dbname=home user=meridian password=${TEST_PASSWORD}'
    publication p with (create_slot = false, copy_data = false)`)
  const subscription = (await value<number>(agent, 'select oid from pg_subscription')) ?? 0
  const connections = new Connections(() => standby.connect())
  const blockers = new Blockers({
    connections,
    clock: systemClock,
    log: silentLogger,
    signal: new AbortController().signal,
  })
  poll = (msMax = 1) => blockers.poll(new Map([[subscription, msMax]]))
})
afterAll(() => server[Symbol.asyncDispose]())

async function holding(sql: string, role?: 'postgres' | 'meridian'): Promise<Client> {
  const session = await standby.session(role)
  await session.query(`begin; ${sql}`)
  return session
}
const isAlive = (session: Client): Promise<boolean> => session.query('select').then(Boolean, () => false)

async function logIn(): Promise<void> {
  await home.query('update users set logins = $1 where id = 1', [++logins])
  await waitFor('the stream waits', () => value(agent, 'select true from pg_locks where not granted'), WAITS)
}

const arrives = (): Promise<boolean> =>
  waitFor(
    'the login arrives',
    async () => {
      await poll()
      return (await value(agent, 'select logins from public.users where id = 1')) === logins
    },
    WAITS,
  )

it('ends those who refer to the row after the limit, a superuser too, and nobody else', async () => {
  await (await standby.connect('postgres')).query(END_BLOCKER_SQL)
  const refer = 'insert into notes values (1)'
  const sessions = [
    await holding(refer),
    await holding(refer, 'postgres'),
    await holding('insert into notes values (2)', 'postgres'),
  ]
  await logIn()
  await poll(60_000)
  expect(await Promise.all(sessions.map(isAlive))).toEqual([true, true, true])
  await arrives()
  expect(await Promise.all(sessions.map(isAlive))).toEqual([false, false, true])
  expect(
    await value(agent, 'select meridian.end_blocker($1)', [await value(sessions[2], 'select pg_backend_pid()')]),
  ).toBe(false)
  await sessions[2].query('commit')
})

it('lets the stream pass short transactions that overlap, and ends none', async () => {
  const refer = 'begin; insert into notes values (1)'
  let [current, next] = [await standby.session(), await standby.session()]
  await current.query(refer)
  await logIn()
  let [hasArrived, hasWaited] = [false, false]
  const arrived = arrives().finally(() => (hasArrived = true))
  const isHeldBack = `select true from pg_locks where mode = 'RowShareLock' and not granted`
  // Each transaction begins before the other ends, unless it has to wait. A slow worker can miss such a gap, so they repeat.
  do {
    let hasBegun = false
    const begun = next.query(refer).then(() => (hasBegun = true))
    await waitFor('it begins or waits', async () => hasBegun || (await value(agent, isHeldBack)), WAITS)
    hasWaited ||= !hasBegun
    await current.query('commit')
    await begun
    ;[current, next] = [next, current]
  } while (!hasArrived)
  await arrived
  await current.query('commit')
  expect(hasWaited).toBe(true)
})

it('does not wait for a foreign key that is deferred, as the manual advises', async () => {
  await agent.query('alter table public.notes alter constraint notes_author_fkey deferrable initially deferred')
  const session = await holding('insert into notes values (1)')
  await home.query('update users set logins = $1 where id = 1', [++logins])
  await waitFor('it arrives', () => value(agent, 'select true from public.users where logins = $1', [logins]), WAITS)
  await session.query('commit')
})

it("ends the holder of a table's lock, unless it is Meridian's own", async () => {
  const holder = await holding(
    `set local application_name = 'meridian schema run'; lock table users in share mode`,
    'meridian',
  )
  await logIn()
  const mayEnd = `select may_end from (${BLOCKERS}) blockers`
  expect(await value(agent, mayEnd)).toBe(false)
  await holder.query(`set local application_name = 'report'`)
  await arrives()
  expect(await isAlive(holder)).toBe(false)
})
