import type { CopyEventsResponse, EventRecord } from '@meridian/protocol'
import type { Operation } from '@meridian/store'
import { WEBHOOK_STATE_PREFIX } from '@meridian/topology'
import type { Changes } from '../events/changes.ts'
import { wireRecord } from '../events/event-copies.ts'
import { Cursor } from '../events/event-position.ts'
import type { EventStore } from '../events/event-store.ts'
import { stateChange, stateCodec, stateKey, storedWebhook } from './webhook-records.ts'
import type { WebhookNames } from './webhook-records.ts'

/** The state of each webhook, for another region. */
export const statesFor = (store: EventStore, names: readonly string[]): EventRecord[] =>
  names
    .flatMap((name) => storedWebhook(store, name) ?? [])
    .map(({ name, state }) => wireRecord(name, stateCodec.encode(state)))

/** What a region stores of the states of another one. @param only as for `copiedEvents` */
export function copiedStates(
  store: EventStore,
  names: readonly string[],
  { states }: Pick<CopyEventsResponse, 'states'>,
  only: string,
): Operation[] {
  return names.flatMap((name) => {
    const [ours, theirs] = [storedWebhook(store, name), states.find((each) => each.name === name)]
    if (ours === undefined || theirs === undefined) return []
    const state = stateCodec.decode(theirs.value)
    if (only === '') return stateChange(ours, state)
    return stateChange(ours, { after: new Cursor(state.after.positions.filter(({ lane }) => lane === only)) })
  })
}

/** Deletes the region's states of removed webhooks, until `signal` aborts. */
export async function forgetRemoved(
  store: EventStore,
  names: Pick<WebhookNames, 'all'>,
  changes: Changes,
  signal: AbortSignal,
): Promise<void> {
  const removed = (): Operation[] =>
    [...store.tiers.regionMirror.list(WEBHOOK_STATE_PREFIX)]
      .filter(({ key }) => !names.all.some((name) => stateKey(name) === key))
      .map(({ key }) => ({ kind: 'delete', key }))
  for (;;) {
    const known = names.all.join()
    await store.commit(removed, signal)
    await changes.until(() => names.all.join() !== known, signal)
  }
}
