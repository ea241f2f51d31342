import type { Generation, NodeId, OperationId, RangeDescriptor, ShardId, Token } from '@meridian/topology'
import type { AbortCause, TransferEntry, TransferPhase } from '../journal/journal.ts'

export interface TransferTiming {
  /** A transfer without progress for so long is aborted. */
  readonly stallMsMax: number
  /** A range that was frozen for so long is given back, even if the transfer makes progress. */
  readonly frozenMsMax: number
  /** How long to wait until source and target have taken their new roles. */
  readonly cleanMsMax: number
  /** Like `stallMsMax`, but while replicas of the target are being filled. Only some nodes tell that progress. */
  readonly installMsMax: number
  /** The most entries that the target may lack when the range freezes. */
  readonly lagEntriesMax: bigint
  /** The same for nodes that tell their lag in time. */
  readonly lagMsMax: number
  /** Pause between questions to nodes while the target copies. */
  readonly followEveryMs: number
  /** Pause between questions to nodes while writes are refused. */
  readonly frozenEveryMs: number
  /** Least time between two writes of the note that says what the transfer waits for. */
  readonly noteEveryMs: number
}

export const TRANSFER_TIMING: TransferTiming = {
  stallMsMax: 30_000,
  installMsMax: 600_000,
  frozenMsMax: 10_000,
  cleanMsMax: 60_000,
  lagEntriesMax: 200n,
  lagMsMax: 1000,
  followEveryMs: 250,
  frozenEveryMs: 25,
  noteEveryMs: 5000,
}

export interface NodePlace {
  readonly nodeId: NodeId
  /** `host:port` */
  readonly address: string
}

export interface TransferShard {
  readonly shardId: ShardId
  readonly leader: NodePlace | undefined
  readonly replicas: readonly NodePlace[]
  /** Present while the replicas change: the earlier ones. A quorum of these is needed as well. */
  readonly prior?: readonly NodePlace[]
}

/** A region's page of the range, as its feed shows it. */
export interface TransferPage {
  readonly role: 'owner' | 'standby'
  readonly generation: Generation
  readonly frozenFor: OperationId | undefined
  readonly shards: readonly TransferShard[]
}

/** Position of one replica's log. */
export interface Position {
  readonly shardId: ShardId
  readonly lastIndex: bigint
  /** Token of the entry at `lastIndex`. */
  readonly lastToken: Token
  readonly commitIndex: bigint
  /** The state of the replica is being replaced, so its log position does not count. */
  readonly installing: boolean
  /** The next six as in `ShardPosition` of the protocol. */
  readonly behindMs?: number | undefined
  readonly writingMs?: number | undefined
  readonly copiedBytes?: bigint | undefined
  readonly totalBytes?: bigint | undefined
  readonly obstacle?: string | undefined
  readonly comparison?: string | undefined
}

/** The end of a frozen leader's log. Everything up to it is decided. */
export interface Barrier {
  readonly shardId: ShardId
  readonly token: Token
  readonly index: bigint
}

export interface TransferFacts {
  /** As the journal shows it. */
  readonly entry: TransferEntry
  /** As G shows it. Undefined: no range has this id any more. */
  readonly range: RangeDescriptor | undefined
  readonly source: TransferPage | undefined
  readonly target: TransferPage | undefined
  /** Why the target may not get ranges now, for example because it is drained or silent. */
  readonly objection: string | undefined
  /** Too many ranges are frozen for another one to freeze. */
  readonly isCrowded?: boolean
  /** How long the slowest node took to answer before the freeze, or the last freeze of other ranges if that is more. */
  readonly usualMs?: number
}

export interface TransferState {
  readonly timing: TransferTiming
  readonly phase: TransferPhase
  /** When this process learned of the phase. */
  readonly sinceMs: number
  /** When this process learned that the range is frozen. */
  readonly frozenMs: number | undefined
  /** When it learned that the page of the source is frozen too. Only then do writes wait. */
  readonly pausedMs?: number
  /** When the transfer last made progress. */
  readonly progressMs: number
  /** Measures progress. Only comparisons of it have a meaning. */
  readonly score: number
  /** The most that was ever copied, by node and shard. A copy that starts over makes no progress until it has more. */
  readonly copied: ReadonlyMap<`${NodeId} ${ShardId}`, bigint>
  /** The sum of `copied` at `progressMs`. */
  readonly copiedBytes: bigint
  /** Since the last look, a sound replica has said that it still compares. That takes as long as its data needs. */
  readonly isComparing?: boolean
  /** When a sound replica last told its lag in time. Its stream works, but a large transaction shows no progress. */
  readonly streamedMs?: number | 'just now'
  /** Since when the target is close, but the range may not freeze. */
  readonly deferredMs?: number
  readonly barriers: ReadonlyMap<ShardId, Barrier>
  /** By node and shard, as last reported. */
  readonly positions: ReadonlyMap<NodeId, ReadonlyMap<ShardId, Position>>
  /** What the transfer waits for. */
  readonly note: string
  /** When the note was last written to the journal. */
  readonly notedMs: number
  /** A command is in flight, so no other one begins. */
  readonly busy: boolean
}

export type TransferCommand = 'follow' | 'freeze' | 'thaw' | 'commit' | 'abort' | 'end' | 'note'

export type TransferEffect =
  | { readonly kind: 'ask-positions'; readonly node: NodePlace; readonly shards: readonly ShardId[] }
  | { readonly kind: 'ask-barriers'; readonly node: NodePlace; readonly shards: readonly ShardId[] }
  /** One commit at G. `phase` is what the journal says after it. */
  | {
      readonly kind: 'command'
      readonly command: TransferCommand
      readonly phase: TransferPhase
      readonly note: string
      /** Present only for an abort. */
      readonly abortCause?: AbortCause
    }
