import type { Generation, RangeId } from '@meridian/topology'

/** Lease reads stop this long before the deadline, ms. */
export const LEASE_GUARD_MS = 100

/**
 * The deadline of one lease, on the side of its holder.
 *
 * The lease counts from the moment when the request was SENT, by the holder's own monotonic clock. The grantor cannot
 * have decided before that. So even if the answer arrives late, the holder stops first. This holds while the rates of
 * two clocks differ by less than the margin in the grantor's wait. It does not hold if the holder's clock stands still.
 * Tokens then still protect writes and quorum reads, but nothing protects lease reads.
 *
 * A lease alone does not stop an old leader. It allows local reads and ends writes early; the token keeps them correct.
 */
export class LeaseClock {
  #validUntilMs = Number.NEGATIVE_INFINITY

  /** Monotonic milliseconds of the holder's clock. Minus infinity before the first grant. */
  get validUntil(): number {
    return this.#validUntilMs
  }

  /**
   * @param sentMs the holder's clock, read before the request was sent
   * @param durationMs the duration in the answer; 0 or less grants nothing
   */
  granted(sentMs: number, durationMs: number): void {
    if (!Number.isFinite(sentMs) || !Number.isFinite(durationMs))
      throw new Error(`no lease: sent ${sentMs}, for ${durationMs}`)
    if (durationMs <= 0) return
    // Answers may arrive out of order. An earlier grant must not shorten a later one.
    this.#validUntilMs = Math.max(this.#validUntilMs, sentMs + durationMs)
  }

  /**
   * @param nowMs read in this same turn. A flag set by a timer may be old, because the process may have been paused.
   */
  check(nowMs: number, guardMs = 0): boolean {
    return nowMs < this.#validUntilMs - guardMs
  }

  /** Ends the lease at this time of the holder's clock, unless it ends earlier. */
  shorten(untilMs: number): void {
    this.#validUntilMs = Math.min(this.#validUntilMs, untilMs)
  }

  /** Gives up the lease at once. */
  drop(): void {
    this.#validUntilMs = Number.NEGATIVE_INFINITY
  }
}

export interface RangeGeneration {
  readonly rangeId: RangeId
  readonly generation: Generation
}

/** Limit for stored ranges. One node has shards of fewer. */
const RANGES_MAX = 65_536

/**
 * The region lease, as one node uses it. It is confirmed per pair (range, generation). An answer extends only the pairs
 * that it confirms. A pair that is not confirmed again expires.
 */
export class RegionLeases {
  readonly #byRange = new Map<RangeId, readonly { readonly generation: Generation; readonly clock: LeaseClock }[]>()
  #longestMs = 0

  /** The most that was ever left of the region lease in an answer. Just after a renewal, that is its whole length. */
  get longestMs(): number {
    return this.#longestMs
  }

  /**
   * Extends each pair by `remainingMs`, or by its own value if that is longer (a budget or a promise).
   */
  confirmed(sentMs: number, remainingMs: number, pairs: readonly (RangeGeneration & { remainingMs?: number })[]): void {
    this.#longestMs = Math.max(this.#longestMs, remainingMs)
    for (const pair of pairs) {
      const durationMs = Math.max(remainingMs, pair.remainingMs ?? 0)
      if (durationMs <= 0) continue
      const own = this.#byRange.get(pair.rangeId) ?? []
      let lease = own.find(({ generation }) => generation === pair.generation)
      if (lease === undefined) {
        if (this.#byRange.size >= RANGES_MAX) this.#prune(sentMs)
        lease = { generation: pair.generation, clock: new LeaseClock() }
        this.#byRange.set(pair.rangeId, [lease, ...own.filter(({ clock }) => clock.check(sentMs))])
      }
      lease.clock.granted(sentMs, durationMs)
    }
  }

  validUntil(pair: RangeGeneration): number {
    return this.#clockOf(pair)?.validUntil ?? Number.NEGATIVE_INFINITY
  }

  check(pair: RangeGeneration, nowMs: number, guardMs = 0): boolean {
    return this.#clockOf(pair)?.check(nowMs, guardMs) ?? false
  }

  /** Gives up the lease of one pair at once. */
  revoke(pair: RangeGeneration): void {
    this.#clockOf(pair)?.drop()
  }

  /** Ends every lease at `untilMs` at the latest. @returns whether no copy of a longer one is left, such as in a database */
  shorten(untilMs: number): Promise<boolean> {
    for (const own of this.#byRange.values()) for (const { clock } of own) clock.shorten(untilMs)
    return Promise.resolve(true)
  }

  drop(): void {
    this.#byRange.clear()
  }

  #clockOf(pair: RangeGeneration): LeaseClock | undefined {
    return this.#byRange.get(pair.rangeId)?.find(({ generation }) => generation === pair.generation)?.clock
  }

  #prune(nowMs: number): void {
    for (const [id, own] of this.#byRange) if (!own.some(({ clock }) => clock.check(nowMs))) this.#byRange.delete(id)
    // Forgetting a valid lease is safe: some requests are refused until the next confirmation.
    if (this.#byRange.size >= RANGES_MAX) this.#byRange.clear()
  }
}
