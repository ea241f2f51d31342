import pg from 'pg'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { ServerConnection } from '../../../packages/postgres-proxy/src/server-connection.ts'
import { one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { startWithUnreadRegion } from '../../support/postgres-first-session.ts'
import { proxyOf } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { WireCounter } from '../../support/wire-counter.ts'

const servers = sharedServers(3)
const stack = new AsyncDisposableStack()
let regions: Awaited<ReturnType<typeof startWithUnreadRegion>>

beforeAll(async () => void (regions = await startWithUnreadRegion(stack, servers)), 400_000)
afterAll(() => stack.disposeAsync())

it('does not wait for a region without sessions, whose first sessions still read the row', () =>
  regions.expectFirstSessionsToRead())

it('holds a statement that is sent ahead to an unread region, until that has caught up', async () => {
  const { ap, until } = regions
  const token = async () => (await ap.sql(`select meridian.open_token('90') as token`))[0].token
  await ap.sql('set meridian.watched = on')
  await until('the fence looks closed', async () => (await regions.becomeUnread()) && (await token()) === null)
  await until('it opens', async () => (await token()) !== null)
  await ap.sql('reset meridian.watched')
})

it('waits for a region with a session that bypasses the proxies', async () => {
  await regions.becomeUnread()
  const app = await regions.ap.connectApp()
  await app.query(`set application_name = 'reports'`)
  const noticed = 'select from meridian.read_at where last_value > 0'
  await regions.until('ap notices it', async () => (await regions.ap.sql(noticed)).length > 0)
  await regions.until('the home waits for ap', async () => !(await regions.isUnread()))
  await app.end()
})

it('waits for a region whose agent is stopped, and only once if that region does not confirm', async () => {
  const { ap, us, until } = regions
  await using own = new AsyncDisposableStack()
  await regions.becomeUnread()
  await ap.stopAgent('planned')
  own.defer(() => ap.startAgent())
  const marks = `select from meridian.stream s join meridian.mark m on m.term = split_part(s.name, '_', 2)
    where s.document ->> 'source' = 'ap-pg' and m.wall_ms < meridian.now_ms() - 3000`
  await until('the marks of ap are old', async () => (await us.sql(marks)).length > 0)
  {
    await using _ = await regions.holdStream(ap)
    expect(await regions.signUp()).toBeUndefined()
    const overdue = () => us.sql(`select lsn from meridian.overdue_reader where node = 'ap-pg'`)
    const first = await overdue()
    expect(first).toHaveLength(1)
    expect(await regions.signUp()).toBeUndefined()
    expect(await overdue()).toEqual(first)
  }
  const id = await until('a commit has no warning', () => regions.signUp())
  expect(await ap.sql(`select from people where id = ${id}`)).toHaveLength(1)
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
      .then((id) => id && regions.eu.sql(`select from people where id = ${id}`))
      .finally(() => (hasEnded = true))
    await regions.until('the home answers', () => hasEnded || isLeftToProxy())
    // This query queues behind the read of a write that was acknowledged too early.
    await regions.eu.sql('select')
    await stream.disposeAsync()
    const rows = await read
    return rows !== undefined && isLeftToProxy() && { found: rows }
  })
  expect(found).toHaveLength(1)
})

it.each(['read committed', 'repeatable read'])(
  'waits after a COMMIT for a region with sessions, under %s',
  async (level) => {
    const { ap, us, until } = regions
    const [reader, writer] = [await regions.connect('shop/90'), await regions.connect('shop/1')]
    await reader.query('select from people')
    await writer.query(`set default_transaction_isolation = '${level}'`)
    const admin = stack.adopt(await us.database.connect('postgres'), (db) => db.end())
    const waiting = `select from pg_stat_activity where wait_event = 'PgSleep' and query like '%await_readers()%'`
    let [id, hasWarning] = [level.length * 100, false]
    writer.on('notice', () => (hasWarning = true))
    const { rowCount } = await until('a commit has waited, and ended in time', async () => {
      await using stream = new AsyncDisposableStack()
      stream.use(await regions.holdStream(ap))
      let hasEnded = (hasWarning = false)
      await writer.query(`begin; insert into people values (${++id})`)
      const commit = writer.query('commit').finally(() => (hasEnded = true))
      await until('the home waits', async () => hasEnded || (await admin.query(waiting)).rowCount === 1)
      await ap.sql('select')
      const hasWaited = !hasEnded
      await stream.disposeAsync()
      await commit
      return hasWaited && !hasWarning && (await reader.query(`select from people where id = ${id}`))
    })
    expect(rowCount).toBe(1)
  },
)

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
