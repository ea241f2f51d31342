// Checks how the proxy attributes its clients' round trips and waiting times to tenants.

import { once } from 'node:events'
import { tenantAtOrAbove } from '@meridian/topology'
import type { Client } from 'pg'
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import { answers, isReady, query, rawSession } from '../testing/raw-client.ts'
import { TwoRegions } from '../testing/two-regions.ts'
import type { RunningProxy } from '../testing/two-regions.ts'

vi.setConfig({ testTimeout: 30_000, hookTimeout: 60_000 })
/** The counts by tenant and owner. Counts of 0 are left out. */
let counts: Record<string, Record<string, number>> = {}
let times: Record<string, number> = {}
let regions: TwoRegions
let running: RunningProxy
const started = new AsyncDisposableStack()
beforeAll(async () => {
  regions = started.use(await TwoRegions.start())
  running = started.use(
    await regions.startProxy({
      meter: {
        region: 'east',
        count(key, owner, waits) {
          for (const [name, count] of Object.entries(waits).filter(([, each]) => each !== 0)) {
            const id = `${key === undefined ? 'none' : tenantAtOrAbove('bigint', key)} ${owner}`
            const sums = name.endsWith('Ms') ? times : (counts[id] ??= {})
            sums[name] = (sums[name] ?? 0) + count
          }
        },
      },
    }),
  )
})
afterAll(() => started.disposeAsync())
const forget = (): void => void ([counts, times] = [{}, {}])
beforeEach(forget)

/** The driver rejects at the error, but the round trip ends with the server's ReadyForQuery. `drain` follows that. */
async function run(client: Client, ...statements: readonly string[]): Promise<void> {
  for (const sql of statements) await Promise.all([once(client, 'drain'), client.query(sql).catch(() => {})])
}
/** Returns a session whose login has been counted already. */
async function session(database: string): Promise<Client> {
  const client = await running.connect({ database })
  await run(client, 'select 1')
  forget()
  return client
}
const WRITE = 'insert into notes (tenant) values (1)'

it('counts a login with the first statement', async () => {
  await run(await running.connect(), 'select 1')
  expect(counts).toEqual({ '1 east': { transactions: 1, roundTrips: 5 } })
})

it.each([2, 100])('counts nothing for the tenant of a login, if the session then names tenant %i', async (tenant) => {
  await run(await running.connect(), 'begin', `set local meridian.key = ${tenant}`, 'select 1', 'commit')
  const named = tenant === 2 ? '2 east' : '100 west'
  expect(Object.keys(counts).toSorted()).toEqual([named, 'none east'])
  expect(counts[named]).toMatchObject({ transactions: 1 })
  expect(counts['none east']).toEqual(tenant === 2 ? { roundTrips: 4 } : { roundTrips: 5, switchRoundTrips: 1 })
})

it.each([
  ['a write', [WRITE], { transactions: 1, roundTrips: 1, commits: 1 }],
  ['a block', ['begin', WRITE, 'select 1', 'commit'], { transactions: 1, roundTrips: 4, commits: 1 }],
  ['a rollback', ['begin', WRITE, 'rollback', 'select 1'], { transactions: 2, roundTrips: 4 }],
  ['a failure', [`${WRITE}; select 1/0`], { transactions: 1, roundTrips: 1 }],
  ['an update of no row', ['update notes set body = null where false'], { transactions: 1, roundTrips: 1 }],
])('counts %s', async (_, statements, expected) => {
  await run(await session('shop/1'), ...statements)
  expect(counts).toEqual({ '1 east': expected })
  expect(times['distanceMs']).toBeUndefined()
})

it('counts the work of the database as waited, and not the pauses of the client', async () => {
  const client = await session('shop/100')
  const startMs = performance.now()
  await run(client, 'begin', 'select pg_sleep(0.1)')
  const pauseStartMs = performance.now()
  await regions.east.agent.query('select pg_sleep(0.1)')
  const pausedMs = performance.now() - pauseStartMs
  await run(client, 'commit')
  expect(times['waitedMs']).toBeLessThan(performance.now() - startMs - pausedMs)
  expect(times['waitedMs']).toBeGreaterThan(100)
  expect(times['distanceMs']).toBeGreaterThan(0)
})

it('counts a pipeline as one round trip', async () => {
  const raw = await rawSession(running.port)
  raw.socket.write(query('select 1'))
  await answers(raw, isReady)
  forget()
  let readies = 0
  raw.socket.write(Buffer.concat([query(WRITE), query(WRITE), query('select 1')]))
  await answers(raw, (each) => isReady(each) && ++readies === 3)
  expect(counts).toEqual({ '1 east': { transactions: 3, roundTrips: 1, commits: 2 } })
})

it('gives each tenant of a pool its own round trips, and those that first carry the state of the session', async () => {
  const client = await session('shop')
  const as = (tenant: number) => run(client, 'begin', `set local meridian.key = ${tenant}`, 'select 1', 'commit')
  await as(2)
  forget()
  for (const tenant of [1, 100, 100, 3]) await as(tenant)
  expect(counts).toEqual({
    '1 east': { transactions: 1, roundTrips: 4, switchRoundTrips: 1, tenantChanges: 1 },
    '100 west': { transactions: 2, roundTrips: 7, switchRoundTrips: 1, tenantChanges: 1 },
    '3 east': { transactions: 1, roundTrips: 3, tenantChanges: 1 },
  })
})

it.each([
  ['1 east', 1],
  ['100 west', 100],
])('counts the same of a global write for %s', async (id, tenant) => {
  const client = await session(`shop/${tenant}`)
  await run(client, 'begin', 'select 1', `insert into people values (${tenant})`, 'select 2', 'commit', 'select 3')
  const global = { globalWrites: 1, globalRoundTrips: 5, globalEarlyRoundTrips: 3 }
  expect(counts).toEqual({ [id]: { transactions: 2, roundTrips: 1, ...global } })
  expect(times['globalMs']).toBeGreaterThan(0)
})

it('counts a move as a hold, and what follows for the new owner', async () => {
  const client = await session('shop/1')
  regions.announceFreeze()
  await regions.closeFence()
  regions.announceOwner('west')
  const held = run(client, 'begin', 'commit')
  await regions.holding('west')
  await regions.west.agent.query('select pg_sleep(0.1)')
  await regions.openFence()
  await held
  expect(Object.keys(counts)).toEqual(['1 west'])
  expect(counts['1 west']).toEqual({ transactions: 1, roundTrips: 2 })
  expect(times['holdMs']).toBeGreaterThan(100)
})
