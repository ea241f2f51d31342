// The three-region cluster on which most parts of `meridian bench price` run. This starts `meridian up --postgres` of the
// measured release, which may be an older one, and so reaches it only from outside: by its files, its ports and its API. An
// agent is the process that manages a region's database. Global rows, such as users, belong to no tenant.
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { readWorldFile } from '@meridian/cli'
import type { WorldRegion } from '@meridian/cli'
import { Control, Operations, RegionCalls } from '@meridian/client'
import { regionPorts } from '@meridian/deploy'
import { untilKnown } from '@meridian/drill/wait-until'
import { globalLeader } from '@meridian/lab'
import type { WorldEtcd } from '@meridian/lab'
import { silentLogger, systemClock, TlsIdentity } from '@meridian/loop'
import { findPostgres, value } from '@meridian/postgres'
import { TenantServiceDefinition } from '@meridian/protocol'
import { ChannelPool } from '@meridian/rpc'
import { EMPTY_KEY, operationId } from '@meridian/topology'
import type { OperationId, RegionId } from '@meridian/topology'
import { parse } from 'yaml'
import { z } from 'zod'
import { startChild } from '../../child.ts'
import type { PgbenchTarget } from '../../postgres/pgbench.ts'
import { hasCompleteCopies, SHOP } from '../../postgres/shop.ts'
import { median } from '../amounts.ts'
import { until } from '../trial.ts'
import type { Trial } from '../trial.ts'
import { recorderOption } from './request-log.ts'
import { openSession } from './sessions.ts'
import type { Session } from './sessions.ts'
import { catchUpMs, ORDINARY_ROWS, ORDINARY_SCHEMA, runScript, TENANTS } from './workload.ts'
import type { Stack } from './workload.ts'

const agentConfig = z.object({ url: z.string(), peers: z.record(z.string(), z.string()) })
const regionConfig = z.object({ local: z.object({ agents: z.tuple([agentConfig]) }) })

export interface Region {
  readonly id: RegionId
  /** How an application logs in to the region's proxy. */
  readonly app: PgbenchTarget
  /** A superuser's session in the region's database. */
  readonly admin: Session
  /** The URL of that database for the agent's role. */
  readonly url: string
  /** The URL by which the region reaches each other database over the emulated network, by the id of its agent. */
  readonly peers: Readonly<Record<string, string>>
  readonly globalEtcd: WorldEtcd
  readonly logs: string
}

export interface Cluster extends Stack, AsyncDisposable {
  readonly regions: readonly Region[]
  /** The region that leads the global tier and owns all tenants but one. */
  readonly near: Region
  /** The standby of `near`, and the owner of the one other tenant, `TENANTS.distant`. */
  readonly far: Region
  /** The region that is farthest from `near`. At first it has no rows. */
  readonly farthest: Region
  /** The API of `near`. */
  readonly calls: RegionCalls
}

const dataOf = ({ folder }: Trial): string => join(folder, 'cluster')
const portOf = (url = ''): number => Number(new URL(url).port)

const newOperation = (): OperationId => operationId(`bench-${randomUUID()}`)

/** The id of a region's agent. */
export const agentOf = ({ id }: Region): string => `${id}-${SHOP}-agent`

/**
 * Starts three regions with the schema of workload.ts, and moves one tenant to `far`. With two owners, the proxies must check
 * that a read sees a current copy, as in a real deployment.
 */
export async function openCluster(trial: Trial): Promise<Cluster> {
  const { home, basePort, signal } = trial
  await using open = new AsyncDisposableStack()
  const up = [
    join(home, 'meridian'),
    'up',
    '--postgres',
    '--fresh',
    '--data',
    dataOf(trial),
    '--base-port',
    String(basePort),
  ]
  open.use(await startChild(['env', `NODE_OPTIONS=${recorderOption(trial)}`, ...up], /psql /, signal))
  const world = await readWorldFile(dataOf(trial))
  const tls = open.use(await TlsIdentity.open(world.tls ?? '', silentLogger))
  const regions = await Promise.all(world.regions.map((region, slot) => openRegion(trial, region, slot, tls)))
  for (const { admin } of regions) open.use(admin)
  const [[near, far, farthest], [first]] = [regions, world.regions]
  if (!near || !far || !farthest || !first) throw new Error('assertion: a cluster without three regions')
  const pool = open.use(
    new ChannelPool({ hosts: first.hosts, ...(first.proxy !== null && { proxy: first.proxy }), tls }),
  )
  const calls = new RegionCalls(
    pool,
    () => first.servers,
    (id) => world.regions.find((each) => each.id === id)?.servers ?? [],
  )

  await untilKnown(systemClock, signal, () => new Control(calls).preferLeader(near.id, { signal }))
  await until(
    trial,
    'the global leader',
    async () => (await globalLeader({ regions }).catch(() => undefined)) === near.id,
    500,
  )
  await until(trial, 'the standby', () => hasCompleteCopies(far.admin))
  const stack = { roots: [world.pid], app: near.app, publisher: near.admin, subscriber: far.admin }
  const cluster = { ...stack, regions, near, far, farthest, calls }
  await addOrdinarySchema(trial, cluster)
  trial.progress('moving a tenant')
  await moveTenant(trial, calls, TENANTS.distant, far)
  await until(trial, 'the standby of the distant tenant', () => hasCompleteCopies(near.admin))
  for (const region of [near, far]) await untilClaimed(trial, region)
  return Object.assign(open.move(), cluster)
}

