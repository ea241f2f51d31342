import type { LostChunk, QuarantinedEntry, ShardPosition } from '@meridian/protocol'
import { shardClient } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import type { AttemptOptions, CallOptions } from './region-calls.ts'

/** Entries per page of a quarantine listing. */
const PAGE_ENTRIES = 500

/** Reports of data nodes about their logs. Each node is called at its own address, once, without retries. */
export class NodeReports {
  readonly #pool: ChannelPool

  constructor(pool: ChannelPool) {
    this.#pool = pool
  }

  /** The end position of every log of the node. */
  async positions(address: string, options?: CallOptions): Promise<readonly ShardPosition[]> {
    return (await this.#client(address).getPositions({ shardIds: [] }, attempt(options))).positions
  }

  /** As `positions`, and also of the logs that the node may be deleting. Only for reports about the quarantine. */
  async allPositions(address: string, options?: CallOptions): Promise<readonly ShardPosition[]> {
    const { positions, withheld } = await this.#client(address).getPositions({ shardIds: [] }, attempt(options))
    return [...positions, ...withheld]
  }

  /**
   * Entries of the shard that this node has in quarantine because a higher generation lacks them, in order of position.
   * Each entry is whole, even if it is too large for one message.
   */
  async *quarantine(address: string, shard: ShardId, options?: CallOptions): AsyncGenerator<QuarantinedEntry> {
    const client = this.#client(address)
    let last: QuarantinedEntry | undefined
    for (;;) {
      const { entries, more } = await client.listQuarantine(
        {
          shardId: shard,
          limit: PAGE_ENTRIES,
          afterIndex: last?.entry?.index ?? 0n,
          afterToken: last?.entry?.token,
        },
        attempt(options),
      )
      for (const entry of entries) yield await this.#whole(address, shard, entry, options)
      last = entries.at(-1)
      if (!more || last === undefined) return
    }
  }

  /** Deletes the quarantine that the node keeps for a shard, permanently. Returns the number of entries. */
  async dropQuarantine(address: string, shard: ShardId, options?: CallOptions): Promise<bigint> {
    return (await this.#client(address).dropQuarantine({ shardId: shard }, attempt(options))).entries
  }

  /** Replaces the placeholders of an entry that was too large for its page. */
  async #whole(
    address: string,
    shardId: ShardId,
    listed: QuarantinedEntry,
    options?: CallOptions,
  ): Promise<QuarantinedEntry> {
    if (listed.transaction?.chunked !== true) return listed
    const { id, committedWallMs } = listed.transaction
    const request = { shardId, limit: 1, afterIndex: 0n, afterToken: undefined, chunkOf: listed.entry?.index }
    const chunks: LostChunk[] = []
    do {
      const chunkOffset = chunks.at(-1)?.nextOffset ?? 0n
      const { chunk } = await this.#client(address).listQuarantine({ ...request, chunkOffset }, attempt(options))
      if (chunk === undefined)
        throw new MeridianError(
          'UNAVAILABLE',
          `transaction ${id} was dropped while it was read; list the quarantine again`,
        )
      chunks.push(chunk)
    } while (chunks.at(-1)?.nextOffset !== undefined)
    const text = (field: 'document' | 'sql'): string => Buffer.concat(chunks.map((chunk) => chunk[field])).toString()
    return { ...listed, transaction: { id, committedWallMs, document: text('document'), sql: text('sql') } }
  }

  #client(address: string) {
    return shardClient(this.#pool.channel(address))
  }
}

function attempt({ timeoutMs = 30_000, signal }: CallOptions = {}): AttemptOptions {
  return signal === undefined ? { timeoutMs } : { timeoutMs, signal }
}
