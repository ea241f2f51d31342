import { InterruptibleSleep, unlessAborted, withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { CONFIRM_RANGES_MAX, PlannedStopServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { generation, messageOf, rangeId } from '@meridian/topology'
import type { NodeEpoch, NodeId } from '@meridian/topology'
import { RegionLeases } from './fence/lease-clock.ts'
import type { RangeGeneration } from './fence/lease-clock.ts'
import { RegionApi } from './region-api.ts'

/** How long the servers may take to grant a stop, together and each, ms. A supervisor waits some seconds longer. */
const BEGIN_MS_MAX = 2_500
const ANSWER_MS_MAX = 2_000
/** Pause between two attempts to end the stops, ms. */
const RESUME_EVERY_MS = 250

export interface StopLeaseOptions {
  readonly nodeId: NodeId
  readonly epoch: () => NodeEpoch
  /**
   * Names the fence, in letters and digits. The stops of another one are left to run out: a former primary may still have
   * their leases.
   */
  readonly fence: string
  /** Returns letters and digits that no run of the node has had. */
  readonly newId: () => string
  readonly pool: ChannelPool
  readonly servers: readonly string[]
  readonly ledPairs: () => readonly RangeGeneration[]
  /** Whether the node knows what it leads, and has an ordinary lease for all of it. */
  readonly isLeased: () => boolean
  /** Resolves when the fence has the leases as they are now. False: it may still have some of an earlier run. */
  readonly passOn: () => Promise<boolean>
  readonly clock: Clock
  readonly log: Logger
}

type Client = ClientOf<typeof PlannedStopServiceDefinition>

/**
 * The longer leases of planned stops, for a node whose fence keeps a lease without it. The region records a stop before it
 * grants the lease. The node takes the lease out of the fence before it ends the stop.
 */
export class StopLeases {
  readonly #options: StopLeaseOptions
  readonly #api: RegionApi
  readonly #sleep: InterruptibleSleep
  /** By the id of their stop. An answer counts only while its id is here. */
  readonly #held = new Map<string, RegionLeases>()
  /** Rises with each stop. An earlier run may have left some. */
  #begun = 1
  #isLeaving = false

  constructor(options: StopLeaseOptions) {
    this.#options = options
    this.#api = new RegionApi(options.pool, options.servers).spreadFor(options.nodeId)
    this.#sleep = new InterruptibleSleep(options.clock)
  }

  /** Monotonic ms. Minus infinity: no stop has a lease for it. */
  validUntil(pair: RangeGeneration): number {
    return this.#held.values().reduce((most, leases) => Math.max(most, leases.validUntil(pair)), -Infinity)
  }

  /** Gives up the leases of one pair, or all. */
  drop(pair?: RangeGeneration): void {
    if (pair === undefined) this.#held.clear()
    else for (const leases of this.#held.values()) leases.revoke(pair)
  }

  /**
   * Gets the longer lease and writes it into the fence. If that fails, the ordinary lease runs out, and the log says why.
   *
   * @param who stops. If it is the node, this run ends no stop any more
   */
  async begin(who: 'node' | 'server'): Promise<void> {
    const { nodeId, epoch, fence, newId, ledPairs, passOn, clock, log } = this.#options
    this.#isLeaving ||= who === 'node'
    const ranges = ledPairs()
      .slice(0, CONFIRM_RANGES_MAX)
      .map((pair) => ({ ...pair, remainingMs: 0 }))
    if (ranges.length === 0) return
    const [stopId, leases, sentMs] = [`${fence}-${newId()}`, new RegionLeases(), clock.nowMs()]
    this.#held.set(stopId, leases)
    try {
      await withTimeLimit(clock, BEGIN_MS_MAX, async (signal) => {
        const { leaseMs, confirmed } = await this.#ask((client) =>
          client.beginStop({ nodeId, nodeEpoch: epoch(), stopId, ranges }, { timeoutMs: ANSWER_MS_MAX, signal }),
        )
        const pairs = confirmed.map((pair) => ({
          rangeId: rangeId(pair.rangeId),
          generation: generation(pair.generation),
        }))
        leases.confirmed(sentMs, leaseMs, pairs)
        await unlessAborted(passOn(), signal)
        log.info({ who, leaseMs, ranges: pairs.length }, 'planned stop begun')
      })
    } catch (error) {
      log.warn({ who, reason: messageOf(error) }, 'no planned stop: only the ordinary lease lasts')
    }
    this.#begun += 1
    this.#sleep.interrupt()
  }

  /** Ends the stops of this fence whenever the region works as usual again. */
  async run(signal: AbortSignal): Promise<void> {
    const { isLeased, log } = this.#options
    for (let ended = 0; ; await this.#sleep.wait(RESUME_EVERY_MS, signal)) {
      const begun = this.#begun
      if (begun === ended || this.#isLeaving || !isLeased()) continue
      try {
        if (await this.#resume(signal)) ended = begun
      } catch (error) {
        signal.throwIfAborted()
        log.debug({ err: error }, 'planned stops not ended yet')
      }
    }
  }

  /** @returns whether none is left */
  async #resume(signal: AbortSignal): Promise<boolean> {
    const { nodeId, fence, isLeased, passOn, log } = this.#options
    const options = { timeoutMs: ANSWER_MS_MAX, signal }
    // Only these: the server that answers may announce its own stop a moment later.
    const earlier = [...this.#held.keys()]
    const listed = await this.#ask((client) => client.listStops({ nodeId }, options))
    const isOver = (id: string): boolean => id.startsWith(`${fence}-`) && (earlier.includes(id) || !this.#held.has(id))
    const stopIds = [...new Set([...earlier, ...listed.stopIds.filter(isOver)])]
    if (stopIds.length === 0) return true
    if (this.#isLeaving || !isLeased()) return false
    for (const id of stopIds) this.#held.delete(id)
    if (!(await passOn())) return false
    await this.#ask((client) => client.endStops({ nodeId, stopIds }, options))
    log.info({}, 'planned stop ended')
    return true
  }

  #ask<T>(call: (client: Client) => Promise<T>): Promise<T> {
    const api = this.#api
    return api.ask(() => call(clientOf(PlannedStopServiceDefinition, this.#options.pool.channel(api.address))))
  }
}
