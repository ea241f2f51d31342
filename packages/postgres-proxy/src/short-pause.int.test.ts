// Tests what the proxy does to keep the pause of a tenant's move short, and how cancel requests behave while a statement
// waits.

import { DRAINED_LOCKS, keyOfTenant, openShards, switchChecks, value } from '@meridian/postgres'
import { startTcpCutter, waitFor } from '@meridian/testkit'
import { EMPTY_KEY, parseShardId, token } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { sendCancel } from './dial.ts'
import type { Routes } from './routes.ts'
import { Session } from './session/session.ts'
import { NEVER } from './testing/raw-client.ts'
import { failure, one, TwoRegions } from './testing/two-regions.ts'
import { OPENING, packet } from './wire/messages.ts'

let regions: TwoRegions
beforeAll(async () => void (regions = await TwoRegions.start()))
afterAll(() => regions[Symbol.asyncDispose]())
beforeEach(() => regions.moveTo('east'))

const routesWith = (more: Partial<Routes>): Routes => ({
  route: (...args) => regions.route(...args),
  replicas: (...args) => regions.replicas(...args),
  subscribe: (listener) => regions.subscribe(listener),
  homeKey: () => regions.homeKey(),
  ...more,
})
const inWest = (sql: string): Promise<unknown> => value(regions.west.agent, sql)
const CANCELED = '57014 canceling statement due to user request'

/** Sends a cancel request, and resolves when the session has got it. */
async function cancel(client: Client): Promise<void> {
  const { processID, secretKey } = client as Client & { processID: number; secretKey: number }
  using received = vi.spyOn(Session.prototype, 'cancel')
  void sendCancel(`127.0.0.1:${client.port}`, {}, packet(OPENING.cancel, processID, secretKey), NEVER)
  await waitFor('the cancel request', () => received.mock.calls.length > 0, { everyMs: 1 })
}

it('logs in to the standby before the freeze, and logs out if the transfer is aborted', async () => {
  let isMoving = true
  await using proxy = await regions.startProxy({ routes: routesWith({ isMoving: () => isMoving }) })
  const client = await proxy.connect({ application_name: 'soon' })
  const spare = (): Promise<unknown> => inWest(`select pid from pg_stat_activity where application_name = 'soon'`)
  await waitFor('the login', spare)
  isMoving = false
  await waitFor('the logout', async () => (await spare()) === undefined)
  isMoving = true
  const pid = await waitFor('the next login', spare)
  await client.query(`set work_mem = '6MB'`)
  await regions.moveTo('west')
  expect(await one(client, `select pg_backend_pid() || current_setting('work_mem')`)).toBe(`${Number(pid)}6MB`)
})

it('gives up an unused read lease before the freeze, and takes it back for a statement', async () => {
  await regions.moveTo('west')
  await using proxy = await regions.startProxy({ routes: routesWith({ moving: () => [EMPTY_KEY] }) })
  const reports = (): Promise<unknown> =>
    inWest(`select count(*)::integer from pg_locks where classid = ${DRAINED_LOCKS}`)
  await one(await proxy.connect({ database: 'shop/500' }), 'select')
  await waitFor('the release', reports)
  expect(await one(await proxy.connect(), 'insert into notes (tenant) values (1) returning here()')).toBe('west')
  expect(await reports()).toBe(0)
})

it('holds nothing when the map shows a cut before the fence does', async () => {
  await using proxy = await regions.startProxy({ routes: routesWith({ losslessSince: () => 1n }) })
  const client = await proxy.connect()
  await client.query('select')
  regions.announceOwner('east')
  expect(await one(client, 'insert into notes (tenant) values (1) returning here()')).toBe('east')
})

it('keeps a transaction while the fence is cut into many shards, and merged again', async () => {
  await using proxy = await regions.startProxy()
  const client = await proxy.connect({ database: 'shop/500' })
  const keyAt = (at: number) => keyOfTenant('bigint', String(100 + at))
  await client.query('begin')
  for (const [round, count] of [1000, 1].entries()) {
    await client.query('insert into notes (tenant) values (500)')
    const shards = Array.from({ length: count }, (_, at) => ({
      id: parseShardId(`${2 + at}.0`),
      range: { start: keyAt(at), end: at + 1 < count ? keyAt(at + 1) : EMPTY_KEY },
      token: token(2 + round, 1),
    }))
    await openShards(regions.west.agent, shards, () => 3_600_000)
    await regions.activity(
      'west',
      'meridian proxy',
      `query ~ 'renewal' and query_start > '${new Date().toISOString()}'`,
    )
  }
  await client.query('commit')
  expect(await one(client, 'select count(*)::integer from notes where tenant = 500')).toBe(2)
})

