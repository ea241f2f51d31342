import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { answers, isReady, query, rawSession } from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { CLIENT, message } from '../../../packages/postgres-proxy/src/wire/messages.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { CODE, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// Tenant 57 is restricted to `eu`, which keeps a copy of all others. The proxy and tenant 1 are in `us`.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let regions, connect, us, eu
const TOTAL = 'select sum(balance)::int from accounts'
const PAY = 'update accounts set balance = balance + 1 where tenant = 1'
const BY_NOTE = 'select array[tenant::int, inet_server_port()] from accounts where note = $1'

async function restrict(tenant: number, to: string, lacking): Promise<void> {
  const line = `tenant restrict shop/${tenant} --to ${to}`
  await regions.until('the restriction', () => regions.command(line), MOVE_ABORTED)
  const isGone = async () => (await lacking.sql(`select from accounts where tenant = ${tenant}`)).length === 0
  await regions.until('the copy is deleted', isGone)
}

beforeAll(async () => {
  const schema = `${SCHEMA}; create unique index on accounts (note);
    create table mails (id int primary key, tenant bigint); alter table mails replica identity full;
    create view shown as select tenant, note from accounts; grant select, update on shown to public`
  ;({ regions, connect } = await startReading(stack, servers, {
    database: 'forwarding',
    schema,
    tables: ['accounts', 'members', 'mails'],
  }))
  ;[us, eu] = servers.map(({ port }) => port)
  await regions.us.sql(`update accounts set note = 'of ' || tenant`)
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

it('inserts a row without a tenant at the home', async () => {
  const app = await connect()
  expect(await one(app, 'insert into mails values (1, null) returning inet_server_port()')).toBe(us)
  expect(await one(app, 'insert into mails values (2, $1) returning inet_server_port()', [null])).toBe(us)
  expect(await one(app, 'insert into mails values (3, $1) returning inet_server_port()', [57])).toBe(eu)
})

it('copies rows of a local tenant, and stores no row of the restricted one', async () => {
  const [app, admin] = [await connect(), await regions.us.database.session('postgres')]
  const copy = async (database: string, rows: string) => {
    const peer = await rawSession(app.port, database)
    const data = [message(CLIENT.copyData, Buffer.from(rows)), message(CLIENT.copyDone)]
    peer.socket.write(Buffer.concat([query('copy accounts (tenant, note) from stdin csv;\n'), ...data]))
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

it('serves a local tenant while the complete copy is cut off, and holds a read of all until that is current', async () => {
  const [app, waiting] = [await connect(), await connect()]
  const before = await one(waiting, TOTAL)
  regions.cutStreams('eu', true)
  onTestFinished(() => regions.cutStreams('eu', false))
  await app.query('update accounts set balance = balance + 1 where note = $1', ['of 1'])
  const total = one(waiting, TOTAL)
  expect(await one(app, BY_NOTE, ['of 1'])).toEqual([1, us])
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
