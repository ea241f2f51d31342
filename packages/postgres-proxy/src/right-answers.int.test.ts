import { readFileSync } from 'node:fs'
import { switchChecks } from '@meridian/postgres'
import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { closeStatement, parseStatement, SYNC } from './server-connection.ts'
import { answers, bind, copyData, execute, isReady, query, rawSession } from './testing/raw-client.ts'
import { one, TwoRegions } from './testing/two-regions.ts'
import type { RunningProxy } from './testing/two-regions.ts'
import { CLIENT, FLUSH, int16, message } from './wire/messages.ts'
import type { Peer } from './wire/peer.ts'

// The home and tenant 1 are in the east, and tenant 100 is in the west.

const SCHEMA = `
  set search_path = public;
  create table jobs (id int);
  create table drafts (a int, b int);
  insert into jobs values (1);
  insert into meridian.local_table values ('jobs');
  create schema other;
  create table other.hidden as select 7 as a;
  create function set_tenant(id bigint, is_local boolean = true) returns text language sql return set_config('app.tenant_id', id::text, is_local);
  create function log_in(id bigint) returns void language plpgsql as 'begin perform set_tenant(id); end';
  create function sign_in(name text) returns text language sql return set_config('app.person', name, false);
  create function put(k text, v text) returns text language sql return set_config(k, v, false);
  create function take_job() returns void language sql as 'delete from jobs';
  create function open_notes(c refcursor) returns refcursor language plpgsql as $$ begin
    open c for select count(*) from notes where tenant = current_setting('app.x')::bigint and id = -77; return c; end $$;
  create function next_of(c refcursor) returns bigint language plpgsql as 'declare n bigint; begin fetch c into n; return n; end';
  create procedure once() language plpgsql as 'begin insert into scratch values (-7); commit; insert into people values (-7); end';
  grant usage on schema other to app;
  grant all on jobs, drafts, other.hidden to app;
  grant execute on all routines in schema public to app;
  reset search_path`

let regions: TwoRegions
let running: RunningProxy
const started = new AsyncDisposableStack()
const inBoth = (sql: string) => Promise.all([regions.east, regions.west].map(({ agent }) => one(agent, sql)))
beforeAll(async () => {
  regions = started.use(await TwoRegions.start())
  for (const { agent } of [regions.east, regions.west]) await agent.query(SCHEMA)
  running = started.use(await regions.startProxy())
  // The proxy learns the application's name for the tenant.
  await session('shop', 'select 1')
})
afterAll(() => started.disposeAsync())

let ids = 0
const write = (): string => `insert into people values (${++ids})`
const written = () => inBoth(`select count(*)::int from public.people where id = ${ids}`)
const run = (sql: string): Buffer[] => [parseStatement('', sql), bind(''), execute()]
const batch = (...texts: string[]): Buffer[] => [...texts.flatMap(run), SYNC]
const WHERE = `select current_setting('app.tenant_id') || here()`

/** One step of a client: a string is sent as a Query, and a list of messages is sent at once. */
type Step = string | Buffer[]

/** The rows and errors of all steps, and the last status. */
async function play(peer: Peer, ...steps: Step[]): Promise<string> {
  const heard: string[] = []
  for (const step of steps) {
    const sent = typeof step === 'string' ? [query(step)] : step
    peer.socket.write(Buffer.concat(sent))
    for (const _ of sent.filter(([type]) => type === CLIENT.query || type === CLIENT.sync))
      if (heard.at(-1) !== 'closed') heard.push(...(await answers(peer, isReady)))
    if (sent.at(-1) === FLUSH) heard.push(...(await answers(peer, (answer) => answer === 'C')))
  }
  return [...heard.filter((answer) => /^[DE] /.test(answer)), heard.at(-1)].join(', ')
}

async function session(database: string, ...steps: Step[]): Promise<string> {
  const peer = await rawSession(running.port, database)
  return play(peer, ...steps).finally(() => peer.end())
}

