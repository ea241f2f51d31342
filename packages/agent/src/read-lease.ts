import { LEASE_GUARD_MS, LeaseClock } from './fence/lease-clock.ts'
import { MEMBERSHIP_LIMITS } from './membership-limits.ts'

/**
 * The part of the node lease that the node relies on. It is asked for only while clients send lease reads. So the region need not
 * wait for a node without them (R25).
 */
export class ReadLease extends LeaseClock {
  readonly #onWanted: () => void
  #usedMs = -Infinity

  /** @param onWanted the next renewal should be sent at once */
  constructor(onWanted: () => void) {
    super()
    this.#onWanted = onWanted
  }

  /** Whether a renewal that is sent now asks for the lease. */
  isWanted(nowMs: number): boolean {
    return nowMs - this.#usedMs < MEMBERSHIP_LIMITS.readLeaseIdleMs
  }

  /** Whether a read may be answered from local state in this turn. */
  use(nowMs: number): boolean {
    const wasWanted = this.isWanted(nowMs)
    this.#usedMs = nowMs
    if (!wasWanted) this.#onWanted()
    return this.check(nowMs, LEASE_GUARD_MS)
  }
}
