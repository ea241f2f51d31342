import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { lifeLeftMs, whileOpen } from '@meridian/loop'
import { REASON_CHARS_MAX } from '@meridian/protocol'
import { ACCESS_TOKEN_HEADER, REASON_HEADER, TRACE_HEADER } from '@meridian/rpc'
import type { Visit } from '@meridian/rpc'
import { identityIn } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import { badField } from './json.ts'

/** A request as the gate takes it. */
export interface Visitor extends Visit {
  /** Undefined without one that the cluster trusts. */
  readonly certificate: Identity | undefined
  readonly reason: string | undefined
}

/** The headers that the login cookie of the console stands for. */
export type LoginHeaders = (cookie: string | undefined) => Readonly<Record<string, string>>

const certificates = new WeakMap<Socket, Identity | undefined>()

export const peerOf = ({ socket }: IncomingMessage): string => `${socket.remoteAddress}:${socket.remotePort}`

/** Only these few headers reach the gate: the others that it knows are for processes. */
export function visitorOf(incoming: IncomingMessage, loginHeaders: LoginHeaders): Visitor {
  const { headers } = incoming
  const login = headers.authorization === undefined ? loginHeaders(headers.cookie) : headers
  const reason = reasonOf(headers['meridian-reason'])
  const passed: Partial<Record<string, string | string[]>> = {
    authorization: login.authorization?.replace(/^bearer +/i, 'Bearer '),
    [ACCESS_TOKEN_HEADER]: login[ACCESS_TOKEN_HEADER],
    [TRACE_HEADER]: headers[TRACE_HEADER],
    [REASON_HEADER]: reason,
  }
  return {
    via: 'http',
    peer: peerOf(incoming),
    certificate: certificateOf(incoming.socket),
    reason,
    headers: { get: (name) => [passed[name] ?? []].flat() },
  }
}

/** curl sends UTF-8, which Node reads as Latin-1. A browser can only send it with %-escapes. */
function reasonOf(header: string | string[] | undefined): string | undefined {
  if (typeof header !== 'string' || header === '') return undefined
  const reason = unescaped(Buffer.from(header, 'latin1').toString())
  if (reason.length > REASON_CHARS_MAX)
    throw badField('Meridian-Reason', `has more than ${REASON_CHARS_MAX} characters`)
  return reason
}

function unescaped(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

/** Reading a certificate takes longer than most calls, so it is read once for each connection. The connection ends with it. */
function certificateOf(socket: Socket): Identity | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined
  if (certificates.has(socket)) return certificates.get(socket)
  const certificate = socket.getPeerCertificate()
  const leftMs = lifeLeftMs(certificate)
  const identity = leftMs > 0 ? identityIn(certificate.subjectaltname, certificate.issuer) : undefined
  if (identity !== undefined) whileOpen(socket, leftMs, () => socket.destroy())
  certificates.set(socket, identity)
  return identity
}
