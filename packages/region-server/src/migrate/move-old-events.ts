import { TXN_OPERATIONS_MAX } from '@meridian/store'
import type { Operation } from '@meridian/store'
import { EVENTS_PREFIX } from '@meridian/topology'
import type { Changes } from '../events/changes.ts'
import type { EventExchange } from '../events/event-exchange.ts'
import type { EventLog } from '../events/event-log.ts'
import { eventCodec, headCodec, headKey } from '../events/event-records.ts'

export interface MoveOptions {
  readonly events: EventLog
  readonly exchange: Pick<EventExchange, 'noteOldEvents' | 'allHaveOldEvents' | 'actsForGlobalTier'>
  readonly changes: Changes
}

/** Copies the events from before cluster version 5 into the region. Once all regions have them, they leave the global tier. */
export async function moveOldEvents({ events, exchange, changes }: MoveOptions, signal: AbortSignal): Promise<void> {
  const { globalStore, globalView, regionMirror } = events.store.tiers
  const keys = [...globalView.mirror.list(EVENTS_PREFIX)].map(({ key }) => key)
  const copyOf = (key: string): Operation[] => {
    if (regionMirror.get(key) !== undefined) return []
    const [event, head] = [events.at(key), events.heads.entries().find(([source]) => headKey(source) === key)?.[1]]
    const value = event === undefined ? head && headCodec.encode(head) : eventCodec.encode(event.stored)
    return value === undefined ? [] : [{ kind: 'put', key, value }]
  }
  const batches = [...Map.groupBy(keys, (_, at) => Math.floor(at / TXN_OPERATIONS_MAX)).values()]
  for (const batch of batches) await events.store.commit(() => batch.flatMap(copyOf), signal)
  exchange.noteOldEvents()
  for (const batch of batches) {
    await changes.until(() => exchange.allHaveOldEvents && exchange.actsForGlobalTier, signal)
    const left = batch.filter((key) => globalView.mirror.get(key) !== undefined)
    if (left.length > 0)
      await globalStore.txn({ guards: [], operations: left.map((key) => ({ kind: 'delete', key })) }, signal)
  }
}
