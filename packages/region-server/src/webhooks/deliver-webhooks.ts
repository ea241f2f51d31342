import { backoffMs, InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { isMeridianError, WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX } from '@meridian/topology'
import type { Changes } from '../events/changes.ts'
import type { EventLog } from '../events/event-log.ts'
import { sendEvent } from './send-event.ts'
import type { SendMeans } from './send-event.ts'
import { notedAfter, stateChange, storedWebhook } from './webhook-records.ts'
import type { DeliveryState, StoredWebhook, WebhookNames } from './webhook-records.ts'
import { nextDelivery } from './webhook-state.ts'

/** A pager must hear soon after it is back, so the pauses stay short. */
const RETRY = { delayMsMin: 1000, delayMsMax: 60_000 }
const RETRY_AFTER_MS_MAX = 300_000
/** Each delivery is a commit. This is the least time between two of one webhook, ms. */
const PACE_MS = 100
/** While a webhook fails, a new reason is stored at most this often, ms. */
const NOTE_EVERY_MS = 60_000
const STORE_RETRY = { delayMsMin: 100, delayMsMax: 5000 }

export interface DeliveryOptions extends SendMeans {
  readonly changes: Changes
  readonly events: EventLog
  readonly names: Pick<WebhookNames, 'all'>
  readonly random: () => number
  readonly log: Logger
}

/** Delivers events to all webhooks, each in a loop of its own, until `signal` aborts. */
export async function deliverWebhooks(options: DeliveryOptions, signal: AbortSignal): Promise<void> {
  const { events, names, clock } = options
  const running = new Map<string, LinkedAbort>()
  const changed = new InterruptibleSleep(clock)
  const bugs: unknown[] = []
  const stop = (name: string): void => {
    using loop = running.get(name)
    loop?.abort(new Error('the webhook has changed'))
    running.delete(name)
  }
  using _ = events.store.watch([WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX], (keys) => {
    for (const key of keys) if (key.startsWith(WEBHOOK_PREFIX)) stop(key.slice(WEBHOOK_PREFIX.length))
    // A new webhook can begin only once its state has arrived too.
    changed.interrupt()
  })
  try {
    while (bugs.length === 0) {
      for (const name of names.all.filter((each) => !running.has(each))) {
        const webhook = storedWebhook(events.store, name)
        if (webhook === undefined) continue
        const loop = new LinkedAbort(signal)
        running.set(name, loop)
        deliver(options, webhook, loop.signal).catch((error: unknown) => {
          if (loop.signal.aborted) return
          bugs.push(error)
          changed.interrupt()
        })
      }
      await changed.wait(Infinity, signal)
    }
    throw bugs[0]
  } finally {
    for (const name of running.keys()) stop(name)
  }
}

/**
 * Sends one event after the other, and commits each acceptance before the next. So after a change of the sender, a receiver gets
 * only those again whose acceptance was not copied yet.
 */
async function deliver(options: DeliveryOptions, webhook: StoredWebhook, signal: AbortSignal): Promise<void> {
  const { events, changes, clock, random } = options
  const { name, record } = webhook
  const log = options.log.child({ webhook: name, origin: record.origin })
  const wallMs = (): number => Math.round(options.wallMs())
  for (let failures = 0, notedMs = -Infinity; ;) {
    signal.throwIfAborted()
    // Another region may have delivered meanwhile.
    const { state } = storedWebhook(events.store, name) ?? webhook
    const next = nextDelivery(events, { record, state }, wallMs())
    if (next === undefined) {
      const { end } = events
      await changes.until(() => events.end !== end, signal)
      continue
    }
    const { error, retryAfterMs = 0 } = await sendEvent(options, record, next.event, signal)
    if (error === undefined) {
      if (state.error !== undefined) log.info({ failures }, 'webhook works again')
      await save(
        options,
        webhook,
        { ...next.step, deliveredWallMs: wallMs(), failingSinceWallMs: undefined, error },
        signal,
      )
      failures = 0
      await clock.sleep(PACE_MS, signal)
      continue
    }
    if (state.error === undefined || (error !== state.error && clock.nowMs() - notedMs >= NOTE_EVERY_MS)) {
      log.warn({ event: next.event.id, why: error }, 'webhook not delivered; trying again')
      notedMs = clock.nowMs()
      await save(options, webhook, { failingSinceWallMs: state.failingSinceWallMs ?? wallMs(), error }, signal)
    }
    const askedMs = Math.min(retryAfterMs, RETRY_AFTER_MS_MAX)
    await clock.sleep(Math.max(askedMs, backoffMs(RETRY, failures++, random)), signal)
  }
}

/** Stores nothing if the webhook has changed: the loop that follows goes on. */
async function save(
  { events: { store }, clock, wallMs, random, log }: DeliveryOptions,
  { name, modRevision }: StoredWebhook,
  step: Partial<DeliveryState>,
  signal: AbortSignal,
): Promise<void> {
  const decide = () => {
    const now = storedWebhook(store, name)
    if (now?.modRevision !== modRevision) return []
    return stateChange(now, { ...now.state, ...step, notedWallMs: notedAfter(now.state, wallMs()) })
  }
  for (let attempt = 0; ; attempt += 1) {
    try {
      await store.commit(decide, signal)
      return
    } catch (error) {
      if (signal.aborted || !isMeridianError(error)) throw error
      log[attempt === 0 ? 'warn' : 'debug']({ err: error, webhook: name }, 'state of a webhook not stored yet')
    }
    await clock.sleep(backoffMs(STORE_RETRY, attempt, random), signal)
  }
}
