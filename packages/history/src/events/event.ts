import type { AuthorityEvent } from './authority-event.ts'
import type { ClockEvent } from './clock-event.ts'
import type { DrillEvent } from './drill-event.ts'
import type { FeedEvent } from './feed-event.ts'
import type { MoveEvent } from './move-event.ts'
import type { RequestEvent } from './request-event.ts'
import type { RunEvent } from './run-event.ts'
import type { SchemaEvent } from './schema-event.ts'
import type { ShardEvent } from './shard-event.ts'
import type { SqlEvent } from './sql-event.ts'
import type { StoreEvent } from './store-event.ts'
import type { TransactionEvent } from './transaction-event.ts'

/**
 * The events of a history, one JSON object per line. Counters are text, because JSON has no 64-bit integers: tokens as `g41.e3`,
 * indexes in decimal. Values are marks (see `valueMark`): two marks are equal if the values are.
 *
 * `t` is the time of recording, in nanoseconds of the host's monotonic clock. An answer is recorded after it arrived. `t0` is
 * the time before the request was sent. All processes of a machine share this clock. So if one operation ended (`t`) before
 * another began (`t0`), their order is known.
 */
export type HistoryEvent = Stamp & HistoryEntry

/** An event without its stamp, which the recorder adds. */
export type HistoryEntry =
  | WriteEvent
  | AttemptEvent
  | RefusedEvent
  | ResendEvent
  | ProbeEvent
  | FollowEvent
  | CountEvent
  | SampleEvent
  | LeaderEvent
  | ServedEvent
  | RowEvent
  | ScanEvent
  | CommitEvent
  | CanaryEvent
  | CalibrationEvent
  | ActEvent
  | FaultEvent
  | StoreEvent
  | AuthorityEvent
  | RequestEvent
  | ShardEvent
  | MoveEvent
  | SchemaEvent
  | FeedEvent
  | ClockEvent
  | RunEvent
  | TransactionEvent
  | SqlEvent
  | DrillEvent

export interface Stamp {
  readonly t: number
  /** The process that recorded the event. `pinc` counts its lives. */
  readonly proc: string
  readonly pinc: number
  /** Counts from 1 in each life of a process, without gaps. A missing number makes the history void. */
  readonly seq: number
  /** The act of the demo that was running. */
  readonly act: string
}

/** The outcome of a write, as its client knows it. `failed`: it had no effect. `unknown`: it may have had one. */
export interface WriteEvent {
  readonly kind: 'write'
  readonly client: string
  readonly t0: number
  readonly keyspace: string
  readonly key: string
  readonly value: string
  readonly status: 'ok' | 'failed' | 'unknown'
  /** Empty if the write had no route and was never sent. */
  readonly session: string
  readonly sequence: string
  /** `shard`, `index` and `token` are from the answer. Empty unless `ok`. */
  readonly shard: string
  readonly index: string
  readonly token: string
  /** An earlier attempt was already applied, and the answer came from the table of duplicates. */
  readonly duplicate: boolean
  /** Empty if `ok`. */
  readonly code: string
}

/** A request was sent to a node. */
export interface AttemptEvent {
  readonly kind: 'attempt'
  readonly client: string
  readonly operation: string
  readonly shard: string
  readonly node: string
  readonly token: string
}

/** A request was refused or not answered. */
export interface RefusedEvent {
  readonly kind: 'refused'
  readonly client: string
  readonly operation: string
  readonly shard: string
  readonly node: string
  readonly token: string
  readonly code: string
  /** The refusal had a newer record, and the client's map now uses it. */
  readonly adopted: boolean
}

/** An acknowledged write was sent again with the same session and sequence, after a failover. */
export interface ResendEvent {
  readonly kind: 'resend'
  readonly shard: string
  readonly session: string
  readonly sequence: string
  readonly index: string
  readonly duplicate: boolean
}

