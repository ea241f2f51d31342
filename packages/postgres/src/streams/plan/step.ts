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

/** What the region wants of this node for one shard. */
export interface Assignment extends KeyRange {
  readonly shard: ShardId
  readonly rangeId: RangeId
  readonly generation: number
  readonly epoch: number
  /** `none`: the region owns the shard, but this life of the node does not lead it. */
  readonly role: 'leader' | 'standby' | 'none'
  /** With `none`: this life has not led it yet. A fence that an earlier life has opened stays open, under the region lease. */
  readonly isInherited?: boolean
  readonly freeze: OperationId | undefined
  /** The nodes of its standby regions, as far as the region knows them. */
  readonly learners: readonly NodeId[]
  /** The region lease is valid for it. */
  readonly leased: boolean
}

export interface AgentLimits {
  /** A slot whose reader is further behind, in bytes of WAL, is dropped. Its standby copies again. */
  readonly slotBytesMax: number
  /** How long the rows of a range stay after this region has stopped following it, ms. */
  readonly deleteAfterMs: number
  /** How long commits wait for a synchronous standby that confirms nothing, ms. */
  readonly synchronousWaitMs: number
  /** How long a stream or slot may stand still before it is given up, ms. */
  readonly idleMs: number
  /** How long a new ownership waits for transactions of applications that are older than the filters of its standbys, ms. */
  readonly settleMs: number
  /** How long a step of a schema tries to get its locks, ms. */
  readonly lockWaitMs: number
  /** How long a change of the schema may pause writes, ms. */
  readonly pauseMs: number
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

/** A reader makes a publication and a slot before it records their stream. The source leaves them alone for so long, ms. */
export const MAKING_MS = 30_000

/** What the global tier has recorded of this database's synchronous standby. See `SynchronousRecord` in the protocol. */
export interface Recorded {
  readonly state: 'unknown' | 'not-kept' | 'none' | 'alone' | 'in-step'
  readonly standby?: NodeId | undefined
  /** This life of the agent has written it. So no earlier request can still change it. */
  readonly isOwn?: boolean
}

/** All that the plan depends on. */
export interface Facts {
  readonly self: NodeId
  /** Sorted by key, without overlaps. */
  readonly assignments: readonly Assignment[]
  readonly local: DatabaseState
  /** Every other database of the pool. Undefined: it is not known now. A text: why it does not answer. */
  readonly peers: ReadonlyMap<NodeId, DatabaseState | string | undefined>
  readonly synchronousStandby: NodeId | undefined
  /** Without that standby, the database takes no writes. */
  readonly isStrict?: boolean | undefined
  /** Absent: nothing is recorded. */
  readonly recorded?: Recorded | undefined
  /** Set while commits wait for several streams: their `synchronous_standby_names`, and the LSN that all have confirmed. */
  readonly awaited?: { readonly names: string; readonly confirmed: number } | undefined
  readonly limits: AgentLimits
  /** Keys whose residency forbids this region, and whose deletion somebody waits for. Sorted, without overlaps. */
  readonly forbidden?: readonly KeyRange[]
}

/** Where in this database's WAL the transactions begin that another owner lacks, and a slot that has them. */
export interface LostFrom {
  readonly slot: string
  readonly lsn: number
}

export type Action =
  // An owner
  | {
      readonly kind: 'begin-ownership' | 'open-fence'
      readonly assignment: Assignment
      readonly parts: readonly (Ownership | StillCopy)[]
      readonly opens: boolean
      /** It would open if it had the lease. That may come while it runs. */
      readonly lacksLease?: true
    }
  | {
      readonly kind: 'freeze-fence' | 'merge-ownerships'
      readonly assignment: Assignment
      readonly parts: readonly Ownership[]
    }
  | { readonly kind: 'retire-ownership'; readonly copy: Ownership }
  | { readonly kind: 'close-fence' | 'remove-fence-row'; readonly shard: ShardId }
  | { readonly kind: 'fetch-rows'; readonly peer: NodeId; readonly from: StillCopy | Ownership; readonly isHome?: true }
  | { readonly kind: 'hand-over-keys'; readonly stream: string; readonly parts: readonly Ownership[] }
  // A standby
  | { readonly kind: 'claim-keys'; readonly shard: ShardId; readonly keys: KeyRange }
  // The global rows have a stream of their own: `isHome`.
  | { readonly kind: 'copy-rows'; readonly peer: NodeId; readonly ownership: Ownership; readonly isHome?: true }
  // Gives a complete copy up, once a copy of `ownership` can begin.
  | {
      readonly kind: 'replace-copy'
      readonly peer: NodeId
      readonly ownership: Ownership
      readonly copy: Copy
      readonly why: string
    }
  | { readonly kind: 'seal-copy' | 'unfollow-owner'; readonly copy: StreamCopy }
  | { readonly kind: 'abandon-copy'; readonly copy: Copy; readonly why: string }
  | { readonly kind: 'release-copy'; readonly copy: Copy }
  | {
      readonly kind: 'delete-rows'
      readonly copy: Copy
      /** Where the present owners of the rows began. The step records these positions before it deletes. */
      readonly successors: readonly Position[]
    }
  // The receiver of a stream
  | { readonly kind: 'create-stream'; readonly peer: NodeId; readonly failover: boolean }
  | { readonly kind: 'start-stream' | 'stop-stream' | 'refresh-stream'; readonly stream: Stream }
  | { readonly kind: 'set-flushing'; readonly stream: Stream; readonly flushes: boolean }
  | { readonly kind: 'finish-fetch'; readonly stream: Stream; readonly peer: NodeId }
  | { readonly kind: 'drop-stream'; readonly stream: Stream; readonly why: string }
  // Rows that may be the last copy
  | {
      readonly kind: 'note-unlisted'
      readonly copy: VoidCopy
      readonly successor: Ownership | undefined
      readonly why: string
      readonly keeps: boolean
      /** With `keeps`: the present position of `successor`. */
      readonly peerAt?: Position | undefined
    }
  | {
      readonly kind: 'save-rows'
      readonly copy: VoidCopy
      /** How far the rows of `peer` have come. If a restore goes back behind that, the unsaved rows may be the last ones. */
      readonly peerAt: Position
      /** Undefined: this database is the owner, and will fetch the rows of `peer`. */
      readonly ownership: Ownership | undefined
      readonly peer: NodeId
      /** Set if they are saved only until the database that wrote them is back. */
      readonly at: Position | undefined
    }
  | { readonly kind: 'settle-saved'; readonly shard: ShardId; readonly at: string; readonly isKnown: boolean }
  // A former owner
  | {
      readonly kind: 'list-lost'
      /** The part of a retired copy that `successor` has. */
      readonly copy: Ownership
      readonly successor: Ownership
      /** Undefined: there is nothing to decode. */
      readonly from: LostFrom | undefined
      /** The position of the rows if the list is empty. */
      readonly unchanged: Position | undefined
      /** Why the list is not complete. */
      readonly gap: string | undefined
    }
  // The database as a whole
  | { readonly kind: 'set-standing'; readonly standing: Standing }
  /** For each shard that leaves the order of `force-open`: the assignments whose lease it gets instead. */
  | { readonly kind: 'release-forced'; readonly released: ReadonlyMap<ShardId, readonly Assignment[]> }
  | { readonly kind: 'pause-writes' | 'resume-writes' }
  | {
      readonly kind: 'widen-filter'
      readonly name: string
      readonly reader?: NodeId
      readonly added: readonly KeyRange[]
    }
  | { readonly kind: 'narrow-filter'; readonly reader: NodeId; readonly keys: KeyRange }
  | { readonly kind: 'await-old-transactions' | 'drop-publication'; readonly name: string }
  | { readonly kind: 'create-spare' }
  | { readonly kind: 'advance-spare'; readonly lsn: number }
  | { readonly kind: 'drop-slot'; readonly name: string; readonly why: string; readonly overLimit: boolean }
  // Synchronous mode
  | { readonly kind: 'set-synchronous'; readonly names: string }
  /** Shuts the fence, ends the commits that wait without acknowledging them, and only then resets the setting. */
  | { readonly kind: 'stop-writes' }
  | { readonly kind: 'read-record' }
  /** Without a standby, the record is deleted. */
  | { readonly kind: 'record-alone'; readonly standby: NodeId | undefined }
  | { readonly kind: 'record-in-step'; readonly standby: NodeId; readonly stream: string; readonly names: string }

export type ActionOf<Kind extends Action['kind']> = Action & { readonly kind: Kind }

/** An action can be repeated, and stopped anywhere. Two steps on the same keys, or on the same thing, never run at once. */
export type Step = Action & {
  readonly on: KeyRange | string
  /** It runs only after it was planned for so long without a break, and with the same `progress`. */
  readonly afterMs?: number
  readonly progress?: number
  /** While this is set, it is due after this shorter time. The time for which it was planned before counts. */
  readonly soonerMs?: number
}

/** Why nothing can be done for some keys, or for a stream. */
export interface Wait {
  readonly kind: 'wait'
  readonly on: Step['on']
  /** For people. Absent: it ends by itself in a moment. */
  readonly obstacle?: string
}

export type Planned = Step | Wait

/** The databases of the pool that answer. */
export const reachable = ({ peers }: Facts): DatabaseState[] =>
  [...peers.values()].filter((state) => typeof state === 'object')

export function peerState({ peers }: Facts, node: NodeId): DatabaseState | undefined {
  const state = peers.get(node)
  return typeof state === 'object' ? state : undefined
}

/** A wait that names the databases that do not answer, if there are any. */
export function waitForPeers({ peers }: Facts, on: Step['on'], what: string): Wait {
  const silent = [...peers].flatMap(([node, state]) => (typeof state === 'string' ? [`${node}: ${state}`] : []))
  return { kind: 'wait', on, ...(silent.length > 0 && { obstacle: `${what}; no answer from ${silent.join('; ')}` }) }
}

/** The ownerships that run in other databases, inside these keys. The latest generation comes first. */
export const ownershipsIn = (facts: Facts, keys: KeyRange): Ownership[] =>
  reachable(facts)
    .flatMap((state) => ledIn(state, keys))
    .toSorted((a, b) => b.position.generation - a.position.generation)
