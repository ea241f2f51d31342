import type {
  Key,
  KeyspaceName,
  NodeEpoch,
  NodeId,
  OperationId,
  PageRole,
  RangeId,
  RegionId,
  ShardId,
  Token,
} from '@meridian/topology'

/** One shard, as its region's controller committed it, with all data that requests and replicas need. */
export interface ShardRecord {
  readonly shardId: ShardId
  readonly rangeId: RangeId
  readonly keyspace: KeyspaceName
  readonly start: Key
  /** Exclusive. An empty key means no upper bound. */
  readonly end: Key
  readonly token: Token
  readonly region: RegionId
  /** Undefined if the shard has no leader. */
  readonly leader: ShardLeader | undefined
  readonly replicas: readonly ReplicaAddress[]
  /**
   * Set while the replica set changes: the set before. Every quorum also needs a majority of it. Fixed with the token.
   */
  readonly prior: readonly ReplicaAddress[] | undefined
  /** In a standby region, the leader in the owner region sends the appends to the replicas. */
  readonly role: PageRole
  /**
   * The transfer that froze the shard; its leader accepts no writes. Fixed with the token: a change needs another
   * token.
   */
  readonly freeze: OperationId | undefined
  /** Replicas elsewhere that receive the leader's appends. They may change under one token. */
  readonly learners: readonly ReplicaAddress[]
  /**
   * In a standby region: the newest token of the shard in the owner region, as far as this region knows. Undefined in
   * the owner region.
   */
  readonly ownerToken?: Token | undefined
  /** Who leads under `ownerToken`. Undefined if that is not known. */
  readonly ownerLeader?: NodeId | undefined
  /** The shard that this one was cut out of. Undefined if it was not. */
  readonly origin?: ShardId | undefined
}

export interface ShardLeader {
  readonly nodeId: NodeId
  /** `host:port` */
  readonly address: string
  /** The node epoch of the leader. The same node with another epoch is not the leader. */
  readonly nodeEpoch: NodeEpoch
}

export interface ReplicaAddress {
  readonly nodeId: NodeId
  /** `host:port` */
  readonly address: string
}
