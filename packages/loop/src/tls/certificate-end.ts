import { addAbortListener } from 'node:events'
import type { EventEmitter } from 'node:events'
import type { PeerCertificate } from 'node:tls'
import type { TlsIdentity } from './tls-identity.ts'

/** Node's timers cannot wait longer than 2^31 ms, so a connection ends after 24 days, if its certificate lives longer. */
const AGE_MS_MAX = 24 * 24 * 3_600_000

/**
 * How long a connection may go on with the certificate that its peer has shown, ms. At most 0 if it has expired, or if the
 * connection is closed: then Node does not know the certificate any more.
 */
export function lifeLeftMs(certificate: PeerCertificate | null, nowMs = Date.now()): number {
  const untilMs = Date.parse(certificate?.valid_to ?? '')
  return Number.isNaN(untilMs) ? 0 : Math.min(untilMs - nowMs, AGE_MS_MAX)
}

/** Calls `act` after this time, unless the connection has closed before. */
export function whileOpen(connection: EventEmitter, afterMs: number, act: () => void): void {
  const timer = setTimeout(act, afterMs).unref()
  connection.once('close', () => clearTimeout(timer))
}

/** Calls `end` if a root is retired while the connection is open. Its peer may have been admitted by that root. */
export function whileTrusted(connection: EventEmitter, { trust }: TlsIdentity, end: () => void): void {
  const listener = addAbortListener(trust, end)
  connection.once('close', () => listener[Symbol.dispose]())
}
