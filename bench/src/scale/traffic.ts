import { once } from 'node:events'
import { get } from 'node:https'
import { setImmediate as turn } from 'node:timers/promises'
import type { MeridianClient } from '@meridian/client'
import { silentLogger, systemClock } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { isMeridianError, keyOfText, keyspaceName, operationId } from '@meridian/topology'
import { KEYSPACE, startOf } from './layout.ts'
import type { LargeRegion } from './region.ts'

const TICK_MS = 200
const LOOKUPS_PER_TICK = 2000
const TURN_MS_MAX = 10
/** Five seconds. */
const TICKS_PER_PROBE = 25
/** Has no shards, so its changes are commits that concern no node. */
const OTHER = keyspaceName('other')

/**
 * A router that looks up 10,000 keys a second. It also asks for ten changes a second: five hand-overs and five splits of ranges.
 * As a monitor does, it reads the server's `/readyz` and `/metrics` in turn.
 */
export class Traffic implements AsyncDisposable {
  readonly client: MeridianClient
  #counts = { commitsMs: [] as number[], failed: 0, resyncs: 0 }
  readonly #region: LargeRegion
  readonly #stop = new AbortController()
  readonly #running = new Set<Promise<unknown>>()

  constructor(region: LargeRegion) {
    this.#region = region
    const log: Logger = {
      ...silentLogger,
      debug: (_, event) => void (this.#counts.resyncs += Number(event === 'feed resynced')),
      child: () => log,
    }
    this.client = region.client({ log })
  }

  async start(shards: number, signal: AbortSignal): Promise<void> {
    await this.client.synced(signal)
    await this.client.control.createKeyspace(operationId('other'), OTHER, this.#region.id, [])
    this.take()
    this.#keep(this.#run(shards))
  }

  /** What happened since the last call: the duration of each split, changes that failed, and snapshots that the router needed. */
  take() {
    const counts = this.#counts
    this.#counts = { commitsMs: [], failed: 0, resyncs: 0 }
    return counts
  }

  /** The router goes on following the map. */
  async stop(): Promise<void> {
    this.#stop.abort()
    await Promise.all(this.#running)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    await this.client[Symbol.asyncDispose]()
  }

  async #run(shards: number): Promise<void> {
    const { router, control } = this.client
    const anyRoute = () => router.route(KEYSPACE, startOf(Math.floor(Math.random() * shards)))
    for (let tick = 0; !this.#stop.signal.aborted; tick += 1) {
      const paused = systemClock.sleep(TICK_MS)
      for (let left = LOOKUPS_PER_TICK, sinceMs = performance.now(); left > 1; left -= 1) {
        anyRoute()
        // The nodes share this event loop, and the first look-up in each page takes long.
        if (performance.now() - sinceMs > TURN_MS_MAX) sinceMs = await turn().then(() => performance.now())
      }
      const found = anyRoute()
      const sentMs = performance.now()
      const split = control.split(operationId(`split-${tick}`), OTHER, [keyOfText(String(tick))])
      this.#keep(split.then(() => this.#counts.commitsMs.push(performance.now() - sentMs)))
      if (found.ok)
        this.#keep(control.handOver(operationId(`lead-${tick}`), found.route.shardId, undefined, this.#region.id))
      if (tick % TICKS_PER_PROBE === 0) this.#keep(this.#probe(tick % 2 === 0 ? 'readyz' : 'metrics'))
      await paused
    }
  }

  /** Nobody answers while the server restarts. */
  async #probe(path: string): Promise<void> {
    const { metrics, tls } = this.#region
    const asked = get(`https://${metrics}/${path}`, { ...tls?.pems }, (answer) => answer.on('error', () => {}).resume())
    await once(asked, 'close').catch(() => {})
  }

  #keep(work: Promise<unknown>): void {
    const ended = work
      .catch((error: unknown) => {
        if (!isMeridianError(error)) throw error
        this.#counts.failed += 1
      })
      .finally(() => this.#running.delete(ended))
    this.#running.add(ended)
  }
}
