import { EVENTS_PREFIX, regionOfLogName } from '@meridian/topology'
import { compare, Cursor, OLD_LANE, oldPosition, positionOf } from './event-position.ts'
import type { Position } from './event-position.ts'
import { droppedOf, eventCodec, GLOBAL_SOURCE, HEAD, headCodec, withDropped } from './event-records.ts'
import type { EventFacts, SourceHead, StoredEvent, Trace } from './event-records.ts'
import type { EventStore } from './event-store.ts'
import { isGlobalType } from './event-types.ts'
import type { TypeFilter } from './event-types.ts'

export interface LoggedEvent extends Trace {
  readonly source: string
  readonly stored: StoredEvent
  readonly facts: EventFacts
}

export function loggedEvent(source: string, stored: StoredEvent): LoggedEvent {
  const { type, revision, number, wallMs, seen } = stored
  const position = revision === undefined ? positionOf(source, number) : oldPosition(revision, number, wallMs)
  const facts = source === GLOBAL_SOURCE ? stored : { ...stored, region: regionOfLogName(source) }
  return { ...position, type, seen, source, stored, facts }
}

/** A region speaks only of itself, and only of what a region decides: it may be confined. */
export const mayTell = (source: string, type: string): boolean => source === GLOBAL_SOURCE || !isGlobalType(type)

/**
 * The events that this region keeps, as this server has applied them. A reader holds only its cursor. A record in the global tier
 * counts until the region has one with that key.
 */
export class EventLog implements Disposable {
  readonly store: EventStore
  readonly #events = new Map<string, LoggedEvent>()
  readonly #heads = new Map<string, SourceHead>()
  readonly #watch: Disposable
  #sorted: readonly LoggedEvent[] | undefined
  #dropped: readonly Trace[] | undefined
  #end: Cursor | undefined

  constructor(store: EventStore) {
    this.store = store
    for (const mirror of [store.tiers.globalView.mirror, store.tiers.regionMirror])
      for (const { key } of mirror.list(EVENTS_PREFIX)) this.#apply(key)
    this.#watch = store.watch([EVENTS_PREFIX], (keys) => keys.forEach((key) => this.#apply(key)))
  }

  /** The oldest first. Servers with the same events have the same order. */
  get all(): readonly LoggedEvent[] {
    return (this.#sorted ??= inOrder(this.#events.values()))
  }

  /** Of each source and type, the last event that is no longer kept. */
  get dropped(): readonly Trace[] {
    return (this.#dropped ??= [...this.#heads.values()].flatMap(droppedOf))
  }

  get end(): Cursor {
    return (this.#end ??= new Cursor([...this.dropped, ...this.all]))
  }

  /** By source. */
  get heads(): ReadonlyMap<string, SourceHead> {
    return this.#heads
  }

  /** The event in a slot. */
  at(key: string): LoggedEvent | undefined {
    return this.#events.get(key)
  }

  /** The wanted events that a reader has not had, the oldest first. */
  after(cursor: Cursor, wants: TypeFilter): LoggedEvent[] {
    return this.all.filter((event) => !cursor.covers(event) && wants(event.type))
  }

  /** Wanted events that a reader has not had, and that are no longer kept. */
  missed(cursor: Cursor, wants: TypeFilter): Trace[] {
    return this.dropped.filter((event) => !cursor.covers(event) && wants(event.type))
  }

  /** False if the position is surely none of this log. */
  mayHave(position: Position): boolean {
    return new Cursor(this.dropped).covers(position) || this.all.some(({ id }) => id === position.id)
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]()
  }

  #apply(key: string): void {
    const [source = '', slot] = key.slice(EVENTS_PREFIX.length).split('/')
    const [global, regional] = this.store.get(key)
    const record = regional ?? global
    this.#sorted = this.#dropped = this.#end = undefined
    if (slot === HEAD) this.#heads.delete(source)
    this.#events.delete(key)
    if (record === undefined) return
    try {
      if (slot === HEAD) {
        const head = headCodec.decode(record.value)
        const isPossible = ({ type, lane, revision }: Trace): boolean =>
          mayTell(source, type) && (record === regional || (lane === OLD_LANE && revision < record.modRevision))
        this.#heads.set(source, withDropped({ ...head, dropped: {} }, droppedOf(head).filter(isPossible)))
        return
      }
      const event = eventCodec.decode(record.value)
      const stored = record === regional ? event : { ...event, revision: record.modRevision, orderMs: undefined }
      if (mayTell(source, event.type)) this.#events.set(key, loggedEvent(source, stored))
    } catch {
      // No version writes such a record. The next commits of its source replace it.
    }
  }
}

/** By the time of publication, but never against the order of a lane: a cursor would skip events. */
function inOrder(events: Iterable<LoggedEvent>): LoggedEvent[] {
  const lanes = [...Map.groupBy(events, ({ lane }) => lane)].toSorted(([a], [b]) => (a < b ? -1 : 1))
  const timed = lanes.flatMap(([, own]) => {
    let orderMs = 0
    return own.toSorted(compare).map((event) => {
      orderMs = Math.max(orderMs, event.stored.orderMs ?? 0)
      return { event, orderMs }
    })
  })
  return timed.toSorted((a, b) => a.orderMs - b.orderMs).map(({ event }) => event)
}
