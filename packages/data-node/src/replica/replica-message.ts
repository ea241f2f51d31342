import type { ErrorCode, Token } from '@meridian/topology'
import type { LogBase } from './lineage.ts'
import type { LogEntry, LogPosition } from './log-entry.ts'
import type { StatePiece } from './shard-state.ts'

/** Requests between replicas of one shard, as in `ReplicaService` on the wire. */
export type ReplicaRequest = SealRequest | AppendRequest | FetchRequest | ConfirmRequest | StateRequest

export interface SealRequest {
  readonly kind: 'seal'
  readonly token: Token
}

export interface AppendRequest {
  readonly kind: 'append'
  readonly token: Token
  /** The entry directly before `entries`. */
  readonly previous: LogPosition
  readonly entries: readonly LogEntry[]
  readonly commitIndex: number
  /** The leader has trimmed the entries that would continue this replica's log. The replica must fetch the state. */
  readonly install: boolean
}

export interface FetchRequest {
  readonly kind: 'fetch'
  readonly token: Token
  readonly fromIndex: number
  readonly bytesMax: number
}

export interface ConfirmRequest {
  readonly kind: 'confirm'
  readonly token: Token
  readonly round: number
}

/** Requests one part of another replica's applied state, if the log cannot be corrected by entries. */
export interface StateRequest {
  readonly kind: 'state'
  readonly token: Token
  /** Position of the state that the earlier parts belong to. Undefined for any state. */
  readonly at: LogPosition | undefined
  /** Number of the part, from 0. */
  readonly part: number
  /**
   * Also send the entries after the state, up to this index: the logs are known to differ there. 0: none. The
   * requesting replica may have been counted for entries below this index, so it must have all of them before it drops
   * its own log.
   */
  readonly through: number
  /** The last of these entries that has arrived. */
  readonly have: number
}

export type ReplicaResponse =
  | {
      readonly kind: 'seal'
      /** The requested token if sealed, else the higher one that was promised before. */
      readonly promised: Token
      readonly last: LogPosition
      readonly commitIndex: number
    }
  | {
      readonly kind: 'append'
      /** The token of the request if it was accepted or did not match, else the higher one. */
      readonly promised: Token
      readonly matched: boolean
      /** If matched: the end of this log. If not: the last position at which it may agree with the leader's log. */
      readonly last: LogPosition
      /** True while the state is being fetched. Entries are then not useful. */
      readonly installing: boolean
      /** Only from a node to which the replica moves, see `CopyBudget.receives`. */
      readonly copyRate?: number | undefined
    }
  /** `previous` is the entry directly before them. There may be no entries if the whole log is trimmed. */
  | { readonly kind: 'fetch'; readonly entries: readonly LogEntry[]; readonly previous: LogPosition }
  | { readonly kind: 'confirm'; readonly promised: Token }
  /** If it is not the requested state or part, the caller must start again with this one. */
  | ({
      readonly kind: 'state'
      readonly base: LogBase
      readonly part: number
      readonly entries: readonly LogEntry[]
      readonly last: boolean
    } & StatePiece)
  | { readonly kind: 'refused'; readonly code: ErrorCode }
