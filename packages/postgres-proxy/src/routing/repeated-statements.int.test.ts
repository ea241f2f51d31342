import { switchChecks } from '@meridian/postgres'
import { Analyzer } from '@meridian/postgres/statements'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { ServerConnection } from '../server-connection.ts'
import { failure, one, TwoRegions } from '../testing/two-regions.ts'
import type { RunningProxy } from '../testing/two-regions.ts'

let regions: TwoRegions
let running: RunningProxy
const started = new AsyncDisposableStack()
beforeAll(async () => {
  regions = started.use(await TwoRegions.start())
  for (const { agent } of [regions.east, regions.west]) {
    await agent.query('create view public.shown as select 1::bigint as id; grant select on public.shown to app')
    await switchChecks(agent, true)
  }
  await regions.east.agent.query(`insert into public.notes values (1, -1, 'east')`)
  await regions.west.agent.query(`insert into public.notes values (100, -1, 'west')`)
  running = started.use(await regions.startProxy())
})
afterAll(() => started.disposeAsync())

const connect = () => running.connect({ database: 'shop' })
const UPDATE = 'update notes set body = body where tenant = $1 and id = -1 returning body'

it('a repeated local transaction costs no analysis, and no query of the proxy', async () => {
  const app = await connect()
  const transaction = async (tenant: number): Promise<void> => {
    await app.query('begin')
    await app.query('select body from notes where tenant = $1', [tenant])
    await app.query(UPDATE, [tenant])
    await app.query(`insert into notes (tenant, body) values ($1, 'new')`, [tenant])
    await app.query('commit')
  }
  await transaction(1)
  using analyze = vi.spyOn(Analyzer.prototype, 'analyze')
  using ask = vi.spyOn(ServerConnection.prototype, 'ask')
  // A read lease that lapses on a busy machine causes queries, so one transaction without any is enough.
  let tenant = 1
  await waitFor('a transaction within the budget', async () => {
    for (const spy of [analyze, ask]) spy.mockClear()
    await transaction(++tenant % 100)
    return analyze.mock.calls.length + ask.mock.calls.length === 0
  })
})

it('a repeated statement goes to the owner of each tenant', async () => {
  const app = await connect()
  for (const tenant of [1, 100, 1]) expect(await one(app, UPDATE, [tenant])).toBe(tenant === 1 ? 'east' : 'west')
})

it('sessions that read a backslash differently do not share an analysis', async () => {
  const sql = String.raw`select $1::int, '\' from notes -- '`
  const [escaping, standard] = [await connect(), await connect()]
  await escaping.query('set standard_conforming_strings = off')
  expect(await failure(escaping, sql, [1])).toBe('none')
  expect(await failure(standard, sql, [1])).toMatch(/^0A000/)
})

it('a repeated statement is analyzed again after a change of the schema', async () => {
  const app = await connect()
  const read = () => failure(app, 'select from shown where id > $1', [1])
  expect(await read()).toBe('none')
  await regions.east.agent.query('create or replace view public.shown as select id from public.notes')
  await waitFor('a refusal to read all tenants', async () => (await read()).startsWith('0A000'))
})
