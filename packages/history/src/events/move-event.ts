/**
 * Phases of a planned move: the transfer of a range to another region, or a replica move inside a region. All events of a move
 * have the same `op`. Counters are text.
 */
export type MoveEvent =
  | MovePrepareEvent
  | MoveFollowEvent
  | MoveFreezeEvent
  | MoveBarrierEvent
  | MoveCommitEvent
  | MoveAbortEvent
  | MoveThawEvent
  | MoveActivateEvent
  | QuarantineReportEvent

/** The move is in the journal. */
export interface MovePrepareEvent {
  readonly kind: 'move.prepare'
  readonly op: string
  readonly what: 'range' | 'replica'
  readonly range: number
  /** Generation before the move. */
  readonly gen: string
  /** Regions for a range, nodes for a replica. */
  readonly source: string
  readonly target: string
}

/** The target has the shard's log up to `idx`. */
export interface MoveFollowEvent {
  readonly kind: 'move.follow'
  readonly op: string
  readonly shard: string
  readonly node: string
  readonly idx: string
}

/** A node began to refuse writes of the shard, because of this move. */
export interface MoveFreezeEvent {
  readonly kind: 'move.freeze'
  readonly op: string
  readonly shard: string
  readonly node: string
  readonly token: string
}

/** The last entry of the frozen shard is committed at `idx`. */
export interface MoveBarrierEvent {
  readonly kind: 'move.barrier'
  readonly op: string
  readonly shard: string
  readonly node: string
  readonly token: string
  readonly idx: string
}

/** The move is committed: the target replaced the source. `gen` is the generation after it; a replica move does not change it. */
export interface MoveCommitEvent {
  readonly kind: 'move.commit'
  readonly op: string
  readonly range: number
  readonly gen: string
  readonly rev: string
}

/** The abort of the move is committed and readable. The move has no effect. */
export interface MoveAbortEvent {
  readonly kind: 'move.abort'
  readonly op: string
  readonly range: number
  readonly rev: string
}

/** A node accepts writes of the shard again. */
export interface MoveThawEvent {
  readonly kind: 'move.thaw'
  readonly op: string
  readonly shard: string
  readonly node: string
}

/** A node of the target begins to serve the shard, with a log up to `idx`. */
export interface MoveActivateEvent {
  readonly kind: 'move.activate'
  readonly op: string
  readonly shard: string
  readonly node: string
  readonly token: string
  readonly idx: string
}

/** Entries that a returning region has (or may have) acknowledged, and that the new lineage of the shard does not have. */
export interface QuarantineReportEvent {
  readonly kind: 'quarantine.report'
  readonly shard: string
  readonly range: number
  /** The generation that was lost. */
  readonly gen: string
  readonly entries: readonly QuarantinedEntry[]
}

export interface QuarantinedEntry {
  readonly client: string
  readonly cseq: string
  readonly idx: string
  /** Of the lost entry. Absent: not told. */
  readonly token?: string
}
