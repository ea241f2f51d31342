import type { Mirror } from '@meridian/store/mirror'
import { integer, list, optional, RecordCodec, text, WEBHOOK_PREFIX, WEBHOOK_STATE_PREFIX } from '@meridian/topology'
import type { Field, Revision } from '@meridian/topology'
import { BEGINNING, parsePosition } from '../events/event-position.ts'
import type { Position } from '../events/event-position.ts'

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

/** How far the deliveries of a webhook are. Its changes are routine, and not in the audit log. */
export interface DeliveryState {
  /** The receiver has accepted every wanted event up to here, or was told of its loss. */
  readonly after: Position
  /** It was told that events up to here are lost. Older ones of other sources may still be pending. */
  readonly lostUpTo?: Position | undefined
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

const position: Field<Position> = {
  write: ({ id }) => id,
  read: (id) => parsePosition(String(id)) ?? BEGINNING,
}

export const stateCodec = new RecordCodec<DeliveryState>('delivery state', {
  after: position,
  lostUpTo: optional(position),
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
export function storedWebhook(mirror: Pick<Mirror, 'get'>, name: string): StoredWebhook | undefined {
  const [stored, state] = [mirror.get(webhookKey(name)), mirror.get(stateKey(name))]
  if (stored === undefined || state === undefined) return undefined
  try {
    const { value, modRevision } = stored
    return { name, modRevision, record: webhookCodec.decode(value), state: stateCodec.decode(state.value) }
  } catch {
    // The error quotes the record, and so may have its secret.
    return undefined
  }
}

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
