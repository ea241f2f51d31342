import { InterruptibleSleep } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import { MEMBERSHIP_LIMITS } from './membership-limits.ts'
import type { NodeServiceClient, RegionApi } from './region-api.ts'

export interface ServerChoiceOptions {
  readonly nodeId: NodeId
  readonly api: () => RegionApi
  readonly clock: Clock
  readonly random: () => number
}

/** Renewals may stay with another server for long, so the server of the stream is asked only once in this time, ms. */
const CHECK_EVERY_MS = 5000

/**
 * Which server one life of a node talks to. That is its home server if possible, so the nodes of a region are spread evenly. The
 * stream of assignments moves first, and the renewals follow when it works. So no renewal waits for a handshake.
 */
export class ServerChoice {
  readonly renewals: RegionApi
  readonly #stream: RegionApi
  readonly #options: ServerChoiceOptions
  readonly #watching: InterruptibleSleep
  /** Whether the present stream has brought a message. */
  #isHeard = false
  /** When `checkStream` last asked the server of the stream. */
  #checkedMs = -Infinity
  /** Since when the node is refused as behind, without a message on the present stream. */
  #behindMs: number | undefined

  constructor(options: ServerChoiceOptions) {
    this.#options = options
    this.renewals = options.api()
    this.#stream = options.api()
    this.#watching = new InterruptibleSleep(options.clock)
  }

  get streamAddress(): string {
    return this.#stream.address
  }

  /**
   * Runs one stream, and chooses the server for the next one. Resolves if the stream was ended to go to another server.
   *
   * @param follow calls `heard` after each message, and throws when the stream ends
   */
  async watch(
    signal: AbortSignal,
    follow: (client: NodeServiceClient, cut: AbortSignal, heard: () => void) => Promise<never>,
  ): Promise<void> {
    const stream = this.#stream
    const { address } = stream
    const heard = (): void => {
      if (!this.#isHeard) this.renewals.use(address)
      this.#isHeard = true
      this.#behindMs = undefined
      stream.stopRedialling()
    }
    try {
      await this.#watching.during(signal, (cut) => follow(stream.client, cut, heard))
    } catch (error) {
      // With `next` alone, a rolling restart would drive all nodes to one server.
      if (this.#isHeard && stream.address !== stream.home) stream.use(stream.home)
      else stream.next()
      throw error
    } finally {
      this.#isHeard = false
      this.#behindMs = undefined
    }
  }

  /** A stream that has not opened goes to the server that answers the renewals. */
  followRenewals(): void {
    if (!this.#isHeard && this.#stream.address !== this.renewals.address) this.#moveStream(this.renewals.address)
  }

  /**
   * Call it when a renewal is refused because the node lacks assignments. A server that is cut off from its store still passes
   * renewals on, but its streams bring nothing. So the stream goes to the next server after some time.
   */
  noteBehind(): void {
    const nowMs = this.#options.clock.nowMs()
    this.#behindMs ??= nowMs
    if (!this.#isHeard || nowMs - this.#behindMs < MEMBERSHIP_LIMITS.streamSilentMs) return
    this.#behindMs = undefined
    this.#stream.next()
    // Otherwise `followRenewals` would bring the stream back during its handshake.
    this.renewals.use(this.#stream.address)
    this.#watching.interrupt()
  }

  /**
   * Call it with each renewal. If that goes to another server than the stream, the stream's server may be gone. Then the stream
   * follows the renewals: the node would get no assignments until its connection has missed a ping. Never rejects.
   */
  async checkStream(signal: AbortSignal): Promise<void> {
    const { nodeId, clock } = this.#options
    const { address } = this.#stream
    if (!this.#isHeard || address === this.renewals.address || clock.nowMs() - this.#checkedMs < CHECK_EVERY_MS) return
    this.#checkedMs = clock.nowMs()
    try {
      const call = { timeoutMs: MEMBERSHIP_LIMITS.regionCallMs, signal }
      await this.#stream.client.confirmRanges({ nodeId, ranges: [] }, call)
    } catch {
      if (this.#stream.address === address && this.renewals.address !== address) this.#moveStream(this.renewals.address)
    }
  }

  #moveStream(address: string): void {
    this.#stream.use(address)
    this.#watching.interrupt()
  }

  /** Goes back to the home server some time after it answers again. */
  async returnHome(signal: AbortSignal): Promise<void> {
    const { nodeId, api, clock, random } = this.#options
    const { homeEveryMs, regionCallMs: timeoutMs } = MEMBERSHIP_LIMITS
    const { home, client, servers } = api()
    if (servers === 1) return
    for (;;) {
      await clock.sleep(homeEveryMs * (0.5 + random()), signal)
      if (this.#stream.address === home && this.renewals.address === home) continue
      const answer = await client.confirmRanges({ nodeId, ranges: [] }, { timeoutMs, signal }).catch(() => undefined)
      // Otherwise all nodes of a server that is down would connect in the second in which it starts.
      if (answer === undefined) this.#stream.stopRedialling()
      // A server without the region lease would confirm no range.
      if (answer === undefined || answer.remainingMs === 0) continue
      if (this.#stream.address === home) this.renewals.use(home)
      else this.#moveStream(home)
    }
  }
}