describe('a held statement', () => {
  /** The fence does not protect this table. */
  const TEXT = `insert into scratch values (1) returning meridian.open_token('1') is not null`
  const runs = (): Promise<unknown> => inWest('select count(*)::integer from public.scratch')
  beforeEach(() => inWest('delete from public.scratch'))

  /** Resolves when the statement is on its way to the new owner, whose fence is closed. */
  async function sentAhead(send: (client: Client) => Promise<unknown>, onSent: 'pass' | 'cut' = 'pass') {
    const stack = new AsyncDisposableStack()
    const link = stack.use(await startTcpCutter(regions.address('west')))
    const wayTo = (to: string) => Promise.resolve(to === regions.address('west') ? { via: link.address } : {})
    const client = await stack.use(await regions.startProxy({ wayTo })).connect({ application_name: 'ahead' })
    await client.query(`set default_transaction_isolation = 'repeatable read'`)
    // TEXT is sent ahead only if the proxy knows that the read checks are off. A read of all tenants waits for that poll.
    await client.query('select from notes')
    const sent = Promise.withResolvers<void>()
    link.onBytes('upstream', (_, chunk) => {
      if (!chunk.includes('pg_sleep')) return 'pass'
      sent.resolve()
      return onSent
    })
    regions.announceFreeze()
    const answer = send(client).catch((error: unknown) => error)
    await regions.activity('west', 'ahead', `query ~ 'state is restored|scratch'`)
    await regions.closeFence()
    regions.announceOwner('west')
    await sent.promise
    return { client, answer, [Symbol.asyncDispose]: () => stack.disposeAsync() }
  }

  const FORMS = [
    ['a query', (client: Client) => one(client, TEXT)],
    ['with parameters', (client: Client) => one(client, TEXT.replace('1', '$1'), [1])],
    [
      'a transaction',
      async (client: Client) => {
        await client.query('begin isolation level serializable')
        const answer = await one(client, TEXT)
        await client.query('commit')
        return answer
      },
    ],
  ] as const

  it.each(FORMS)('waits at the new owner, and runs once when the fence opens: %s', async (_, send) => {
    await using held = await sentAhead(send)
    await regions.openFence()
    expect([await held.answer, await runs(), await one(held.client, 'select here()')]).toEqual([true, 1, 'west'])
  })

  it.each(FORMS)('does not run there if the fence stays closed, and goes to the next owner: %s', async (_, send) => {
    await using held = await sentAhead(send)
    await regions.activity('west', 'ahead', `query = 'rollback'`)
    await regions.moveTo('east')
    expect([await held.answer, await runs(), await one(held.client, 'select here()')]).toEqual([true, 0, 'east'])
  })

  it.each(FORMS)('can be canceled there: %s', async (_, send) => {
    await using held = await sentAhead(send)
    await cancel(held.client)
    expect(await held.answer).toMatchObject({ code: '57014', severity: 'ERROR' })
    await regions.openFence()
    expect([await one(held.client, 'select here()'), await runs()]).toEqual(['west', 0])
  })

  it('has an unknown outcome if its connection breaks', async () => {
    await using held = await sentAhead((client) => one(client, TEXT), 'cut')
    expect(await held.answer).toMatchObject({ code: '08007' })
  })
})

