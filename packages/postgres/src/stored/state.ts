import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import type { KeyType } from '../db/keys.ts'
import type { FenceRow } from './fence/fence.ts'
import type { ForcedOrder } from './fence/forced.ts'

// What a database knows about itself. LSNs are counts of bytes. They, generations and epochs stay far below 2^53.

/** A place in the writes of an ownership: the time in which one database owns some keys without a break. */
export interface Position {
  /** The owner. */
  readonly node: NodeId
  /** The id of the ownership. Stored data and the SQL have this name for it. */
  readonly term: string
  readonly generation: number
  readonly epoch: number
  /** This and the next two are those of the owner's last mark. */
  readonly n: number
  readonly wallMs: number
  /** Absent in positions that 0.4.0 stored. */
  readonly boot?: string | undefined
  /** The rows have every commit before this LSN of the owner. Those of a copy that stands still have no other. */
  readonly lsn?: number | undefined
  /** Set if the owner had stopped all writes. Copies with the same barrier have the same rows. */
  readonly barrier?: string | undefined
  /** Set if a stream of 0.4.0 has ended here: its slot at the owner. */
  readonly slot?: string | undefined
  /** The copy may lack earlier commits. */
  readonly doubted?: boolean | undefined
  /** Its rows were found to differ from the owner's. */
  readonly differs?: boolean | undefined
  /** At the barrier of a transfer: the global rows that the owner had. */
  readonly home?: HomeProgress | undefined
}

/** How far the global rows of a database have come, at most. */
export interface HomeProgress {
  /** The home that wrote them. */
  readonly node: NodeId
  readonly generation: number
  /** Its first mark that follows them all. */
  readonly n: number
  /** None of their commits ends after it. With this, nobody has to wait for that mark. */
  readonly lsn?: number | undefined
}

/** For each former owner, how much of its writes the rows contain. */
export type History = Readonly<Partial<Record<NodeId, Position>>>

/** What the rows of some keys are. Copies do not overlap. A shard may have several, and several shards one. */
export type Copy = VoidCopy | FilledCopy

export type FilledCopy = StreamCopy | StillCopy | Ownership

interface Held extends KeyRange {
  readonly shard: ShardId
  /** Set if these are the keys of a tenant that is set aside. The plan does not copy them again. */
  readonly refusal?: Refusal | undefined
  /**
   * Set on rows that are kept until the quarantine is dropped: the owner's position when they were first kept. The drop
   * gives up only the rows that the owner lacked then. If it is restored to an earlier position, they are kept again.
   */
  readonly ownerAt?: Position | undefined
}

/** This database has refused a row. */
export interface Refusal {
  readonly tenant: string
  readonly table: string
  /** Key, cause and remedy, for people. */
  readonly text: string
  /** The row in the way exists only here. A new copy would delete it, so a person must ask for that. */
  readonly differs?: true
}

export type RefusedCopy = Copy & { readonly refusal: Refusal }

/** Rows that count for nothing, and are deleted before anything is copied there. */
export interface VoidCopy extends Held {
  readonly state: 'void'
  /**
   * How far they had come, or how far the rows had that they were given up for. They are deleted only when these writes
   * are known to be elsewhere, or were saved.
   */
  readonly was?: Position | undefined
  /** They may be the last copy of some writes, and stay until a person drops the quarantine of `shard`. */
  readonly isKept?: boolean
  /** Only where the global rows belong: they are missing, or half deleted. Without this, tenants still read the old ones. */
  readonly isEmpty?: true
}

interface Filled extends Held {
  /** While the rows change, the last mark is newer: see `positionOf`. */
  readonly position: Position
  readonly history: History
  /** See {@link DatabaseState}. While it has a stream, that of the stream counts. */
  readonly tables: string
  /**
   * Set if the rows are to be compared with the owner's. `difference` is what the last comparison has found, for people.
   * With `since`, it is a doubt instead: a change by hand, noticed at that version. No comparison ends one that `lasts`.
   */
  readonly unproven?: { readonly difference?: string; readonly since?: number; readonly lasts?: true } | undefined
}

/**
 * The guard admits the rows of `stream`, and no others.
 *
 * - `copying`: the first copy of a standby runs.
 * - `fetching`: an owner without rows copies them from a database in which they stand still.
 * - `following`: it is complete, and gets the owner's changes.
 */
export interface StreamCopy extends Filled {
  readonly state: 'copying' | 'fetching' | 'following'
  readonly stream: string
  readonly source: NodeId
}

/**
 * - `sealed`: it is complete, and nothing changes it.
 * - `kept`: the next owner lacks transactions that cannot be listed. The rows stay until a person drops the quarantine of `shard`.
 */
