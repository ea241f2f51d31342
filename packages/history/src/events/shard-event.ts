/**
 * Events of a shard: what its data nodes and replicas reported, and their logs, copied after everything had ended. Counters are
 * text. Tokens have the form of `formatToken`.
 */
export type ShardEvent =
  | NodeCheckEvent
  | NodeServeEvent
  | NodeRefuseEvent
  | ReplicaAcceptEvent
  | ReplicaRefuseEvent
  | ReplicaSealEvent
  | LogEntryEvent
  | LogEndEvent
  | DiskLogEvent
  | DiskValueEvent
  | NodeFinalEvent

/** `write-q`: the write quorum spans regions. `write-l`: it is inside one region, and the region lease must be valid. */
export type ServeMode = 'write-q' | 'write-l' | 'read-quorum' | 'read-lease' | 'read-stale'

/** A node compared its clock with a lease at time `t`, and the lease was valid. */
export interface NodeCheckEvent {
  readonly kind: 'node.check'
  readonly node: string
  readonly nodeEpoch: string
  readonly shard: string
  /** The node's token, under which it then acts. */
  readonly token: string
  readonly mode: ServeMode
  /** The node lease, or the region lease for the shard's range. */
  readonly lease: 'node' | 'region'
  readonly range: number
  readonly localMs: number
  readonly deadlineMs: number
  /** The node stops this long before the deadline. */
  readonly guardMs: number
}

/** A node answered a read or acknowledged a write at time `t`. */
export interface NodeServeEvent {
  readonly kind: 'node.serve'
  readonly node: string
  readonly nodeEpoch: string
  readonly region: string
  readonly shard: string
  readonly range: number
  /** Token of the request. */
  readonly token: string
  /** Token of the node at that time. */
  readonly own: string
  readonly mode: ServeMode
  /** For a write, the index of its entry. For a read, the index of the state that it saw. */
  readonly idx: string
  /** The write was already applied before, at `idx`. Absent: it was not. */
  readonly duplicate?: boolean
}

/** A node refused a request because of its token. */
export interface NodeRefuseEvent {
  readonly kind: 'node.refuse'
  readonly node: string
  readonly shard: string
  /** Token of the request. */
  readonly token: string
  /** The node's token in the refusal. Empty if it has none. */
  readonly own: string
}

/** How a replica handled a message of a leader. `promised` is its promise before the message. */
interface ReplicaDeed {
  readonly replica: string
  readonly shard: string
  readonly token: string
  readonly promised: string
  /** Highest index of the message, or of the replica's log when sealed. */
  readonly idx: string
}

export interface ReplicaAcceptEvent extends ReplicaDeed {
  readonly kind: 'rep.accept'
}

export interface ReplicaRefuseEvent extends ReplicaDeed {
  readonly kind: 'rep.refuse'
}

/** The replica stored a promise for `token` and reported it. It accepts no lower token after this. */
export interface ReplicaSealEvent extends ReplicaDeed {
  readonly kind: 'rep.seal'
}

/** One item of a replica's log after the run. Items of the same entry have the same index. */
export interface LogEntryEvent {
  readonly kind: 'log.entry'
  readonly replica: string
  readonly shard: string
  readonly idx: string
  readonly token: string
  /** `client` and `cseq` identify the request. Empty for entries without a request, such as barriers. */
  readonly client: string
  readonly cseq: string
  /** `<keyspace>/<key>` */
  readonly key: string
  /** Empty if the key was deleted, or if the entry has no key. */
  readonly value: string
  /** False for a duplicate of an earlier entry, which was recognised and not applied. */
  readonly applied: boolean
}

/** The copy of a replica's log is complete. Only then does a missing entry prove a loss. */
export interface LogEndEvent {
  readonly kind: 'log.end'
  readonly replica: string
  readonly shard: string
  /** All entries from `first` to `last` were copied. Entries above `committed` were never acknowledged. */
  readonly first: string
  readonly committed: string
  readonly last: string
  /** Number of `log.entry` events of this log. */
  readonly entries: number
  /** The leaders that wrote the log: each from index `first` on, under `token`. Includes trimmed entries. Absent if not known. */
  readonly lineage?: readonly { readonly token: string; readonly first: string }[]
}

/** The log of a shard on a node's disk has another end than before. 0: it was deleted. */
export interface DiskLogEvent {
  readonly kind: 'disk.log'
  readonly replica: string
  readonly shard: string
  readonly last: string
}

/** A value is on a disk of this region for the first time. `key` has the form of `formatKey`, and `value` is a mark. */
export interface DiskValueEvent {
  readonly kind: 'disk.value'
  readonly replica: string
  readonly region: string
  readonly keyspace: string
  readonly key: string
  readonly value: string
}

/** A node after the run. */
export interface NodeFinalEvent {
  readonly kind: 'node.final'
  readonly node: string
  readonly region: string
  readonly zone: string
  /** Its process runs, with the disk that it began with. */
  readonly works: boolean
  /** Shards of which it has a log, in memory or on disk, and no entry in quarantine. */
  readonly holds: readonly string[]
}
