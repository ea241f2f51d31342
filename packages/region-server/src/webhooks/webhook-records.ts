import type { Operation } from '@meridian/store'
import type { Mirror } from '@meridian/store/mirror'
import { integer, list, optional, RecordCodec, text, WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import type { Cursor } from '../events/event-position.ts'
import { cursorField } from '../events/event-records.ts'
import type { EventStore } from '../events/event-store.ts'

/** What an administrator has set. The audit log leaves out the value of each field with "secret" in its name. */
export interface WebhookRecord {
  /** Scheme, host and port of the address: what the audit log and the logs of servers show. */
  readonly origin: string
  readonly types: readonly string[]
  /** The last change. */
  readonly operation: string
  readonly updatedWallMs: number
  /** The whole address. Its path or query may be a key of the receiver. */
  readonly secretUrl: string
  readonly secret: string
  readonly oldSecret?: string | undefined
  readonly overlapUntilWallMs?: number | undefined
  /** Of the last change, without its secret: tells a repeated request from another one with the same id. */
  readonly requestHash: string
  /** What the last change has made: `webhook` or `secret`. */
  readonly made?: string | undefined
}

/**
 * How far the deliveries of a webhook are. The global tier has where `webhooks set` let them begin, and each region how far they
 * have come since. Its changes are routine, and not in the audit log.
 */
export interface DeliveryState {
  /** The receiver has accepted every wanted event up to here, or was told of its loss. */
  readonly after: Cursor
  /** It was told that events up to here are lost. Older ones of other sources may still be pending. */
  readonly lostUpTo?: Cursor | undefined
  /** When the fields below were written. It rises with each change. */
  readonly notedWallMs?: number | undefined
  readonly deliveredWallMs?: number | undefined
  readonly failingSinceWallMs?: number | undefined
  readonly error?: string | undefined
}

export const webhookKey = (name: string): string => WEBHOOK_PREFIX + name
export const stateKey = (name: string): string => WEBHOOK_STATE_PREFIX + name

export const webhookCodec = new RecordCodec<WebhookRecord>('webhook', {
  origin: text(),
  types: list(text()),
  operation: text(),
  updatedWallMs: integer(),
  secretUrl: text(),
  secret: text(),
  oldSecret: optional(text()),
  overlapUntilWallMs: optional(integer()),
  requestHash: text(),
  made: optional(text()),
})

export const stateCodec = new RecordCodec<DeliveryState>('delivery state', {
  after: cursorField,
  lostUpTo: optional(cursorField),
  notedWallMs: optional(integer()),
  deliveredWallMs: optional(integer()),
  failingSinceWallMs: optional(integer()),
  error: optional(text()),
})

export interface StoredWebhook {
  readonly name: string
  readonly record: WebhookRecord
  readonly modRevision: Revision
  readonly state: DeliveryState
}

/** Undefined if there is none, or if it is damaged: `webhooks set` then replaces it. */
export function storedWebhook(store: Pick<EventStore, 'get'>, name: string): StoredWebhook | undefined {
  const [[stored], [first, later]] = [store.get(webhookKey(name)), store.get(stateKey(name))]
  if (stored === undefined || first === undefined) return undefined
  try {
    const { value, modRevision } = stored
    const state = merged(stateCodec.decode(first.value), stateCodec.decode((later ?? first).value))
    return { name, modRevision, record: webhookCodec.decode(value), state }
  } catch {
    // The error quotes the record, and so may have its secret.
    return undefined
  }
}

/** What two regions know together. */
const merged = (ours: DeliveryState, theirs: DeliveryState): DeliveryState => ({
  ...((theirs.notedWallMs ?? 0) > (ours.notedWallMs ?? 0) ? theirs : ours),
  after: ours.after.past(theirs.after.positions),
  lostUpTo: ours.lostUpTo?.past(theirs.lostUpTo?.positions ?? []) ?? theirs.lostUpTo,
})

/** Adds `news` to the stored state. No operation if it tells nothing new. */
export function stateChange({ name, state }: StoredWebhook, news: DeliveryState): Operation[] {
  const value = stateCodec.encode(merged(state, news))
  return Buffer.compare(value, stateCodec.encode(state)) === 0 ? [] : [{ kind: 'put', key: stateKey(name), value }]
}

export const notedAfter = (state: DeliveryState | undefined, wallMs: number): number =>
  Math.max(Math.round(wallMs), (state?.notedWallMs ?? 0) + 1)

/** The names of all webhooks. A listing of the mirror would go through every range. */
export class WebhookNames implements Disposable {
  readonly #names = new Set<string>()
  readonly #unsubscribe: () => void

  constructor(mirror: Pick<Mirror, 'list' | 'subscribe'>) {
    for (const { key } of mirror.list(WEBHOOK_PREFIX)) this.#names.add(key.slice(WEBHOOK_PREFIX.length))
    this.#unsubscribe = mirror.subscribe(({ changes }) => {
      for (const { key, value } of changes)
        if (key.startsWith(WEBHOOK_PREFIX))
          this.#names[value === undefined ? 'delete' : 'add'](key.slice(WEBHOOK_PREFIX.length))
    })
  }

  get all(): readonly string[] {
    return [...this.#names].toSorted()
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
  }
}
