import type { EventRange, EventShard } from '@meridian/protocol'
import {
  counter,
  EVENTS_PREFIX,
  flag,
  integer,
  list,
  object,
  optional,
  RecordCodec,
  text,
  textsByName,
} from '@meridian/topology'

/**
 * The events of the cluster, in the global tier. A source is the global tier or a region, named as its audit log is.
 *
 *     /events/<source>/<slot>   StoredEvent; a new one replaces the oldest
 *     /events/<source>/head     SourceHead
 *
 * Each source has its own keys, so sources never compete for a commit, and a busy one pushes out only its own events.
 */
export const SLOTS = 500
export const GLOBAL_SOURCE = 'global'
export const HEAD = 'head'

export const headKey = (source: string): string => `${EVENTS_PREFIX}${source}/${HEAD}`
export const slotKey = (source: string, number: number): string => `${EVENTS_PREFIX}${source}/${number % SLOTS}`

/** `ClusterEventData` in events.proto explains the fields. */
export interface EventFacts {
  /** An open text, so that every version passes on the events of a newer one. */
  readonly type: string
  readonly wallMs: number
  readonly region?: string | undefined
  readonly operation?: string | undefined
  readonly kind?: string | undefined
  readonly phase?: string | undefined
  readonly subject?: string | undefined
  readonly note?: string | undefined
  readonly from?: string | undefined
  readonly to?: string | undefined
  readonly count?: number | undefined
  readonly more?: boolean | undefined
  readonly left?: number | undefined
  readonly ranges?: readonly EventRange[] | undefined
  readonly shards?: readonly EventShard[] | undefined
  readonly nodes?: readonly string[] | undefined
}

export interface StoredEvent extends EventFacts {
  /** Counts the events of its source, from 0. */
  readonly number: number
}

/** The latest time that a `Date` can hold. */
const WALL_MS_MAX = 8.64e15
const COUNT_MAX = 2 ** 32 - 1

/** A confined region writes its own events, and nothing that it writes may break the answer to a reader. */
const upTo = (max: number) =>
  integer((value) => {
    if (value < 0 || value > max) throw new Error(`is not from 0 to ${max}`)
    return value
  })

export const eventCodec = new RecordCodec<StoredEvent>('event', {
  number: upTo(Number.MAX_SAFE_INTEGER),
  type: text(),
  wallMs: upTo(WALL_MS_MAX),
  region: optional(text()),
  operation: optional(text()),
  kind: optional(text()),
  phase: optional(text()),
  subject: optional(text()),
  note: optional(text()),
  from: optional(text()),
  to: optional(text()),
  count: optional(upTo(COUNT_MAX)),
  more: optional(flag),
  left: optional(upTo(COUNT_MAX)),
  ranges: optional(list(object<EventRange>({ keyspace: text(), rangeId: upTo(COUNT_MAX), start: text() }))),
  shards: optional(list(object<EventShard>({ shardId: text(), from: text(), to: text() }))),
  nodes: optional(list(text())),
})

/** How far a source has come. It is written with its events, and compared, so each is published exactly once. */
export interface SourceHead {
  /** Tells the stores of a region apart: a new one counts its revisions from 1. */
  readonly store: string
  /** Of the last audit record whose events are published. */
  readonly revision: bigint
  /** The number of the next event. */
  readonly next: number
  /** By type: the id of the last event that was replaced. */
  readonly dropped: Readonly<Record<string, string>>
  /** By region: the status of its lease that was last told. */
  readonly leases: Readonly<Record<string, string>>
}

export const headCodec = new RecordCodec<SourceHead>('head of events', {
  store: text(),
  revision: counter(),
  next: integer(),
  dropped: textsByName,
  leases: textsByName,
})
