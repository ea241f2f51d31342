import { backoffMs, InterruptibleSleep, LinkedAbort } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { guardedTxn } from '@meridian/store'
import type { Leadership, Store } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import { isMeridianError, WEBHOOK_PREFIX } from '@meridian/topology'
import type { EventLog } from '../events/event-log.ts'
import { waitForChange } from '../events/wait-for-change.ts'
import { sendEvent } from './send-event.ts'
import type { SendMeans } from './send-event.ts'
import { stateCodec, stateKey, storedWebhook, webhookKey } from './webhook-records.ts'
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
  readonly store: Store
  readonly mirror: Pick<Mirror, 'get' | 'subscribe' | 'waitFor'>
  readonly events: EventLog
  readonly names: Pick<WebhookNames, 'all'>
  readonly random: () => number
  readonly log: Logger
}

/** Delivers events to all webhooks, each in a loop of its own, until `signal` aborts. For the leader of the global tier. */
export async function deliverWebhooks(
  options: DeliveryOptions,
  leadership: Leadership,
  signal: AbortSignal,
): Promise<void> {
  const { mirror, names, clock } = options
  // No earlier leader commits after this revision, so the mirror then has its last state.
  await mirror.waitFor(leadership.token, signal)
  const running = new Map<string, LinkedAbort>()
  const changed = new InterruptibleSleep(clock)
  const bugs: unknown[] = []
  const stop = (name: string): void => {
    using loop = running.get(name)
    loop?.abort(new Error('the webhook has changed'))
    running.delete(name)
  }
  const unsubscribe = mirror.subscribe(({ changes }) => {
    for (const { key } of changes.filter((each) => each.key.startsWith(WEBHOOK_PREFIX))) {
      stop(key.slice(WEBHOOK_PREFIX.length))
      changed.interrupt()
    }
  })
  try {
    while (bugs.length === 0) {
      for (const name of names.all.filter((each) => !running.has(each))) {
        const webhook = storedWebhook(mirror, name)
        if (webhook === undefined) continue
        const loop = new LinkedAbort(signal)
        running.set(name, loop)
        deliver(options, webhook, leadership, loop.signal).catch((error: unknown) => {
          if (loop.signal.aborted) return
          bugs.push(error)
          changed.interrupt()
        })
      }
      await waitForChange(changed, Infinity, signal)
    }
    throw bugs[0]
  } finally {
    unsubscribe()
    for (const name of running.keys()) stop(name)
  }
}

/**
 * Sends one event after the other, and commits each acceptance before the next. So after a change of the leader, a receiver gets
 * at most its last event again.
 */
async function deliver(
  options: DeliveryOptions,
  webhook: StoredWebhook,
  leadership: Leadership,
  signal: AbortSignal,
): Promise<void> {
  const { events, clock, random } = options
  const { name, record } = webhook
  const log = options.log.child({ webhook: name, origin: record.origin })
  const wallMs = (): number => Math.round(options.wallMs())
  const more = new InterruptibleSleep(clock)
  const unsubscribe = events.subscribe(() => more.interrupt())
  let [state, failures, notedMs] = [webhook.state, 0, -Infinity]
  try {
    for (;;) {
      const next = nextDelivery(events, { record, state }, wallMs())
      if (next === undefined) {
        await waitForChange(more, Infinity, signal)
        continue
      }
      const { error, retryAfterMs = 0 } = await sendEvent(options, record, next.event, signal)
      if (error === undefined) {
        if (state.error !== undefined) log.info({ failures }, 'webhook works again')
        state = { ...state, ...next.step, deliveredWallMs: wallMs(), failingSinceWallMs: undefined, error: undefined }
        if (!(await save(options, webhook, state, leadership, signal))) return
        failures = 0
        await clock.sleep(PACE_MS, signal)
        continue
      }
      if (state.error === undefined || (error !== state.error && clock.nowMs() - notedMs >= NOTE_EVERY_MS)) {
        log.warn({ event: next.event.id, why: error }, 'webhook not delivered; trying again')
        state = { ...state, failingSinceWallMs: state.failingSinceWallMs ?? wallMs(), error }
        notedMs = clock.nowMs()
        if (!(await save(options, webhook, state, leadership, signal))) return
      }
      const askedMs = Math.min(retryAfterMs, RETRY_AFTER_MS_MAX)
      await clock.sleep(Math.max(askedMs, backoffMs(RETRY, failures++, random)), signal)
    }
  } finally {
    unsubscribe()
  }
}

/** @returns false if the webhook has changed or another server leads: the loop that follows goes on */
async function save(
  { store, clock, random, log }: DeliveryOptions,
  { name, modRevision }: StoredWebhook,
  state: DeliveryState,
  leadership: Leadership,
  signal: AbortSignal,
): Promise<boolean> {
  const txn = {
    guards: [{ kind: 'mod-revision', key: webhookKey(name), equals: modRevision } as const],
    operations: [{ kind: 'put', key: stateKey(name), value: stateCodec.encode(state) } as const],
  }
  for (let attempt = 0; ; attempt += 1) {
    try {
      return (await guardedTxn(store, leadership, txn, signal)).committed
    } catch (error) {
      if (isMeridianError(error, 'LEADERSHIP_LOST')) return false
      if (signal.aborted || !isMeridianError(error)) throw error
      log[attempt === 0 ? 'warn' : 'debug']({ err: error, webhook: name }, 'state of a webhook not stored yet')
    }
    await clock.sleep(backoffMs(STORE_RETRY, attempt, random), signal)
  }
}
