import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { seededRandom, seedOf } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { repairOwnTriggers } from '../../assumptions/triggers.ts'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import { CHANGES_KEPT } from './changed-keys-sql.ts'

const covers = (condition: string): string => `(
  select coalesce(bool_and(a <= coalesce(reached, '')) and bool_or(b = 'g'), false)
  from (select a, b, max(b) over (order by a rows between unbounded preceding and 1 preceding) as reached from spans where ${condition}) each)`

/** The definition of the coverage: the query of release 0.7.0, which reads all rows. */
const ORACLE = `with parts as (
    select start_key, end_key, id is null or state = 'open' as counts, null as stream, lease from meridian.shard
    union all select start_key, end_key, document ->> 'state' = 'following'
        and document #> '{unproven,difference}' is null, coalesce(stream, ''), null
      from (select *, lead(start_key, 1, '') over (order by start_key) as end_key from meridian.copy) copies
      where document is not null and document -> 'refusal' is null
  ), spans as (
    select *, encode(start_key, 'hex') collate "C" as a, coalesce(nullif(encode(end_key, 'hex'), ''), 'g') collate "C" as b from parts
  )
  select jsonb_build_object('isAllOwned', ${covers('stream is null')}, 'state', case when ${covers('counts and stream is null')} then 'owner'
      when ${covers('counts')} then 'complete' when ${covers('true')} then 'coming' else 'absent' end,
    'streams', array(select distinct stream from spans where counts and stream is not null order by 1),
    'leases', array(select distinct lease from spans where counts and lease is not null order by 1))`

/** Compares the session's coverage with the oracle, and returns its state. */
async function checked(db: Database, message = ''): Promise<string | undefined> {
  const text = `select meridian.coverage() - 'versions' - 'gaps' as found, (${ORACLE}) as wanted`
  const [row] = (await db.query<Record<'found' | 'wanted', { state: string }>>({ name: 'compare', text })).rows
  expect(row?.found, message).toEqual(row?.wanted)
  return row?.found.state
}

/** A query for how many rows of these tables the session has read lately. */
const readSql = (
  ...tables: string[]
): string => `select sum(seq_tup_read + idx_tup_fetch)::int from pg_stat_xact_all_tables
  where schemaname = 'meridian' and relname = any('{${tables.join()}}')`

/** The bounds of the random ranges. Some are prefixes of others, and the last one means no limit. */
const BOUNDS = [
  '',
  ...['00', '31', '7f', 'a0', 'ff'].flatMap((a) => ['', '00', '0000', '09', '0a', 'ff'].map((b) => a + b)),
  '',
]
const keyAt = (at: number): string => `'\\x${BOUNDS[at]}'::bytea`
const LAST = BOUNDS.length - 1
const FOLLOWING = ['a', 'b', null].map((stream) => ({ state: 'following', stream }))
const COPIES = [
  ...FOLLOWING,
  { state: 'following', stream: 'c', unproven: {} },
  { state: 'following', stream: 'd', unproven: { difference: 1 } },
  { state: 'following', stream: 'e', refusal: {} },
  { state: 'copying', stream: 'f' },
  { state: 'leading' },
  {},
  undefined,
]

const putCopy = (a: number, b: number, copy: object | undefined): string =>
  `select meridian.put_copy(${keyAt(a)}, ${keyAt(b)}, ${copy ? `'${JSON.stringify(copy)}'` : 'null'}, meridian.next_version())`
const isBetween = (a: number, b: number): string =>
  `start_key >= ${keyAt(a)} and start_key < meridian.bound(${keyAt(b)})`

/** Replaces the shards in a range with one, and keeps their parts outside it. */
const putShard = (a: number, b: number, id: string, lease: number): string => `
  insert into meridian.shard (id, start_key, end_key, state, lease) select id || '+' || nextval('meridian.openings'), ${keyAt(b)}, end_key, state, lease
    from meridian.shard where start_key < ${keyAt(b)} and meridian.bound(end_key) > ${keyAt(b)};
  update meridian.shard set end_key = ${keyAt(a)} where start_key < ${keyAt(a)} and meridian.bound(end_key) > ${keyAt(a)};
  delete from meridian.shard where ${isBetween(a, b)};
  insert into meridian.shard (id, start_key, end_key, state, lease) values (${id}, ${keyAt(a)}, ${keyAt(b)}, 'open', ${lease})`
const NEW_ID = `nextval('meridian.openings')`

