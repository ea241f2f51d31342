import { parseToken } from '@meridian/history'
import type { Recorder } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { compareTokens, formatToken } from '@meridian/topology'
import type { KnownShard } from './shards.ts'

/** Watches the recorded events for the first acknowledged write of each shard after its leader was lost. */
export class ServedWatch {
  /** Milliseconds since the fault, one per shard, in order of arrival. */
  readonly afterMs: number[] = []
  readonly #recorder: Recorder
  readonly #faultNs: number
  readonly #pending: Map<string, KnownShard>
  #read: number

  /** Remembers the leader of each shard; `faultNs` is the time of the fault. */
  constructor(recorder: Recorder, shards: readonly KnownShard[], faultNs: number) {
    this.#recorder = recorder
    this.#faultNs = faultNs
    this.#pending = new Map(shards.map((shard) => [shard.route.shardId, shard]))
    for (const { route } of shards) {
      const { shardId: shard, leader: node, token } = route
      recorder.record({ kind: 'leader', shard, node, token: formatToken(token) }, faultNs)
    }
    this.#read = recorder.events.length
  }

  /** Reads new events and returns how many shards have no acknowledged write yet. */
  poll(): number {
    const { events } = this.#recorder
    const fresh = events.slice(this.#read)
    this.#read = events.length
    for (const event of fresh) {
      if (event.kind !== 'write' || event.status !== 'ok') continue
      const shard = this.#pending.get(event.shard)
      if (shard === undefined || compareTokens(parseToken(event.token), shard.route.token) <= 0) continue
      this.#pending.delete(event.shard)
      const afterMs = (event.t - this.#faultNs) / NS_PER_MS
      this.afterMs.push(afterMs)
      this.#recorder.record({ kind: 'served', shard: event.shard, token: event.token, afterMs })
    }
    return this.#pending.size
  }
}
