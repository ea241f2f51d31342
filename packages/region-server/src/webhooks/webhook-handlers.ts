import { hash, randomUUID } from 'node:crypto'
import { asApplied, unlessRepeated } from '@meridian/global'
import type { GlobalView } from '@meridian/global'
import type { WebhookServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Operation, Store } from '@meridian/store'
import { MeridianError, operationId, WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX } from '@meridian/topology'
import { checkedTypes } from '../events/event-types.ts'
import { toWireEvent } from '../events/wire-event.ts'
import { awaitPresentValues, checkNoneMissing } from '../payloads/payloads.ts'
import { badField } from '../request-fields.ts'
import { sendEvent } from './send-event.ts'
import type { PostWebhook, SendMeans } from './send-event.ts'
import { checkedName, checkedUrl, secretFrom } from './webhook-inputs.ts'
import { notedAfter, stateCodec, stateKey, storedWebhook, webhookCodec, webhookKey } from './webhook-records.ts'
import type { DeliveryState, StoredWebhook, WebhookRecord } from './webhook-records.ts'
import { listWebhooks, nextDelivery, toWireWebhook } from './webhook-state.ts'
import type { WebhookSights } from './webhook-state.ts'

const WEBHOOKS_MAX = 16
const DAY_MS = 86_400_000
const [OVERLAP_MS, OVERLAP_MS_MAX] = [DAY_MS, 7 * DAY_MS]
/** For so long, a repeated request gets the secret that the first one made, ms. The audit log shows its id to others. */
const REPEAT_MS_MAX = 600_000
const ATTEMPTS_MAX = 8

export interface WebhookParts extends WebhookSights, Omit<SendMeans, 'post'> {
  /** Name of this server. */
  readonly server: string
  readonly globalStore: Store
  readonly globalView: Pick<GlobalView, 'record' | 'mirror' | 'payloads' | 'subscribe'>
  readonly ownership: { catchUp(signal: AbortSignal): Promise<unknown> }
  readonly postWebhook: PostWebhook | undefined
}

export function webhookHandlers(parts: () => WebhookParts): HandlersOf<typeof WebhookServiceDefinition> {
  return {
    listWebhooks: async () => {
      const server = parts()
      checkNoneMissing(server.globalView, WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX)
      return { webhooks: listWebhooks(server) }
    },

    setWebhook: async (request, { signal }) => {
      const server = parts()
      const { origin, href: secretUrl } = checkedUrl(request.url, request.allowHttp)
      const [types, secret] = [checkedTypes(request.types), secretFrom(request.secret)]
      const decide = (old: StoredWebhook | undefined): Decision => {
        const now = {
          after: server.events.end,
          notedWallMs: notedAfter(old?.state, server.wallMs()),
        }
        if (old === undefined) {
          checkRoom(server)
          return { record: { origin, secretUrl, types, secret }, state: now }
        }
        if (request.secret !== '' && secret !== old.record.secret)
          throw badField('secret', `${old.name} has another one; change it with: meridian webhooks rotate ${old.name}`)
        const record = { ...old.record, origin, secretUrl, types }
        // Without this, a type that is added would bring all its old events.
        const isIdle = nextDelivery(server.events, old, 0) === undefined
        if (!isIdle && !request.skipPending) return { record }
        return { record, state: { ...now, deliveredWallMs: old.state.deliveredWallMs } }
      }
      return change(server, request, ['set', secretUrl, types, request.skipPending], decide, signal)
    },

    rotateWebhookSecret: async (request, { signal }) => {
      const server = parts()
      const { overlapMs = OVERLAP_MS } = request
      if (overlapMs > OVERLAP_MS_MAX) throw badField('overlapMs', 'it is longer than 7 days')
      const secret = secretFrom(request.secret)
      const decide = (old: StoredWebhook | undefined): Decision => {
        const { record } = old ?? unknown(request.name)
        if (secret === record.secret) return { record }
        const oldSecret = overlapMs === 0 ? undefined : record.secret
        return { record: { ...record, secret, oldSecret, overlapUntilWallMs: Math.round(server.wallMs()) + overlapMs } }
      }
      const changed = await change(server, request, ['rotate', overlapMs], decide, signal)
      return { webhook: changed.webhook, secret: changed.secret }
    },

    testWebhook: async ({ name }, { signal }) => {
      const { events, globalView, ownership, postWebhook: post, server, clock, wallMs } = parts()
      checkedName(name)
      await ownership.catchUp(signal)
      await awaitPresentValues({ globalView, clock }, [webhookKey(name), stateKey(name)], signal)
      const { record } = storedWebhook(events.store, name) ?? unknown(name)
      if (post === undefined) throw new MeridianError('UNAVAILABLE', `${server} calls no webhooks`)
      const facts = { type: 'webhook.test', wallMs: wallMs(), note: `sent by ${server}` }
      const begunMs = clock.nowMs()
      const event = toWireEvent(`test-${randomUUID()}`, facts)
      const { status, error } = await sendEvent({ post, clock, wallMs }, record, event, signal)
      const tookMs = Math.round(clock.nowMs() - begunMs)
      return { delivered: error === undefined, status, error: error ?? '', tookMs, server }
    },

    removeWebhook: async ({ name, validateOnly }, { signal }) => {
      const { globalStore, globalView, ownership } = parts()
      const keys = [webhookKey(checkedName(name)), stateKey(name)]
      await ownership.catchUp(signal)
      const removed = globalView.mirror.get(webhookKey(name)) !== undefined
      if (!removed || validateOnly) return { removed }
      const operations = keys.map((key): Operation => ({ kind: 'delete', key }))
      await globalView.mirror.waitFor((await globalStore.txn({ guards: [], operations }, signal)).revision, signal)
      return { removed }
    },
  }
}