describe('a statement runs at the owner of the tenant that it sees', () => {
  const NAME = 'set local app.tenant_id = 100'
  it.each<[string, Step[], string]>([
    ['COMMIT AND CHAIN', ['begin', NAME, 'commit and chain', WHERE], 'D 1east, Z T'],
    ['ROLLBACK AND CHAIN', ['begin', NAME, batch('rollback and chain'), WHERE, 'commit'], 'D 1east, Z I'],
    ['COMMIT; BEGIN', ['begin', NAME, 'commit; begin', WHERE], 'D 1east, Z T'],
    [
      'a chain to another tenant',
      ['begin', 'set local app.tenant_id = 2', 'commit and chain', NAME, WHERE],
      'D 100west, Z T',
    ],
    ['one batch', [batch('begin', NAME, WHERE, 'commit', WHERE)], 'D 100west, D 1east, Z I'],
    ['a chain in one batch', [batch('begin', NAME, 'commit and chain', WHERE)], 'D 1east, Z T'],
    [
      'a failed transaction',
      ['begin', 'select 1/0', batch('rollback', 'begin', NAME, WHERE)],
      'E 22012, D 100west, Z T',
    ],
    [
      'a failed savepoint',
      ['begin', 'savepoint a', 'select 1/0', batch('rollback to a', NAME, WHERE)],
      'E 22012, D 100west, Z T',
    ],
    ['a later savepoint', ['begin', NAME, 'savepoint a', 'rollback to a', WHERE], 'D 100west, Z T'],
    ['an earlier savepoint', ['begin', 'savepoint a', NAME, 'rollback to a', WHERE], 'D 1east, Z T'],
    ['an earlier savepoint in one text', [`begin; savepoint a; ${NAME}; rollback to a; ${WHERE}`], 'E 0A000, Z I'],
    ['more text behind ROLLBACK TO', ['begin', 'savepoint a', NAME, `rollback to a; ${WHERE}`], 'E 0A000, Z E'],
    ['a later savepoint in one text', [`begin; ${NAME}; savepoint a; rollback to a; ${WHERE}`], 'D 100west, Z T'],
    ['DEFAULT', ['begin', NAME, 'set local app.tenant_id to default', WHERE], 'D 1east, Z T'],
    ['more text behind COMMIT', ['begin', NAME, `commit; ${WHERE}`, 'rollback'], 'E 0A000, Z I'],
    ['a function', ['begin', 'select set_tenant(100)', WHERE, 'commit', WHERE], 'D 100, D 100west, D 1east, Z I'],
    ['a function in a function', [batch('select 1 from log_in(100)', WHERE)], 'D 1, D 100west, Z I'],
    ['a function for the session', ['select set_tenant(100, false)', WHERE], 'D 100, D 100west, Z I'],
    ['a function with any name', [`select put('app.tenant_id', '100')`, WHERE], 'D 100, D 100west, Z I'],
    [
      'a function that keeps the tenant',
      ['begin', 'insert into notes values (1)', 'select set_tenant(1)', WHERE],
      'D 1, D 1east, Z T',
    ],
    [
      'a list',
      ['begin', `select set_config(k, '100', true) from unnest('{app.tenant_id}'::text[]) k`, WHERE],
      'D 100, D 100west, Z T',
    ],
    ['a function, and more text', [`select set_tenant(100); ${WHERE}`], 'E 0A000, Z I'],
  ])('after %s', async (_, steps, wanted) => expect(await session('shop/1', ...steps)).toBe(wanted))

  it('in the modes of its chain', async () => {
    const modes = `select current_setting('transaction_isolation') || current_setting('transaction_read_only')`
    const steps = ['begin', NAME, 'set transaction isolation level serializable, read only', 'commit and chain', modes]
    expect(await session('shop/1', ...steps)).toBe('D serializableon, Z T')
  })

  it('and without a tenant at home, also behind a transaction that has named one', async () => {
    const sent = ['begin', NAME, 'select here()', 'commit', 'select here()'].map(query)
    expect(await session('shop', sent)).toBe('D west, D east, Z I')
  })
})

