import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { loadProcessConfig } from '@meridian/deploy'
import { startWorld } from '@meridian/lab'
import type { World, WorldPostgres, WorldRegion } from '@meridian/lab'
import { findPostgres, parseAddress, tablesFile } from '@meridian/postgres'
import { freeBasePort, onFreePorts, tempDir } from '@meridian/testkit'
import pg from 'pg'
import type { Client, ClientConfig } from 'pg'
import { worldDefaults } from '../../packages/server/src/world.ts'
import { allowingFirst } from './allow-everywhere.ts'
import { CLUSTER_STARTING, CommandError, untilWith } from './command-error.ts'
import { meridian } from './meridian.ts'
import { BANK, connectDirectly, reconnecting } from './postgres-bank.ts'
import type { Branch } from './postgres-bank.ts'
import type { Name, PostgresRegions } from './postgres-regions.ts'
import { MAIN } from './program.ts'
import { secureGet } from './secure-get.ts'

// Three regions of real processes with TLS. Each has a database with the bank's tables, an agent and a proxy.

export const KINDS = ['agent', 'proxy', 'server', 'database'] as const
export type Kind = (typeof KINDS)[number]

const WAIT_MS = 150_000

/** Its `sql` runs as the superuser, and its applications connect through its proxy. */
export interface ClusterSite extends Branch {
  readonly id: string
  readonly port: number
  readonly configFile: string
  /** Names for the methods of the cluster's processes. */
  readonly processes: Readonly<Record<Kind, string>>
  connectApp(tenant: number, more?: ClientConfig): Promise<Client>
  connectAdmin(): Promise<Client>
  /** Asks the listener for health and metrics. */
  get(kind: 'agent' | 'proxy', path: string): Promise<string>
  log(kind: 'agent' | 'proxy'): string
}

export interface PostgresCluster extends Pick<PostgresRegions, 'until' | 'command'>, AsyncDisposable {
  readonly world: World
  readonly sites: readonly ClusterSite[]
  /** SIGKILL, also for the children of a database. */
  kill(name: string): Promise<void>
  start(name: string): Promise<void>
  /** Until the range is active, open at its owner, and followed by a standby. @returns these two */
  settled(): Promise<[ClusterSite, ClusterSite]>
}

/** What starts the cluster, and the program that its processes run. */
interface Release {
  readonly startWorld: typeof startWorld
  readonly worldDefaults: typeof worldDefaults
  readonly main: string
}

const THIS_RELEASE: Release = { startWorld, worldDefaults, main: MAIN }

/**
 * The keyspace `shop` is one range, owned by the first region and followed by the second. Only a person takes it over. It has no
 * budget, so its writes end with the region's lease.
 */
