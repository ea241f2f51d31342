import { compareTokens, ZERO_TOKEN } from '@meridian/topology'
import type { ErrorCode, KeyRange, NodeId, OperationId, ShardId, Token } from '@meridian/topology'
import { REPLICA_BOUNDS } from './bounds.ts'
import type { ReplicaBounds } from './bounds.ts'
import { LOG_START } from './lineage.ts'
import type { LogBase } from './lineage.ts'
import type { LogEntry, LogPosition, WriteItem } from './log-entry.ts'
import type { Members } from './members.ts'
import { ReplicaLog } from './replica-log.ts'
import type { Offer } from './offer.ts'
import type { Quarantined } from './quarantine.ts'
import type { FetchRequest, ReplicaRequest, ReplicaResponse, StateRequest } from './replica-message.ts'
import { RULES } from './rules.ts'
import type { Rules } from './rules.ts'
import type { SessionRecord } from './session-table.ts'
import { ShardState } from './shard-state.ts'
import type { Checkpoint, ItemOutcome, StatePiece } from './shard-state.ts'

/** The data that survives a crash. */
export interface DurableShard {
  readonly promised: Token
  /** At least the index of the checkpoint. It may be lower than the index that was known to be committed. */
  readonly commitIndex: number
  readonly base: LogBase
  readonly entries: readonly LogEntry[]
  readonly checkpoint: Checkpoint
}

export const EMPTY_SHARD: DurableShard = {
  promised: ZERO_TOKEN,
  commitIndex: 0,
  base: LOG_START,
  entries: [],
  checkpoint: { appliedIndex: 0, values: [], sessions: [] },
}

/** A shard begins with the stored log and state of another one on the same node, without values outside `keys`. */
export interface Inheritance {
  readonly originId: ShardId
  readonly keys: KeyRange
  readonly promised: Token
}

/** One change of the stored data. It is applied completely or not at all, in the order of the tickets. */
export interface ShardWrite {
  readonly promised: Token
  readonly commitIndex: number
  /** Applied first: the state staged under `id` becomes the state, and the log is empty above `base`. */
  readonly install: { readonly id: number; readonly base: LogBase } | undefined
  /** Kept until a person deletes it. */
  readonly quarantine: readonly Quarantined[]
  /** Removes the entries from here on, before new ones are appended. */
  readonly truncateFrom: number | undefined
  readonly append: readonly LogEntry[]
}

export interface Follower {
  readonly kind: 'follower'
}

/**
 * The assignment of a leader. The members are fixed with the token. The learners receive appends but are in no quorum,
 * and may change under one token.
 */
export interface Mandate {
  readonly token: Token
  readonly members: Members
  /** The transfer that froze the shard, so that it accepts no writes. Fixed with the token. */
  readonly freeze: OperationId | undefined
  learners: readonly NodeId[]
}

/** Named leader. It collects the promises of a write quorum and the ends of their logs. */
export interface Sealing extends Mandate {
  readonly kind: 'sealing'
  /**
   * If this node led until now: the next entry for each other replica. It is only a hint. Without it, a distant replica refuses
   * the first append, because the last entries are still on their way.
   */
  readonly fedFrom: ReadonlyMap<NodeId, number> | undefined
  readonly votes: Map<NodeId, LogPosition>
  /** The replica's own promise counts when this write is on disk. */
  readonly selfTicket: number
  resendAtMs: number
}

/** It copies the best log of the sealed quorum. */
export interface Fetching extends Mandate {
  readonly kind: 'fetching'
  readonly source: NodeId
  readonly target: LogPosition
  /** Undefined while the state of the source is being installed. */
  inFlight: FetchRequest | undefined
}

export interface Leading extends Mandate {
  readonly kind: 'leading'
  readonly barrierIndex: number
  /** True when the barrier is committed: everything below it is decided. */
  serving: boolean
  readonly progress: Map<NodeId, Progress>
  /** In order of index. */
  writes: PendingWrite[]
  uncommittedBytes: number
  /** Reads that wait for the next round of confirmations. */
  reads: PendingRead[]
  round: ConfirmRound | undefined
  rounds: number
  /** Index of this leader's latest trim mark. There is one at a time. */
  markIndex: number
  readonly sinceMs: number
  /** See `foreignThrough`. Undefined until it is needed. */
  foreignThrough?: number
}