/** A random change of one table. Most are narrow, so that many gaps can exist at once. */
function changeOf(random: SeededRandom, table: 'shard' | 'copy', heals: boolean): string {
  const isWhole = random.int(25) === 0
  const a = isWhole ? 0 : random.int(LAST)
  const b = isWhole ? LAST : Math.min(LAST, a + 1 + random.int(random.pick([1, 1, 3, LAST])))
  if (table === 'copy') {
    if (heals || random.int(4) > 0) return putCopy(a, b, random.pick(heals ? FOLLOWING : COPIES))
    return random.pick([
      `delete from meridian.copy where ${isBetween(a, b)}`,
      `update meridian.copy set document = '${JSON.stringify(random.pick(COPIES) ?? {})}' where ${isBetween(a, b)}`,
      `update meridian.copy set start_key = ${keyAt(random.int(LAST))} || int8send(${NEW_ID}) where start_key = ${keyAt(a)}`,
      `insert into meridian.copy values (${keyAt(a)}) on conflict (start_key) do update set document = null`,
    ])
  }
  if (heals) return putShard(a, b, random.pick([NEW_ID, NEW_ID, 'null']), 1 + random.int(4))
  return random.pick([
    `delete from meridian.shard where ${isBetween(a, b)}`,
    `update meridian.shard set state = '${random.pick(['open', 'frozen', 'closed'])}' where ${isBetween(a, b)}`,
    `update meridian.shard set lease = ${random.pick([1, 5, null])} where ${isBetween(a, b)}`,
  ])
}

