import type { EventFacts } from './event-records.ts'

/** An event names the first of its ranges, shards or nodes: at most so many, in about so many characters. */
const [ITEMS_MAX, ITEM_CHARS_MAX] = [20, 2000]
/** They come by the thousand in a takeover, an evacuation or a drain. */
const BULK = new Set(['owner.changed', 'leader.changed'])

/** Events that wait for their commit. Those of one type and one cause become one. */
export class PendingEvents {
  readonly #events: EventFacts[] = []

  /** The oldest first. */
  get events(): readonly EventFacts[] {
    return this.#events
  }

  /** Whether one of them must not wait for more of its kind. */
  get isUrgent(): boolean {
    return this.#events.some(({ type }) => !BULK.has(type))
  }

  add(event: EventFacts): void {
    const at = this.#partnerOf(event)
    // The sum goes to the end: it must not come before an event that caused a part of it.
    const [earlier] = at === undefined ? [] : this.#events.splice(at, 1)
    this.#events.push(summed(earlier, event))
  }

  /** Looks back only until an event that may say the opposite about the same range or node. */
  #partnerOf(event: EventFacts): number | undefined {
    const things = thingsOf(event)
    if (things === undefined) return undefined
    for (let at = this.#events.length - 1; at >= 0; at -= 1) {
      const other = this.#events[at]
      if (other === undefined || thingsOf(other) !== things) continue
      if (other.type !== event.type || !haveOneCause(other, event)) return undefined
      if (other.from === event.from && other.to === event.to) return at
    }
    return undefined
  }
}

/** Assignments have no kind, and each batch of them has its own operation. No range leaves a region twice without a return. */
const haveOneCause = (a: EventFacts, b: EventFacts): boolean =>
  a.kind === b.kind && (a.kind === undefined ? a.from === b.from : a.operation === b.operation)

const thingsOf = (event: EventFacts): string | undefined =>
  (['ranges', 'shards', 'nodes'] as const).find((name) => event[name] !== undefined)

function summed(earlier: EventFacts | undefined, event: EventFacts): EventFacts {
  return {
    ...event,
    operation: earlier === undefined || earlier.operation === event.operation ? event.operation : undefined,
    count: earlier === undefined ? event.count : (earlier.count ?? 0) + (event.count ?? 0),
    more: earlier?.more === true || event.more === true ? true : undefined,
    ranges: firstOf(earlier?.ranges, event.ranges),
    shards: firstOf(earlier?.shards, event.shards),
    nodes: firstOf(earlier?.nodes, event.nodes),
  }
}

function firstOf<T>(earlier: readonly T[] = [], later: readonly T[] | undefined): readonly T[] | undefined {
  if (later === undefined) return undefined
  if (earlier.length >= ITEMS_MAX) return earlier
  const items = [...earlier]
  for (const item of later) {
    if (items.length >= ITEMS_MAX || JSON.stringify(items).length >= ITEM_CHARS_MAX) break
    items.push(item)
  }
  return items
}
