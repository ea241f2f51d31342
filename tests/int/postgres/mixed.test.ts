import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { MixedHolds } from '../../../packages/postgres-proxy/src/mixed-holds.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { CODE, proxyOf, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// The home and the proxy are in `us`. Tenant 57 has moved to `eu`, and is later restricted to it.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let regions, open
let serial = 0
const GLOBAL = ['users', 'keys', 'audit', 'ranks', 'badges', 'plans', 'clubs', 'rooms']
const PAY = 'update accounts set balance = balance + 1 where tenant = 57'
const SIGN_UP = 'insert into users (name) values ($1) returning id, joined::text, token'
const balance = async () => (await regions.eu.sql('select balance from accounts where tenant = 57'))[0].balance
const newUser = async (app) => String(await one(app, SIGN_UP, [`user ${++serial}`]))

async function connect(...given) {
  const app = await open(...given)
  onTestFinished(() => app.end())
  return app
}

/** Keeps the home's stream from reaching `eu`, so that a transaction there works on outdated global rows. */
async function holdStream() {
  const holder = await regions.eu.database.connect('postgres')
  await holder.query('begin; lock public.people in share mode')
  await regions.us.sql('update people set id = id')
  return { [Symbol.asyncDispose]: () => holder.end() }
}

beforeAll(async () => {
  const schema = `${SCHEMA};
    create table users (id bigint generated always as identity primary key, name text unique, seats int not null default 0,
      joined timestamptz default now(), token uuid default gen_random_uuid(), twice int generated always as (2 * seats) stored,
      odd json, ratio float8, span interval, tags text[]);
    create table keys (name text primary key, holder bigint references users on delete cascade);
    create table clubs (id bigint primary key); create table rooms (id bigint primary key references clubs on delete cascade);
    create table audit (what text); alter table audit replica identity full;
    create table ranks (id int primary key, place int unique deferrable);
    create table plans (id int primary key, name text) partition by list (id); create table first_plan partition of plans for values in (1);
    create table other_plans (name text, id int not null); alter table plans attach partition other_plans default;
    create domain badge_id as uuid default gen_random_uuid(); create table badges (id badge_id primary key, g timestamptz default now(), seen timestamp(3));
    create table seats (tenant bigint, holder bigint references users deferrable initially deferred, primary key (tenant, holder));
    create table mails (id int primary key, tenant bigint); alter table mails replica identity full;
    create function count_seat() returns trigger language plpgsql as $$ begin
      update public.users set seats = seats + 1 where id = new.holder; insert into public.audit values ('seat'); return null; end $$;
    create constraint trigger counted after insert on seats initially deferred for each row execute function count_seat()`
  ;({ regions, connect: open } = await startReading(stack, servers, {
    database: 'mixed',
    schema,
    tables: ['accounts', 'members', 'seats', 'mails'],
    global: ['people', ...GLOBAL],
  }))
  await regions.eu.sql('alter table users alter id restart with 1000001')
}, 400_000)
afterAll(() => stack.disposeAsync())

afterEach(async () => {
  const all = [
    ...GLOBAL.map((table) => `select t::text from ${table} t`),
    'select id::text from mails where tenant is null',
  ]
  const rowsAt = async (site) => JSON.stringify(await site.sql(`${all.join(' union all ')} order by 1`))
  await regions.until('equal global rows', async () => (await rowsAt(regions.us)) === (await rowsAt(regions.eu)))
  await regions.until('nothing is prepared', async () => (await regions.us.sql('table pg_prepared_xacts')).length === 0)
})

