// The local HTTP proxy of `meridian console`. It passes a browser's requests to a region server, with the certificate or login
// of the command line. A browser is admitted by a single-use link, which gives its page a key. The relay switches to
// another server when its own stops answering, or is cut off, which means that it cannot reach the global tier.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream/promises'
import type { Clock } from '@meridian/loop'
import { isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { Admission } from './admission.ts'
import { answerOf, firstAnswering } from './servers.ts'
import type { ApiServer } from './servers.ts'

/** How often the server is asked whether it lives, while a request waits for it, ms. */
const PROBE_EVERY_MS = 3000
/** The relay leaves a server that so many probes in a row find cut off. One is too few: a starting server is cut off briefly. */
const CUT_OFF_PROBES = 2
/** How long a request other than GET or HEAD waits for its server, even if the relay has left that server meanwhile, ms. */
const CHANGE_MS_MAX = 90_000
/** The only request headers that are passed on. Cookies, `Origin` and headers that name an identity stay behind. */
const SENT =
  /^(accept|accept-encoding|content-(type|length)|if-(none-)?match|idempotency-key|last-event-id|meridian-(reason|region))$/
/** The response headers that are dropped: they concern only the connection to the server, or the server's own origin. */
const NOT_RETURNED = /^(connection|keep-alive|transfer-encoding|set-cookie|strict-transport-security)$/
const NO_SESSION = 'Open the newest link that meridian console has printed. Each link counts once.'

export interface RelayOptions {
  /** The region servers to choose from, the preferred one first. */
  readonly servers: readonly ApiServer[]
  /** The local port. 0 takes a free one. */
  readonly port: number
  readonly clock: Clock
  readonly signal: AbortSignal
  /** Called with the first link, and with a new one whenever one was used. */
  readonly onLink: (link: string) => void
  /** Called when another server takes over. */
  readonly onServer: (address: string) => void
}

/**
 * Listens on loopback, and passes the requests of an admitted browser to a region server that answers. It leaves one that is cut
 * off.
 *
 * @throws MeridianError PORT_IN_USE; UNAVAILABLE if no server answers; FORBIDDEN if the command's login has expired
 */
export async function startRelay(options: RelayOptions): Promise<AsyncDisposable> {
  const upstream = new Upstream(options)
  // Try twice, because on a busy machine the first health check of every server can time out.
  await upstream.current().catch(() => upstream.current())
  const listener = createServer().listen(options.port, '127.0.0.1')
  await once(listener, 'listening').catch((cause: unknown) => {
    throw new MeridianError('PORT_IN_USE', `${messageOf(cause)}: name another port with --port`, { cause })
  })
  const admission = new Admission((listener.address() as AddressInfo).port)
  listener.on('request', (request, response) => {
    const { headers, method, url = '' } = request
    const asked = URL.parse(url, 'http://127.0.0.1')
    // Any web page can make the browser call 127.0.0.1. So check the Host header (against DNS rebinding) and the request's
    // origin.
    if (asked === null || !url.startsWith('/') || !admission.isOwnHost(headers) || !admission.isFromOwnPage(headers))
      return refuse(request, response, 403, 'Pages of other origins are refused. Enter the address in the browser.')
    // This is the single-use link. Its secret is exchanged for the key, and a link with a new secret is announced.
    if (asked.pathname === '/open' && method === 'GET') {
      const key = admission.redeem(asked.searchParams.get('secret') ?? '')
      if (key === undefined) return refuse(request, response, 401, NO_SESSION)
      options.onLink(admission.link)
      return void response.writeHead(303, { location: `/console/#key=${key}` }).end()
    }
    if (asked.pathname === '/') return void response.writeHead(303, { location: '/console/' }).end()
    // Every server gives the files of the console to anybody.
    const isFile = method === 'GET' && asked.pathname.startsWith('/console/')
    const path = isFile ? asked.pathname : admission.admitted(asked.pathname)
    if (path === undefined) return refuse(request, response, 401, NO_SESSION)
    // Tell the page to offer no login, because requests have the identity of the command line.
    if (asked.pathname === '/console/session')
      return void response.writeHead(200, JSON_TYPE).end('{"canLogIn":false,"isLoggedIn":false,"isRelayed":true}')
    upstream.pass(request, path + asked.search, response).catch((error: unknown) => {
      if (response.headersSent) response.destroy()
      else refuse(request, response, isMeridianError(error, 'FORBIDDEN') ? 401 : 503, messageOf(error))
    })
  })
  const closed = new AbortController()
  const keepProbing = async (): Promise<never> => {
    for (;;) {
      await options.clock.sleep(PROBE_EVERY_MS, closed.signal)
      void upstream.probe()
    }
  }
  keepProbing().catch(() => {})
  options.onLink(admission.link)
  return {
    [Symbol.asyncDispose]: async () => {
      closed.abort()
      listener.closeAllConnections()
      await once(listener.close(), 'close')
    },
  }
}

const JSON_TYPE = { 'content-type': 'application/json' }

function refuse({ url = '' }: IncomingMessage, response: ServerResponse, status: number, detail: string): void {
  const isApi = url.includes('/v1/')
  const type = isApi ? 'application/problem+json' : 'text/plain; charset=utf-8'
  const [title, code] = status === 503 ? ['No answer', 'UNAVAILABLE'] : ['Refused', 'FORBIDDEN']
  response.writeHead(status, { 'content-type': type, 'x-content-type-options': 'nosniff' })
  response.end(isApi ? JSON.stringify({ title, status, code, detail }) : `${detail}\n`)
}

interface Chosen {
  readonly server: ApiServer
  /** Aborted when the relay leaves this server, which ends the reads that wait for it. */
  readonly left: AbortController
}

/** Chooses the region server to use, passes requests to it, and replaces it when it fails. */
class Upstream {
  readonly #options: RelayOptions
  /** The server in use, or the search for one. Undefined after a failure, so that the next request searches again. */
  #choice: Promise<Chosen> | undefined
  /** The server that was chosen last, even if the relay has left it since. */
  #last: Chosen | undefined
  /** How many requests are in progress, including event streams. */
  #openCount = 0
  /** How many probes in a row have found the server cut off. */
  #cutOffCount = 0

  constructor(options: RelayOptions) {
    this.#options = options
  }

  current(): Promise<Chosen> {
    const { servers, signal } = this.#options
    return (this.#choice ??= firstAnswering(servers, signal).then(
      (server) => this.#take(server),
      (error: unknown) => {
        this.#choice = undefined
        throw error
      },
    ))
  }

  /**
   * Checks the server while requests are open. A hung server closes no event stream, so the page would show old data for ever.
   */
  async probe(): Promise<void> {
    const chosen = this.#last
    if (this.#openCount === 0 || chosen === undefined) return
    await Promise.all([
      chosen.server.probe(this.#options.signal).catch(() => this.#leave(chosen)),
      this.#leaveIfCutOff(chosen),
    ])
  }

  /** Switches only to a server that does reach the global tier. If none does, none knows more than the present one. */
  async #leaveIfCutOff(chosen: Chosen): Promise<void> {
    const { servers, signal } = this.#options
    // `isCurrent` asks a server whether it reaches the global tier. It is undefined if the server does not tell.
    this.#cutOffCount = (await chosen.server.isCurrent(signal)) === false ? this.#cutOffCount + 1 : 0
    if (this.#cutOffCount < CUT_OFF_PROBES) return
    const others = servers.filter((server) => server !== chosen.server)
    const better = await Promise.any(
      others.map(async (server) => ((await server.isCurrent(signal)) ? server : Promise.reject(new Error('cut off')))),
    ).catch(() => undefined)
    if (better === undefined || chosen.left.signal.aborted) return
    this.#leave(chosen)
    this.#choice = Promise.resolve(this.#take(better))
  }

  #take(server: ApiServer): Chosen {
    if (this.#last !== undefined && this.#last.server !== server) this.#options.onServer(server.address)
    this.#cutOffCount = 0
    return (this.#last = { server, left: new AbortController() })
  }

  /** A read is tried at a second server. A change is not, because the first may have made it. */
  async pass(request: IncomingMessage, path: string, response: ServerResponse): Promise<void> {
    const { method = 'GET' } = request
    const isRead = method === 'GET' || method === 'HEAD'
    // Aborted if the browser disconnects before it has the whole response.
    const gone = new AbortController()
    response.on('close', () => response.writableFinished || gone.abort())
    const headers = only(request.headers, (name) => SENT.test(name) && !(isRead && name.startsWith('content-')))
    const ask = async (triesLeft: number): Promise<IncomingMessage> => {
      const chosen = await this.current()
      const signal = AbortSignal.any([gone.signal, isRead ? chosen.left.signal : AbortSignal.timeout(CHANGE_MS_MAX)])
      const sent = await chosen.server.request({ method, path, headers, signal })
      try {
        return await answerOf(isRead ? sent.end() : request.pipe(sent))
      } catch (cause) {
        gone.signal.throwIfAborted()
        this.#leave(chosen)
        if (triesLeft > 0) return await ask(triesLeft - 1)
        const outcome = isRead ? '' : '; the change may have been made, see: meridian ops list'
        throw new MeridianError('UNAVAILABLE', `${chosen.server.address}: ${messageOf(cause)}${outcome}`, { cause })
      }
    }
    this.#openCount += 1
    try {
      const answer = await ask(isRead ? 1 : 0)
      const returned = only(answer.headers, (name) => !NOT_RETURNED.test(name))
      response.writeHead(answer.statusCode ?? 502, returned).flushHeaders()
      await pipeline(answer, response)
    } finally {
      this.#openCount -= 1
    }
  }

  #leave(chosen: Chosen): void {
    if (chosen.left.signal.aborted) return
    this.#choice = undefined
    chosen.left.abort()
  }
}

const only = (headers: IncomingMessage['headers'], isKept: (name: string) => boolean): OutgoingHttpHeaders =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => isKept(name)))