export interface StillCopy extends Filled {
  readonly state: 'sealed' | 'kept'
}

/**
 * The rows of an ownership of this database.
 *
 * - `leading`: it runs.
 * - `retired`: it has ended. The next owner may lack some of its transactions.
 */
export interface Ownership extends Filled {
  readonly state: 'leading' | 'retired'
  /** Its commits come after this place, and all other changes of its keys before. */
  readonly since: Position
  /** What it continues. Absent for a new range. */
  readonly base?: Position | undefined
  /** It has replaced several ownerships, so some of its keys have commits before `since`. */
  readonly isMerged?: boolean | undefined
}

/** A subscription of this database, and the slot of the same name at its source. */
export interface Stream {
  readonly name: string
  readonly source: NodeId
  /**
   * - `steady`: it brings all that the source writes and this database may hold. Each source has one.
   * - `temporary`: it brings some ranges, until it hands them over to the steady one.
   * - `fetch`: it brings rows that stand still.
   */
  readonly kind: 'steady' | 'temporary' | 'fetch'
  /** Those that its subscription knows. Empty while it learns new ones. */
  readonly tables: string
  /** Of this database when it began. */
  readonly timeline: string
  readonly freezes: number
  /** By the clock of the source. An earlier state of that database lacks the slot. */
  readonly madeMs: number
  /** Its slot is to survive a failover of the source. */
  readonly failover: boolean
  /** Set if 0.4.0 has made it. */
  readonly oldPublication?: string
  /** The agent still copies the global rows. So there is a slot, but no subscription yet. */
  readonly isFilling?: true
}

/** What a database sends in all its streams, several times a second and with each change of an ownership. */
export interface Mark {
  /** The id in the name of the stream that has brought it. Empty for the database's own. */
  readonly id: string
  readonly n: number
  readonly wallMs: number
  readonly boot: string
  /** The mark commits after it. */
  readonly lsn: number
  /** Set while all writes are paused for a change of the schema. */
  readonly barrier: string | null
  /** The sender's, see {@link DatabaseState}. */
  readonly tables: string
  readonly columns: string
  /** The standby that commits wait for. */
  readonly synchronous: NodeId | null
  /** The sender's, see {@link SchemaState}. */
  readonly level: number
  readonly freezes: number
  /** The barrier at which the last of these changes ran. */
  readonly frozenAt: string | null
  /** The last handover: the temporary stream, and the `n` of its mark. */
  readonly handover: { readonly stream: string; readonly n: number } | null
  /** Set at both ends of a stream of 0.4.0, whose marks are those of one ownership and name no boot. */
  readonly oldTerm?: { readonly epoch: number; readonly ended: boolean } | null
  /** The next two are the receiver's own. Its stream has skipped something after this mark. */
  readonly hasHole?: boolean | null
  /** Stands for the worker and the publication under which its rows were last compared with the sender's. */
  readonly compared?: string | null
}

/** The time from one start of the server to the next, as far as the database has it. A restore cuts it short. */
export interface Boot {
  readonly id: string
  /** LSNs of another system mean nothing here. */
  readonly system: string | null
  /** No mark of it is later. Null for the present one. */
  readonly endedMs: number | null
  /** Nor is any commit. Known only after a recovery. */
  readonly endedLsn: number | null
}

/**
 * An owner that this database relied on when it deleted its own copy of a range. `wallMs` and `lsn` are the latest position
 * in that boot of the owner at which it was seen with such rows. A restore to an earlier position may have lost the deleted rows.
 */
export interface Successor extends Pick<Position, 'node' | 'boot' | 'wallMs' | 'lsn'> {
  /** When this database last began such a deletion, by its own clock. */
  readonly deletedMs: number
}

/**
 * A database leads nothing until its present boot is `resumed`.
 *
 * - `unrecorded`: no agent has seen this start of the server.
 * - `started`: it may have been put back from a copy of its disk.
 * - `restored`: it has lost its slots, so it probably was.
 * - `behind`: another database has writes that this one made and has no more.
 */
export type Standing = 'unrecorded' | 'started' | 'restored' | 'behind' | 'resumed'

export interface Slot {
  readonly name: string
  readonly active: boolean
  /** PostgreSQL has removed WAL that it needs. */
  readonly lost: boolean
  /** Null while it is being created. */
  readonly confirmed: number | null
  readonly retainedBytes: number
}

/** A transaction that has written, and has not ended. */
export interface Writer {
  readonly xid: string
  readonly database: string
  /** It is one of this database. */
  readonly isHere: boolean
  /** A prepared transaction has no process, but a name. */
  readonly pid: number | null
  readonly gid: string | null
  /** At least. If its start is hidden from the agent's role, this counts from its first sight. */
  readonly ageMs: number
}

