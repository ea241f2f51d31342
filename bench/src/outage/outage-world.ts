import { copyFile, mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { MeridianClient } from '@meridian/client'
import { waitUntil } from '@meridian/drill/wait-until'
import { openNatsBus } from '@meridian/feed/nats'
import { globalLeader, startWorld } from '@meridian/lab'
import type { World, WorldBinaries, WorldPostgres, WorldProgress, WorldRegion } from '@meridian/lab'
import { inParallel, readFileUpTo, silentLogger } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { EMPTY_KEY, keyOfText, keyspaceName, MeridianError, operationId, regionId } from '@meridian/topology'
import type { Key, OperationId, RegionId } from '@meridian/topology'
import { parse, stringify } from 'yaml'
import { repeated } from '../repeated.ts'

/** Options of every outage benchmark. */
export interface OutageOptions {
  /** `regions/topology.yaml`; its regions, voters and nodes are used. */
  readonly topologyFile: string
  /** Exists. */
  readonly dataDir: string
  readonly basePort: number
  readonly binaries: WorldBinaries
  /** Plain text instead of TLS. */
  readonly insecure: boolean
  /** Each region gets a database, an agent and a proxy. */
  readonly postgres?: WorldPostgres
  readonly lacking: (region: WorldRegion) => Promise<readonly string[] | undefined>
  readonly clock: Clock
  readonly random: () => number
  readonly signal: AbortSignal
  /** Makes the operation ids of this run unique. */
  readonly run: string
  readonly progress: (text: string) => void
  readonly onWorld?: (event: WorldProgress) => void
}

export const KEYSPACE = keyspaceName('bench')
const REGIONS = 3
const PER_OPERATION_MAX = 40
const OPENINGS_CONCURRENT = 6
const REPEATS = { triesMax: 50, pauseMs: 200 }

/** A world of three regions with one client in each, and its preparation. */
export class OutageWorld implements AsyncDisposable {
  readonly world: World
  readonly clients: ReadonlyMap<string, MeridianClient>
  readonly #options: OutageOptions
  readonly #open: AsyncDisposableStack
  #operations = 0

  private constructor(
    options: OutageOptions,
    world: World,
    clients: ReadonlyMap<string, MeridianClient>,
    open: AsyncDisposableStack,
  ) {
    this.#options = options
    this.world = world
    this.clients = clients
    this.#open = open
  }

  /**
   * @param timing durations that replace those of the topology file, in the same format
   * @param regions the same for the settings of its first regions
   */
  static async open(
    options: OutageOptions,
    timing: Readonly<Record<string, string>> = {},
    regions: readonly object[] = [],
  ): Promise<OutageWorld> {
    await using open = new AsyncDisposableStack()
    const topologyFile = join(options.dataDir, 'topology.yaml')
    const topology = parse(String(await readFileUpTo(options.topologyFile))) as Record<string, unknown>
    const wan = String(topology['wan'])
    await mkdir(join(options.dataDir, dirname(wan)), { recursive: true })
    await copyFile(join(dirname(options.topologyFile), wan), join(options.dataDir, wan))
    await writeFile(
      topologyFile,
      stringify({
        ...topology,
        timing: { ...(topology['timing'] as object), ...timing },
        regions: (topology['regions'] as object[]).map((region, at) => ({ ...region, ...regions[at] })),
      }),
    )
    let isStarted = false
    const world = open.use(
      await startWorld({
        topologyFile,
        dataDir: join(options.dataDir, 'world'),
        fresh: true,
        insecure: options.insecure,
        regions: REGIONS,
        etcdMembers: 1,
        basePort: options.basePort,
        binaries: options.binaries,
        lacking: options.lacking,
        postgres: options.postgres,
        signal: options.signal,
        progress: (event) => {
          // Notes after the start are about the faults of the benchmark.
          if (!isStarted || event.kind !== 'note') options.onWorld?.(event)
        },
      }),
    )
    isStarted = true
    const clients = new Map<string, MeridianClient>()
    for (const region of world.regions) {
      const name = `bench-${region.id}`
      const bus = open.use(await openNatsBus({ servers: region.nats, name, log: silentLogger, tls: region.tls }))
      const client = open.use(
        new MeridianClient({
          servers: region.servers,
          bus,
          dialling: { hosts: region.hosts, proxy: region.proxy, tls: region.tls },
          name,
        }),
      )
      await client.synced(options.signal)
      clients.set(region.id, client)
    }
    return new OutageWorld(options, world, clients, open.move())
  }

  client(region: string): MeridianClient {
    const client = this.clients.get(region)
    if (client === undefined) throw new MeridianError('REGION_UNKNOWN', `the cluster has no region ${region}`)
    return client
  }

  /** Waits until the leader of the global tier is in this region. There is none while it moves. */
  ledFrom(region: string): Promise<void> {
    const isThere = async (): Promise<boolean> => (await globalLeader(this.world).catch(() => undefined)) === region
    return waitUntil(this.#options, `the global tier to be led from ${region}`, isThere)
  }

  operation(what: string): OperationId {
    this.#operations += 1
    return operationId(`bench-${this.#options.run}-${this.#operations}-${what}`)
  }

  /**
   * Creates `ranges` ranges of `owner`, each with `shards` shards and a copy in `standby`, and waits until they are open and
   * routed. The first one starts at the empty key.
   */
  async createRanges(owner: string, standby: string | undefined, ranges: number, shards: number): Promise<void> {
    const { signal, progress } = this.#options
    const { control, operations } = this.client(owner)
    const standbys: RegionId[] = standby === undefined ? [] : [regionId(standby)]
    await this.#once('create', (id) => control.createKeyspace(id, KEYSPACE, regionId(owner), standbys, { signal }))
    await this.#once('policy', (id) =>
      operations.setPolicy(id, { keyspace: KEYSPACE }, { maxLagMs: 'any' }, { signal }),
    )
    const starts = Array.from({ length: ranges }, (_, i) => rangeStart(i))
    for (const some of chunks(starts.slice(1))) {
      await this.#once('split', (id) => control.split(id, KEYSPACE, some, [], { signal }))
      progress(`${some.at(-1)}: split`)
    }
    await inParallel(chunks(starts), { concurrentMax: OPENINGS_CONCURRENT }, async (some) => {
      const openings = some.map((start) => ({
        start,
        shardBounds: Array.from({ length: shards - 1 }, (_, i) => shardStart(start, i + 1)),
      }))
      await this.#once('open', (id) => control.open(id, KEYSPACE, openings, { signal }))
      progress(`${some.at(-1)}: open`)
    })
  }

  #once<T>(what: string, call: (id: OperationId) => Promise<T>): Promise<T> {
    const id = this.operation(what)
    const { clock, signal } = this.#options
    return repeated(REPEATS, clock, signal, () => call(id))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#open[Symbol.asyncDispose]()
  }
}

export const rangeStart = (index: number): Key => (index === 0 ? EMPTY_KEY : keyOfText(rangeName(index)))
const rangeName = (index: number): string => `r${String(index).padStart(5, '0')}`

const shardStart = (start: string, shard: number): Key => keyOfText(`${start}/s${String(shard).padStart(3, '0')}`)

/** A key in shard `shard` of range `range`, as `createRanges` creates them. */
export function keyIn(range: number, shard: number, name: string): Key {
  const start = range === 0 ? '' : rangeName(range)
  return keyOfText(shard === 0 ? `${start}/a/${name}` : `${shardStart(start, shard)}/${name}`)
}

function chunks<T>(items: readonly T[]): T[][] {
  return Array.from({ length: Math.ceil(items.length / PER_OPERATION_MAX) }, (_, i) =>
    items.slice(i * PER_OPERATION_MAX, (i + 1) * PER_OPERATION_MAX),
  )
}
