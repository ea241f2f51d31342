import { install, openShards, renewLeases, tablesFile } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { pgbench, pgbenchLoad } from './pgbench.ts'
import { keyOf } from './shop.ts'
import type { Shop, ShopOptions } from './shop.ts'

const BRANCHES = 10
const ORDERS = 1000
const GOALS = { required: { atLeast: 0.75 }, nullable: { atLeast: 0.7 }, child: { within: 3 } }
/** Rows of a bulk insert, for each transaction of a turn of TPC-B. */
const ROWS_FACTOR = 10
const DAY_MS = 86_400_000
/** Each branch is a tenant. pgbench draws account, teller and branch apart, so most transactions write three tenants. */
const BANK = ['accounts', 'tellers', 'branches', 'history'].map((name) => `pgbench_${name}`)
const TABLES = { keyspace: 'bank', column: 'bid', tables: [...BANK, 'orders', { name: 'lines', via: 'order_id' }] }
const ORDERS_SQL = `create table public.orders (id bigint primary key, bid bigint not null);
  create table public.lines (id bigint primary key, order_id bigint not null references public.orders, amount integer);
  insert into public.orders select n, n % ${BRANCHES} + 1 from generate_series(1, ${ORDERS}) n; analyze public.orders`

type Options = ShopOptions & { readonly transactions: number; readonly tenants: number }

/** TPC-B of pgbench and a bulk insert, in databases of one server, with synchronous commit. No stream reads any. */
export async function runFenceCost(options: Options, shop: Shop): Promise<SpeedLine[]> {
  const { transactions, tenants, signal, progress } = options
  const { third } = shop
  const target = (database: string) => ({ ...third, user: 'postgres', database })
  const connect = (database: string) => shop.connect(third, { user: 'postgres', database })
  const admin = await shop.connect(third, { user: 'postgres' })
  progress('loading the tables of pgbench')
  await admin.query('create database plain')
  await pgbench(target('plain'), ['--initialize', `--scale=${BRANCHES}`], signal)
  const fenced = async (
    database: string,
    ranges: readonly KeyRange[],
    { isNullable = false } = {},
  ): Promise<Database> => {
    await admin.query(`create database ${database} template plain`)
    const db = await connect(database)
    await db.query(ORDERS_SQL)
    if (!isNullable) for (const table of BANK) await db.query(`alter table public.${table} alter bid set not null`)
    await install(db, tablesFile.parse(TABLES), { keyType: 'bigint', adopt: false })
    const shards = ranges.map((range, at) => ({ id: parseShardId(`${at + 1}.0`), range, token: token(1, 1) }))
    await openShards(db, shards, () => DAY_MS)
    await renewLeases(db, () => DAY_MS, 0)
    return db
  }
  const many = Array.from({ length: tenants }, (_, tenant) => ({ start: keyOf(tenant), end: keyOf(tenant + 1) }))
  await fenced('many', many)
  await fenced('nullable', [EVERY_KEY], { isNullable: true })
  // A template must have no session, so that of `plain` comes last.
  const sessions = { one: await fenced('one', [EVERY_KEY]), plain: await connect('plain') }
  await sessions.plain.query(ORDERS_SQL)
  await admin.query('checkpoint')

  const databases = ['one', 'many', 'nullable', 'plain'] as const
  const rateOf = await inTurns(options, databases, 'transactions/s', async (database) => {
    const { perSecond } = await pgbenchLoad(target(database), transactions, signal)
    return perSecond
  })
  const rows = ROWS_FACTOR * transactions
  const timeOf = await inTurns(options, ['one', 'plain'], 'µs a row', async (database, round) => {
    const begunMs = performance.now()
    await sessions[database].query(`insert into public.lines (id, order_id, amount)
      select ${round * rows} + n, n % ${ORDERS} + 1, n from generate_series(1, ${rows}) n`)
    return (1000 * (performance.now() - begunMs)) / rows
  })
  for (const database of databases) await admin.query(`drop database ${database} with (force)`)

  const rate = (what: string, database: (typeof databases)[number], goal = GOALS.required): SpeedLine =>
    speedLine(`${what}: TPC-B`, 'transactions/s', rateOf(database), goal, ['no fence', rateOf('plain')])
  return [
    rate('fence, NOT NULL tenant column', 'one'),
    rate(`fence, NOT NULL tenant column, ${figure(tenants)} ranges`, 'many'),
    rate('fence, nullable tenant column', 'nullable', GOALS.nullable),
    speedLine('fence, bulk insert into a child table: time for each row', 'µs', timeOf('one'), GOALS.child, [
      'a plain table',
      timeOf('plain'),
    ]),
  ]
}

/** Each database goes first in turn: a run leaves work for the vacuum behind. @returns the median of a database */
async function inTurns<Name extends string>(
  { rounds, progress }: Options,
  databases: readonly Name[],
  unit: string,
  measure: (database: Name, round: number) => Promise<number>,
): Promise<(database: Name) => number> {
  const samples = new Map(databases.map((database): [Name, number[]] => [database, []]))
  for (let round = 1; round <= rounds; round++) {
    const turns = [...samples]
    for (const [database, own] of [...turns.splice(round % turns.length), ...turns]) {
      const sample = await measure(database, round)
      own.push(sample)
      progress(`round ${round} of ${rounds}, ${database}: ${Math.round(sample)} ${unit}`)
    }
  }
  return (database) => distributionOf(samples.get(database) ?? []).p50
}