export async function startPostgresCluster(release: Release = THIS_RELEASE): Promise<PostgresCluster> {
  await using stack = new AsyncDisposableStack()
  const defaults = release.worldDefaults(join(stack.use(await tempDir('postgres-cluster-')).path, 'world'))
  const postgres: WorldPostgres = {
    programs: findPostgres()[0],
    keyType: 'bigint',
    tables: tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: BANK.tables }),
    create: async (db) => void (await db.query(BANK.schema)),
    // A killed process loses nothing by that.
    settings: { fsync: 'off', log_statement: 'ddl' },
  }
  const options = {
    ...defaults,
    binaries: { ...defaults.binaries, main: release.main },
    postgres,
    calibrationSamples: 5,
  }
  const world = stack.use(
    await onFreePorts(async () =>
      release.startWorld({ ...options, basePort: await freeBasePort(), regions: 3, etcdMembers: 1, fresh: true }),
    ),
  )
  const sites = await Promise.all(world.regions.map((region) => siteOf(stack, world, region)))
  const diagnose = (): string =>
    sites.map((site) => `${site.id}:\n${site.log('agent').split('\n').slice(-12).join('\n')}`).join('\n')
  const until = untilWith({ timeoutMs: WAIT_MS, everyMs: 200, diagnose })
  const command: PostgresCluster['command'] = async (line, exits = [0]) => {
    const { code, out, err } = await meridian(world.dataDir, ...line.split(' '))
    if (!exits.includes(code ?? -1)) throw new CommandError(line, code, out + err)
    return out || err || 'done'
  }
  for (const line of [
    ...world.regions.map(({ database }) => `access grant client:${database?.proxyId} router`),
    `keyspace create shop --pool shop --owner ${sites[0]?.id} --standbys ${sites[1]?.id} --operation create`,
    'range policy shop/ --failover manual --budget none',
    'range open shop/',
  ])
    await until(line, () => command(line), CLUSTER_STARTING)

  const owned = stack.move()
  return {
    world,
    sites,
    until,
    command: allowingFirst(command),
    async kill(name) {
      const { pid } = world.processes().find((each) => each.name === name) ?? {}
      world.pause(name)
      for (const child of readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [])
        process.kill(Number(child), 'SIGKILL')
      await world.kill(name)
    },
    // PostgreSQL refuses to start while a killed process still has the shared memory.
    start: async (name) => void (await until(`${name} starts`, () => world.restart(name).then(() => true))),
    settled: () =>
      until('the range is served and followed', async () => {
        const running = `select document ->> 'state' as state, document #>> '{position,generation}' as generation
          from meridian.copy where document #> '{position,barrier}' is null`
        const copies = await Promise.all(sites.map(async (site) => (await site.sql(running))[0]))
        const led = copies.findIndex((copy) => copy?.['state'] === 'leading')
        const generation = copies[led]?.['generation']
        const followed = copies.findIndex(
          (copy) => copy?.['state'] === 'following' && copy['generation'] === generation,
        )
        const [owner, standby] = [sites[led], sites[followed]]
        if (owner === undefined || standby === undefined) return undefined
        const [range] = (
          JSON.parse(await command('range list shop --json')) as { ranges: { status: string; generation: number }[] }
        ).ranges
        return range?.status === 'active' && String(range.generation) === generation && [owner, standby]
      }),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

async function siteOf(stack: AsyncDisposableStack, { dataDir }: World, region: WorldRegion): Promise<ClusterSite> {
  const { id, database } = region
  const configFile = join(dataDir, 'regions', id, 'meridian.yaml')
  const { agents: [agent] = [], proxies: [proxy] = [], servers } = await loadProcessConfig(configFile)
  if (agent === undefined || proxy === undefined || database === undefined) throw new Error(`${id} has no database`)
  const places = { agent, proxy }
  const certificate = join(dataDir, 'certs/issued/local')
  const ssl = { ca: await readFile(join(certificate, 'ca.crt')), host: '127.0.0.1' }
  const password = await readFile(database.passwordFile, 'utf8')
  const connectAdmin = (): Promise<Client> => connectDirectly({ ...parseAddress(database.url), user: 'postgres' })
  const sessions = reconnecting(connectAdmin)
  stack.defer(() => sessions.end())
  return {
    id,
    name: id.slice(0, 2) as Name,
    port: database.port,
    configFile,
    processes: {
      agent: `${id}/${agent.id}`,
      proxy: `${id}/${proxy.id}`,
      server: `${id}/${servers[0]?.id}`,
      database: database.processName,
    },
    sql: sessions.sql,
    connectAdmin,
    async connectApp(tenant, more) {
      const login = { user: 'app', password, database: `shop/${tenant}`, ssl, ...more }
      const client = new pg.Client({ host: '127.0.0.1', port: database.proxyPort, ...login })
      await client.on('error', () => {}).connect()
      return client
    },
    get: async (kind, path) => (await secureGet(`https://${places[kind].metrics}${path}`, certificate)).text,
    log: (kind) => readFileSync(join(dataDir, 'state', id, 'logs', `${places[kind].id}.log`), 'utf8'),
  }
}
