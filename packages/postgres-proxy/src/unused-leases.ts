import { systemClock } from '@meridian/loop'
import type { Key } from '@meridian/topology'
import type { FenceWatch } from './fence-watch.ts'

/** A lease that nobody has asked for in this time is unused, ms. */
const UNUSED_MS = 5_000
/** With more moving shards than this, nothing is released: their freeze costs a round trip anyway. */
const MOVING_MAX = 16

/**
 * Shortens the pause of a move. Before a shard (part of a range) changes its owner, a freeze stops its writes and waits
 * for every proxy to give up its read lease, the right to read the shard there. That costs a round trip. So a proxy gives up
 * early the leases on moving shards that it has not used lately, and takes them back when they are needed.
 */
export class UnusedLeases {
  /** When each shard's lease was last used. This map and the next are keyed by the shard's first key. */
  readonly #usedAtMs = new Map<Key, number>()
  readonly #released = new Map<Key, FenceWatch>()
  #allUsedAtMs = -Infinity

  used(start: Key): void {
    this.#usedAtMs.set(start, systemClock.nowMs())
  }

  /** A statement without a tenant may read any shard, so each freeze must wait for this proxy again. */
  usedAll(): void {
    this.#allUsedAtMs = systemClock.nowMs()
    for (const start of this.#released.keys()) this.#takeBack(start)
  }

  /**
   * Gives up the unused leases on moving shards, and takes back those whose move is over. The proxy calls this periodically, and
   * whenever the map of ranges and their owners has changed. A key is an encoded tenant.
   *
   * @param moving the first keys of the ranges that are being transferred
   * @param sourceOf returns the monitoring connection to the present owner of such a range
   */
  release(moving: readonly Key[], sourceOf: (start: Key) => FenceWatch | undefined): void {
    const sinceMs = systemClock.nowMs() - UNUSED_MS
    for (const [start, atMs] of this.#usedAtMs) if (atMs <= sinceMs) this.#usedAtMs.delete(start)
    for (const start of this.#released.keys()) if (!moving.includes(start)) this.#takeBack(start)
    if (this.#allUsedAtMs > sinceMs || moving.length > MOVING_MAX) return
    for (const start of moving) {
      const watch = this.#usedAtMs.has(start) ? undefined : sourceOf(start)
      const lease = watch?.leaseOf(start)
      // Give up only a lease that the proxy holds, on the shard that begins at this key, and that no running transaction uses.
      if (watch === undefined || lease?.start !== start || lease.state !== 'held' || lease.users > 0) continue
      watch.release(lease)
      this.#released.set(start, watch)
    }
  }

  #takeBack(start: Key): void {
    const watch = this.#released.get(start)
    this.#released.delete(start)
    // Polling the database for a lease acquires it again.
    watch?.poll(start)
    // The shard may have left meanwhile. So `doubt` stops the proxy from assuming that the database owns all tenants, until a new
    // poll shows that.
    watch?.copy.doubt()
  }
}
