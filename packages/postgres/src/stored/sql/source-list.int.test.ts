import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'

// A session in replica mode with the name of a stream stands for that stream's apply worker.

const keyOf = (tenant: number): string => `lpad('${tenant}', 19, '0')::bytea`

/** Gives the tenants from `low` up to `high` to a stream, as the agents of this release and of 0.7.0 do. */
const follow = (low: number, high: number, stream: string): string =>
  `select meridian.put_copy(${keyOf(low)}, ${keyOf(high)}, '{"state": "following", "stream": "${stream}"}', meridian.next_version())`

describe.each(findPostgres())('the list of an apply worker on PostgreSQL $major', (programs) => {
  let server: PostgresServer, agent: Database, worker: Database
  beforeAll(async () => {
    server = await startPostgres({ programs })
    const database = await server.createDatabase('shop', 'create table t (tenant bigint not null)')
    ;[agent, worker] = [await database.connect(), await database.connect('postgres')]
    await install(agent, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['t'] }), { keyType: 'bigint' })
    await worker.query('set session_replication_role = replica')
  })
  afterAll(() => server[Symbol.asyncDispose]())

  const insert = (tenants: number[]) =>
    value<number[]>(
      worker,
      'with kept as (insert into public.t select unnest($1::int[]) returning tenant::int) select array(table kept)',
      [tenants],
    )

  /** The tenants whose rows the guard admits, and the number of its scans of `meridian.copy`. */
  async function apply(...tenants: number[]) {
    const scans = `select (seq_scan + idx_scan)::int from pg_stat_xact_all_tables where relid = 'meridian.copy'::regclass`
    await worker.query('begin')
    const before = (await value<number>(worker, scans)) ?? NaN
    const admitted = await insert(tenants)
    const after = (await value<number>(worker, scans)) ?? NaN
    await worker.query('commit')
    return { admitted, scans: after - before }
  }

  beforeEach(async () => {
    await agent.query(
      `delete from meridian.copy; ${follow(10, 20, 'a')}; ${follow(20, 30, 'b')}; ${follow(30, 40, 'a')}`,
    )
    await worker.query('set meridian.stream = a')
    await apply(10)
  })

  it('admits the tenants of its stream without a query, and no others', async () => {
    expect(await apply(10, 19, 30, 39)).toEqual({ admitted: [10, 19, 30, 39], scans: 0 })
    expect((await apply(9, 20, 29, 40)).admitted).toEqual([])
    await worker.query('set meridian.stream = b')
    expect((await apply(10, 20, 30)).admitted).toEqual([20])
  })

  it.each([
    follow(10, 11, 'b'),
    `update meridian.copy set stream = 'b'`,
    'delete from meridian.copy',
    'truncate meridian.copy',
    `insert into meridian.copy values (${keyOf(10)}, null, null, 1) on conflict (start_key) do update set stream = null`,
  ])('is outdated by %s', async (change) => {
    await agent.query(change)
    expect((await apply(10)).admitted).toEqual([])
  })

  it('is not made from the rows that a running transaction is changing', async () => {
    await agent.query(`begin; ${follow(10, 11, 'b')}`)
    expect((await apply(10)).admitted).toEqual([10])
    await agent.query('commit')
    expect((await apply(10, 11)).admitted).toEqual([11])
    expect(await apply(11)).toEqual({ admitted: [11], scans: 0 })
  })

  it('is not made between two changes of the worker itself', async () => {
    await worker.query(`begin; ${follow(10, 11, 'b')}`)
    // A later transaction ends, so the worker's snapshots cover its own ID.
    await agent.query('select pg_current_xact_id()')
    expect(await insert([10, 11])).toEqual([11])
    await worker.query(`${follow(12, 13, 'b')}; commit`)
    expect((await apply(12, 13)).admitted).toEqual([13])
  })

  it.each([
    ['too many ranges', 'n % 2 = 0', 1_000, [100, 1_098]],
    ['too many rows', 'n < 11099', 11_000, [100, 101, 1_098, 11_098]],
  ])('leaves the decision to the table if that has %s', async (_, isOwn, count, admitted) => {
    await agent.query(`insert into meridian.copy select lpad(n::text, 19, '0')::bytea, null, case when ${isOwn} then 'a' end, 1
      from generate_series(100, 99 + ${count}) n`)
    await apply(10)
    expect((await apply(100, 101, 1_098, 11_098, 11_099)).admitted).toEqual(admitted)
  })
})