async function addOrdinarySchema(trial: Trial, cluster: Omit<Cluster, keyof AsyncDisposable>): Promise<void> {
  const { regions, near, far } = cluster
  trial.progress('adding a global table and unique columns')
  // These URLs bypass the emulated network, which saves time.
  const databases = regions.flatMap(({ url }) => ['--database', url])
  await runMigration(trial, near, ORDINARY_SCHEMA, ['--global', 'users', ...databases])
  await untilClaimed(trial, near)
  await near.admin.query(ORDINARY_ROWS)
  await catchUpMs(trial, cluster)
  await until(trial, 'the standby of the new tables', () => hasCompleteCopies(far.admin))
}

/** Waits until the region's agent has stored a claim (a hash that reserves a unique value) for each existing value. */
function untilClaimed(trial: Trial, { id, admin }: Region): Promise<void> {
  const sql = `select bool_and(is_filled) and bool_or(name = 'orders_reference_key') from meridian.claimed_index`
  return until(trial, `the claims in ${id}`, async () => (await value(admin, sql)) === true)
}

/** Gives the third region a copy of the global rows, unless it has one. The standbys of the first range get these rows. */
export async function copyGlobalRowsEverywhere(trial: Trial, { near, far, farthest, calls }: Cluster): Promise<void> {
  const hasCopy = async (): Promise<boolean> =>
    (await value(farthest.admin, 'select true from users limit 1')) === true && hasCompleteCopies(farthest.admin)
  if (await hasCopy()) return
  trial.progress(`copying the global rows to ${farthest.id}`)
  const { signal } = trial
  const firstRange = { start: EMPTY_KEY, owner: near.id, standbys: [far.id, farthest.id] }
  await new Control(calls).assign(newOperation(), SHOP, [firstRange], [], { signal })
  await until(trial, `the global rows in ${farthest.id}`, hasCopy)
}

async function openRegion(
  trial: Trial,
  { id, postgres }: WorldRegion,
  slot: number,
  tls: TlsIdentity,
): Promise<Region> {
  const data = dataOf(trial)
  const config = regionConfig.parse(parse(await readFile(join(data, 'regions', id, 'meridian.yaml'), 'utf8')))
  const [{ url, peers }] = config.local.agents
  const app = { port: portOf(postgres), user: 'app', database: SHOP, passwordFile: join(data, 'postgres/password') }
  const { globalClient, globalPeer } = regionPorts(trial.basePort, slot)
  const globalEtcd = {
    processName: `${id}/etcd-global`,
    clientUrl: `https://127.0.0.1:${globalClient}`,
    peerUrl: `https://127.0.0.1:${globalPeer}`,
    tls,
  }
  const admin = await openSession({ ...app, user: 'postgres', port: portOf(url) })
  return { id, app, admin, url, peers, globalEtcd, logs: join(data, 'state', id, 'logs') }
}

/** Runs SQL in one transaction with `schema run` of the measured release, with the network delays of the given region. */
export async function runMigration(
  trial: Trial,
  { id }: Region,
  sql: string,
  options: readonly string[] = [],
): Promise<{ pausedMs: number }> {
  const place = ['--data', dataOf(trial), '--region', id, '--timeout', '120s']
  const psql = [join(findPostgres()[0].bin, 'psql'), '-Xq', '-v', 'ON_ERROR_STOP=1', '-c', sql]
  const args = [...place, 'schema', 'run', SHOP, '--json', '--pause', '60s', ...options, '--', ...psql]
  const { stdout } = await promisify(execFile)(join(trial.home, 'meridian'), args, { signal: trial.signal })
  return z.object({ pausedMs: z.number() }).parse(JSON.parse(stdout))
}

/** Runs the job of `tenant move` through the API, because the start of a command would take a core from the move. */
export async function moveTenant(
  trial: Trial,
  calls: RegionCalls,
  tenant: number,
  { id: owner }: Region,
): Promise<void> {
  const [{ signal }, operation] = [trial, newOperation()]
  const tenants = [{ tenant: String(tenant), owner, standbys: [], residency: [], line: 0 }]
  const request = { operation, keyspace: SHOP, tenants, reason: 'bench', requester: '', validateOnly: false }
  await untilKnown(systemClock, signal, () => calls.of(TenantServiceDefinition, { signal }).placeTenants(request))
  const hasEnded = async (): Promise<boolean> => {
    const { ended, phase, note } = await untilKnown(systemClock, signal, () =>
      new Operations(calls).get(operation, { signal }),
    )
    if (ended && phase !== 'done') throw new Error(`the move of tenant ${tenant} has ended as ${phase}: ${note}`)
    return ended
  }
  await until(trial, `the move of tenant ${tenant}`, hasEnded, 500)
}

/** The median time of `SELECT 1` from `near` to the database of `target`, without a proxy, ms. */
export async function roundTripMs(trial: Trial, { near, far }: Cluster, target: Region = far): Promise<number> {
  const link = { ...near.app, user: 'postgres', port: portOf(near.peers[agentOf(target)]) }
  return median((await runScript(trial, link, 'select 1', ['--transactions=11'])).map(({ tookMs }) => tookMs))
}
