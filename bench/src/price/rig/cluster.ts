// Runs `meridian up --postgres` of a release, and reaches it only from outside: by its files, its ports and its API.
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
import { TenantServiceDefinition } from '@meridian/protocol'
import { ChannelPool } from '@meridian/rpc'
import { operationId } from '@meridian/topology'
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
import { runScript, TENANTS } from './workload.ts'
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
  /** The standby of `near`, and the owner of the distant tenant. */
  readonly far: Region
  /** The API of `near`. */
  readonly calls: RegionCalls
}

const dataOf = ({ folder }: Trial): string => join(folder, 'cluster')
const portOf = (url = ''): number => Number(new URL(url).port)

export const newOperation = (): OperationId => operationId(`bench-${randomUUID()}`)

/** Starts three regions, and moves one tenant away, so that the proxies have to check reads. */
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
  const [[near, far], [first]] = [regions, world.regions]
  if (!near || !far || !first) throw new Error('assertion: a cluster without two regions')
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
  await moveTenant(trial, calls, TENANTS.distant, far)
  await until(trial, 'the standby of the distant tenant', () => hasCompleteCopies(near.admin))
  const stack = { roots: [world.pid], app: near.app, publisher: near.admin, subscriber: far.admin }
  return Object.assign(open.move(), stack, { regions, near, far, calls })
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

/** Runs a command of the measured release against its cluster. */
export async function runMeridian(trial: Trial, args: readonly string[]): Promise<void> {
  await promisify(execFile)(join(trial.home, 'meridian'), ['--data', dataOf(trial), '--timeout', '120s', ...args], {
    signal: trial.signal,
  })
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

/** The median time of `SELECT 1` from `near` to the database of `far`, without a proxy, ms. */
export async function roundTripMs(trial: Trial, { near, far }: Cluster): Promise<number> {
  const link = { ...near.app, user: 'postgres', port: portOf(near.peers[`${far.id}-${SHOP}-agent`]) }
  return median((await runScript(trial, link, 'select 1', ['--transactions=11'])).map(({ tookMs }) => tookMs))
}
