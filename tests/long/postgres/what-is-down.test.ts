import { cp, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { DEFAULT_TIMING } from '@meridian/deploy'
import { startWorld } from '@meridian/lab'
import { parseAddress } from '@meridian/postgres'
import { tempDir } from '@meridian/testkit'
import type { Client } from 'pg'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { parseDocument } from 'yaml'
import { worldDefaults } from '../../../packages/server/src/world.ts'
import { MOVE_ABORTED, RANGE_CHANGING } from '../../support/command-error.ts'
import { connectDirectly } from '../../support/postgres-bank.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import type { ClusterSite, PostgresCluster } from '../../support/postgres-cluster.ts'
import { leasesAt } from '../../support/postgres-leases.ts'
import type { LeaseKind } from '../../support/postgres-leases.ts'
import { MAIN } from '../../support/program.ts'
import { SteadyInserts } from '../../support/steady-inserts.ts'
import { startSecondAgent } from '../../support/waiting-agent.ts'

// Walks through the table "What is down" of docs/concepts/guarantees.md. Each test begins where the one before has ended.

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 })

/** Tenants of us-east. The second has no standby. */
const [FOLLOWED, ALONE] = [1, 100]
const { regionLeaseMs: LEASE_MS } = DEFAULT_TIMING
const SERVERS = /^us-east\/.*-s\d$/
const insertOf = (tenant: number): string => `insert into ledger (tenant, id) values (${tenant}, $1)`

const stack = new AsyncDisposableStack()
let cluster: PostgresCluster
let us: ClusterSite
let eu: ClusterSite
/** The ids of all acknowledged rows, by tenant. */
const ledger = new Map<number, string[]>([FOLLOWED, ALONE].map((tenant) => [tenant, []]))
let sessions = 0

beforeAll(async () => {
  const { path } = stack.use(await tempDir('what-is-down-'))
  const { topologyFile: sample } = worldDefaults(path)
  const topology = parseDocument(await readFile(sample, 'utf8'))
  topology.set('moratorium', true)
  topology.setIn(['regions', 0, 'servers'], 2)
  topology.setIn(['timing', 'deleteAfter'], '1s')
  const topologyFile = join(path, 'topology.yaml')
  await writeFile(topologyFile, String(topology))
  await cp(join(dirname(sample), 'wan'), join(path, 'wan'), { recursive: true })
  const defaults: typeof worldDefaults = (folder) => ({ ...worldDefaults(folder), topologyFile })
  cluster = stack.use(await startPostgresCluster({ startWorld, worldDefaults: defaults, main: MAIN }))
  ;[us, eu] = await cluster.settled()
  for (const line of [
    `shard split shop/${ALONE}`,
    `range split shop/${ALONE}`,
    `range standbys shop/${ALONE} --set none`,
  ])
    await cluster.until(line, () => cluster.command(line), MOVE_ABORTED)
  await serves()
})
afterAll(() => stack.disposeAsync())

const urlOfOwner = (): string => cluster.world.regions[0]?.database?.url ?? ''
const named = (pattern: RegExp): string[] =>
  cluster.world.processes().flatMap(({ name }) => (pattern.test(name) ? [name] : []))
const kill = (names: readonly string[]) => Promise.all(names.map((name) => cluster.world.kill(name)))
const stop = (names: readonly string[]) => Promise.all(names.map((name) => cluster.world.terminate(name)))
const start = (names: readonly string[]) => Promise.all(names.map((name) => cluster.start(name)))

/** Until the agent of us-east leads its ranges, and both servers answer. */
async function serves(): Promise<void> {
  await cluster.until('the agent serves', async () => /role="serving".*} 2$/m.test(await us.get('agent', '/metrics')))
  await cluster.until('the servers answer', () => cluster.command('status'), ['FINDINGS'])
  await leaseIs('ordinary')
}

/** @param at 0 for the range that has a standby, 1 for the other */
const leaseIs = (kind: LeaseKind, at = 0): Promise<unknown> =>
  cluster.until(`lease ${at} is ${kind}`, async () => (await leasesAt(us))[at] === kind)

