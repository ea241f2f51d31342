import { changesBetween, hasRecord, StreamFollower } from '@meridian/feed'
import type { FeedBus, Snapshot, SnapshotSource } from '@meridian/feed'
import type { MessageClock } from '@meridian/hlc'
import type { Clock, Logger } from '@meridian/loop'
import type { ShardRecord } from '@meridian/protocol'
import {
  comparePositions,
  GLOBAL_STREAM,
  keyspacePrefix,
  regionStream,
  START_POSITION,
  streamRegion,
} from '@meridian/topology'
import type { Key, KeyspaceName, Position, RegionId, StreamId } from '@meridian/topology'
import { RouteMap } from './map.ts'
import type { PackedRoute } from './packed-route.ts'
import type { RegionMap } from './region-map.ts'
import type { KeyspaceDoubt, Route, RouteResult } from './route.ts'

export interface RouterOptions {
  readonly bus: FeedBus
  readonly source: SnapshotSource
  readonly clock: Clock
  /** See `StreamFollowerOptions`. */
  readonly hlc?: MessageClock
  readonly log: Logger
  readonly random: () => number
}

export interface StreamReport {
  readonly stream: StreamId
  readonly position: Position
  /** Milliseconds since the stream last proved that it was complete. */
  readonly ageMs: number
  /** See `Router.preload`. */
  readonly isPreloaded?: boolean
}

/**
 * The map of all regions in memory, followed from the feed: one stream for the global tier, and one for each region in
 * it. A lookup reads memory only. A failed read never removes a route: only streams change the map. If a stream cannot
 * be reached, it gets old, and `reports` shows its age.
 */
export class Router implements AsyncDisposable {
  readonly #options: RouterOptions
  readonly #map: RouteMap
  readonly #followers = new Map<StreamId, StreamFollower>()
  readonly #listeners = new Set<() => void>()
  readonly #preloaded = new Set<StreamId>()
  /** The global tier has arrived from a server. A preloaded one may lack newer keyspaces. */
  #hasGlobal = false
  #closed = false

  constructor(options: RouterOptions) {
    this.#options = options
    this.#map = new RouteMap(() => options.clock.nowMs())
    const follower: StreamFollower = new StreamFollower({
      ...options,
      stream: GLOBAL_STREAM,
      onRecord: (key, value) => {
        if (!hasRecord(follower.view.records, key, value)) this.#map.global.prepare(key, value)
      },
      onApplied: (changes) => {
        this.#map.global.apply(changes)
        this.#changed()
      },
      onResync: (_position, before) => {
        this.#hasGlobal = true
        // Beside an empty view, the map may have preloaded or discarded records.
        if (before.size === 0) this.#map.global.reset(follower.view.records)
        else this.#map.global.apply(changesBetween(before, follower.view.records))
        this.#changed()
      },
    })
    this.#followers.set(GLOBAL_STREAM, follower)
  }

  get map(): RouteMap {
    return this.#map
  }

  /** Undefined until it has arrived. Reports use this, because `map.region` is empty then. A witness has nothing to wait for. */
  knownMap(region: RegionId): RegionMap | undefined {
    const position = this.#followers.get(regionStream(region))?.position ?? START_POSITION
    const isWitness = this.#map.global.regions.get(region)?.servers.length === 0
    return isWitness || comparePositions(position, START_POSITION) > 0 ? this.#map.region(region) : undefined
  }

