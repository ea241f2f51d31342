import type { Http2SecureServer, ServerHttp2Stream } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import type { Logger } from '@meridian/loop'
import { identityIn, identityText } from '@meridian/topology'
import { PERIODIC_SUFFIX } from './definition.ts'
import { connectionName, limitHandshakes } from './handshake-limits.ts'
import type { HandshakeLimits } from './handshake-limits.ts'
import { queueHandshakes } from './handshake-queue.ts'

/** What callers can hold of one process. A caller is the name in a certificate. */
export interface ConnectionLimits extends HandshakeLimits {
  readonly connectionsPerCaller: number
  readonly callsPerCaller: number
  /** Of requests that are not complete, and of answers that are not read. */
  readonly bytesPerCaller: number
  /** To send a request, and to read one message. */
  readonly messageMs: number
  /** Without a call. */
  readonly idleMs: number
  readonly lookEveryMs: number
}

export const CONNECTION_LIMITS: ConnectionLimits = {
  // Enough for 5,000 nodes that come back at once (`meridian bench reconnect`).
  handshakeMs: 30_000,
  handshakes: 8192,
  handshakesPerAddress: 256,
  connectionsPerCaller: 1024,
  callsPerCaller: 16_384,
  bytesPerCaller: 256 * 1024 * 1024,
  messageMs: 30_000,
  // gRPC clients close theirs after 30 minutes, so none begins a call just when the server closes.
  idleMs: 3_600_000,
  lookEveryMs: 1000,
}

/** With more callers than this, the connections are looked at less often in proportion. */
const CALLERS_PER_LOOK = 1000

interface OpenCall {
  /** Reflection sends requests as long as it likes, and periodic calls until the server ends their stream. */
  readonly hasOneRequest: boolean
  receivedBytes: number
  waitedMs: number
}

interface Connection {
  readonly calls: Map<ServerHttp2Stream, OpenCall>
  idleMs: number
}

/** Closes the connections of callers that are beyond a limit, until the server closes. */
export function limitConnections(server: Http2SecureServer, limits: ConnectionLimits, log: Logger): void {
  queueHandshakes(server)
  limitHandshakes(server, limits)
  const callers = new Map<string, Map<TLSSocket, Connection>>()
  const close = (caller: string, socket: TLSSocket, limit: keyof ConnectionLimits): void => {
    log.warn({ caller, peer: socket.remoteAddress, limit }, 'connection closed at a limit')
    // Not the call or the session: they would wait until the caller has read that they end.
    socket.destroy()
  }

  // A session does not give access to its socket. Node announces the session first, and the socket in the same turn.
  const announced = new Map<string, Connection>()
  server.on('session', (session) => {
    const connection: Connection = { calls: new Map(), idleMs: 0 }
    announced.set(connectionName(session.socket), connection)
    session.on('stream', (stream, headers) => follow(connection, stream, headers[':path'] ?? ''))
  })
  server.on('secureConnection', (socket) => {
    const connection = announced.get(connectionName(socket))
    announced.clear()
    // Node closes connections that are not for HTTP/2.
    if (connection === undefined) return
    const certificate = socket.getPeerX509Certificate()?.toLegacyObject()
    const identity = identityIn(certificate?.subjectaltname, certificate?.issuer)
    const caller = identity === undefined ? '' : identityText(identity)
    const own = callers.get(caller) ?? new Map<TLSSocket, Connection>()
    if (own.size >= limits.connectionsPerCaller) return close(caller, socket, 'connectionsPerCaller')
    callers.set(caller, own.set(socket, connection))
    socket.once('close', () => {
      own.delete(socket)
      if (own.size === 0) callers.delete(caller)
    })
  })

  let sinceLookMs = 0
  const looking = setInterval(() => {
    sinceLookMs += limits.lookEveryMs
    if (sinceLookMs * CALLERS_PER_LOOK < limits.lookEveryMs * callers.size) return
    for (const [caller, own] of callers) {
      const held = { calls: 0, bytes: 0 }
      for (const [socket, connection] of own) {
        const limit = look(connection, held, limits, sinceLookMs)
        if (limit !== undefined) close(caller, socket, limit)
      }
    }
    sinceLookMs = 0
  }, limits.lookEveryMs).unref()
  server.once('close', () => clearInterval(looking))
}

function follow(connection: Connection, stream: ServerHttp2Stream, path: string): void {
  const hasOneRequest = !path.startsWith('/grpc.reflection.') && !path.endsWith(PERIODIC_SUFFIX)
  const call = { hasOneRequest, receivedBytes: 0, waitedMs: 0 }
  connection.idleMs = 0
  connection.calls.set(stream, call)
  // grpc-js has paused the stream by now, so this listener does not start it.
  stream.on('data', (chunk) => (call.receivedBytes += chunk.length))
  stream.on('drain', () => (call.waitedMs = 0))
  stream.on('close', () => connection.calls.delete(stream))
}

/**
 * The limit that a connection is beyond. Time is counted in looks, so a pause of this process is not held against callers.
 *
 * @param held by the other connections of the caller. This one is added if it may stay.
 */
function look(
  connection: Connection,
  held: { calls: number; bytes: number },
  limits: ConnectionLimits,
  sinceLookMs: number,
): keyof ConnectionLimits | undefined {
  let { calls, bytes } = held
  for (const [stream, call] of connection.calls) {
    const isSending = !stream.readableEnded
    const isAwaited = (isSending && call.hasOneRequest) || stream.writableLength >= stream.writableHighWaterMark
    call.waitedMs = isAwaited ? call.waitedMs + sinceLookMs : 0
    if (call.waitedMs > limits.messageMs) return 'messageMs'
    calls += 1
    bytes += stream.writableLength + stream.readableLength + (isSending ? call.receivedBytes : 0)
  }
  if (connection.calls.size === 0) connection.idleMs += sinceLookMs
  if (connection.idleMs > limits.idleMs) return 'idleMs'
  if (calls > limits.callsPerCaller) return 'callsPerCaller'
  if (bytes > limits.bytesPerCaller) return 'bytesPerCaller'
  Object.assign(held, { calls, bytes })
  return undefined
}
