import { createHash } from 'node:crypto'
import { COPY_LEASE, keyOfTenant } from '@meridian/postgres'
import { SeenStatements } from '@meridian/postgres/forecast'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { parseStatement, SYNC } from '../../../packages/postgres-proxy/src/server-connection.ts'
import {
  answers,
  bind,
  execute,
  isReady,
  query,
  rawSession,
} from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { CLIENT, message } from '../../../packages/postgres-proxy/src/wire/messages.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { CODE, proxyOf, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { WireCounter } from '../../support/wire-counter.ts'

// Tenant 57 is restricted to `eu`, which keeps a copy of all others. The proxy and tenant 1 are in `us`.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let regions, connect, us, eu
const TOTAL = 'select sum(balance)::int from accounts'
const PAY = 'update accounts set balance = balance + 1 where tenant = 1'
const BY_NOTE = 'select array[tenant::int, inet_server_port()] from accounts where note = $1'
const BY_PERSON = `select array[count(tenant)::int, inet_server_port()]
  from people left join members on tenant = favorite where upper(name) = upper($1)`

async function restrict(tenant: number, to: string, lacking): Promise<void> {
  const line = `tenant restrict shop/${tenant} --to ${to}`
  await regions.until('the restriction', () => regions.command(line), MOVE_ABORTED)
  const isGone = async () => (await lacking.sql(`select from accounts where tenant = ${tenant}`)).length === 0
  await regions.until('the copy is deleted', isGone)
}

/** Deletes an account's cards, of which it has none, and then writes the account, as the cascade of an ORM does. */
async function expectDeletesAtParent(): Promise<void> {
  const app = await connect()
  for (const code of Object.values(CODE)) {
    await app.query('begin')
    expect((await app.query('delete from cards where code in ($1)', [code])).rowCount).toBe(0)
    expect((await app.query('delete from accounts where code in ($1)', [code])).rowCount).toBe(1)
    await app.query('rollback')
  }
}

beforeAll(async () => {
  const schema = `${SCHEMA}; create unique index on accounts (note); create unique index on accounts (lower(note));
    alter table people add name text, add favorite bigint; alter table members add joined timestamptz default now();
    create table mails (id int primary key, tenant bigint); alter table mails replica identity full;
    create table labels (tenant bigint, mail int references mails, primary key (tenant, mail));
    create table cards (tenant bigint, code uuid references accounts (code), primary key (tenant, code));
    create table tasks (id bigint primary key, tenant bigint not null, queue int, due boolean not null default true);
    create table notes (id bigint primary key, mail int references mails, task bigint references tasks, body text);
    create table roles (id text primary key, tenant bigint); alter table roles replica identity full;
    create table implied (role text references roles, child text references roles, primary key (role, child));
    create view shown as select tenant, note from accounts; grant select, update on shown to public`
  ;({ regions, connect } = await startReading(stack, servers, {
    database: 'forwarding',
    schema,
    // These tests have no fault that ends a lease. On a busy machine, the default of 6 s can end inside their transactions,
    // because the servers and agents share one thread with the proxies and the clients.
    timing: { nodeLeaseMs: 20_000, regionLeaseMs: 30_000 },
    tables: [
      'accounts',
      'members',
      'mails',
      'labels',
      'cards',
      'tasks',
      { name: 'notes', via: ['mail', 'task'] },
      'roles',
      { name: 'implied', via: ['role', 'child'] },
    ],
  }))
  ;[us, eu] = servers.map(({ port }) => port)
  await regions.us.sql(`update accounts set note = 'of ' || tenant`)
  await regions.us.sql(`insert into people values (3, 'ann', 1), (4, 'bob', 57), (8, 'cyd', 2)`)
  // This role reaches the accounts only through the view, so the proxy's look-ups find nothing.
  for (const { database } of regions.sites)
    await (await database.session('postgres')).query('create role viewer role app')
  await restrict(57, 'eu', regions.us)
  await regions.settled(0)
}, 400_000)
afterAll(() => stack.disposeAsync())

