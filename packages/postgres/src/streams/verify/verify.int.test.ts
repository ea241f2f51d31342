import { setTimeout as delay } from 'node:timers/promises'
import { waitFor } from '@meridian/testkit'
import { EMPTY_KEY, nodeId, parseShardId, spanOfTenant, token } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { keyOfTenant } from '../../db/keys.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { openShard, openShards } from '../../stored/fence/fence.ts'
import { streamName, steadyPublication } from '../../stored/names.ts'
import { OWN_MARK } from '../../stored/sql/mark-sql.ts'
import type { Copy } from '../../stored/state.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../../testing/index.ts'
import { recordBoot } from '../proof/boots.ts'
import { compareCopies } from '../proof/compare-copy.ts'
import { storeCopies } from '../steps/copies.ts'
import { verify } from './verify.ts'
import type { Verified, VerifyOptions } from './verify.ts'

const SCHEMA = `create table accounts (t bigint, id bigint, balance int, at timestamptz default now(), primary key (t, id));
  create table log (t int not null, line text); alter table log replica identity full;
  create table countries (code text primary key, name text); insert into countries values ('fr', 'France')`
const TABLES = tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['accounts', 'log'], shared: ['countries'] })
/** An id beyond the safe integers of JavaScript. */
const ID = '9007199254740993'
const [OWNER, STANDBY] = [nodeId('owner'), nodeId('standby')]
const STREAM = streamName('0123456789ab', STANDBY)
const FIRST = { start: EMPTY_KEY, end: keyOfTenant('bigint', '10') }
const position = { node: OWNER, term: 'a', generation: 1, epoch: 1, n: 0, wallMs: 0 }
const SEALED = { ...FIRST, state: 'sealed', shard: parseShardId('1.0'), position, history: {}, tables: '' } as const
const FOLLOWING = { ...SEALED, state: 'following', stream: STREAM, source: OWNER } as const
const store = (...copies: Copy[]): Promise<void> => storeCopies(standby, { version: Number.MAX_SAFE_INTEGER }, copies)

let server: PostgresServer
let databases: Record<'owner' | 'standby', TestDatabase>
let standby: Database
let running: Promise<unknown>
const stop = new AbortController()

// The test plays the agents: one stream for all tenants but 10, and marks. One account changes all the time.
beforeAll(async () => {
  server = await startPostgres()
  databases = {
    owner: await server.createDatabase('owner', SCHEMA),
    standby: await server.createDatabase('standby', SCHEMA),
  }
  const owner = await databases.owner.connect()
  standby = await databases.standby.connect()
  await owner.query(`insert into public.accounts select t, id, 0 from generate_series(1, 10) t, generate_series(1, 300) id;
    insert into public.accounts values (2, ${ID}, 0); insert into public.log values (1, 'twice'), (1, 'twice')`)
  for (const db of [owner, standby]) await install(db, TABLES, { keyType: 'bigint' })
  await openShard(owner, { id: SEALED.shard, range: FIRST, token: token(1, 1) }, () => 3_600_000)
  await recordBoot(owner)
  await owner.query(`${OWN_MARK}; update meridian.agent set node = '${OWNER}';
    insert into meridian.filter values ('${steadyPublication(STANDBY)}', '${STANDBY}', '${JSON.stringify([FIRST])}', '[]', 1);
    create publication p for table public.accounts where (t <> 10), public.log where (t <> 10);
    create publication marks for table meridian.signal with (publish = 'insert')`)
  await owner.query(`select pg_create_logical_replication_slot('${STREAM}', 'pgoutput')`)
  await store(FOLLOWING)
  await standby.query(`update meridian.agent set node = '${STANDBY}'; insert into meridian.stream values ('${STREAM}', '{}');
    alter database standby set timezone = 'JST-9'; set session_replication_role = replica`)
  await standby.query(`create subscription ${STREAM} connection 'host=127.0.0.1 port=${server.port} dbname=owner user=meridian password=${TEST_PASSWORD}'
    publication p, marks with (create_slot = false${server.programs.major >= 16 ? ', run_as_owner = true' : ''})`)
  await waitFor(
    'the copy is complete',
    () => value(standby, `select bool_and(srsubstate = 'r') from pg_subscription_rel`),
    { timeoutMs: 90_000 },
  )
  const repeat = async (db: Database, sql: string, pauseMs: number): Promise<void> => {
    for (; !stop.signal.aborted; await delay(pauseMs)) await db.query(sql)
  }
  running = Promise.all([
    repeat(owner, `select meridian.send_mark(null) from meridian.next_mark('{}')`, 20),
    repeat(await databases.owner.session(), 'update accounts set balance = balance + 1 where t = 1 and id = 1', 1),
  ])
})
afterAll(async () => {
  stop.abort()
  await running
  await server[Symbol.asyncDispose]()
})

