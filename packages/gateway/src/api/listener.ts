import { once } from 'node:events'
import { createServer } from 'node:http'
import type { RequestListener, Server, ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { Socket } from 'node:net'
import { whileTrusted } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import { CONNECTION_LIMITS, limitHandshakes } from '@meridian/rpc'
import { hostOf, httpAddressOf, MeridianError, messageOf } from '@meridian/topology'
import type { ApiHost } from './api-host.ts'
import type { ApiServing } from './method-handler.ts'

/** Anybody can connect, also without a certificate. The server must keep sockets for its other work. */
const CONNECTIONS = { all: 4096, perAddress: 256 } as const
const HTTP = {
  headersTimeout: 10_000,
  requestTimeout: CONNECTION_LIMITS.messageMs,
  keepAliveTimeout: 65_000,
  // Tokens with many groups are long.
  maxHeaderSize: 64 * 1024,
} as const
const BIND_AGAIN_MS = 5000
/** How long a server that stops waits for running calls, ms. */
const DRAIN_MS = 2000

export interface ApiListener extends AsyncDisposable {
  /** What is wrong with it, for people. */
  notes(): readonly string[]
}

/**
 * Serves the HTTP API of a region server. If its port is taken, the server runs without it, says so, and tries again. The routes
 * are loaded at the first request, so that a start takes no longer.
 */
export async function listenApi(host: ApiHost): Promise<ApiListener> {
  const { log, tls } = host
  const address = httpAddressOf(host.listen)
  const [stopping, stopped] = [new AbortController(), new AbortController()]
  let loaded: Promise<RequestListener> | undefined
  const server = httpServer(tls, (incoming, outgoing) => {
    loaded ??= load({ host, stopping: stopping.signal, stopped: stopped.signal })
    if (stopping.signal.aborted) outgoing.setHeader('connection', 'close')
    loaded
      .then((answer) => answer(incoming, outgoing))
      .catch((error: unknown) => {
        log.error({ err: error }, 'the HTTP API cannot answer')
        loaded = undefined
        outgoing.destroy()
      })
  })
  const sockets = limitConnections(server)
  const running = new Set<ServerResponse>()
  server.on('request', (_, outgoing) => {
    running.add(outgoing)
    outgoing.once('close', () => running.delete(outgoing))
  })
  let failure: string | undefined
  let again: NodeJS.Timeout | undefined
  const bind = async (): Promise<void> => {
    try {
      const port = Number(address.slice(address.lastIndexOf(':') + 1))
      await once(server.listen({ host: hostOf(address).replace(/^\[|\]$/g, ''), port }), 'listening')
      failure = undefined
      log.info({ address }, 'HTTP API listening')
    } catch (error) {
      if (failure === undefined) log.error({ address, err: error }, 'the HTTP API cannot listen; trying again')
      failure = `the HTTP API cannot listen on ${address}: ${messageOf(error)}`
      if (!stopping.signal.aborted) again = setTimeout(() => void bind(), BIND_AGAIN_MS).unref()
    }
  }
  await bind()
  server.on('error', (error) => failure === undefined && log.warn({ err: error }, 'HTTP connection not accepted'))
  return {
    notes: () => (failure === undefined ? [] : [failure]),
    [Symbol.asyncDispose]: async () => {
      clearTimeout(again)
      stopping.abort(new MeridianError('UNAVAILABLE', 'the server is shutting down: ask another one'))
      const closed = new Promise((resolve) => server.close(resolve))
      const patience = AbortSignal.timeout(DRAIN_MS)
      await Promise.allSettled([...running].map((outgoing) => once(outgoing, 'close', { signal: patience })))
      stopped.abort(new MeridianError('OUTCOME_UNKNOWN', 'the server is shutting down; the call may have taken effect'))
      // Browsers keep connections on which they have sent nothing yet.
      for (const socket of sockets) socket.destroy()
      await closed
    },
  }
}

async function load(options: ApiServing): Promise<RequestListener> {
  const [{ getRequestListener }, { apiApp }] = await Promise.all([import('@hono/node-server'), import('./app.ts')])
  const answer = getRequestListener((await apiApp(options)).fetch, { overrideGlobalObjects: false })
  return (incoming, outgoing) => void answer(incoming, outgoing)
}

function httpServer(tls: TlsIdentity | undefined, answer: RequestListener): Server {
  if (tls === undefined) return createServer(HTTP, answer)
  const minVersion = 'TLSv1.3'
  // A browser without a certificate gets its handshake. A certificate that is not trusted counts as none.
  const asked = { requestCert: true, rejectUnauthorized: false }
  const server = createSecureServer({ ...HTTP, ...tls.pems, ...asked, minVersion }, answer)
  tls.listen((pems) => server.setSecureContext({ ...pems, minVersion }))
  limitHandshakes(server, CONNECTION_LIMITS)
  server.on('secureConnection', (socket) => whileTrusted(socket, tls, () => socket.destroy()))
  return server
}

/** @returns those that are open */
function limitConnections(server: Server): ReadonlySet<Socket> {
  const byAddress = new Map<string | undefined, number>()
  const all = new Set<Socket>()
  server.maxConnections = CONNECTIONS.all
  // Whoever sends nothing, or reads no answer. The longest call is shorter.
  server.timeout = 900_000
  server.on('connection', (socket: Socket) => {
    const { remoteAddress } = socket
    const count = byAddress.get(remoteAddress) ?? 0
    if (count >= CONNECTIONS.perAddress) return void socket.destroy()
    byAddress.set(remoteAddress, count + 1)
    all.add(socket)
    socket.once('close', () => {
      const left = (byAddress.get(remoteAddress) ?? 1) - 1
      if (left === 0) byAddress.delete(remoteAddress)
      else byAddress.set(remoteAddress, left)
      all.delete(socket)
    })
  })
  return all
}
