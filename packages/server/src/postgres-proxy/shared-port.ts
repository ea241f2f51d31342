// The processes of one proxy listen on one port with SO_REUSEPORT, so the port stays open when one of them dies. The kernel
// chooses a process for each connection, so the cancel request for a session of process 1 may arrive at process 2. Each process
// therefore also has a Unix socket, at which the others hand it such requests, and ask how many sessions it has. These sockets
// are files in a private folder. Any local user could take a name in Linux's abstract namespace, and so get cancel keys, or
// report so many sessions that all logins are refused.

import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import type { Socket } from 'node:net'
import { dialHost, PROXY_PROCESSES_MAX, splitHostPort, tcpOpen } from '@meridian/deploy'
import { systemClock } from '@meridian/loop'
import type { PostgresProxy } from '@meridian/postgres-proxy'
import { MeridianError, messageOf } from '@meridian/topology'
import { listening } from '../monitoring/serve.ts'
import { COUNT_BYTES, COUNT_REQUEST, isAbsent, SiblingSessions } from './sibling-sessions.ts'

const IS_SUPPORTED = process.platform === 'linux'
const CANCEL_KEY_BYTES = 8
const CANCEL_MS_MAX = 15_000
const CONNECTIONS_MAX = 2048
/** A process that is dying may have closed its Unix socket, and not yet the port. */
const STRANGER_LOOKS = { times: 3, everyMs: 100 }

type Proxy = Pick<PostgresProxy, 'server' | 'cancelOwn' | 'takenPlaces'>

/**
 * One process's share of the port of a proxy. A single process shares its port too, so that a second can start beside it.
 * Dispose of it after the proxy, whose last transactions can then still be canceled.
 */
export class SharedPort implements Disposable {
  readonly #address: string
  /** The descriptor of the folder. A path through it fits into the 108 bytes of a socket's address. */
  readonly #folder: number
  readonly #ownPath: string
  readonly #siblingPaths: readonly string[]
  readonly #siblings: readonly SiblingSessions[]
  /** The highest number of processes so far. A lower number stops none of them before the next restart. */
  #processes = 1
  readonly #server = Object.assign(createServer(), { maxConnections: CONNECTIONS_MAX })

  /**
   * @param address `ip:port`
   * @param ordinal the number of this process, from 1
   * @param folder for the sockets of all processes on the port. No other user may write it
   */
  constructor(address: string, ordinal: number, folder: string) {
    this.#folder = openSync(folder, 'r')
    const pathOf = (each: number): string => `/proc/self/fd/${this.#folder}/${address}-${each}.sock`
    this.#address = address
    this.#ownPath = pathOf(ordinal)
    const all = Array.from({ length: IS_SUPPORTED ? PROXY_PROCESSES_MAX : 0 }, (_, at) => pathOf(at + 1))
    this.#siblingPaths = all.filter((path) => path !== this.#ownPath)
    this.#siblings = this.#siblingPaths.map((path) => new SiblingSessions(path))
  }

  /** Makes the proxy listen. @throws MeridianError PORT_IN_USE if anything but another process of this proxy has the port */
  async listen(proxy: Proxy): Promise<void> {
    if (!IS_SUPPORTED) return listening(proxy.server, this.#address, 'the proxy')
    const refusal = (why: string): MeridianError =>
      new MeridianError('PORT_IN_USE', `the proxy cannot listen on ${this.#address}: ${why}`)
    if (await isListening(this.#ownPath)) throw refusal('another proxy has the port. Stop that proxy')
    if (await this.#isHeldByStranger()) throw refusal('another program has the port. Stop that program')
    this.#server.on('connection', (socket) => respond(socket, proxy))
    // A process that was killed has left its file.
    await rm(this.#ownPath, { force: true })
    await once(this.#server.listen(this.#ownPath), 'listening').catch((error: unknown) => {
      throw refusal(messageOf(error))
    })
    // Accepting can fail, as when no file descriptor is free. The listener goes on.
    this.#server.on('error', () => {})
    await listening(proxy.server, this.#address, 'the proxy', { reusePort: true })
  }

  /** Hands a cancel key to the other processes, and returns whether one of them has canceled its session. */
  readonly cancelAtSiblings = async (key: Buffer, signal: AbortSignal): Promise<boolean> => {
    const sent = this.#siblingPaths.map((path) => {
      const socket = connect({ path, signal }).on('error', () => {})
      socket.resume().write(key)
      return new Promise<boolean>((resolve) => socket.once('close', () => resolve(socket.bytesRead > 0)))
    })
    return (await Promise.all(sent)).includes(true)
  }

  /**
   * Returns how many sessions the other processes have or are opening. Never rejects.
   *
   * @param processes the configured number of processes, including this one
   */
  async placesAtSiblings(processes: number): Promise<number> {
    this.#processes = Math.max(this.#processes, processes)
    const counts = await Promise.all(this.#siblings.slice(0, this.#processes - 1).map((sibling) => sibling.count()))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  [Symbol.dispose](): void {
    this.#server.close()
    closeSync(this.#folder)
  }

  /** The kernel refuses most strangers, but would share the port with a program of the same user that sets SO_REUSEPORT too. */
  async #isHeldByStranger(): Promise<boolean> {
    const { host, port } = splitHostPort(this.#address)
    for (let looks = 1; await tcpOpen(dialHost(host), port); looks++) {
      // A process opens its Unix socket before the port, and closes it after the port.
      if ((await Promise.all(this.#siblingPaths.map(isListening))).includes(true)) return false
      if (looks === STRANGER_LOOKS.times) return true
      await systemClock.sleep(STRANGER_LOOKS.everyMs)
    }
    return false
  }
}

async function isListening(path: string): Promise<boolean> {
  const socket = connect(path)
  try {
    await once(socket, 'connect')
    return true
  } catch (error) {
    return !isAbsent(error)
  } finally {
    socket.destroy()
  }
}

/** Responds to one request, which a Unix socket delivers in one piece. A cancel key gets one byte if it has canceled a session. */
function respond(socket: Socket, proxy: Proxy): void {
  const close = (): void => void socket.destroy()
  const answer = (isCanceled: boolean): void => void socket.end(isCanceled ? 'C' : '', close)
  socket.unref().on('error', close).setTimeout(CANCEL_MS_MAX, close)
  socket.once('data', (request: Buffer) => {
    if (request.equals(COUNT_REQUEST)) {
      const count = Buffer.alloc(COUNT_BYTES)
      count.writeUInt32BE(proxy.takenPlaces)
      socket.end(count, close)
    } else if (request.length === CANCEL_KEY_BYTES)
      proxy.cancelOwn(request, AbortSignal.timeout(CANCEL_MS_MAX)).then(answer, close)
    else close()
  })
}