it('forwards a read of all tenants, and each of its statements sees what was committed before it', async () => {
  const app = await connect()
  const before = await one(app, TOTAL)
  expect(before).toBe(1000)
  await app.query('begin')
  for (let paid = 1; paid <= 3; paid++) {
    // This lock holds the stream up, without hiding the table from the statement.
    await using stream = new AsyncDisposableStack()
    const holder = stream.adopt(await regions.eu.database.connect('postgres'), (db) => db.end())
    await holder.query('begin; lock public.members in share mode')
    await regions.until('the write', () => regions.us.sql(`update members set person = person; ${PAY}`))
    const total = one(app, TOTAL)
    // Another session's round trips give a wrong answer the time to arrive.
    await (await connect()).query('select from people')
    await holder.query('rollback')
    expect(await total).toBe(before + paid)
  }
  await app.query(PAY)
  await app.query('commit')
  expect(await one(app, TOTAL)).toBe(before + 4)
})

it('runs a statement with a key or a unique value at the owner of its row', async () => {
  const app = await connect()
  for (const sql of [BY_NOTE, `${BY_NOTE} for update`]) {
    expect(await one(app, sql, ['of 1'])).toEqual([1, us])
    expect(await one(app, sql, ['of 57'])).toEqual([57, eu])
    expect(await one(app, sql, ['of nobody'])).toBeUndefined()
  }
  expect((await app.query('update accounts set balance = balance where code = $1', [CODE[57]])).rowCount).toBe(1)
  const viewer = await connect('shop', '-crole=viewer')
  expect(await one(viewer, `select tenant::int from shown where note = 'of 57'`)).toBe(57)
  expect(await failure(viewer, `select from shown where note = 'of 1' for update`)).toMatch(/^0A000 .* locks rows/)
})

it.each([`rollback; ${TOTAL}`, `rollback to s; ${TOTAL}`, `rollback to s; ${TOTAL} where tenant = 57`])(
  'refuses what a failed transaction cannot take to another region: %s',
  async (sql) => {
    const app = await connect()
    expect(await failure(app, 'begin; savepoint s; select 1 / 0')).toMatch(/^22012/)
    expect(await failure(app, sql)).toMatch(/^0A000 /)
    await app.query('rollback')
  },
)

it('finds the tenant through a global row, also one that the transaction has written', async () => {
  const app = await connect()
  expect(await one(app, BY_PERSON, ['Ann'])).toEqual([1, us])
  expect(await one(app, BY_PERSON, ['Bob'])).toEqual([1, eu])
  expect(await one(app, BY_PERSON, ['nobody'])).toEqual([0, us])
  const lock =
    'select inet_server_port() from people join members on tenant = favorite where id = $1 for update of members'
  expect([await one(app, lock, [3]), await one(app, lock, [4])]).toEqual([us, eu])
  await app.query(`begin; ${PAY}; insert into people values (5, 'new', 1), (6, 'far', 57)`)
  expect(await one(app, BY_PERSON, ['new'])).toEqual([1, us])
  expect(await failure(app, BY_PERSON, ['far'])).toMatch(/^0A000 /)
  await app.query('rollback')
})

it('gives no result if a global row has come to name a restricted tenant since it was looked up', async () => {
  const [app, admin] = [await connect(), await regions.us.database.session('postgres')]
  await admin.query(`set application_name = 'meridian test'`)
  await app.query('begin')
  // The statement waits for this lock before it takes its snapshot. The look-up of the person does not.
  await admin.query('begin; lock public.members')
  const late = failure(app, BY_PERSON.replace('$1', `'late'`))
  const waits = `select true from pg_locks where relation = 'public.members'::regclass and not granted
    and pid in (select pid from pg_stat_activity, pg_stat_clear_snapshot() where query ~ 'upper.name')`
  await regions.until('it waits', () => one(admin, waits))
  await admin.query(`insert into public.people values (7, 'late', 57); commit`)
  expect(await late).toMatch(/^40001 .* may have changed while it ran/)
  await app.query('rollback')
  expect(await one(app, BY_PERSON, ['late'])).toEqual([1, eu])
})

it('reads and deletes across tenants after a write, unless another owner has a matching row', async () => {
  const app = await connect()
  const search = 'select count(*)::int from accounts where upper(note) = upper($1)'
  for (const write of [PAY, 'update people set name = name where id = 3']) {
    await app.query('begin')
    await app.query(write)
    expect([await one(app, search, ['Of 1']), await one(app, search, ['of nobody'])]).toEqual([1, 0])
    expect(await one(app, BY_NOTE, ['of nobody'])).toBeUndefined()
    expect((await app.query('delete from members where person in (1)')).rowCount).toBe(1)
    expect(await failure(app, 'delete from members where person in (2)')).toMatch(/^0A000 /)
    await app.query('rollback')
  }
})

