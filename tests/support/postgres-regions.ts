import { EventEmitter } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { DEFAULT_LEADER_SETTINGS, DEFAULT_TIMING } from '@meridian/deploy'
import type { ProcessConfig } from '@meridian/deploy'
import { MemoryBus } from '@meridian/feed/memory'
import { systemClock } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { connect, install, PostgresAgent, tablesFile, verify, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress, KeyType, PostgresAgentConfig } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import type { PostgresOptions, PostgresServer, TestDatabase } from '@meridian/postgres/testing'
import type { ShardPosition } from '@meridian/protocol'
import { startRegionServer } from '@meridian/region-server'
import type { RegionServerPorts } from '@meridian/region-server'
import { grpcTransport } from '@meridian/rpc'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { freePort, onFreePorts, startTcpCutter, tempDir } from '@meridian/testkit'
import type { TcpCutter } from '@meridian/testkit'
import { messageOf, nodeId, poolName, regionId, RELEASE, zoneId } from '@meridian/topology'
import type { NodeId, Release } from '@meridian/topology'
import { afterAll, beforeAll, vi } from 'vitest'
import { dropSlot, removeStreams } from '../../packages/postgres/src/stored/remove-streams.ts'
import { systemPorts } from '../../packages/server/src/region-server.ts'
import { knownStep } from './agent-steps.ts'
import { allowingFirst } from './allow-everywhere.ts'
import { CLUSTER_STARTING, CommandError, untilWith } from './command-error.ts'
import type { Until } from './command-error.ts'
import { BANK, connectDirectly, lostIn, reconnecting } from './postgres-bank.ts'
import type { Branch, Lost } from './postgres-bank.ts'
import { run } from './run-command.ts'
import { steadyWallClock } from './steady-clock.ts'

// Regions with real PostgreSQL servers. Their region servers and agents run in this process, with stores in memory.

export type Name = 'us' | 'eu' | 'ap'
const NAMES: readonly Name[] = ['us', 'eu', 'ap']
const WAIT_MS = 100_000
/** How soon a region gives up a copy that it no longer needs. The clusters of real processes keep the default of 30 s. */
const UNFOLLOW_GRACE_MS = 2_000
export const nodeOf = (name: Name): NodeId => nodeId(`${name}-pg`)

export interface RegionsOptions {
  /** For `us`, `eu` and `ap`, as far as there are servers. The third region has no database without one. */
  readonly servers: readonly PostgresServer[]
  /** Standbys of a region's server, which its agent and its peers may turn to. */
  readonly members?: Partial<Record<Name, readonly Pick<PostgresServer, 'port'>[]>>
  readonly schema?: string
  readonly tables?: readonly (string | object)[]
  /** This and the next three are as in the tables file. */
  readonly global?: readonly string[]
  readonly directory?: readonly (string | object)[]
  readonly local?: readonly string[]
  readonly setting?: string
  readonly keyType?: KeyType
  readonly adopt?: Name
  /** One name for all databases, as a proxy needs. It must be new to the servers. */
  readonly database?: string
  /** Gives the empty databases their tables and the fence, in place of the options from `schema` on. */
  readonly prepare?: (databases: readonly TestDatabase[]) => Promise<void>
  /** Starts the first agent of each site, such as one of another release. */
  readonly firstAgent?: Pick<typeof PostgresAgent, 'start'>
  /** What the region servers call themselves. Its format is the cluster version. */
  readonly release?: Release
  readonly unfollowGraceMs?: number
  readonly timing?: Partial<ProcessConfig['timing']>
  readonly agent?: (name: Name) => Partial<PostgresAgentConfig>
}

