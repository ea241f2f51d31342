import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { closeStatement, parseStatement, SYNC } from '../../../packages/postgres-proxy/src/server-connection.ts'
import {
  answers,
  bind,
  copyData,
  execute,
  isReady,
  query,
  rawSession,
} from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { CLIENT, message } from '../../../packages/postgres-proxy/src/wire/messages.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { proxyOf, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { WireCounter } from '../../support/wire-counter.ts'

// The proxy and tenant 1 are in `us`. Tenant 57 is in `eu`, and `us` has a copy of it.

const table = (name: string, trigger: string): string => `
  create table ${name} (tenant bigint, id bigserial, n int, primary key (tenant, id));
  create function on_${name}() returns trigger language plpgsql as $$ begin ${trigger}; return new; end $$;
  create trigger own before insert on ${name} for each row execute function on_${name}()`
const schema = `${SCHEMA};
  ${table('items', 'new.n := abs(new.n)')};
  ${table('setters', `perform set_config('app.last', new.n::text, false)`)};
  ${table('builders', `execute 'se' || 't work_mem = ' || new.n`)};
  ${table('defaulted', 'null')};
  alter table defaulted alter n set default length(set_config('work_mem', '333', false));
  ${table('checked', 'null')};
  alter table checked add check (set_config('work_mem', n::text, false) <> '');
  ${table('watched', 'null')};
  create trigger sets before insert on watched for each row when (set_config('work_mem', new.n::text, false) <> '')
    execute function on_watched();
  create function leave() returns trigger language plpgsql as $$ begin set work_mem = 444; return old; end $$;
  create trigger leave before delete on members for each row execute function leave();
  create function remember(text) returns text language sql as $$ select pg_catalog."set_config"('app.note', $1, false) $$;
  alter table items add unique (tenant, n) deferrable initially deferred;
  create function tune(kb int) returns int language sql return length(set_config('work_mem', kb::text, false))`
const PAY = 'update accounts set balance = balance + 1 where tenant = 57'
const BALANCE = 'select balance from accounts where tenant = 57'

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
const [near, far] = [stack.use(new WireCounter()), stack.use(new WireCounter())]
let regions, connect, login

const move = (to: string) =>
  regions.until('the move', () => regions.command(`tenant move shop/57 --to ${to}`), MOVE_ABORTED)

beforeAll(async () => {
  const tables = ['accounts', 'members', 'items', 'setters', 'builders', 'defaulted', 'checked', 'watched']
  ;({ regions } = await startReading(stack, servers, { database: 'distant', schema, tables }))
  await move('eu')
  await regions.settled()
  const relays = [await near.listen(servers[0].port, 'counted'), await far.listen(servers[1].port, 'counted')]
  const wayTo = async (address) => ({ via: relays[servers.findIndex(({ port }) => address.endsWith(`:${port}`))] })
  ;({ connect, login } = await proxyOf(stack, regions, 'us', 'distant', undefined, wayTo))
}, 400_000)
afterAll(() => stack.disposeAsync())

async function counted(database: string): Promise<pg.Client> {
  const client = new pg.Client({ ...login, database, application_name: 'counted' })
  await client.on('error', () => {}).connect()
  onTestFinished(() => client.end())
  return client
}

/**
 * Repeats some work until three runs in a row keep to a budget. The first runs log in and carry the session's state, and on a
 * busy machine the proxy may read that state again.
 */
async function expectCost(
  work: () => Promise<unknown>,
  budget: { statements: number; roundTrips: number },
): Promise<void> {
  const measure = async () => {
    for (const counter of [near, far]) counter.reset()
    for (let run = 0; run < 3; run++) await work()
    return { statements: (near.statements + far.statements) / 3, roundTrips: far.roundTrips / 3 }
  }
  await expect.poll(measure, { interval: 1 }).toEqual(budget)
}

