import { setMaxListeners } from 'node:events'
import type { Http2SecureServer } from 'node:http2'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { experimental, Server, ServerCredentials } from '@grpc/grpc-js'
import type {
  Metadata,
  sendUnaryData,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedServiceImplementation,
} from '@grpc/grpc-js'
import type { MessageClock } from '@meridian/hlc'
import { LinkedAbort, whileTrusted } from '@meridian/loop'
import { hostOf, MeridianError } from '@meridian/topology'
import { CallGate } from './call-gate.ts'
import { certificateInterceptor } from './certificate-interceptor.ts'
import type { Admission } from './certificate-interceptor.ts'
import { endAfter, UNTRUSTED_MS } from './connection-end.ts'
import { CONNECTION_LIMITS, limitConnections } from './connection-limits.ts'
import { CutShort, cutShort } from './cut-short.ts'
import { methodPath, PERIODIC_SUFFIX } from './definition.ts'
import type { MethodDefinition } from './definition.ts'
import { toStatus } from './errors.ts'
import {
  ANSWER_BYTES_MAX,
  CONCURRENT_CALLS_MAX,
  FLOW_CONTROL_WINDOW_BYTES,
  MESSAGE_BYTES_MAX,
  SERVER_KEEPALIVE_MS,
} from './limits.ts'
import { healthService } from './health.ts'
import { answerPeriodically } from './periodic-answers.ts'
import { addReflection } from './reflection.ts'
import type { Service } from './service.ts'
import { decodeMessage, encodeMessage } from './stamped-message.ts'
import type { RpcServer, ServeOptions } from './transport.ts'

interface Serving {
  readonly gate: CallGate
  readonly callers: WeakMap<Metadata, Admission>
  readonly hlc: MessageClock | undefined
  /** Aborts when the server takes no more calls. */
  readonly draining: AbortSignal
  /** Aborts when it no longer waits for the running ones. */
  readonly closing: AbortSignal
}

/** @throws MeridianError PORT_IN_USE when the address cannot be bound */
export async function serve(options: ServeOptions): Promise<RpcServer> {
  const gate = new CallGate(options)
  const callers = new WeakMap<Metadata, Admission>()
  const server = new Server({
    ...(options.tls === undefined ? {} : { interceptors: [certificateInterceptor(gate, callers)] }),
    'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
    'grpc.max_send_message_length': ANSWER_BYTES_MAX,
    // Nobody reads these statistics, and each call pays for them.
    'grpc.enable_channelz': 0,
    'grpc.max_concurrent_streams': CONCURRENT_CALLS_MAX,
    // Otherwise the streams of a caller that was cut off would stay for ever.
    'grpc.keepalive_time_ms': SERVER_KEEPALIVE_MS,
    'grpc.keepalive_timeout_ms': SERVER_KEEPALIVE_MS,
  })
  const [draining, closing] = [new AbortController(), new AbortController()]
  // Running calls add listeners to them.
  setMaxListeners(0, draining.signal, closing.signal)
  const serving = { gate, callers, hlc: options.hlc, draining: draining.signal, closing: closing.signal }
  for (const service of gate.services) {
    const { definitions, implementation } = bind(service, serving)
    server.addService(definitions, implementation)
  }
  const names = gate.services.map((service) => service.definition.fullName)
  const health = healthService(names)
  health.addTo(server)
  if (options.protoDir !== undefined) addReflection(server, options.protoDir, names)
  const port = await bindAddress(server, options)
  for (const each of listenersOf(server)) {
    // grpc-js has an option for the window, but only its clients use it.
    each.updateSettings({ initialWindowSize: FLOW_CONTROL_WINDOW_BYTES })
    each.on('session', (session) => session.setLocalWindowSize(FLOW_CONTROL_WINDOW_BYTES))
    const { tls } = options
    if (tls === undefined) continue
    limitConnections(each, { ...CONNECTION_LIMITS, ...options.limits }, options.log)
    each.on('session', (session) => whileTrusted(session, tls, () => endAfter(session, UNTRUSTED_MS)))
  }
  health.setServing(true)
  let closed: Promise<void> | undefined
  return {
    address: `${hostOf(options.listen)}:${port}`,
    gate,
    setServing: (isServing) => health.setServing(isServing),
    [Symbol.asyncDispose]: () =>
      (closed ??= drain(server, closing, options.drainMs ?? 2000, () => {
        health.setServing(false)
        draining.abort()
      })),
  }
}

/** Node sends a message in one turn of its event loop, queues the trailers in another, and sends them in the next. */
const ANSWER_TURNS = 4

/** Resolves when the calls whose handlers have returned are answered, unless their connections are full. */
export async function answersSent(): Promise<void> {
  for (let turn = 0; turn < ANSWER_TURNS; turn += 1) await nextTurn()
}

/** grpc-js does not tell them. If a later version renames this field, no server starts. */
const listenersOf = (server: object): Iterable<Http2SecureServer> =>
  (server as { readonly http2Servers: ReadonlyMap<Http2SecureServer, unknown> }).http2Servers.keys()

