import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { EventServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { MeridianError, quoted } from '@meridian/topology'
import { badField } from '../request-fields.ts'
import type { Changes } from './changes.ts'
import type { EventExchange } from './event-exchange.ts'
import type { EventLog, LoggedEvent } from './event-log.ts'
import { compare, Cursor, parsePosition } from './event-position.ts'
import type { Position } from './event-position.ts'
import { NUMBERS_PER_MS } from './event-records.ts'
import { checkedTypes, typeFilter } from './event-types.ts'
import { toWireEvent } from './wire-event.ts'

const [PAGE_SIZE, PAGE_SIZE_MAX] = [100, 1000]
/** A silent stream says after this time that it lives, ms. */
const HEARTBEAT_MS = 15_000
/** How long a stream waits for the copy of the event at which it resumes, ms. */
const COPY_MS = 3000
const AGE_MS_MAX = 2 ** 32 - 1

export interface EventParts {
  readonly events: EventLog
  readonly eventChanges: Changes
  readonly eventExchange: Pick<EventExchange, 'answer'>
  readonly ownership: { catchUp(signal: AbortSignal): Promise<unknown> }
  readonly clock: Clock
  /** Aborts when the server begins to stop. */
  readonly closing: AbortSignal
}

export function eventHandlers(parts: () => EventParts): HandlersOf<typeof EventServiceDefinition> {
  const ageMs = (): number => {
    const { globalView, regionMirror } = parts().events.store.tiers
    return Math.min(AGE_MS_MAX, Math.round(Math.max(globalView.mirror.ageMs(), regionMirror.ageMs())))
  }
  return {
    listEvents: ({ types, pageSize, pageToken }) => {
      const { events } = parts()
      const wants = typeFilter(checkedTypes(types))
      const rest = pageToken === '' ? events.all : before(events.all, given('pageToken', pageToken))
      const older = rest.filter(({ type }) => wants(type))
      const page = older.slice(-Math.min(pageSize || PAGE_SIZE, PAGE_SIZE_MAX)).toReversed()
      return Promise.resolve({
        events: page.map(({ id, facts }) => toWireEvent(id, facts)),
        nextPageToken: page.length < older.length ? (page.at(-1)?.id ?? '') : '',
        lastEventId: events.end.id,
        ageMs: ageMs(),
      })
    },

    streamEvents: async function* ({ types, lastEventId }, call) {
      const { events, eventChanges, clock, closing } = parts()
      const wants = typeFilter(checkedTypes(types))
      using ended = new LinkedAbort(call.signal, closing)
      let cursor = lastEventId === '' ? events.end : await resumed(parts(), lastEventId, ended.signal)
      for (let sentMs = -Infinity; ;) {
        ended.signal.throwIfAborted()
        if (events.missed(cursor, wants).length > 0) throw tooOld(cursor.id)
        if (clock.nowMs() - sentMs >= HEARTBEAT_MS) {
          yield { id: cursor.id, event: undefined, ageMs: ageMs() }
          sentMs = clock.nowMs()
          continue
        }
        const [next] = events.after(cursor, wants)
        if (next === undefined) {
          const { end } = events
          await eventChanges.until(() => events.end !== end, ended.signal, sentMs + HEARTBEAT_MS - clock.nowMs())
          continue
        }
        cursor = cursor.past([next])
        yield { id: cursor.id, event: toWireEvent(next.id, next.facts), ageMs: ageMs() }
        sentMs = clock.nowMs()
      }
    },

    copyEvents: (request, { signal }) => parts().eventExchange.answer(request, signal),
  }
}

/** The events that are listed before one. If that one is gone, its time decides. */
function before(all: readonly LoggedEvent[], position: Position): readonly LoggedEvent[] {
  const at = all.findIndex(({ id }) => id === position.id)
  if (at >= 0) return all.slice(0, at)
  return all.filter((event) =>
    event.lane === position.lane ? compare(event, position) < 0 : event.facts.wallMs * NUMBERS_PER_MS < position.number,
  )
}

/** @throws MeridianError INVALID_ARGUMENT */
function given(field: string, id: string): Position {
  const position = parsePosition(id)
  if (position !== undefined) return position
  throw badField(field, `${quoted(id)} is no id of an event; pass one as you got it`)
}

/** @throws MeridianError INVALID_ARGUMENT; COMPACTED; UNAVAILABLE if this server is behind and cannot catch up */
async function resumed(parts: EventParts, id: string, signal: AbortSignal): Promise<Cursor> {
  const { events, eventChanges, ownership } = parts
  const cursor = Cursor.parse(id)
  const positions = cursor?.positions ?? [given('lastEventId', id)]
  // One is enough: the last events of a lost region may have reached the reader, but not this region.
  const isKnown = (): boolean => positions.length === 0 || positions.some((each) => events.mayHave(each))
  // The server that gave the id may be ahead of this one.
  await eventChanges.until(isKnown, signal, COPY_MS)
  if (!isKnown()) await ownership.catchUp(signal)
  if (!isKnown())
    throw new MeridianError(
      'COMPACTED',
      `this region has no event ${id}: it is of another cluster, or was lost with the store that had it. ${START_OVER}`,
    )
  if (cursor !== undefined) return cursor
  const event = [...events.all, ...events.dropped].find((each) => each.id === id)
  if (event?.seen === undefined) throw tooOld(id)
  return event.seen.past([event])
}

const START_OVER = 'List the events, and follow from the end of the list.'

const tooOld = (id: string): MeridianError =>
  new MeridianError('COMPACTED', `the id ${id} is too old: events after it are no longer kept. ${START_OVER}`)
