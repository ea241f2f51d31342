import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { MixedHolds } from '../../../packages/postgres-proxy/src/mixed-holds.ts'
import { failure, one } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { proxyOf, SCHEMA, startReading } from '../../support/postgres-reads.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

// The home `us` is cut off, and commits global rows that `eu` takes over without. It keeps the tenants 1 to 9.

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
const CLOSED = /^57P03 .*a tenant that is closed/
let regions, proxies

const idsAt = async (site) => (await site.sql('select id::int from people order by 1')).map(({ id }) => id)
/** The outcome of a statement in a new session of each region. */
const outcomes = (sql: string): Promise<string[]> =>
  Promise.all(
    proxies.map(async ({ connect }) => {
      const client = await connect()
      return failure(client, sql).finally(() => client.end())
    }),
  )
const readsOf = (tenant: number) => outcomes(`select from members where tenant = ${tenant}`)
const list = (choice: string): Promise<string> =>
  regions.until('the list is complete', () => regions.command(`quarantine list ${choice}`), ['FINDINGS'])
const opens = (tenant: number) =>
  regions.until(`tenant ${tenant} is open`, async () => (await readsOf(tenant)).every((each) => each === 'none'))

beforeAll(async () => {
  const schema = `${SCHEMA}; alter table people add email text unique, add name text`
  ;({ regions } = await startReading(stack, servers, { database: 'halves', schema }))
  const { us, eu, until, command } = regions
  await until('the move', () => command('tenant move shop/57 --to eu'), MOVE_ABORTED)
  await regions.settled()
  await until('the global rows can be taken over', () =>
    regions.log.findLast((line) => line.includes('readers listed'))?.endsWith('["eu-pg"],"isTakeable":true}'),
  )
  proxies = [await proxyOf(stack, regions, 'us', 'halves'), await proxyOf(stack, regions, 'eu', 'halves')]
  // Each wait for a closed tenant ends at once, as if it had lasted too long.
  stack.use(vi.spyOn(MixedHolds.prototype, 'awaitEnd').mockResolvedValue(false))

  // The lease must last until these have committed, so the global tier is cut off only afterwards.
  regions.cutStreams('us', true)
  await us.sql(`begin; delete from people where id = 1; commit;
    begin; insert into people values (10); update people set name = 'Ada' where id = 10; insert into members values (2, 10); commit;
    begin; insert into people values (11); commit; begin; insert into members values (3, 11); commit;
    begin; insert into people values (12, 'taken'); insert into members values (4, 12); commit;
    begin; update people set name = 'Grace' where id = 2; insert into members values (5, 2); commit;
    begin; insert into people values (13); commit; begin; insert into members values (6, 2); commit;
    begin; insert into people select generate_series(1000, 1300), null, repeat('x', 1000); commit; begin; insert into members values (7, 1150); commit;
    begin; insert into people values (14, 'retried'); commit`)
  regions.cutOff('us', true)
  await regions.fenceOpen(eu, 0)
  await eu.sql(`insert into people values (20, 'taken'), (14, 'again'); insert into members values (57, 14);
    update people set name = 'Grace' where id = 2`)
  regions.cutOff('us', false)
  await regions.noted(
    us,
    /^closed tenants: 1, 4, 5, 7\. .* of 4 transactions .*it deletes rows; duplicate key.*too large/,
  )
  await regions.settled()
}, 400_000)
afterAll(() => stack.disposeAsync())

it('repeats the lost inserts on which a tenant depends, and no others', async () => {
  for (const tenant of [2, 3, 6, 57]) await opens(tenant)
  expect(await idsAt(regions.eu)).toEqual([1, 2, 10, 11, 14, 20])
  await regions.until('us has them too', async () => (await idsAt(regions.us)).join() === '1,2,10,11,14,20')
  expect(await one(await proxies[1].connect(), 'select name from people where id = 10')).toBe('Ada')
  const lost = JSON.parse(await list('shop --json')).transactions
  expect(lost.map(({ document: { changes } }) => changes.find(({ table }) => table === 'people'))).toMatchObject([
    { operation: 'delete' },
    { new: { id: '12' } },
    { operation: 'update' },
    { new: { id: '13' } },
    { new: { id: '1000' } },
    { new: { id: '14' } },
  ])
})

it.each([
  ['where it was lost', 'status'],
  ['after all tenants have moved to one database', 'region evacuate us'],
])('refuses in every region what could see a half, %s', async (_, step) => {
  await regions.until(step, () => regions.command(step, [0, 6]), MOVE_ABORTED)
  await regions.settled()
  const refused = await Promise.all([
    ...[1, 4, 5].map(readsOf),
    outcomes('select from members where person = 1'),
    outcomes('begin; insert into accounts values (1); select from members where tenant = 1; rollback'),
  ])
  for (const outcome of refused.flat()) expect(outcome).toMatch(CLOSED)
  expect(await outcomes('select from people')).toEqual(['none', 'none'])
})

it('opens a tenant when a person has run the script, has erased it, or has accepted the loss', async () => {
  const { eu, command } = regions
  const scripts = (await list('shop --sql')).split(/(?<=^COMMIT;)/m)
  await eu.sql(scripts.find((script) => script.includes('DELETE')))
  await opens(1)
  expect(await idsAt(eu)).not.toContain(1)
  expect(await readsOf(5)).toEqual([expect.stringMatching(CLOSED), expect.stringMatching(CLOSED)])
  const urls = regions.sites.map(({ database }) => `--database ${database.url()}`).join(' ')
  await regions.until('the erasure', () => command(`tenant erase shop/4 ${urls} --yes --reason test`), ['FINDINGS'])
  await opens(4)
  expect(await list('shop/5')).toMatch(/0; closes 5 +UPDATE/)
  expect(await command('quarantine drop shop/5 --yes')).toMatch(/^1 transaction .*\nclosed tenants that open: 5\n/)
  await opens(5)
  expect(await command('quarantine drop shop --yes')).toContain('closed tenants that open: 7')
  await opens(7)
  await regions.until('no note is left', () => !regions.us.agent.status().notes.join().includes('closed tenants'))
})
