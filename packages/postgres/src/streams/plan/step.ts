import type { KeyRange, NodeId, OperationId, RangeId, ShardId } from '@meridian/topology'
import { ledIn } from '../../stored/state-queries.ts'
import type {
  Copy,
  DatabaseState,
  Position,
  Standing,
  StillCopy,
  Stream,
  StreamCopy,
  Ownership,
  VoidCopy,
} from '../../stored/state.ts'

// The input (`Facts`) and output (`Planned`) of the planner, which decides what the agent of one database does next. In a loop,
// the agent polls all databases, passes their state to the planner (`plan.ts`), and runs the steps that it returns
// (`steps/run-step.ts`).
//
// - A shard is a range of tenant keys. One database owns it and takes its writes, and standbys replicate it.
// - A copy is a database's record of its rows of a range. The owner's copy is an `Ownership`, a `StreamCopy` is fed by a
//   subscription, a `StillCopy` is complete and no longer changes, and a `VoidCopy` is given up.
// - The fence is a trigger that refuses writes to shards that are not open. A freeze closes it for a move. `force-open` is the
//   operator's emergency command that opens it without a lease.
// - A stream is a logical subscription with its slot, and a filter is the row filter of its publication.
// - A mark is a numbered heartbeat row in the streams, and a position is a place in an owner's WAL.
// - A peer is the database of another region. All share one set of tenants, the keyspace.
// - A takeover is a failover to another region, and the new owner's ownership is the successor. A promotion is a failover to a
//   physical standby inside a region. Both can lose writes, which go into the quarantine: the table `meridian.lost`.

/** The control plane's order to this database for one shard: to own it, or to be its standby. */
export interface Assignment extends KeyRange {
  readonly shard: ShardId
  readonly rangeId: RangeId
  /** Rises whenever the range gets another owner or other bounds. */
  readonly generation: number
  /** Rises within a generation whenever the permission to write is given anew, as after a restart of the agent. */
  readonly epoch: number
  /**
   * `leader` takes the writes, and `standby` replicates them. With `none`, the region owns the shard, but has not made
   * this run of the agent its leader.
   */
  readonly role: 'leader' | 'standby' | 'none'
  /**
   * Set with the role `none` if the agent has restarted, and has not led the shard since. If the fence was open before the
   * restart, it then stays open, under the region's lease.
   */
  readonly isInherited?: boolean
  /** The move for which the shard must stop its writes, if there is one. */
  readonly freeze: OperationId | undefined
  /** The databases of the shard's standby regions, as far as this region knows them. */
  readonly learners: readonly NodeId[]
  /** The range has a residency rule of its own. */
  readonly isRestricted?: boolean
  /** Whether the region has a valid lease on the shard. No other region can take over while it does. */
  readonly leased: boolean
}

/** The sizes and delays by which an agent decides when to stop waiting. */
export interface AgentLimits {
  /** How many bytes of WAL a subscriber may lag before its slot is dropped. The standby must then copy again. */
  readonly slotBytesMax: number
  /** How long the rows of a range stay after this region has stopped following it, ms. */
  readonly deleteAfterMs: number
  /** How long commits wait for a synchronous standby that confirms nothing, ms. */
  readonly synchronousWaitMs: number
  /** How long a stream or slot may stand still before it is given up, ms. */
  readonly idleMs: number
  /**
   * How long a new owner waits for applications' transactions that began before its publications included the range,
   * ms.
   */
  readonly settleMs: number
  /** How long a step of a schema change tries to get its locks, ms. */
  readonly lockWaitMs: number
  /** How long a change of the schema may pause writes, ms. */
  readonly pauseMs: number
  /** How long running write transactions may go on when a move or a pause stops the writes, ms. Absent: the fence's default. */
  readonly writerGraceMs?: number
}

export const AGENT_LIMITS: AgentLimits = {
  slotBytesMax: 4 * 2 ** 30,
  deleteAfterMs: 600_000,
  synchronousWaitMs: 15_000,
  idleMs: 10_000,
  settleMs: 1_000,
  lockWaitMs: 30_000,
  pauseMs: 10_000,
}

/**
 * How long a source leaves an unused publication or slot alone, ms. A subscriber creates both before it records their
 * stream.
 */
export const STREAM_CREATION_GRACE_MS = 30_000

/** What the global tier, the consensus store of all regions, has recorded about this database's synchronous standby. */
export interface Recorded {
  /**
   * - `unknown`: the agent has not read the record yet.
   * - `none`: there is no record for this database.
   * - `alone`: commits may be acknowledged without the standby.
   * - `in-step`: commits wait for the standby, so it may take over automatically.
   */
  readonly state: 'unknown' | 'none' | 'alone' | 'in-step'
  readonly standby?: NodeId | undefined
  /**
   * Whether this run of the agent has written the record. If so, no delayed request of an earlier run can still change
   * it.
   */
  readonly isOwn?: boolean
}

