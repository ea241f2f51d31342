import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import type { KeyType } from '../db/keys.ts'
import type { FenceRow } from './fence/fence.ts'
import type { ForcedOrder } from './fence/forced.ts'

// The types of a database's replication state: the JSON documents that Meridian stores, and what it reads from the catalog.
// The agent that manages a database polls this state in every region, and plans its next steps from it.
//
// A key identifies a tenant, and a shard is a range of keys. One database (node) owns each shard, and standbys in other
// regions replicate it. Two kinds of triggers enforce that: the fence refuses writes to keys owned elsewhere, and the guard
// skips replicated rows from a wrong source. The quarantine holds what a failover has lost, for an operator to review.
//
// A stream is a subscription to another region. A barrier is the id of a point at which an owner had stopped writing, as for a
// move. Global rows belong to no tenant, and the home is the database that writes them. A tenant is set aside when its
// replication is given up because of a row that cannot be applied. `force-open` lets a database write without the cluster.
//
// Start with `DatabaseState` at the end, which is the result of one poll. Its central part is `Copy`, which says for each range of keys
// what the database's rows are. A `Position` says how far these rows have got, measured by the owner's heartbeat rows (`Mark`).
//
// LSNs are counts of bytes. LSNs, generations and epochs stay far below 2^53.

/** A point in the writes of an ownership, which is a period in which one database owns some keys without a break. */
export interface Position {
  /** The owner. */
  readonly node: NodeId
  /** The id of the ownership. Stored data and the SQL have this name for it. */
  readonly term: string
  /** With `epoch`, the owner's fencing token. The generation rises when the range gets another owner or other bounds. */
  readonly generation: number
  /** Rises within a generation whenever the permission to write is given anew, as after a restart of the agent. */
  readonly epoch: number
  /** The number of the owner's last {@link Mark}. `wallMs` and `boot` are from that mark too. */
  readonly n: number
  readonly wallMs: number
  /** The id of the owner's {@link Boot}, one run of its server. Absent in positions that release 0.4.0 has stored. */
  readonly boot?: string | undefined
  /** The rows have every commit before this LSN of the owner. A copy that no longer changes has no later commit. */
  readonly lsn?: number | undefined
  /** Set if the owner had stopped all writes. Copies with the same barrier have the same rows. */
  readonly barrier?: string | undefined
  /** Set if a stream of 0.4.0 has ended here: its slot at the owner. */
  readonly slot?: string | undefined
  /**
   * The copy may lack commits from before this position, for example because its stream has skipped transactions. Replication
   * never resumes from such a position, so the rows must be copied again.
   */
  readonly doubted?: boolean | undefined
  /** Set if the apply worker has restarted since the mark `n`. The copy lacks any commits that these restarts skipped. */
  readonly restarts?: readonly WorkerRestart[] | undefined
  /** The copy's rows were found to differ from the owner's. They may exist only here, so they are saved before a deletion. */
  readonly differs?: boolean | undefined
  /** Set at the barrier of a planned move: how far the owner had the global rows. The next owner must have them that far too. */
  readonly home?: HomeProgress | undefined
}

/** A restart of an apply worker. The subscription has applied no commit between these two, usually because there is none. */
export interface WorkerRestart {
  /** The end of the last commit that was applied before the restart. */
  readonly fromLsn: number
  /** The end of the first commit that was applied after it. */
  readonly toLsn: number
}

/** An upper bound on how far a database has replicated the global rows, which have no tenant and are written by the home. */
export interface HomeProgress {
  /** The home that wrote the global rows. */
  readonly node: NodeId
  readonly generation: number
  /** The number of the home's first mark after all these rows. */
  readonly n: number
  /** No commit of these rows ends after this LSN. A database that has reached it need not wait for the mark `n`. */
  readonly lsn?: number | undefined
}

/** For each former owner, how much of its writes the rows contain. */
export type History = Readonly<Partial<Record<NodeId, Position>>>

/**
 * What this database's rows in one key range are. Copies do not overlap, and their bounds need not match those of shards: a shard may
 * consist of several copies, and one copy may span several shards.
 */
export type Copy = VoidCopy | FilledCopy

/** A copy whose rows are in use, or may be used again. */
export type FilledCopy = StreamCopy | StillCopy | Ownership

interface CopyBase extends KeyRange {
  readonly shard: ShardId
  /** Set if these are the keys of a tenant that is set aside. The plan does not copy them again. */
  readonly refusal?: Refusal | undefined
  /**
   * Set on rows that are kept until an operator drops the quarantine: the owner's position when they were first kept. By that
   * drop, the operator gives up only the writes that the owner lacked at this position. If the owner is restored to an earlier
   * one, it lacks more than that, so the rows are kept again.
   */
  readonly ownerAt?: Position | undefined
}