describe('a tenant that is set inside a transaction', () => {
  const SET = 'set app.tenant_id = 100'
  const ADD = 'insert into notes values (100)'
  it.each<[string, Step[], string]>([
    ['stays after COMMIT', ['begin', SET, ADD, 'commit', WHERE], 'D 100west, Z I'],
    ['ends with ROLLBACK', ['begin', SET, WHERE, 'rollback', WHERE], 'D 100west, D 1east, Z I'],
    ['may follow other settings', [`begin; set role app; ${SET}; ${WHERE}`], 'D 100west, Z T'],
    ['may be reset after a write', ['begin', SET, ADD, 'reset app.tenant_id', 'commit', WHERE], 'D 1east, Z I'],
    ['may replace that of a function', ['begin', 'select set_tenant(2)', SET, WHERE], 'D 2, D 100west, Z T'],
    ['may change at one owner', ['begin', SET, ADD, 'set app.tenant_id = 101', WHERE], 'D 101west, Z T'],
    ['cannot leave its writes', ['begin', SET, ADD, 'set app.tenant_id = 2', 'commit', WHERE], 'E 25001, D 1east, Z I'],
    [
      'may be rolled back to a savepoint',
      ['begin', 'savepoint a', SET, ADD, 'rollback to a', 'release a', 'commit', WHERE],
      'D 1east, Z I',
    ],
    [
      'is not left behind by a second ROLLBACK TO',
      ['begin', 'savepoint a', SET, ADD, 'rollback to a', batch(WHERE), 'rollback to a', WHERE],
      'E 25001, E 25001, Z E',
    ],
  ])('%s', async (_, steps, wanted) => expect(await session('shop/1', ...steps)).toBe(wanted))

  it('survives the replay of a global write', async () => {
    expect(await session('shop', 'begin', SET, write(), SET, 'commit', WHERE)).toBe('D 100west, Z I')
    expect(await written()).toEqual([1, 0])
  })

  it('has the value that it has on one PostgreSQL, and is read at its owner', async () => {
    const SHOW = `select concat('is ', current_setting('app.tenant_id', true))`
    const changes = ['1', '2', '100', '101', ''].flatMap((tenant) => [
      `set app.tenant_id = '${tenant}'`,
      `set local app.tenant_id = '${tenant}'`,
      `select set_config('app.tenant_id', '${tenant}', false)`,
      `select set_config('app.tenant_id', lower('${tenant}'), true)`,
    ])
    const others = [
      'savepoint a',
      'savepoint a',
      'rollback to a',
      'rollback to a',
      'release a',
      'reset app.tenant_id',
      SHOW,
    ]
    const transactions = fc.record({
      body: fc.array(fc.oneof(fc.constantFrom(...changes), fc.constantFrom(...others)), { maxLength: 6 }),
      end: fc.constantFrom('commit', 'rollback'),
      isExtended: fc.boolean(),
    })
    // This comes last in its transaction, since a replay would get another response to it.
    const placed = `select coalesce((nullif(current_setting('app.tenant_id', true), '')::int < 100) = (here() = 'east'), true)`
    const property = fc.asyncProperty(fc.array(transactions, { maxLength: 4 }), async (all) => {
      const stepsWith = (check: string): Step[] =>
        all.flatMap(({ body, end, isExtended }) =>
          ['begin', ...body, SHOW, check, end, SHOW, check].map((sql) => (isExtended ? batch(sql) : sql)),
        )
      const direct = await rawSession(regions.east.server.port, 'store')
      const wanted = await play(direct, ...stepsWith('select true')).finally(() => direct.end())
      expect(await session('shop', ...stepsWith(placed))).toBe(wanted)
    })
    await fc.assert(property, { numRuns: Number(process.env['MERIDIAN_PROXY_ROUNDS'] ?? 25) })
  }, 120_000)
})

describe('a global write is replayed', () => {
  const named = (sql: string): Step[] => [
    [parseStatement('s', sql), SYNC],
    [bind('s'), execute(), SYNC],
  ]
  it.each<[string, () => Step[]]>([
    ['as a prepared statement behind a comment', () => named(`-- name: Add :exec\n${write()}`)],
    ['with a semicolon in a string', () => named(`insert into people values (${++ids}, 'a;b');`)],
    ['after a fetch by Flush', () => ['begin', [...run('select 1'), FLUSH], batch(write(), 'commit')]],
    ['before a savepoint', () => [['begin', write(), 'savepoint a', 'rollback to a', 'commit'].map(query)]],
    ['after a read in an earlier batch', () => [batch('begin'), batch('select 1'), batch(write()), batch('commit')]],
    ['after a chain', () => ['begin', 'commit and chain', write(), 'commit']],
    [
      'after another transaction in its batch',
      () => [batch('begin', 'insert into notes values (100)', 'commit', write())],
    ],
    [
      'after rows in another order',
      () => ['begin', `select n from generate_series(1, 3) n order by n * (ascii(here()) - 110)`, write(), 'commit'],
    ],
  ])('%s', async (_, steps) => {
    expect(await session('shop/100', ...steps())).toMatch(/^(D \d, )*Z I$/)
    expect(await written()).toEqual([1, 0])
  })

  it('and so is a read before the tenant, in one batch', async () => {
    const sent = batch('begin', 'select 1', `select set_config('meridian.key', '100', true)`, 'select here()', 'commit')
    expect(await session('shop', sent)).toBe('D 1, D 100, D west, Z I')
  })

  it('and so is a BEGIN that was sent behind another transaction', async () => {
    await using proxy = await regions.startProxy()
    const sent = ['reset all', 'begin', 'set local meridian.key = 100', 'select here()'].flatMap((sql) => batch(sql))
    expect(await play(await rawSession(proxy.port, 'shop'), sent)).toBe('D west, Z T')
  })

  /** Until a proxy has polled the copy, it sends no transaction behind a write in any case. This statement waits for that poll. */
  async function pollCopy(proxy: RunningProxy): Promise<void> {
    await one(await proxy.connect({ database: 'shop/100' }), 'select pg_advisory_xact_lock(1)')
  }

  it('in the first attempt of a new proxy, if the next transaction follows at once', async () => {
    await using proxy = await regions.startProxy()
    await pollCopy(proxy)
    const heard = await play(await rawSession(proxy.port, 'shop/100'), [write(), 'select here()'].map(query))
    expect([heard, await written()]).toEqual(['D west, Z I', [1, 0]])
  })

  it('and so is the next transaction, which has begun in the same pipeline', async () => {
    await using proxy = await regions.startProxy()
    await pollCopy(proxy)
    const [first, second] = [write(), write()]
    const peer = await rawSession(proxy.port, 'shop/100')
    onTestFinished(() => peer.end())
    const pipeline = ['begin', first, 'commit', 'begin', 'set local work_mem = 200'].map(query)
    expect(await play(peer, pipeline, second, 'commit')).toBe('Z I')
    expect(await inBoth(`select count(*)::int from public.people where id in (${ids - 1}, ${ids})`)).toEqual([2, 0])
  })
})

