import { InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { EventServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Mirror } from '@meridian/store/mirror'
import { MeridianError, quoted } from '@meridian/topology'
import { badField } from '../request-fields.ts'
import type { EventLog } from './event-log.ts'
import { isAfter, parsePosition } from './event-position.ts'
import type { Position } from './event-position.ts'
import { checkedTypes, typeFilter } from './event-types.ts'
import { toWireEvent } from './wire-event.ts'

const [PAGE_SIZE, PAGE_SIZE_MAX] = [100, 1000]
/** A silent stream says after this time that it lives, ms. */
const HEARTBEAT_MS = 15_000
const AGE_MS_MAX = 2 ** 32 - 1

export interface EventParts {
  readonly events: EventLog
  readonly globalView: { readonly mirror: Pick<Mirror, 'ageMs'> }
  readonly ownership: { catchUp(signal: AbortSignal): Promise<unknown> }
  readonly clock: Clock
  /** Aborts when the server begins to stop. */
  readonly closing: AbortSignal
}

export function eventHandlers(parts: () => EventParts): HandlersOf<typeof EventServiceDefinition> {
  const ageMs = (): number => Math.min(AGE_MS_MAX, Math.round(parts().globalView.mirror.ageMs()))
  return {
    listEvents: ({ types, pageSize, pageToken }) => {
      const { events } = parts()
      const wants = typeFilter(checkedTypes(types))
      const before = pageToken === '' ? undefined : given('pageToken', pageToken)
      const older = events.all.filter(
        (event) => wants(event.facts.type) && (before === undefined || isAfter(before, event)),
      )
      const page = older.slice(-Math.min(pageSize || PAGE_SIZE, PAGE_SIZE_MAX)).toReversed()
      return Promise.resolve({
        events: page.map(({ id, facts }) => toWireEvent(id, facts)),
        nextPageToken: page.length < older.length ? (page.at(-1)?.id ?? '') : '',
        lastEventId: events.end.id,
        ageMs: ageMs(),
      })
    },

    streamEvents: async function* ({ types, lastEventId }, call) {
      const { events, clock, closing } = parts()
      const wants = typeFilter(checkedTypes(types))
      using ended = new LinkedAbort(call.signal, closing)
      let position = lastEventId === '' ? events.end : await resumed(parts(), lastEventId, ended.signal)
      const pause = new InterruptibleSleep(clock)
      const unsubscribe = events.subscribe(() => pause.interrupt())
      try {
        for (let sentMs = -Infinity; ;) {
          ended.signal.throwIfAborted()
          if (isAfter(events.lastDropped(wants), position)) throw tooOld(position)
          if (clock.nowMs() - sentMs >= HEARTBEAT_MS) {
            yield { id: position.id, event: undefined, ageMs: ageMs() }
            sentMs = clock.nowMs()
            continue
          }
          const [next] = events.after(position, wants)
          if (next === undefined) {
            await pause.wait(Math.ceil(sentMs + HEARTBEAT_MS - clock.nowMs()), ended.signal)
            continue
          }
          position = next
          yield { id: next.id, event: toWireEvent(next.id, next.facts), ageMs: ageMs() }
          sentMs = clock.nowMs()
        }
      } finally {
        unsubscribe()
      }
    },
  }
}

/** @throws MeridianError INVALID_ARGUMENT */
function given(field: string, id: string): Position {
  const position = parsePosition(id)
  if (position !== undefined) return position
  throw badField(field, `${quoted(id)} is no id of an event; pass one as you got it`)
}

/** @throws MeridianError INVALID_ARGUMENT; COMPACTED; UNAVAILABLE if this server is behind and cannot catch up */
async function resumed({ events, ownership }: EventParts, id: string, signal: AbortSignal): Promise<Position> {
  const position = given('lastEventId', id)
  // The server that gave the id may be ahead of this one.
  if (!events.mayHave(position)) await ownership.catchUp(signal)
  if (events.mayHave(position)) return position
  throw new MeridianError(
    'COMPACTED',
    `this cluster has no event ${id}: it is of another cluster, or the global tier was recovered from an older copy. ${START_OVER}`,
  )
}

const START_OVER = 'List the events, and follow from the end of the list.'

const tooOld = ({ id }: Position): MeridianError =>
  new MeridianError('COMPACTED', `the id ${id} is too old: events after it are no longer kept. ${START_OVER}`)