async function verified(options?: VerifyOptions): Promise<Verified & { readonly named: string[] }> {
  const connected = new Map([
    ['owner', await databases.owner.connect()],
    ['standby', await databases.standby.connect()],
  ])
  const result = await verify(connected, options)
  const named = result.comparisons.flatMap(({ table, different }) =>
    different.map(({ kind, key, columns }) => [table, kind, key, ...columns].join(' ')),
  )
  return { ...result, named }
}

it('finds equal rows equal while they change, whatever the time zone, and ignores other ranges', async () => {
  const { comparisons, named, unchecked } = await verified()
  expect([named, unchecked]).toEqual([[], []])
  expect(comparisons.map(({ table, rows }) => `${table} ${rows}`)).toEqual(['accounts 2701', 'log 2', 'countries 1'])
})

it('does not show a copy as fine that is sealed, or has a tenant that is set aside', async () => {
  await store({ ...SEALED, ...spanOfTenant('bigint', '5'), refusal: { tenant: '5', table: 'log', text: 'set aside' } })
  const { comparisons, unchecked } = await verified()
  expect([comparisons[0], unchecked]).toMatchObject([
    { rows: 2401, isPartial: true },
    ['standby, shard 1.0: set aside'],
  ])
  await store(SEALED)
  expect((await verified()).unchecked).toEqual([expect.stringContaining('shard 1.0: the copy does not follow')])
  await store(FOLLOWING)
})

it('names the rows that were changed by hand, also one that the owner keeps changing', async () => {
  await standby.query(`update public.accounts set balance = 7 where id = ${ID}; delete from public.accounts where t = 1 and id = 1;
    insert into public.accounts values (3, 0, 0); delete from public.log where ctid = (select min(ctid) from public.log);
    update public.countries set name = 'Gaul'`)
  expect((await verified()).named).toEqual([
    'accounts missing {"t": 1, "id": 1}',
    `accounts changed {"t": 2, "id": ${ID}} balance`,
    'accounts extra {"t": 3, "id": 0}',
    'log changed {"t": 1, "line": "twice"}',
    'countries changed {"code": "fr"} name',
  ])
  expect((await verified({ differentMax: 1 })).comparisons[0]).toMatchObject({
    hasMore: true,
    different: { length: 1 },
  })
})

it('needs few statements for 10,000 ranges, as does the agent when 2,000 of them differ', async () => {
  const [owner, other] = [await databases.owner.connect(), await databases.standby.connect()]
  const spans = Array.from({ length: 10_000 }, (_, at) => spanOfTenant('bigint', String(100 + at)))
  await openShards(
    owner,
    spans.map((range, at) => ({ id: parseShardId(`${100 + at}.0`), range, token: token(1, 1) })),
    () => 3_600_000,
  )
  const fill = `set session_replication_role = replica;
    insert into public.accounts select t, id, 0, null from generate_series(100, 10099) t, generate_series(1, 1 + t % 2) id`
  await store({ ...FOLLOWING, start: spans[0].start, end: spans[9_999].end })
  await owner.query(fill)
  await waitFor('the rows arrive', () => value(standby, 'select true from public.accounts where t = 10099'), {
    timeoutMs: 90_000,
  })
  await standby.query('update public.accounts set balance = 1 where t >= 100 and t % 5 = 0')
  const statements = vi.spyOn(owner, 'query')

  const { comparisons, unchecked } = await verify(new Map(Object.entries({ owner, other })), { differentMax: 2 })
  const accounts = comparisons.filter(({ table, shard }) => table === 'accounts' && shard !== '1.0')
  expect([unchecked, accounts.map(({ rows }) => rows)]).toEqual([[], spans.map((_, at) => 1 + (at % 2))])
  expect(accounts.map(({ hasMore }) => hasMore)).toEqual(spans.map((_, at) => at % 5 === 0))
  expect(accounts[0]?.different).toMatchObject([{ key: '{"t": 100, "id": 1}' }])
  expect(statements.mock.calls.length).toBeLessThan(150)

  statements.mockClear()
  const differing = await compareCopies(
    { owner, standby: other, stream: STREAM },
    spans.toReversed(),
    false,
    () => true,
  )
  expect(differing.map(([copy]) => copy).toReversed()).toEqual(spans.filter((_, at) => at % 5 === 0))
  expect(statements.mock.calls.length).toBeLessThan(100)
})

it('says that it compared nothing if the standby does not follow', async () => {
  await standby.query(`alter subscription ${STREAM} disable`)
  await waitFor('the stream has ended', () => value(standby, 'select count(pid) = 0 from pg_stat_subscription'))
  const { comparisons, unchecked } = await verified({ lagMsMax: 100 })
  expect(comparisons.map(({ table }) => table)).toEqual(['countries'])
  expect(unchecked).toEqual([
    expect.stringContaining('standby did not reach the mark of shards 1.0, 100.0, 101.0 and 9998 more'),
  ])
})