/** The whole input of the planner: the control plane's orders, and the last poll of each database. */
export interface Facts {
  readonly self: NodeId
  /** The shards that this database is to own or replicate, sorted by key and without overlaps. */
  readonly assignments: readonly Assignment[]
  readonly local: DatabaseState
  /**
   * The state of every other database of the keyspace. A string says why it does not answer, and undefined means that a
   * poll is pending.
   */
  readonly peers: ReadonlyMap<NodeId, DatabaseState | string | undefined>
  readonly synchronousStandby: NodeId | undefined
  /** Whether the database refuses writes while its synchronous standby is away. */
  readonly isStrict?: boolean | undefined
  /** The global tier's record of the synchronous standby. Absent if the agent keeps none. */
  readonly recorded?: Recorded | undefined
  readonly limits: AgentLimits
  /**
   * Keys that a residency rule forbids in this region, and whose rows are to be deleted without the usual delay.
   * Sorted, without overlaps.
   */
  readonly forbidden?: readonly KeyRange[]
}

/** The LSN at which the transactions begin that a takeover has lost, and a slot that can decode them. */
export interface LostFrom {
  readonly slot: string
  readonly lsn: number
  /** Earlier commits are lost too if one of these restarts of the new owner's apply worker has skipped them. */
  readonly restarts?: Position['restarts']
}

/** The promotion of a physical standby at the source of a stream. */
export interface Promotion {
  /** The last LSN of the former primary that the promoted server has. */
  readonly endedLsn: number
  /** The time of the last heartbeat that the promoted server has. */
  readonly endedMs: number
  /** A range that includes all keys that the source owns, and the shard under which a loss is reported. */
  readonly owned: KeyRange & { readonly shard: ShardId }
  /** The copies that have exactly the former primary's rows, and whose owner is now the promoted server. */
  readonly copies: readonly StreamCopy[]
}