it('probes a write that the complete copy has sent back to the owner of its rows', async () => {
  const app = await (await proxyOf(stack, regions, 'eu', 'forwarding')).connect()
  await app.query('insert into people (id) values (90)')
  await app.query('insert into members values (1, 90)')
  expect((await app.query('delete from members where person = 90')).rowCount).toBe(1)
  await app.query('delete from people where id = 90')
  await app.end()
})

it('sends a write that matches no row to the owner of the parent that it names', expectDeletesAtParent)

it('deletes old rows if only this database has any', async () => {
  const app = await connect('shop', '-ctimezone=Asia/Tokyo -cdatestyle=German')
  for (const time of [`now() - interval '1 year'`, 'current_timestamp - $1::interval', `'2001-01-01 00:00Z'`]) {
    await app.query(`begin; update members set joined = '2000-01-01' where tenant = 1`)
    const deleted = await app.query(`delete from members where joined <= ${time}`, time.includes('$') ? ['1 hour'] : [])
    expect(deleted.rowCount).toBe(1)
    expect(await failure(app, 'delete from members where joined < now()')).toMatch(/^0A000 /)
    await app.query('rollback')
  }
})

it('inserts a row without a tenant at the home', async () => {
  const app = await connect()
  expect(await one(app, 'insert into mails values (1, null) returning inet_server_port()')).toBe(us)
  expect(await one(app, 'insert into mails values (2, $1) returning inet_server_port()', [null])).toBe(us)
  expect(await one(app, 'insert into mails values (3, $1) returning inet_server_port()', [57])).toBe(eu)
})

it('upserts by an id that any tenant may have, unless the conflicting row has another owner', async () => {
  const app = await connect()
  const upsert =
    'insert into mails values ($1, $2) on conflict (id) do update set tenant = mails.tenant returning inet_server_port()'
  for (let round = 0; round < 2; round++)
    expect([await one(app, upsert, [11, 1]), await one(app, upsert, [12, 57])]).toEqual([us, eu])
  await app.query(`begin; ${PAY}`)
  expect(await failure(app, upsert, [12, 1])).toMatch(/^0A000 /)
  await app.query('rollback')
})

it('finds the tenant by a parent only if that has one', async () => {
  const app = await connect()
  await app.query('insert into mails values (21, null)')
  await app.query('insert into mails values (22, 1)')
  for (const row of ['1, 21', '57, 21', '1, 22']) await app.query(`insert into labels values (${row})`)
  const count = 'select array[count(*)::int, inet_server_port()] from labels where mail = $1'
  expect([await one(app, count, [21]), await one(app, count, [22])]).toEqual([
    [2, eu],
    [1, us],
  ])
})

it('copies rows of a local tenant, and stores no row of the restricted one', async () => {
  const [app, admin] = [await connect(), await regions.us.database.session('postgres')]
  const copy = async (database: string, rows: string) => {
    const peer = await rawSession(app.port, database)
    const data = [message(CLIENT.copyData, Buffer.from(rows)), message(CLIENT.copyDone)]
    peer.socket.write(
      Buffer.concat([query('copy accounts (tenant, note) from stdin csv; /* of */ ; -- a file'), ...data]),
    )
    const got = await answers(peer, isReady)
    peer.end()
    return got
  }
  expect(await copy('shop', '1,public\n2,other\n')).toEqual(['G', 'C', 'Z I'])
  for (const database of ['shop', 'shop/1'])
    for (const rows of ['57,secret\n', '1,undone\n57,secret\n'])
      expect(await copy(database, rows)).toEqual(['G', 'E 0A000', 'Z I'])
  expect(await copy('shop/57', '57,secret\n')).toEqual(['G', 'C', 'Z I'])
  await admin.query('checkpoint')
  const isStored = `select position($1::bytea in pg_read_binary_file(pg_relation_filepath('public.accounts'))) > 0`
  expect([await one(admin, isStored, ['secret']), await one(admin, isStored, ['public'])]).toEqual([false, true])
  expect(await one(app, `select string_agg(note, ' ' order by note) from accounts where note !~ '^of'`)).toBe(
    'other public secret',
  )
})

