import { fromWireToken, ReplicaServiceDefinition, toWireToken } from '@meridian/protocol'
import type { ShardPosition } from '@meridian/protocol'
import { clientOf, shardClient } from '@meridian/rpc'
import type { Channel, ChannelPool } from '@meridian/rpc'
import { isMeridianError, MeridianError, nodesOfShard, shardToken, tokensEqual } from '@meridian/topology'
import type { NodeId, RangeDescriptor, RegionId, ShardId, Token } from '@meridian/topology'
import { HELD_MS } from '../nodes/node-positions.ts'
import type { RegionSight } from '../region-sights.ts'

/** Time limit for one answer of a node, ms. */
const ASKED_MS_MAX = 2000
/** The same for the copy of up to 8 MiB. Writes wait meanwhile. */
const ABSORB_MS_MAX = 4000

export interface LogEnd {
  readonly index: bigint
  readonly token: Token
}

const notYet = (why: string): MeridianError => new MeridianError('NOT_SERVING', `${why}; try again later`)

/**
 * The replicas of one shard in all regions of its range, and what a merge asks of them. Each method throws MeridianError:
 * NOT_SERVING if it may succeed soon.
 */
export class ShardCopies {
  readonly shardId: ShardId
  readonly #range: RangeDescriptor
  readonly #pool: ChannelPool
  readonly #sightOf: (region: RegionId) => RegionSight

  constructor(pool: ChannelPool, sightOf: (region: RegionId) => RegionSight, range: RangeDescriptor, shardId: ShardId) {
    this.shardId = shardId
    this.#range = range
    this.#pool = pool
    this.#sightOf = sightOf
  }

  get nodes(): readonly NodeId[] {
    return this.#regions.flatMap((region) => nodesOfShard(this.#in(region).shard))
  }

  /** The shard is small, and each replica follows its leader. */
  async checkReady(signal: AbortSignal): Promise<void> {
    const { node, token } = this.#leader
    await this.#client(node).checkMergeSize({ shardId: this.shardId }, { timeoutMs: ASKED_MS_MAX, signal })
    await this.checkAllHave({ index: 0n, token }, signal)
  }

  /** Each replica has this entry of the present leader on its disk, and nothing in quarantine. */
  async checkAllHave({ index, token }: LogEnd, signal: AbortSignal): Promise<void> {
    const { shardId } = this
    // The members are fixed with the token.
    if (!tokensEqual(this.#leader.token, token))
      throw new MeridianError('RANGE_BUSY', `the leader or the replicas of shard ${shardId} changed; try again`)
    const check = async (node: NodeId): Promise<void> => {
      const found = await this.#position(node, signal, { index, token })
      if (found !== undefined && found.quarantinedEntries > 0n)
        throw new MeridianError(
          'RANGE_BUSY',
          `${node} has writes of shard ${shardId} in quarantine; review and drop them first: meridian quarantine`,
        )
      if (
        found === undefined ||
        found.installing ||
        found.lastIndex < index ||
        !tokensEqual(fromWireToken(found.lastToken), token)
      )
        throw notYet(`the replica of shard ${shardId} on ${node} is behind`)
    }
    await Promise.all(this.nodes.map(check))
  }

  /** In each region, a majority of the replicas has a log of the range's generation. */
  async checkBegun(signal: AbortSignal): Promise<void> {
    const check = async (region: RegionId): Promise<void> => {
      const { replicas } = this.#in(region).shard
      const found = await Promise.all(replicas.map((node) => this.#position(node, signal).catch(() => undefined)))
      const begun = found.filter((each) => each?.lastToken?.generation === this.#range.generation)
      if (begun.length * 2 <= replicas.length) throw notYet(`${region} does not follow shard ${this.shardId} yet`)
    }
    await Promise.all(this.#regions.map(check))
  }

  /** Where the log ends, once its leader is frozen for the operation of the range. */
  async barrier(signal: AbortSignal): Promise<LogEnd> {
    const request = { operation: this.#range.operation, shardIds: [this.shardId], waitMs: HELD_MS }
    const { barriers } = await shardClient(this.#channel(this.#leader.node)).getBarriers(request, {
      timeoutMs: ASKED_MS_MAX,
      signal,
    })
    // The freeze may have come while the leader held the question.
    const { token } = this.#leader
    const found = barriers.find((barrier) => tokensEqual(fromWireToken(barrier.token), token))
    if (found === undefined) throw notYet(`shard ${this.shardId} is not frozen yet`)
    return { index: found.index, token }
  }

  /** The leader appends the state that `source` has at its barrier. Returns the new end of the log. */
  async absorb(source: ShardCopies, barrier: LogEnd, signal: AbortSignal): Promise<LogEnd> {
    const request = {
      operation: this.#range.operation,
      shardId: this.shardId,
      sourceShardId: source.shardId,
      sourceIndex: barrier.index,
      sourceAddress: this.#addressOf(source.#leader.node),
    }
    const { index, token } = await this.#client(this.#leader.node).absorbShard(request, {
      timeoutMs: ABSORB_MS_MAX,
      signal,
    })
    return { index, token: fromWireToken(token) }
  }

  /** Deletes the data on these nodes. One that does not answer keeps it. */
  async drop(nodes: readonly NodeId[], signal: AbortSignal): Promise<void> {
    const drop = async (node: NodeId): Promise<void> => {
      try {
        await this.#client(node).dropMergedShard({ shardId: this.shardId }, { timeoutMs: ASKED_MS_MAX, signal })
      } catch (error) {
        if (!isMeridianError(error)) throw error
        if (error.code === 'RANGE_BUSY') throw notYet(`${node} has not heard of the merge yet`)
      }
    }
    await Promise.all(nodes.map(drop))
  }

  get #regions(): readonly RegionId[] {
    return [this.#range.owner, ...this.#range.standbys]
  }

  get #leader(): { readonly node: NodeId; readonly token: Token } {
    const { page, shard } = this.#in(this.#range.owner)
    if (shard.status !== 'assigned') throw notYet(`shard ${this.shardId} has no leader`)
    return { node: shard.leader, token: shardToken(page, shard) }
  }

  #in(region: RegionId) {
    const page = this.#sightOf(region).page(this.#range.rangeId)
    const shard = page?.shards.find(({ shardId }) => shardId === this.shardId)
    if (page?.generation !== this.#range.generation || shard === undefined)
      throw notYet(`${region} does not have shard ${this.shardId} under generation ${this.#range.generation}`)
    return { page, shard }
  }

  async #position(node: NodeId, signal: AbortSignal, end?: LogEnd): Promise<ShardPosition | undefined> {
    const { shardId } = this
    const awaited = end && { ends: [{ shardId, index: end.index, token: toWireToken(end.token) }], waitMs: HELD_MS }
    try {
      const request = { shardIds: [shardId], awaited }
      return (await shardClient(this.#channel(node)).getPositions(request, { timeoutMs: ASKED_MS_MAX, signal }))
        .positions[0]
    } catch (cause) {
      throw new MeridianError(
        'RANGE_BUSY',
        `${node} has a replica of shard ${this.shardId} and does not answer; try again when it is back`,
        { cause },
      )
    }
  }

  #addressOf(node: NodeId): string {
    const [address] = this.#regions.flatMap((region) => this.#sightOf(region).addressOf(node) ?? [])
    if (address === undefined) throw notYet(`the address of ${node} is not known`)
    return address
  }

  #client(node: NodeId) {
    return clientOf(ReplicaServiceDefinition, this.#channel(node))
  }

  #channel(node: NodeId): Channel {
    return this.#pool.channel(this.#addressOf(node))
  }
}