export interface Site {
  readonly name: Name
  readonly database: TestDatabase
  /** With all members of its cluster. */
  readonly address: DatabaseAddress
  readonly agent: PostgresAgent
  /** As the agent's role, with the search path of an application. It connects again after a failure. */
  sql<Row = Record<string, string>>(text: string, values?: unknown[]): Promise<Row[]>
  readonly connectApp: Branch['connectApp']
  /** Of its agent. */
  readonly config: PostgresAgentConfig
  startAgent(): Promise<void>
  /** Its connections are cut at once, in the middle of whatever they do. `planned` is as SIGTERM. */
  stopAgent(how?: 'planned'): Promise<void>
  /** The steps that its agents have done. */
  readonly steps: string[]
  /** Called when any step begins. To act on one step, use `at`, which checks its name. */
  onStep: ((step: string) => void) | undefined
  /** Calls `action` once, when this step next begins. */
  at(step: string, action: () => unknown): void
  /** Calls `action` once, right after the last commit of this step. */
  after(step: string, action: () => unknown): void
  positions(): readonly ShardPosition[]
  /** How often its agents have done this step. */
  count(step: string): number
}

export interface PostgresRegions extends AsyncDisposable {
  readonly sites: readonly Site[]
  readonly us: Site
  readonly eu: Site
  readonly log: readonly string[]
  /** `host:port` of a region's server. */
  readonly serverOf: (name: Name) => string
  /** That of all regions, for a client that follows the map. */
  readonly bus: MemoryBus
  /** Runs a command against a region that is not cut off. Fails unless it exits with one of these. */
  readonly command: (line: string, exits?: readonly number[]) => Promise<string>
  /** Creates and opens the keyspace `shop`, owned by `us`. Only a person takes it over, and it has no budget. */
  open(standbys?: readonly Name[]): Promise<void>
  readonly until: Until
  /** Until every shard is served, and so many standbys of each follow its present term. */
  readonly settled: (standbys?: number) => Promise<void>
  /** Cuts the connections between its database and agent and the other databases, or lets them through again. */
  cutStreams(name: Name, isCut: boolean): void
  /** Also cuts the region off from the global tier. */
  cutOff(name: Name, isCut: boolean): void
  /** Cuts a region's server off from the region's own store, or lets it through again. */
  cutStore(name: Name, isCut: boolean): void
  /** As `Site.stopAgent`. The stores of the region stay. */
  stopServer(name: Name, how?: 'planned'): Promise<void>
  startServer(name: Name): Promise<void>
  /** Waits until this database accepts direct writes of a tenant. A move ends a moment before that. */
  fenceOpen(site: Site, tenant: number | string): Promise<void>
  /** Until a note of the agent's health matches. */
  noted(site: Site, note: RegExp): Promise<void>
  /** Until the quarantine is complete. @returns the transactions of all shards */
  lost(): Promise<Lost[]>
  /** What `verify` finds: for each row its table and what is wrong, and what could not be compared. */
  differences(): Promise<string[]>
  /** Takes the ranges of a region that is cut off. They go to the best copy, unless `to` names a standby. */
  failOver(name: Name, to?: Name): Promise<void>
}

/** Servers that the tests of a file or group share. The list is filled before the first test. These tests get more time. */
export function sharedServers(count: number, options: PostgresOptions = {}): readonly PostgresServer[] {
  vi.setConfig({ testTimeout: 4 * WAIT_MS })
  const servers: PostgresServer[] = []
  beforeAll(
    async () => void servers.push(...(await Promise.all(Array.from({ length: count }, () => startPostgres(options))))),
  )
  afterAll(() => Promise.all(servers.map((server) => server[Symbol.asyncDispose]())))
  return servers
}

/** A direct session of the application, with a name that lets it write global rows without a proxy. */
export async function connectWriter(site: Site) {
  const session = await site.connectApp(0)
  await session.query(`set application_name = 'meridian test'`)
  return session
}

/** A subscriber may connect again sooner than `pg_terminate_backend` with a timeout returns. So this does as the agent does. */
export async function dropSlots(site: Site, condition: string): Promise<void> {
  const slots = await site.sql<{ name: string }>(
    `select slot_name as name from pg_replication_slots where database = current_database() and ${condition}`,
  )
  if (slots.length === 0) throw new Error(`${site.name} has no slot with ${condition}`)
  await withDatabase(site.address, async (db) => {
    for (const { name } of slots) await dropSlot(db, name)
  })
}