describe('a cancel request', () => {
  const WRITE = 'insert into people values (1)'
  const WHERE = `select current_setting('meridian.key') || here()`
  const written = (): Promise<unknown> => value(regions.east.agent, 'select count(*)::integer from public.people')
  /** The statements before the canceled one, that statement, and its parameters. */
  const REROUTED: [string[], string, unknown[]][] = [
    [[], WRITE, []],
    [[], 'insert into people values ($1)', [1]],
    [[], `begin; ${WRITE}; commit`, []],
    [[], `${WRITE} /* meridian.key=1 */`, []],
    [[], 'set meridian.key = 1', []],
    [['begin'], WRITE, []],
    [['begin', 'select 1'], 'insert into people values ($1)', [1]],
    [['begin', 'select 1'], `select set_config('meridian.key', $1, true)`, [1]],
    [['select /* meridian.key=100 */', 'begin'], 'set local meridian.key = 1', []],
  ]

  /** A session in the west whose connection to the home is made only after `open`. */
  async function connecting(before: string[], sql: string, values: unknown[]) {
    const [asked, opened] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    let isClosed = false
    const wayTo = async (to: string) => {
      if (!isClosed || to !== regions.address('east')) return {}
      asked.resolve()
      return opened.promise.then(() => ({}))
    }
    const proxy = await regions.startProxy({ wayTo })
    await one(await proxy.connect(), 'select')
    const client = await proxy.connect({ database: 'shop/100' })
    for (const text of before) await client.query(text)
    await client.query({ name: 'kept', text: 'select 7 as n' })
    isClosed = true
    const answer = failure(client, sql, values)
    await asked.promise
    return { client, answer, open: opened.resolve, [Symbol.asyncDispose]: () => proxy[Symbol.asyncDispose]() }
  }

  describe.each([true, false])('stops a rerouted statement (the home answers: %s)', (answers) => {
    it.each(REROUTED)('%j, %s', async (before, sql, values) => {
      await using held = await connecting(before, sql, values)
      const { client } = held
      await cancel(client)
      if (answers) held.open()
      expect(await held.answer).toBe(CANCELED)
      held.open()
      if (before.includes('begin')) expect(await failure(client, 'select')).not.toBe('none')
      await client.query('rollback')
      expect([await one(client, WHERE), await written()]).toEqual(['100west', 0])
      expect((await client.query({ name: 'kept', text: 'select 7 as n' })).rows).toEqual([{ n: 7 }])
    })
  })

  it.each(REROUTED.slice(3))('stops a statement that a freeze holds: %j, %s', async (before, sql, values) => {
    await using proxy = await regions.startProxy()
    const client = await proxy.connect({ database: 'shop/100' })
    for (const text of before) await client.query(text)
    regions.announceFreeze()
    const answer = failure(client, sql, values)
    await cancel(client)
    expect(await answer).toBe(CANCELED)
    await client.query('rollback')
    expect([await one(client, WHERE), await written()]).toEqual(['100west', 0])
  })

  it.each([
    [[], `${WRITE}; select pg_sleep(600)`],
    [['begin', `select pg_sleep(case here() when 'east' then 600 else 0 end)`], WRITE],
  ])('stops a replay that is running: %j, %s', async (before, sql) => {
    await using proxy = await regions.startProxy()
    const client = await proxy.connect({ database: 'shop/100', application_name: 'replayed' })
    for (const text of before) await client.query(text)
    const answer = failure(client, sql)
    await regions.activity('east', 'replayed', `wait_event = 'PgSleep'`)
    await cancel(client)
    expect(await answer).toBe(CANCELED)
    await client.query('rollback')
    expect([await one(client, WHERE), await written()]).toEqual(['100west', 0])
  })

  it('stops a statement that waits for a read lease inside its transaction', async () => {
    await using proxy = await regions.startProxy()
    const client = await proxy.connect()
    await client.query('begin')
    await regions.closeFence()
    const answer = failure(client, 'select')
    await cancel(client)
    expect(await answer).toBe(CANCELED)
    await client.query('rollback')
    await regions.moveTo('east')
    expect(await one(client, WHERE)).toBe('1east')
  })

  it('stops a statement that waits for a check, and leaves its savepoints', async () => {
    await switchChecks(regions.west.agent, true)
    onTestFinished(() => switchChecks(regions.west.agent, false))
    await using proxy = await regions.startProxy()
    const client = await proxy.connect({ database: 'shop/100' })
    await client.query('begin; savepoint a')
    regions.announce({ ok: false, reason: 'vacant' })
    const answer = failure(client, 'select pg_advisory_xact_lock(1)')
    await cancel(client)
    expect(await answer).toBe(CANCELED)
    await client.query('rollback to a')
    expect(await one(client, WHERE)).toBe('100west')
  })

  it('does nothing to an idle session', async () => {
    await using proxy = await regions.startProxy()
    const client = await proxy.connect()
    await cancel(client)
    expect(await one(client, WHERE)).toBe('1east')
  })
})
