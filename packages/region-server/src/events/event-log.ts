import type { RecordChange } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import { EVENTS_PREFIX, regionOfLogName } from '@meridian/topology'
import { BEGINNING, compare, isAfter, parsePosition, positionOf } from './event-position.ts'
import type { Position } from './event-position.ts'
import { eventCodec, GLOBAL_SOURCE, HEAD, headCodec } from './event-records.ts'
import type { EventFacts } from './event-records.ts'
import { isGlobalType } from './event-types.ts'
import type { TypeFilter } from './event-types.ts'

export interface LoggedEvent extends Position {
  readonly facts: EventFacts
}

/** The events that the global tier keeps, as this server has applied them. A reader holds only its position. */
export class EventLog implements Disposable {
  readonly #events = new Map<string, LoggedEvent>()
  /** By the key of a head: for each type, the last event that was replaced. */
  readonly #dropped = new Map<string, readonly (readonly [string, Position])[]>()
  readonly #listeners = new Set<() => void>()
  readonly #unsubscribe: () => void
  #sorted: readonly LoggedEvent[] | undefined

  constructor(mirror: Pick<Mirror, 'list' | 'subscribe'>) {
    for (const record of mirror.list(EVENTS_PREFIX)) this.#apply(record)
    this.#unsubscribe = mirror.subscribe(({ changes }) => {
      const own = changes.filter(({ key }) => key.startsWith(EVENTS_PREFIX))
      for (const change of own) this.#apply(change)
      if (own.length > 0) for (const listener of this.#listeners) listener()
    })
  }

  /** The oldest first. */
  get all(): readonly LoggedEvent[] {
    return (this.#sorted ??= [...this.#events.values()].toSorted(compare))
  }

  get end(): Position {
    return this.all.at(-1) ?? BEGINNING
  }

  /** The event in a slot. */
  at(key: string): LoggedEvent | undefined {
    return this.#events.get(key)
  }

  /** The wanted events after a position, the oldest first. */
  after(position: Position, wants: TypeFilter): LoggedEvent[] {
    const { all } = this
    const first = all.findLastIndex((event) => !isAfter(event, position)) + 1
    return all.slice(first).filter(({ facts }) => wants(facts.type))
  }

  /** The last wanted event that is no longer kept. Whoever has not come that far has missed it. */
  lastDropped(wants: TypeFilter): Position {
    const dropped = [...this.#dropped.values()].flat().flatMap(([type, position]) => (wants(type) ? [position] : []))
    return dropped.toSorted(compare).at(-1) ?? BEGINNING
  }

  /** False if the position is surely none of this log. */
  mayHave(position: Position): boolean {
    const mayBeDropped = !isAfter(position, this.lastDropped(everything))
    return mayBeDropped || this.all.some(({ id }) => id === position.id)
  }

  /** Calls `listener` after each change. It must not throw. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }

  #apply({ key, value, modRevision }: RecordChange): void {
    const [source = '', slot] = key.slice(EVENTS_PREFIX.length).split('/')
    // A confined region writes only its own keys. So it speaks only of itself, and only of what a region decides.
    const mayTell = (type: string): boolean => source === GLOBAL_SOURCE || !isGlobalType(type)
    this.#sorted = undefined
    this.#events.delete(key)
    this.#dropped.delete(key)
    if (value === undefined) return
    try {
      if (slot === HEAD) {
        const dropped = Object.entries(headCodec.decode(value).dropped).flatMap(([type, id]) => {
          const position = parsePosition(id)
          return position !== undefined && position.revision < modRevision && mayTell(type)
            ? [[type, position] as const]
            : []
        })
        this.#dropped.set(key, dropped)
        return
      }
      const event = eventCodec.decode(value)
      const facts = source === GLOBAL_SOURCE ? event : { ...event, region: regionOfLogName(source) }
      if (mayTell(event.type)) this.#events.set(key, { ...positionOf(modRevision, event), facts })
    } catch {
      // No version writes such a record. The next commits of its source replace it.
    }
  }
}

const everything: TypeFilter = () => true
