import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { readPems } from '@meridian/loop'

const MS_MAX = 30_000

/** Sends a GET over a connection of its own. @param certificate folder of the caller */
export async function openSecure(url: string, certificate: string): Promise<IncomingMessage> {
  const call = request(url, { ...(await readPems(certificate)), agent: false, timeout: MS_MAX })
  call.on('timeout', () => call.destroy(new Error(`no answer from ${url}`)))
  call.end()
  const [response] = (await once(call, 'response')) as [IncomingMessage]
  return response
}

export async function secureGet(url: string, certificate: string): Promise<{ status: number; text: string }> {
  const response = await openSecure(url, certificate)
  return { status: response.statusCode ?? 0, text: await text(response) }
}
