import type { Identity } from '@meridian/topology'
import type { MethodDefinition, RequestOf, ResponseOf, ServiceDefinition } from './definition.ts'

/** Of a call that a server passes on. */
export interface Forwarding {
  /** Undefined without TLS. */
  readonly caller: Identity | undefined
  readonly reason: string | undefined
}

export interface UnaryOptions {
  /** After this time the outcome is unknown, ms. Required, so no call waits for ever. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal
  /** The caller is under the fault of a drill, so those that are cut off with it answer. */
  readonly isInside?: boolean
  /**
   * The caller repeats this call every few seconds, so it travels on a stream that stays open. The handler, its access checks
   * and the errors are those of a unary call. The stream keeps the process alive until the channel is disposed, or for 30 s
   * after the last call.
   */
  readonly isPeriodic?: boolean
  readonly forwarding?: Forwarding
}

export interface StreamOptions {
  readonly signal: AbortSignal
  readonly forwarding?: Forwarding
}

/**
 * A connection to one address for any number of concurrent calls. Errors are MeridianErrors; see `fromServiceError`.
 */
export interface Channel extends AsyncDisposable {
  readonly address: string
  /** Begins to open the connection for calls of this service, unless it is open. Then the first call waits for no handshake. */
  prepare?(service: ServiceDefinition): void
  /** A channel that could not connect tries again every second, for ever. This ends that until its next call. */
  stopRedialling?(): void
  isConnected?(): boolean
  /** For this time, ms, the channel opens no connection, and a call that needs one fails with UNAVAILABLE. 0 ends that. */
  holdOff?(ms: number): void
  /** From now on, the channel leaves out its keepalive pings while answers arrive. */
  sparePings?(): void
  unary<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    options: UnaryOptions,
  ): Promise<ResponseOf<M>>
  stream<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: RequestOf<M>,
    options: StreamOptions,
  ): AsyncIterable<ResponseOf<M>>
}

/** The methods of a service by name. Unary methods return a promise, server streams an async iterable. */
export type ClientOf<S extends ServiceDefinition> = {
  readonly [K in keyof S['methods']]: S['methods'][K]['responseStream'] extends true
    ? (request: RequestOf<S['methods'][K]>, options: StreamOptions) => AsyncIterable<ResponseOf<S['methods'][K]>>
    : (request: RequestOf<S['methods'][K]>, options: UnaryOptions) => Promise<ResponseOf<S['methods'][K]>>
}

const clients = new WeakMap<Channel, Map<ServiceDefinition, object>>()

/** It is cheap to ask for the client before each call. */
export function clientOf<S extends ServiceDefinition>(service: S, channel: Channel): ClientOf<S> {
  const known = clients.get(channel) ?? new Map<ServiceDefinition, object>()
  if (!known.has(service)) clients.set(channel, known.set(service, newClient(service, channel)))
  // The mapped type gives each method the type that `newClient` creates.
  return known.get(service) as ClientOf<S>
}

function newClient(service: ServiceDefinition, channel: Channel): object {
  const methods = Object.entries(service.methods).map(([name, method]) => {
    // A program written for an earlier release lacks the fields that were added since. The encoders need all of them.
    const defaults: object = method.requestType.decode(new Uint8Array())
    const whole = (request: object): object => ({ ...defaults, ...request })
    return [
      name,
      method.responseStream
        ? (request: object, options: StreamOptions) => channel.stream(service, method, whole(request), options)
        : (request: object, options: UnaryOptions) => channel.unary(service, method, whole(request), options),
    ]
  })
  return Object.fromEntries(methods)
}