describe('a prepared statement whose replacement the database has skipped', () => {
  const stale = (believed: string): Step[] => [
    [parseStatement('s', 'select 1'), SYNC],
    [bind('missing'), closeStatement('s'), parseStatement('s', believed), SYNC],
  ]
  const insert = (): string => `insert into scratch values (${-1000 - ++ids})`
  const stored = () => one(regions.east.agent, `select count(*)::int from public.scratch where n = ${-1000 - ids}`)

  it('commits nothing in the middle of its batch', async () => {
    const sent = [...run(insert()), bind('s'), execute(), ...batch('select 1/0')]
    expect([await session('shop/1', ...stale('commit'), sent), await stored()]).toEqual([
      'E 26000, D 1, E 22012, Z I',
      0,
    ])
  })

  it.each(['commit', 'commit and chain'])('does not end a block as %s would', async (believed) => {
    const heard = await session('shop/1', ...stale(believed), 'begin', insert(), [
      bind('s'),
      execute(),
      ...batch('commit'),
    ])
    expect([heard, await stored()]).toEqual(['E 26000, D 1, Z I', 1])
  })
})

describe('0A000, and no 40001, reports a transaction that would always fail', () => {
  it.each<[string, string, () => Step[]]>([
    ['a local table before', 'shop/100', () => ['begin', 'delete from jobs', write(), 'commit']],
    ['a local table after', 'shop/100', () => ['begin', write(), 'select from people, public.jobs', 'commit']],
    [
      'a local table without a tenant',
      'shop',
      () => ['begin', 'delete from jobs', 'insert into notes values (100)', 'commit'],
    ],
    [
      'a local table in a function',
      'shop/100',
      () => ['begin', 'select 1 from take_job() offset 1', write(), 'commit'],
    ],
    [
      'that, without a tenant',
      'shop',
      () => ['begin', 'insert into notes values (100)', 'select 1 from take_job() offset 1', 'commit'],
    ],
    ['NOTIFY', 'shop/100', () => [batch('begin', write(), 'notify news'), 'rollback']],
    ['pg_notify', 'shop', () => ['begin', 'insert into notes values (100)', `select pg_notify('a', '')`, 'commit']],
    [
      'an advisory lock',
      'shop',
      () => ['begin', 'insert into notes values (100)', 'select pg_advisory_xact_lock(1)', 'commit'],
    ],
    [
      'more than 1 MiB',
      'shop/100',
      () => ['begin', `select 1 where false -- ${'x'.repeat(1 << 20)}`, write(), 'commit'],
    ],
    [
      'COPY',
      'shop/100',
      () => [[query('copy people (id) from stdin'), copyData(`${++ids}\n`), message(CLIENT.copyDone)]],
    ],
    ['DO', 'shop/100', () => [`do $$ begin ${write()}; end $$`]],
    [
      'two owners that each refuse the first row',
      'shop',
      () => [`insert into notes values (case here() when 'east' then 100 else 1 end)`],
    ],
    ['a text that goes on after its COMMIT', 'shop/100', () => [`${write()}; commit; select 1`]],
    [
      'DO, prepared before its batch',
      'shop/100',
      () => [
        [parseStatement('', `do $$ begin ${write()}; end $$`), SYNC],
        [bind(''), execute(), SYNC],
      ],
    ],
    ['two owners', 'shop', () => ['begin', 'insert into notes values (1)', 'insert into notes values (100)', 'commit']],
  ])('%s', async (_, database, steps) => {
    ids++
    expect(await session(database, ...steps())).toBe('E 0A000, Z I')
    expect(await written()).toEqual([0, 0])
    expect(await inBoth('select count(*)::int from public.jobs')).toEqual([1, 1])
  })

  it('a procedure that has committed, also behind a block', async () => {
    expect(await session('shop/100', batch('begin', 'rollback', 'call once()'))).toBe('E 0A000, Z I')
    expect(await inBoth('select count(*)::int from public.scratch where n = -7')).toEqual([0, 1])
  })

  it('a statement that was canceled', async () => {
    const canceled = ['savepoint a', 'select pg_cancel_backend(pg_backend_pid()), pg_sleep(600)', 'rollback to a']
    expect(await session('shop/100', 'begin', ...canceled, write(), 'commit')).toBe('E 57014, E 0A000, Z I')
  })

  it('other answers for the third time', async () => {
    const attempt = () => session('shop/100', 'begin', 'select upper(here())', write(), 'rollback')
    const codes = [await attempt(), await attempt(), await attempt()].map((heard) => /E (\w+)/.exec(heard)?.[1])
    expect(codes).toEqual(['40001', '40001', '0A000'])
  })

  it('but not other answers that only the rows explain, however often', async () => {
    await regions.west.agent.query(`insert into public.notes values (100, -5)`)
    onTestFinished(async () => void (await regions.west.agent.query('delete from public.notes where id = -5')))
    const read = 'select count(*) from notes where tenant = 100 and id = -5'
    for (let left = 4; left > 0; left--)
      expect(await session('shop/100', 'begin', read, write(), 'rollback')).toBe('D 1, E 40001, Z I')
  })

  it.each([
    'with gone as (delete from jobs returning 1) select count(*) from gone',
    'select 1 from take_job()',
    'select 1 from jobs for update',
  ])('no tenant elsewhere can be named after: %s', async (sql) => {
    expect(await session('shop', 'begin', sql, 'set local meridian.key = 100', 'commit')).toMatch(
      /^D 1, (E 25001, )+Z I$/,
    )
    expect(await inBoth('select count(*)::int from public.jobs')).toEqual([1, 1])
  })
})

