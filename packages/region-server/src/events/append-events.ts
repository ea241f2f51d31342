import type { Operation } from '@meridian/store'
import type { EventLog } from './event-log.ts'
import { eventCodec, headCodec, headKey, NUMBERS_PER_MS, slotKey, withDropped } from './event-records.ts'
import type { EventFacts, SourceHead, StoredEvent } from './event-records.ts'

/** An event from further in the future does not raise the `orderMs` of others, ms. */
const AHEAD_MS_MAX = 60_000

/** Puts events into the next slots of their source. @param head as it is to be stored, but without these events */
export function appended(log: EventLog, source: string, head: SourceHead, events: readonly StoredEvent[]): Operation[] {
  const puts = events.map((event, at): Operation => ({
    kind: 'put',
    key: slotKey(source, head.next + at),
    value: eventCodec.encode(event),
  }))
  const replaced = puts.flatMap(({ key }) => log.at(key) ?? [])
  const next = withDropped({ ...head, next: head.next + events.length }, replaced)
  return [...puts, { kind: 'put', key: headKey(source), value: headCodec.encode(next) }]
}

/** Gives new events of a source their places. */
export function numbered(log: EventLog, source: string, events: readonly EventFacts[], nowMs: number): StoredEvent[] {
  const lastMs = log.all.at(-1)?.stored.orderMs ?? 0
  const orderMs = Math.round(Math.max(nowMs, Math.min(lastMs + 1, nowMs + AHEAD_MS_MAX)))
  let number = log.end.in(source)?.number ?? 0
  return events.map((event) => {
    number = Math.max(number + 1, event.wallMs * NUMBERS_PER_MS)
    return { ...event, number, orderMs, seen: log.end }
  })
}
