import type { Socket } from 'node:net'
import type { Server } from 'node:tls'
import { whileOpen } from '@meridian/loop'

/** For connections that have not shown a certificate yet. */
export interface HandshakeLimits {
  readonly handshakeMs: number
  /** Further connections from that IP address are closed. */
  readonly handshakesPerAddress: number
  /** From all addresses. A further connection closes the oldest. */
  readonly handshakes: number
}

/** The same for a TCP socket, and for the TLS socket and the HTTP/2 session on top of it. */
export const connectionName = ({ remoteAddress, remotePort, localAddress }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localAddress}`

/** Keeps those without a certificate from using up the sockets of a server. */
export function limitHandshakes(server: Server, limits: HandshakeLimits): void {
  /** The oldest first. */
  const waiting = new Map<string, { readonly forget: () => void; readonly close: () => void }>()
  const counts = new Map<string, number>()
  server.on('connection', (socket: Socket) => {
    const { remoteAddress: address } = socket
    if (address === undefined || (counts.get(address) ?? 0) >= limits.handshakesPerAddress) return void socket.destroy()
    const name = connectionName(socket)
    const count = (step: number): void => {
      counts.set(address, (counts.get(address) ?? 0) + step)
      if (counts.get(address) === 0) counts.delete(address)
    }
    let isWaiting = true
    const forget = (): void => {
      if (!isWaiting) return
      isWaiting = false
      waiting.delete(name)
      count(-1)
    }
    const close = (): void => {
      if (isWaiting) socket.destroy()
      forget()
    }
    waiting.get(name)?.close()
    if (waiting.size >= limits.handshakes) waiting.values().next().value?.close()
    waiting.set(name, { forget, close })
    count(1)
    socket.once('close', forget)
    whileOpen(socket, limits.handshakeMs, close)
  })
  server.prependListener('secureConnection', (socket) => waiting.get(connectionName(socket))?.forget())
}
