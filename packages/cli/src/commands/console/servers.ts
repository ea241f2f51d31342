// `meridian console` runs a relay: a local HTTP proxy that passes a browser's requests on to one of Meridian's region servers.
// This file is the relay's HTTP client. It calls a server with the command's certificate or login, and finds one that answers.
import { request as plainRequest } from 'node:http'
import type { ClientRequest, IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import { request as secureRequest } from 'node:https'
import { json } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { PeerCertificate } from 'node:tls'
import { certificateComplaint, withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { GetOverviewResponse } from '@meridian/protocol'
import { ACCESS_TOKEN_HEADER } from '@meridian/rpc'
import { hasRole, hostOf, httpAddressOf, MeridianError, messageOf } from '@meridian/topology'

import type { Place } from '../../connection/place.ts'

/** The time limit of a health check, ms. */
const ANSWER_MS_MAX = 3000
/** When looking for a server that answers, each is asked this long after the one before it in the list, ms. */
const HEAD_START_MS = 300
/** Accepts only the certificate of a region server, and not that of another process or user of the cluster. */
const isServer = hasRole(['server'])

export interface ServerRequest {
  readonly method: string
  readonly path: string
  readonly headers: OutgoingHttpHeaders
  readonly signal: AbortSignal
}

/** The HTTP API of one region server, called with the identity of the command line. */
export class ApiServer {
  readonly address: string
  /** How to connect: the TLS identity, fixed IP addresses for host names (`hosts`), and a source of the user's `login` tokens. */
  readonly #dialling: Place['dialling']
  readonly #clock: Clock

  /** @param server `host:port` of its gRPC API */
  constructor(server: string, dialling: Place['dialling'], clock: Clock) {
    this.address = httpAddressOf(server)
    this.#dialling = dialling
    this.#clock = clock
  }

  /** Starts a request. The caller sends the body, and ends it. @throws MeridianError FORBIDDEN if the user's login has expired */
  async request({ headers, ...rest }: ServerRequest): Promise<ClientRequest> {
    const { address } = this
    const { tls, hosts, login } = this.#dialling
    const name = hostOf(address)
    const options = {
      ...rest,
      // Node takes an IPv6 address without its brackets.
      host: (hosts?.[name] ?? name).replace(/^\[|\]$/g, ''),
      port: Number(address.slice(name.length + 1)),
    }
    if (tls === undefined) return plainRequest({ ...options, headers: { ...headers, host: address } })
    // A login gives an OpenID Connect ID token, and perhaps an access token, with which the server asks the issuer for more
    // claims.
    const found = await login?.()
    const tokens = typeof found === 'string' ? { idToken: found, accessToken: undefined } : found
    return secureRequest({
      ...options,
      ...tls.pems,
      checkServerIdentity: this.#check,
      headers: {
        ...headers,
        host: address,
        ...(tokens === undefined ? {} : { authorization: `Bearer ${tokens.idToken}` }),
        ...(tokens?.accessToken === undefined ? {} : { [ACCESS_TOKEN_HEADER]: tokens.accessToken }),
      },
    })
  }

  /** Resolves if the server is alive. A refusal (status 4xx) proves that as well as an answer does. */
  async probe(signal: AbortSignal): Promise<void> {
    const { statusCode = 500 } = await this.#get('/v1/identity', (answer) => answer.resume(), signal)
    if (statusCode >= 500) throw new Error(`it answers with status ${statusCode}`)
  }

  /** Whether the server reaches the global tier, and so has current data. Undefined if it does not tell. */
  async isCurrent(signal: AbortSignal): Promise<boolean | undefined> {
    try {
      const body = (await this.#get('/v1/overview', json, signal)) as GetOverviewResponse
      return body.overview?.global?.reachable
    } catch {
      return undefined
    }
  }

  #get<T>(path: string, read: (answer: IncomingMessage) => T | Promise<T>, signal: AbortSignal): Promise<T> {
    const get = async (limited: AbortSignal): Promise<T> => {
      const sent = await this.request({ method: 'GET', path, headers: {}, signal: limited })
      const answer = await answerOf(sent.end()).catch((cause: unknown) => {
        throw limited.aborted ? new Error(`no answer within ${ANSWER_MS_MAX / 1000} s`, { cause }) : cause
      })
      return read(answer)
    }
    return withTimeLimit(this.#clock, ANSWER_MS_MAX, get, signal)
  }

  readonly #check = (_: string, found: PeerCertificate): Error | undefined =>
    certificateComplaint(this.address, found, isServer)
}

export const answerOf = (sent: ClientRequest): Promise<IncomingMessage> =>
  new Promise((resolve, reject) => sent.on('response', resolve).on('error', reject))

/**
 * Returns the first server of the list that answers in time. An earlier server wins even if a later one answers sooner, because
 * a healthy server can be slow at its first call.
 *
 * @throws MeridianError UNAVAILABLE; FORBIDDEN if the user's login has expired
 */
export async function firstAnswering(servers: readonly ApiServer[], signal: AbortSignal): Promise<ApiServer> {
  const found = new AbortController()
  const either = AbortSignal.any([signal, found.signal])
  const errors: unknown[] = []
  const probes = servers.map((server, at) =>
    delay(at * HEAD_START_MS, undefined, { signal: either })
      .then(() => server.probe(either))
      .then(
        () => server,
        (error: unknown) => void (errors[at] = error),
      ),
  )
  for (const probe of probes) {
    const server = await probe
    if (server === undefined) continue
    found.abort()
    return server
  }
  signal.throwIfAborted()
  // A MeridianError comes from the login, and says more than the network errors do.
  const refusal = errors.find((each) => each instanceof MeridianError)
  if (refusal !== undefined) throw refusal
  const tried = errors.slice(0, 3).map((each, at) => `${servers[at]?.address}: ${messageOf(each)}`)
  throw new MeridianError(
    'UNAVAILABLE',
    `no region server answers by HTTP (${tried.join('; ')}); that port is 3000 above the one of gRPC, and must be open`,
  )
}
