import { once } from 'node:events'
import { request } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { request as secureRequest } from 'node:https'
import type { PostWebhook } from '@meridian/region-server'

/** Each request has its own connection, which ends with the head of the answer: a receiver cannot make the server read more. */
export const postWebhook: PostWebhook = async ({ url, headers, body }, signal) => {
  const call = (url.startsWith('https:') ? secureRequest : request)(url, {
    method: 'POST',
    headers,
    signal,
    agent: false,
  })
  // The end of the connection is an error too.
  call.on('error', () => {})
  try {
    const [answer] = (await once(call.end(body), 'response', { signal })) as [IncomingMessage]
    return { status: answer.statusCode ?? 0, retryAfter: answer.headers['retry-after'] }
  } finally {
    call.destroy()
  }
}
