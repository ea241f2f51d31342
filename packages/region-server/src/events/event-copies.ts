import type { CopyEventsResponse, EventRecord } from '@meridian/protocol'
import type { Operation } from '@meridian/store'
import { appended } from './append-events.ts'
import { loggedEvent, mayTell } from './event-log.ts'
import type { EventLog, LoggedEvent } from './event-log.ts'
import { Cursor } from './event-position.ts'
import type { Position } from './event-position.ts'
import { droppedOf, eventCodec, headCodec, withDropped } from './event-records.ts'
import type { SourceHead, StoredEvent } from './event-records.ts'

/** With the heads and the states of all webhooks, they fit into one transaction. */
const PAGE_EVENTS = 50

type Page = Pick<CopyEventsResponse, 'events' | 'heads' | 'more' | 'end'>

export const wireRecord = (name: string, value: Uint8Array): EventRecord => ({ name, value: Buffer.from(value) })

/** The first events that another region lacks. @param only a lane; empty: all */
export function pageFor(log: EventLog, after: Cursor, only: string): Page {
  const lacking = log.all.filter((event) => !after.covers(event) && (only === '' || event.lane === only))
  return {
    events: lacking.slice(0, PAGE_EVENTS).map(({ source, stored }) => wireRecord(source, eventCodec.encode(stored))),
    heads: [...log.heads].map(([source, head]) => wireRecord(source, headCodec.encode(head))),
    more: lacking.length > PAGE_EVENTS,
    end: log.end.id,
  }
}

/**
 * What a region stores of the page of another one.
 *
 * @param only the lane of a confined region, which is believed about no other; empty: all
 * @throws Error if a record is damaged
 */
export function copiedEvents(log: EventLog, page: Page, only: string): Operation[] {
  const isBelieved = ({ lane }: Pick<Position, 'lane'>): boolean => only === '' || lane === only
  const end = Cursor.parse(page.end) ?? Cursor.BEGINNING
  const kept = new Cursor(log.all)
  const lacking = page.events
    .map(({ name, value }) => loggedEvent(name, eventCodec.decode(value)))
    .filter((event) => isBelieved(event) && mayTell(event.source, event.type) && !kept.covers(event))
  return page.heads.flatMap(({ name: source, value }) => {
    if (!isBelieved({ lane: source })) return []
    const theirs = headCodec.decode(value)
    const ours = log.heads.get(source)
    const events = lacking.filter((event) => event.source === source)
    const lead = (end.in(source)?.number ?? 0) - (log.end.in(source)?.number ?? 0)
    const base = ours ?? { ...theirs, revision: 0n, next: 0, dropped: {} }
    // A publisher goes on from the head. So it must not count audit records whose events are still to be copied.
    const isFurther = !page.more && (lead === 0 ? hasReadMore(theirs, base) : lead > 0)
    if (events.length === 0 && !isFurther) return []
    const missed = droppedOf(theirs).filter((event) => isBelieved(event) && !kept.covers(event))
    const head = withDropped(isFurther ? { ...theirs, next: base.next, dropped: base.dropped } : base, missed)
    const stored = events.map((event) => (only === '' ? event.stored : withinLog(log, event)))
    return appended(log, source, head, stored)
  })
}

const hasReadMore = (a: SourceHead, b: SourceHead): boolean => a.store === b.store && a.revision > b.revision

/** Whoever resumes at an event skips what it has `seen`. That must be nothing that is yet to come. */
function withinLog({ end }: EventLog, { stored, seen }: LoggedEvent): StoredEvent {
  const positions = (seen?.positions ?? []).flatMap((each) => (end.covers(each) ? each : (end.in(each.lane) ?? [])))
  return { ...stored, seen: new Cursor(positions) }
}
