import type { SideDuty } from '@meridian/loop'
import type { Duty } from '@meridian/store'
import { EVENT_PREFIXES, MEMBER_PREFIX, regionalLogName } from '@meridian/topology'
import type { FeatureMeans } from '../features/feature.ts'
import { deliverWebhooks } from '../webhooks/deliver-webhooks.ts'
import { forgetRemoved } from '../webhooks/state-copies.ts'
import type { WebhookParts } from '../webhooks/webhook-handlers.ts'
import { WebhookNames } from '../webhooks/webhook-records.ts'
import { Changes } from './changes.ts'
import { EventExchange } from './event-exchange.ts'
import type { ExchangeOptions } from './event-exchange.ts'
import type { EventParts } from './event-handlers.ts'
import { EventLog } from './event-log.ts'
import { GLOBAL_SOURCE } from './event-records.ts'
import { EventStore } from './event-store.ts'
import { moveOldEvents } from '../migrate/move-old-events.ts'
import { publishEvents } from './publish-events.ts'
import { watchGlobalTier } from './watch-global-tier.ts'

export interface OpenedEvents {
  readonly parts: Pick<WebhookParts, 'events' | 'webhookNames' | 'postWebhook'> &
    Pick<EventParts, 'eventChanges' | 'eventExchange'>
  /** For the controller of the region. */
  readonly regionalDuties: readonly Duty[]
}

/** Events and webhooks. */
export function openEvents(
  { confinement }: Pick<ExchangeOptions, 'confinement'>,
  { options, tiers, pool, running, aside }: FeatureMeans,
): OpenedEvents {
  const { globalStore, globalView, regionStore, regionMirror, identity, agent } = tiers
  const { clock, physical, random, postWebhook: post } = options.ports
  const { region } = options.config
  const { mirror } = globalView
  const store = new EventStore(tiers, clock)
  const [events, names] = [running.use(new EventLog(store)), running.use(new WebhookNames(mirror))]
  const changes = new Changes(clock)
  running.use(store.watch([...EVENT_PREFIXES, MEMBER_PREFIX], () => changes.tell()))
  const log = options.log.child({ component: 'events' })
  const means = { events, names, changes, clock, random, wallMs: () => physical.nowMs(), log }
  const exchange = new EventExchange({ ...means, region, globalView, confinement, pool })
  const parts = { events, eventChanges: changes, eventExchange: exchange, webhookNames: names, postWebhook: post }
  if (post === undefined) return { parts, regionalDuties: [] }

  const global = { name: GLOBAL_SOURCE, storeId: '', store: globalStore, mirror }
  const storeId = `${identity.incarnation} ${identity.id}`
  const source = { name: regionalLogName(region), storeId, store: regionStore, mirror: regionMirror }
  const publishGlobal: SideDuty = (...run) => publishEvents({ ...means, source: global }, ...run)
  const deliver: SideDuty = (signal) => deliverWebhooks({ ...means, post }, signal)
  const regionalDuty = (name: string, isDue: () => boolean, work: SideDuty): Duty =>
    aside(name, async ({ token }, signal, report) => {
      // The mirror then has what the last controller wrote.
      await regionMirror.waitFor(token, signal)
      await changes.during(isDue, work, signal, report)
    })
  const always = (): boolean => true
  // A region with a new store first gets its earlier events back from the others.
  const hasOwnEvents = (): boolean => events.heads.has(source.name) || exchange.isCurrent
  return {
    parts,
    regionalDuties: [
      regionalDuty('events of the region', hasOwnEvents, (...run) => publishEvents({ ...means, source }, ...run)),
      regionalDuty('events of an outage', always, (...run) =>
        watchGlobalTier({ ...means, source, agent, exchange }, ...run),
      ),
      regionalDuty('events of other regions', always, (...run) => exchange.run(...run)),
      regionalDuty('events of the global tier', () => exchange.actsForGlobalTier, publishGlobal),
      regionalDuty('old events', always, (signal) => moveOldEvents({ ...means, exchange }, signal)),
      regionalDuty('webhooks', () => exchange.sends, deliver),
      regionalDuty('removed webhooks', always, (signal) => forgetRemoved(store, names, changes, signal)),
    ],
  }
}