export type Role = Follower | Sealing | Fetching | Leading

/** What a leader knows about another replica. */
export interface Progress {
  /** The replica has the leader's log up to here on disk. This only rises under one token. */
  match: number
  /** First entry of the next append. */
  next: number
  /** At most one append is running. Later writes go into the next one. */
  inFlight: ReplicaRequest | undefined
  pausedUntilMs: number
  commitSent: number
  /** Since when requests have not been answered. */
  silentSinceMs: number | undefined
  /** The replica fetches the state. Entries are not useful for it now. */
  installing: boolean
  /** Its last answer named a limited `copyRate`. */
  isPaced: boolean
}

export interface PendingWrite {
  readonly id: number
  readonly index: number
  readonly sinceMs: number
  /** One per item. Items that are still undefined get their outcome, in order, from the entry. */
  readonly outcomes: (ItemOutcome | undefined)[]
}

export interface PendingRead {
  readonly id: number
  readonly sinceMs: number
}

export interface ConfirmRound {
  readonly number: number
  readonly reads: readonly PendingRead[]
  readonly confirmed: Set<NodeId>
  askedAtMs: number
}

/** A state that is being fetched from another replica. It will replace this replica's state completely. */
export interface Incoming {
  /** Identifies the staged parts on disk. */
  readonly id: number
  readonly token: Token
  readonly source: NodeId
  /**
   * The index from which this log is known to differ from the source's log, although it is committed here. No append
   * may be accepted before the state has arrived. 0: this log is only too short.
   */
  readonly differsAt: number
  /** Undefined until the first part arrives. */
  base: LogBase | undefined
  /** Number of the next part. */
  part: number
  readonly values: StatePiece['values'][number][]
  readonly sessions: SessionRecord[]
  /** The entries after the state. */
  readonly tail: LogEntry[]
  inFlight: StateRequest | undefined
  resendAtMs: number
}

/** The replica of one shard on one node. Only `step` changes it. */
export interface ReplicaState {
  readonly self: NodeId
  readonly bounds: ReplicaBounds
  readonly rules: Rules
  /** Highest adopted token. It may not be on disk yet, but no reply is sent before it is. Never falls (I13). */
  promised: Token
  /** Highest token that the region has told of (`highestTold`). Nothing above it is promised. Undefined before that. */
  told: Token | undefined
  /** A token at or below this one belongs to an earlier epoch of the node. So the node never leads under it. */
  readonly promisedAtStart: Token
  /** The keys of the shard. Known whenever the log was inherited, and so may have writes to other keys. */
  keys: KeyRange | undefined
  log: ReplicaLog
  /** Log entries up to here are on this node's disk. */
  durableIndex: number
  /** Falls only when a state is installed under a higher generation. Entries up to here are never truncated. */
  commitIndex: number
  /** The highest token whose leader's log agrees with this one through all committed entries. */
  agreed: Token | undefined
  shard: ShardState
  incoming: Incoming | undefined
  installs: number
  offer: Offer | undefined
  role: Role
  nextTicket: number
  /** Writes that are not on disk yet, with the end of the log after each. */
  unpersisted: { readonly ticket: number; lastIndex: number }[]
}

