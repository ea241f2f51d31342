import type { IncomingMessage } from 'node:http'
import type { Hono } from 'hono'
import { newApp } from './http-app.ts'
import type { NodeEnv } from './http-app.ts'
import { pageRefusal } from './page-refusal.ts'

const PROMETHEUS_TEXT = 'text/plain; version=0.0.4; charset=utf-8'

export interface MonitoringSources {
  readonly readiness: () => { readonly isReady: boolean; readonly notes: readonly string[] }
  /** In the text format of Prometheus. */
  readonly metrics: (request: IncomingMessage) => Promise<string>
}

/**
 * `/healthz`, `/readyz` and `/metrics`. It answers every other path too, with 404. Web pages are refused.
 *
 * @param ownName the host name of this process, for those who do not use its IP address
 */
export const monitoringApp = ({ readiness, metrics }: MonitoringSources, ownName: string): Hono<NodeEnv> =>
  newApp()
    .use(async (c, next) => {
      c.header('cache-control', 'no-store')
      const refusal = pageRefusal(c.env.incoming.headers, ownName)
      if (refusal !== undefined) return c.text(`${refusal}\n`, 403)
      return c.req.method === 'GET' || c.req.method === 'HEAD' ? next() : c.text('only GET and HEAD\n', 405)
    })
    // This code runs, so the process lives and its event loop turns.
    .get('/healthz', (c) => c.text('alive\n'))
    .get('/readyz', (c) => {
      const { isReady, notes } = readiness()
      return c.text([isReady ? 'ready' : 'not ready', ...notes, ''].join('\n'), isReady ? 200 : 503)
    })
    .get('/metrics', async (c) => c.body(await metrics(c.env.incoming), 200, { 'content-type': PROMETHEUS_TEXT }))
    .all('*', (c) => c.text('there are /healthz, /readyz and /metrics\n', 404))
    .onError((error, c) => c.text(`${String(error)}\n`, 500))
