import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { startWorld } from '@meridian/lab'
import { findPostgres, tablesFile } from '@meridian/postgres'
import type { ListTenantTaxResponse, TenantTax } from '@meridian/protocol'
import { lostMsOf, sumOfFlows } from '../../../packages/tax/src/index.ts'
import { httpAddressOf } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { parseDocument } from 'yaml'
import { worldDefaults } from '../../../packages/server/src/world.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import type { ClusterSite, PostgresCluster } from '../../support/postgres-cluster.ts'
import { MAIN } from '../../support/program.ts'
import { secureGet } from '../../support/secure-get.ts'
import { taxClients } from '../../support/tax-clients.ts'
import type { RunClient } from '../../support/tax-clients.ts'

// All clients are in ap-southeast, about 200 ms from the two other regions. So a busy machine changes little.

vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 })
const SCHEMA = `create table visits (tenant text collate "C" not null, id uuid default gen_random_uuid(), primary key (tenant, id));
  create table users (id uuid primary key default gen_random_uuid());`
/** How many transactions each has in one round. */
const TRANSACTIONS = { pgbench: 20, pipeline: 80, pool: 34, signup: 56 }
type Tenant = keyof typeof TRANSACTIONS
const TENANTS = Object.keys(TRANSACTIONS) as Tenant[]

let cluster: PostgresCluster
let [us, eu, ap]: ClusterSite[] = []
let run: RunClient
beforeAll(async () => {
  cluster = await startPostgresCluster({
    worldDefaults,
    main: MAIN,
    startWorld: (options) =>
      startWorld({
        ...options,
        postgres: {
          programs: findPostgres()[0],
          keyType: 'text',
          tables: tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['visits'], global: ['users'] }),
          create: async (db) => void (await db.query(SCHEMA)),
          settings: { fsync: 'off' },
        },
      }),
  })
  ;[us, eu, ap] = cluster.sites
  const password = await readFile(cluster.world.regions[0].database.passwordFile, 'utf8')
  run = await taxClients(cluster.world.regions[2].database.proxyPort, password, 'neighbour')
  await cluster.until(
    'all regions have the global rows',
    () => cluster.command(`home move shop --to ${us.id}`),
    MOVE_ABORTED,
  )
  await move(['neighbour'], ap)

  await eu.sql(`grant alter system on parameter synchronous_standby_names to meridian;
    grant execute on function pg_reload_conf to meridian`)
  const config = parseDocument(await readFile(eu.configFile, 'utf8'))
  config.setIn(['local', 'agents', 0, 'synchronousStandby'], ap.processes.agent.split('/')[1])
  await writeFile(eu.configFile, String(config))
  await cluster.start(eu.processes.agent)
})
afterAll(() => cluster?.[Symbol.asyncDispose]())

async function move(tenants: readonly string[], { id }: ClusterSite): Promise<void> {
  const file = join(cluster.world.dataDir, 'tenants.csv')
  await writeFile(file, tenants.join('\n'))
  await cluster.until(
    `the move to ${id}`,
    () => cluster.command(`tenant move shop --from-file ${file} --to ${id}`),
    MOVE_ABORTED,
  )
}

const taxes = async (exits = [0, 6]): Promise<ListTenantTaxResponse> =>
  JSON.parse(await cluster.command('tax tenants shop --json', exits))
const taxOf = ({ tenants }: ListTenantTaxResponse, name: string): TenantTax | undefined =>
  tenants.find(({ tenant }) => tenant === name)
const usageAt = (answer: ListTenantTaxResponse, name: string, { id }: ClusterSite) =>
  sumOfFlows(taxOf(answer, name)?.flows.filter(({ owner }) => owner === id) ?? [])

async function round(): Promise<Record<string, number>> {
  const waits = await Promise.all(TENANTS.map((tenant) => run(tenant, TRANSACTIONS[tenant], tenant)))
  return Object.fromEntries(TENANTS.map((tenant, at) => [tenant, waits[at]]))
}

