import { once } from 'node:events'
import { switchChecks } from '@meridian/postgres'
import { SeenStatements } from '@meridian/postgres/forecast'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Routes } from '../routes.ts'
import { parseStatement, SYNC } from '../server-connection.ts'
import { Exchange } from '../session/exchange.ts'
import { answers, bind, execute, isReady, query, rawSession } from '../testing/raw-client.ts'
import { failure, one, TwoRegions } from '../testing/two-regions.ts'
import type { RunningProxy } from '../testing/two-regions.ts'

// Sessions read the east, which has no copy of the tenants from 100 on: as if they were restricted to the west.

let regions: TwoRegions
let running: RunningProxy
const started = new AsyncDisposableStack()
beforeAll(async () => {
  regions = started.use(await TwoRegions.start())
  for (const { agent } of [regions.east, regions.west]) {
    await agent.query(
      `create unique index on public.notes (id); create table public.drafts (a int); grant all on public.drafts to app;
      create function public.tell() returns trigger language plpgsql as $$ begin perform pg_notify('news', ''); return old; end $$;
      create trigger tell after delete on public.notes for each row execute function public.tell()`,
    )
    await switchChecks(agent, true)
  }
  await regions.east.agent.query(`insert into public.people values (1); insert into public.notes values (1, 1, 'east')`)
  await regions.west.agent.query(`insert into public.notes values (100, 2, 'west')`)
  running = started.use(await regions.startProxy())
})
afterAll(() => started.disposeAsync())

const connect = () => running.connect({ database: 'shop' })
const away = () => running.connect({ database: 'shop/100' })
const run = (sql: string): Buffer[] => [parseStatement('', sql), bind(''), execute()]
const WEST = 'select body from notes where tenant = 100 and id = 2'

/** Makes the east claim a complete copy, and waits until the proxy relies on that. */
async function claimCompleteCopy(): Promise<void> {
  const polled = { isOn: true, state: 'complete', ageMs: 0, isLeased: true, isUnread: false, purges: 0, receipts: {} }
  const admin = await regions.east.database.connect('postgres')
  await admin.query(
    `create or replace function meridian.watch_copy(has_writer boolean, unchecked bigint) returns jsonb return '${JSON.stringify(polled)}'::jsonb`,
  )
  const app = await connect()
  await waitFor('the copy lease', async () => (await failure(app, 'table notes')) === 'none')
}

