import type { Assignments } from '@meridian/agent'
import { LeaseClock } from '@meridian/agent/fence'
import type { RangeGeneration } from '@meridian/agent/fence'
import { systemClock } from '@meridian/loop'
import type { GetLoadResponse } from '@meridian/protocol'
import { generation, rangeId } from '@meridian/topology'
import type { NodeEpoch } from '@meridian/topology'
import { ZONES } from './layout.ts'

class CountedLease extends LeaseClock {
  /** How often it had ended before the next renewal was answered. */
  lapses = 0

  override granted(sentMs: number, durationMs: number): void {
    if (this.validUntil > -Infinity && !this.check(systemClock.nowMs())) this.lapses += 1
    super.granted(sentMs, durationMs)
  }
}

/** What the full and the light nodes of a benchmark have in common. */
export abstract class DatalessNode {
  readonly id: string
  readonly zone: string
  /** The shards that it leads, with the range of each. */
  readonly led = new Map<string, number>()
  isAlive = true
  /** Whether its present stream has told it its shards. */
  isAssigned = false
  /** Whether the region has declared it dead while it was alive. */
  isExpired = false
  /** Where it sent its last renewal. */
  server = ''
  protected readonly lease = new CountedLease()
  protected pairs: RangeGeneration[] = []

  constructor(id: string, place: number) {
    this.id = id
    this.zone = ZONES[place % ZONES.length] ?? ''
  }

  abstract get epoch(): NodeEpoch

  /** Resolves once it listens. It goes on until `die`. */
  abstract start(): Promise<void>

  /** As a process that is killed: it tells nobody. */
  abstract die(): Promise<void>

  get hasLease(): boolean {
    return this.lease.check(systemClock.nowMs())
  }

  get lapses(): number {
    return this.lease.lapses
  }

  /** Each shard has one read and one write a second. */
  protected load(): GetLoadResponse {
    const count = Math.round(performance.now() / 1000)
    const load = { reads: count, writes: { here: count }, bytes: 100 * count }
    return { shards: Array.from(this.led.keys(), (shardId) => ({ shardId, ...load })), cpuMs: 0, syncMs: 1 }
  }

  protected apply({ complete, shards, removed }: Assignments): boolean {
    if (complete) this.led.clear()
    let gaveUp = false
    for (const id of removed) gaveUp = this.led.delete(id) || gaveUp
    for (const { shardId, rangeId: range, leader } of shards) {
      if (leader === this.id) this.led.set(shardId, range)
      else gaveUp = this.led.delete(shardId) || gaveUp
    }
    if (shards.length > 0)
      this.pairs = Array.from(new Set(this.led.values()), (id) => ({
        rangeId: rangeId(id),
        generation: generation(1),
      }))
    this.isAssigned = true
    return gaveUp
  }
}
