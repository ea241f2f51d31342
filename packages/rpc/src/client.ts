import { Client, connectivityState, credentials, Metadata } from '@grpc/grpc-js'
import type { ClientDuplexStream, ServiceError } from '@grpc/grpc-js'
import type { MessageClock } from '@meridian/hlc'
import { currentTrace, serverCheck, tracedFrom } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import { servedBy } from '@meridian/protocol'
import { hasRole, identityIn, isProxied, MeridianError, ROLES } from '@meridian/topology'
import type { Role } from '@meridian/topology'
import type { Channel, Forwarding, StreamOptions, UnaryOptions } from './channel.ts'
import { withAnswerLimits, withConnectLimits } from './connect-limit.ts'
import { methodPath, PERIODIC_SUFFIX } from './definition.ts'
import type { MethodDefinition, RequestOf, ResponseOf, ServiceDefinition } from './definition.ts'
import { fromServiceError } from './errors.ts'
import { forwardingFor } from './forwarded.ts'
import { ANSWER_BYTES_MAX, FLOW_CONTROL_WINDOW_BYTES, KEEPALIVE, MESSAGE_BYTES_MAX, NODE_KEEPALIVE } from './limits.ts'
import { PeriodicCalls } from './periodic-calls.ts'
import { sparePings } from './spare-pings.ts'
import { decodeMessage, encodeMessage } from './stamped-message.ts'
import { ACCESS_TOKEN_HEADER, FORWARDED_HEADER, INSIDE_HEADER, REASON_HEADER, TRACE_HEADER } from './headers.ts'
import { tlsCredentials } from './tls-credentials.ts'
import type { LoginTokens, Via } from './transport.ts'

/**
 * One HTTP/2 connection to `address`, opened on first use and again after a loss. For other machines it uses
 * `grpc_proxy` and `no_grpc_proxy` of the environment, so a deployment can route traffic that leaves its region.
 */
export class GrpcChannel implements Channel {
  readonly address: string
  readonly #via: Via
  /** Each connects only to a process with one of its roles. Most channels need one. */
  readonly #clients: { readonly roles: readonly Role[]; readonly client: Client }[] = []
  readonly #periodic = new PeriodicCalls()
  #isClosed = false
  #heldUntilMs = -Infinity
  #trust: AbortSignal | undefined
  readonly #hlc: MessageClock | undefined
  readonly #login: Via['login']

  constructor(address: string, via: Via = {}) {
    this.address = address
    this.#hlc = via.hlc
    this.#login = via.tls && via.login
    this.#via = via
  }