describe.each(['simple', 'extended', 'prepared'])('the budget of a distant write in the %s protocol', (protocol) => {
  // In a block, each statement that runs in the distant database takes one round trip.
  it.each([
    ['a named session', 'shop/57', [PAY], 2, 1],
    ['a session without a tenant', 'shop', [PAY], 3, 1],
    ['a table with a trigger', 'shop', ['insert into items (tenant) values (57)'], 3, 1],
    ['a block of a named session', 'shop/57', ['begin', PAY, 'commit'], 4, 3],
    ['a block without a tenant', 'shop', ['begin', PAY, 'commit'], protocol === 'simple' ? 8 : 9, 2],
    [
      'a block that names its tenant, and a local read',
      'shop',
      ['begin', `select set_config('meridian.key', '57', true)`, PAY, 'commit', 'select 1'],
      protocol === 'simple' ? 8 : 10,
      3,
    ],
  ])('holds for %s', async (_, database, texts, statements, roundTrips) => {
    const app = await counted(database)
    const write = async () => {
      for (const text of texts)
        await app.query({ text, queryMode: protocol, name: protocol === 'prepared' ? text : undefined })
    }
    await expectCost(write, { statements, roundTrips })
  })
})

it('shows each write to another session at once, also if the early question fails or is not asked', async () => {
  const reader = await connect()
  for (const [database, settings] of [['shop'], ['shop/57'], ['shop/57', '-cdefault_transaction_read_only=on']]) {
    const writer = await connect(database, settings)
    for (const last of ['select 1', 'select 2', 'set default_transaction_read_only = on']) {
      await writer.query('begin read write')
      const balance = await one(writer, `${PAY} returning balance`)
      await writer.query(`${last}; commit`)
      expect(await one(reader, BALANCE)).toBe(balance)
    }
  }
})

it('keeps no older id of a sequence in either database', async () => {
  const app = await connect()
  for (const tenant of [57, 1, 57, 1, 57]) await app.query(`insert into items (tenant) values (${tenant})`)
  expect(await failure(app, 'select lastval()')).toMatch(/^55000 /)
  expect(await failure(app, `${PAY} returning lastval()`)).toMatch(/^55000 /)
})

it('carries a setting that a trigger has changed in the cascade of a global row', async () => {
  const app = await connect()
  for (const sql of [PAY, PAY, 'delete from people where id = 1']) await app.query(sql)
  expect(await one(app, `${PAY} returning current_setting('work_mem')`)).toBe('444kB')
})

it('reports the error of a Parse that follows its statement to the distant database', async () => {
  const [app, admin] = [await connect('shop', '-clock_timeout=200ms'), await regions.eu.database.connect('postgres')]
  const insert = 'insert into items (tenant) values ($1)'
  await admin.query('begin; lock public.items in share mode')
  const error = await failure(app, insert, [57])
  await admin.query('rollback')
  expect(error).toMatch(/^55P03 /)
})

it('keeps the OID of a type that was created after the session had visited both databases', async () => {
  const app = await connect()
  for (const sql of [PAY, PAY, 'select 1']) await app.query(sql)
  for (const [at, { database }] of regions.sites.entries()) {
    const shift = `create type public.gap as enum (); drop type public.gap;`.repeat(at * 3)
    await (
      await database.connect('postgres')
    ).query(`set meridian.ddl = on; ${shift} create type public.mood as enum ('ok')`)
  }
  const oidIn = async (sql) => (await app.query(`${sql} 'ok'::mood`)).fields[0].dataTypeID
  expect(await oidIn(`${PAY} returning`)).toBe(await oidIn('select'))
})