describe.each(['move', 'restrict'])('after tenant %s', (command) => {
  beforeAll(async () => {
    await regions.until(command, () => regions.command(`tenant ${command} shop/57 --to eu`), MOVE_ABORTED)
    const isGone = async () => (await regions.us.sql('select from accounts where tenant = 57')).length === 0
    if (command === 'restrict') await regions.until('the copy is deleted', isGone)
    await regions.settled(command === 'move' ? 1 : 0)
  }, 400_000)

  const forms = ['shop', 'shop/57'].flatMap((database) =>
    ['read committed', 'repeatable read'].flatMap((level) =>
      ['select', PAY, 'select from accounts where tenant = 57 for update'].map((first) => [database, level, first]),
    ),
  )
  it.each(forms)('signs a user up in %s under %s, after: %s', async (database, level, first) => {
    const app = await connect(database)
    await app.query(`begin isolation level ${level}`)
    await app.query(first)
    const [user] = (await app.query(SIGN_UP, [`user ${++serial}`])).rows
    await app.query('insert into seats values (57, $1)', [user.id])
    await app.query('commit')
    // The deferred trigger has counted the seat, and both regions have the row when the commit returns.
    for (const site of [regions.us, regions.eu])
      expect(await site.sql(`select id, joined::text, token, twice from users where id = ${user.id}`)).toEqual([
        { ...user, twice: 2 },
      ])
    expect(await regions.eu.sql(`select from seats where holder = ${user.id}`)).toHaveLength(1)
  })

  it('commits one statement whose trigger writes global rows, and deletes a user with the referring rows', async () => {
    const app = await connect()
    const id = await newUser(app)
    await app.query(`insert into keys values ('key ${id}', ${id})`)
    await app.query('insert into seats values (57, $1)', [id])
    expect(await one(app, `select seats from users where id = ${id}`)).toBe(1)
    for (const sql of [
      'begin',
      `delete from users where id = ${id}`,
      `delete from seats where tenant = 57 and holder = ${id}`,
      'commit',
    ])
      await app.query(sql)
    expect(
      await regions.us.sql(`select from users where id = ${id} union all select from keys where holder = ${id}`),
    ).toEqual([])
  })

  it('follows a tenant that is named after the global write', async () => {
    const app = await connect()
    await app.query('begin')
    const id = await newUser(app)
    await app.query(`set local meridian.key = '57'`)
    await app.query(`insert into seats values (57, ${id}); commit`)
    expect(await one(app, `select seats from users where id = ${id}`)).toBe(1)
  })

  it('still refuses tenants of two owners', async () => {
    const app = await connect()
    await app.query('begin')
    const id = await newUser(app)
    await app.query(`insert into seats values (1, ${id})`)
    expect(await failure(app, PAY)).toMatch(/^0A000 /)
  })
})

it('commits the net effect of savepoints, immediate constraints and odd values', async () => {
  const app = await connect('shop/57', '-cextra_float_digits=-5 -cintervalstyle=sql_standard -cdatestyle=german')
  const id = await newUser(app)
  await app.query(`begin; ${PAY}`)
  await app.query(`insert into audit values ('a'), ('a'), ('a'), (null); insert into mails values (1, null), (2, 57);
    set constraints all immediate; set constraints all immediate;
    update users set odd = '{"b": 1,  "b": "''\\\\"}', ratio = 0.1::float8 + 0.2, span = '-1 day +2 hours', tags = '[2:3]={NULL,"NULL"}' where id = ${id};
    savepoint s; insert into audit values ('undone'); rollback to s;
    insert into keys values ('brief', ${id}); delete from keys where name = 'brief';
    insert into audit select repeat('é', 50000)`)
  expect(await regions.us.sql('table pg_prepared_xacts')).toEqual([])
  await app.query('commit')
  expect(await regions.us.sql(`select odd::text, ratio, span::text, tags::text from users where id = ${id}`)).toEqual([
    { odd: `{"b": 1,  "b": "'\\\\"}`, ratio: 0.1 + 0.2, span: '-1 days +02:00:00', tags: '[2:3]={NULL,"NULL"}' },
  ])
  expect(
    await one(
      app,
      `select array_agg(length(what) order by length(what)) from audit where what is distinct from 'seat'`,
    ),
  ).toEqual([1, 1, 1, 50_000, null])
  expect(await regions.us.sql('select id from mails')).toEqual([{ id: 1 }])
})

it.each([
  ['update users set seats = 5 where id = ID', 'update users set seats = seats + 1 where id = ID', '40001'],
  ['update users set seats = 5 where id = ID', 'update users set seats = 0 where id = ID', '40001'],
  // No tenant can refer to a club. The delete of a user would wait for the held stream.
  ['delete from clubs where id = ID', 'insert into rooms values (ID)', '40001'],
  ['insert into rooms values (ID)', 'delete from clubs where id = ID', '40001'],
  [`insert into keys values ('ID')`, `insert into keys values ('ID')`, '23505 .*keys_pkey'],
])('commits nothing if the home has run "%s" before "%s"', async (atHome, mixed, error) => {
  const app = await connect('shop/57')
  const [id, before] = [await newUser(app), await balance()]
  await app.query(`insert into clubs values (${id})`)
  await using _ = await holdStream()
  await regions.us.sql(atHome.replaceAll('ID', id))
  for (const sql of ['begin', PAY, mixed.replaceAll('ID', id)]) await app.query(sql)
  expect(await failure(app, 'commit')).toMatch(new RegExp(`^${error}`))
  expect(await balance()).toBe(before)
})

