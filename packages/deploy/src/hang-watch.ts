import { connect } from 'node:net'
import { dialHost, splitHostPort } from './host.ts'
import type { Supervisor } from './supervisor.ts'

const LOOK_EVERY_MS = 10_000
/** A process hangs when it is silent this many times in a row. */
const SILENCES = 3

/**
 * Ends processes that hang, so that their supervisor starts them again. One that hangs accepts connections, because the
 * kernel does that, but it does not answer.
 *
 * @param addresses where processes answer `GET /healthz`: name -> `ip:port`
 */
export function watchHangs(
  supervisor: Supervisor,
  addresses: ReadonlyMap<string, string>,
  tell: (text: string) => void,
  everyMs = LOOK_EVERY_MS,
): Disposable {
  const silences = new Map<string, number>()
  const look = async (name: string, address: string): Promise<void> => {
    const runs = supervisor.list().some((each) => each.name === name && each.state === 'ready')
    const count = runs && (await isSilent(address, everyMs)) ? (silences.get(name) ?? 0) + 1 : 0
    silences.set(name, count % SILENCES)
    if (count < SILENCES) return
    tell(`${name} does not answer: it gets SIGABRT`)
    // Not SIGTERM, which it would handle only if it did not hang.
    await supervisor.kill(name, 'SIGABRT')
  }
  const timer = setInterval(() => {
    for (const [name, address] of addresses) void look(name, address)
  }, everyMs)
  timer.unref()
  return { [Symbol.dispose]: () => clearInterval(timer) }
}

/** Whether a connection opens, but brings no answer in time. */
export function isSilent(address: string, timeoutMs: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const { host, port } = splitHostPort(address)
  const socket = connect({ host: dialHost(host), port }, () =>
    socket.write(`GET /healthz HTTP/1.0\r\nHost: ${address}\r\n\r\n`),
  )
  const timer = setTimeout(() => resolve(!socket.connecting), timeoutMs)
  socket.once('data', () => resolve(false))
  socket.once('close', () => resolve(false))
  socket.once('error', () => resolve(false))
  return promise.finally(() => {
    clearTimeout(timer)
    socket.destroy()
  })
}
