import { afterAll, beforeAll, expect, it } from 'vitest'
import { parseStatement, SYNC } from '../../../packages/postgres-proxy/src/server-connection.ts'
import { answers, bind, execute, isReady, rawSession } from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// Ordinary writes must add no warnings to PostgreSQL's log. `us` is the home, and owns tenant 1. Tenant 57 is in `eu`.

const servers = sharedServers(2, { settings: { log_checkpoints: 'off' } })
const stack = new AsyncDisposableStack()
let regions, proxies
let lastId = 100

beforeAll(async () => {
  const schema = `${SCHEMA}; alter table people add visits int not null default 0;
    create table tickets (tenant bigint, id int, mail text unique, primary key (tenant, id))`
  const us = await startReading(stack, servers, {
    database: 'quiet',
    schema,
    tables: ['accounts', 'members', 'tickets'],
  })
  regions = us.regions
  await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
  await regions.settled()
  for (const { database } of regions.sites)
    await (await database.session('postgres')).query('alter role app reset log_min_messages')
  proxies = [us, await us.startProxy('eu')]
}, 400_000)
afterAll(() => stack.disposeAsync())

/** Returns transactions of each kind. Each statement has one parameter, a new number. */
function transactionsOf(tenant: number): string[][] {
  const pay = `update accounts set balance = $1 where tenant = ${tenant}`
  const [join, visit] = ['insert into people values ($1)', 'update people set visits = $1 where id = 1']
  return [
    [pay],
    ['begin', 'select from people where id = $1', pay, 'commit'],
    [join],
    ['begin', 'select from people where id = $1', join, 'commit'],
    ['begin', join, `select from accounts where tenant = ${tenant} for update`, pay, 'commit'],
    [visit],
    ['begin', `select from members where tenant = ${tenant} and person = $1`, visit, 'commit'],
    [`insert into tickets values (${tenant}, $1::int, $1::text)`],
    [`update tickets set mail = mail || '.' where tenant = ${tenant} and id = $1 - 1`],
    [`delete from tickets where tenant = ${tenant} and id = $1 - 2`],
    ['begin', pay, visit, 'commit'],
    ['begin', join, `insert into members values (${tenant}, $1)`, 'commit'],
    ['delete from people where id = $1 - 1'],
    ['begin', 'select pg_advisory_xact_lock($1)', pay, 'commit'],
  ]
}

async function writeEverything(): Promise<void> {
  for (const { connect } of proxies)
    for (const [database, tenant] of [
      ['shop/1', 1],
      ['shop/57', 57],
      ['shop', 1],
      ['shop', 57],
    ]) {
      const app = await connect(database)
      for (const transaction of transactionsOf(tenant)) {
        const id = ++lastId
        for (const text of transaction)
          await app.query({ text, values: text.includes('$1') ? [id] : [], queryMode: 'extended' })
      }
      await app.end()
    }
  expect(await regions.differences()).toEqual([])
}

/** Writes a line into each log, and returns the entries after the previous one. An error has its statement. */
async function linesUntil(mark: string): Promise<string[]> {
  for (const site of regions.sites) await site.sql(`do $$ begin raise log 'mark: ${mark}'; end $$`)
  await regions.until('the marks', () => servers.every((server) => server.logs().includes(`mark: ${mark}`)))
  return servers.flatMap((server) => {
    const lines = server
      .logs()
      .split(/\n(?=.*\b(?:LOG|WARNING|ERROR|FATAL): )/)
      .filter((line) => /\b(?:LOG|WARNING|ERROR|FATAL): /.test(line))
    const end = lines.findIndex((line) => line.includes(`mark: ${mark}`))
    return lines.slice(lines.slice(0, end).findLastIndex((line) => line.includes('mark: ')) + 1, end)
  })
}

it('logs nothing for ordinary writes, except the refusals of updates and deletes of global rows', async () => {
  await linesUntil('start')
  await writeEverything()
  const refusal = /^.*meridian: NOT_HOME\n[^]*STATEMENT: +(?:update|delete from) people /
  expect((await linesUntil('done')).filter((entry) => !refusal.test(entry))).toEqual([])
})

it.each([
  'insert into members values (57, $1)',
  'select 1 from accounts where tenant = 57 and balance <> $1 for update',
])('commits a batch that inserts a global row, and goes on with: %s', async (next) => {
  const [session, id] = [await rawSession(proxies[1].login.port, 'shop/57'), String(++lastId)]
  const batch = ['insert into people values ($1)', next].flatMap((sql) => [
    parseStatement('', sql),
    bind('', id),
    execute(),
  ])
  session.socket.write(Buffer.concat([...batch, SYNC]))
  expect((await answers(session, isReady)).filter((answer) => answer.startsWith('E'))).toEqual([])
  session.end()
  expect(await regions.eu.sql('select from people where id = $1', [id])).toHaveLength(1)
})
