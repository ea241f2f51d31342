import { readFile } from 'node:fs/promises'
import type { HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { Hono } from 'hono'
import type { Context } from 'hono'
import { TrieRouter } from 'hono/router/trie-router'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { LinkedAbort, unlessAborted } from '@meridian/loop'
import * as protocol from '@meridian/protocol'
import type { ServiceDefinition } from '@meridian/rpc'
import { hostOf, isMeridianError, MeridianError, quoted } from '@meridian/topology'
import { consoleFiles } from '../console/files.ts'
import { consoleLogin, loginHeaders } from '../console/login.ts'
import { answerOf } from './answer.ts'
import { ApiCall, targetOf } from './api-call.ts'
import type { ApiHost } from './api-host.ts'
import { EventStreams, STREAM_LIMITS } from './event-streams.ts'
import type { StreamLimits } from './event-streams.ts'
import { isFields } from './json.ts'
import { apiMethods, registryOf, shapeOf } from './methods.ts'
import type { ApiMethod } from './methods.ts'
import { TIMEOUT_MS } from './parameters.ts'
import { HttpError, problemHeaders, problemOf } from './problem.ts'
import { decoded, requestReader, whole } from './read-request.ts'
import { hostRefusal, originRefusal } from './same-origin.ts'
import { peerOf, visitorOf } from './visitor.ts'

const DESCRIPTORS = new URL('../../../../proto/api.binpb', import.meta.url)
const DOCUMENT = new URL('../../../../proto/openapi.json', import.meta.url)
const DOCUMENT_PATH = '/v1/openapi.json'

const CALLER_LEFT = new MeridianError('OUTCOME_UNKNOWN', 'the caller closed the connection')

type Env = { Bindings: HttpBindings }
type Handler = (c: Context<Env>) => Promise<Response>

export interface AppOptions {
  readonly host: ApiHost
  /** Ends streams and waits when the server stops, and the other calls a little later. */
  readonly stopping: AbortSignal
  readonly stopped: AbortSignal
  readonly streamLimits?: Partial<StreamLimits> | undefined
}

/** The routes of all annotated methods. Conventions: `docs/internals/decisions/0054-rest-from-the-descriptors.md`. */
export async function apiApp(options: AppOptions): Promise<Hono<Env>> {
  const { host } = options
  const methods = apiMethods(registryOf(await readFile(DESCRIPTORS)))
  const streams = new EventStreams({ ...STREAM_LIMITS, ...options.streamLimits })
  // The default router takes the colon of `:verb` for a variable.
  const app = new Hono<Env>({ router: new TrieRouter() })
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

function problem(c: Context<Env>, error: unknown): Response {
  const document = problemOf(error)
  return c.body(JSON.stringify(document), document.status as ContentfulStatusCode, problemHeaders(error, document))
}

function guard({ tls, advertise, listen, gate }: ApiHost) {
  const names = [advertise, listen].map((address) => hostOf(address).toLowerCase())
  return (c: Context<Env>, next: () => Promise<void>): Promise<void> => {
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

function serviceOf({ desc }: ApiMethod): ServiceDefinition {
  const found = Object.values<unknown>(protocol).find(
    (each) => isFields(each) && each['fullName'] === desc.parent.typeName,
  )
  if (found === undefined) throw new Error(`@meridian/protocol does not export the definition of ${desc.parent.name}`)
  return found as ServiceDefinition
}

function handlerOf(method: ApiMethod, options: AppOptions, streams: EventStreams): Handler {
  const { host, stopping, stopped } = options
  const target = targetOf(serviceOf(method), method.desc.name)
  const read = requestReader(method, host.hasIntegerKeys)
  const places = method.template.split('/').flatMap((part, at) => (part.startsWith('{') ? [at] : []))
  const hasVerb = /\}:\w+$/.test(method.template)
  // Not those of Hono: it passes a wrong escape on.
  const variablesOf = (url: string): string[] => {
    const { pathname } = new URL(url)
    const parts = (hasVerb ? pathname.slice(0, pathname.lastIndexOf(':')) : pathname).split('/')
    return method.variables.map(({ jsonName }, at) => decoded(parts[places[at] ?? 0] ?? '', jsonName))
  }
  return async (c) => {
    const { incoming, outgoing } = c.env
    const call = await ApiCall.admit(host, target, visitorOf(incoming, loginHeaders), incoming.headers)
    const request = await read(incoming, places.length === 0 ? [] : variablesOf(c.req.url))
    const asked = String(incoming.headers['meridian-timeout-ms'] ?? TIMEOUT_MS.default)
    const timeoutMs = whole('Meridian-Timeout-Ms', asked, 1, TIMEOUT_MS.max)
    using ended = new LinkedAbort(method.isStream || request.waitMs > 0 ? stopping : stopped)
    if (outgoing.destroyed) ended.abort(CALLER_LEFT)
    outgoing.once('close', () => ended.abort(CALLER_LEFT))
    if (method.isStream) {
      await streams.send(call, method.desc.output, request.message, outgoing, ended)
      return RESPONSE_ALREADY_SENT
    }
    // The caller needs it most after an error.
    const id = method.operationId && String(request.message[method.operationId.localName])
    if (id !== undefined && /^[\w.:-]{1,64}$/.test(id)) outgoing.setHeader('idempotency-key', id)
    const timer = setTimeout(() => ended.abort(tooLate(method, timeoutMs)), timeoutMs + request.waitMs)
    try {
      const { signal } = ended
      signal.throwIfAborted()
      const { status, headers, json } = await unlessAborted(answerOf(method, call, request, signal, timeoutMs), signal)
      return c.body(JSON.stringify(json), status, { ...headers, 'content-type': 'application/json' })
    } catch (error) {
      const staleCode = method.expected?.name === 'expected_revision' ? 'RANGE_BUSY' : 'GENERATION_MISMATCH'
      const isStale = request.hasIfMatch && isMeridianError(error, staleCode)
      throw isStale ? new HttpError(412, error) : error
    } finally {
      clearTimeout(timer)
    }
  }
}

const tooLate = ({ verb }: ApiMethod, timeoutMs: number): MeridianError =>
  verb === 'GET'
    ? new MeridianError('UNAVAILABLE', `no answer within ${timeoutMs} ms; the header Meridian-Timeout-Ms allows more`)
    : new MeridianError(
        'OUTCOME_UNKNOWN',
        `no answer within ${timeoutMs} ms: send the call again with the same Idempotency-Key`,
      )
