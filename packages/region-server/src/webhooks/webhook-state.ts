import type { ClusterEvent, Webhook } from '@meridian/protocol'
import type { EventLog } from '../events/event-log.ts'
import { Cursor } from '../events/event-position.ts'
import { LOST, typeFilter } from '../events/event-types.ts'
import { toWireEvent } from '../events/wire-event.ts'
import { secretsOf } from './send-event.ts'
import { storedWebhook } from './webhook-records.ts'
import type { DeliveryState, StoredWebhook, WebhookNames } from './webhook-records.ts'

type Progress = Pick<StoredWebhook, 'record' | 'state'>

/** The last events that the receiver has missed for good, unless it has been told. */
function untoldLoss(events: EventLog, { record, state }: Progress): Cursor | undefined {
  const missed = events.missed(state.after.past(state.lostUpTo?.positions ?? []), typeFilter(record.types))
  return missed.length === 0 ? undefined : new Cursor(missed)
}

/** What to send next, and how the state changes when the receiver accepts it. Undefined if nothing is pending. */
export function nextDelivery(
  events: EventLog,
  webhook: Progress,
  wallMs: number,
): { readonly event: ClusterEvent; readonly step: Partial<DeliveryState> } | undefined {
  const lostUpTo = untoldLoss(events, webhook)
  if (lostUpTo !== undefined) {
    const note = 'this webhook was behind for longer than events are kept'
    return { event: toWireEvent(`lost-${lostUpTo.id}`, { type: LOST, wallMs, note }), step: { lostUpTo } }
  }
  const [next] = events.after(webhook.state.after, typeFilter(webhook.record.types))
  return next && { event: toWireEvent(next.id, next.facts), step: { after: webhook.state.after.past([next]) } }
}

export function toWireWebhook(
  events: EventLog,
  webhook: Progress & { readonly name: string },
  wallMs: number,
): Webhook {
  const { name, record, state } = webhook
  const waiting = events.after(state.after, typeFilter(record.types))
  const pending = waiting.length + (untoldLoss(events, webhook) === undefined ? 0 : 1)
  const sinceMs = Math.min(waiting[0]?.facts.wallMs ?? wallMs, state.failingSinceWallMs ?? wallMs)
  const { origin, pathname, search } = new URL(record.secretUrl)
  return {
    name,
    url: `${origin}${pathname}${search === '' ? '' : '?...'}`,
    types: [...record.types],
    state: pending === 0 ? 'idle' : state.error === undefined ? 'delivering' : 'failing',
    pending,
    lateMs: BigInt(pending === 0 ? 0 : Math.round(Math.max(0, wallMs - sinceMs))),
    deliveredWallMs: BigInt(state.deliveredWallMs ?? 0),
    failingSinceWallMs: BigInt(state.failingSinceWallMs ?? 0),
    error: state.error ?? '',
    oldSecretUntilWallMs: BigInt(secretsOf(record, wallMs).length > 1 ? (record.overlapUntilWallMs ?? 0) : 0),
  }
}

export interface WebhookSights {
  readonly events: EventLog
  readonly webhookNames: Pick<WebhookNames, 'all'>
  readonly wallMs: () => number
}

/** Every webhook as this server knows it. So a server tells of late deliveries even if none delivers. */
export function listWebhooks({ events, webhookNames, wallMs }: WebhookSights): Webhook[] {
  return webhookNames.all
    .flatMap((name) => storedWebhook(events.store, name) ?? [])
    .map((webhook) => toWireWebhook(events, webhook, wallMs()))
}