describe.each(['shop', 'shop/57'])('a session of %s gets the responses of one plain database', (database) => {
  const run = (sql: string): Buffer[] => [parseStatement('', sql), bind(''), execute()]
  const STATE = `concat_ws(' ', current_setting('work_mem'), current_setting('app.last', true), current_setting('search_path'), current_setting('lock_timeout'))`
  const TWICE = 'insert into items (tenant, n) values (57, 1), (57, 1)'

  /** Each step is a Query, or messages that are sent together. The state is shown in both databases before and afterwards. */
  async function play(port: number, name: string, steps: (string | Buffer[])[]): Promise<string[]> {
    const [session, seen] = [await rawSession(port, name), []]
    const show = [`select ${STATE}`, `${PAY} returning ${STATE}`]
    for (const step of ['update accounts set balance = 0 where tenant = 57', ...show, ...steps, ...show, BALANCE]) {
      const messages = typeof step === 'string' ? [query(step)] : step
      let left = messages.filter(([type]) => type === CLIENT.query || type === CLIENT.sync).length || 1
      session.socket.write(Buffer.concat(messages))
      seen.push((await answers(session, (each) => each === 'G' || (isReady(each) && --left === 0))).join())
    }
    session.end()
    return seen
  }

  it.each<[string, (string | Buffer[])[]]>([
    ['a block that is rolled back', ['begin', PAY, PAY, 'rollback']],
    ['a BEGIN behind the write', [`${PAY}; begin`, PAY, 'rollback', [...run(PAY), ...run('begin'), SYNC], 'rollback']],
    ['a chain', ['begin', PAY, 'commit and chain', PAY, 'rollback']],
    [
      'a skipped commit',
      ['begin', PAY, 'savepoint a', [...run('select 1 / 0'), ...run('commit'), SYNC], 'rollback to a', PAY, 'commit'],
    ],
    ['a commit that is only bound', ['begin', PAY, [parseStatement('', 'commit'), bind(''), SYNC], 'rollback']],
    [
      'a commit whose Parse was skipped',
      [
        [parseStatement('a', PAY), SYNC],
        [...run('select 1 / 0'), closeStatement('a'), parseStatement('a', 'commit'), SYNC],
        'begin',
        PAY,
        [bind('a'), execute(), SYNC],
        'rollback',
      ],
    ],
    ['failed commits', [TWICE, [...run(TWICE), SYNC], 'begin', PAY, `set work_mem = 999`, TWICE, 'commit']],
    [
      'a pipeline',
      [
        [
          query(PAY),
          query(BALANCE),
          ...run(PAY),
          SYNC,
          ...run(TWICE),
          SYNC,
          ...run(PAY),
          ...run(PAY),
          SYNC,
          query(BALANCE),
        ],
      ],
    ],
    [
      'COPY before the commit',
      [
        'begin',
        'set local meridian.key = 57',
        `${PAY}; copy items (tenant) from stdin; commit`,
        [copyData('57\n'), message(CLIENT.copyDone)],
      ],
    ],
    [
      'SET and RESET',
      [
        'set work_mem = 777',
        `${PAY} returning ${STATE}`,
        'begin',
        PAY,
        'reset work_mem',
        `set lock_timeout = '9s'`,
        'commit',
      ],
    ],
    ['a function that sets', ['select tune(555)', `${PAY} returning ${STATE}`, `${PAY} returning tune(666)`]],
    ['a trigger that sets', ['insert into setters (tenant, n) values (57, 5)']],
    ['a default that sets', ['insert into defaulted (tenant) values (57)']],
    ['a constraint that sets', ['insert into checked (tenant, n) values (57, 334)']],
    ['a condition of a trigger that sets', ['insert into watched (tenant, n) values (57, 335)']],
    ['a quoted set_config', [`select remember('x')`, `${PAY} returning current_setting('app.note', true)`]],
    [
      'a trigger with dynamic SQL',
      [
        'begin',
        'set local meridian.key = 57',
        'commit',
        'begin',
        'set local meridian.key = 57',
        'insert into builders (tenant, n) values (57, 888)',
        'commit',
      ],
    ],
    ['a setting that SET LOCAL defines', [`${PAY} returning set_config('app.last', 'x', true)`]],
    [
      'a name that is prepared again',
      [PAY, `${PAY} returning balance`].flatMap((sql) => [
        [parseStatement('a', sql), SYNC],
        [bind('a'), execute(), SYNC],
        [closeStatement('a'), SYNC],
      ]),
    ],
    [
      'DEALLOCATE',
      [[parseStatement('a', BALANCE), SYNC], 'begin', PAY, 'deallocate a', 'commit', [bind('a'), execute(), SYNC]],
    ],
    [
      'an unnamed statement that is bound again',
      [
        [...run(PAY), SYNC],
        [message(CLIENT.close, 'P'), message(CLIENT.describe, 'S'), SYNC],
        [bind(''), execute(), SYNC],
        'select 1',
        [bind(''), execute(), SYNC],
      ],
    ],
  ])('for %s', async (_, steps) => {
    // The owner of the tenant, without a proxy, is the oracle.
    const expected = await play(servers[1].port, 'distant', steps)
    expect(await play(login.port, database, steps)).toEqual(expected)
  })
})
