/**
 * Commits that a witness of a store saw. A witness reads the store's watch over its own connection, so these events do not
 * depend on reports of writers. Counters are text, keys have the form of `formatKey`, and stamps are as stored.
 *
 * `t` is the time when the witness received the event, which may be long after the commit. The order inside a tier is that of
 * (`inc`, `rev`). Events of different tiers have no order.
 */
export type StoreEvent =
  | WitnessPhaseEvent
  | StorePutEvent
  | StoreRowEvent
  | UndecodedEvent
  | GCommitEvent
  | ECommitEvent

/** The tier of G. Every other tier has the name of its region. */
export const GLOBAL_TIER = 'g'

/** The start or end of a witness. A `lost` witness has missed commits, and ends too. */
export interface WitnessPhaseEvent {
  readonly kind: 'witness'
  /** Unique in the run, also for two witnesses of the same tier. */
  readonly witness: string
  readonly tier: string
  /** True if this witness also records commits, and not only changed keys. One witness per tier does. */
  readonly decodes: boolean
  readonly phase: 'began' | 'lost' | 'ended'
  /** For `ended`, the revision of the final dump; the witness saw all commits up to it. Otherwise empty. */
  readonly rev: string
  /** For `ended`, the number of rows of the final dump. */
  readonly rows: number
  /** The reason of `lost`. */
  readonly why: string
}

/** A key changed at a revision. Keys whose order does not matter (renewals of nodes) are not recorded. */
export interface StorePutEvent {
  readonly kind: 'put'
  readonly witness: string
  readonly tier: string
  readonly inc: string
  readonly rev: string
  readonly key: string
  /** A mark (see `valueMark`); empty: the key was deleted. */
  readonly value: string
}

/** A key of the final dump. The dump is read with a quorum, not through the watch. */
export interface StoreRowEvent {
  readonly kind: 'store-row'
  readonly witness: string
  readonly tier: string
  /** Revision of the key's last write. */
  readonly rev: string
  readonly key: string
  readonly value: string
}

/** A stored record that cannot be decoded, because of damage or a bug. */
export interface UndecodedEvent {
  readonly kind: 'undecoded'
  readonly witness: string
  readonly tier: string
  readonly rev: string
  readonly key: string
  readonly why: string
}

/** A range record of G was written or deleted. If it is `gone`, the other fields are those of the deleted record. */
export interface GCommitEvent {
  readonly kind: 'g.commit'
  readonly inc: string
  readonly rev: string
  readonly range: number
  readonly keyspace: string
  readonly start: string
  readonly end: string
  readonly owner: string
  readonly gen: string
  /** `moving` and `frozen`: a planned transfer is in flight. Owner and generation have not changed yet. */
  readonly status: 'vacant' | 'active' | 'moving' | 'frozen' | 'gone'
  /** Empty if `gone`, because a deletion does not name its operation. */
  readonly op: string
  /** Stamp of the record. For a deletion, the tier's stamp at that revision, or empty if none was written. */
  readonly stamp: string
  /** Step of `op`. Absent if the record does not have it. */
  readonly opSeq?: string
  /** The election and the role of the writer. Absent if the record does not have them. */
  readonly elect?: string
  readonly role?: string
  /** In order of preference. Absent if not recorded. */
  readonly standbys?: readonly string[]
  /** Residency: the regions that each rule of the range allows. Absent: it has none. */
  readonly rules?: readonly (readonly string[])[]
  /** Replicas that each shard is to have. Absent: 3. */
  readonly replicas?: number
  /** `shard` continues the log of `origin`, and has the keys of `ended` too. Absent: no merge waits to be finished. */
  readonly merged?: { readonly shard: string; readonly origin: string; readonly ended: string }
  /** Absent means `auto`. */
  readonly failover?: 'auto' | 'manual'
  /** How long its owner may write after a renewal, if that is longer than the region lease, ms. */
  readonly budgetMs?: number
  /** A field that only the next release writes, and that this one does not know; absent: the record lacks it. */
  readonly later?: string
}

/** A shard of a page changed in a region's tier, or is no longer in the page (`gone`, as in `GCommitEvent`). */
export interface ECommitEvent {
  readonly kind: 'e.commit'
  readonly region: string
  readonly inc: string
  readonly rev: string
  readonly shard: string
  /** The shard's first key. Absent if not recorded. */
  readonly start?: string
  readonly range: number
  readonly gen: string
  readonly epoch: string
  /** Empty if leaderless. */
  readonly leader: string
  readonly leaderNodeEpoch: string
  readonly replicas: readonly string[]
  /** The set before, while it changes: every quorum needs a majority of both. Absent: it does not change. */
  readonly prior?: readonly string[]
  readonly status: 'assigned' | 'leaderless' | 'gone'
  /** The tier's stamp at that revision. Empty if it was not written. */
  readonly stamp: string
  /**
   * Role of the page. `standby`: replicas in a region that does not own the range, under the owner's generation and without a
   * leader. Absent means `owner`.
   */
  readonly page?: 'owner' | 'standby'
  /** The operation that froze the page, and the revision of G at which it was read. Absent if the page is not frozen. */
  readonly freeze?: { readonly op: string; readonly rev: string }
  /** The shard that this one was cut out of, and its own keys. Absent if it was not cut. An empty `end`: no upper bound. */
  readonly cut?: { readonly of: string; readonly start: string; readonly end: string }
  /** An extension of the page that only the next release writes. */
  readonly later?: string
  readonly op?: string
  readonly opSeq?: string
  /** As in `GCommitEvent`. */
  readonly elect?: string
  readonly role?: string
}
