/**
 * One request and one answer between two machines: a line of JSON each, over TLS 1.3. Both ends are known by their keys, and not by
 * certificates that could have expired.
 */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { connect, createServer } from 'node:tls'
import type { TLSSocket } from 'node:tls'
import { whileOpen } from '@meridian/loop'
import { ERROR_CODES, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { z } from 'zod'
import { hostPort, splitHostPort } from '../../host.ts'
import { visibleText } from '../../visible-text.ts'
import type { Credential } from '../issuer.ts'
import { keyHash } from './roster.ts'

export const EXCHANGE_LIMITS = {
  /** A machine with 60 nodes asks with 40 KiB. */
  requestBytes: 128 * 1024,
  answerBytes: 16 * 1024 * 1024,
  /** From the first packet to the last. */
  connectionMs: 20_000,
  /** Then the caller tries another machine. */
  handshakeMs: 5000,
  connections: 256,
  connectionsPerAddress: 16,
}

const answerSchema = z.union([
  z.object({ code: z.enum(ERROR_CODES).catch('INTERNAL'), message: z.string() }),
  z.object({ answer: z.unknown() }),
])

const tlsOptions = ({ certificate, key }: Credential) =>
  ({ cert: certificate, key, minVersion: 'TLSv1.3', rejectUnauthorized: false }) as const

export interface Port {
  readonly host: string
  readonly port: number
  readonly credential: Credential
  /** Gets the hash of the caller's key before anything is read. Both steps refuse by throwing a MeridianError. */
  readonly admit: (key: string) => Promise<(request: unknown) => Promise<unknown>>
  readonly limits?: typeof EXCHANGE_LIMITS
}

/** @throws MeridianError PORT_IN_USE */
export async function openPort(options: Port): Promise<AsyncDisposable> {
  const { host, port, credential, admit, limits = EXCHANGE_LIMITS } = options
  const open = new Map<Socket, string | undefined>()
  const server = createServer({ ...tlsOptions(credential), requestCert: true }, (socket) => {
    socket.on('error', () => {})
    void answerOf(socket, admit, limits.requestBytes).then((told) => socket.end(`${JSON.stringify(told)}\n`).resume())
  })
  server.maxConnections = limits.connections
  server.on('connection', (socket: Socket) => {
    const others = [...open.values()].filter((address) => address === socket.remoteAddress)
    if (others.length >= limits.connectionsPerAddress) return void socket.destroy()
    open.set(socket, socket.remoteAddress)
    socket.once('close', () => open.delete(socket))
    whileOpen(socket, limits.connectionMs, () => socket.destroy())
  })
  try {
    await once(server.listen(port, host), 'listening')
  } catch (cause) {
    throw new MeridianError('PORT_IN_USE', `cannot listen on ${hostPort(host, port)}: ${messageOf(cause)}`, { cause })
  }
  // Such as too many open files. The caller tries again.
  server.on('error', () => {})
  return {
    async [Symbol.asyncDispose]() {
      const closed = once(server.close(), 'close')
      for (const socket of open.keys()) socket.destroy()
      await closed
    },
  }
}

async function answerOf(socket: TLSSocket, admit: Port['admit'], bytesMax: number): Promise<object> {
  try {
    const key = socket.getPeerX509Certificate()?.publicKey
    if (key === undefined) throw new MeridianError('FORBIDDEN', 'the caller has shown no key')
    const answer = await admit(keyHash(key))
    return { answer: await answer(await lineOf(socket, bytesMax)) }
  } catch (error) {
    if (isMeridianError(error)) return { code: error.code, message: error.message }
    if (error instanceof z.ZodError) return { code: 'INVALID_ARGUMENT', message: 'the request has the wrong form' }
    return { code: 'INTERNAL', message: `the keeper has failed: ${messageOf(error)}` }
  }
}

async function lineOf(socket: TLSSocket, bytesMax: number): Promise<unknown> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of socket.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > bytesMax) throw new MeridianError('REQUEST_TOO_LARGE', `a message has more than ${bytesMax} bytes`)
    if (!chunk.includes('\n')) continue
    try {
      return JSON.parse(Buffer.concat(chunks).toString())
    } catch {
      throw new MeridianError('INVALID_ARGUMENT', 'a message is not JSON')
    }
  }
  throw new Error('the connection has ended')
}

export interface Callee {
  /** `host:port` */
  readonly address: string
  /** Of the caller. */
  readonly credential: Credential
  /** Throws unless the right machine answers. Nothing is sent before. @param above nobody has checked that it signed `own` */
  readonly check: (own: X509Certificate, above: X509Certificate | undefined) => void
  readonly signal?: AbortSignal | undefined
}

/** @throws MeridianError UNAVAILABLE without an answer, with the cause; what `check` throws; the other's refusal */
export async function ask<S extends z.ZodType>(callee: Callee, request: object, schema: S): Promise<z.output<S>> {
  const { address, credential, check, signal } = callee
  const { handshakeMs, connectionMs, answerBytes } = EXCHANGE_LIMITS
  signal?.throwIfAborted()
  const socket = connect({ ...splitHostPort(address), ...tlsOptions(credential) })
  const giveUp = (): void => void socket.destroy(new Error('it took too long'))
  socket.on('error', () => {})
  signal?.addEventListener('abort', giveUp)
  whileOpen(socket, connectionMs, giveUp)
  const handshake = setTimeout(giveUp, handshakeMs)
  try {
    await once(socket, 'secureConnect')
    clearTimeout(handshake)
    const own = socket.getPeerCertificate(true)
    const above = own.issuerCertificate as typeof own | undefined
    check(new X509Certificate(own.raw), above && new X509Certificate(above.raw))
    socket.write(`${JSON.stringify(request)}\n`)
    const told = answerSchema.parse(await lineOf(socket, answerBytes))
    if ('code' in told) throw new MeridianError(told.code, visibleText(told.message.slice(0, 1000)))
    return schema.parse(told.answer)
  } catch (cause) {
    signal?.throwIfAborted()
    if (isMeridianError(cause)) throw cause
    const why = cause instanceof z.ZodError ? 'its answer has the wrong form' : messageOf(cause)
    throw new MeridianError('UNAVAILABLE', `no answer from ${address}: ${why}`, { cause })
  } finally {
    clearTimeout(handshake)
    signal?.removeEventListener('abort', giveUp)
    socket.destroy()
  }
}
