/**
 * Leases, takeovers, elections and actions of controllers. Each process records its own; a witness of the store records elections.
 *
 * `localMs`, `sentLocalMs` and `deadlineMs` are times of the process's own clock, which faults may change. `t` is a time of the
 * recorder's clock, which has no faults. Counters are text.
 */
export type AuthorityEvent =
  | RegionLeaseRenewEvent
  | RegionLeaseAckEvent
  | RegionLeaseConfirmEvent
  | RegionLeaseCommitEvent
  | NodeLeaseRenewEvent
  | NodeLeaseAckEvent
  | TakeObserveEvent
  | TakeCommitEvent
  | SurrenderEvent
  | ElectEvent
  | StoreLedEvent
  | ControllerActEvent

/** An agent sent a renewal of its region lease, with this new `counter`. */
export interface RegionLeaseRenewEvent {
  readonly kind: 'rl.renew'
  readonly region: string
  readonly term: string
  readonly counter: string
  /** The agent's clock before it sent. */
  readonly sentLocalMs: number
}

/** G acknowledged the renewal as committed. */
export interface RegionLeaseAckEvent {
  readonly kind: 'rl.ack'
  readonly region: string
  readonly term: string
  readonly counter: string
  readonly sentLocalMs: number
  readonly localMs: number
  /** Length of the region lease (L_R). The agent counts it from `sentLocalMs`. */
  readonly leaseMs: number
  /** Revision of the commit. */
  readonly rev: string
}

/** A node received the rest of its region's lease, for these ranges. `proc` is the node's. */
export interface RegionLeaseConfirmEvent {
  readonly kind: 'rl.confirm'
  readonly node: string
  readonly region: string
  /** The node's clock before it asked. */
  readonly sentLocalMs: number
  readonly localMs: number
  /** The node counts this from `sentLocalMs`. */
  readonly remainingMs: number
  readonly ranges: readonly RangeGenerationText[]
}

export interface RangeGenerationText {
  readonly range: number
  readonly gen: string
}

/** A witness of G saw this record of a region lease. */
export interface RegionLeaseCommitEvent {
  readonly kind: 'rl.commit'
  readonly inc: string
  readonly rev: string
  readonly region: string
  readonly term: string
  readonly counter: string
  readonly status: 'live' | 'silent' | 'barred'
}

export interface NodeLeaseRenewEvent {
  readonly kind: 'nl.renew'
  readonly node: string
  readonly nodeEpoch: string
  readonly counter: string
  readonly sentLocalMs: number
}

/** The region's store committed the renewal, and the controller granted `leaseMs`; 0 grants nothing. */
export interface NodeLeaseAckEvent {
  readonly kind: 'nl.ack'
  readonly node: string
  readonly nodeEpoch: string
  readonly counter: string
  readonly sentLocalMs: number
  readonly localMs: number
  /** Length of the node lease (L_N). The node counts it from `sentLocalMs`. */
  readonly leaseMs: number
  /** Time of sending, on the clock of `t`. Absent if not known. */
  readonly sentAt?: number
  /** The renewal said that the node does not rely on this lease. */
  readonly forgone?: boolean
}

/** Instead of a counter: a large region keeps them in the memory of its controller, where no witness sees them. */
export const UNLISTED = 'unlisted'

/**
 * A right that can be taken or surrendered: `region:eu` (the region lease), `node:eu-n1` (the node epoch), `range:7` (the
 * ownership) or `shard:7.0` (the leadership).
 */
export type Holding = `region:${string}` | `node:${string}` | `range:${string}` | `shard:${string}`

/** Before a takeover, a linearizable read showed that `what` has this `counter`. */
export interface TakeObserveEvent {
  readonly kind: 'take.observe'
  readonly who: string
  readonly what: Holding
  readonly counter: string
  readonly localMs: number
}

/** A takeover was committed: the former holder of `what` lost it. */
export interface TakeCommitEvent {
  readonly kind: 'take.commit'
  readonly who: string
  readonly what: Holding
  /** The counter that ended: the term of a region, the epoch of a node, the generation of a range, the token of a shard. */
  readonly under: string
  /** The renewal counter that the transaction compared, or `UNLISTED`. Empty if the holder had surrendered. */
  readonly counter: string
  readonly localMs: number
  /** Time of sending, on the clock of `t`. Absent if not known. */
  readonly sentAt?: number
  /**
   * When a renewal that forgoes its lease last reached a server, on the clock of `t`. Absent if none did, or if the node has refused
   * no call of `who`.
   */
  readonly forgoneAt?: number
  /** An operator forced it, so silence was not required. */
  readonly forced: boolean
  readonly approvals: readonly string[]
  readonly rev: string
}

/** The holder surrendered `what`, durably. `under` is its term, epoch, generation or token. */
export interface SurrenderEvent {
  readonly kind: 'surrender'
  readonly who: string
  readonly what: Holding
  readonly under: string
}

/** A candidate's key was created or deleted at this revision. Of the existing keys of a role, the one with the lowest `elect` leads. */
export interface ElectEvent {
  readonly kind: 'elect'
  /** `g`, or a region. */
  readonly tier: string
  readonly inc: string
  readonly rev: string
  readonly role: string
  /** Create revision of the key. */
  readonly elect: string
  readonly phase: 'stood' | 'left'
}

/** A store got another leader. */
export interface StoreLedEvent {
  readonly kind: 'store.led'
  readonly tier: string
  readonly term: string
  /** How long the store had no leader and answered no request, ms. 0 if the leadership was transferred. */
  readonly awayMs: number
}

/** An action that only the leader of a role may do. */
export interface ControllerActEvent {
  readonly kind: 'ctl.act'
  /** Tier of the election: `g`, or a region. */
  readonly tier: string
  readonly role: string
  /** The election of the leader: create revision of its key. */
  readonly elect: string
  readonly op: string
  readonly opSeq: string
  /** `commit` for a transaction, otherwise the action outside the store, such as `freeze` or `notify`. */
  readonly effect: string
  readonly target: string
  /** The result as text: equal texts mean equal results. For a committed transaction, its `rev`. */
  readonly result: string
  readonly outcome: 'accepted' | 'refused' | 'unknown'
  /** `inc` and `rev` of an accepted commit, otherwise empty. */
  readonly inc: string
  readonly rev: string
}
