import type { RequestListener } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import type { HttpBindings } from '@hono/node-server'
import { Hono } from 'hono'

export type NodeEnv = { Bindings: HttpBindings }

/** Routes by the path as it was sent. A URL parser would change keys that have `..` in them. */
export const newApp = (): Hono<NodeEnv> =>
  new Hono<NodeEnv>({ getPath: (_, options) => options?.env?.incoming.url?.split('?', 1)[0] ?? '/' })

/** Serves apps on one port. The first that has a route for a request answers it. */
export function listenerOf(...apps: readonly Hono<NodeEnv>[]): RequestListener {
  const all = newApp()
  for (const app of apps) all.route('/', app)
  const answer = getRequestListener(all.fetch, { overrideGlobalObjects: false })
  return (incoming, outgoing) => {
    // The adapter refuses these two spellings in a path, and keys may have them.
    incoming.url = incoming.url?.replaceAll('\\', '%5C').replaceAll(/%2e/gi, '.')
    void answer(incoming, outgoing)
  }
}
