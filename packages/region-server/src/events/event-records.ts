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
import type { Field } from '@meridian/topology'
import { compare, Cursor, OLD_LANE, parsePosition } from './event-position.ts'
import type { Position } from './event-position.ts'

/**
 * The events of the cluster, in the store of each region. A source is the global tier or a region, named as its audit log is.
 *
 *     /events/<source>/<slot>   StoredEvent; a new one replaces the oldest
 *     /events/<source>/head     SourceHead
 *
 * Each source has its own keys, so sources never compete for a commit, and a busy one pushes out only its own events.
 */
export const SLOTS = 500
export const GLOBAL_SOURCE = 'global'
export const HEAD = 'head'
export const NUMBERS_PER_MS = 100

export const headKey = (source: string): string => `${EVENTS_PREFIX}${source}/${HEAD}`
export const slotKey = (source: string, count: number): string => `${EVENTS_PREFIX}${source}/${count % SLOTS}`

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
  /**
   * Rises within its source, and follows `wallMs`. So a new store uses no number again, and two regions that publish the same
   * change of the global tier give it the same id. Below cluster version 5, it counts from 0.
   */
  readonly number: number
  /** Only of an event from below cluster version 5: the revision at which the global tier stored it. */
  readonly revision?: bigint | undefined
  /** The events that its publisher had. Every reader gets them before this one. */
  readonly seen?: Cursor | undefined
  /** When it was published, but later than all that it has `seen`. */
  readonly orderMs?: number | undefined
}

/** What it takes to resume at an event, or to tell that a reader has missed it. */
export interface Trace extends Position, Pick<StoredEvent, 'type' | 'seen'> {}

export const cursorField: Field<Cursor> = {
  write: ({ id }) => id,
  read: (id) => Cursor.parse(String(id)) ?? Cursor.BEGINNING,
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
  revision: optional(counter()),
  seen: optional(cursorField),
  orderMs: optional(upTo(WALL_MS_MAX)),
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

/** How far a source has come. It is written with its events, and compared, so a store has each once. */
export interface SourceHead {
  /** Tells the stores of a region apart: a new one counts its revisions from 1. */
  readonly store: string
  /** Of the last audit record whose events are published. */
  readonly revision: bigint
  /** Counts the events that this store has had of the source. */
  readonly next: number
  /** By type: the id of the last event that was replaced, and after a space what it has `seen`. */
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

export const firstHead = (store: string): SourceHead => ({ store, revision: 0n, next: 0, dropped: {}, leases: {} })

export const droppedOf = ({ dropped }: SourceHead): Trace[] =>
  Object.entries(dropped).flatMap(([type, stored]) => {
    const [id = '', seen = ''] = stored.split(' ')
    const position = parsePosition(id)
    return position === undefined ? [] : { ...position, type, seen: Cursor.parse(seen) }
  })

/** Keeps the last event of each type. */
export function withDropped(head: SourceHead, events: readonly Trace[]): SourceHead {
  const entries = [...droppedOf(head), ...events]
    .toSorted((a, b) => Number(b.lane === OLD_LANE) - Number(a.lane === OLD_LANE) || compare(a, b))
    .map(({ type, id, seen }) => [type, seen === undefined ? id : `${id} ${seen.id}`] as const)
  return { ...head, dropped: Object.fromEntries(entries) }
}