/** A writer that inserts all the time, and a transaction that stays open. */
async function application(tenant: number, way: 'direct' | 'proxied') {
  const connect = (): Promise<Client> =>
    way === 'direct' ? connectDirectly({ ...parseAddress(urlOfOwner()), user: 'app' }) : us.connectApp(tenant)
  const name = `${way}-${++sessions}`
  const open = await connect()
  await open.query('begin')
  await open.query(insertOf(tenant), [name])
  const writer = new SteadyInserts(name, connect, insertOf(tenant))
  return {
    failures: writer.failures,
    async writes(): Promise<void> {
      const before = writer.acknowledged.length
      await cluster.until(`${name} writes`, () => writer.acknowledged.length > before + 1)
    },
    fails: () => cluster.until(`${name} fails`, () => writer.failures[0]),
    async commits(): Promise<boolean> {
      const answer = await open.query('commit').catch(() => undefined)
      if (answer?.command === 'COMMIT') ledger.get(tenant)?.push(name)
      return answer?.command === 'COMMIT'
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await Promise.all([open.end(), writer[Symbol.asyncDispose]()])
      ledger.get(tenant)?.push(...writer.acknowledged)
    },
  }
}

/** Neither a direct nor a proxied application notices anything of `work`. */
async function unnoticed(work: () => Promise<unknown>, tenant = FOLLOWED): Promise<void> {
  await using direct = await application(tenant, 'direct')
  await using proxied = await application(tenant, 'proxied')
  await work()
  for (const each of [direct, proxied]) await each.writes()
  expect([direct, proxied].map(({ failures }) => failures[0])).toEqual([undefined, undefined])
  expect([await direct.commits(), await proxied.commits()]).toEqual([true, true])
}

/** Until every ordinary lease has ended that was granted before now. */
async function outlastLease(): Promise<void> {
  const nowMs = async (): Promise<number> => Number((await us.sql('select meridian.now_ms() as ms'))[0]?.['ms'])
  const endMs = (await nowMs()) + LEASE_MS + 1000
  await cluster.until('a lease has passed', async () => (await nowMs()) > endMs)
}

it('an agent that restarts: nothing', () =>
  unnoticed(async () => {
    await cluster.start(us.processes.agent)
    await serves()
  }))

it("the agent's host, with a second agent: nothing", () =>
  unnoticed(async () => {
    const waits = /This one waits/
    {
      await using second = await startSecondAgent(cluster, us)
      await cluster.until('the second agent waits', async () => waits.test((await second.get('/readyz')).text))
      expect([await second.get('/healthz'), await second.get('/readyz')]).toMatchObject([
        { status: 200 },
        { status: 200 },
      ])
      // By default, the first host also runs a server.
      const host = [us.processes.agent, us.processes.server]
      for (const name of host) cluster.world.pause(name)
      await outlastLease()
      cluster.world.resume(us.processes.server)
      await cluster.until('the servers answer', () => cluster.command('status'), ['FINDINGS'])
      expect(await cluster.command('node list --json')).toContain(second.address)
      // The servers ask the agent for these.
      expect(await cluster.command('replication list')).toMatch(/us-east-shop-agent .* leader/)
      cluster.world.resume(us.processes.agent)
      await cluster.until('the first agent waits', async () => waits.test(await us.get('agent', '/readyz')))
    }
    await serves()
  }))

it("the agent's host, without a second agent: writes stop, and go on when it is back", async () => {
  await using direct = await application(FOLLOWED, 'direct')
  await using proxied = await application(FOLLOWED, 'proxied')
  await kill([us.processes.agent])
  expect(await direct.fails()).toMatch(/^40001 .*NO_REGION_LEASE/)
  expect([await direct.commits(), await proxied.commits()]).toEqual([false, false])
  await cluster.start(us.processes.agent)
  for (const each of [direct, proxied]) await each.writes()
  await serves()
})

