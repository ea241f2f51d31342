import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { A, B, startPool } from '../../test/played-pool.ts'
import { rows, value } from '../db/connection.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'

// Tests the replication of an UPDATE of the tenant column, when the old and the new tenant have different standbys.

vi.setConfig({ testTimeout: 400_000 })
let server: PostgresServer
beforeAll(async () => void (server = await startPostgres({ settings: { max_connections: '200' } })))
afterAll(() => server[Symbol.asyncDispose]())

type Pool = Awaited<ReturnType<typeof startPool>>
/** A value long enough to be stored out of line (TOAST). */
const LARGE = `(select string_agg(md5(n::text), '') from generate_series(1, 1000) n)`
const NOTES = `select coalesce(string_agg(concat(tenant, ':', id, case when body = ${LARGE} then 'L' end), ' ' order by tenant, id), '') as notes from notes`
const has = (pool: Pool, site: Pool['a'], notes: string) =>
  pool.until(`${site.self} has ${notes}`, async () => (await site.sql(NOTES))[0].notes === notes)

it('brings a row that changes its tenant to the standbys of the new one, whole, and takes it from the others', async () => {
  await using pool = await startPool(server)
  const { a, b, c } = pool
  const [, , restricted] = pool.layOut([1, 2, 3])
  restricted.holders = [A, B]
  pool.sendAssignments()
  await pool.settled()
  await a.sql(`insert into notes values (1, 1, ${LARGE}), (2, 2, ${LARGE}), (2, 3, null), (3, 4, ${LARGE})`)
  await has(pool, c, '1:1L 3:4L')
  const copies = c.count('copy-rows')
  await a.sql('update notes set tenant = case tenant when 1 then 2 else 1 end')
  await has(pool, b, '1:2L 1:3 1:4L 2:1L')
  await has(pool, c, '1:2L 1:3 1:4L')
  await pool.settled()
  expect(c.count('copy-rows')).toBe(copies)
})

it.each([0, 1])('does so for tenant %i while the other tenant is in its first copy', async (tenant) => {
  await using pool = await startPool(server)
  const { a, b } = pool
  const [, late] = pool.layOut([5], [A, B])
  late.holders = [A]
  pool.sendAssignments()
  await pool.settled()
  await a.sql(`insert into notes values (${tenant}, 1, null), (2, 2, null), (5, 3, ${LARGE})`)
  await has(pool, b, `${tenant}:1 2:2`)
  // The owner sends tenant 5 already, and the standby has not begun to copy it.
  late.holders = [A, B]
  pool.sendAssignments([A])
  await pool.until('the filter has it', () => a.facts().local.filters.some(({ settled }) => settled.at(-1)?.end === ''))
  const copies = b.count('copy-rows')
  await a.sql('update notes set tenant = 5 where id = 1')
  await has(pool, b, '2:2')
  expect(b.count('copy-rows')).toBe(copies)
  const untouched = await b.sql('select xmin from notes where id = 2')
  await a.sql(`update notes set tenant = ${tenant} where id = 3`)
  await has(pool, b, `${tenant}:3L 2:2`)
  pool.sendAssignments()
  await pool.settled()
  await has(pool, b, `${tenant}:3L 2:2 5:1`)
  expect(await b.sql('select xmin from notes where id = 2')).toEqual(untouched)
})

it('lists the half of such a change that a takeover has lost, and leaves the rows of the new owner alone', async () => {
  await using pool = await startPool(server)
  const { a, b, c } = pool
  const [, loses, gains] = pool.layOut([1, 2, 3])
  pool.sendAssignments()
  await pool.settled()
  await a.sql(`insert into notes values (0, 1, ${LARGE}), (1, 2, null)`)
  await has(pool, b, '0:1L 1:2')
  pool.link(A, B, false)
  await a.sql('update notes set tenant = 2 where id = 1')
  await a.sql('update notes set tenant = 3 where id = 2')
  pool.give([loses, gains], B)
  pool.sendAssignments([B])
  await pool.settled([B])
  pool.link(A, B, true)
  await has(pool, b, '1:2 3:2')
  pool.sendAssignments()
  await pool.settled()
  for (const site of [a, c]) await has(pool, site, '1:2 3:2')
  const agent = await a.database.connect()
  const listed = `select shard, change ->> 'operation' as operation, change ->> 'tenant' as tenant
    from meridian.lost, json_array_elements(document::json -> 'changes') change order by 1, n`
  expect(await rows(agent, listed)).toEqual([
    { shard: '2.0', operation: 'delete', tenant: '1' },
    { shard: '3.0', operation: 'insert', tenant: '2' },
  ])
  const operator = await b.database.session('meridian')
  const script = await value<string>(agent, `select string_agg(statements, E'\\n') from meridian.lost`)
  await operator.query(script ?? '')
  for (const site of pool.sites) await has(pool, site, '2:1L 3:2')
})