describe('what each database has for itself', () => {
  it.each([
    'select pg_try_advisory_lock(7) from (select) one',
    'select pg_advisory_xact_lock_shared(7, 8) from (select) one',
    'select from people for no key update',
    'listen news',
    'notify news',
    'select lo_unlink(lo_create(0))',
    `do $$ begin perform pg_notify('news', ''); end $$`,
    'delete from notes where tenant = 100 and id = 99',
  ])('is refused outside the home, until the hint is followed: %s', async (sql) => {
    const app = await away()
    const error = await app.query(sql).catch((each) => each)
    expect(error).toMatchObject({ code: '0A000', message: expect.stringContaining('outside the home') })
    await app.query('select pg_advisory_unlock_all(); unlisten *')
    await app.query(/SET .*/.exec(error.hint)[0])
    expect(await failure(app, sql)).toBe('none')
    await app.end()
  })

  it('is found in long statements, however they are run', async () => {
    const app = await away()
    const lock = `select pg_try_advisory_xact_lock(7) where 1 in (${'1, '.repeat(10_000)}1)`
    const refused = { code: '0A000', message: expect.stringContaining('advisory lock') }
    await expect(app.query(lock)).rejects.toMatchObject(refused)
    await expect(app.query(`${lock} and $1`, [true])).rejects.toMatchObject(refused)
    // A statement that is not parsed may read any tenant, so the check of its rows refuses it first.
    expect(await failure(app, `${lock} and 1 < 1${'+1'.repeat(3_000)}`)).toMatch(/^0A000 .* nested too deeply/)
    await app.query(`set meridian.regional = 'locks'`)
    await app.query(`prepare long as ${lock}`)
    expect(await one(app, 'execute long')).toBe(true)
    await app.query('reset meridian.regional')
    await expect(app.query('execute long')).rejects.toMatchObject(refused)
    await app.end()
  })

  it('is found when a Bind runs a statement of PREPARE', async () => {
    const peer = await rawSession(running.port, 'shop/100')
    peer.socket.write(query('prepare own (bigint) as select body from notes where tenant = $1 and id = 2 for update'))
    await answers(peer, isReady)
    peer.socket.write(query('prepare held as select pg_advisory_xact_lock(7)'))
    await answers(peer, isReady)
    peer.socket.write(Buffer.concat([bind('own', '100'), execute(), bind('held'), execute(), SYNC]))
    expect(await answers(peer, isReady)).toEqual(expect.arrayContaining(['D west', 'E 0A000']))
    peer.end()
  })

  it('is shared by all sessions at the home', async () => {
    const [app, lowest, pooled] = [await connect(), await running.connect({ database: 'shop/0' }), await connect()]
    await app.query('listen news; select pg_advisory_lock(8)')
    expect(await one(lowest, 'select pg_try_advisory_lock(8)')).toBe(false)
    const heard = once(app, 'notification')
    await lowest.query(`notify news, 'hello'`)
    expect(await heard).toMatchObject([{ payload: 'hello' }])
    await pooled.query(`begin; set local meridian.key = '100'`)
    expect(await failure(pooled, 'select pg_try_advisory_xact_lock(8) from (select) one')).toMatch(
      /^0A000 .* outside the home/,
    )
    await pooled.query('rollback')

    // The session keeps its lock.
    for (const write of [`insert into notes values (100, 20)`, 'select from notes where tenant = 100 for update'])
      expect(await failure(app, write)).toMatch(/^0A000 .* it has LISTEN and advisory locks/)
    expect(await one(lowest, 'select pg_try_advisory_lock(8)')).toBe(false)
    await app.end()
  })

  it('ends no session that has it and writes global rows', async () => {
    const app = await away()
    await app.query('create temp table kept as select 7 as a')
    expect(await failure(app, 'insert into people values (20)')).toMatch(/^0A000 .* it has temporary tables/)
    expect(await one(app, 'table kept')).toBe(7)
    await app.query('drop table kept; create temp view kept as table notes')
    expect(await failure(app, 'table kept')).toMatch(/^0A000 .* keeps no copy/)
  })

  it('has ids that are generated in advance only at the owner of a named tenant', async () => {
    const [app, generate] = [await connect(), `select nextval('notes_id_seq')`]
    const error = await app.query(generate).catch((each) => each)
    expect(error).toMatchObject({ code: '0A000', message: expect.stringContaining('nextval') })
    expect(await failure(await away(), generate)).toBe('none')
    await app.query(/SET .*/.exec(error.hint)[0])
    expect(await failure(app, generate)).toBe('none')
  })

  it('is counted for the preview of a move', async () => {
    const statements = new SeenStatements()
    await using counting = await regions.startProxy({ statements })
    await (await counting.connect()).query('select pg_advisory_xact_lock(9) from (select) one')
    await (await counting.connect({ database: 'shop' })).query('notify news')
    expect(statements.list().map(({ need, text }) => `${need} ${text}`)).toEqual([
      'owner-at-home select pg_advisory_xact_lock(?) from (select) one',
      'at-home notify news',
    ])
  })
})