/** Starts the proxy of a region, and counts the round trips of one application's connections to the other region. */
async function countingProxy(site: 'us' | 'eu', application: string) {
  const [counter, port] = [stack.use(new WireCounter()), site === 'us' ? eu : us]
  const via = await counter.listen(port, application)
  const wayTo = async (address: string) => (address.endsWith(`:${port}`) ? { via } : {})
  const proxy = await proxyOf(stack, regions, site, 'forwarding', undefined, wayTo)
  const app = new pg.Client({ ...proxy.login, database: 'shop', application_name: 'counted' })
  await app.on('error', () => {}).connect()
  onTestFinished(() => app.end())
  return { app, counter }
}

describe.each(['simple', 'extended', 'prepared'])('in the %s protocol', (protocol) => {
  const send = async (app: pg.Client, text: string) => {
    const name = protocol === 'prepared' ? createHash('md5').update(text).digest('hex') : undefined
    return (await app.query({ text, queryMode: protocol, name, rowMode: 'array' })).rows.flat()
  }
  const LOCAL = 'select balance from accounts where tenant = 1'

  // Each forwarded read takes one more round trip, in which the owners are probed and the complete copy is polled.
  it.each([
    ['a read that the probes settle', ['select from members where person = 1'], 0],
    ['a forwarded read', [TOTAL], 1],
    // The return costs the rollback, in place of the commit. A Parse is sent before its Bind shows the tenant.
    ['a transaction that returns', ['begin', TOTAL, LOCAL, LOCAL, LOCAL, 'commit'], protocol === 'extended' ? 3 : 2],
  ])('%s keeps to its round trips in the distant session', async (_, texts, roundTrips) => {
    const { app, counter } = await countingProxy('us', 'counted')
    const measure = async () => {
      counter.reset()
      for (const text of [...texts, ...texts]) await send(app, text)
      return counter.roundTrips / 2
    }
    await expect.poll(measure, { interval: 1 }).toBe(roundTrips)
  })

  it.each(['us', 'eu'] as const)('a worker in %s gets the jobs of both owners, each at its owner', async (site) => {
    const [{ app }, ownerOf] = [await countingProxy(site, ''), { 1: us, 57: eu }]
    for (const tenant of [1, 57])
      await app.query(`insert into tasks values (${tenant}, ${tenant}) on conflict do nothing`)
    const next = 'select id from tasks t where due or queue = 9 order by id limit 1 for update skip locked'
    const row = 'tenant::int, inet_server_port()'
    for (const sql of [next.replace('id', row), `update tasks set due = true where id = (${next}) returning ${row}`]) {
      // No job is ever finished, so the first in the queue would starve the other.
      const served = new Set<number>()
      while (served.size < 2) {
        await send(app, 'begin')
        const [tenant, port] = await send(app, sql)
        expect(port).toBe(ownerOf[tenant])
        await send(app, 'commit')
        served.add(tenant)
      }
    }
  })
})

it('answers a query in a failed transaction that mentions a statement prepared since the last visit', async () => {
  const app = await connect()
  await app.query(TOTAL)
  await app.query({ text: 'select 7', name: 'seven' })
  await app.query('begin')
  await app.query(TOTAL)
  expect(await failure(app, 'select 1 / 0')).toMatch(/^22012/)
  expect(await failure(app, `select 'failed to execute seven'`)).toMatch(/^25P02/)
  await app.query('rollback')
})

it("does not take the tenant of a refused child for that of its global parent, and miss the other's children", async () => {
  const { app } = await countingProxy('eu', '')
  await app.query('insert into mails values (31, null)')
  await app.query('insert into tasks values (71, 1, 7, false)')
  await app.query('insert into tasks values (72, 57, 7, false)')
  for (const task of [71, 72]) await app.query(`insert into notes (id, mail, task) values (${task}, 31, ${task})`)
  expect(await failure(app, `update notes set body = 'x' where mail = 31`)).toMatch(/^0A000 /)
})