describe.each(findPostgres())('the coverage on PostgreSQL $major', (programs) => {
  let server: PostgresServer, database: TestDatabase, agent: Database, worker: Database, reader: Database
  beforeAll(async () => {
    server = await startPostgres({ programs, settings: { autovacuum: 'off' } })
    database = await server.createDatabase('shop', 'create table t (tenant bigint not null)')
    ;[agent, worker, reader] = [await database.connect(), await database.connect('postgres'), await database.connect()]
    await install(agent, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['t'] }), { keyType: 'bigint' })
    // A writer that waited for the other one would fail.
    await agent.query(`set lock_timeout = '10s'`)
    await worker.query(`set lock_timeout = '10s'; set session_replication_role = replica`)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  beforeEach(async () => {
    await agent.query(`truncate meridian.shard, meridian.copy; ${putCopy(0, LAST, FOLLOWING[0])}`)
    expect(await checked(reader)).toBe('complete')
  })

  it('reads few entries of the log for each copy of a bulk change, although the log was tiny before', async () => {
    await agent.query(`analyze meridian.changed_keys; begin;
      select meridian.put_copies(array_agg(int4send(n)), array_agg(int4send(n + 1)), array_agg(to_jsonb(n)), 1e9::bigint)
      from generate_series(1, 500) n`)
    const read = await value<number>(agent, readSql('changed_keys'))
    await agent.query('commit')
    expect(read).toBeLessThan(500 * 10)
    expect(await checked(reader)).toBe('coming')
  })

  it('equals the query of all rows in every snapshot, while both tables have writers', async () => {
    const random = seededRandom(seedOf('coverage'))
    const [seldom, repeatable] = [await database.connect(), await database.connect()]
    const states = new Set<string | undefined>()
    for (let round = 0; round < 12; round += 1) {
      const writers = (round % 2 === 0 ? [agent, worker] : [worker, agent]).map((db, at) => ({
        db,
        table: at === 0 ? ('shard' as const) : ('copy' as const),
        // The share of the changes that close gaps, in quarters.
        healing: ((round >> (2 * at)) % 4) + at,
      }))
      await agent.query(round % 4 === 3 ? putShard(0, LAST, NEW_ID, 1) : putCopy(0, LAST, FOLLOWING[0]))
      states.add(await checked(reader))
      for (const { db } of writers) await db.query('begin')
      await repeatable.query('begin isolation level repeatable read')
      for (let step = 0; step < 60; step += 1) {
        const { db, table, healing } = random.pick(writers)
        const change = changeOf(random, table, random.int(4) < healing)
        const message = `round ${round}, step ${step}: ${change}`
        await db.query(change)
        if (random.int(3) === 0) states.add(await checked(db, message))
        await db.query(random.pick(['commit and chain', 'commit and chain', 'rollback and chain', 'select']))
        states.add(await checked(reader, message))
        if (random.int(15) === 0) await checked(seldom, message)
        if (random.int(10) === 0) await checked(repeatable, message)
      }
      for (const db of [agent, worker, repeatable]) await db.query('commit')
    }
    expect(states).toEqual(new Set(['owner', 'complete', 'coming', 'absent']))
  })

  it('finds the last of more gaps than it remembers', async () => {
    const gaps = Array.from({ length: 14 }, (_, at) => 2 * at + 1)
    for (const copy of [undefined, FOLLOWING[0]]) {
      for (const at of gaps) {
        await agent.query(putCopy(at, at + 1, copy))
        await checked(reader)
      }
    }
    expect(await checked(reader)).toBe('complete')
  })

  it.each([CHANGES_KEPT - 1, CHANGES_KEPT])('finds a gap after %i later changes', async (count) => {
    await agent.query(putCopy(5, 6, FOLLOWING[1]))
    await checked(reader)
    await agent.query(`insert into meridian.copy values (${keyAt(9)});
      ${`insert into meridian.copy select int8send(${NEW_ID}), '{"state": "following"}';`.repeat(count)}`)
    expect(await checked(reader)).toBe('absent')
    expect(await value(agent, `select count(*)::int from meridian.changed_keys where source = 'copy'`)).toBe(
      CHANGES_KEPT,
    )
  })

  it('follows a TRUNCATE', async () => {
    await worker.query('truncate meridian.copy')
    expect(await checked(reader)).toBe('absent')
  })

  it('follows a snapshot that is older than its last one', async () => {
    await worker.query('begin isolation level repeatable read')
    const snapshot = await value<string>(worker, 'select pg_export_snapshot()')
    await agent.query(putCopy(5, 6, undefined))
    expect(await checked(reader)).toBe('absent')
    await reader.query(`begin isolation level repeatable read; set transaction snapshot '${snapshot}'`)
    expect(await checked(reader)).toBe('complete')
    for (const db of [reader, worker]) await db.query('commit')
    expect(await checked(reader)).toBe('absent')
  })

  it('does not rely on the log while its triggers are disabled, or across that time', async () => {
    await agent.query(`alter table meridian.copy disable trigger user; ${putCopy(5, 6, undefined)}`)
    await repairOwnTriggers(agent)
    expect(await checked(reader)).toBe('absent')
    await agent.query(`alter table meridian.shard disable trigger user`)
    await checked(reader)
    await agent.query(putShard(5, 6, NEW_ID, 1))
    expect(await checked(reader)).toBe('complete')
    await repairOwnTriggers(agent)
    expect(await value(reader, `select meridian.coverage() #>> '{versions,log}'`)).toBeTypeOf('string')
  })

  it('follows the changes of a restored dump', async () => {
    await server.createDatabase('restored')
    const run = (program: string, name: string, ...args: string[]): Promise<unknown> =>
      promisify(execFile)(
        join(programs.bin, program),
        [`--dbname=postgres://postgres@127.0.0.1:${server.port}/${name}`, ...args],
        { env: { PGPASSWORD: TEST_PASSWORD } },
      )
    const file = join(server.dataFolder, 'shop.dump')
    await run('pg_dump', 'shop', '--format=custom', `--file=${file}`)
    await run('pg_restore', 'restored', file)
    const restored = await server.database('restored').connect()
    expect(await checked(restored)).toBe('complete')
    expect(await value(restored, `select meridian.coverage() #>> '{versions,log}'`)).toBeTypeOf('string')
    await restored.query(putCopy(5, 6, undefined))
    expect(await checked(restored)).toBe('absent')
  })

  it.each([
    ['owns every second range', 2],
    ['owns all ranges', 1],
  ])('reads as few rows after a change among 4,000 ranges as among 400, if it %s', async (_, each) => {
    const keyOf = (n: string): string => `case when ${n} in (0, size) then '' else int4send(${n}) end`
    const counts: number[] = []
    for (const size of [400, 4_000]) {
      const ranges = `(select ${size} as size) given, generate_series(0, size - 1) n`
      await agent.query(`truncate meridian.shard, meridian.copy;
        insert into meridian.shard (id, start_key, end_key, state, lease) select n, ${keyOf('n')}, ${keyOf('n + 1')}, 'open', 1
          from ${ranges} where n % ${each} = 0;
        insert into meridian.copy select ${keyOf('n')}, json_build_object('state', case n % ${each} when 0 then 'leading' else 'following' end)
          from ${ranges}`)
      await checked(reader)
      let count = 0
      for (const state of ['frozen', 'open']) {
        await agent.query(`update meridian.shard set state = '${state}' where id = '${size / 2}'`)
        const read = async (): Promise<number> => (await value<number>(reader, readSql('shard', 'copy'))) ?? NaN
        await reader.query('begin')
        count -= await read()
        await reader.query('select meridian.coverage()')
        count += await read()
        await reader.query('commit')
        await checked(reader)
      }
      counts.push(count)
    }
    expect(counts[0]).toBeLessThan(200)
    expect(counts[1]).toBe(counts[0])
  })
})
