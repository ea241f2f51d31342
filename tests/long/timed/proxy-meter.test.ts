import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { startToxiproxy, waitFor } from '@meridian/testkit'
import { tenantAtOrAbove } from '@meridian/topology'
import { expect, it } from 'vitest'
import { TwoRegions } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { costModel, lostMsOf, sumOfFlows } from '../../../packages/tax/src/index.ts'
import type { Flow } from '../../../packages/tax/src/index.ts'
import { taxClients } from '../../support/tax-clients.ts'
import type { Workload } from '../../support/tax-clients.ts'

// The clients and the proxy are in the west. Tenants below 100 and the home are in the east. The baseline runs first, without a delay.

const RTT_MS = 250
const SCHEMA = `set search_path = public;
  create table visits (tenant bigint);
  create view users as select id from people;
  alter view users alter id set default (random() * 2e9)::int;
  grant all on visits, users to app`
/** Predictions lack the first login to a second database. So many make that small. */
const TRANSACTIONS: Record<Workload, number> = { pgbench: 60, pipeline: 200, pool: 50, signup: 120 }
const WORKLOADS = Object.keys(TRANSACTIONS) as Workload[]

it.each([0, RTT_MS])(
  'counts and predicts within 10 percent what pgbench and psycopg measure, standby %i ms',
  async (standbyMs) => {
    await using regions = await TwoRegions.start()
    await using toxiproxy = await startToxiproxy()
    await using link = await toxiproxy.proxy('east', regions.address('east'))
    const [east, west] = [
      await regions.east.database.connect('postgres'),
      await regions.west.database.connect('postgres'),
    ]
    for (const db of [east, west]) await db.query(SCHEMA)
    await east.query('create publication visits for table visits')
    const [host, port] = link.address.split(':')
    await west.query(`create subscription meridian_of_east
    connection 'host=${host} port=${port} dbname=store user=postgres password=${TEST_PASSWORD}'
    publication visits with (copy_data = false, synchronous_commit = local)`)
    if (standbyMs > 0) {
      await east.query(`alter system set synchronous_standby_names = 'meridian_of_east'`)
      await east.query('select pg_reload_conf()')
      const isSynchronous = `select from pg_stat_replication where sync_state = 'sync'`
      await waitFor('commits wait', async () => (await east.query(isSynchronous)).rowCount === 1, { timeoutMs: 60_000 })
    }
    // A replay is tax also without distance. The baseline has one, so it is taken from both figures.
    let replaysMs = 0
    await using direct = await regions.startProxy({
      meter: { region: 'west', count: (_tenant, _owner, { globalMs }) => void (replaysMs += globalMs) },
    })
    const runDirectly = await taxClients(direct.port, TEST_PASSWORD, '200')
    const baselinesMs = await Promise.all(
      WORKLOADS.map((workload) => runDirectly(workload, TRANSACTIONS[workload], workload === 'signup' ? '101' : '1')),
    )
    await link.latency(RTT_MS / 2)
    const flows: (Flow & { tenant: string | undefined })[] = []
    await using running = await regions.startProxy({
      wayTo: (address) => Promise.resolve(address === regions.address('east') ? { via: link.address } : {}),
      meter: {
        region: 'west',
        count: (key, owner, usage) =>
          void flows.push({ tenant: key && tenantAtOrAbove('bigint', key), clientRegion: 'clients', owner, usage }),
      },
    })
    const run = await taxClients(running.port, TEST_PASSWORD, '200')
    // So the proxy has its read lease before the first client.
    await (await running.connect({ database: 'shop/99' })).query('select')

    const round = (first: number) =>
      Promise.all(
        WORKLOADS.map(async (workload, at) => {
          const tenant = String(first + at)
          const waitedMs = await run(workload, TRANSACTIONS[workload], tenant)
          return { workload, tenant, waitedMs, flows: flows.filter((flow) => flow.tenant === tenant) }
        }),
      )
    const [near, far] = await Promise.all([round(110), round(10)])

    const databases = [
      { region: 'east', standbyMs, readersMs: 0 },
      { region: 'west', standbyMs: 0, readersMs: 0 },
    ]
    // No stream has global rows, so the two databases never wait for each other.
    const distances = [
      { source: 'clients', target: 'east', rttMs: RTT_MS },
      { source: 'clients', target: 'west', rttMs: 0 },
      { source: 'west', target: 'east', rttMs: 0 },
    ]
    for (const [owner, results, others] of [
      ['west', near, far],
      ['east', far, near],
    ] as const)
      for (const [at, { workload, waitedMs, flows: own }] of results.entries()) {
        const baselineMs = baselinesMs[at]
        const usage = sumOfFlows(own)
        const [measured, reported] = [waitedMs - baselineMs, lostMsOf(usage) - (workload === 'signup' ? replaysMs : 0)]
        const predict = costModel({ home: 'east', databases, distances })
        const predicted = predict(others[at].flows, owner)?.totalMs ?? NaN
        const what = `${workload} in the ${owner}: measured ${measured}, reported ${reported}, predicted ${predicted}`
        expect.soft(usage.transactions, what).toBe(TRANSACTIONS[workload])
        expect.soft(usage.standbyMs > 0, what).toBe(standbyMs > 0 && owner === 'east' && workload !== 'signup')
        if (owner === 'west' && workload !== 'signup') expect.soft(predicted, what).toBe(0)
        else
          for (const figure of [reported, predicted])
            expect.soft(Math.abs(figure / measured - 1), what).toBeLessThan(0.1)
      }
  },
  600_000,
)