/** A replicated row that this database could not apply. Its tenant is set aside, so that the others go on replicating. */
export interface Refusal {
  readonly tenant: string
  readonly table: string
  /** Key, cause and remedy, for people. */
  readonly text: string
  /** The replicated row conflicts with one that exists only here. A new copy would delete that, so a person must ask for it. */
  readonly differs?: true
}

export type RefusedCopy = Copy & { readonly refusal: Refusal }

/** Rows that count for nothing, and are deleted before anything is copied there. */
export interface VoidCopy extends CopyBase {
  readonly state: 'void'
  /**
   * The position that these rows had reached, or that of the rows for which they were given up. They are deleted only when
   * the writes up to it are known to be elsewhere, or were saved.
   */
  readonly was?: Position | undefined
  /** The rows may be the last copy of some writes, and stay until an operator drops the quarantine of `shard`. */
  readonly isKept?: boolean
  /**
   * Set on the copy that covers the global rows if those are missing, or about to be deleted. Tenants need global rows, so it
   * matters whether outdated ones are still there to be read.
   */
  readonly isEmpty?: true
}

interface Filled extends CopyBase {
  /** The position when this record was stored. While the rows change, the last {@link Mark} has the present one. */
  readonly position: Position
  readonly history: History
  /** The digest of the names of the tables that the copy has. While it has a stream, the stream's digest counts instead. */
  readonly tables: string
  /**
   * Set if the rows must be compared with the owner's.
   *
   * - `difference` says for people what the last comparison has found.
   * - `since` is set if `difference` describes a manual change instead. It is the {@link DatabaseState.version} at which that was
   *   noticed.
   * - `lasts` means that the cause of that change is still there, so that even a successful comparison does not clear this field.
   */
  readonly unproven?: { readonly difference?: string; readonly since?: number; readonly lasts?: true } | undefined
}

/**
 * A copy that a subscription writes. The guard applies only the rows of `stream` to it.
 *
 * - `copying`: this database is a standby, and the initial copy of the rows is running.
 * - `fetching`: this database is the new owner but lacks the rows, and copies them from a database in which they no longer change.
 * - `following`: the rows are complete, and get the owner's changes.
 */
export interface StreamCopy extends Filled {
  readonly state: 'copying' | 'fetching' | 'following'
  readonly stream: string
  readonly source: NodeId
}

/**
 * A copy whose rows do not change.
 *
 * - `sealed`: it is complete, and nothing changes it.
 * - `kept`: the next owner lacks transactions that cannot be listed. The rows stay until a person drops the quarantine of `shard`.
 */
export interface StillCopy extends Filled {
  readonly state: 'sealed' | 'kept'
  /**
   * Set if the owner has lost this copy's writes after this position, in a promotion (a failover to its physical standby). The
   * quarantine here lists them all.
   */
  readonly listedAfter?: Position | undefined
}

/**
 * The rows of an ownership of this database.
 *
 * - `leading`: this database is the owner now.
 * - `retired`: the ownership has ended. The next owner may lack some of its transactions.
 */
export interface Ownership extends Filled {
  readonly state: 'leading' | 'retired'
  /** The ownership's commits come after this position, and all other changes of its keys before. */
  readonly since: Position
  /** The position from which the ownership continues. Absent for a new range. */
  readonly base?: Position | undefined
  /** Set if this ownership has replaced several, so that some of its keys have commits before `since`. */
  readonly isMerged?: boolean | undefined
}

/** A subscription of this database, and the slot of the same name at its source. */
export interface Stream {
  readonly name: string
  readonly source: NodeId
  /**
   * - `steady`: the permanent stream from a source, with all rows that the source writes and this database may store.
   * - `temporary`: it brings some ranges, until it hands them over to the steady stream.
   * - `fetch`: it copies rows that no longer change at the source, for a copy in the state `fetching`.
   */
  readonly kind: 'steady' | 'temporary' | 'fetch'
  /** The digest of the tables that the subscription knows. Empty while it is refreshed with new ones. */
  readonly tables: string
  /** The timeline of this database when the stream got its slot. */
  readonly timeline: string
  /**
   * `freezes` of {@link SchemaState} when the stream was created or refreshed. It shows whether the schema has changed since, as
   * during the initial copy. Once the stream has a mark, that has the source's later count.
   */
  readonly freezes: number
  /** When the stream was created, by the source's clock. An earlier state of the source lacks the slot. */
  readonly madeMs: number
  /** Whether the slot is to survive a failover of the source. */
  readonly failover: boolean
  /** The agent still copies the global rows. So there is a slot, but no subscription yet. */
  readonly isFilling?: true
}