it('a global write fails while the home lacks what its region has written, and the session goes on', async () => {
  const { agent } = regions.west
  const definition = await one(agent, `select pg_get_functiondef('meridian.await_readers'::regproc)`)
  await agent.query(`create or replace function meridian.await_readers(node text = '') returns boolean return false`)
  try {
    expect(await session('shop/100', write(), 'select here()')).toBe('E 40001, D west, Z I')
    const steps = ['begin', 'select 1', batch(write()), 'rollback', 'select here()']
    expect(await session('shop/100', ...steps)).toBe('D 1, E 40001, D west, Z I')
    expect(await session('shop/100', [...run(write()), FLUSH, ...batch('select 2')], 'select 3')).toBe(
      'E 40001, D 3, Z I',
    )
    expect(await written()).toEqual([0, 0])
  } finally {
    await agent.query(String(definition))
  }
})

it('warns with the commit itself that a region lacks its global rows', async () => {
  const { agent } = regions.east
  const definition = await one(agent, `select pg_get_functiondef('meridian.await_readers'::regproc)`)
  await agent.query(`create or replace function meridian.await_readers(node text = '') returns boolean return false`)
  onTestFinished(async () => void (await agent.query(String(definition))))
  const peer = await rawSession(running.port)
  onTestFinished(() => peer.end())
  peer.socket.write(query(write()))
  expect(await answers(peer, isReady)).toEqual(['C', 'N', 'Z I'])
})

