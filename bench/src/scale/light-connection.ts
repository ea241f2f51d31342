// gRPC with `node:http2` alone. Thousands of nodes that use grpc-js would need more CPU than the servers that they are to measure.
import { once } from 'node:events'
import http2 from 'node:http2'
import type { ClientHttp2Session, ClientHttp2Stream, IncomingHttpHeaders } from 'node:http2'
import { connect } from 'node:net'
import type { Readable } from 'node:stream'
import tls from 'node:tls'
import type { SecureContext, TLSSocket } from 'node:tls'
import { splitHostPort } from '@meridian/deploy'
import { decodeErrorDetails } from '@meridian/protocol'
import { WorkGate } from '@meridian/region'
import { encodeMessage, methodPath } from '@meridian/rpc'
import type { MessageType, MethodDefinition, RequestOf, ResponseOf, ServiceDefinition } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'

export const LOOPBACK = '127.0.0.1'
export const GRPC_CONTENT = { 'content-type': 'application/grpc' } as const
/** As a full node of a large region does, it sends a ping if nothing has arrived in this time, ms. */
const PING_EVERY_MS = 2500
const WINDOW_BYTES = 8 * 1024 * 1024
/** A flag, and the length of the message. */
const HEAD_BYTES = 5
const NOTHING = Buffer.alloc(0)

/**
 * Nodes begin to connect a few at a time, and in between the process reads its sockets. On machines of their own, no node would
 * wait with its renewal or its handshake until thousands of others have sent their first message.
 */
const beginning = new WorkGate()
const COST_OF_CONNECTING = 64

export function framed<T>(type: MessageType<T>, message: T): Buffer {
  const bytes = encodeMessage(type, message, undefined)
  const frame = Buffer.allocUnsafe(HEAD_BYTES + bytes.length)
  frame.writeUInt32BE(bytes.length, frame.writeUInt8(0))
  bytes.copy(frame, HEAD_BYTES)
  return frame
}

function onFrames(stream: Readable, take: (bytes: Buffer) => void): void {
  let rest: Buffer = NOTHING
  stream.on('data', (chunk: Buffer) => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    while (rest.length >= HEAD_BYTES && rest.length >= HEAD_BYTES + rest.readUInt32BE(1)) {
      const end = HEAD_BYTES + rest.readUInt32BE(1)
      take(rest.subarray(HEAD_BYTES, end))
      rest = end === rest.length ? NOTHING : rest.subarray(end)
    }
  })
}

export interface LightCall {
  readonly stream: ClientHttp2Stream
  /** Resolves with the reason when the call has ended. */
  readonly ended: Promise<MeridianError>
}

/** One mTLS connection of a light node to a server on this machine. */
export class LightConnection {
  readonly server: string
  readonly #session: ClientHttp2Session

  private constructor(server: string, session: ClientHttp2Session, socket: TLSSocket) {
    this.server = server
    this.#session = session
    let bytesSeen = 0
    const pinging = setInterval(() => {
      if (!this.isOpen) return
      if (socket.bytesRead === bytesSeen) session.ping(() => {})
      bytesSeen = socket.bytesRead
    }, PING_EVERY_MS)
    session.on('error', () => {}).once('close', () => clearInterval(pinging))
  }

  /** @param localAddress a loopback address. @throws Error if there is no connection or no handshake */
  static async open(server: string, localAddress: string, secureContext: SecureContext): Promise<LightConnection> {
    await beginning.run(
      () => {},
      () => COST_OF_CONNECTING,
    )
    const plain = connect({ host: LOOPBACK, port: splitHostPort(server).port, localAddress, noDelay: true })
    await once(plain, 'connect')
    plain.on('error', () => {})
    const socket = tls.connect({ socket: plain, host: LOOPBACK, secureContext, ALPNProtocols: ['h2'] })
    await new Promise((resolve, reject) =>
      socket.once('secureConnect', resolve).on('error', reject).once('close', reject),
    )
    const options = { createConnection: () => socket, settings: { initialWindowSize: WINDOW_BYTES } }
    return new LightConnection(server, http2.connect(`https://${server}`, options), socket)
  }

  get isOpen(): boolean {
    return !this.#session.closed && !this.#session.destroyed
  }

  close(): void {
    this.#session.destroy()
  }

  /** Begins a call. The caller writes its requests. @throws Error unless the connection is open */
  call<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    onAnswer: (answer: ResponseOf<M>) => void,
    pathSuffix = '',
  ): LightCall {
    const path = methodPath(service, method) + pathSuffix
    const stream = this.#session.request({ ':method': 'POST', ':path': path, ...GRPC_CONTENT, te: 'trailers' })
    let details: IncomingHttpHeaders[string]
    const note = (headers: IncomingHttpHeaders): void => void (details ??= headers['meridian-error-bin'])
    stream.on('response', note).on('trailers', note)
    stream.on('error', () => {}).once('end', () => stream.end())
    // The decoder of this method makes it.
    onFrames(stream, (bytes) => onAnswer(method.responseType.decode(bytes) as ResponseOf<M>))
    const reason = (): MeridianError =>
      (typeof details === 'string' ? decodeErrorDetails(Buffer.from(details, 'base64'), path) : undefined) ??
      new MeridianError('OUTCOME_UNKNOWN', `${path} has ended`)
    return { stream, ended: new Promise((resolve) => stream.once('close', () => resolve(reason()))) }
  }

  /** A call with one request, whose absent fields have their defaults. Resolves as `LightCall.ended` does. */
  ask<M extends MethodDefinition>(
    service: ServiceDefinition,
    method: M,
    request: Partial<RequestOf<M>>,
    onAnswer: (answer: ResponseOf<M>) => void,
  ): Promise<MeridianError> {
    const { stream, ended } = this.call(service, method, onAnswer)
    stream.end(framed(method.requestType, { ...method.requestType.decode(NOTHING), ...request }))
    return ended
  }
}