/** One change that an agent can make, with its arguments. */
export type Action =
  // Steps of an owner.
  //
  // Announces to the standbys that this database takes the shard's writes, and opens the fence if `opens` is set. `parts` are
  // the copies that it has of the shard's keys, from which the ownership continues.
  | {
      readonly kind: 'begin-ownership' | 'open-fence'
      readonly assignment: Assignment
      readonly parts: readonly (Ownership | StillCopy)[]
      readonly opens: boolean
      /** Set if only the region's lease is missing to open the fence. The lease may arrive while the step runs. */
      readonly lacksLease?: true
    }
  // The first stops the shard's writes for a move. The second joins the ownerships of merged ranges into one record.
  | {
      readonly kind: 'freeze-fence' | 'merge-ownerships'
      readonly assignment: Assignment
      readonly parts: readonly Ownership[]
    }
  // Stops the writes of a range that this database has lost, and records their end.
  | { readonly kind: 'retire-ownership'; readonly copy: Ownership }
  // The first makes the fence refuse all writes of the shard. The second deletes the fence's record of it.
  | { readonly kind: 'close-fence' | 'remove-fence-row'; readonly shard: ShardId }
  // Copies a range from a stopped copy of `peer`, for a new owner that has no complete copy. `isHome` marks the copy of the
  // global rows, which belong to no tenant and are read by all.
  | { readonly kind: 'fetch-rows'; readonly peer: NodeId; readonly from: StillCopy | Ownership; readonly isHome?: true }
  // Sends the mark at which a standby's permanent stream takes over from the stream of its initial copy.
  | { readonly kind: 'hand-over-keys'; readonly stream: string; readonly parts: readonly Ownership[] }
  // Steps of a standby.
  //
  // Records an empty copy for keys of which the tables have no rows.
  | { readonly kind: 'claim-keys'; readonly shard: ShardId; readonly keys: KeyRange }
  // Deletes the old rows, and starts the initial copy from the owner, `peer`.
  | { readonly kind: 'copy-rows'; readonly peer: NodeId; readonly ownership: Ownership; readonly isHome?: true }
  // Gives a complete but outdated copy up, as soon as a new copy from `peer` can begin.
  | {
      readonly kind: 'replace-copy'
      readonly peer: NodeId
      readonly ownership: Ownership
      readonly copy: Copy
      readonly why: string
    }
  // Both stop applying changes to a copy, and record its position. The second is for a removed standby.
  | { readonly kind: 'seal-copy' | 'unfollow-owner'; readonly copy: StreamCopy }
  // Makes an unfinished copy void.
  | { readonly kind: 'abandon-copy'; readonly copy: Copy; readonly why: string }
  // Makes a removed standby's copy void, if the region confirms that it is not needed.
  | { readonly kind: 'release-copy'; readonly copy: Copy }
  // Deletes the rows of a copy that is given up.
  | {
      readonly kind: 'delete-rows'
      readonly copy: Copy
      /** The last positions that the owners of the rows have announced. The step records them before it deletes. */
      readonly successors: readonly Position[]
      /** An owner of the rows. The deletion stops when it no longer answers, because it may return from a backup. */
      readonly peer?: NodeId
    }
  // Steps of a subscriber.
  //
  // Creates the permanent stream from `peer`. With `failover`, its slot is to survive a promotion there.
  | { readonly kind: 'create-stream'; readonly peer: NodeId; readonly failover: boolean }
  // These start or stop the subscription, or make it learn the tables that were added to its publication.
  | { readonly kind: 'start-stream' | 'stop-stream' | 'refresh-stream'; readonly stream: Stream }
  // Sets whether the apply worker flushes each commit at once (the subscription's `synchronous_commit`).
  | { readonly kind: 'set-flushing'; readonly stream: Stream; readonly flushes: boolean }
  // Replaces the slot of a promoted subscriber by one that reaches back to its position.
  | { readonly kind: 'rewind-stream'; readonly stream: Stream; readonly peer: NodeId }
  // Ends the stream of a `fetch-rows` step, once its rows have arrived.
  | { readonly kind: 'finish-fetch'; readonly stream: Stream; readonly peer: NodeId }
  // With `promotion`, it first lists the transactions that the stream has brought and the source has lost. It
  // may have to ask the source, which is then the `peer`.
  | {
      readonly kind: 'drop-stream'
      readonly stream: Stream
      readonly why: string
      readonly promotion?: Promotion
      readonly peer?: NodeId
    }
  // Steps for rows that may be the last copy.
  //
  // Reports lost writes that cannot be listed in the quarantine. With `keeps`, the rows stay until the operator drops
  // the entry.
  | {
      readonly kind: 'note-unlisted'
      readonly copy: VoidCopy
      readonly successor: Ownership | undefined
      readonly why: string
      readonly keeps: boolean
      /** With `keeps`: the present position of `successor`. */
      readonly peerAt?: Position | undefined
    }
  // Saves the rows that `peer` lacks, or has with other values, in the quarantine.
  | {
      readonly kind: 'save-rows'
      readonly copy: VoidCopy
      /**
       * The position of the rows of `peer`. If it is restored to an earlier one, the rows that were not saved may be
       * the last copy.
       */
      readonly peerAt: Position
      /** The ownership of `peer`. Undefined if this database is the owner, and will fetch the rows of `peer`. */
      readonly ownership: Ownership | undefined
      readonly peer: NodeId
      /** The position of the saved rows, if they are needed only until the database that wrote them answers again. */
      readonly at: Position | undefined
    }
  // Drops saved rows if their writes are known to be elsewhere (`isKnown`), and otherwise leaves them to the operator. `at`
  // identifies them by the JSON of their position.
  | { readonly kind: 'settle-saved'; readonly shard: ShardId; readonly at: string; readonly isKnown: boolean }
  // The step of a former owner: decodes the transactions that the new owner lacks into the quarantine.
  | {
      readonly kind: 'list-lost'
      /** The part of this database's ended ownership that `successor` now owns. */
      readonly copy: Ownership
      readonly successor: Ownership
      /** Where decoding begins. Undefined if nothing was lost, or the WAL is not available. */
      readonly from: LostFrom | undefined
      /** The position from which the rows can follow the new owner without a new copy, if the list turns out empty. */
      readonly unchanged: Position | undefined
      /** Why the list is not complete. */
      readonly gap: string | undefined
      /** With a `gap`: the rows that differ from the new owner's go into the quarantine, and no operator is waited for. */
      readonly savesRows?: boolean
    }
  // Steps for the whole database.
  //
  // Records the result of the check for a restore that follows each start of the server.
  | { readonly kind: 'set-standing'; readonly standing: Standing }
  /** Advances the sequences of a database that has lost commits past the ids that `peer` knows. `peers` are all other databases. */
  | { readonly kind: 'skip-used-ids'; readonly peer: NodeId; readonly peers: readonly NodeId[] }
  /** Advances the sequences past the ids that lost commits may have used, and that no database knows. */
  | { readonly kind: 'skip-unseen-ids' }
  /** Ends `force-open` for some shards. Each goes on under the lease of its assignments, or closes if it has none. */
  | { readonly kind: 'release-forced'; readonly released: ReadonlyMap<ShardId, readonly Assignment[]> }
  // Stop and resume the writes of all shards, as for a schema change.
  | { readonly kind: 'pause-writes' | 'resume-writes' }
  // These two add keys to the row filter of a publication, or remove them. `reader` is the database that subscribes to it.
  | {
      readonly kind: 'widen-filter'
      readonly name: string
      readonly reader?: NodeId
      readonly added: readonly KeyRange[]
    }
  | { readonly kind: 'narrow-filter'; readonly reader: NodeId; readonly keys: KeyRange }
  // The first waits for the transactions that began before the publication's filter was widened, which may be sent only in part.
  | { readonly kind: 'await-old-transactions' | 'drop-publication'; readonly name: string }
  // The retention slot has no subscriber. It retains the WAL from which lost transactions are decoded.
  | { readonly kind: 'create-retention-slot' }
  | { readonly kind: 'advance-retention-slot'; readonly lsn: number }
  // `overLimit`: the subscriber has lagged too far, and loses WAL that it needed. That is logged as a warning.
  | { readonly kind: 'drop-slot'; readonly name: string; readonly why: string; readonly overLimit: boolean }
  // Steps of synchronous mode. They change `synchronous_standby_names`, and its record in the global tier.
  | {
      readonly kind: 'set-synchronous'
      readonly names: string
      /** Set if the change can release waiting commits. The leases of these assignments are checked again right before it. */
      readonly assignments?: readonly Assignment[]
    }
  /** Shuts the fence, ends the commits that wait without acknowledging them, and only then resets the setting. */
  | { readonly kind: 'stop-writes' }
  /** Reads the global tier's record, which becomes {@link Facts.recorded}. */
  | { readonly kind: 'read-record' }
  /** Records that commits need not wait for `standby`. If that is undefined, the record is deleted. */
  | { readonly kind: 'record-alone'; readonly standby: NodeId | undefined }
  /** Records that commits wait for `standby`, through its `stream`. `names` is the value of `synchronous_standby_names`. */
  | { readonly kind: 'record-in-step'; readonly standby: NodeId; readonly stream: string; readonly names: string }

