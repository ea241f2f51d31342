import type { Clock } from '@meridian/loop'
import { NODE_LIMITS } from './node-config.ts'

const MET = new Error('the wait is over')

/** Requests that wait until one shard has changed in some way. A refusal or an empty answer would cost their sender a round trip. */
export class HeldRequests {
  readonly #clock: Clock
  readonly #held = new Map<AbortController, () => boolean>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when `isMet` holds at a `look`, or after `waitMs`. Never rejects, so the caller checks again. */
  async until(isMet: () => boolean, waitMs: number): Promise<void> {
    if (waitMs <= 0 || this.#held.size >= NODE_LIMITS.heldRequestsMax || isMet()) return
    const over = new AbortController()
    this.#held.set(over, isMet)
    await this.#clock.sleep(Math.min(waitMs, NODE_LIMITS.heldMsMax), over.signal).catch(() => {})
    this.#held.delete(over)
  }

  /** Call this after each change. */
  look(): void {
    for (const [over, isMet] of this.#held) if (isMet()) over.abort(MET)
  }

  releaseAll(): void {
    for (const over of this.#held.keys()) over.abort(MET)
  }
}
