import pg from 'pg'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { ServerConnection } from '../../../packages/postgres-proxy/src/server-connection.ts'
import { one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { startWithReaders } from '../../support/postgres-readers.ts'
import { proxyOf } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import type { Site } from '../../support/postgres-regions.ts'
import { WireCounter } from '../../support/wire-counter.ts'

const WAITING = `select from pg_stat_activity where wait_event = 'PgSleep' and query like '%await_readers()%'`
const SHORT_HOLD = { limits: { holdMs: 3_000, drainMs: 0 } }
const servers = sharedServers(3)
const stack = new AsyncDisposableStack()
let regions: Awaited<ReturnType<typeof startWithReaders>>

beforeAll(async () => void (regions = await startWithReaders(stack, servers)), 400_000)
afterAll(() => stack.disposeAsync())

beforeEach(async () => void (await regions.allListed()))

const hasPerson = async (site: Site, id: number) => (await site.sql(`select from people where id = ${id}`)).length > 0
const ranges = async () => {
  const listed: { start: string; owner: string }[] = JSON.parse(await regions.command('range list shop --json')).ranges
  return listed.map(({ start, owner }) => `${Number(start)} ${owner}`)
}

it('has given the global rows a range of their own at the first move', async () => {
  expect(await ranges()).toEqual(['0 us', '1 us', '57 eu', '58 us', '90 ap', '91 us'])
})

it('acknowledges a write only when all readers have it', async () => {
  for (let count = 0; count < 20; count++) {
    const id = await regions.signUp()
    expect(await Promise.all([hasPerson(regions.eu, id), hasPerson(regions.ap, id)])).toEqual([true, true])
  }
})

it('refuses a global write that bypasses the proxies, unless its session is named for that', async () => {
  const app = await regions.us.connectApp()
  await app.query(`set application_name = 'reports'`)
  await expect(app.query('insert into people values (50)')).rejects.toMatchObject({
    code: '0A000',
    detail: expect.stringContaining('direct-global-write'),
  })
  await app.query('update accounts set balance = 1 where tenant = 1')
  await app.query(`set application_name = 'meridian import'; insert into people values (50)`)
  await app.end()
})

it('lets a repeated delete wait for the readers, although it finds no row', async () => {
  const { us, ap, until } = regions
  const [id, app] = [await regions.signUp(), await regions.connect('shop/1')]
  await using stream = new AsyncDisposableStack()
  stream.use(await regions.holdStream(ap))
  await us.sql(`delete from people where id = ${id}`)
  let hasEnded = false
  const again = app.query(`delete from people where id = ${id}`).finally(() => (hasEnded = true))
  const admin = stack.adopt(await us.database.connect('postgres'), (db) => db.end())
  await until('the home waits', async () => hasEnded || (await admin.query(WAITING)).rowCount === 1)
  expect(hasEnded).toBe(false)
  await stream.disposeAsync()
  expect((await again).rowCount).toBe(0)
  expect(await hasPerson(ap, id)).toBe(false)
})

it('goes on without a reader whose stream is cut, but only when that may read no longer', async () => {
  const { ap, us } = regions
  const reader = await (
    await proxyOf(stack, regions, 'ap', ap.database.name, undefined, undefined, SHORT_HOLD)
  ).connect()
  const find = (id: number) => reader.query(`select from people where id = ${id}`)
  await find(1)
  // With the default limits, the wait outlasts a single exchange with the database.
  const { connect } = await proxyOf(stack, regions, 'us', us.database.name, undefined, undefined, { limits: {} })
  const [writer, id] = [await connect(), 55]
  regions.cutStreams('ap', true)
  onTestFinished(() => regions.cutStreams('ap', false))
  await writer.query(`insert into people values (${id})`)
  expect([await regions.mayRead(ap), await hasPerson(ap, id)]).toEqual([false, false])
  expect(await regions.awaitedBy(us)).toEqual(['eu-pg'])
  await expect(find(id)).rejects.toMatchObject({ code: '57P03' })
  // Its own tenant needs no right.
  await reader.query('select from accounts where tenant = 90')

  regions.cutStreams('ap', false)
  await regions.until('ap may read again', () => regions.mayRead(ap))
  expect((await find(id)).rowCount).toBe(1)
})

it("waits for the writer's own region in the proxy, so that the home needs no confirmation from there", async () => {
  using asked = vi.spyOn(ServerConnection.prototype, 'askEach')
  const isLeftToProxy = () => JSON.stringify(asked.mock.settledResults).includes('["near is behind","true"]')
  const { found } = await regions.until('the home has answered before eu has the row', async () => {
    asked.mockClear()
    await using stream = new AsyncDisposableStack()
    stream.use(await regions.holdStream(regions.eu))
    let hasEnded = false
    const read = regions
      .signUp()
      .then((id) => regions.eu.sql(`select from people where id = ${id}`))
      .finally(() => (hasEnded = true))
    await regions.until('the home answers', () => hasEnded || isLeftToProxy())
    // This query queues behind the read of a write that was acknowledged too early.
    await regions.eu.sql('select')
    await stream.disposeAsync()
    const rows = await read
    return isLeftToProxy() && { found: rows }
  })
  expect(found).toHaveLength(1)
})

it.each(['read committed', 'repeatable read'])('waits after a COMMIT for a reader, under %s', async (level) => {
  const { ap, us, until } = regions
  const [reader, writer] = [await regions.connect('shop/90'), await regions.connect('shop/1')]
  await reader.query('select from people')
  await writer.query(`set default_transaction_isolation = '${level}'`)
  const admin = stack.adopt(await us.database.connect('postgres'), (db) => db.end())
  const id = level.length * 100
  await using stream = new AsyncDisposableStack()
  stream.use(await regions.holdStream(ap))
  let hasEnded = false
  await writer.query(`begin; insert into people values (${id})`)
  const commit = writer.query('commit').finally(() => (hasEnded = true))
  await until('the home waits', async () => hasEnded || (await admin.query(WAITING)).rowCount === 1)
  expect(hasEnded).toBe(false)
  await stream.disposeAsync()
  await commit
  expect((await reader.query(`select from people where id = ${id}`)).rowCount).toBe(1)
})

it('ignores the slot that a subscription has left behind', async () => {
  const { eu, until } = regions
  const [{ slot }] = await eu.sql(`select 'meridian_000000000000_' || split_part(name, '_', 2) as slot
    from meridian.filter where reader = 'us-pg' limit 1`)
  await eu.sql(`select pg_create_logical_replication_slot($1, 'pgoutput')`, [slot])
  const exists = async () => (await eu.sql('select from pg_replication_slots where slot_name = $1', [slot])).length > 0
  await eu.sql('select meridian.ask_readers()')
  await until('us has confirmed', async () => (await eu.sql(`select where meridian.await_readers('us-pg')`)).length > 0)
  expect(await exists()).toBe(true)
  await eu.sql('select pg_drop_replication_slot($1)', [slot])
})

it('refuses a global write that has read a copy which was sealed without a barrier', async () => {
  const { us } = regions
  const key = `convert_to(lpad('57', 19, '0'), 'UTF8')`
  const visit = async (changes: string) => {
    try {
      await us.sql(
        `begin; update meridian.copy set document = (document::jsonb || '${changes}')::json where start_key = ${key};
         select set_config('meridian.visitor', 'x' || encode(${key}, 'hex'), true);
         insert into people values (99); select from accounts; select meridian.check_visit()`,
      )
    } finally {
      await us.sql('rollback')
    }
  }
  await visit('{"state": "sealed", "position": {"barrier": "b"}}')
  await expect(visit('{"state": "sealed"}')).rejects.toThrow('the home has no copy of its tenant')
})

it.each(['shop', 'shop/57'])('budget: a global write from afar takes 3 round trips in %s', async (name) => {
  await using own = new AsyncDisposableStack()
  const home = own.use(new WireCounter())
  const via = await home.listen(servers[0].port, 'counted')
  const wayTo = async (address: string) => (address.endsWith(`:${servers[0].port}`) ? { via } : {})
  const { login } = await proxyOf(own, regions, 'eu', regions.eu.database.name, undefined, wayTo)
  const app = new pg.Client({ ...login, database: name, application_name: 'counted' })
  await app.on('error', () => {}).connect()
  let ids = 0
  using asked = vi.spyOn(ServerConnection.prototype, 'askEach')
  /** Counts the session's round trips to the home, and its waits for the home to apply the commits of eu. */
  const roundTrips = async (sql: string, isBlock: boolean): Promise<number> => {
    asked.mockClear()
    home.reset()
    if (isBlock) await app.query('begin')
    await app.query(sql, [name.length * 1000 + ++ids])
    if (isBlock) await app.query('commit')
    await app.query('select from people')
    const waits = asked.mock.calls.filter(([batches]) => Buffer.concat(batches).includes('await_readers($1)'))
    return home.roundTrips + waits.length
  }
  for (const sql of ['insert into people values ($1)', 'update people set id = id where id in (1, $1)']) {
    // The first write logs in at the home, and a cache of the proxy may expire during another.
    for (const isBlock of [false, true]) {
      const counts: number[] = []
      while (counts.length < 8 && !counts.includes(3)) counts.push(await roundTrips(sql, isBlock))
      expect.soft(counts, `${sql}, in a block: ${isBlock}`).toContain(3)
    }
  }
})

it('reads the columns of a global table without generated values once in a transaction', async () => {
  const app = await regions.us.connectApp()
  const scans = () => one(app, `select pg_stat_get_xact_numscans('pg_attribute_relid_attnum_index'::regclass)::int`)
  const scansFor = async (first: number, relayed: string) => {
    await app.query(`set local meridian.relayed = ${relayed}`)
    const before = await scans()
    await app.query(`insert into people select generate_series(${first}, ${first + 199})`)
    return (await scans()) - before
  }
  await app.query('begin')
  await scansFor(10_000, 'on')
  expect((await scansFor(20_000, 'on')) - (await scansFor(30_000, 'off'))).toBeLessThan(100)
  await app.end()
})

it('lets a reader take the global rows of a lost home over by itself, and leaves the tenants to a person', async () => {
  const { eu, ap, us, until } = regions
  const id = await regions.signUp()
  const readers = await Promise.all([regions.connect(), (await regions.startProxy('ap')).connect()])
  regions.cutOff('us', true)
  let hasWritten = false
  const reads = readers.map(async (reader) => {
    const counts = new Set<number | null>()
    while (!hasWritten) counts.add((await reader.query(`select pg_sleep(0.1) from people where id = ${id}`)).rowCount)
    return [...counts]
  })
  await until('a reader has taken over', async () => (await ranges())[0] !== '0 us')
  const writer = await regions.connect()
  await writer.query('insert into people values (60)').finally(() => (hasWritten = true))
  expect(await Promise.all(reads)).toEqual([[1], [1]])
  for (const reader of readers) expect((await reader.query('select from people where id = 60')).rowCount).toBe(1)
  const [first, ...others] = await ranges()
  expect(others).toEqual(['1 us', '57 eu', '58 us', '90 ap', '91 us'])
  expect(await regions.mayRead(us)).toBe(false)

  regions.cutOff('us', false)
  await regions.allListed(first === '0 eu' ? eu : ap)
  expect(await hasPerson(us, 60)).toBe(true)
  expect(await regions.lost()).toEqual([])
})