it("keeps the client's unnamed statement when it has limited a worker to owned rows", async () => {
  const peer = await rawSession((await connect()).port, 'shop')
  onTestFinished(() => peer.end())
  const poll = parseStatement('poll', 'select from tasks where queue = 9 for update skip locked')
  const run = (name: string) => [bind(name), execute(), SYNC]
  peer.socket.write(Buffer.concat([poll, parseStatement('', 'select 1'), ...run('poll')]))
  expect(await answers(peer, isReady)).toEqual(['1', '1', '2', 'C', 'Z I'])
  peer.socket.write(Buffer.concat(run('')))
  expect(await answers(peer, isReady)).toEqual(['2', 'D 1', 'C', 'Z I'])
})

it("gives no result if a lock has reached the copy of another owner's row since the probes", async () => {
  const [{ app }, admin] = [await countingProxy('eu', ''), await regions.eu.database.session('postgres')]
  await app.query('begin')
  // The statement waits for this lock before it takes its snapshot. The probes do not read that table.
  await admin.query('begin; lock public.people')
  const late = failure(app, 'select id from tasks where queue = 5 and (select count(*) from people) > 0 for update')
  const waits = `select true from pg_locks where relation = 'public.people'::regclass and not granted`
  await regions.until('it waits', () => one(admin, waits))
  await regions.us.sql('insert into tasks values (5, 1, 5, false)')
  await regions.until('the row has arrived', () => one(admin, 'select true from public.tasks where id = 5'))
  await admin.query('commit')
  expect(await late).toMatch(/^40001 .* may have changed while it ran/)
})

it('asks for a receipt, and not only for heartbeats, before each delete that names no tenant', async () => {
  const { app, counter } = await countingProxy('eu', 'meridian receipts')
  const measure = async () => {
    counter.reset()
    for (let run = 0; run < 5; run++) await app.query('delete from tasks where queue = 6')
    return counter.statements
  }
  await expect.poll(measure).toBeGreaterThanOrEqual(5)
  await app.query('begin')
  for (const id of [61, 62]) {
    await regions.us.sql(`insert into tasks values (${id}, 1, 6, false)`)
    expect((await app.query('delete from tasks where queue = 6')).rowCount).toBe(1)
  }
  await app.query('commit')
})

it('forwards a read whose probes are slow, and keeps its session', async () => {
  const [app, admin] = [await connect(), await regions.us.database.session('postgres')]
  await admin.query('begin; lock public.cards')
  onTestFinished(async () => void (await admin.query('rollback')))
  expect(await one(app, 'select inet_server_port(), count(*) from cards where tenant > 0')).toBe(eu)
})

it('serves a local tenant while the complete copy is cut off, and holds a read of all until that is current', async () => {
  const [app, waiting] = [await connect(), await connect()]
  const before = await one(waiting, TOTAL)
  regions.cutStreams('eu', true)
  onTestFinished(() => regions.cutStreams('eu', false))
  await app.query('update accounts set balance = balance + 1 where note = $1', ['of 1'])
  const total = one(waiting, TOTAL)
  expect(await one(app, BY_NOTE, ['of 1'])).toEqual([1, us])
  expect(await one(app, BY_NOTE.replace('note = $1', 'lower(note) = lower($1)'), ['Of 1'])).toEqual([1, us])
  expect(await one(app, BY_PERSON, ['ann'])).toEqual([1, us])
  regions.cutStreams('eu', false)
  expect(await total).toBe(before + 1)
})

it('asks each owner for a key, and refuses a read of all tenants, when no database may hold them all', async () => {
  await restrict(2, 'us', regions.eu)
  const app = await connect()
  expect(await failure(app, TOTAL)).toMatch(/^0A000 .* no other owner has them all/)
  // A row is known to exist nowhere only while the proxy's polls of all owners are recent.
  expect(await regions.until('the answer', () => app.query(BY_NOTE, ['of nobody']))).toMatchObject({ rows: [] })
  for (const first of ['select', 'begin']) {
    await app.query(first)
    for (let round = 0; round < 3; round++) {
      expect(await one(app, BY_NOTE, ['other'])).toEqual([2, us])
      expect(await one(app, BY_NOTE, ['of 57'])).toEqual([57, eu])
    }
    expect((await app.query('update accounts set balance = 5 where note = $1', ['other'])).rowCount).toBe(1)
  }
  await app.query('commit')
  expect(await failure(await connect('shop', '-crole=viewer'), `select from shown where note = 'of 57'`)).toMatch(
    /^0A000/,
  )
  expect(await one(app, 'select count(*)::int from accounts where tenant = 57')).toBe(2)
})

