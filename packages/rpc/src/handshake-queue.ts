// Keeps a storm of new connections from starving the calls on the open ones. A handshake costs a server as much as thirty renewals.
// So if 5,000 nodes return at once, their handshakes take longer than the leases of the nodes that have stayed.
import type { Server, Socket } from 'node:net'

/** So many handshakes in a second begin at once, so a small cluster never waits. */
const AT_ONCE_PER_S = 32
/** Another handshake begins when the event loop has been busy for less than this share of the time since the last one. */
const BUSY_SHARE_MAX = 0.7
/** However busy the process is, one handshake begins in this time, ms. Otherwise nodes could never return to a busy server. */
const APART_MS_MAX = 10
/** After a long turn of the event loop, no more than these begin together. */
const TOGETHER_MAX = 8
/**
 * Once a client has waited so long, ms, the newest go first. Clients give up after 10 s, so in a long queue each handshake would
 * begin just before its client leaves.
 */
const IN_ORDER_MS_MAX = 5000
/** Far more than the first message of a TLS client. */
const HELLO_BYTES_MAX = 32 * 1024

/** Makes the present listeners of `connection`, which begin the TLS handshake, wait for their turn. Later listeners do not wait. */
export function queueHandshakes(server: Server): void {
  const listeners = server.listeners('connection')
  const begin = (socket: Socket): void => listeners.forEach((listener) => Reflect.apply(listener, server, [socket]))
  /** What begins each handshake, and since when it waits. The oldest comes first. */
  const waiting = new Map<() => void, number>()
  let second = { sinceMs: -Infinity, begun: 0 }
  let last = mark()
  let timer: NodeJS.Timeout | undefined

  const admit = (): void => {
    const overdue = Math.min(TOGETHER_MAX, Math.floor((performance.now() - last.atMs) / APART_MS_MAX))
    const count = Math.max(overdue, Number(performance.eventLoopUtilization(last.use).utilization < BUSY_SHARE_MAX))
    if (count > 0) last = mark()
    const isLong = count > 0 && performance.now() - (waiting.values().next().value ?? Infinity) > IN_ORDER_MS_MAX
    for (const start of isLong ? [...waiting.keys()].slice(-count) : waiting.keys().take(count)) start()
    timer = waiting.size === 0 ? undefined : setTimeout(admit, 1).unref()
  }

  /** The socket is read meanwhile. So a client that says nothing takes no turn, and one that has given up costs no handshake. */
  const enqueue = (socket: Socket): void => {
    const hello: Buffer[] = []
    const close = (): void => void socket.destroy()
    const start = (): void => {
      waiting.delete(start)
      if (socket.destroyed || !server.listening) return close()
      socket.pause().off('data', keep).off('end', close).unshift(Buffer.concat(hello))
      begin(socket)
    }
    const keep = (chunk: Buffer): void => {
      if (socket.bytesRead > HELLO_BYTES_MAX) return close()
      hello.push(chunk)
      if (!waiting.has(start)) waiting.set(start, performance.now())
      timer ??= setTimeout(admit, 1).unref()
    }
    socket.on('data', keep).on('end', close).on('error', close)
    socket.once('close', () => waiting.delete(start))
  }

  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    if (performance.now() - second.sinceMs >= 1000) second = { sinceMs: performance.now(), begun: 0 }
    if (waiting.size > 0 || second.begun >= AT_ONCE_PER_S) return enqueue(socket)
    second.begun += 1
    begin(socket)
  })
}

const mark = () => ({ atMs: performance.now(), use: performance.eventLoopUtilization() })