async function drain(server: Server, closing: AbortController, drainMs: number, announce: () => void): Promise<void> {
  announce()
  await new Promise<void>((resolve) => {
    const cut = setTimeout(() => {
      closing.abort(cutShort('the server is shutting down'))
      server.forceShutdown()
      resolve()
    }, drainMs)
    server.tryShutdown(() => {
      clearTimeout(cut)
      closing.abort(cutShort('the server is shutting down'))
      resolve()
    })
  })
}

function bindAddress(server: Server, { listen, tls }: ServeOptions): Promise<number> {
  const credentials =
    tls === undefined
      ? ServerCredentials.createInsecure()
      : experimental.createCertificateProviderServerCredentials(tls, tls, true)
  return new Promise((resolve, reject) => {
    server.bindAsync(listen, credentials, (error, port) => {
      if (error === null) resolve(port)
      else
        reject(
          new MeridianError('PORT_IN_USE', `cannot listen on ${listen}: ${error.message}`, {
            details: { address: listen },
            cause: error,
          }),
        )
    })
  })
}

function bind({ definition }: Service, serving: Serving) {
  const definitions: Record<string, object> = {}
  const implementation: UntypedServiceImplementation = {}
  for (const [name, method] of Object.entries(definition.methods)) {
    const path = methodPath(definition, method)
    definitions[name] = {
      path,
      requestStream: method.requestStream,
      responseStream: method.responseStream,
      ...serializers(method, serving.hlc),
    }
    implementation[name] = method.responseStream
      ? (call: ServerWritableStream<unknown, unknown>) => void answerStream(call, path, serving)
      : (call: ServerUnaryCall<unknown, unknown>, reply: sendUnaryData<unknown>) =>
          void answerUnary(call, reply, path, serving)
    if (method.responseStream) continue
    const periodic = name + PERIODIC_SUFFIX
    definitions[periodic] = {
      ...definitions[name],
      path: path + PERIODIC_SUFFIX,
      requestStream: true,
      responseStream: true,
    }
    implementation[periodic] = (call: ServerDuplexStream<unknown, unknown>) => void answerPeriodic(call, path, serving)
  }
  // The definition type of grpc-js, built field by field above.
  return { definitions: definitions as Parameters<Server['addService']>[0], implementation }
}

function serializers({ requestType, responseType }: MethodDefinition, hlc: MessageClock | undefined) {
  return {
    requestSerialize: (message: unknown) => encodeMessage(requestType, message, hlc),
    requestDeserialize: (bytes: Buffer): unknown => decodeMessage(requestType, bytes, hlc),
    responseSerialize: (message: unknown) => encodeMessage(responseType, message, hlc),
    responseDeserialize: (bytes: Buffer): unknown => decodeMessage(responseType, bytes, hlc),
  }
}

async function answerUnary(
  call: ServerUnaryCall<unknown, unknown>,
  reply: sendUnaryData<unknown>,
  path: string,
  { gate, callers, hlc, closing }: Serving,
): Promise<void> {
  using cut = new CutShort(call, closing)
  const { metadata: headers } = call
  try {
    const admitted = { caller: callers.get(headers)?.caller, headers, peer: call.getPeer(), signal: cut.signal }
    reply(null, await gate.unary(path, call.request, admitted))
  } catch (error) {
    reply(toStatus(error, hlc))
  }
}

async function answerPeriodic(
  call: ServerDuplexStream<unknown, unknown>,
  path: string,
  { gate, callers, hlc, draining, closing }: Serving,
): Promise<void> {
  using cut = new CutShort(call, closing)
  const visit = { headers: call.metadata, peer: call.getPeer() }
  const { certificate, connection } = callers.get(call.metadata) ?? {}
  const answer = async (request: unknown): Promise<unknown> => {
    using own = new LinkedAbort(cut.signal)
    // Each request counts against the caller's rate, and a role may have been revoked since the stream began.
    const caller = await gate.admit(path, certificate, visit)
    return await gate.unary(path, request, { ...visit, caller, signal: own.signal })
  }
  await answerPeriodically(call, { answer, statusOf: (error) => toStatus(error, hlc), draining, connection })
}

async function answerStream(
  call: ServerWritableStream<unknown, unknown>,
  path: string,
  { gate, callers, hlc, closing }: Serving,
): Promise<void> {
  using cut = new CutShort(call, closing)
  const [{ signal }, headers] = [cut, call.metadata]
  try {
    const admitted = { caller: callers.get(headers)?.caller, headers, peer: call.getPeer(), signal }
    for await (const response of gate.stream(path, call.request, admitted)) {
      if (signal.aborted) break
      if (!call.write(response)) await drained(call, signal)
    }
    call.end()
  } catch (error) {
    if (signal.aborted) {
      call.end()
      return
    }
    const status = toStatus(error, hlc)
    call.emit('error', Object.assign(new Error(status.details), status))
  }
}

function drained(call: ServerWritableStream<unknown, unknown>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      call.off('drain', done)
      signal.removeEventListener('abort', done)
      resolve()
    }
    call.once('drain', done)
    signal.addEventListener('abort', done, { once: true })
  })
}