it('runs a join from a global row at the only owner that has rows for it, when no database has all', async () => {
  const app = await connect()
  const ofMember = `select distinct array[tenant::int, inet_server_port()] from accounts
    where tenant in (select favorite from people where id = $1 union select tenant from members where person = $2)`
  for (const first of ['select', 'begin']) {
    await app.query(first)
    expect(await one(app, ofMember, [1, 1])).toEqual([1, us])
    expect(await one(app, ofMember, [2, 2])).toEqual([57, eu])
    expect(await one(app, ofMember, [9, 9])).toBeUndefined()
    expect((await app.query('update members set person = person where person = 2')).rowCount).toBe(1)
    // eu is a standby of tenant 1, but no database has the tenants 2 and 57.
    const both = await app.query({ text: `${ofMember} order by 1`, values: [3, 2], rowMode: 'array' })
    expect(both.rows).toEqual([[[1, eu]], [[57, eu]]])
    expect(await failure(app, ofMember, [8, 2])).toMatch(/^0A000 /)
  }
  await app.query('rollback')
  await app.query('begin isolation level repeatable read')
  expect(await one(app, BY_PERSON, ['ann'])).toEqual([1, us])
  expect(await failure(app, ofMember, [1, 1])).toMatch(/^0A000 /)
  await app.query('rollback')
})

it('finds the owner of a parent without children when no database has all tenants', expectDeletesAtParent)

it('changes a global row after a delete that has found no row of a restricted tenant', async () => {
  const app = await (await proxyOf(stack, regions, 'eu', 'forwarding')).connect()
  onTestFinished(() => app.end())
  await app.query('insert into people (id) values (91)')
  await app.query('begin')
  expect((await app.query('delete from members where tenant = 57 and person = 91')).rowCount).toBe(0)
  expect((await app.query(`update people set name = 'gone' where id = 91`)).rowCount).toBe(1)
  await app.query('commit')
  expect(await regions.us.sql('select name from people where id = 91')).toEqual([{ name: 'gone' }])
})

/** Keeps eu from applying anything that us commits from now on, without hiding a table from the statements. */
async function holdStream(): Promise<AsyncDisposable> {
  const holder = await regions.eu.database.connect('postgres')
  await holder.query('begin; lock public.members in share mode')
  await regions.until('the write', () => regions.us.sql('update members set person = person where tenant = 1'))
  return { [Symbol.asyncDispose]: () => holder.end() }
}

async function connectInEu(options = {}): Promise<pg.Client> {
  const app = await (await proxyOf(stack, regions, 'eu', 'forwarding', undefined, undefined, options)).connect()
  onTestFinished(() => app.end())
  return app
}