  /** The role is checked in the handshake, so that no request and no login reaches the wrong process. */
  #clientFor({ fullName }: ServiceDefinition): Client {
    // A process that only a retired root vouches for gets no further call.
    if (this.#trust?.aborted === true) this.#closeClients(() => true)
    this.#trust = this.#via.tls?.trust
    const roles = this.#via.tls === undefined ? ROLES : servedBy(fullName)
    const known = this.#clients.find((each) => each.roles.every((role) => roles.includes(role)))
    if (known !== undefined) return known.client
    const client = this.#open(roles)
    this.#clients.push({ roles, client })
    if (this.#isClosed) client.close()
    return client
  }

  #open(roles: readonly Role[]): Client {
    const [address, via] = [this.address, this.#via]
    const dialled = via.proxy ?? via.dial ?? address
    // The certificate is for the host of the address, wherever the connection leads.
    const check = serverCheck(address, hasRole(roles))
    const channelCredentials =
      via.tls === undefined ? credentials.createInsecure() : tlsCredentials(via.tls, check.verify)
    const isNodeToServer = identityIn(via.tls?.names)?.role === 'node' && !roles.includes('node')
    const keepalive = isNodeToServer ? NODE_KEEPALIVE : KEEPALIVE
    return new Client(dialled, withAnswerLimits(channelCredentials), {
      // grpc-js sets the same option when the environment names a proxy.
      ...(via.proxy === undefined ? {} : { 'grpc.http_connect_target': `dns:${address}` }),
      'grpc.enable_http_proxy': via.proxy === undefined && isProxied(dialled, process.env) ? 1 : 0,
      'grpc.default_authority': address,
      ...(via.tls === undefined ? {} : check.channel),
      'grpc.max_receive_message_length': ANSWER_BYTES_MAX,
      'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
      'grpc.keepalive_time_ms': keepalive.everyMs,
      'grpc.keepalive_timeout_ms': keepalive.timeoutMs,
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 1000,
      // By default, a process that returns at another address is found after 30 s, which is longer than a lease.
      'grpc.dns_min_time_between_resolutions_ms': 1000,
      // With retries in the transport, we could not know if a request was sent.
      'grpc.enable_retries': 0,
      'grpc.enable_channelz': 0,
      'grpc-node.flow_control_window': FLOW_CONTROL_WINDOW_BYTES,
    })
  }

  prepare(service: ServiceDefinition): void {
    if (!this.#isClosed) withConnectLimits(() => this.#clientFor(service).getChannel().getConnectivityState(true))
  }

  stopRedialling(): void {
    this.#closeClients((state) => state === connectivityState.TRANSIENT_FAILURE)
  }

  isConnected(): boolean {
    return this.#clients.some(({ client }) => stateOf(client) === connectivityState.READY)
  }

  holdOff(ms: number): void {
    this.#heldUntilMs = performance.now() + ms
    if (ms > 0) this.#closeClients((state) => state !== connectivityState.READY)
  }

  sparePings(): void {
    sparePings(this.address)
    // Only a new call shows the connection.
    this.#periodic.closeIdle()
  }

  #closeClients(isUnwanted: (state: connectivityState) => boolean): void {
    for (const each of this.#clients.splice(0)) {
      if (isUnwanted(stateOf(each.client))) each.client.close()
      else this.#clients.push(each)
    }
  }

  /** The error for a call that would have to connect during `holdOff`. */
  #refusal(): MeridianError | undefined {
    if (performance.now() >= this.#heldUntilMs || this.isConnected()) return undefined
    return new MeridianError(
      'UNAVAILABLE',
      `${this.address}: not sent, because this process waits before it reconnects`,
    )
  }

  unary<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    options: UnaryOptions,
  ): Promise<ResponseOf<M>> {
    const refusal = this.#refusal()
    if (refusal !== undefined) return Promise.reject(refusal)
    if (this.#fitsStream(options)) return this.#onStream(service, method, request, options)
    const send = (metadata: Metadata): Promise<ResponseOf<M>> => {
      if (this.#via.reason) metadata.set(REASON_HEADER, Buffer.from(this.#via.reason))
      if (options.isInside === true) metadata.set(INSIDE_HEADER, '1')
      if (options.forwarding !== undefined) forward(metadata, options.forwarding)
      const trace = currentTrace()
      if (trace === undefined) return this.#unary(service, method, request, options, metadata)
      return tracedFrom(trace, `call ${methodPath(service, method)}`, { to: this.address }, () => {
        metadata.set(TRACE_HEADER, currentTrace() ?? trace)
        return this.#unary(service, method, request, options, metadata)
      })
    }
    const login = this.#login
    return login === undefined
      ? withConnectLimits(() => send(new Metadata()))
      : withLogin(login).then((metadata) => withConnectLimits(() => send(metadata)))
  }

  /** A stream has no metadata for a single request. */
  #fitsStream({ isPeriodic, isInside, forwarding, signal }: UnaryOptions): boolean {
    if (isPeriodic !== true || signal?.aborted === true) return false
    return isInside !== true && (forwarding ?? this.#login ?? this.#via.reason ?? currentTrace()) === undefined
  }

  async #onStream<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    options: UnaryOptions,
  ): Promise<ResponseOf<M>> {
    const [path, untilMs] = [methodPath(service, method) + PERIODIC_SUFFIX, performance.now() + options.timeoutMs]
    const open = (): ClientDuplexStream<unknown, unknown> =>
      withConnectLimits(() =>
        this.#clientFor(service).makeBidiStreamRequest(
          path,
          (message: unknown) => encodeMessage(method.requestType, message, this.#hlc),
          (bytes: Buffer): unknown => decodeMessage(method.responseType, bytes, this.#hlc),
        ),
      )
    try {
      const response = await this.#periodic.ask(path, open, request, options)
      // The decoder of this method has made it.
      if (response !== undefined) return response as ResponseOf<M>
    } catch (error) {
      throw isServiceError(error) ? fromServiceError(error, this.address, this.#hlc) : error
    }
    const timeoutMs = Math.ceil(untilMs - performance.now())
    return this.unary(service, method, request, { ...options, timeoutMs, isPeriodic: false })
  }

  #unary<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    options: UnaryOptions,
    metadata: Metadata,
  ): Promise<ResponseOf<M>> {
    return new Promise((resolve, reject) => {
      if (options.signal?.aborted === true) {
        reject(new MeridianError('UNAVAILABLE', `${this.address}: not sent, because the caller cancelled the call`))
        return
      }
      const call = this.#clientFor(service).makeUnaryRequest(
        methodPath(service, method),
        (message: RequestOf<M>) => encodeMessage(method.requestType, message, this.#hlc),
        (bytes: Buffer): ResponseOf<M> => decodeMessage(method.responseType, bytes, this.#hlc),
        request,
        metadata,
        { deadline: Date.now() + options.timeoutMs },
        (error: ServiceError | null, response?: ResponseOf<M>) => {
          options.signal?.removeEventListener('abort', abort)
          if (error !== null) reject(fromServiceError(error, this.address, this.#hlc))
          else if (response === undefined) reject(new MeridianError('INTERNAL', `${this.address}: empty answer`))
          else resolve(response)
        },
      )
      const abort = () => call.cancel()
      options.signal?.addEventListener('abort', abort, { once: true })
    })
  }

  async *stream<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    options: StreamOptions,
  ): AsyncGenerator<ResponseOf<M>> {
    options.signal.throwIfAborted()
    const refusal = this.#refusal()
    if (refusal !== undefined) throw refusal
    const metadata = this.#login === undefined ? new Metadata() : await withLogin(this.#login)
    if (options.forwarding !== undefined) forward(metadata, options.forwarding)
    const call = withConnectLimits(() =>
      this.#clientFor(service).makeServerStreamRequest(
        methodPath(service, method),
        (message: RequestOf<M>) => encodeMessage(method.requestType, message, this.#hlc),
        (bytes: Buffer): ResponseOf<M> => decodeMessage(method.responseType, bytes, this.#hlc),
        request,
        metadata,
      ),
    )
    const abort = () => call.cancel()
    options.signal.addEventListener('abort', abort, { once: true })
    try {
      for await (const message of call) yield message
    } catch (error) {
      throw isServiceError(error) ? fromServiceError(error, this.address, this.#hlc) : error
    } finally {
      options.signal.removeEventListener('abort', abort)
      call.cancel()
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true
    this.#periodic.close()
    for (const { client } of this.#clients) client.close()
    return Promise.resolve()
  }
}

const stateOf = (client: Client): connectivityState => client.getChannel().getConnectivityState(false)

function forward(metadata: Metadata, { caller, reason }: Forwarding): void {
  if (caller !== undefined) metadata.set(FORWARDED_HEADER, forwardingFor(caller))
  if (reason !== undefined) metadata.set(REASON_HEADER, Buffer.from(reason))
}

async function withLogin(login: NonNullable<Via['login']>): Promise<Metadata> {
  const metadata = new Metadata()
  const tokens = await login()
  const { idToken, accessToken }: LoginTokens = typeof tokens === 'string' ? { idToken: tokens } : tokens
  metadata.set('authorization', `Bearer ${idToken}`)
  if (accessToken !== undefined) metadata.set(ACCESS_TOKEN_HEADER, accessToken)
  return metadata
}

export function openChannel(address: string, tls?: TlsIdentity): Channel {
  return new GrpcChannel(address, { tls })
}

function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'code' in error && 'details' in error
}
