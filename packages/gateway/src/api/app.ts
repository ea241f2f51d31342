import { readFile } from 'node:fs/promises'
import { Hono } from 'hono'
import type { Context } from 'hono'
import { TrieRouter } from 'hono/router/trie-router'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { hostOf, isMeridianError, MeridianError, quoted } from '@meridian/topology'
import { consoleFiles } from '../console/files.ts'
import { consoleLogin } from '../console/login.ts'
import type { NodeEnv } from '../http-app.ts'
import type { ApiHost } from './api-host.ts'
import { EventStreams } from './event-streams.ts'
import { handlerOf } from './method-handler.ts'
import type { ApiServing, Handler } from './method-handler.ts'
import { apiMethods, registryOf, shapeOf } from './methods.ts'
import { HttpError, problemHeaders, problemOf } from './problem.ts'
import { hostRefusal, originRefusal } from './same-origin.ts'
import { peerOf } from './visitor.ts'

const DESCRIPTORS = new URL('../../../../proto/api.binpb', import.meta.url)
const DOCUMENT = new URL('../../../../proto/openapi.json', import.meta.url)
const DOCUMENT_PATH = '/v1/openapi.json'

/** The routes of all annotated methods. Conventions: `docs/internals/decisions/code.md`. */
export async function apiApp(options: ApiServing): Promise<Hono<NodeEnv>> {
  const { host } = options
  const methods = apiMethods(registryOf(await readFile(DESCRIPTORS)))
  const streams = new EventStreams()
  // The default router takes the colon of `:verb` for a variable.
  const app = new Hono<NodeEnv>({ router: new TrieRouter() })
  app.use(guard(host))
  app.get('/', (c) => c.redirect('/console/'))
  const login = consoleLogin(() => (host.tls === undefined ? undefined : host.issuer()))
  app.route('/', login).route('/', consoleFiles())
  const document: Handler = async (c) => c.body(await readFile(DOCUMENT), 200, { 'content-type': 'application/json' })
  app.all(DOCUMENT_PATH, byVerb(new Map([['GET', document]])))
  // `/nodes/{id}` also matches `/nodes/n1:drain` and `/nodes/all`, so it comes after them.
  const rank = (shape: string): number => shape.split('{}').length * 2 + (shape.endsWith('{}') ? 1 : 0)
  const shapes = [...Map.groupBy(methods, ({ template }) => shapeOf(template))]
  for (const [shape, same] of shapes.toSorted(([a], [b]) => rank(a) - rank(b))) {
    const pattern = shape.replaceAll(/\{\}(:\w+)?/g, (_, verb = '', at: number) => `:v${at}${verb && `{[^/]+${verb}}`}`)
    app.all(pattern, byVerb(new Map(same.map((each) => [each.verb, handlerOf(each, options, streams)]))))
  }
  app.notFound((c) => {
    const text = `there is no route ${quoted(c.req.path)}: ${DOCUMENT_PATH} lists them`
    return problem(c, new HttpError(404, new MeridianError('INVALID_ARGUMENT', text)))
  })
  app.onError((error, c) => {
    if (!isMeridianError(error)) host.log.error({ path: c.req.path, err: error }, 'request failed')
    return problem(c, error)
  })
  return app
}

function problem(c: Context<NodeEnv>, error: unknown): Response {
  const document = problemOf(error)
  return c.body(JSON.stringify(document), document.status as ContentfulStatusCode, problemHeaders(error, document))
}

function guard({ tls, advertise, listen, gate }: ApiHost) {
  const names = [advertise, listen].map((address) => hostOf(address).toLowerCase())
  return (c: Context<NodeEnv>, next: () => Promise<void>): Promise<void> => {
    const { incoming, outgoing } = c.env
    const { headers } = incoming
    const { method, path } = c.req
    // A link may lead to the console, and so does the issuer after a login.
    const isPage = (method === 'GET' || method === 'HEAD') && /^\/($|console($|\/))/.test(path)
    const refusal =
      (tls === undefined ? hostRefusal(headers, names) : undefined) ??
      (isPage ? undefined : originRefusal(headers, tls !== undefined))
    outgoing.setHeader('x-content-type-options', 'nosniff')
    if (!isPage)
      outgoing.setHeader('cache-control', 'no-store').setHeader('cross-origin-resource-policy', 'same-origin')
    if (refusal === undefined) return next()
    const error = new MeridianError('FORBIDDEN', refusal)
    gate.refusals.record(`${method} ${path}`, undefined, { peer: peerOf(incoming), via: 'http' }, error)
    throw error
  }
}

function byVerb(handlers: ReadonlyMap<string, Handler>): Handler {
  const allow = [...handlers.keys()].join(', ')
  return (c) => {
    const { method = '' } = c.env.incoming
    const handler = handlers.get(method)
    if (handler !== undefined) return handler(c)
    throw new HttpError(405, new MeridianError('INVALID_ARGUMENT', `this route takes ${allow}, not ${method}`), {
      allow,
    })
  }
}