/** A request was sent directly to a former leader, under its old token. */
export interface ProbeEvent {
  readonly kind: 'probe'
  readonly node: string
  readonly shard: string
  readonly token: string
  readonly operation: 'write' | 'read-quorum' | 'read-lease'
  /** What a write tried to store, so that the final state can be searched for it. Empty for reads. */
  readonly key: string
  readonly value: string
  /** `answered`: the node executed the request. `refused`: it had no effect. `unknown`: there was no definite answer. */
  readonly outcome: 'answered' | 'refused' | 'unknown'
  /** Empty if answered. */
  readonly code: string
}

/** A write of a client whose map no longer followed the feed, with the number of its attempts. */
export interface FollowEvent {
  readonly kind: 'follow'
  readonly client: string
  readonly shard: string
  /** Token of the client's map before the write. */
  readonly stale: string
  /** Token under which the write was acknowledged. Empty if it was not. */
  readonly served: string
  readonly attempts: number
  readonly refusals: number
  readonly adoptions: number
  /** Bytes that the client exchanged with region servers. */
  readonly controlBytes: number
}

export interface CountEvent {
  readonly kind: 'count'
  readonly country: string
  readonly expected: number
  readonly counted: number
}

export interface SampleEvent {
  readonly kind: 'sample'
  readonly key: string
  readonly expected: string
  /** Empty if the key did not exist. */
  readonly found: string
}

/** The leader of a shard, just before a fault stops it. */
export interface LeaderEvent {
  readonly kind: 'leader'
  readonly shard: string
  readonly node: string
  readonly token: string
}

/** The first write of a shard that was acknowledged after a fault stopped its leader. */
export interface ServedEvent {
  readonly kind: 'served'
  readonly shard: string
  readonly token: string
  /** From the fault to the acknowledgement. */
  readonly afterMs: number
}

/** One row of the final state. It is read from the leaders with quorum reads after everything has ended. */
export interface RowEvent {
  readonly kind: 'row'
  readonly keyspace: string
  readonly key: string
  readonly value: string
  readonly index: string
}

/** The read of a keyspace's final state is complete. Only then does a missing row prove a loss. */
export interface ScanEvent {
  readonly kind: 'scan'
  readonly keyspace: string
  readonly rows: number
}

/** One measured cell of the latency tax. */
export interface CommitEvent {
  readonly kind: 'commit'
  readonly client: string
  readonly leader: string
  readonly floorMs: number
  readonly operationP50Ms: number
  readonly rawP50Ms: number
  readonly samples: number
}

export interface CanaryEvent {
  readonly kind: 'canary'
  readonly pair: string
  readonly ok: boolean
  readonly leaks: number
  readonly healed: boolean
}

export interface CalibrationEvent {
  readonly kind: 'calibration'
  readonly source: string
  readonly target: string
  readonly nominalMs: number
  readonly measuredMs: number
  readonly withinBound: boolean
  /** The fastest round trip. A busy machine raises the median, and hardly this. */
  readonly minMs?: number
}

export interface ActEvent {
  readonly kind: 'act'
  readonly name: string
  readonly phase: 'begin' | 'end' | 'failed'
}

export interface FaultEvent {
  readonly kind: 'fault'
  readonly fault: 'kill' | 'pause' | 'resume' | 'restart' | 'deaf' | 'hand-over'
  readonly target: string
}

/** Events of one kind. */
export type EventOf<K extends HistoryEntry['kind']> = Stamp & Extract<HistoryEntry, { kind: K }>

export type EventKind = HistoryEntry['kind']

/** The events of a history by their kind, until more are recorded. Dozens of checkers ask for them. */
const byKind = new WeakMap<readonly HistoryEvent[], { length: number; events: Map<EventKind, HistoryEvent[]> }>()

export function eventsOf<K extends EventKind>(history: readonly HistoryEvent[], kind: K): readonly EventOf<K>[] {
  let known = byKind.get(history)
  if (known?.length !== history.length) {
    known = { length: history.length, events: Map.groupBy(history, (event) => event.kind) }
    byKind.set(history, known)
  }
  // `kind` determines the type, but the compiler cannot narrow the intersection.
  return (known.events.get(kind) ?? []) as EventOf<K>[]
}
