import { createServer } from 'node:http'
import type { RequestListener, Server } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { Server as SecureServer } from 'node:https'
import type { Server as NetServer } from 'node:net'
import { splitHostPort } from '@meridian/deploy'
import type { ProcessPlace } from '@meridian/deploy'
import { listenerOf, monitoringApp } from '@meridian/gateway'
import type { MonitoringSources } from '@meridian/gateway'
import { lifeLeftMs, whileOpen, whileTrusted } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import { limitHandshakes } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'

const CONNECTIONS_MAX = 64
/** Whoever has not sent the head of a request by then loses the connection, ms: others wait for a free one. */
const HEAD_MS_MAX = 5000
const LIMITS = { headersTimeout: HEAD_MS_MAX, requestTimeout: 30_000, connectionsCheckingInterval: 1000 }

/** What a process tells those who watch it. */
export interface Monitored extends MonitoringSources {
  /** If given, only those are answered who show a certificate of a trusted root. */
  readonly tls?: TlsIdentity | undefined
}

/**
 * Answers `/healthz`, `/readyz` and `/metrics` on the address `place.metrics`, if there is one. Web pages are refused.
 *
 * @throws MeridianError PORT_IN_USE
 */
export async function serveMonitoring(place: ProcessPlace, monitored: Monitored): Promise<AsyncDisposable> {
  const { metrics: listen, advertise } = place
  if (listen === undefined) return { [Symbol.asyncDispose]: () => Promise.resolve() }
  const server = serverFor(
    monitored.tls,
    CONNECTIONS_MAX,
    listenerOf(monitoringApp(monitored, splitHostPort(advertise).host)),
  )
  await listening(server, listen, 'monitoring')
  return {
    async [Symbol.asyncDispose]() {
      server.closeAllConnections()
      await new Promise((resolve) => server.close(resolve))
    },
  }
}

/** With TLS, only those are answered who show a certificate of a trusted root, until it expires. */
export function serverFor(
  tls: TlsIdentity | undefined,
  maxConnections: number,
  listener: RequestListener,
): Server | SecureServer {
  if (tls === undefined) return Object.assign(createServer(LIMITS, listener), { maxConnections })
  const options = { ...tls.pems, ...LIMITS, requestCert: true, rejectUnauthorized: true }
  const server = Object.assign(createSecureServer(options, listener), { maxConnections })
  limitHandshakes(server, {
    handshakeMs: HEAD_MS_MAX,
    handshakes: maxConnections / 2,
    handshakesPerAddress: maxConnections / 4,
  })
  tls.listen((pems) => server.setSecureContext({ ...pems, minVersion: 'TLSv1.3' }))
  server.on('secureConnection', (socket) => {
    whileOpen(socket, lifeLeftMs(socket.getPeerCertificate()), () => socket.destroy())
    whileTrusted(socket, tls, () => socket.destroy())
  })
  return server
}

/** @throws MeridianError PORT_IN_USE */
export function listening(server: NetServer, address: string, what: string, { reusePort = false } = {}): Promise<void> {
  const { host, port } = splitHostPort(address)
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const code = cause.code === 'EADDRINUSE' ? 'PORT_IN_USE' : 'INTERNAL'
      reject(new MeridianError(code, `${what} cannot listen on ${address}: ${cause.message}`, { cause }))
    })
    server.listen({ port, host, reusePort }, resolve)
  })
}
