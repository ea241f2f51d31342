import type { TraceParent } from '@meridian/loop'
import type { Revision } from '@meridian/topology'

/** Largest value of a record, bytes. etcd refuses requests over 1.5 MiB. */
export const VALUE_BYTES_MAX = 512 * 1024
/** Limit for the operations in one branch of a transaction; the default of etcd. */
export const STORE_OPERATIONS_MAX = 128
/** Limit for callers: the store adds a stamp, the audit record and the trace. */
export const TXN_OPERATIONS_MAX = STORE_OPERATIONS_MAX - 4

/** One record in the store. Keys are ASCII text, values are bytes. */
export interface StoreRecord {
  readonly key: string
  readonly value: Uint8Array
  /** Revision of the write that created this key (after its last deletion, if any). */
  readonly createRevision: Revision
  /** Revision of the last write. */
  readonly modRevision: Revision
}

/**
 * - `linearizable`: sees every write that was acknowledged before the read began. Costs the round trip of a commit.
 * - `local`: the nearest member answers from the data that it has applied. It may be old, but never wrong. Reads from
 *   one member never go back; reads from different members may.
 */
export type Consistency = 'linearizable' | 'local'

export interface ReadOptions {
  /** Default `linearizable`. */
  readonly consistency?: Consistency
  readonly signal?: AbortSignal
}

export interface ListOptions extends ReadOptions {
  /** Reads at exactly this past revision. Throws COMPACTED if it is gone. */
  readonly revision?: Revision
}

export interface Listing {
  /** In key order. */
  readonly records: readonly StoreRecord[]
  /** The store's revision at the time of the listing. Watch from the next one on. */
  readonly revision: Revision
  /** Of the member that answered. It rises with each election. */
  readonly raftTerm: bigint
}

/** A condition for a transaction to commit. For an absent key, revision guards compare with revision 0. */
export type Guard =
  | { readonly kind: 'mod-revision'; readonly key: string; readonly equals: Revision }
  | { readonly kind: 'create-revision'; readonly key: string; readonly equals: Revision }
  /** Compared byte by byte. Never holds on an absent key: etcd does not compare absent keys. */
  | { readonly kind: 'value-below'; readonly key: string; readonly bound: Uint8Array }
  /**
   * Never holds on an absent key, not even for the empty value. To test for absence, use `create-revision` equal to 0.
   */
  | { readonly kind: 'value-equals'; readonly key: string; readonly value: Uint8Array }

export type Operation =
  | {
      readonly kind: 'put'
      readonly key: string
      readonly value: Uint8Array
      readonly lease?: LeaseId
      /** If the stored value is greater, byte by byte, it is written again instead. For one put of a transaction. */
      readonly rising?: true
    }
  | { readonly kind: 'delete'; readonly key: string }

export interface Txn {
  /** All guards must hold. An empty list always holds. */
  readonly guards: readonly Guard[]
  /** Applied together or not at all. At most TXN_OPERATIONS_MAX, with distinct keys. */
  readonly operations: readonly Operation[]
  /** Keys to read at the same revision if a guard failed, so that the caller can decide what to do next. */
  readonly onRefusalRead?: readonly string[]
  /** Why, for the audit log, if none of the records says it. */
  readonly why?: string | undefined
  /** What the audit log describes in place of `operations`, if those store a change in another form or not at all. */
  readonly audited?: readonly Operation[]
}

export type TxnOutcome =
  /** `kept` is the stored value, if it was greater than that of a `rising` put. */
  | { readonly committed: true; readonly revision: Revision; readonly kept?: Uint8Array }
  /** A guard failed and nothing was changed. `records` has the existing keys of `onRefusalRead`. */
  | { readonly committed: false; readonly revision: Revision; readonly records: readonly StoreRecord[] }

export interface RecordChange {
  readonly key: string
  /** Undefined if the key was deleted. */
  readonly value: Uint8Array | undefined
  readonly modRevision: Revision
}

export type WatchEvent =
  /** All changes of one revision under the watched prefixes, together. Revisions rise. */
  | {
      readonly kind: 'changes'
      readonly revision: Revision
      readonly changes: readonly RecordChange[]
      /** The span that committed them, if they were traced. */
      readonly trace?: TraceParent
    }
  /**
   * Everything up to `revision` has been delivered. Sent when a watch is quiet, to prove that the server still answers.
   * The same revision may be sent several times. No rate is promised.
   */
  | { readonly kind: 'progress'; readonly revision: Revision }
  /** History below `compactRevision` is gone and was not delivered. The watch ends: list again, then watch again. */
  | { readonly kind: 'compacted'; readonly compactRevision: Revision }

export interface WatchOptions {
  /** Delivers every change with this revision or a later one. */
  readonly fromRevision: Revision
  readonly prefixes: readonly string[]
  readonly signal: AbortSignal
  /** Called when the connection to the server is lost or restored. The watch continues without losing anything. */
  readonly onConnection?: (state: 'connected' | 'lost', reason?: unknown) => void
}

/** A lease of the store. Keys written with it disappear when it ends. Used only for elections. */
export type LeaseId = string & { readonly __brand: 'LeaseId' }

export interface StoreLease {
  readonly id: LeaseId
  /** The TTL that the server granted, ms. It may be more than requested. */
  readonly ttlMs: number
}