  /** Resolves when the global stream and the streams of all its regions have been loaded. */
  async synced(signal: AbortSignal): Promise<void> {
    await within(this.#follower(GLOBAL_STREAM).synced, signal)
    await within(Promise.all([...this.#followers.values()].map((follower) => follower.synced)), signal)
  }

  /**
   * Answers from these old snapshots until their streams arrive. Positions stay at the start, so the router claims to have applied
   * nothing, and takes any snapshot of a server.
   */
  preload(snapshots: readonly Pick<Snapshot, 'stream' | 'records'>[]): void {
    for (const { stream, records } of snapshots) {
      if (comparePositions(this.#followers.get(stream)?.position ?? START_POSITION, START_POSITION) > 0) continue
      const region = streamRegion(stream)
      if (region === undefined) this.#map.global.reset(records)
      else this.#map.region(region).reset(records)
      this.#preloaded.add(stream)
    }
    this.#changed()
  }

  /** Reads memory only. @param into see `PackedRoute`. Without it, the route is a plain object */
  route(keyspace: KeyspaceName, key: Key, into?: PackedRoute): RouteResult {
    const result = this.#map.route(keyspace, key, into)
    if (result.ok || result.reason !== 'keyspace-unknown') return result
    const doubt = this.doubtAbout(keyspace)
    return doubt === undefined ? result : { ...result, doubt }
  }

  /** Why the map may lack ranges of a keyspace. Undefined: a keyspace without ranges does not exist. */
  doubtAbout(keyspace: KeyspaceName): KeyspaceDoubt | undefined {
    if (!this.#hasGlobal) return 'no-map'
    const { isRestoring, unreadable } = this.#map.global
    if (isRestoring) return 'restoring'
    const prefix = keyspacePrefix(keyspace)
    return unreadable.keys().some((key) => key.startsWith(prefix)) ? 'unreadable' : undefined
  }

  /** Reads memory only. One route for each replica of the key's shard that is up, for stale reads. */
  replicas(keyspace: KeyspaceName, key: Key): readonly Route[] {
    return this.#map.replicas(keyspace, key)
  }

  /** Takes the newer record of a refusal. True if it was new. */
  adopt(record: ShardRecord): boolean {
    const news = this.#map.adopt(record)
    if (news) for (const listener of this.#listeners) listener()
    return news
  }

  /** Called after each change of the map; must not throw. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Resolves once `stream` is applied up to `position`. */
  async waitFor(stream: StreamId, position: Position, signal: AbortSignal): Promise<void> {
    await this.#follower(stream).waitFor(position, signal)
  }

  /**
   * Fetches a snapshot of a stream that may be behind. At most one fetch per stream runs.
   *
   * @param options.atOnce without the backoff of up to 2 s. Only for single clients that limit their calls, such as a measuring one.
   */
  refresh(stream: StreamId, reason: string, { atOnce = false } = {}): void {
    this.#followers.get(stream)?.requestResync(reason, atOnce)
  }

  reports(): readonly StreamReport[] {
    return [...this.#followers].map(([stream, follower]) => ({
      stream,
      position: follower.position ?? START_POSITION,
      ageMs: follower.ageMs(),
      ...(this.#preloaded.has(stream) && { isPreloaded: true }),
    }))
  }

  follower(stream: StreamId): StreamFollower | undefined {
    return this.#followers.get(stream)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed = true
    await Promise.all([...this.#followers.values()].map((follower) => follower[Symbol.asyncDispose]()))
  }

  #follower(stream: StreamId): StreamFollower {
    const follower = this.#followers.get(stream)
    if (follower === undefined) throw new Error(`stream ${stream} is not followed`)
    return follower
  }

  #changed(): void {
    const { regions } = this.#map.global
    for (const region of regions.keys()) this.#follow(region)
    for (const [stream, follower] of this.#followers) {
      const region = streamRegion(stream)
      if (region === undefined || regions.has(region)) continue
      this.#followers.delete(stream)
      void follower[Symbol.asyncDispose]()
    }
    this.#map.changed()
    for (const listener of this.#listeners) listener()
  }

  #follow(region: RegionId): void {
    const stream = regionStream(region)
    if (this.#closed || this.#followers.has(stream)) return
    const regional = this.#map.region(region)
    const follower: StreamFollower = new StreamFollower({
      ...this.#options,
      stream,
      onApplied: (changes) => {
        for (const { key, value } of changes) {
          regional.put(key, value)
        }
        this.#changed()
      },
      onResync: () => {
        regional.reset(follower.view.records)
        this.#changed()
      },
    })
    this.#followers.set(stream, follower)
  }
}

async function within<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  signal.throwIfAborted()
  let abort = () => {}
  const aborted = new Promise<never>((_, reject) => {
    abort = () => reject(signal.reason)
    signal.addEventListener('abort', abort, { once: true })
  })
  try {
    return await Promise.race([promise, aborted])
  } finally {
    signal.removeEventListener('abort', abort)
  }
}