it.each([
  ['begin isolation level serializable', `insert into audit values ('no')`, /SERIALIZABLE/],
  ['begin', 'insert into ranks values (1, 1)', /NOT DEFERRABLE/],
  ['begin', `insert into audit values ('no'); commit; select from audit`, /as a query of its own/],
  ['begin', `insert into audit select repeat('x', 5000000); commit`, /transaction of their own/],
])('refuses what it cannot commit safely: %s; %s', async (begin, sql, hint) => {
  const [app, before] = [await connect('shop/57'), await balance()]
  await app.query(`${begin}; ${PAY}`)
  await expect(app.query(sql)).rejects.toMatchObject({ code: '0A000', hint: expect.stringMatching(hint) })
  await app.query('commit')
  expect(await balance()).toBe(before)
})

it('moves a global row to a partition whose columns have another order', async () => {
  const app = await connect('shop/57')
  await app.query(`insert into plans values (1, 'free')`)
  for (const sql of ['begin', PAY, 'update plans set id = 2', 'commit']) await app.query(sql)
  expect(await regions.us.sql('table other_plans')).toEqual([{ id: 2, name: 'free' }])
})

it('inserts and deletes global rows without standard_conforming_strings', async () => {
  const app = await connect('shop', '-cstandard_conforming_strings=off')
  const id = await newUser(app)
  await app.query(`begin; delete from users where id = ${id}`)
  // The cascade has ended, so later triggers skip no rows.
  expect(await one(app, 'show meridian.rows')).toBe('')
  await app.query('commit')
})

it('keeps the generated values of a domain, and of a column with any name, beside now() in a replay', async () => {
  const app = await connect()
  await app.query('begin')
  const { rows } = await app.query('insert into badges (seen) values (now()) returning id, g::text')
  for (const sql of [PAY, 'commit']) await app.query(sql)
  expect(await regions.us.sql('select id, g::text from badges')).toEqual(rows)
})

it('replays a write whose refusal a handler would have caught, or gives its true SQLSTATE', async () => {
  const handled = (sql: string) => `do $$ begin ${sql}; exception when others then null; end $$`
  const app = await connect('shop/57')
  await app.query(`begin; ${PAY}`)
  expect(await failure(app, handled('insert into ranks values (1, 1)'))).toMatch(/^0A000 meridian: .* at the home$/)
  await app.query('rollback')
  for (const sql of ['begin', handled(`insert into audit values ('handled')`), 'commit']) await app.query(sql)
  expect(await regions.us.sql(`select from audit where what = 'handled'`)).toHaveLength(1)
})

it.each(['read committed', 'repeatable read'])('shows no member without its user under %s', async (level) => {
  const [app, reader] = [await connect('shop/57'), await connect('shop/57')]
  using waits = vi.spyOn(MixedHolds.prototype, 'awaitEnd')
  const id = 1000 + ++serial
  await using stream = new AsyncDisposableStack()
  for (const sql of ['begin', PAY, `insert into people values (${id})`, `insert into members values (57, ${id})`])
    await app.query(sql)
  // Unlike a lock on a table, this stops the stream without a deadlock with the commit.
  const holder = stream.adopt(await regions.eu.database.connect('postgres'), (db) => db.end())
  await holder.query('begin; lock meridian.applied_mixed')
  const committed = app.query('commit')
  const member = `select person, id from members left join people on id = person where tenant = 57 and person = ${id}`
  await regions.until('the half of the tenant', async () => (await regions.eu.sql(member)).length > 0)
  await reader.query(`begin isolation level ${level}`)
  let hasRead = false
  const read = reader.query(member).finally(() => (hasRead = true))
  await regions.until('the reader waits', () => hasRead || waits.mock.calls.length > 0)
  await stream.disposeAsync()
  expect((await read).rows).toEqual([{ person: String(id), id: String(id) }])
  await committed
  expect(await regions.eu.sql('table meridian.mixed_hold')).toEqual([])
})