export type ReplicaEvent =
  /**
   * The newest record names this node, with its current epoch, as leader, or it does not. `told`: see `highestTold`;
   * default: the token of the record.
   */
  | ({ readonly kind: 'assign'; readonly leads: boolean; readonly told?: Token } & Readonly<Mandate>)
  /** `from` is undefined if the request does not name its sender. */
  | {
      readonly kind: 'request'
      readonly id: number
      readonly from: NodeId | undefined
      readonly request: ReplicaRequest
    }
  /** `request` is the same object that was sent, to tell the latest answer from a late one. */
  | {
      readonly kind: 'response'
      readonly from: NodeId
      readonly request: ReplicaRequest
      readonly response: ReplicaResponse
    }
  | { readonly kind: 'unanswered'; readonly from: NodeId; readonly request: ReplicaRequest }
  | { readonly kind: 'write'; readonly id: number; readonly session: string; readonly items: readonly WriteItem[] }
  | { readonly kind: 'read'; readonly id: number }
  /** The shard was cut out of `origin`, a replica on this node that accepts nothing any more. */
  | { readonly kind: 'inherit'; readonly origin: ReplicaState; readonly originId: ShardId; readonly keys: KeyRange }
  /** The items of the merge pieces of another shard. `keys` are those of this one. */
  | { readonly kind: 'absorb'; readonly keys: KeyRange; readonly pieces: readonly (readonly WriteItem[])[] }
  | { readonly kind: 'persisted'; readonly ticket: number }
  | { readonly kind: 'tick' }

/** To be performed in order. */
export type Effect =
  | ({ readonly kind: 'inherit' } & Inheritance)
  /** Write it to disk, then report `persisted` with the ticket. */
  | { readonly kind: 'persist'; readonly ticket: number; readonly write: ShardWrite }
  | { readonly kind: 'send'; readonly to: NodeId; readonly request: ReplicaRequest }
  /** `durable`: send it only after all earlier writes are on disk. */
  | { readonly kind: 'reply'; readonly id: number; readonly durable: boolean; readonly response: ReplicaResponse }
  | { readonly kind: 'acknowledge'; readonly id: number; readonly outcomes: readonly ItemOutcome[] }
  /** Never "failed": the write may be in a log that the next leader continues. */
  | { readonly kind: 'unknown'; readonly id: number; readonly why: string }
  /** Surely had no effect. */
  | { readonly kind: 'refuse'; readonly id: number; readonly code: ErrorCode; readonly why: string }
  /** Read the values now from the applied state, and answer. */
  | { readonly kind: 'answer-read'; readonly id: number }
  /** Store a part of a state under `id`, beside the current state. Parts with another id may be deleted. */
  | { readonly kind: 'stage'; readonly id: number; readonly piece: StatePiece }
  /** The log up to here need not be kept. Write a checkpoint at or above it, then delete it from the disk. */
  | { readonly kind: 'trim'; readonly base: LogBase }
  | { readonly kind: 'role'; readonly from: string; readonly to: string; readonly token: Token; readonly why: string }

export function openReplica(
  self: NodeId,
  durable: DurableShard = EMPTY_SHARD,
  options: { readonly bounds?: ReplicaBounds; readonly rules?: Rules; readonly keys?: KeyRange } = {},
): ReplicaState {
  const bounds = options.bounds ?? REPLICA_BOUNDS
  const log = new ReplicaLog(durable.base, durable.entries)
  const shard = new ShardState(bounds, durable.checkpoint)
  const commitIndex = Math.max(durable.commitIndex, shard.appliedIndex, log.base.index)
  if (commitIndex > log.lastIndex)
    throw new Error(`committed up to ${commitIndex}, but the log ends at ${log.lastIndex}`)
  if (compareTokens(log.last.token, durable.promised) > 0)
    throw new Error('I13: the log holds a token above the promise')
  while (shard.appliedIndex < commitIndex) {
    const entry = log.entryAt(shard.appliedIndex + 1)
    if (entry === undefined)
      throw new Error(`entry ${shard.appliedIndex + 1} is neither in the checkpoint nor in the log`)
    shard.apply(entry, options.keys)
  }
  return {
    self,
    bounds,
    rules: options.rules ?? RULES,
    promised: durable.promised,
    told: undefined,
    promisedAtStart: durable.promised,
    keys: options.keys,
    log,
    durableIndex: log.lastIndex,
    commitIndex,
    agreed: undefined,
    shard,
    incoming: undefined,
    installs: 0,
    offer: undefined,
    role: { kind: 'follower' },
    nextTicket: 1,
    unpersisted: [],
  }
}
