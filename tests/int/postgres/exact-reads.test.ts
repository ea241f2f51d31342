import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { PostgresProxy } from '../../../packages/postgres-proxy/src/index.ts'
import { Receipts } from '../../../packages/postgres-proxy/src/routing/facts/receipts.ts'
import { one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { SeenStatements } from '../../../packages/postgres/src/forecast/index.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { behind, CODE, proxyOf, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// The proxy is in `us`, which is the home and owns tenant 1. `eu` owns tenant 57. `ap` is only a standby until the last tests.

const OWN = 'select balance from accounts where tenant = 1'
const FAR = 'select balance from accounts where tenant = 57'
const TOTAL = 'select sum(balance)::int from accounts'
const REPEATABLE = 'begin isolation level repeatable read'
const PAY = 'update accounts set note = note where tenant = 1'

const servers = sharedServers(3)
const stack = new AsyncDisposableStack()
const statements = new SeenStatements()
let regions, connect
beforeAll(async () => {
  const schema = `${SCHEMA}; create table logins (name text primary key, tenant bigint not null)`
  ;({ regions } = await startReading(stack, servers, { schema, global: ['people', 'logins'] }))
  ;({ connect } = await proxyOf(stack, regions, 'us', 'reads', PostgresProxy, undefined, { statements }))
  await regions.us.sql(`insert into logins values ('ann', 1), ('bob', 57)`)
  await move(57, 'eu')
}, 400_000)
afterAll(() => stack.disposeAsync())

async function move(tenant: number, to: string): Promise<void> {
  await regions.until('the move', () => regions.command(`tenant move shop/${tenant} --to ${to}`), MOVE_ABORTED)
  await regions.settled()
}

async function session(database = 'shop', settings = '') {
  const app = await connect(database, settings)
  onTestFinished(() => app.end())
  // This returns once the copy is healthy.
  await app.query(TOTAL)
  return app
}

/** Runs statements one by one, and returns the first value of the last. An array has a text and its parameters. */
async function last(app, steps) {
  let value
  for (const step of steps)
    value = await (Array.isArray(step)
      ? one(app, step[0], step[1])
      : app.query({ text: step, rowMode: 'array' }).then(({ rows }) => rows?.[0]?.[0]))
  return value
}

const afterEurope = (write: string, work) =>
  behind(regions, { from: regions.eu, to: regions.us, tenant: 57 }, write, work)

let balance = 1000
const deposit = (): string => `update accounts set balance = ${++balance} where tenant = 57`

/** Returns for how many different points in time `work` has asked for receipts. */
async function barriersOf(work: () => Promise<unknown>): Promise<number> {
  using requests = vi.spyOn(Receipts.prototype, 'request')
  await work()
  return new Set(requests.mock.calls.map(([, sinceMs]) => sinceMs)).size
}

describe('a deposit that another region has acknowledged', () => {
  it.each([
    ['its tenant', 'shop', [FAR]],
    ['its key', 'shop', [['select balance from accounts where code = $1', [CODE[57]]]]],
    ['all tenants', 'shop', [TOTAL]],
    ['a directory', 'shop', [`select balance from logins join accounts using (tenant) where name = 'bob'`]],
    ['a session with another tenant', 'shop/1', [TOTAL]],
    ['a transaction that has written', 'shop', ['begin', PAY, FAR]],
    ['a snapshot', 'shop', [REPEATABLE, TOTAL]],
    ['a snapshot that a Parse takes', 'shop', [REPEATABLE, [`${TOTAL} where $1`, [true]]]],
    ['a snapshot that a local lock takes', 'shop', [REPEATABLE, `${OWN} for update`, TOTAL]],
    ['a snapshot that the text of its BEGIN takes', 'shop', [`${REPEATABLE}; select 1`, `${OWN} for update`, TOTAL]],
    ['a snapshot of a session with another tenant', 'shop/1', [REPEATABLE, OWN, PAY, TOTAL]],
  ])('is read by %s', async (_, database, steps) => {
    const app = await session(database)
    expect(await afterEurope(deposit(), () => last(app, steps))).toBe(balance)
  })

  it('is read by a single statement whose default level keeps a snapshot', async () => {
    const app = await session('shop', String.raw`-cdefault_transaction_isolation=repeatable\ read`)
    expect(await afterEurope(deposit(), () => one(app, `${TOTAL} where $1`, [true]))).toBe(balance)
  })

  it('may be missed by a session that has allowed older rows', async () => {
    const app = await session('shop', '-cmeridian.max_age=1h')
    await session()
    expect(await afterEurope(deposit(), () => one(app, TOTAL))).toBe(balance - 1)
  })

  it('cannot be read by a snapshot with a tenant that cannot begin again', async () => {
    const app = await session('shop/1')
    await expect(last(app, [REPEATABLE, `${OWN} for update`, TOTAL])).rejects.toMatchObject({
      detail: 'Reason: old-snapshot.',
    })
  })
})

describe('the barrier', () => {
  it.each([
    [0, 'shop', [OWN, PAY, 'table people']],
    [0, 'shop', [`select from accounts where code = '${CODE[1]}'`]],
    [0, 'shop', [`select from logins join accounts using (tenant) where name = 'ann'`]],
    [0, 'shop/1', [REPEATABLE, OWN, PAY]],
    [2, 'shop', ['begin', TOTAL, FAR]],
    [1, 'shop', ['begin', `declare c cursor for ${TOTAL}`, 'fetch c', 'close c', 'commit']],
    [1, 'shop', [REPEATABLE, OWN, TOTAL, FAR, 'delete from accounts where balance < 0']],
  ])('is passed %i times in %s by %j', async (count, database, steps) => {
    const app = await session(database)
    expect(await barriersOf(() => last(app, steps))).toBe(count)
  })

  it('lists the statements that have waited, with their remedies', async () => {
    await (await session()).query(FAR)
    await statements.advise()
    const waited = statements.crossings().filter(({ outcome }) => outcome === 'waited')
    expect(waited.find(({ text }) => text === TOTAL)).toMatchObject({
      reason: 'awaits-all-owners',
      remedies: [{ kind: 'directory' }],
    })
    expect(waited.map(({ reason }) => reason)).toEqual(expect.arrayContaining(['awaits-owner', 'awaits-snapshot']))
  })

  it('asks only the owner of a known tenant', async () => {
    await move(90, 'ap')
    const app = await session()
    using requests = vi.spyOn(Receipts.prototype, 'request')
    await regions.eu.sql(deposit())
    expect(await one(app, FAR)).toBe(balance)
    expect(new Set(requests.mock.calls.map(([, , , sources]) => sources?.length))).toEqual(new Set([1]))
  })

  it('still waits for that owner', async () => {
    const app = await session()
    expect(await afterEurope(deposit(), () => one(app, FAR))).toBe(balance)
  })
})
