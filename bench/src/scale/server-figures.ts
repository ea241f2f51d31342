// Loaded into each region server of `meridian bench scale` before its program. Answers on a socket beside its data folder.
import { subscribe } from 'node:diagnostics_channel'
import { rmSync } from 'node:fs'
import { createServer } from 'node:net'
import type { Socket } from 'node:net'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { Server as TlsServer } from 'node:tls'
import type { TLSSocket } from 'node:tls'
import { isMainThread } from 'node:worker_threads'

/** What the server measured of itself since it was last asked. */
export interface ServerFigures {
  readonly cpuMs: number
  readonly loopP999Ms: number
  readonly loopMaxMs: number
  readonly memoryBytes: number
  /** TLS handshakes with callers that use gRPC, and those that failed. */
  readonly handshakes: number
  /** Of these, the completed ones with light nodes. */
  readonly lightHandshakes: number
  /** Open now, in both directions. */
  readonly connections: number
}

if (isMainThread && process.argv.includes('--data')) {
  const delay = monitorEventLoopDelay({ resolution: 2 })
  delay.enable()
  let cpu: NodeJS.CpuUsage | undefined
  const counts = { handshakes: 0, lightHandshakes: 0, connections: 0 }
  const count = (message: unknown): void => {
    counts.connections += 1
    // Node documents this message.
    ;(message as { readonly socket: Socket }).socket.once('close', () => (counts.connections -= 1))
  }
  const counted = new WeakSet<TlsServer>()
  subscribe('net.client.socket', count)
  subscribe('net.server.socket', (message) => {
    count(message)
    const { server } = (message as { readonly socket: { readonly server?: unknown } }).socket
    if (!(server instanceof TlsServer) || counted.has(server)) return
    counted.add(server)
    server.on('tlsClientError', () => (counts.handshakes += 1))
    server.on('secureConnection', ({ alpnProtocol, remoteAddress }: TLSSocket) => {
      counts.handshakes += Number(alpnProtocol === 'h2')
      counts.lightHandshakes += Number(remoteAddress?.includes('127.1.') === true)
    })
  })
  const figures = (): ServerFigures => {
    const { user, system } = process.cpuUsage(cpu)
    const [loopP999Ms, loopMaxMs] = [delay.percentile(99.9) / 1e6, delay.max / 1e6]
    cpu = process.cpuUsage()
    delay.reset()
    const told = {
      cpuMs: (user + system) / 1000,
      loopP999Ms,
      loopMaxMs,
      memoryBytes: process.memoryUsage.rss(),
      ...counts,
    }
    counts.handshakes = counts.lightHandshakes = 0
    return told
  }
  const path = `${process.argv[process.argv.indexOf('--data') + 1]}.socket`
  rmSync(path, { force: true })
  createServer((socket) => socket.end(JSON.stringify(figures())))
    .listen(path)
    .unref()
}