it('reports and predicts within 10 % what pgbench and psycopg measure, with the owner in each region', async () => {
  // The prediction assumes that every region has sessions, so that global writes wait for it.
  await eu.sql(`set application_name = 'reports'`)
  const rounds = []
  for (const owner of [us, eu, ap]) {
    await move(TENANTS, owner)
    if (owner === eu)
      await cluster.until(
        'commits wait for the standby',
        async () => (await eu.sql(`select from pg_stat_replication where sync_state = 'quorum'`)).length > 0,
      )
    const waited = await round()
    const answer = await cluster.until('all transactions are reported', async () => {
      const found = await taxes([0])
      return TENANTS.every((tenant) => usageAt(found, tenant, owner).transactions >= TRANSACTIONS[tenant]) && found
    })
    rounds.push({ owner, waited, answer })
  }
  const [first, , local] = rounds
  // A global write pays a tax everywhere. Its work is that of as many other transactions.
  const baseline = { ...local.waited, signup: (local.waited.pipeline * TRANSACTIONS.signup) / TRANSACTIONS.pipeline }
  const figures = rounds.flatMap(({ owner, waited }) =>
    TENANTS.map((tenant) => {
      const usage = usageAt(local.answer, tenant, owner)
      const predicted = taxOf(first.answer, tenant)?.predictions.find(({ region }) => region === owner.id)?.cost
        ?.totalMs
      const measured = waited[tenant] - baseline[tenant]
      return { tenant, owner: owner.id, measured, reported: lostMsOf(usage), predicted, ...usage }
    }),
  )
  for (const { tenant, owner, measured, reported, predicted = NaN, transactions, distanceMs, standbyMs } of figures) {
    const what = `${tenant} in ${owner}: measured ${measured}, reported ${reported}, predicted ${predicted}`
    expect.soft(transactions, what).toBe(TRANSACTIONS[tenant])
    expect.soft(standbyMs > 0, what).toBe(owner === eu.id && tenant !== 'signup')
    if (owner === ap.id && tenant !== 'signup') expect.soft([distanceMs, predicted], what).toEqual([0, 0])
    else
      for (const figure of [reported, predicted]) expect.soft(Math.abs(figure / measured - 1), what).toBeLessThan(0.1)
  }
  expect(TENANTS.map((tenant) => taxOf(first.answer, tenant)?.best)).toEqual(TENANTS.map(() => ap.id))
  expect(first.answer.summary?.leastMs).toBeLessThan(first.answer.summary?.presentMs ?? 0)
})

it('keeps odd tenants text in the table, JSON, the page and metrics', async () => {
  const names = ['<script>alert(1)</script>', `a"b'c\\`, 'two\nlines', '=cmd|x', '007', 'é😀']
  for (const name of names) {
    const client = await eu.connectApp(0, { database: `shop/${name}` })
    await client.query('select 1')
    await client.end()
  }
  await cluster.until('all are reported', async () => {
    const answer = await taxes()
    return names.every((name) => taxOf(answer, name)?.usage?.transactions === 1)
  })
  const file = join(cluster.world.dataDir, 'tax.html')
  const text = await cluster.command(`tax tenants shop --html ${file}`, [0, 6])
  expect(text).toMatch(/^two\\x0alines +eu-west +1 /m)
  const page = await readFile(file, 'utf8')
  expect(page).toContain('&lt;script&gt;alert(1)')
  expect(page).not.toContain('<script')
  const metrics = await eu.get('proxy', '/metrics')
  for (const label of [String.raw`a\"b'c\\`, String.raw`two\nlines`, '007'])
    expect(metrics).toContain(`meridian_postgres_proxy_tenant_lost_seconds{tenant="${label}"`)
  expect(metrics).toMatch(/^meridian_postgres_proxy_transactions_total\{owner="us-east".*\} 6$/m)
})

it('predicts only for the regions that residency allows, and tells one tenant over time', async () => {
  await cluster.command(`tenant restrict shop/pgbench --to ${ap.id},${eu.id}`)
  const tenant = taxOf(await taxes(), 'pgbench')
  expect(tenant?.predictions.map(({ region }) => region)).toEqual([ap.id, eu.id])
  const server = cluster.world.regions[0].servers[0].replace(/^.*:/, '127.0.0.1:')
  const get = async (path: string) => {
    const certificate = join(cluster.world.dataDir, 'certs/issued/local')
    return JSON.parse((await secureGet(`https://${httpAddressOf(server)}/v1/keyspaces/shop/${path}`, certificate)).text)
  }
  const { points, tenant: same } = await get('tenants/pgbench/tax')
  expect(same.usage.transactions).toBe(3 * TRANSACTIONS.pgbench)
  const owners = points.flatMap(({ flows }) => flows.map(({ owner }) => owner))
  expect(new Set(owners)).toEqual(new Set([ap.id, eu.id, us.id]))
  expect((await get('tax?tenants=007&sinceMs=600000')).tenants).toMatchObject([{ tenant: '007' }])
  expect((await get('traffic')).traffic.map((flow) => `${flow.clientRegion} ${flow.owner}`)).toContain(
    `${eu.id} ${us.id}`,
  )
})

it('shows a silent or restarted proxy and a restarted server as unknown', async () => {
  const gaps = async (reason: string) => {
    await cluster.until(reason, async () => (await taxes()).unknown.some((gap) => gap.reason === reason))
    return taxes([6])
  }
  const proxy = ap.processes.proxy.split('/')[1]
  await cluster.kill(ap.processes.proxy)
  expect((await gaps('the proxy is silent')).unknown).toMatchObject([{ region: ap.id, proxy, ongoing: true }])
  await cluster.start(ap.processes.proxy)
  const restarted = await gaps('the proxy has restarted')
  expect(restarted.unknown).toMatchObject([{ region: ap.id, proxy, ongoing: false }])
  expect(taxOf(restarted, 'pgbench')?.usage?.transactions).toBe(3 * TRANSACTIONS.pgbench)
  await cluster.start(ap.processes.server)
  expect(taxOf(await gaps('its servers have restarted'), 'pgbench')).toBeUndefined()
})
