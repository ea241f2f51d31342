// Ends the long leases of a budget that was lowered, so that takeovers need not wait for the old budget.
//
// Example: a range with a budget of five minutes gets automatic takeovers. The node shortens its leases, and reports that. A
// server that has not heard of the change would grant five minutes again, so the node takes no budget from it any more.
import type { ConfirmRangesResponse } from '@meridian/protocol'
import type { RegionLeases } from './fence/lease-clock.ts'

/** All revisions are of the global tier (SPEC G5 of `global`). */
export class BudgetGate {
  /** The node has no lease by a budget that was lowered up to this revision. */
  shortenedTo = 0n
  /** No budget counts that comes from an older view. Undefined until the node has registered. */
  #floor: bigint | undefined
  #isShortening = false
  readonly #leases: RegionLeases
  readonly #onShortened: () => void

  constructor(leases: RegionLeases, onShortened: () => void) {
    this.#leases = leases
    this.#onShortened = onShortened
  }

  /** @param floor the most that any node of the region has reported, such as an earlier process of this one */
  registered(floor = 0n): void {
    this.#floor = floor
    this.shortenedTo = 0n
  }

  /**
   * Call it before the leases of an answer are taken.
   *
   * @returns whether the answer may grant more than the region lease
   */
  admits(sentMs: number, { remainingMs, viewRevision, loweredRevision = 0n }: ConfirmRangesResponse): boolean {
    // Older servers lower no budget early.
    if (viewRevision === undefined) return true
    if (this.#floor === undefined || viewRevision < this.#floor) return false
    if (loweredRevision > this.shortenedTo && !this.#isShortening)
      void this.#shorten(sentMs + remainingMs, loweredRevision)
    return true
  }

  async #shorten(untilMs: number, revision: bigint): Promise<void> {
    if (this.#floor === undefined || revision > this.#floor) this.#floor = revision
    this.#isShortening = true
    // After a failure, the next answer tries again.
    const isDone = await this.#leases.shorten(untilMs).catch(() => false)
    this.#isShortening = false
    if (!isDone) return
    this.shortenedTo = revision
    this.#onShortened()
  }
}