export interface Subscription {
  readonly name: string
  readonly oid: number
  readonly enabled: boolean
  readonly running: boolean
  /** The process that applies its changes. */
  readonly worker?: number | null
  /** LSNs of the source, while it has a worker. It has applied no commit after the first, and all up to the second. */
  readonly receivedLsn?: number | null
  readonly passedLsn?: number | null
  /** It flushes each commit at once. */
  readonly flushes: boolean
  /** Tables that it does not know, and those whose first copy has not ended. */
  readonly missing: number
  readonly unready: number
  readonly errors: number
  /** Bytes so far of the tables that are being copied, by their oid. */
  readonly copying: Readonly<Record<string, number>> | null
}

export interface Publication {
  readonly name: string
  /** It has exactly the sharded tables. */
  readonly current: boolean
  /** Each change that is not the agent's gives another. */
  readonly version: string
}

/** The keys whose rows a publication sends. */
export interface Filter {
  readonly name: string
  readonly reader: NodeId
  readonly keys: readonly KeyRange[]
  /** Those that it had before any running transaction began. Of others, it may send a part of a transaction. */
  readonly settled: readonly KeyRange[]
}

/** In place of the digest of the columns: a table was dropped, its guard is off, or it has a partition that `install` has not seen. */
export const UNFENCED = 'unfenced'

export interface SchemaState {
  /** The last version whose steps before the gate have all run, with the digest of its manifest. */
  readonly version: number
  readonly digest: string
  /** Twice that version if its other steps have run too, and else one less. */
  readonly level: number
  /** How many changes ran inside a freeze. Rows travel only between databases with the same count. */
  readonly freezes: number
  /** All shards are to be frozen for such a change. */
  readonly isPaused: boolean
}

/** A row of the fence that `force-open` has opened. */
export interface ForcedShard extends KeyRange {
  readonly shard: ShardId
  readonly generation: number
  readonly isFrozen: boolean
}

export interface Forced extends Omit<ForcedOrder, 'endedMs'> {
  readonly shards: readonly ForcedShard[]
}

/** The part of the state that does not grow with the ranges. */
export interface Overview {
  /** Whose agent runs here. Null before the first one. */
  readonly node: NodeId | null
  readonly keyspace: string
  readonly keyType: KeyType
  /** It has a global table, or a tenant column that may be NULL. */
  readonly hasGlobalRows?: boolean
  /** False while `install` or `uninstall` runs. */
  readonly installed: boolean
  readonly major: number
  readonly system: string
  /** A promotion changes it. */
  readonly timeline: string
  readonly nowMs: number
  readonly lsn: number
  /** Digests of the names of the sharded tables, and of their columns with types. What is hidden does not count. */
  readonly tables: string
  readonly columns: string
  readonly schema: SchemaState
  /** Streams wait for the standbys inside the region, so their slots may survive a failover. */
  readonly failoverSlots: boolean
  readonly synchronousNames: string
  readonly maySynchronize: boolean
  readonly standing: Standing
  readonly boots: readonly Boot[]
  /** The owners that this database relied on when it deleted rows. The schema of 0.6.0 records none. */
  readonly successors: readonly Successor[]
  /** Rows in quarantine that wait for the database that wrote them. `at` is the JSON of their position. */
  readonly saved: readonly { readonly shard: ShardId; readonly at: string }[]
  readonly streams: readonly Stream[]
  readonly marks: readonly Mark[]
  /** Logical slots of this database, without the spare one. */
  readonly slots: readonly Slot[]
  /** Nobody reads it. It keeps the WAL that a list of lost transactions may need: a stream also confirms rows that it skips. */
  readonly spare: Slot | null
  /** The oldest of this database, and the oldest of the server's others. The older one comes first. */
  readonly writers: readonly Writer[]
  readonly subscriptions: readonly Subscription[]
  readonly publications: readonly Publication[]
  readonly unclaimed: readonly KeyRange[]
  /** The order of `force-open` that runs. */
  readonly forced?: Forced | null
}

/** Each list stays the same object until it changes. */
export interface DatabaseState extends Overview {
  /** Of the last change of a copy or a filter. */
  readonly version: number
  readonly copies: readonly Copy[]
  readonly filters: readonly Filter[]
  /** This and the next are read only from the agent's own database. */
  readonly fenceRows: readonly FenceRow[]
  /** Shards whose fence admits writes, with its token. */
  readonly open: Readonly<Partial<Record<ShardId, string>>>
}