describe('a session that changes its database', () => {
  const as = (tenant: number, sql: string): Step[] => ['begin', `set local meridian.key = ${tenant}`, sql, 'commit']
  const add = (tenant: number) => as(tenant, `insert into notes values (${tenant})`)

  it('reports no id of an earlier insert', async () => {
    expect(await session('shop', ...add(1), ...add(100), 'select lastval()')).toBe('E 55000, Z I')
  })

  it('takes along what a function has set, until DISCARD ALL', async () => {
    const person = `select 'is ' || current_setting('app.person')`
    const steps = [...as(100, `select sign_in('ann')`), person, 'discard all', ...as(100, person)]
    expect(await session('shop', ...steps)).toBe('D ann, D is ann, D is, Z I')
  })

  it('leaves no setting behind whose name it cannot know', async () => {
    const steps = [
      ...as(100, `select put('a.b', 'x')`),
      'discard all',
      ...as(100, `select 'is ' || current_setting('a.b')`),
    ]
    expect(await session('shop', ...steps)).toBe('D x, D is, Z I')
  })

  it('keeps a statement that works only under another search path, or no more', async () => {
    const peer = await rawSession(running.port, 'shop')
    const [PATH, NAME] = ['set local search_path = other', 'set local meridian.key = 100']
    const prepare = ['a', 'c', 'd'].map((name) => parseStatement(name, 'select a from hidden'))
    await play(peer, 'begin', PATH, [...prepare, SYNC], 'commit', [
      parseStatement('b', 'select b from public.drafts'),
      SYNC,
    ])
    await inBoth('alter table public.drafts drop b')
    const use = (name: string): Buffer[] => [bind(name), execute(), SYNC]
    expect(await play(peer, 'begin', NAME, use('b'), 'rollback')).toBe('E 42703, Z I')
    expect(await play(peer, 'begin', NAME, PATH, use('a'), use('a'), 'deallocate d', 'commit')).toBe('D 7, D 7, Z I')
    expect(await play(peer, [closeStatement('c'), SYNC], use('c'), use('d'), 'begin', PATH, use('a'))).toBe(
      'E 26000, E 26000, D 7, Z T',
    )
    peer.end()
  })

  it('keeps the type that the client has declared for a parameter', async () => {
    const [peer, mood] = [
      await rawSession(running.port),
      await one(regions.east.agent, `select 'public.mood'::regtype::oid`),
    ]
    const sad = message(CLIENT.bind, '', 't', int16(0), int16(1), 3, Buffer.from('sad'), int16(0))
    const prepare = [parseStatement('t', 'select pg_typeof(coalesce($1))::text || here()', [Number(mood)]), SYNC]
    expect(await play(peer, prepare, 'set meridian.key = 100', [sad, execute(), SYNC])).toBe('D moodwest, Z I')
    peer.end()
  })

  it.each(['statement_timeout', 'lock_timeout', 'transaction_timeout'])(
    'does not apply its %s to the queries of the proxy',
    async (name) => {
      const client = await running.connect({ database: 'shop/100' })
      if ((await one(client, 'select current_setting($1, true)', [name])) === null) return client.end()
      const { agent } = regions.west
      const definition = await one(agent, `select pg_get_functiondef('meridian.await_readers'::regproc)`)
      await agent.query(
        `create or replace function meridian.await_readers(node text = '') returns boolean return current_setting('${name}') = '0'`,
      )
      try {
        await client.query(`set ${name} = '1h'`)
        await client.query(write())
        await client.query('set meridian.key = 1')
        expect(await one(client, `select here() || current_setting('${name}')`)).toBe('east1h')
      } finally {
        await agent.query(String(definition))
      }
      await client.end()
    },
  )

  it('moves with operators of its own, and with the shortest statement_timeout', async () => {
    await inBoth(`create operator other.= (leftarg = text, rightarg = text, function = pg_catalog.textne)`)
    const client = await running.connect()
    await client.query(`set work_mem = '7MB'; set search_path = other, pg_catalog; set statement_timeout = 1`)
    // The client's own statements may time out.
    const until = async (sql: string): Promise<unknown> =>
      one(client, sql).catch((error) =>
        error.code === '57014' && error.severity === 'ERROR' ? until(sql) : Promise.reject(error),
      )
    await until('set meridian.key = 100')
    const shown = [await until('show statement_timeout'), await until('set statement_timeout = 0')]
    expect([shown[0], await one(client, `select concat(public.here(), current_setting('work_mem'))`)]).toEqual([
      '1ms',
      'west7MB',
    ])
    await client.end()
  })

  it('is not idle while the proxy holds its statement', async () => {
    const client = await running.connect({ application_name: 'patient' })
    await client.query('begin; set idle_session_timeout = 3000')
    regions.announceFreeze()
    const [, answer] = [await client.query('commit'), one(client, 'select here()')]
    await regions.activity('east', 'patient', `state = 'idle' and state_change < now() - interval '3200ms'`)
    await regions.moveTo('east')
    expect(await answer).toBe('east')
    await client.end()
  })
})

