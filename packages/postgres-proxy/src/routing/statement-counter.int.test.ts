import { switchChecks } from '@meridian/postgres'
import { SeenStatements } from '@meridian/postgres/forecast'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { failure, TwoRegions } from '../testing/two-regions.ts'

let regions: TwoRegions
beforeAll(async () => {
  regions = await TwoRegions.start()
  for (const { agent } of [regions.east, regions.west]) {
    await agent.query('create unique index on public.notes (id, body)')
    await switchChecks(agent, true)
  }
  await regions.east.agent.query(`insert into public.notes values (1, 1, 'east')`)
})
afterAll(() => regions?.[Symbol.asyncDispose]())

/** Sends the queries through a new proxy, whether they fail or not, and returns its counts. */
async function countsOf(queries: readonly string[], database = 'shop'): Promise<SeenStatements> {
  const statements = new SeenStatements()
  await using proxy = await regions.startProxy({ statements })
  const app = await proxy.connect({ database })
  for (const sql of queries) await failure(app, sql)
  await app.end()
  return statements
}

const WRITE = `update notes set body = 'secret' where tenant = 1`
const ADVISORY = 'select pg_advisory_xact_lock(1) from (select) one'
const GLOBAL = 'insert into people values (5)'
const ALL = 'select count(*) from notes'
const upsert = (rows: string): string => `insert into notes ${rows} on conflict (id, body) do nothing`

it.each([
  [
    ['begin', ADVISORY, WRITE, WRITE],
    ['at-home', 'tenant-at-home'],
  ],
  [['begin', ADVISORY, 'commit and chain', WRITE], ['at-home']],
  [[ADVISORY, WRITE], ['at-home']],
  [['begin', WRITE, GLOBAL], ['mixed-write']],
  [['begin', 'select from notes where tenant = 1 for update', GLOBAL], ['mixed-write']],
  [['begin', 'select from people for update', WRITE], ['tenant-with-home']],
  [['begin', 'select pg_advisory_xact_lock(1)', WRITE], []],
  [['begin', WRITE, `${ALL} where body = 'a'`], ['complete-copy probed']],
  [
    [`${ALL} join people p on p.id = tenant where p.id in (select id from people where id = 1 or id = 2)`],
    ['row-in-copy forwarded'],
  ],
  [[WRITE, ALL], ['complete-copy forwarded']],
  [['begin', WRITE, ALL], ['complete-copy owner']],
  [['begin', GLOBAL, ALL], ['complete-copy forwarded']],
  [[upsert(`(tenant, id, body) values (1, 2, lower('a'))`)], ['complete-copy probed']],
  [[upsert(`values (1, 2, 'a'), (2, 3, 'a')`)], ['rows-of-one-owner probed']],
  [[upsert(`select n, n, 'a' from generate_series(1, 2) n`)], ['rows-of-one-owner']],
])('counts the needs of %j', async (queries, expected) => {
  const seen = (await countsOf(queries)).list()
  expect(seen.map(({ need, route = '' }) => `${need} ${route}`.trim())).toEqual(expected)
  expect(seen.every(({ calls }) => calls === 1)).toBe(true)
})

it("counts the refusals of the proxy and the fence without literals, and none of the application's errors", async () => {
  const own = ['select 1 / 0', 'select count(*) from pg_class for update']
  const notify = `notify news, 'secret' /* secret */`
  const mixed = ['begin', `insert into notes values (100, 7, 'secret')`, GLOBAL, 'rollback']
  const seen = await countsOf([...own, notify, notify, ...mixed], 'shop/100')
  expect(seen.crossings()[0]).toMatchObject({ text: 'notify news, ?', outcome: 'refused', reason: 'outside-home' })
  expect(seen.refused.list()).toMatchObject([
    { text: 'notify news, ?', sqlstate: '0A000', calls: 2, cause: expect.stringContaining('outside the home') },
    { text: 'insert into people values (?)', calls: 1, cause: expect.stringContaining('global rows') },
  ])
})

it('counts a statement that goes to another region once, also after a replay', async () => {
  const distant = `update notes set body = 'secret' where tenant = 100`
  const seen = await countsOf([WRITE, distant, 'begin', 'select 1', distant, 'select 2', 'rollback'])
  expect(seen.crossings()).toMatchObject([
    { text: 'update notes set body = ? where tenant = ?', outcome: 'forwarded', reason: 'writes-tenant', calls: 2 },
  ])
  expect(seen.totals.forwarded.ms).toBeGreaterThan(0)
})
