import { once } from 'node:events'
import { createConnection, createServer } from 'node:net'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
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
import { OPENING, packet } from '../../../packages/postgres-proxy/src/wire/messages.ts'
import { Peer } from '../../../packages/postgres-proxy/src/wire/peer.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { proxyOf, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// `us` is the home, and owns tenant 1. Tenant 57 is in `eu`. Each region has a proxy.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
const opened = []
let regions, proxies, admin
const pay = (tenant: number) => `update accounts set balance = balance + 1 where tenant = ${tenant}`
const balance = (tenant: number) => `select balance from accounts where tenant = ${tenant}`
const LOCKS = `from pg_locks where locktype = 'advisory' and classid = 0
  and database = (select oid from pg_database where datname = current_database())`
const held = () => one(admin, `select array(select objid || ' ' || mode ${LOCKS} and granted order by 1)`)
const until = (db, sql: string) => regions.until(sql, () => one(db, sql))
const untilWaiting = () => until(admin, `select count(*) > 0 ${LOCKS} and not granted`)
const untilFree = () => until(admin, `select count(*) = 0 ${LOCKS}`)

async function connect(region: string, ...login: string[]) {
  opened.push(await proxies[region].connect(...login))
  return opened.at(-1)
}

async function run(db, ...statements: string[]): Promise<void> {
  for (const sql of statements) await db.query(sql)
}

beforeAll(async () => {
  const us = await startReading(stack, servers, { database: 'advisory' })
  regions = us.regions
  await regions.until('the move', () => regions.command('tenant move shop/57 --to eu'), MOVE_ABORTED)
  await regions.settled()
  proxies = { us, eu: await us.startProxy('eu') }
  admin = await regions.us.database.session('postgres')
}, 400_000)
afterEach(async () => {
  for (const db of opened.splice(0)) await db.end()
  await untilFree()
})
afterAll(() => stack.disposeAsync())

