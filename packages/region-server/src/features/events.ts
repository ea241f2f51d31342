import { EventServiceDefinition, WebhookServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { eventHandlers } from '../events/event-handlers.ts'
import { openEvents } from '../events/open-events.ts'
import { webhookHandlers } from '../webhooks/webhook-handlers.ts'
import { listWebhooks } from '../webhooks/webhook-state.ts'
import { feature } from './feature.ts'

export const events = feature({
  open: openEvents,
  services: (parts) => [
    implement(EventServiceDefinition, eventHandlers(parts)),
    implement(WebhookServiceDefinition, webhookHandlers(parts)),
  ],
  metrics: (server) => ({ webhooks: listWebhooks(server) }),
})
