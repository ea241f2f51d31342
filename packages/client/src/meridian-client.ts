import { randomBytes } from 'node:crypto'
import { FeedSignatures } from '@meridian/feed'
import type { FeedBus } from '@meridian/feed'
import { HybridClock, systemPhysicalClock } from '@meridian/hlc'
import type { PhysicalClock } from '@meridian/hlc'
import { silentLogger, systemClock } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { ChannelPool } from '@meridian/rpc'
import type { Dialling } from '@meridian/rpc'
import { Router } from '@meridian/router'
import type { Key, KeyRange, KeyspaceName, RegionId } from '@meridian/topology'
import type { ClientObserver } from './client-event.ts'
import { Control } from './control.ts'
import { ExpectedRoutes } from './expected-routes.ts'
import { NodeReports } from './node-reports.ts'
import { Operations } from './operations.ts'
import { ParameterWatch } from './parameter-watch.ts'
import type { ParameterOptions } from './parameter-watch.ts'
import { PositionReports } from './position-reports.ts'
import { Processes } from './processes.ts'
import { Reader } from './reader.ts'
import type { ReadOptions, Row } from './reader.ts'
import { Schemas } from './schemas.ts'
import { ShardCalls } from './shard-calls.ts'
import { Reroutes } from './reroutes.ts'
import { RegionCalls } from './region-calls.ts'
import { RpcSnapshotSource } from './snapshot-source.ts'
import { Writer } from './writer.ts'
import type { Write, WriteOptions, WriteOutcome } from './writer.ts'

export interface ClientOptions {
  /** `host:port` of region servers of the client's own region, tried in order. */
  readonly servers: readonly string[]
  /** The client's own region. Default: the region in the map that has one of `servers`. */
  readonly region?: RegionId
  /** The bus of the client's own region. The client does not close it. */
  readonly bus: FeedBus
  /** How host names in the map are dialled from here. */
  readonly dialling?: Dialling
  /**
   * Must be different from the id of every other client, past ones too: nodes recognise repeated writes by it. Default:
   * random.
   */
  readonly id?: string
  /**
   * Name under which the region sees how far this map is. Default: derived from the id. Null: it is not reported, because
   * the client does not follow the map.
   */
  readonly name?: string | null
  readonly clock?: Clock
  /** The wall clock. Stamps too far ahead of it are refused. Default: the system's. */
  readonly physical?: PhysicalClock
  readonly log?: Logger
  readonly random?: () => number
  readonly observe?: ClientObserver
}

/**
 * A client of Meridian in one region. It keeps the routes in memory and sends writes and reads to the shard's leader in
 * any region. It learns newer routes from refusals, and reports to its region which position of the map it has.
 */
export class MeridianClient implements AsyncDisposable {
  readonly router: Router
  /** Every method of every service of the region servers: `calls.of(NodeOperationServiceDefinition).drainNode(...)`. */
  readonly calls: RegionCalls
  readonly control: Control
  readonly operations: Operations
  readonly schemas: Schemas
  readonly nodes: NodeReports
  readonly processes: Processes
  /** Unique among all clients, past ones too. */
  readonly id: string
  readonly #writer: Writer
  readonly #reader: Reader
  readonly #reroutes: Reroutes
  readonly #pool: ChannelPool
  readonly #reports: PositionReports | undefined
  readonly #watches = new Set<ParameterWatch>()
  readonly #watch: (name: string, options: ParameterOptions) => ParameterWatch

  constructor(options: ClientOptions) {
    const clock = options.clock ?? systemClock
    const log = options.log ?? silentLogger
    const random = options.random ?? Math.random
    this.id = options.id ?? randomBytes(12).toString('hex')
    const observe = options.observe ?? (() => {})
    // This clock issues no stamps. It passes on the greatest received stamp with the next request.
    const hlc = new HybridClock({ origin: 'client', physical: options.physical ?? systemPhysicalClock })
    this.#pool = new ChannelPool({ ...options.dialling, hlc })
    const tls = options.dialling?.tls
    const source = new RpcSnapshotSource(this.#pool, () => options.servers, clock, tls && new FeedSignatures(tls))
    this.router = new Router({ bus: options.bus, source, clock, hlc, log, random })
    this.calls = new RegionCalls(
      this.#pool,
      () => options.servers,
      (region: RegionId) => this.router.map.global.regions.get(region)?.servers ?? [],
    )
    this.control = new Control(this.calls)
    this.operations = new Operations(this.calls)
    this.schemas = new Schemas(this.calls, clock)
    this.nodes = new NodeReports(this.#pool)
    this.processes = new Processes(this.#pool)
    const calls = new ShardCalls(this.#pool, this.router, clock, observe)
    const routes = new ExpectedRoutes(this.router, this.#pool)
    this.#reroutes = new Reroutes(routes, clock)
    const home = (): RegionId | undefined => {
      if (options.region !== undefined) return options.region
      const { regions } = this.router.map.global
      return [...regions.values()].find(({ servers }) => servers.some((known) => options.servers.includes(known)))
        ?.region
    }
    this.#writer = new Writer(routes, calls, this.#reroutes, this.id, clock, random, home, observe)
    this.#reader = new Reader(routes, calls, this.#reroutes, clock, random, home, observe)
    const parts = { pool: this.#pool, servers: options.servers, clock, log, random }
    this.#watch = (name, own) => new ParameterWatch(name, own, parts, this.#watches)
    if (options.name === null) return
    this.#reports = new PositionReports({
      pool: this.#pool,
      router: this.router,
      servers: () => {
        const region = home()
        const known = region === undefined ? undefined : this.router.map.global.regions.get(region)?.servers
        return [...new Set([...options.servers, ...(known ?? [])])]
      },
      clock,
      log,
      name: options.name ?? `client-${this.id.slice(0, 8)}`,
      life: this.id,
    })
  }

  /** Resolves when the whole map has been loaded. */
  synced(signal: AbortSignal): Promise<void> {
    return this.router.synced(signal)
  }

  /** Applies each key at most once and returns one outcome per key, in order. Never throws for a failed write. */
  write(keyspace: KeyspaceName, writes: readonly Write[], options?: WriteOptions): Promise<WriteOutcome[]> {
    return this.#writer.write(keyspace, writes, options)
  }

  get(keyspace: KeyspaceName, key: Key, options?: ReadOptions): Promise<Row | undefined> {
    return this.#reader.get(keyspace, key, options)
  }

  scan(keyspace: KeyspaceName, interval: KeyRange, options?: ReadOptions): AsyncIterable<Row> {
    return this.#reader.scan(keyspace, interval, options)
  }

  count(keyspace: KeyspaceName, interval: KeyRange, options?: ReadOptions): Promise<bigint> {
    return this.#reader.count(keyspace, interval, options)
  }

  /**
   * Follows a parameter set. Resolves when `options.apply` has taken its present values: none, if it has no version yet.
   *
   * @throws MeridianError INVALID_ARGUMENT, FORBIDDEN, UNAVAILABLE; the error with which `options` refuse the active version
   */
  async watchParameters(name: string, options: ParameterOptions): Promise<ParameterWatch> {
    return await this.#watch(name, options).started()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#watches].map((watch) => watch.close()))
    await this.#reports?.[Symbol.asyncDispose]()
    this.#reroutes[Symbol.dispose]()
    await this.router[Symbol.asyncDispose]()
    await this.#pool[Symbol.asyncDispose]()
  }
}
