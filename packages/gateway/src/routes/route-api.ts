import { once } from 'node:events'
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import type { Context, Hono } from 'hono'
import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { RouteChanges } from '@meridian/router'
import type { Router, RouteResult } from '@meridian/router'
import {
  durationMs,
  isMeridianError,
  jsonText,
  keyspaceName,
  MeridianError,
  messageOf,
  token,
} from '@meridian/topology'
import type { ErrorCode, Key, KeyspaceName, Token } from '@meridian/topology'
import { newApp } from '../http-app.ts'
import type { NodeEnv } from '../http-app.ts'
import { pageRefusal } from '../page-refusal.ts'
import type { Lookups } from './lookups.ts'
import { askedKey, errorDocument, intervalDocument, keyForm, lookupDocument } from './route-documents.ts'
import type { KeyForm } from './route-documents.ts'

/** Most keys in one batch. */
const KEYS_MAX = 1000
/** Largest body of a batch, bytes: so many keys of the largest size, each byte written as `\\xNN`. */
const BODY_BYTES_MAX = KEYS_MAX * 5 * 1024 + 1024
const WAIT_MS_DEFAULT = 2000
/** A stream of changes says so often at least how old the map is, ms. */
const BEACON_EVERY_MS = 5000

const STATUS: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  KEY_TOO_LARGE: 400,
  FORBIDDEN: 403,
  REQUEST_TOO_LARGE: 413,
  KEYSPACE_UNKNOWN: 404,
  RANGE_NOT_ACTIVE: 409,
  OVERLOADED: 429,
  NO_ROUTE: 503,
  UNAVAILABLE: 503,
}

/** A look-up of one key without a query. */
const PLAIN_LOOKUP = /^\/v1\/route\/[^/?]+\/[^?]*$/

const PATHS =
  'there are GET /v1/route/KEYSPACE/KEY, POST /v1/routes and GET /v1/changes, and /healthz, /readyz and /metrics'

export interface RouteApiOptions {
  readonly router: Pick<Router, 'map' | 'subscribe' | 'reports'>
  readonly lookups: Lookups
  readonly clock: Clock
  /** The host name of this process, for those who do not use its IP address. */
  readonly ownName: string
  /** Ends streams and waits. */
  readonly signal: AbortSignal
  /** Throws MeridianError if the caller may not read the map. Absent with plain text. */
  readonly admit?: ((request: IncomingMessage) => Promise<void>) | undefined
}

/** Look-ups over HTTP, from the memory of a router. Paths, documents and codes: `docs/building/http-api.md`. */
export class RouteApi {
  /** Streams of changes that are open. */
  streams = 0
  /** Answers every path under `/v1/`. */
  readonly app: Hono<NodeEnv>
  readonly #options: RouteApiOptions

