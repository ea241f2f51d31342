import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { startWorld } from '@meridian/lab'
import { findPostgres, tablesFile } from '@meridian/postgres'
import type { AdviseTenantsResponse } from '@meridian/protocol'
import { httpAddressOf } from '@meridian/topology'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { worldDefaults } from '../../../packages/server/src/world.ts'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import type { ClusterSite, PostgresCluster } from '../../support/postgres-cluster.ts'
import { MAIN } from '../../support/program.ts'
import { secureGet } from '../../support/secure-get.ts'

vi.setConfig({ testTimeout: 600_000, hookTimeout: 600_000 })
const SCHEMA = `create table visits (tenant text collate "C" not null, id uuid default gen_random_uuid(), primary key (tenant, id));
  create table users (id uuid primary key default gen_random_uuid());`
const ODD = '=1+1,"007"'

let cluster: PostgresCluster
let [us, eu, ap]: ClusterSite[] = []
/** Where the clients of each tenant are. */
const clients = new Map<string, ClusterSite>()
const loads: Promise<void>[] = []
beforeAll(async () => {
  cluster = await startPostgresCluster({
    worldDefaults,
    main: MAIN,
    startWorld: (options) =>
      startWorld({
        ...options,
        // The two hours of counts that the policy needs are 36 s.
        timing: { measureEveryMs: 50 },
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
  await cluster.settled()
})
afterAll(async () => {
  clients.clear()
  await Promise.allSettled(loads)
  await cluster?.[Symbol.asyncDispose]()
})

/** One insert after the other, until its clients are elsewhere. */
function load(tenant: string, site: ClusterSite): void {
  clients.set(tenant, site)
  const run = async (): Promise<void> => {
    const client = await site.connectApp(0, { database: `shop/${tenant}` })
    while (clients.get(tenant) === site)
      await client.query('with slow as (select pg_sleep(0.1)) insert into visits select $1 from slow', [tenant])
    await client.end()
  }
  loads.push(run())
}

const json = async (line: string, exits = [0]) => JSON.parse(await cluster.command(`${line} --json`, exits))
const advice = (more = ''): Promise<AdviseTenantsResponse> => json(`tenant advise shop${more}`, [0, 6])
const policy = async (): Promise<AdviseTenantsResponse> => (await json('placement explain shop')).keyspaces[0]
const stayOf = ({ stays }: AdviseTenantsResponse, name: string) => stays.find(({ tenant }) => tenant === name)

async function expectSaving(tenant: string, { id }: ClusterSite): Promise<number> {
  const move = await cluster.until(`${tenant} works in ${id}`, async () => {
    const { lastMove } = await json(`tenant show shop/${tenant}`)
    return lastMove?.to === id && lastMove.transactionsAfter >= 20 && lastMove
  })
  expect(move.predictedMs).toBeGreaterThan(50)
  expect(Math.abs(move.measuredMs / move.predictedMs - 1), JSON.stringify(move)).toBeLessThan(0.1)
  return move.predictedMs
}

it('advises moves that tenant move takes, says why others stay, and shows the saving', async () => {
  await cluster.command(`tenant restrict shop/bound --to ${us.id} --standbys none`)
  const client = await us.connectApp(0, { database: 'shop/signup' })
  await client.query(`begin; insert into visits values ('signup'); insert into users default values; commit`)
  await client.end()
  for (const tenant of [ODD, 'bound', 'signup']) load(tenant, eu)
  load('far', ap)
  load('near', us)
  const first = await cluster.until('all are counted', async () => {
    const found = await advice()
    return found.moves.length + found.stays.length === 4 && stayOf(found, 'signup') && found
  })
  expect(stayOf(first, 'bound')).toMatchObject({ best: eu.id, reason: 'residency' })
  expect(stayOf(first, 'signup')).toMatchObject({ reason: 'global-writes', why: expect.stringContaining('users') })
  expect(first.moves.map(({ to }) => to)).not.toContain(ap.id)

  await cluster.until(
    'all regions have the global rows',
    () => cluster.command(`home move shop --to ${us.id}`),
    MOVE_ABORTED,
  )
  expect((await advice(` --room ${ap.id}=1B`)).moves.map(({ to }) => to)).not.toContain(ap.id)
  const file = join(cluster.world.dataDir, 'plan.csv')
  const { moves, rooms } = await advice(` --out ${file}`)
  expect(Object.fromEntries(moves.map(({ tenant, to }) => [tenant, to]))).toEqual({ [ODD]: eu.id, far: ap.id })
  expect(rooms.find(({ region }) => region === ap.id)?.addedBytes).toBeGreaterThan(0)
  for (const { source } of rooms) expect(source).toMatch(/disk|pg_read_all_settings/)
  expect(await readFile(file, 'utf8')).not.toMatch(/^=/m)
  await cluster.command(`tenant move shop --from-file ${file}`)
  for (const { tenant, to, savingMs } of moves)
    expect(Math.abs((await expectSaving(tenant, to === eu.id ? eu : ap)) / savingMs - 1)).toBeLessThan(0.1)

  const server = httpAddressOf(cluster.world.regions[0].servers[0].replace(/^.*:/, '127.0.0.1:'))
  const rest = await secureGet(
    `https://${server}/v1/keyspaces/shop/advice`,
    join(cluster.world.dataDir, 'certs/issued/local'),
  )
  expect(JSON.parse(rest.text)).toMatchObject({ moves: [], staying: 2 })
})

it('follows demand by its policy, and never back', async () => {
  load('roamer', eu)
  const off = await cluster.until('it is counted', async () => stayOf(await policy(), 'roamer'))
  expect(off.why).toContain('its policy does not let it')
  await cluster.command(`replication set shop --follow-demand ${us.id},${eu.id},${ap.id}`)
  await expectSaving('roamer', eu)
  expect(await cluster.command('audit log --json')).toContain('the policy follow-demand')
  for (const tenant of ['bound', 'signup', 'near']) expect((await json(`tenant show shop/${tenant}`)).owner).toBe(us.id)

  load('roamer', us)
  const back = await cluster.until('it would gain by its return', async () => stayOf(await policy(), 'roamer'))
  expect(back).toMatchObject({ owner: eu.id, best: us.id, why: expect.stringContaining('only a person moves it back') })
  clients.clear()
  await Promise.all(loads)
})

it('gives no advice while a proxy is silent', async () => {
  await cluster.kill(ap.processes.proxy)
  const text = await cluster.until('the gap shows', () => cluster.command('tenant advise shop', [6]), ['exit 0'])
  expect(text).toContain(`no advice, because too many counts of ${ap.id} are missing`)
  expect(await json('tenant advise shop --ignore-gaps')).toMatchObject({ withheld: null, unknown: [{ region: ap.id }] })
})