describe('a long session', () => {
  const NAME = `select set_config('meridian.key', '100', true)`
  const many = (count: number, each: (at: number) => Buffer[]): Buffer[] =>
    Array.from({ length: count }, (_, at) => each(at)).flat()

  it('prepares and deallocates any number of statements that set the tenant', async () => {
    const requests = many(4200, (at) => [parseStatement(`s${at}`, NAME), SYNC, query(`deallocate s${at}`)])
    expect(await session('shop/1', requests, batch(NAME, 'select here()'))).toBe('D 100, D west, Z I')
  })

  it('is replayed with a statement that it has deallocated in the transaction', async () => {
    const use = [bind('s'), execute(), SYNC]
    const prepare = [parseStatement('s', 'select 7'), parseStatement('T', 'select 8'), SYNC]
    const steps = [prepare, 'begin', use, 'deallocate s', 'deallocate "T"', write(), 'commit', use]
    expect([await session('shop/100', ...steps), await written()]).toEqual(['D 7, E 26000, Z I', [1, 0]])
  })

  it.each<[string, Step[]]>([
    ['settings of transactions', [many(300, (at) => [query(`set local app.s${at} = 1`)])]],
    ['settings that are discarded', [many(300, (at) => [query(`set app.s${at} = 1`)]), 'discard all']],
  ])('still moves after many %s', async (_, steps) => {
    const move = ['set a.b = 7', 'set meridian.key = 100', `select current_setting('a.b') || here()`]
    expect(await session('shop/1', ...steps, ...move)).toBe('D 7west, Z I')
  })
})

