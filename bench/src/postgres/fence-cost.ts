import { install, openShards, renewLeases, tablesFile } from '@meridian/postgres'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { pgbench, pgbenchLoad } from './pgbench.ts'
import { keyOf } from './shop.ts'
import type { Shop, ShopOptions } from './shop.ts'

const BRANCHES = 10
const SHARE_MIN = 0.8
const DAY_MS = 86_400_000
/** Each branch is a tenant. pgbench draws account, teller and branch apart, so most transactions write three tenants. */
const TABLES = {
  keyspace: 'bank',
  column: 'bid',
  tables: ['accounts', 'tellers', 'branches', 'history'].map((name) => `pgbench_${name}`),
}

/** TPC-B of pgbench in three databases of one server, with synchronous commit. Two have the fence; no stream reads any. */
export async function runFenceCost(
  options: ShopOptions & { readonly transactions: number; readonly tenants: number },
  shop: Shop,
): Promise<SpeedLine[]> {
  const { transactions, tenants, rounds, signal, progress } = options
  const { third } = shop
  const target = (database: string) => ({ ...third, user: 'postgres', database })
  const admin = await shop.connect(third, { user: 'postgres' })
  progress('loading the tables of pgbench')
  await admin.query('create database plain')
  await pgbench(target('plain'), ['--initialize', `--scale=${BRANCHES}`], signal)
  const many = Array.from({ length: tenants }, (_, tenant) => ({ start: keyOf(tenant), end: keyOf(tenant + 1) }))
  for (const [database, ranges] of Object.entries({ one: [EVERY_KEY], many })) {
    await admin.query(`create database ${database} template plain`)
    const fenced = await shop.connect(third, { user: 'postgres', database })
    await install(fenced, tablesFile.parse(TABLES), { keyType: 'bigint', adopt: false })
    const shards = ranges.map((range, at) => ({ id: parseShardId(`${at + 1}.0`), range, token: token(1, 1) }))
    await openShards(fenced, shards, () => DAY_MS)
    await renewLeases(fenced, () => DAY_MS, 0)
  }
  await admin.query('checkpoint')
  const costs = { one: [] as number[], many: [] as number[], plain: [] as number[] }
  for (let round = 1; round <= rounds; round++) {
    // Each goes first in turn: a run leaves work for the vacuum behind.
    const turns = Object.entries(costs)
    for (const [database, samples] of [...turns.splice(round % turns.length), ...turns]) {
      const { perSecond } = await pgbenchLoad(target(database), transactions, signal)
      samples.push(1e6 / perSecond)
      progress(`round ${round} of ${rounds}, ${database}: ${Math.round(perSecond)} transactions/s`)
    }
  }
  for (const database of Object.keys(costs)) await admin.query(`drop database ${database} with (force)`)
  const line = (what: string, samples: readonly number[]): SpeedLine =>
    speedLine(`${what}, TPC-B: time for each transaction`, 'µs', distributionOf(samples).p50, { rate: SHARE_MIN }, [
      'no fence',
      distributionOf(costs.plain).p50,
    ])
  return [line('fence', costs.one), line(`fence with ${figure(tenants)} ranges`, costs.many)]
}