describe.each([
  ['us', 57],
  ['eu', 1],
])('a session in %s', (region, far) => {
  const extended = (sql: string, ...values: string[]) => [parseStatement('', sql), bind('', ...values), execute()]
  const stories = (write: string) => ({
    'session locks': [
      'select pg_advisory_lock(1)',
      extended('select pg_try_advisory_lock($1)', '1'),
      extended('select pg_advisory_lock_shared(0, hashtext($1))', 'größe'),
      write,
      ...Array.from({ length: 3 }, () => 'select pg_advisory_unlock(1)'),
      'select pg_advisory_unlock_all()',
      'select pg_advisory_lock(2), pg_advisory_xact_lock(3)',
      'discard all',
      'select pg_advisory_lock(4)',
      'select pg_advisory_unlock_all(); close all; unlisten *; reset all',
    ],
    'a replay with savepoints': [
      ...'begin; savepoint a; select pg_advisory_xact_lock(1); select pg_advisory_lock(2); savepoint b'.split('; '),
      ...'select pg_advisory_xact_lock(3); select pg_advisory_lock(1 / 0); select pg_advisory_lock(9)'.split('; '),
      extended('rollback to b'),
      extended('select pg_try_advisory_xact_lock_shared($1)', '4'),
      write,
      ...'savepoint b; select pg_advisory_xact_lock(5); release b; rollback to b; rollback to a'.split('; '),
      ...'select pg_advisory_xact_lock(6); commit and chain; select pg_advisory_xact_lock(7); rollback'.split('; '),
      'select pg_advisory_unlock(2)',
    ],
    batches: [
      [...extended('select pg_advisory_xact_lock(1), pg_advisory_lock(2)'), ...extended(write)],
      [parseStatement('named', 'select pg_try_advisory_lock($1)'), bind('named', '3')],
      [bind('named', '4'), execute(1), execute(1), bind('named', 'none'), execute(), bind('named', '5'), execute()],
      ['begin', 'select pg_advisory_xact_lock(6)', write, 'commit', 'begin'].flatMap((sql) => extended(sql)),
      'select pg_advisory_unlock(2)',
    ],
  })

  /** Returns the responses to each step, and the locks at the home after it. */
  async function play(port: number, database: string, steps) {
    const [peer, seen] = [await rawSession(port, database), []]
    const send = (step) => {
      peer.socket.write(typeof step === 'string' ? query(step) : Buffer.concat([...step, SYNC]))
      return answers(peer, isReady)
    }
    for (const step of steps) {
      const responses = await send(step)
      // Inside a transaction, a release is complete before the next statement. A failed one keeps its locks until it rolls back.
      if (responses.at(-1) === 'Z T') await send('select 1')
      seen.push([responses, responses.at(-1) === 'Z E' ? [] : await held()])
    }
    peer.end()
    await untilFree()
    return seen.map((outcome) => outcome.join(' | '))
  }

  it.each(Object.keys(stories('')))('gets the answers and locks of a direct connection: %s', async (name) => {
    const expected = await play(servers[0].port, 'advisory', stories(pay(1))[name])
    expect(await play(proxies[region].login.port, 'shop', stories(pay(far))[name])).toEqual(expected)
  })

  it('keeps a waiting session out while its transaction changes the database', async () => {
    const [app, other] = [await connect(region), await connect('eu')]
    await run(app, 'begin', 'select pg_advisory_xact_lock(1)')
    const before = await one(app, balance(far))
    const after = other.query('select pg_advisory_lock(1)').then(() => one(other, balance(far)))
    await untilWaiting()
    await app.query(pay(far))
    await untilWaiting()
    await app.query('commit')
    expect(await after).toBe(before + 1)
  })

  it('stops waiting at a timeout or a cancel request, and keeps its other locks', async () => {
    const [app, other] = [await connect(region), await connect('us')]
    await other.query('select pg_advisory_lock(1)')
    await run(app, 'begin', 'select pg_advisory_xact_lock(2)', 'savepoint s', 'set local lock_timeout = 20')
    expect(await one(app, 'select pg_try_advisory_lock(1)')).toBe(false)
    expect(await failure(app, 'select pg_advisory_lock($1)', [1])).toMatch(/^55P03/)
    await run(app, 'rollback to s', 'set local statement_timeout = 1000')
    expect(await failure(app, 'select pg_advisory_lock($1)', [1])).toMatch(/^57014 .* statement timeout/)
    await app.query('rollback to s')
    const canceled = failure(app, 'select pg_advisory_lock(1)')
    await untilWaiting()
    Peer.connect(proxies[region].login).socket.write(packet(OPENING.cancel, app.processID, app.secretKey))
    expect(await canceled).toMatch(/^57014 .* user request/)
    await app.query('rollback to s')
    await other.query('select pg_advisory_unlock(1)')
    expect(await held()).toEqual(['2 ExclusiveLock'])
  })
})

it.each([
  ['begin', 'select pg_advisory_xact_lock(1)', 'commit'],
  ['select pg_advisory_lock(1)', 'select', 'select pg_advisory_unlock(1)'],
  ['select pg_advisory_lock(1)', 'begin isolation level repeatable read', 'commit', 'discard all'],
])('loses no increment of sessions in two regions: %s; %s', async (first, second, ...last) => {
  const [before] = await regions.eu.sql(balance(57))
  const count = async (region: string) => {
    const app = await connect(region)
    for (let round = 0; round < 3; round++) {
      await run(app, first, second)
      const value = await one(app, 'select balance from accounts where tenant = $1', [57])
      await run(app, `update accounts set balance = ${value + 1} where tenant = 57`, ...last)
    }
  }
  await Promise.all(['us', 'eu', 'us', 'eu'].map(count))
  expect(await regions.eu.sql(balance(57))).toEqual([{ balance: before.balance + 12 }])
})