describe('a statement runs where its object lives', () => {
  const admins = () => Promise.all([regions.east, regions.west].map(({ database }) => database.session('postgres')))
  const inBoth = async (sql: string) => Promise.all((await admins()).map((admin) => one(admin, sql)))
  const SETTING = `select setconfig[cardinality(setconfig)] like 'work_mem%' from pg_db_role_setting where setrole = 'app'::regrole`

  it.each([`alter role app set work_mem = '5MB'`, `do $$ begin alter role current_user set work_mem = '6MB'; end $$`])(
    'a role at the home: %s',
    async (sql) => {
      onTestFinished(async () => void (await inBoth('alter role app reset work_mem')))
      const app = await away()
      await app.query(sql)
      expect((await inBoth(SETTING)).map(Boolean)).toEqual([true, false])
      expect(await one(app, 'select here()')).toBe('west')
    },
  )

  it('but not in a transaction that writes a tenant elsewhere, in either order', async () => {
    const [app, steps] = [await away(), [`alter role app set work_mem = '5MB'`, 'insert into notes values (100, 40)']]
    for (const [first, second] of [steps, steps.toReversed()]) {
      for (const sql of ['begin', first]) await app.query(sql)
      expect(await failure(app, second)).toMatch(/^0A000 /)
      await app.query('commit')
    }
    expect((await inBoth(SETTING)).map(Boolean)).toEqual([false, false])
  })

  it('and not if the agents would leave the other databases as they are', async () => {
    const refused = /^0A000 .* that the agents do not copy/
    // These databases lack the function with which agents copy passwords.
    expect(await failure(await away(), `alter role app password 'new'`)).toMatch(refused)
    expect(await failure(await running.connect({ user: 'meridian' }), 'alter role meridian nologin')).toMatch(refused)
    for (const { server } of [regions.east, regions.west]) expect(server.logs()).not.toContain(`'new'`)
  })

  it('the schema in all databases, so a change is refused until the hint is followed', async () => {
    const owner = await running.connect({ database: 'shop/100', user: 'meridian' })
    const change = `comment on table public.notes is 'west'`
    for (const sql of ['revoke all on public.notes from app', 'create schema if not exists other', change])
      expect(await failure(owner, sql)).toMatch(/^0A000 .* would reach only one of the databases/)
    for (const sql of ['create schema if not exists public', 'analyze public.notes', 'reindex table public.notes'])
      expect(await failure(owner, sql)).toBe('none')
    const { hint } = await owner.query(change).catch((each) => each)
    await owner.query(/SET .*/.exec(hint)[0])
    await owner.query(change)
    expect(await inBoth(`select obj_description('public.notes'::regclass)`)).toEqual([null, 'west'])
  })

  it('a temporary table in its session, even if it hides a tenant table', async () => {
    const app = await running.connect({ database: 'shop/100', user: 'meridian' })
    const create = 'create temp table notes (id int)'
    for (const sql of [create, 'alter table notes add n int', 'create unique index on notes (id)']) await app.query(sql)
    const twice = await app.query('drop table notes; drop table notes').catch((each) => each)
    expect(twice).toMatchObject({ code: '0A000', hint: expect.stringContaining('write pg_temp.notes.') })
    await app.query(`alter table pg_temp.notes drop n; drop table pg_temp.notes; ${create}`)
    const drop = { name: 'drop', text: 'drop table notes' }
    await app.query(drop)
    await expect(app.query(drop)).rejects.toMatchObject({ code: '0A000', hint: expect.not.stringContaining('pg_temp') })
    for (const sql of [create, 'set search_path = public, pg_temp']) await app.query(sql)
    expect(await failure(app, drop.text)).toMatch(/^0A000 .* would reach only one of the databases/)
  })

  it('a prepared transaction at the tenant that its session has named', async () => {
    const [write, prepare] = ['insert into notes values (100, 41)', `prepare transaction 'order'`]
    const [pooled, named] = [await connect(), await away()]
    for (const [app, first, why] of [
      [pooled, write, /^0A000 .* where COMMIT PREPARED would not find it/],
      [pooled, 'set local meridian.key = 100', /^0A000 .* where COMMIT PREPARED would not find it/],
      [named, 'insert into people values (41)', /^0A000 .* where COMMIT PREPARED would not find it/],
      [pooled, 'insert into notes values (1, 41)', /^0A000 .* sessions of other regions would not find/],
    ]) {
      for (const sql of ['begin', first]) await app.query(sql)
      expect(await failure(app, prepare)).toMatch(why)
      await app.query('rollback')
    }
    expect(await inBoth('select count(*)::int from pg_prepared_xacts')).toEqual([0, 0])
    for (const sql of ['begin', write, prepare]) await named.query(sql)
    await (await away()).query(`commit prepared 'order'`)
    expect(await inBoth('select count(*)::int from public.notes where id = 41')).toEqual([0, 1])
  })
})

