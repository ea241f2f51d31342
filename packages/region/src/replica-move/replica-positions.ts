import type { NodeId, ShardId, Token } from '@meridian/topology'

/** The state of one replica's log on its disk. */
export interface ShardPosition {
  readonly shardId: ShardId
  readonly promised: Token
  readonly lastIndex: number
  /** The token of the entry at `lastIndex`. */
  readonly lastToken: Token
  readonly commitIndex: number
  /** A snapshot of the state is being installed. Until it is done, the log does not count. */
  readonly installing: boolean
  readonly role: 'serving' | 'sealing' | 'follower' | 'none'
  /** From a leader: the share of the shard that each other replica has, 0 to 1. */
  readonly replicas?: readonly { readonly nodeId: string; readonly copied: number }[]
}

/** Asks the nodes of this region for the state of their replicas. */
export interface ReplicaPositions {
  /**
   * The positions in any order. Shards that the node does not know are left out.
   *
   * @throws MeridianError UNAVAILABLE, or a similar error, if the node does not answer
   */
  positions(
    node: { readonly nodeId: NodeId; readonly address: string },
    shards: readonly ShardId[],
    signal: AbortSignal,
  ): Promise<readonly ShardPosition[]>
}