it.each([
  [pay(1), balance(1)],
  ['insert into people values (3)', 'select count(*) from people'],
])('reads what was committed before the lock, although the copy lags: %s', async (write, read) => {
  const [app, brake] = [await connect('eu'), await regions.eu.database.connect('postgres')]
  opened.push(brake)
  const before = Number(await one(app, read))
  await brake.query('begin; lock public.members in share mode')
  await regions.us.sql(`update members set person = person where tenant = 1; ${write}`)
  await app.query('select pg_advisory_lock(1)')
  const after = one(app, read)
  // Another session's round trips give a wrong answer the time to arrive.
  await (await connect('eu')).query('select from people')
  await brake.query('rollback')
  expect(Number(await after)).toBe(before + 1)
})

it.each([
  ['us', 10],
  ['eu', 11],
])('lets the next holder see both halves of a mixed transaction from %s', async (region, id) => {
  const [app, other] = [await connect(region), await connect('us')]
  await run(app, 'begin read write', 'select from people', 'select pg_try_advisory_xact_lock(1)')
  const read = `select count(*)::int from members join people on id = person where id = ${id}`
  const found = other.query('select pg_advisory_lock(1)').then(() => one(other, read))
  await untilWaiting()
  await run(app, `insert into people values (${id})`, `insert into members values (57, ${id})`, 'commit')
  expect(await found).toBe(1)
})

it('ends a deadlock between an advisory lock and a row in another database', async () => {
  await (await regions.eu.database.session('postgres')).query('grant set on parameter deadlock_timeout to app')
  const [holder, writer] = [await connect('us'), await connect('eu')]
  await holder.query('select pg_advisory_lock(1)')
  await run(writer, 'begin', 'set local deadlock_timeout = 50', pay(57))
  const outcomes = await Promise.all([failure(holder, pay(57)), failure(writer, 'select pg_advisory_xact_lock(1)')])
  expect(outcomes).toEqual(['none', expect.stringMatching(/^40P01/)])
})

it('ends a deadlock with a session that waits on its own connection', async () => {
  const [holder, writer] = [await connect('us'), await connect('us')]
  await run(holder, 'begin', 'select pg_advisory_xact_lock(1)')
  const written = writer.query(`${pay(1)}; select pg_advisory_xact_lock(1)`)
  await untilWaiting()
  expect(await failure(holder, pay(1))).toMatch(/^40P01/)
  await holder.query('rollback')
  await written
})

it('keeps all locks of a session on one connection', async () => {
  const app = await connect('us')
  const byRow = 'select pg_try_advisory_lock(id) from people where id = 1'
  for (const sql of [byRow, 'select pg_try_advisory_lock(1)', 'select pg_advisory_unlock(1) and pg_advisory_unlock(1)'])
    expect(await one(app, sql)).toBe(true)
  await run(app, 'begin', pay(1), 'select pg_advisory_lock(1)', 'commit', pay(57))
  for (const sql of [byRow, 'select pg_advisory_unlock(id) from people'])
    expect(await failure(app, sql)).toMatch(/^0A000 .* the other locks of its session/)
})

it('leaves regional locks in their database', async () => {
  for (const region of ['us', 'eu'])
    for (const isFirst of [true, false])
      expect(
        await one(await connect(region, 'shop', '-cmeridian.regional=locks'), 'select pg_try_advisory_lock(1)'),
      ).toBe(isFirst)
})

it('ends a session whose lock is lost, and cancels its running write', async () => {
  const [app, brake, eu] = [
    await connect('eu', 'shop/57'),
    await connect('eu'),
    await regions.eu.database.session('postgres'),
  ]
  await brake.query('begin')
  const before = await one(brake, `${balance(57)} for update`)
  const backend = `from pg_stat_activity where pid = ${Number(await one(app, 'select pg_backend_pid()'))}`
  await app.query('select pg_advisory_lock(1)')
  const written = failure(app, pay(57))
  await until(eu, `select wait_event_type = 'Lock' ${backend}`)
  await admin.query(`select pg_terminate_backend(pid) ${LOCKS}`)
  expect(await written).toMatch(/^57P01 .* has advisory locks/)
  await until(eu, `select count(*) = 0 ${backend}`)
  await brake.query('commit')
  expect(await one(brake, balance(57))).toBe(before)
})