let databases = 0

/** The databases, with their tables and the fence. */
async function fencedDatabases(options: RegionsOptions): Promise<readonly TestDatabase[]> {
  const { servers, prepare, schema = prepare ? '' : BANK.schema, tables = BANK.tables, keyType = 'bigint' } = options
  const made = await Promise.all(
    servers.map((server) => server.createDatabase(options.database ?? `shop_${++databases}`, schema)),
  )
  const { global, directory, local, setting } = options
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables, global, directory, local, setting })
  const fence = (database: TestDatabase, i: number): Promise<void> =>
    withDatabase(database.address(), (db) => install(db, file, { keyType, adopt: options.adopt === NAMES[i] }))
  await (prepare?.(made) ?? Promise.all(made.map(fence)))
  return made
}

export async function startPostgresRegions(options: RegionsOptions): Promise<PostgresRegions> {
  steadyWallClock()
  const made = await fencedDatabases(options)
  return onFreePorts(() => startAround(made, options))
}

async function startAround(made: readonly TestDatabase[], options: RegionsOptions): Promise<PostgresRegions> {
  const { servers } = options
  await using stack = new AsyncDisposableStack()
  const lines: string[] = []
  const logger = (name: string, on: (fields: object, event: string) => void = () => {}): Logger => {
    const line = (level: string) => (fields: object, event: string) => {
      on(fields, event)
      if (level === 'debug' || (level !== 'error' && !name.endsWith('-pg'))) return
      const text = JSON.stringify(fields, (_, each: unknown) =>
        each instanceof Error ? each.message : typeof each === 'bigint' ? String(each) : each,
      )
      lines.push(`${Math.round(performance.now())} ${level} ${name} ${event} ${text}`)
    }
    const log = { debug: line('debug'), info: line('info'), warn: line('warn'), error: line('error'), child: () => log }
    return log
  }
  const broken: string[] = []
  const control = await startControlPlane(stack, logger, broken, options)
  const cut = { streams: new Set<Name>(), regions: new Set<Name>() }
  const membersOf = (name: Name): Pick<PostgresServer, 'port'>[] =>
    [servers[NAMES.indexOf(name)] ?? [], options.members?.[name] ?? []].flat()
  const links: { readonly ends: readonly Name[]; readonly cutter: TcpCutter }[] = []
  const addressOf = async (to: Name, database: TestDatabase, from: Name): Promise<DatabaseAddress> => {
    const hosts = membersOf(to).map(async ({ port }) => {
      if (from === to) return { host: '127.0.0.1', port }
      const cutter = stack.use(await startTcpCutter(`127.0.0.1:${port}`))
      cutter.onBytes('upstream', () => (cut.streams.has(from) || cut.streams.has(to) ? 'cut' : 'pass'))
      links.push({ ends: [from, to], cutter })
      return { host: '127.0.0.1', port: Number(cutter.address.split(':')[1]) }
    })
    return { ...database.address(), hosts: await Promise.all(hosts) }
  }
  const placed = made.map((database, at) => ({ database, name: NAMES[at] ?? 'us' }))
  // One after the other: if a port is taken, no agent may start after the others were stopped.
  const sites = await Array.fromAsync(placed, async ({ database, name }): Promise<Site> => {
    // Refused writes would fill the log.
    const admin = await database.connect('postgres')
    await admin.query('alter role app set log_min_messages = panic')
    await admin.end()
    const others = placed.filter((other) => other.name !== name)
    const peers = others.map(async (to) => [nodeOf(to.name), await addressOf(to.name, to.database, name)] as const)
    const own = await addressOf(name, database, name)
    let isStopPlanned = false
    const stepEvents = new EventEmitter()
    const config: PostgresAgentConfig = {
      nodeId: nodeOf(name),
      zone: zoneId('a'),
      pool: poolName('shop'),
      listen: control.agentOf(name),
      clientAddress: `127.0.0.1:${own.hosts[0]?.port}`,
      database: own,
      peers: new Map(await Promise.all(peers)),
      regionServers: [control.addressOf(name)],
      clock: systemClock,
      log: logger(nodeOf(name), (fields, event) => {
        if (event === 'step begun') site.onStep?.(stepOf(fields))
        if (event.startsWith('step ')) stepEvents.emit(`${event}: ${stepOf(fields)}`)
        if (event === 'step done') site.steps.push(stepOf(fields))
      }),
      onBroken: (error) => void broken.push(messageOf(error)),
      isStopPlanned: () => isStopPlanned,
      ...options.agent?.(name),
    }
    const sessions = reconnecting(() => connectDirectly(own))
    const site = {
      name,
      database,
      address: own,
      config,
      agent: await (options.firstAgent ?? PostgresAgent).start(config),
      sql: sessions.sql,
      connectApp: () => connectDirectly({ ...own, user: 'app' }),
      startAgent: async () => void (site.agent = await PostgresAgent.start(config)),
      stopAgent(how?: 'planned'): Promise<void> {
        isStopPlanned = how === 'planned'
        return site.agent[Symbol.asyncDispose]()
      },
      steps: [] as string[],
      onStep: undefined as Site['onStep'],
      at: (step: string, action: () => unknown): void => void stepEvents.once(`step begun: ${knownStep(step)}`, action),
      after: (step: string, action: () => unknown): void =>
        void stepEvents.once(`step done: ${knownStep(step)}`, action),
      count(step: string): number {
        knownStep(step)
        return site.steps.filter((each) => each === step).length
      },
      positions: (): readonly ShardPosition[] => site.agent.status().positions,
    }
    stack.defer(() => sessions.end())
    stack.defer(() => site.stopAgent())
    return site
  })
  // The servers go on for the next test, so nothing of this one may run in them.
  stack.defer(async () => {
    await Promise.all(sites.map((site) => site.stopAgent()))
    for (const site of sites)
      await connect(site.address).then(
        async (db) => {
          await removeStreams(db)
          await db.end()
        },
        () => {},
      )
  })

  const diagnose = (): string =>
    [
      ...lines.slice(-40),
      ...sites.map(({ name, agent }) => `${name}: ${agent.status().notes.join('; ')}`),
      ...servers.map((server) =>
        server
          .logs()
          .match(/^.*(ERROR|FATAL|WARNING).*$/gm)
          ?.slice(-3)
          .join('\n'),
      ),
    ].join('\n')
  const until = untilWith({ timeoutMs: WAIT_MS, everyMs: 100, diagnose, giveUp: () => broken[0] })
  const command: PostgresRegions['command'] = async (line, exits = [0]) => {
    const { exit, stdout, stderr } = await run(
      control.addressOf(NAMES.findLast((name) => !cut.regions.has(name)) ?? 'ap'),
      line,
    )
    // A busy machine may miss a deadline.
    const [, again] = /OUTCOME_UNKNOWN.*repeat the command with (--operation \S+)/.exec(exit === 0 ? '' : stderr) ?? []
    if (again !== undefined) return command(line.endsWith(again) ? line : `${line} ${again}`, exits)
    if (!exits.includes(exit)) throw new CommandError(line, exit, stdout + stderr)
    return stdout || stderr || 'done'
  }
  const settled: PostgresRegions['settled'] = async (standbys = sites.length - 1) => {
    await until('every shard is served and followed', async () => {
      const live = sites.filter(({ name }) => !cut.regions.has(name))
      const all = live.flatMap((site) => site.positions().map((position) => ({ ...position, site: site.name })))
      const served = all.filter(({ role }) => role === 'serving')
      const followers = (led: ShardPosition): ShardPosition[] =>
        all.filter(
          ({ shardId, role, installing, lastToken }) =>
            shardId === led.shardId &&
            role === 'follower' &&
            !installing &&
            lastToken?.generation === led.promised?.generation &&
            lastToken?.epoch === led.promised?.epoch,
        )
      if (served.length === 0 || served.some((led) => followers(led).length < standbys)) return false
      const { ranges } = JSON.parse(await command('range list shop --json')) as {
        ranges: { owner: Name; generation: string }[]
      }
      const isCurrent = ({ site, promised }: (typeof all)[number]): boolean =>
        ranges.some(({ owner, generation }) => owner === site && BigInt(generation) === promised?.generation)
      return served.length >= ranges.length && served.every(isCurrent)
    })
  }
  const cutStreams = (name: Name, isCut: boolean): void => {
    cut.streams[isCut ? 'add' : 'delete'](name)
    if (isCut) for (const { ends, cutter } of links) if (ends.includes(name)) cutter.cutAll()
  }
  const [us, eu] = sites
  if (us === undefined || eu === undefined) throw new Error('two servers are needed')
  await until('the agents have registered', () => sites.every(({ agent }) => agent.status().isReady))
  const owned = stack.move()
  return {
    sites,
    us,
    eu,
    log: lines,
    serverOf: control.addressOf,
    bus: control.bus,
    command: allowingFirst(command),
    until,
    settled,
    cutStreams,
    cutStore: control.cutStore,
    stopServer: control.stop,
    startServer: control.start,
    async open(standbys = sites.slice(1).map(({ name }) => name)) {
      const create = `keyspace create shop --owner us --standbys ${standbys.join(',') || 'none'} --pool shop`
      await until('the keyspace is created', () => command(create), CLUSTER_STARTING)
      await command('range policy shop/ --failover manual --budget none')
      await command('range open shop/')
    },
    cutOff(name, isCut) {
      cutStreams(name, isCut)
      cut.regions[isCut ? 'add' : 'delete'](name)
      control.isolate(name, isCut)
    },
    async fenceOpen(site, tenant) {
      const open = 'select where meridian.open_token($1) is not null'
      await until(
        `${site.name} accepts writes of ${tenant}`,
        async () => (await site.sql(open, [String(tenant)])).length > 0,
      )
    },
    async noted(site, note) {
      await until(`${site.name} notes ${note}`, () => site.agent.status().notes.some((each) => note.test(each)))
    },
    lost: () => lostIn({ until, command }),
    async differences() {
      const named = await Promise.all(sites.map(async ({ name, address }) => [name, await connect(address)] as const))
      await using _ = { [Symbol.asyncDispose]: async () => void (await Promise.all(named.map(([, db]) => db.end()))) }
      const { comparisons, unchecked, orphans } = await until('verify compares', async () => {
        const verified = await verify(new Map(named), { lagMsMax: WAIT_MS })
        return verified.comparisons.length > 0 && verified.withoutStandby.length === 0 && verified
      })
      const rows = comparisons.flatMap(({ table, different }) =>
        different.map(({ kind, columns }) => [table, kind, ...columns].join(' ')),
      )
      return [...rows, ...orphans.map(({ table, key }) => `${table} ${key} orphan`), ...unchecked]
    },
    async failOver(name, to) {
      await until(
        `${name} is failed over`,
        () => command(`region failover ${name} --powered-off --yes --reason test${to ? ` --to ${to}` : ''}`),
        ['REGION_BUSY', 'RANGE_BUSY', 'REGION_UNKNOWN', 'NOT_ENOUGH_NODES'],
      )
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

async function startControlPlane(
  stack: AsyncDisposableStack,
  logger: (name: string) => Logger,
  broken: string[],
  { release = RELEASE, unfollowGraceMs = UNFOLLOW_GRACE_MS, timing }: RegionsOptions,
) {
  const { path } = stack.use(await tempDir('postgres-regions-'))
  const addresses = new Map<Name, string>()
  for (const name of NAMES) addresses.set(name, `127.0.0.1:${await freePort()}`)
  const addressOf = (name: Name): string => addresses.get(name) ?? ''
  const agents = new Map<Name, string>()
  for (const name of NAMES) agents.set(name, `127.0.0.1:${await freePort()}`)
  const agentOf = (name: Name): string => agents.get(name) ?? ''
  const global = stack.use(new MemoryCluster({ members: NAMES }))
  const bus = stack.use(new MemoryBus())
  const regional = new Map(NAMES.map((name) => [name, stack.use(new MemoryCluster())]))
  const [stores, regionalStores] = [new Map<Name, MemoryStore>(), new Map<Name, MemoryStore>()]
  const stops = new Map<Name, (how?: 'planned') => PromiseLike<void>>()
  const stop = async (name: Name, how?: 'planned'): Promise<void> => await stops.get(name)?.(how)
  // A server may start again when `stack` has been moved.
  const running = stack.use(new AsyncDisposableStack())
  const start = async (name: Name): Promise<void> => {
    const place = { id: nodeId(`${name}-s1`), listen: addressOf(name), advertise: addressOf(name) }
    const config: ProcessConfig = {
      file: 'meridian.yaml',
      region: regionId(name),
      displayName: name,
      zones: [zoneId('a')],
      global: { endpoints: [] },
      regional: { endpoints: [] },
      nats: { servers: [] },
      hosts: {},
      regions: NAMES.map((id) => ({ id: regionId(id), displayName: id, servers: [addressOf(id)] })),
      servers: [place],
      nodes: [],
      timing: { ...DEFAULT_TIMING, ...timing },
      moratorium: false,
      leader: DEFAULT_LEADER_SETTINGS,
    }
    const dataDir = join(path, name)
    await mkdir(dataDir, { recursive: true })
    stores.set(name, new MemoryStore(global))
    regionalStores.set(name, new MemoryStore(regional.get(name) as MemoryCluster))
    const log = logger(place.id)
    const onFailure = (loop: string, error: unknown): void => void broken.push(`${loop}: ${messageOf(error)}`)
    const dials = new Map<string, string>()
    for (const to of NAMES.filter((other) => other !== name)) {
      for (const address of [addressOf(to), agentOf(to)]) {
        const cutter = running.use(await startTcpCutter(address))
        cutter.onBytes('upstream', () => ([name, to].some((end) => stores.get(end)?.faults.isolated) ? 'cut' : 'pass'))
        dials.set(address, cutter.address)
      }
    }
    const ports: RegionServerPorts = {
      ...systemPorts({ config, place, dataDir, protoDir: '', log, onFailure }),
      transport: { ...grpcTransport(), connect: (to, via) => grpcTransport().connect(dials.get(to) ?? to, via) },
      openStore: (tier) => Promise.resolve((tier === 'global' ? stores : regionalStores).get(name) as MemoryStore),
      openBus: () =>
        Promise.resolve({
          connected: true,
          publish: (subject, payload) => bus.publish(subject, payload),
          subscribe: (subject, handler) => bus.subscribe(subject, handler),
          [Symbol.asyncDispose]: () => Promise.resolve(),
        }),
    }
    let isPlanned = false
    const isStopPlanned = (): boolean => isPlanned
    const limits = { unfollowGraceMs }
    const server = await startRegionServer({ config, place, ports, log, onFailure, release, limits, isStopPlanned })
    running.use(server)
    stops.set(name, (how) => {
      isPlanned = how === 'planned'
      return server[Symbol.asyncDispose]()
    })
  }
  // The first one becomes the authority, and no test cuts it off.
  for (const name of NAMES.toReversed()) await start(name)
  const isolate = (name: Name, isCut: boolean): void => stores.get(name)?.faults[isCut ? 'isolate' : 'heal']()
  const cutStore = (name: Name, isCut: boolean): void => regionalStores.get(name)?.faults[isCut ? 'isolate' : 'heal']()
  return { addressOf, agentOf, isolate, cutStore, bus, start, stop }
}

const stepOf = (fields: object): string => String(Reflect.get(fields, 'step'))