export type ActionOf<Kind extends Action['kind']> = Action & { readonly kind: Kind }

/** An action with the conditions for starting it. Each action can be interrupted at any point, and repeated. */
export type Step = Action & {
  /**
   * What the step locks: a key range, or a name such as that of a slot. Two steps with overlapping locks never run at
   * once.
   */
  readonly on: KeyRange | string
  /** The step starts only after every plan has included it for this long, with the same `progress`. */
  readonly afterMs?: number
  /**
   * A value such as a confirmed LSN. Each change restarts the delay, so the step runs only when progress has stopped.
   */
  readonly progress?: number
  /** A shorter delay that replaces `afterMs` while it is set. The time that the step has already waited counts. */
  readonly soonerMs?: number
}

/** Why nothing can be done for some keys, or for a stream. */
export interface Wait {
  readonly kind: 'wait'
  readonly on: Step['on']
  /** The cause and remedy, for the operator. Absent if the wait will end by itself in a moment. */
  readonly obstacle?: string
}

export type Planned = Step | Wait

/** The states of the other databases that answered their last poll. */
export const reachable = ({ peers }: Facts): DatabaseState[] =>
  [...peers.values()].filter((state) => typeof state === 'object')

/** The state of another database, or undefined if it has not answered. */
export function peerState({ peers }: Facts, node: NodeId): DatabaseState | undefined {
  const state = peers.get(node)
  return typeof state === 'object' ? state : undefined
}

/** A wait that names the databases that do not answer, if there are any. */
export function waitForPeers({ peers }: Facts, on: Step['on'], what: string): Wait {
  const silent = [...peers].flatMap(([node, state]) => (typeof state === 'string' ? [`${node}: ${state}`] : []))
  return { kind: 'wait', on, ...(silent.length > 0 && { obstacle: `${what}; no answer from ${silent.join('; ')}` }) }
}

/** The other databases' running ownerships, clipped to these keys. The latest generation comes first. */
export const ownershipsIn = (facts: Facts, keys: KeyRange): Ownership[] =>
  reachable(facts)
    .flatMap((state) => ledIn(state, keys))
    .toSorted((a, b) => b.position.generation - a.position.generation)

/** Whether every other database answers. */
export const allAnswer = (facts: Facts): boolean => reachable(facts).length === facts.peers.size