/** A numbered heartbeat row. A database sends one in all its streams several times a second, and when an ownership changes. */
export interface Mark {
  /** The id in the name of the stream that has brought it. Empty for the database's own. */
  readonly id: string
  readonly n: number
  readonly wallMs: number
  readonly boot: string
  /** An LSN of the sender from just before the mark's commit. */
  readonly lsn: number
  /** Set while all writes are paused for a change of the schema. */
  readonly barrier: string | null
  /** With `columns`, the sender's digests: see {@link Overview}. */
  readonly tables: string
  readonly columns: string
  /** The standby that commits wait for. */
  readonly synchronous: NodeId | null
  /** With `freezes`, the progress of the sender's schema: see {@link SchemaState}. */
  readonly level: number
  readonly freezes: number
  /** The barrier at which the last schema change inside a freeze ran. */
  readonly frozenAt: string | null
  /** The last handover of ranges from a temporary stream to the steady one: the temporary stream, and the `n` of that mark. */
  readonly handover: { readonly stream: string; readonly n: number } | null
  /** Set by the subscriber if the stream has skipped transactions after this mark. */
  readonly hasHole?: boolean | null
  /** Set by the subscriber: identifies the apply worker and the publication under which the rows were last compared. */
  readonly compared?: string | null
}

/** The time from one start of the server to the next, as far as the database has it. A restore cuts it short. */
export interface Boot {
  readonly id: string
  /** The server's system identifier. LSNs of different systems cannot be compared. */
  readonly system: string | null
  /** No mark of this boot is later than this time. Null for the present boot. */
  readonly endedMs: number | null
  /** No commit of this boot is after this LSN. Known only after a recovery. */
  readonly endedLsn: number | null
  /** Set if the boot ended with the promotion of a physical standby. Releases before 0.8.0 did not record that. */
  readonly endedByPromotion?: boolean | null
  /** Set until the agent has decided whether the quarantine must say that commits of this boot may be lost. */
  readonly isUnjudged?: boolean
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
 * The state of the check for a restore. A database takes no writes until its present boot is `resumed`.
 *
 * - `unrecorded`: no agent has seen this start of the server.
 * - `started`: it may have been put back from a copy of its disk.
 * - `restored`: it has lost its slots, so it probably was restored.
 * - `behind`: another database has replicated writes of this one that this one no longer has.
 * - `resumed`: the check is over, and the database may take writes.
 */
export type Standing = 'unrecorded' | 'started' | 'restored' | 'behind' | 'resumed'

export interface Slot {
  readonly name: string
  readonly active: boolean
  /** Whether PostgreSQL has removed WAL that the slot needs. */
  readonly lost: boolean
  /** The slot's `confirmed_flush_lsn`. Null while the slot is being created. */
  readonly confirmed: number | null
  readonly retainedBytes: number
}

/** A transaction that has written, and has not ended. */
export interface Writer {
  readonly xid: string
  readonly database: string
  /** Whether the transaction runs in this database. */
  readonly isHere: boolean
  /** A prepared transaction has no process, but a name. */
  readonly pid: number | null
  readonly gid: string | null
  /** A lower bound on the age. If the start is hidden from the agent's role, this counts from the first poll that saw it. */
  readonly ageMs: number
}

export interface Subscription {
  readonly name: string
  readonly oid: number
  readonly enabled: boolean
  readonly running: boolean
  /** The process ID of the apply worker. */
  readonly worker?: number | null
  /** While a worker runs: no commit after this LSN of the source has been applied. */
  readonly receivedLsn?: number | null
  /** While a worker runs: all commits up to this LSN of the source have been applied. */
  readonly passedLsn?: number | null
  /** Whether the worker flushes each commit at once. */
  readonly flushes: boolean
  /** How many replicated tables the subscription does not know. */
  readonly missing: number
  /** How many tables have not finished their initial copy. */
  readonly unready: number
  readonly errors: number
  /** Bytes so far of the tables that are being copied, by their oid. */
  readonly copying: Readonly<Record<string, number>> | null
}

export interface Publication {
  readonly name: string
  /** Whether the publication has exactly the replicated tables. */
  readonly current: boolean
  /** A fingerprint that changes whenever somebody other than the agent alters the publication. */
  readonly version: string
}

/** The keys whose rows a publication sends. */
export interface Filter {
  readonly name: string
  readonly reader: NodeId
  readonly keys: readonly KeyRange[]
  /** The keys that the filter had before any running transaction began. For other keys, a transaction may be sent in part. */
  readonly settled: readonly KeyRange[]
}

/**
 * The value of {@link Overview.columns} if a table was dropped, its guard is off, or it has a partition that `install`, the
 * command that adds Meridian's triggers, has not seen.
 */
export const UNFENCED = 'unfenced'

export interface SchemaState {
  /**
   * The last schema version that is ready to be activated in all regions: all steps that come before the activation have run.
   * `digest` identifies that version's files.
   */
  readonly version: number
  readonly digest: string
  /**
   * The progress of the schema as one number, by which two databases can be compared. Version 3 has level 5 until its steps after
   * the activation have run too, and then level 6. So an odd level means that a schema change is half done.
   */
  readonly level: number
  /** How many changes ran inside a freeze, a pause of all writes. Rows travel only between databases with the same count. */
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

/** A running `force-open`: its start and end, and the shards that it has opened. */
export interface Forced extends Omit<ForcedOrder, 'endedMs'> {
  readonly shards: readonly ForcedShard[]
}

/** The part of the state that does not grow with the ranges. */
export interface Overview {
  /** The node whose agent manages this database. Null before the first agent has run. */
  readonly node: NodeId | null
  /** The name of the set of tenants that the databases of all regions share. */
  readonly keyspace: string
  readonly keyType: KeyType
  /** Whether the database has a global table, or a tenant column that may be NULL. */
  readonly hasGlobalRows?: boolean
  /** False while `install` or `uninstall` runs. */
  readonly installed: boolean
  /** The major version of PostgreSQL. */
  readonly major: number
  /** The server's system identifier. */
  readonly system: string
  /** The WAL timeline, which a promotion changes. */
  readonly timeline: string
  /** With `lsn`, the server's clock and WAL position at this poll. */
  readonly nowMs: number
  readonly lsn: number
  /** Digests of the names of the sharded tables, and of their columns with types. New columns not yet replicated do not count. */
  readonly tables: string
  readonly columns: string
  readonly schema: SchemaState
  /** Streams wait for the standbys inside the region, so their slots may survive a failover. */
  readonly failoverSlots: boolean
  /** The setting `synchronous_standby_names`. */
  readonly synchronousNames: string
  /** Whether the agent's role may change that setting, and reload the configuration. */
  readonly maySynchronize: boolean
  readonly standing: Standing
  /**
   * Whether the database has lost commits since it last took writes. False needs a proof, and true a later state that the agent
   * has seen, or the operator's word. Otherwise only other databases can tell.
   */
  readonly lostWrites?: boolean | null
  readonly boots: readonly Boot[]
  /** The owners that this database relied on when it deleted rows. */
  readonly successors: readonly Successor[]
  /**
   * After a restore or a lossy promotion, the sequences must advance past the ids that other databases have from this one. These
   * are the databases for which that is done. Null once all are done.
   */
  readonly idsChecked?: readonly NodeId[] | null
  /** Set until the sequences have also skipped the ids that lost commits may have used, and that no database has seen. */
  readonly hasUnseenIds?: boolean
  /** A text that changes with Meridian's record of the PostgreSQL roles, and with their passwords. Null without such a record. */
  readonly roles?: string | null
  /**
   * Rows that were saved in the quarantine only until the database that wrote them answers again, and can say whether it still
   * has them. `at` is the JSON of their position.
   */
  readonly saved: readonly { readonly shard: ShardId; readonly at: string }[]
  readonly streams: readonly Stream[]
  readonly marks: readonly Mark[]
  /** Logical slots of this database, without the retention slot. */
  readonly slots: readonly Slot[]
  /**
   * A slot that nobody reads. It keeps the WAL for listing lost transactions, because a stream also confirms rows that it
   * skips.
   */
  readonly retentionSlot: Slot | null
  /** The oldest writer of this database, and the oldest of the server's other databases. The older one comes first. */
  readonly writers: readonly Writer[]
  readonly subscriptions: readonly Subscription[]
  readonly publications: readonly Publication[]
  /** In a database that had data before Meridian was installed: the keys that no shard has taken over yet. */
  readonly unclaimed: readonly KeyRange[]
  /** Set while a `force-open` is in effect. */
  readonly forced?: Forced | null
}

/** The whole state of a database. From poll to poll, each list below stays the same object until it changes. */
export interface DatabaseState extends Overview {
  /** The version of the last change of a copy or a filter. */
  readonly version: number
  readonly copies: readonly Copy[]
  readonly filters: readonly Filter[]
  /** The shards in the fence. Like `open`, this is read only from the agent's own database. */
  readonly fenceRows: readonly FenceRow[]
  /** The shards for which the fence admits writes, each with its fencing token (generation and epoch) as text. */
  readonly open: Readonly<Partial<Record<ShardId, string>>>
}