describe('without a complete copy, a session with a tenant', () => {
  it.each([
    ['delete from people where not exists (select from notes where body = name)', /^0A000 .* confine notes/],
    ['select count(*) from notes', /^0A000 .* keeps no copy of some tenants/],
    ['update notes set body = body where id = 2', /^0A000 .* names a row that this database lacks/],
    ['do $$ begin perform from notes; end $$', /^0A000 .* keeps no copy of some tenants/],
    ['select from notes for update', /^0A000 .* locks rows that several regions/],
    ['update notes set body = body where tenant = 100 and id = 2 returning body', 'west'],
    [WEST, 'west'],
    ['select body from notes where id = 1', 'east'],
    ['insert into notes select unnest(array[2]), 30 returning here()', 'east'],
  ])('is checked for other tenants: %s', async (sql, wanted) => {
    const app = await running.connect({ database: 'shop/0' })
    if (typeof wanted === 'string') expect(await one(app, sql)).toBe(wanted)
    else expect(await failure(app, sql)).toMatch(wanted)
    expect(await one(app, 'select here()')).toBe('east')
    await app.end()
  })

  it('finds at the home the global rows that its own database lacks', async () => {
    const [app, update] = [await away(), 'update people set name = name where id = $1 returning here()']
    expect(await one(app, 'select here(), xmin from people where id = 1')).toBe('east')
    expect(await one(app, update, [1])).toBe('east')
    await app.query('begin')
    expect(await one(app, update, [1])).toBe('east')
    await app.query('commit')
    expect(await one(app, 'select here()')).toBe('west')
  })

  it('is confined by row-level security, if that applies to its role', async () => {
    const everywhere = async (sql: string): Promise<void> => {
      for (const { agent } of [regions.east, regions.west]) await agent.query(sql)
    }
    await everywhere(`alter table public.notes enable row level security;
      create policy mine on public.notes using (tenant = current_setting('app.tenant_id')::bigint)`)
    onTestFinished(() => everywhere('alter table public.notes disable row level security'))
    await using secured = await regions.startProxy()
    const [app, lock] = [await secured.connect({ database: 'shop' }), 'select body from notes order by id for update']
    for (const [tenant, body] of [
      [100, 'west'],
      [1, 'east'],
    ]) {
      await app.query('begin')
      await app.query(`select set_config('app.tenant_id', $1, true)`, [tenant])
      expect(await one(app, lock)).toBe(body)
      await app.query('commit')
    }
    // A cursor applies the policy when it is fetched, so it would find no row of the new tenant in its database.
    for (const sql of ['begin', 'set local app.tenant_id = 1', 'declare c cursor for table notes']) await app.query(sql)
    const outcomes = [await failure(app, 'set local app.tenant_id = 100'), await failure(app, 'fetch c')]
    expect(outcomes.find((each) => each !== 'none')).toMatch(/^(?:0A000|25001) /)
    await app.query('rollback')
    expect(await failure(await secured.connect({ user: 'meridian' }), 'table public.notes')).toMatch(/^0A000 /)
  })
})

describe('a statement that cannot be served now names the reason', () => {
  const startHastyProxy = () => regions.startProxy({ limits: { holdMs: 1_500 } })
  /** On a busy machine, the short hold can also end at another step. So this tries new sessions until one gets the refusal. */
  const expectAfterHold = (hasty: RunningProxy, database: string, sql: string, name: string) =>
    waitFor(`the refusal ${name}`, async () => {
      const app = await hasty.connect({ database })
      await expect(app.query(sql)).rejects.toMatchObject({ code: '57P03', detail: `Reason: ${name}.` })
      return true
    })

  it('if the range of the home has no owner', async () => {
    await using hasty = await startHastyProxy()
    await waitFor('the first catalog', () => hasty.connect({ database: 'shop/100' }))
    regions.announce({ ok: false, reason: 'leaderless', region: undefined })
    onTestFinished(() => regions.moveTo('east'))
    await expectAfterHold(hasty, 'shop/100', 'notify news', 'range-without-owner')
  })

  it('if the proxy cannot read a changed catalog', async () => {
    await using hasty = await startHastyProxy()
    await waitFor('the first catalog', () => hasty.connect({ database: 'shop' }))
    const admin = await regions.east.database.connect('postgres')
    const right = 'execute on function pg_get_function_sqlbody'
    await admin.query(`revoke ${right} from public; create table public.unread ()`)
    onTestFinished(async () => void (await admin.query(`grant ${right} to public; drop table public.unread`)))
    await expectAfterHold(hasty, 'shop', 'table unread', 'no-catalog')
  })

  it('if the copy is late, and the commits of the owner wait for a standby', async () => {
    const { agent } = regions.east
    await agent.query(`select meridian.put_copy('', '', '{"state": "copying"}', meridian.next_version())`)
    onTestFinished(async () => void (await agent.query('delete from meridian.copy')))
    const [admin, writer] = [await regions.west.database.connect('postgres'), await regions.west.database.connect()]
    const setStandby = async (name: string): Promise<void> => {
      await admin.query(`alter system set synchronous_standby_names = '${name}'`)
      await admin.query('select pg_reload_conf()')
      await waitFor('the setting', async () => (await one(admin, 'show synchronous_standby_names')) === name)
    }
    onTestFinished(() => setStandby(''))
    await setStandby('meridian_silent')
    // The proxy cannot tell an open transaction from a commit that waits.
    await writer.query('begin; select pg_current_xact_id()')
    onTestFinished(() => writer.end())
    await using hasty = await startHastyProxy()
    await expectAfterHold(hasty, 'shop', WEST, 'owner-awaits-standby')
  })

  it('if its row is missing, and some tenants have no owner that could be asked', async () => {
    const routes: Routes = {
      route: (...args) => regions.route(...args),
      replicas: (...args) => regions.replicas(...args),
      subscribe: (listener) => regions.subscribe(listener),
      homeKey: () => regions.homeKey(),
      owners: () => [{ key: regions.homeKey(), holdsAll: false }],
    }
    await using proxy = await regions.startProxy({ routes })
    const app = await proxy.connect({ database: 'shop' })
    // Probes cannot serve a transaction that keeps its snapshot, so this one has to visit the owners.
    await app.query('begin isolation level repeatable read')
    await expect(app.query('select body from notes where id = 2')).rejects.toMatchObject({
      code: '40001',
      detail: 'Reason: row-may-be-moving.',
    })
  })
})