describe('with the checks on', () => {
  const manual = readFileSync(new URL('../../../docs/postgres/deletes-and-jobs.md', import.meta.url), 'utf8')
  const [refused = '', , worker = '', regional = ''] = Array.from(
    manual.slice(manual.indexOf('## Job queues')).matchAll(/```sql\n([^`]+)/g),
    ([, sql = '']) => sql.replace('42', '100').replaceAll('outbox', 'notes').replaceAll('tenant_id', 'tenant'),
  )
  const JOB = 'insert into jobs values (7)'
  const takeJobs = () =>
    inBoth('with taken as (delete from public.jobs where id = 7 returning 1) select count(*)::int from taken')
  beforeAll(async () => {
    for (const { agent } of [regions.east, regions.west]) await switchChecks(agent, true)
    running = started.use(await regions.startProxy())
    await session('shop', 'select 1')
  })

  it.each<[string, Step[]]>([
    ['shop', [...refused.trim().split('\n'), 'commit']],
    ['shop', ['begin', 'set app.tenant_id = 100', batch(JOB), 'commit']],
    ['shop', ['set meridian.key = 100', JOB]],
    ['shop', [`${JOB} /* meridian.key=100 */`]],
    ['shop/100', [JOB]],
    ['shop/100', ['select take_job()']],
    ['shop/100', [`do $$ begin ${JOB}; end $$`]],
    ['shop/100', ['table jobs']],
  ])('no job goes to the local table of another region: %s, case %#', async (database, steps) => {
    expect([await session(database, ...steps), await takeJobs()]).toEqual(['E 0A000, Z I', [0, 0]])
  })

  describe('a cursor or portal whose tenant is in a setting', () => {
    const COUNT = `select count(*) from notes where tenant = current_setting('app.x')::bigint and id = -77`
    const [DECLARE, NEAR, FAR] = [`declare c cursor for ${COUNT}`, 'set app.x = 2', 'set app.x = 100']
    const open = (portal: string, sql: string): Buffer[] => [
      parseStatement('', sql),
      message(CLIENT.bind, portal, '', int16(0), int16(0), int16(0)),
    ]
    const resume = (portal: string, rowsMax = 0): Buffer => message(CLIENT.execute, portal, rowsMax)
    const REFUSED = 'E 0A000, Z E'
    beforeAll(() => session('shop', 'insert into notes values (2, -77)', 'insert into notes values (100, -77)'))

    it.each<[string, Step[], string]>([
      ['a tenant of the same database', [DECLARE, NEAR, 'fetch c'], 'D 1, Z T'],
      ['a tenant of another database', [DECLARE, FAR, 'fetch c'], REFUSED],
      ['a change that is undone', [DECLARE, FAR, NEAR, batch('fetch c')], 'D 1, Z T'],
      ['a change after the last FETCH', [DECLARE, 'fetch c', FAR, batch('select 7'), 'commit'], 'D 0, D 7, Z I'],
      ['a change in the text of the FETCH', [DECLARE, `${FAR}; fetch c`], REFUSED],
      ['ROLLBACK TO', [DECLARE, FAR, 'savepoint a', NEAR, 'move 0 c', 'rollback to a', 'fetch c'], REFUSED],
      ['WITH HOLD', [`declare c cursor with hold for ${COUNT}`, FAR], REFUSED],
      [
        'WITH HOLD after its commit',
        [NEAR, `declare c cursor with hold for ${COUNT}`, 'commit', FAR, 'fetch c'],
        'D 1, Z I',
      ],
      ['a refcursor', [`select open_notes('c')`, FAR, 'fetch c'], `D c, ${REFUSED}`],
      ['a FETCH in a function', [DECLARE, FAR, `select next_of('c')`], REFUSED],
      ['an Execute of a cursor', [DECLARE, FAR, [resume('c'), SYNC]], REFUSED],
      ['a portal for the same database', [[...open('p', COUNT), ...run(NEAR), resume('p'), SYNC]], 'D 1, Z T'],
      ['a portal for another database', [[...open('p', COUNT), ...run(FAR), resume('p'), SYNC]], REFUSED],
      [
        'a suspended portal',
        [[...open('p', `select 7 union all ${COUNT}`), resume('p', 1), SYNC], FAR, [resume('p'), SYNC]],
        `D 7, ${REFUSED}`,
      ],
      [
        'a SET that was bound earlier',
        [[...open('s', FAR), ...open('', COUNT), resume('s'), resume(''), SYNC]],
        REFUSED,
      ],
    ])('misses no row: %s', async (_, steps, wanted) =>
      expect(await session('shop', 'set app.x = 1', 'begin', ...steps)).toBe(wanted),
    )
  })

  it('a missing table gets the error of PostgreSQL, until a temporary view has its name', async () => {
    const steps = [
      'table nosuch',
      'create temp view nosuch as table notes; table nosuch',
      'create temp view nosuch as table notes',
      'table nosuch',
    ]
    expect(await session('shop', ...steps)).toBe('E 42P01, E 0A000, E 0A000, Z I')
  })

  it('a short statement whose analysis needs a worker thread is routed and checked', async () => {
    const costly = (column: string, tenant: number): string =>
      `select ${column}, count(array[${'id,'.repeat(4_000)}id]) from notes where tenant = ${tenant}`
    const steps = [costly('here()', 100), costly('here()', 1), batch(costly('upper(here())', 100))]
    expect(await session('shop', ...steps)).toBe('D west, D east, D WEST, Z I')
    expect(await session('shop/100', costly('pg_try_advisory_lock(1)', 100))).toBe('E 0A000, Z I')
  })

  it('a job without a tenant, or of a tenant of this region, goes to the local queue', async () => {
    const steps = ['insert into notes values (100) /* meridian.key=100 */', JOB, 'set meridian.key = 1', JOB]
    expect([await session('shop', ...steps), await takeJobs()]).toEqual(['Z I', [2, 0]])
  })

  it("the manual's setting lets a job go to the queue of its tenant's region", async () => {
    for (const { database } of [regions.east, regions.west]) {
      const admin = await database.connect('postgres')
      await admin.query(regional)
      onTestFinished(async () => void (await admin.query('alter role app reset meridian.regional')))
    }
    const heard = await session('shop', ...refused.trim().split('\n'), 'notify jobs', 'commit')
    expect([heard, await takeJobs()]).toEqual(['Z I', [0, 1]])
  })

  it("the manual's worker takes the jobs of its own tenants, and leaves copies alone", async () => {
    const admin = await regions.west.database.connect('postgres')
    await admin.query(
      'set session_replication_role = replica; delete from public.notes; insert into public.notes values (1, -1)',
    )
    await session('shop', 'begin', 'set local meridian.key = 100', 'insert into notes values (100)', 'commit')
    const direct = await rawSession(regions.west.server.port, 'store')
    expect(await play(direct, worker, worker).finally(() => direct.end())).toBe('D 100, Z I')
  })

  it('any text may set the tenant while one database owns all', async () => {
    const texts = [`select set_tenant(100); ${WHERE}`, 'do $$ begin set app.tenant_id = 2; end $$', WHERE]
    expect(await session('shop/1', ...texts)).toBe('E 0A000, E 0A000, D 1east, Z I')
    await regions.moveTo('west')
    expect(await session('shop/1', ...texts)).toBe('D 100, D 100west, D 2west, Z I')
  })
})
