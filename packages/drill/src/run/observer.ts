import type { Recorder, SeenEvent } from '@meridian/history'
import type { Clock } from '@meridian/loop'
import type { Operation } from '@meridian/protocol'
import { isMeridianError, keyspaceName, regionStream } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import type { Workload } from '../workload/workload.ts'
import type { Cluster } from './cluster.ts'
import { Freezes } from './freezes.ts'

const OFTEN_MS = 200
const SELDOM_MS = 1000
const HEALTH_MS_MAX = 3000
/** A router whose feed is silent fetches the map again within this time, ms. */
const POLLED_MS_MAX = 5000
/** Those that a fault causes or meets. */
const KINDS: readonly string[] = ['takeover', 'transfer', 'evacuate', 'return', 'merge']

/** Looks at the cluster as an operator would, and records each change. */
export class Observer implements AsyncDisposable {
  /** Those that ran at some time during the drill, as they were seen last. */
  readonly operations = new Map<string, Operation>()
  readonly freezes = new Freezes()
  /** Of the workload's keyspace. */
  ranges: readonly RangeDescriptor[] = []
  readonly #seen = new Map<string, string>()
  /** For each region: how often its router has fetched the region's map, and when it did so last and before. */
  readonly #fetches = new Map<RegionId, { count: number; lastMs: number; beforeMs: number }>()
  readonly #stopping = new AbortController()
  readonly #breaking = Promise.withResolvers<never>()
  readonly #loops: Promise<void>[] = []
  readonly #cluster: Cluster
  readonly #workload: Workload
  readonly #keyspace: KeyspaceName
  readonly #recorder: Recorder
  readonly #clock: Clock
  #earlier: ReadonlySet<string> | undefined

  constructor(cluster: Cluster, workload: Workload, recorder: Recorder, clock: Clock) {
    this.#cluster = cluster
    this.#workload = workload
    this.#keyspace = keyspaceName(workload.layout.keyspace)
    this.#recorder = recorder
    this.#clock = clock
    this.repeat(OFTEN_MS, (signal) => this.#lookAtRanges(signal))
    this.repeat(OFTEN_MS, (signal) => this.lookAtOperations(signal))
    this.repeat(2 * OFTEN_MS, (signal) => this.#lookAtRegions(signal))
    this.repeat(2 * OFTEN_MS, (signal) => this.#lookAtGlobalLeader(signal))
    for (const region of cluster.regions) this.repeat(SELDOM_MS, (signal) => this.#lookAtHealth(region, signal))
  }

  /** Rejects if a look fails in a way that no fault explains. */
  get broken(): Promise<never> {
    return this.#breaking.promise
  }

  /** Whether it has seen everything once. */
  get isReady(): boolean {
    const subjects = this.#cluster.regions.flatMap((id) => ['owner', 'region', 'health'].map((what) => `${what} ${id}`))
    return this.#earlier !== undefined && [...subjects, 'global-leader '].every((subject) => this.#seen.has(subject))
  }

  last(what: SeenEvent['what'], subject = ''): string | undefined {
    return this.#seen.get(`${what} ${subject}`)
  }

  /** Until disposal. During a fault many calls fail; the next one is made all the same. */
  repeat(pauseMs: number, look: (signal: AbortSignal) => Promise<void> | void): void {
    const { signal } = this.#stopping
    const loop = async (): Promise<void> => {
      while (!signal.aborted) {
        try {
          await look(signal)
        } catch (error) {
          if (!isMeridianError(error) && !signal.aborted) throw error
        }
        await this.#clock.sleep(pauseMs, signal).catch(() => {})
      }
    }
    this.#loops.push(loop().catch(this.#breaking.reject))
  }

  async #lookAtRanges(signal: AbortSignal): Promise<void> {
    const listed = await this.#cluster.glance(signal, ({ control }, call) => control.list(this.#keyspace, true, call))
    this.ranges = listed.ranges
    const { router } = this.#cluster.at(this.#cluster.informant)
    for (const first of this.#cluster.regions) {
      const { key } = this.#workload.keysOf(first)
      const owner = this.ranges.findLast(({ start }) => start <= key)?.owner
      if (owner === undefined) continue
      this.#see('owner', first, owner)
      const found = router.route(this.#keyspace, key)
      this.#see('leader', first, found.ok && found.route.region === owner ? found.route.leader : 'none')
    }
  }

  async lookAtOperations(signal: AbortSignal): Promise<void> {
    const sentMs = this.#clock.nowMs()
    const all = await this.#cluster.glance(signal, ({ operations }, call) => operations.list(true, call))
    this.freezes.see(all, sentMs, this.#clock.nowMs())
    const earlier = (this.#earlier ??= new Set(all.flatMap(({ operation, ended }) => (ended ? [operation] : []))))
    for (const each of all) {
      if (earlier.has(each.operation) || !KINDS.includes(each.kind)) continue
      // The moves of an evacuation may be thousands.
      if (each.kind === 'transfer' && each.keyspace !== this.#keyspace) continue
      this.operations.set(each.operation, each)
      this.#see('operation', `${each.kind} ${each.source} ${each.operation}`, each.phase)
    }
  }

  async #lookAtRegions(signal: AbortSignal): Promise<void> {
    const regions = await this.#cluster.glance(signal, ({ operations }, call) => operations.regions(undefined, call))
    for (const { region, status } of regions) this.#see('region', region, status)
  }

  async #lookAtGlobalLeader(signal: AbortSignal): Promise<void> {
    const { global } = await this.#cluster.glance(signal, ({ control }, call) => control.status(undefined, call))
    this.#see('global-leader', '', global?.leader || 'none')
  }

  async #lookAtHealth(region: RegionId, signal: AbortSignal): Promise<void> {
    const { operations } = this.#cluster.at(region)
    const impaired = await operations.regions(undefined, { timeoutMs: HEALTH_MS_MAX, signal }).then(
      (all) => all.find((each) => each.region === region)?.impaired ?? [],
      () => ['no answer'],
    )
    signal.throwIfAborted()
    const polls = this.#polls(region) ? ['its feed is silent: routers poll for the map'] : []
    const text = [...impaired, ...polls].join('; ') || 'ok'
    // Times and counts in it change all the time.
    if (withoutFigures(text) !== withoutFigures(this.last('health', region) ?? '')) this.#see('health', region, text)
  }

  /** One fetch may be chance. */
  #polls(region: RegionId): boolean {
    const count = this.#cluster.at(region).router.follower(regionStream(region))?.counters.resyncs ?? 0
    const nowMs = this.#clock.nowMs()
    const known = this.#fetches.get(region) ?? { count, lastMs: -Infinity, beforeMs: -Infinity }
    const fetches = count > known.count ? { count, lastMs: nowMs, beforeMs: known.lastMs } : known
    this.#fetches.set(region, fetches)
    return Math.max(nowMs - fetches.lastMs, fetches.lastMs - fetches.beforeMs) < POLLED_MS_MAX
  }

  #see(what: SeenEvent['what'], subject: string, to: string): void {
    const from = this.last(what, subject) ?? ''
    if (from === to) return
    this.#seen.set(`${what} ${subject}`, to)
    this.#recorder.record({ kind: 'drill.seen', what, subject, from, to })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort(new Error('stopped'))
    await Promise.all(this.#loops)
  }
}

const withoutFigures = (text: string): string => text.replaceAll(/\d[\d.,]*( m?s\b)?/g, '')
