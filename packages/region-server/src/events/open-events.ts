import type { DutyReport } from '@meridian/loop'
import type { Duty, Leadership } from '@meridian/store'
import { regionalLogName } from '@meridian/topology'
import type { RegionServerOptions } from '../region-server.ts'
import type { Tiers } from '../start/tiers.ts'
import { deliverWebhooks } from '../webhooks/deliver-webhooks.ts'
import type { WebhookParts } from '../webhooks/webhook-handlers.ts'
import { WebhookNames } from '../webhooks/webhook-records.ts'
import { EventLog } from './event-log.ts'
import { GLOBAL_SOURCE } from './event-records.ts'
import { publishEvents } from './publish-events.ts'
import type { EventSource } from './publish-events.ts'

type LeadersSideDuty = (leadership: Leadership, signal: AbortSignal, report: DutyReport) => Promise<void>

export interface OpenedEvents {
  readonly parts: Pick<WebhookParts, 'events' | 'webhookNames' | 'postWebhook'>
  /** For the leader of the global tier. */
  readonly globalDuties: readonly Duty[]
  /** For the controller of the region. */
  readonly regionalDuties: readonly Duty[]
}

/** Events and webhooks. They need no election of their own, and no timer while nothing happens. */
export function openEvents(
  { config: { region }, ports, log: parent }: RegionServerOptions,
  { globalStore, globalView: { mirror }, regionStore, regionMirror, identity }: Tiers,
  running: AsyncDisposableStack,
  aside: (name: string, duty: LeadersSideDuty) => Duty,
): OpenedEvents {
  const { clock, physical, random, postWebhook: post } = ports
  const [events, names] = [running.use(new EventLog(mirror)), running.use(new WebhookNames(mirror))]
  const parts = { events, webhookNames: names, postWebhook: post }
  if (post === undefined) return { parts, globalDuties: [], regionalDuties: [] }
  const means = { events, clock, random, wallMs: () => physical.nowMs(), log: parent.child({ component: 'events' }) }
  const publish =
    (source: EventSource): LeadersSideDuty =>
    (_, signal, report) =>
      publishEvents({ ...means, source, globalStore, globalMirror: mirror }, signal, report)
  const regional = {
    name: regionalLogName(region),
    storeId: `${identity.incarnation} ${identity.id}`,
    store: regionStore,
    mirror: regionMirror,
  }
  return {
    parts,
    globalDuties: [
      // Its head is in the same store, so it always fits the history.
      aside('events of the global tier', publish({ name: GLOBAL_SOURCE, storeId: '', store: globalStore, mirror })),
      aside('webhooks', (leadership, signal) =>
        deliverWebhooks({ ...means, post, names, store: globalStore, mirror }, leadership, signal),
      ),
    ],
    regionalDuties: [aside('events of the region', publish(regional))],
  }
}