describe('while a tenant is held', () => {
  const REQUEST = '11111111-0000-4000-8000-000000000000'
  const OWN = 'select from accounts where tenant = 57'
  const BY_KEY = `select from accounts where code = '${CODE[57]}'`
  const outcomes = async (held: number, statements: readonly string[]) => {
    await using own = new AsyncDisposableStack()
    const key = `x${Buffer.from(String(held).padStart(19, '0')).toString('hex')}`
    await regions.eu.sql('insert into meridian.mixed_hold values ($1, $2)', [REQUEST, key])
    own.defer(async () => void (await regions.eu.sql('select meridian.end_hold($1)', [REQUEST])))
    // A new proxy learns of the hold with its first read lease. The spy ends each wait at once, as if it had lasted too long.
    own.use(vi.spyOn(MixedHolds.prototype, 'awaitEnd').mockResolvedValue(false))
    const app = own.adopt(await (await proxyOf(own, regions, 'eu', 'mixed')).connect(), (db) => db.end())
    const codes: string[] = []
    for (const sql of statements) codes.push((await failure(app, sql)).slice(0, 5))
    return codes
  }

  it('only its own statements wait', async () => {
    const statements = [OWN, BY_KEY, 'select from people']
    expect(await outcomes(57, statements)).toEqual(['57P03', '57P03', 'none'])
    expect(await outcomes(58, statements)).toEqual(['none', 'none', 'none'])
  })

  it('a transaction that has written goes on until it reads global rows', async () => {
    const statements = ['begin', 'insert into accounts (tenant) values (57)', OWN, 'select from people']
    expect(await outcomes(57, statements)).toEqual(['none', 'none', 'none', '40001'])
    expect(await outcomes(58, statements)).toEqual(['none', 'none', 'none', 'none'])
  })
})

it('lets a reader through between the overlapping sign-ups of its tenant', async () => {
  const [reader, ...writers] = await Promise.all(Array.from({ length: 6 }, () => connect('shop/57')))
  let isReading = true
  const signUp = async (app) => {
    const id = 1000 + ++serial
    for (const sql of [
      'begin',
      'insert into accounts (tenant) values (57)',
      `insert into people values (${id})`,
      `insert into members values (57, ${id})`,
      'commit',
    ])
      await app.query(sql)
    if (isReading) await signUp(app)
  }
  const writing = Promise.all(writers.map(signUp)).finally(() => (isReading = false))
  const alone = 'select from members left join people on id = person where tenant = 57 and id is null'
  const last = serial + 40
  try {
    for (let begun = serial; begun <= last && isReading; begun = serial)
      expect((await reader.query(alone)).rows).toEqual([])
  } finally {
    isReading = false
    await writing
  }
  await reader.query(`delete from accounts where tenant = 57 and code <> '${CODE[57]}'`)
})

it('refuses the PREPARE TRANSACTION of an application', async () => {
  const app = await connect('shop/57')
  await app.query(`begin; ${PAY}; insert into audit values ('no')`)
  expect(await failure(app, `prepare transaction 'own'`)).toMatch(/^0A000 .*cannot be prepared/)
  expect(await regions.eu.sql('table pg_prepared_xacts')).toEqual([])
})

it('loses no increment of a global row that both regions write', async () => {
  const [id, before] = [await newUser(await connect()), await balance()]
  const count = async (first: string) => {
    const app = await connect()
    for (let done = 0; done < 5;) {
      try {
        for (const sql of ['begin', first, `update users set seats = seats + 1 where id = ${id}`, 'commit'])
          await app.query(sql)
        done++
      } catch (error) {
        if (error.code !== '40001') throw error
        await app.query('rollback')
      }
    }
  }
  await Promise.all([PAY, PAY, 'select'].map(count))
  expect(await regions.us.sql(`select seats from users where id = ${id}`)).toEqual([{ seats: 15 }])
  expect(await balance()).toBe(before + 10)
})

it('takes only requests that the database has signed', async () => {
  const app = await regions.eu.database.session('app')
  const sql = `select meridian.submit_mixed(gen_random_uuid(), repeat('0', 80), '')`
  expect(await failure(app, sql)).toMatch(/^42501 .*not signed/)
})
