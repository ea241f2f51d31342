import type { ShardId } from '@meridian/topology'
import type { LagMeter } from '@meridian/agent'
import type { ShardRecord } from '@meridian/agent/fence'

export interface AscentBounds {
  /** Limit for shards that are starting at the same time. */
  readonly startingMax: number
  /** A shard that takes longer no longer counts: its replicas may never come back. */
  readonly startingMsMax: number
}

export interface StartBounds extends AscentBounds {
  /**
   * The limits for `forMs` after the event loop lagged more than `lagMs`. Starts are then slow because the node is, and
   * more of them would make it slower.
   */
  readonly whenBusy: AscentBounds & { readonly lagMs: number; readonly forMs: number }
}

/**
 * Leaderships that were assigned to this node and have not started. A takeover can assign thousands at once, and each
 * needs calls to every replica before it serves. If all start together, none finishes before its calls time out. The
 * node is then too busy to renew its lease and is declared down, and the next node gets all of them. With a few at a
 * time, all are served soon.
 *
 * A late start is always safe: it is the same as a record that arrived late.
 */
export class LeadershipStartLimiter {
  readonly #bounds: StartBounds
  readonly #lag: Pick<LagMeter, 'lagMs'>
  /** In order of arrival, with the newest record of each. */
  readonly #waiting = new Map<ShardId, ShardRecord>()
  readonly #startingSinceMs = new Map<ShardId, number>()
  #busyUntilMs = -Infinity

  constructor(bounds: StartBounds, lag: Pick<LagMeter, 'lagMs'>) {
    this.#bounds = bounds
    this.#lag = lag
  }

  get waiting(): number {
    return this.#waiting.size
  }

  /** True: start now. False: it waits, and `next` returns it later. */
  admit(record: ShardRecord, nowMs: number): boolean {
    const { shardId } = record
    if (this.#waiting.size === 0 && this.#room(nowMs) > 0) {
      this.#startingSinceMs.set(shardId, nowMs)
      return true
    }
    this.#waiting.set(shardId, record)
    return false
  }

  /** Another node will lead the shard, or none. */
  withdraw(shard: ShardId): void {
    this.#waiting.delete(shard)
  }

  /** This node no longer leads any shard. */
  clear(): void {
    this.#waiting.clear()
    this.#startingSinceMs.clear()
  }

  /** @param isStarting true while the shard is still starting. @returns the records to start now */
  next(nowMs: number, isStarting: (shard: ShardId) => boolean): ShardRecord[] {
    for (const shard of this.#startingSinceMs.keys()) if (!isStarting(shard)) this.#startingSinceMs.delete(shard)
    if (this.#waiting.size === 0) return []
    const begin = [...this.#waiting.values()].slice(0, this.#room(nowMs))
    for (const { shardId } of begin) {
      this.#waiting.delete(shardId)
      this.#startingSinceMs.set(shardId, nowMs)
    }
    return begin
  }

  #room(nowMs: number): number {
    const { whenBusy } = this.#bounds
    if (this.#lag.lagMs(nowMs) > whenBusy.lagMs) this.#busyUntilMs = nowMs + whenBusy.forMs
    const { startingMax, startingMsMax } = nowMs < this.#busyUntilMs ? whenBusy : this.#bounds
    let starting = 0
    for (const sinceMs of this.#startingSinceMs.values()) if (nowMs - sinceMs < startingMsMax) starting += 1
    return Math.max(0, startingMax - starting)
  }
}
