import { createHmac } from 'node:crypto'
import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { ClusterEvent } from '@meridian/protocol'
import { codeOf, cutText, messageOf, RELEASE } from '@meridian/topology'
import { SECRET_PREFIX } from './webhook-inputs.ts'
import type { WebhookRecord } from './webhook-records.ts'

const ANSWER_MS_MAX = 15_000
const ERROR_CHARS_MAX = 200

export interface WebhookRequest {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/** Makes one POST request, and follows no redirect. Rejects if there is no answer, or when `signal` aborts. */
export type PostWebhook = (
  request: WebhookRequest,
  signal: AbortSignal,
) => Promise<{ readonly status: number; readonly retryAfter?: string | undefined }>

export interface SendMeans {
  readonly post: PostWebhook
  readonly clock: Clock
  readonly wallMs: () => number
}

export interface Attempt {
  /** 0: no answer. */
  readonly status: number
  /** Undefined: the receiver has accepted the event. */
  readonly error?: string
  /** The pause that the receiver asks for, ms. */
  readonly retryAfterMs?: number
}

/** The secrets that sign a request at this time, the current one first. */
export const secretsOf = ({ secret, oldSecret, overlapUntilWallMs = 0 }: WebhookRecord, wallMs: number): string[] =>
  oldSecret !== undefined && wallMs < overlapUntilWallMs ? [secret, oldSecret] : [secret]

/** One attempt to deliver an event, in the form of Standard Webhooks 1.0. @throws only the reason of `signal` */
export async function sendEvent(
  { post, clock, wallMs }: SendMeans,
  webhook: WebhookRecord,
  event: ClusterEvent,
  signal: AbortSignal,
): Promise<Attempt> {
  const [body, timestamp] = [JSON.stringify(event), String(Math.floor(wallMs() / 1000))]
  const signatures = secretsOf(webhook, wallMs()).map((secret) => {
    const key = Buffer.from(secret.slice(SECRET_PREFIX.length), 'base64')
    return `v1,${createHmac('sha256', key).update(`${event.id}.${timestamp}.${body}`).digest('base64')}`
  })
  const headers = {
    'content-type': 'application/json',
    'user-agent': `meridian/${RELEASE.version}`,
    'webhook-id': event.id,
    'webhook-timestamp': timestamp,
    'webhook-signature': signatures.join(' '),
  }
  const attempt = async (late: AbortSignal): Promise<Attempt> => {
    try {
      const { status, retryAfter = '' } = await post({ url: webhook.secretUrl, headers, body }, late)
      if (status >= 200 && status < 300) return { status }
      const redirect = status >= 300 && status < 400 ? ', and redirects are not followed' : ''
      const retryAfterMs = /^\d+$/.test(retryAfter) ? 1000 * Number(retryAfter) : Date.parse(retryAfter) - wallMs()
      return { status, error: `the receiver answered ${status}${redirect}`, retryAfterMs: retryAfterMs || 0 }
    } catch (error) {
      signal.throwIfAborted()
      // A host with several addresses fails with a code, but without a message.
      const why = messageOf(late.aborted ? late.reason : error) || String(codeOf(error))
      return { status: 0, error: cutText(why.replaceAll(/\s+/g, ' ').trim(), ERROR_CHARS_MAX) }
    }
  }
  return withTimeLimit(clock, ANSWER_MS_MAX, attempt, signal)
}
