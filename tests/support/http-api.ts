import { request as plainRequest } from 'node:http'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { request as secureRequest } from 'node:https'
import type { TlsPems } from '@meridian/loop'
import { httpAddressOf } from '@meridian/topology'

export interface HttpOptions {
  /** Sent as JSON. A string is sent as it is. */
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
}

export interface HttpAnswer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** Parsed if it is JSON. */
  // oxlint-disable-next-line typescript/no-explicit-any
  readonly body: any
}

/**
 * The HTTP API of a region server: `httpApi(region.server.address).call('GET /v1/status')`.
 *
 * @param address that of its gRPC API
 * @param tls only `ca`: a caller without a certificate
 */
export function httpApi(address: string, tls?: Partial<TlsPems>) {
  const url = `${tls === undefined ? 'http' : 'https'}://${httpAddressOf(address)}`
  const open = (line: string, { body, headers }: HttpOptions = {}): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      const [method, path] = line.split(' ')
      const text = typeof body === 'string' || body === undefined ? body : JSON.stringify(body)
      const described = text && { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) }
      const options = { method, path, headers: { ...described, ...headers }, agent: false, ...tls }
      const send = tls === undefined ? plainRequest : secureRequest
      send(url, options, resolve).on('error', reject).end(text)
    })
  return {
    url,
    open,
    call: async (line: string, options?: HttpOptions): Promise<HttpAnswer> => {
      const answer = await open(line, options)
      const text = Buffer.concat(await answer.toArray()).toString()
      const isJson = answer.headers['content-type']?.endsWith('json') === true && text !== ''
      return { status: answer.statusCode ?? 0, headers: answer.headers, body: isJson ? JSON.parse(text) : text }
    },
    /** The server-sent events of a stream. Leaving the loop closes it. */
    events: async function* (line: string, options?: HttpOptions) {
      let rest = ''
      for await (const chunk of (await open(line, options)).setEncoding('utf8')) {
        const blocks = `${rest}${chunk}`.split('\n\n')
        rest = blocks.pop() ?? ''
        for (const block of blocks) {
          const [id, event, data] = ['id', 'event', 'data'].map(
            (name) => new RegExp(`^${name}: (.*)$`, 'm').exec(block)?.[1],
          )
          if (data !== undefined) yield { id, event, data: JSON.parse(data) }
        }
      }
    },
  }
}