it('a proxy: its sessions end', async () => {
  await using direct = await application(FOLLOWED, 'direct')
  await using proxied = await application(FOLLOWED, 'proxied')
  await kill([us.processes.proxy])
  await proxied.fails()
  await cluster.start(us.processes.proxy)
  for (const each of [direct, proxied]) await each.writes()
  expect(direct.failures).toEqual([])
  expect([await direct.commits(), await proxied.commits()]).toEqual([true, false])
})

it('one of two servers, which restarts, dies or goes silent: nothing', () =>
  unnoticed(async () => {
    const [first = '', second = ''] = named(SERVERS)
    for (const server of [first, second]) {
      await cluster.start(server)
      await serves()
    }
    await kill([first])
    await outlastLease()
    await cluster.start(first)
    await serves()
    cluster.world.pause(second)
    await outlastLease()
    cluster.world.resume(second)
    await serves()
  }))

it("the region's etcd, also while the agent restarts: nothing", () =>
  unnoticed(async () => {
    await kill(['us-east/etcd-1'])
    await cluster.start(us.processes.agent)
    await leaseIs('ordinary')
    await outlastLease()
    expect(await us.get('agent', '/readyz')).toContain('has not received its node epoch')
    await cluster.start('us-east/etcd-1')
    await serves()
  }))

it('NATS: nothing', () =>
  unnoticed(async () => {
    await kill(named(/\/nats$/))
    await outlastLease()
    await start(named(/\/nats$/))
  }))

it('the global tier, with the moratorium: nothing', () =>
  unnoticed(async () => {
    await kill(named(/\/etcd-global$/))
    await outlastLease()
    await start(named(/\/etcd-global$/))
    await serves()
  }))

it('all servers of a region and its agent, stopped: nothing', () =>
  unnoticed(async () => {
    await cluster.until(
      'takeovers are automatic',
      () => cluster.command('range policy shop/ --max-lag any'),
      RANGE_CHANGING,
    )
    await stop(named(SERVERS))
    await stop([us.processes.agent])
    // A takeover would have come by then.
    await outlastLease()
    await outlastLease()
    await start([...named(SERVERS), us.processes.agent])
    await serves()
  }))

it('everything: a range without a standby goes on, and force-open opens the others', async () => {
  const everything = named(/^(?!.*(postgres|proxy)$)/)
  await leaseIs('endless', 1)
  await unnoticed(async () => {
    await using direct = await application(FOLLOWED, 'direct')
    await kill(everything)
    expect(await direct.fails()).toMatch(/^40001 .*NO_REGION_LEASE/)
    await outlastLease()
  }, ALONE)

  await cluster.command(`postgres force-open ${urlOfOwner()} --for 1h --reason drill`)
  // It gets no map.
  await cluster.start(us.processes.proxy)
  await unnoticed(async () => {
    await start(everything)
    await serves()
  })
})

it('all servers of a region, killed: writes stop, and the standby takes over', async () => {
  await using direct = await application(FOLLOWED, 'direct')
  await using proxied = await application(FOLLOWED, 'proxied')
  await kill(named(SERVERS))
  expect(await direct.fails()).toMatch(/^40001 .*NO_REGION_LEASE/)
  expect([await direct.commits(), await proxied.commits()]).toEqual([false, false])
  await cluster.until('eu-west takes writes', () => eu.sql(insertOf(FOLLOWED), ['taken over']))
  await start(named(SERVERS))
  await proxied.writes()
})

it('has every acknowledged row at its owner', async () => {
  for (const [tenant, owner] of [
    [FOLLOWED, eu],
    [ALONE, us],
  ] as const) {
    const stored = new Set((await owner.sql('select id from ledger where tenant = $1', [tenant])).map(({ id }) => id))
    expect(ledger.get(tenant)?.filter((id) => !stored.has(id))).toEqual([])
  }
  expect(ledger.get(FOLLOWED)?.length).toBeGreaterThan(1000)
})