describe('eu lacks tenant 2, and reads its copy of tenant 1 together with its own tenant', () => {
  const BOTH = 'select sum(balance)::int from accounts where tenant in (1, 57)'
  const PAY_ONE = `${PAY} and code = '${CODE[1]}'`

  /** Commits a change in us that eu gets only when the read is waiting for it. */
  async function readAfter<T>(change: string, read: () => Promise<T>): Promise<T> {
    const admin = await regions.us.database.session('postgres')
    let result: Promise<T>
    {
      await using _ = await holdStream()
      await regions.us.sql(change)
      const isAsked = `select true from pg_stat_activity where application_name = 'meridian receipts' and query_start > $1`
      const now = await one(admin, 'select now()::text')
      result = read()
      await regions.until('a receipt is requested', () => one(admin, isAsked, [now]))
      // Another session's round trips give a wrong answer the time to arrive.
      await (await connect()).query('select from people')
    }
    return result
  }

  it.each([
    ['names', BOTH],
    ['gives keys of', `select sum(balance)::int from accounts where code in ('${CODE[1]}', '${CODE[57]}')`],
    ['searches', `select sum(balance)::int from accounts where note in ('of 1', 'of 57', 'of nobody')`],
  ])('a read that %s both tenants sees each earlier commit, also after a write', async (_, sql) => {
    const app = await connectInEu()
    const before = await one(app, sql)
    expect(await readAfter(PAY_ONE, () => one(app, sql))).toBe(before + 1)
    await app.query(`begin; update accounts set balance = balance + 10 where note = 'of 57' and tenant = 57`)
    expect(await readAfter(PAY_ONE, () => one(app, sql))).toBe(before + 12)
    await app.query('rollback')
  })

  it('counts the read as one that has waited for another region', async () => {
    const statements = new SeenStatements()
    await (await connectInEu({ statements })).query(BOTH)
    await expect.poll(() => statements.crossings()).toMatchObject([{ outcome: 'waited', reason: 'awaits-owner' }])
  })

  it('does not trust a stale look-up of a value that has passed to the tenant that it lacks', async () => {
    const app = await connectInEu()
    const sql = `select count(*)::int from accounts where note in ('passing', 'of 57')`
    await regions.us.sql(`insert into accounts (tenant, note) values (1, 'passing')`)
    expect(await one(app, sql)).toBe(2)
    const pass = `delete from accounts where note = 'passing'; insert into accounts (tenant, note) values (2, 'passing')`
    expect(await readAfter(pass, () => failure(app, sql))).toMatch(/^0A000 .* no other owner has them all/)
  })

  // Probes cannot find the tenants of this join, because they would have to send a tenant's texts to another region.
  it('brings a transaction back from the owner that has only some keys of a batch', async () => {
    const app = await connectInEu()
    for (const tenant of [1, 57]) {
      await app.query(`insert into roles values ('admin ${tenant}', ${tenant}), ('user ${tenant}', ${tenant})`)
      await app.query(`insert into implied values ('admin ${tenant}', 'user ${tenant}')`)
    }
    const batch =
      'select array_agg(r.id order by r.id) from implied i join roles r on r.id = i.child where i.role = any ($1)'
    await app.query('begin')
    expect(await one(app, 'select inet_server_port() from roles where tenant = 1')).toBe(us)
    expect(await one(app, batch, [['admin 1', 'admin 57']])).toEqual(['user 1', 'user 57'])
    expect(await one(app, 'select inet_server_port() from roles where tenant = 1')).toBe(us)
    expect(await failure(app, batch, [['admin 1', 'admin 57', 'nobody']])).toMatch(
      /^0A000 .* no other owner has them all/,
    )
  })

  it('refuses the read if the copy stays late', async () => {
    const app = await connectInEu({ limits: { holdMs: 3_000, drainMs: 0 } })
    await regions.until('the first read', () => app.query(BOTH))
    await using _ = await holdStream()
    expect(await failure(app, BOTH)).toMatch(/^57P03 .* no current copy/)
  })

  const changeCopies = (fields: object): string =>
    `update meridian.copy set document = (document::jsonb || '${JSON.stringify(fields)}')::json`
  const [SOURCE, NO_SOURCE] = [
    [expect.any(String), expect.any(Number)],
    [null, null],
  ]

  it.each([
    ['an owned tenant', [57], 'select', []],
    ['a copy that follows its owner', [1, 57], 'select', [SOURCE]],
    ['a tenant without a copy', [1, 2, 57], 'select', null],
    ['a tenant that is set aside', [1], changeCopies({ refusal: {} }), null],
    ['a copy that is being filled', [1], changeCopies({ state: 'copying' }), [NO_SOURCE]],
    ['a copy that may differ', [1], changeCopies({ unproven: { difference: 1 } }), [NO_SOURCE]],
    ['a stream that lacks a table', [1], `update meridian.mark set tables = 'other'`, [NO_SOURCE]],
    ['a frozen tenant', [57], `update meridian.shard set state = 'frozen'`, [NO_SOURCE]],
    ['a tenant without a write lease', [57], 'update meridian.shard set lease = null', [NO_SOURCE]],
  ])('the database reports the sources of %s', async (_, tenants, change, sources) => {
    const admin = await regions.eu.database.connect('postgres')
    onTestFinished(() => admin.end())
    const keys = tenants.map((tenant) => Buffer.from(keyOfTenant('bigint', String(tenant)), 'latin1').toString('hex'))
    await admin.query(`begin; ${change}`)
    const { rows } = await admin.query(`select (${COPY_LEASE.sourcesSql(keys)})::text as json`)
    expect(JSON.parse(rows[0].json)).toEqual(sources)
  })
})
