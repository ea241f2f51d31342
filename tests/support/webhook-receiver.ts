import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

interface Delivery {
  readonly body: string
  readonly headers: Record<string, string>
}

export interface WebhookReceiver extends Disposable {
  readonly got: readonly Delivery[]
  /** `host:port` */
  readonly host: string
  readonly url: string
}

/** @param answer gets the number of the request, from 1. By default, each is accepted */
export async function startReceiver(
  answer: (response: ServerResponse, count: number) => unknown = (response) => response.end(),
): Promise<WebhookReceiver> {
  const got: Delivery[] = []
  const server = createServer((request, response) => {
    void text(request).then((body) => answer(response, got.push({ body, headers: request.headers as never })), String)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const end = (): void => server.close().closeAllConnections()
  return { got, host, url: `http://${host}/hook?key=hidden-key`, [Symbol.dispose]: end }
}