  constructor(options: RouteApiOptions) {
    this.#options = options
    this.app = newApp()
      .use('/v1/*', async (c, next) => {
        if (!(await this.#admits(c.env.incoming, c.env.outgoing))) return RESPONSE_ALREADY_SENT
        // Hono would answer HEAD like GET, also with a stream that never ends.
        return c.req.method === 'HEAD' ? noRoute(c) : next()
      })
      .get('/v1/route/:keyspace/:key{.*}', (c) => this.#lookup(c.req.path, c.req.query(), c.env.outgoing))
      .post('/v1/routes', (c) => this.#batch(c))
      .get('/v1/changes', (c) => this.#changes(c))
      .all('/v1/*', noRoute)
      .onError((error, c) => respondError(c.env.outgoing, error))
  }

  /** Answers the most frequent request as `app` would, but without the time that Hono takes. Passes all others on. */
  before(others: RequestListener): RequestListener {
    return (incoming, outgoing) => {
      const { method, url = '' } = incoming
      if (method !== 'GET' || !PLAIN_LOOKUP.test(url)) return others(incoming, outgoing)
      this.#admits(incoming, outgoing)
        .then((isAdmitted) => (isAdmitted ? this.#lookup(url, {}, outgoing) : undefined))
        .catch((error: unknown) => (outgoing.headersSent ? outgoing.destroy() : respondError(outgoing, error)))
    }
  }

  /** False: it has answered with a refusal. @throws as `admit` */
  async #admits(incoming: IncomingMessage, outgoing: ServerResponse): Promise<boolean> {
    const refusal = pageRefusal(incoming.headers, this.#options.ownName)
    if (refusal === undefined) await this.#options.admit?.(incoming)
    else respond(outgoing, 403, errorDocument(new MeridianError('INVALID_ARGUMENT', refusal)))
    return refusal === undefined
  }

  async #lookup(
    path: string,
    query: Readonly<Record<string, string | undefined>>,
    outgoing: ServerResponse,
  ): Promise<Response> {
    const { router, lookups, signal } = this.#options
    // Not the variables of Hono: it passes a wrong escape on.
    const [name = '', ...text] = path.split('/').slice(3).map(decoded)
    const keyspace = keyspaceName(name)
    const { keys = null, after, wait } = query
    const form = keyForm(keys)
    const key = askedKey(router.map, form, keyspace, text.join('/'))
    const waitMs = (): number => (wait === undefined ? WAIT_MS_DEFAULT : durationMs(wait))
    const result =
      after === undefined
        ? lookups.route(keyspace, key)
        : await lookups.newerRoute(keyspace, key, parseToken(after), waitMs(), signal)
    const document = this.#document(form, keyspace, key, result)
    return respond(outgoing, 'error' in document ? (STATUS[document.error.code] ?? 500) : 200, document)
  }

  async #batch(c: Context<NodeEnv>): Promise<Response> {
    const form = keyForm(c.req.query('keys') ?? null)
    const { keyspace, keys } = parseBatch(await bodyOf(c.env.incoming))
    const routes = keys.map((text) => {
      const key = askedKey(this.#options.router.map, form, keyspace, text)
      return this.#document(form, keyspace, key, this.#options.lookups.route(keyspace, key))
    })
    return respond(c.env.outgoing, 200, { routes })
  }

  #document(form: KeyForm, keyspace: KeyspaceName, key: Key, result: RouteResult) {
    const document = lookupDocument(this.#options.router.map, form, keyspace, key, result)
    this.#options.lookups.ended('error' in document ? document.error.code : 'ok')
    return document
  }

  /** One document a line. A slow reader gets fewer, because only what is different when it reads is written. */
  async #changes(c: Context<NodeEnv>): Promise<Response> {
    const { router, lookups, clock, signal } = this.#options
    const response = c.env.outgoing
    const { keys = null, keyspace } = c.req.query()
    const form = keyForm(keys)
    const changes = new RouteChanges(router.map, keyspace === undefined ? undefined : keyspaceName(keyspace))
    lookups.requireMap()
    const ended = new AbortController()
    response.once('close', () => ended.abort())
    const either = AbortSignal.any([signal, ended.signal])
    let news = new AbortController()
    const unsubscribe = router.subscribe(() => news.abort())
    this.streams += 1
    try {
      response.writeHead(200, { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' })
      const write = async (document: object): Promise<void> => {
        if (!response.write(`${jsonText(document, 'line')}\n`)) await once(response, 'drain', { signal: either })
      }
      while (!either.aborted) {
        using next = new LinkedAbort(either)
        news = next
        // A stream ends when its reader loses the role.
        await this.#options.admit?.(response.req)
        for (const change of changes.next()) await write(intervalDocument(router.map, form, change))
        await write({ beacon: { ageMs: Math.round(Math.max(...router.reports().map(({ ageMs }) => ageMs))) } })
        await clock.sleep(BEACON_EVERY_MS, next.signal).catch(() => {})
      }
    } catch {
      // The status is sent already. A stream that is cut tells its reader to ask again.
      if (!either.aborted) response.destroy()
    } finally {
      this.streams -= 1
      unsubscribe()
      response.end()
    }
    return RESPONSE_ALREADY_SENT
  }
}

/** Past the `Response` of Hono, which takes longer than a look-up. */
function respond(outgoing: ServerResponse, status: number, document: object): Response {
  const body = `${jsonText(document, 'line')}\n`
  // Without the length, Node sends the body in chunks, which takes several writes.
  const length = Buffer.byteLength(body)
  outgoing.writeHead(status, {
    'content-type': 'application/json',
    'cache-control': 'no-store',
    'content-length': length,
  })
  outgoing.end(body)
  return RESPONSE_ALREADY_SENT
}

function respondError(outgoing: ServerResponse, error: unknown): Response {
  const known = isMeridianError(error) ? error : new MeridianError('INTERNAL', messageOf(error))
  return respond(outgoing, STATUS[known.code] ?? 500, errorDocument(known))
}

function noRoute({ req }: Context<NodeEnv>): never {
  throw new MeridianError('INVALID_ARGUMENT', `no ${req.method} ${req.path}: ${PATHS}`)
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(text)} is not percent-encoded UTF-8; use keys=hex`)
  }
}

function parseToken(text: string): Token {
  const [, generation, epoch] = /^g(\d{1,18})\.e(\d{1,18})$/.exec(text) ?? []
  if (generation !== undefined && epoch !== undefined) return token(BigInt(generation), BigInt(epoch))
  throw new MeridianError('INVALID_ARGUMENT', `after=${JSON.stringify(text)} is not a token: write g3.e1`)
}

async function bodyOf(request: IncomingMessage): Promise<unknown> {
  if (!/^application\/json\b/.test(request.headers['content-type'] ?? ''))
    throw new MeridianError('INVALID_ARGUMENT', 'the content-type of a batch is application/json')
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes > BODY_BYTES_MAX) throw tooLarge()
    chunks.push(chunk)
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString())
  } catch (error) {
    throw new MeridianError('INVALID_ARGUMENT', `the body is not JSON: ${messageOf(error)}`)
  }
}

function parseBatch(body: unknown): { readonly keyspace: KeyspaceName; readonly keys: readonly string[] } {
  const { keyspace, keys } = (body ?? {}) as Readonly<Record<string, unknown>>
  if (typeof keyspace !== 'string' || !Array.isArray(keys) || !keys.every((key) => typeof key === 'string'))
    throw new MeridianError('INVALID_ARGUMENT', 'a batch is {"keyspace": "cities", "keys": ["FR/1", "FR/2"]}')
  if (keys.length > KEYS_MAX) throw tooLarge()
  return { keyspace: keyspaceName(keyspace), keys }
}

const tooLarge = (): MeridianError => new MeridianError('REQUEST_TOO_LARGE', `a batch has at most ${KEYS_MAX} keys`)