interface Decision {
  readonly record: Omit<WebhookRecord, 'operation' | 'updatedWallMs' | 'requestHash'>
  /** Absent: it stays. */
  readonly state?: DeliveryState
}

interface ChangeRequest {
  readonly name: string
  readonly operation: string
  readonly secret: string
  readonly validateOnly: boolean
}

/** Commits what `decide` makes of the current webhook. @param asked what the request asks for, without its secret */
async function change(
  server: WebhookParts,
  request: ChangeRequest,
  asked: readonly unknown[],
  decide: (old: StoredWebhook | undefined) => Decision,
  signal: AbortSignal,
) {
  const { globalStore, globalView, ownership, events } = server
  const { mirror } = globalView
  const name = checkedName(request.name)
  const operation = operationId(request.operation || randomUUID())
  const requestHash = hash('sha256', JSON.stringify([...asked, request.secret === '']))
  await ownership.catchUp(signal)
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    await awaitPresentValues(server, [webhookKey(name), stateKey(name)], signal)
    const [old, wallMs] = [storedWebhook(events.store, name), Math.round(server.wallMs())]
    const answer = (record: WebhookRecord, state: DeliveryState) => {
      const isMade = record.made !== undefined && request.secret === '' && !request.validateOnly
      return {
        webhook: toWireWebhook(events, { name, record, state }, wallMs),
        created: record.made === 'webhook',
        secret: isMade && wallMs - record.updatedWallMs < REPEAT_MS_MAX ? record.secret : '',
      }
    }
    const once = await unlessRepeated(server, operation, [name, requestHash], signal)
    if (old?.record.operation === operation) {
      if (old.record.requestHash === requestHash) return answer(old.record, old.state)
      throw new MeridianError('OPERATION_REUSED', `operation id ${operation} was used before for another change`)
    }
    if (once === undefined)
      throw new MeridianError(
        'OPERATION_REUSED',
        `operation ${operation} is done, and the webhook ${name} was changed or removed since: use a new operation id`,
      )
    const { record: decided, state } = decide(old)
    const made = old === undefined ? 'webhook' : old.record.secret === decided.secret ? undefined : 'secret'
    const record = { ...decided, made, operation, requestHash, updatedWallMs: wallMs }
    const result = answer(record, state ?? old?.state ?? { after: events.end })
    if (request.validateOnly) return result
    const guards = [asApplied(globalView, webhookKey(name)), ...once.guards]
    const operations: Operation[] = [
      { kind: 'put', key: webhookKey(name), value: webhookCodec.encode(record) },
      ...once.operations,
    ]
    if (state !== undefined) operations.push({ kind: 'put', key: stateKey(name), value: stateCodec.encode(state) })
    const { committed, revision } = await globalStore.txn({ guards, operations }, signal)
    await mirror.waitFor(revision, signal)
    if (committed) return result
  }
  throw new MeridianError('RANGE_BUSY', `others are changing the webhook ${name} at the same time; try again`)
}

function checkRoom({ webhookNames }: WebhookParts): void {
  if (webhookNames.all.length >= WEBHOOKS_MAX)
    throw badField('name', `a cluster has at most ${WEBHOOKS_MAX} webhooks; remove one first`)
}

function unknown(name: string): never {
  throw new MeridianError('WEBHOOK_UNKNOWN', `there is no webhook ${name}`)
}