/** A path to the home. After `silence`, its open connections carry nothing and never close, as after a loss of power. */
async function pathToHome(owner: AsyncDisposableStack) {
  const sockets = []
  let isSilent = false
  const server = createServer((from) => {
    sockets.push(from.on('error', () => {}))
    if (isSilent) return
    const to = createConnection(servers[0].port, '127.0.0.1').on('error', () => {})
    sockets.push(to)
    from.pipe(to).pipe(from)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  owner.defer(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const via = `127.0.0.1:${server.address().port}`
  const { address } = regions.us
  const ports = [servers[0].port, address.hosts[0].port]
  return {
    wayTo: (to: string) => Promise.resolve(ports.some((port) => to.endsWith(`:${port}`)) ? { via } : {}),
    silence() {
      isSilent = true
      for (const socket of sockets) socket.unpipe()
    },
    admitNewConnections: () => void (isSilent = false),
  }
}

it('frees the locks of a silent proxy, and lets their former holders commit nothing', async () => {
  await using owner = new AsyncDisposableStack()
  const path = await pathToHome(owner)
  const lost = await proxyOf(owner, regions, 'eu', 'advisory', undefined, path.wayTo)
  const [writer, holder, waiter, idle] = await Promise.all([1, 57, 57, 1].map((key) => lost.connect(`shop/${key}`)))
  const [healthy, other] = [await connect('eu', 'shop/1'), await connect('us', 'shop/1')]
  const reader = await connect('eu', 'shop/57')
  const before = await one(reader, balance(57))
  await run(writer, 'discard all', 'begin', pay(1))
  await run(holder, 'begin', 'select pg_advisory_xact_lock(1)', pay(57))
  await run(healthy, 'select pg_advisory_lock(2)', 'begin', 'select from members where tenant = 1 for update')
  await waiter.query('select pg_advisory_lock(3)')
  const waited = failure(waiter, 'select pg_advisory_lock(2)')
  await untilWaiting()
  const idlePid = await one(idle, 'select pg_backend_pid()')
  expect(await one(idle, `show tcp_keepalives_idle`)).toBe('30')

  // The healthy proxies lose their monitoring connections too, and open new ones.
  path.silence()
  await admin.query(`select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'meridian proxy'`)
  await run(other, pay(1), 'select pg_advisory_lock(1)', 'select pg_advisory_lock(3)')
  expect(await one(admin, `select count(*)::int from pg_stat_activity where pid = ${Number(idlePid)}`)).toBe(1)
  await run(healthy, 'commit')
  expect(await held()).toEqual([1, 2, 3].map((key) => `${key} ExclusiveLock`))

  path.admitNewConnections()
  await (await lost.connect('shop/1')).query('select')
  expect(await failure(holder, 'commit')).not.toBe('none')
  expect(await one(reader, `${balance(57)} for update`)).toBe(before)
  await owner.disposeAsync()
  expect(await waited).not.toBe('none')
})

// This test must come last, because it restricts a tenant.
it('keeps its lock through a restriction, and while it is forwarded', async () => {
  const app = await connect('us')
  await app.query('select pg_advisory_lock(1)')
  await regions.until('the restriction', () => regions.command('tenant restrict shop/57 --to eu'), MOVE_ABORTED)
  await until(admin, 'select count(*) = 0 from public.accounts where tenant = 57')
  await regions.settled(0)
  for (const tenant of [1, 57]) {
    await run(app, 'begin', 'select from people', 'select pg_try_advisory_xact_lock(2)')
    expect(await one(app, 'select count(*)::int from accounts')).toBe(2)
    await run(app, pay(tenant), 'select from people')
    expect(await held()).toEqual(['1 ExclusiveLock', '2 ExclusiveLock'])
    await app.query('commit')
  }
})