describe('without a complete copy, a session without a tenant', () => {
  it.each([
    ['select here() from people', [], 'east'],
    ['select body from notes where tenant = $1 and id = 2', [100], 'west'],
    ['select body from notes where tenant = any($1) and id = 2', [[100, 101]], 'west'],
    ['select body from notes where id = $1', [1], 'east'],
    ['insert into notes values ($1, 3) returning here()', [101], 'west'],
    ['select body from notes where id = $1', [2], /^0A000 .* names a row that this database lacks/],
    ['select body from notes where tenant in (1, 100)', [], /^0A000 .* does not name tenants of one owner/],
    ['select count(*) from notes', [], /^0A000 .* keeps no copy of some tenants/],
    ['delete from people where not exists (select from notes where body = name)', [], /^0A000 .* confine notes/],
    ['insert into notes select unnest($1::int[]), 4', [[100]], /^0A000 /],
    ['copy notes from stdin where id > 0', [], /^0A000 /],
  ])('gets for %s, with %j: %s', async (sql, values, wanted) => {
    const app = await connect()
    if (typeof wanted === 'string') expect(await one(app, sql, values)).toBe(wanted)
    else expect(await failure(app, sql, values)).toMatch(wanted)
    expect(await one(app, 'select here() from people')).toBe('east')
  })

  it('sends no row of another owner to its own database', async () => {
    const app = await connect()
    await app.query('begin')
    await app.query(`insert into notes values (100, 5, 'secret')`)
    await app.query('commit')
    await app.query(`begin; insert into notes values (1, 6)`)
    expect(await failure(app, `insert into notes values (100, 7, 'secret')`)).toMatch(/^0A000 /)
    expect(regions.east.server.logs()).not.toContain('secret')
  })

  it('finds a row that its own transaction has written', async () => {
    const app = await connect()
    await app.query(`begin; insert into notes values (1, 8, 'new')`)
    expect(await one(app, 'update notes set body = here() where id = $1 returning body', [8])).toBe('east')
    await app.query('rollback')
  })

  it('knows a table as soon as it is there', async () => {
    const app = await connect()
    await app.query('select from notes where tenant = 1')
    await regions.east.agent.query('create table public.fresh as select 7 as a; grant all on public.fresh to app')
    expect(await one(app, 'select a from fresh')).toBe(7)
  })

  it.each([
    ['a block that begins in the batch', [...run('begin'), ...run(WEST), SYNC], ['D west', 'Z T']],
    [
      'a look-up in a batch',
      [...run('select 1'), ...run('select body from notes where id = 1'), SYNC],
      ['D 1', 'D east', 'Z I'],
    ],
    [
      'a refusal in a batch',
      [...run('insert into drafts values (1)'), ...run('table notes'), ...run('select 1'), SYNC],
      ['E 0A000', 'Z I'],
    ],
    [
      'pipelined owners',
      [query(WEST), query('select here() from notes where id = 1'), query(WEST)],
      ['D west', 'Z I', 'D east', 'Z I', 'D west', 'Z I'],
    ],
    [
      'a batch that changes its database behind another',
      [
        ...run('select 1'),
        SYNC,
        ...run('select 2'),
        ...run('insert into notes values (100, 42) returning here()'),
        SYNC,
      ],
      ['D 1', 'Z I', 'D 2', 'D west', 'Z I'],
    ],
    ['a failed block', [query('begin; select 1 / 0'), query('table notes')], ['E 22012', 'Z E', 'E 25P02', 'Z E']],
  ])('is answered in order: %s', async (_, messages, wanted) => {
    const peer = await rawSession(running.port, 'shop')
    peer.socket.write(Buffer.concat(messages))
    let left = wanted.filter(isReady).length
    const got = await answers(peer, (answer) => isReady(answer) && --left === 0)
    peer.socket.destroy()
    expect(got.filter((answer) => /^[DEZ] |closed/.test(answer))).toEqual(wanted)
    expect(await one(regions.east.agent, 'select count(*)::int from public.drafts')).toBe(0)
  })

  it('sends a pipeline of reads without waiting for their results', async () => {
    const [peer, holder] = [await rawSession(running.port, 'shop'), await regions.east.database.session('postgres')]
    onTestFinished(() => peer.end())
    await holder.query('begin; lock public.people')
    using sent = vi.spyOn(Exchange.prototype, 'sent')
    peer.socket.write(Buffer.concat([1, 2, 3].flatMap((n) => [...run(`select ${n} from people limit 1`), SYNC])))
    await waitFor('three batches', () => sent.mock.calls.filter(([type]) => type === SYNC[0]).length === 3)
    await holder.query('rollback')
    for (const n of [1, 2, 3]) expect(await answers(peer, isReady)).toContain(`D ${n}`)
  })

  it('waits while a copy is coming, and then gets 57P03', async () => {
    const { agent } = regions.east
    await agent.query(`select meridian.put_copy('', '', '{"state": "copying"}', meridian.next_version())`)
    onTestFinished(async () => void (await agent.query('delete from meridian.copy')))
    await using hasty = await regions.startProxy({ limits: { holdMs: 1_500 } })
    const outcome = await waitFor('a session that is not too slow for this hold', async () => {
      const error = await failure(await hasty.connect({ database: 'shop' }), 'table notes')
      return error.includes('current copy') && error
    })
    expect(outcome).toMatch(/^57P03 /)
  })

  it('has to repeat a transaction that has locked rows, if its snapshot is older than the copy', async () => {
    const [app, reader] = [await connect(), await connect()]
    for (const each of [app, reader]) await each.query('begin isolation level repeatable read')
    await app.query('select from notes where tenant = 1 for update')
    await reader.query('select from notes where tenant = 1')
    await claimCompleteCopy()
    expect(await failure(reader, 'table notes')).toBe('none')
    await reader.end()
    await expect(app.query('table notes')).rejects.toMatchObject({
      code: '40001',
      detail: 'Reason: snapshot-before-copy.',
    })
    await app.query('rollback; begin isolation level repeatable read')
    expect(await failure(app, 'table notes')).toBe('none')
    await app.end()
  })

  it('is refused a write that the fence leads from a complete copy to such an owner, and goes on', async () => {
    const admin = await regions.east.database.connect('postgres')
    await admin.query(`set session_replication_role = replica; insert into public.notes values (100, 2, 'west')`)
    await claimCompleteCopy()
    const app = await connect()
    for (const values of [[], ['west']]) {
      const write = `update notes set body = 'lost' where body = ${values.length > 0 ? '$1' : `'west'`}`
      expect(await failure(app, write, values)).toMatch(/^0A000 .* the database that owns what this transaction writes/)
    }
    expect(await one(regions.west.agent, 'select body from public.notes where id = 2')).toBe('west')
  })
})

// This test must come last, because it leaves a closed range in the west.
it('ends a session that has an advisory lock at a former home', async () => {
  await regions.moveTo('west')
  const [holder, other] = [await away(), await away()]
  await holder.query('select pg_advisory_lock(10)')
  await other.query('select pg_advisory_xact_lock(11)')
  const ended = once(holder, 'error')
  await regions.moveTo('east')
  expect(await ended).toMatchObject([{ code: '57P01', message: expect.stringContaining('has advisory locks') }])
  expect(await one(other, 'select here()')).toBe('west')
})