/** Identity of the cluster and of the member that answered. */
export interface StoreStatus {
  readonly leader: string | undefined
  readonly memberId: string
  readonly raftTerm: bigint
  /**
   * The last log entry that the member knows to be committed. The difference between two members shows how far one is
   * behind.
   */
  readonly raftIndex: bigint
  readonly revision: Revision
  readonly version: string
  readonly endpoint: string
  /** Absent if the store has no limit. */
  readonly space?: StoreSpace
}

/** The disk space of one member. */
export interface StoreSpace {
  /** Size of its database file, which the quota limits. The file never shrinks by itself. */
  readonly storedBytes: number
  /** Size of the file after a defragmentation. */
  readonly neededBytes: number
  /** 0 if the member does not report it. */
  readonly quotaBytes: number
  /** The member raised the alarm NOSPACE: the whole cluster refuses new data until the alarm is cleared. */
  readonly isFull: boolean
}

/** One member, from the cluster's member list and from its own status. */
export interface StoreMember {
  readonly memberId: string
  /** The name from its configuration. Empty if the member never started. */
  readonly name: string
  /** A learner has no vote. */
  readonly learner: boolean
  /** Where the other members reach it. */
  readonly peerUrls: readonly string[]
  /** Its own current status. Undefined if it did not answer in time, or if no known endpoint belongs to it. */
  readonly status: StoreStatus | undefined
  /** How long the member took to report `status` over an open connection, ms. Absent if that was not measured. */
  readonly roundTripMs?: number
}

/**
 * A change of the cluster's members. A new member is a learner first: it gets the log, but counts for no majority until
 * it is promoted.
 */
export type MemberChange =
  | { readonly kind: 'add-learner'; readonly peerUrl: string }
  | { readonly kind: 'move'; readonly memberId: string; readonly peerUrl: string }
  | { readonly kind: 'promote'; readonly memberId: string }
  | { readonly kind: 'remove'; readonly memberId: string }

/**
 * The metadata store of one tier. It offers what etcd offers, but only what still holds when etcd fails.
 *
 * All errors are MeridianErrors:
 * - UNAVAILABLE: a read got no answer, or a write surely had no effect.
 * - OUTCOME_UNKNOWN: a write was sent and not answered. It may have taken effect, or may still take effect.
 * - STORE_FULL: the quota is used up. The write may have taken effect (`isOutcomeUnknown`).
 * - COMPACTED: the requested history is gone.
 *
 * No method retries a write. A request above a limit is refused before it is sent (see `checkTxn`). A put with an
 * expired lease changes nothing (INVALID_ARGUMENT). If the caller aborts, the call rejects with the signal's reason,
 * except that a write that was already sent is OUTCOME_UNKNOWN.
 */
export interface Store extends AsyncDisposable {
  get(key: string, options?: ReadOptions): Promise<StoreRecord | undefined>
  /** Every record under `prefix` at one revision, even over several pages. */
  list(prefix: string, options?: ListOptions): Promise<Listing>
  txn(txn: Txn, signal?: AbortSignal): Promise<TxnOutcome>
  /**
   * Changes from a revision on: in order, none skipped, none repeated. This holds through lost connections and changes
   * of members. The watch ends after `compacted`, or when the signal aborts (normally, without an error). If a member
   * lost its quorum, this is noticed, and the watch moves to another endpoint or waits.
   */
  watch(options: WatchOptions): AsyncIterable<WatchEvent>
  grantLease(ttlMs: number, signal?: AbortSignal): Promise<StoreLease>
  /**
   * Resolves with the remaining TTL by the server's clock, ms; undefined if the lease has ended. Count the TTL from the
   * time before the call, not from its return.
   */
  renewLease(id: LeaseId, signal?: AbortSignal): Promise<number | undefined>
  revokeLease(id: LeaseId, signal?: AbortSignal): Promise<void>
  status(signal?: AbortSignal): Promise<StoreStatus>
  /** All members. Each is asked at the same time, with a time limit. */
  members(signal?: AbortSignal): Promise<readonly StoreMember[]>
  /**
   * Asks the leader to transfer the leadership to `memberId`, which must be a voting member. Resolves when that member
   * leads, at once if it already does. Writes during the transfer wait or end with OUTCOME_UNKNOWN. INVALID_ARGUMENT:
   * not a voting member. UNAVAILABLE: no leader was reached, and nothing changed. OUTCOME_UNKNOWN: the member may lead,
   * or may still become the leader.
   */
  moveLeader(memberId: string, signal?: AbortSignal): Promise<void>
  /**
   * Changes the members. UNAVAILABLE: nothing was changed, for example because a learner has not caught up yet, or
   * because too few members are healthy; the message has the reason. Look at `members` after OUTCOME_UNKNOWN.
   */
  changeMembers(change: MemberChange, signal?: AbortSignal): Promise<void>
  /**
   * Compacts the history before `revision` and defragments one voter after the other; etcd defragments no learner.
   * Then it clears the alarm of a full store, if there is space. A member does not answer during its defragmentation,
   * so nothing happens unless all voters answer. UNAVAILABLE: a voter does not answer, or its defragmentation failed.
   * STORE_FULL: a member still needs too much.
   */
  makeRoom(revision: Revision, signal?: AbortSignal): Promise<void>
}
