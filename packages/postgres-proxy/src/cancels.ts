import { randomBytes } from 'node:crypto'
import { lookup } from 'node:dns/promises'
import { unlessAborted } from '@meridian/loop'
import { hostAndPort, sendCancel } from './dial.ts'
import type { CancelRequest } from './login/opening.ts'
import { OPENING, packet } from './wire/messages.ts'

/** The most proxies to which one cancel request is forwarded. */
const PEERS_MAX = 64
/**
 * The limit for requests that are being forwarded; more are dropped. They need no password, and each takes a socket for each
 * proxy.
 */
export const PASSING_MAX = 64

interface Cancelable {
  cancel(signal: AbortSignal): Promise<void>
}

/**
 * Issues the cancel keys of one proxy, and delivers CancelRequests to their sessions. A session's key in the database
 * changes whenever it moves to another database, so clients get a key of the proxy. A load balancer may send the request to
 * the wrong proxy, so a request with an unknown key is forwarded once to the peers.
 */
export class Cancels {
  readonly #sessions = new Map<bigint, Cancelable>()
  readonly #peers: readonly string[]
  #forwardingCount = 0

  /** @param peers `host:port` of the proxies behind the same address. A host may have many addresses, and may be this one */
  constructor(peers: readonly string[]) {
    this.#peers = peers
  }

  /**
   * Registers a session, and returns its cancel key: the process id and a random secret.
   *
   * @param processId the backend's id in the database of the login. Applications compare it with that of a notification, or
   * end the session by it
   */
  add(session: Cancelable, processId = 0): Buffer {
    const key = randomBytes(8)
    key.writeInt32BE(processId)
    if (this.#sessions.has(key.readBigInt64BE())) return this.add(session, processId)
    this.#sessions.set(key.readBigInt64BE(), session)
    return key
  }

  remove(key: Buffer): void {
    this.#sessions.delete(key.readBigInt64BE())
  }

  /** Resolves when the database has the request. Only then may the client send its next statement. */
  async carryOut({ key, isPassed }: CancelRequest, signal: AbortSignal): Promise<void> {
    const session = this.#sessions.get(key.readBigInt64BE())
    if (session !== undefined) return session.cancel(signal)
    if (isPassed || this.#forwardingCount >= PASSING_MAX) return
    this.#forwardingCount++
    await this.#forwardToPeers(key, signal).finally(() => this.#forwardingCount--)
  }

  async #forwardToPeers(key: Buffer, signal: AbortSignal): Promise<void> {
    const found = await unlessAborted(Promise.all(this.#peers.map(addressesOf)), signal)
    const request = packet(OPENING.passedCancel, key)
    const addresses = found.flat().slice(0, PEERS_MAX)
    await Promise.all(addresses.map((address) => sendCancel(address, {}, request, signal)))
  }
}

async function addressesOf(peer: string): Promise<string[]> {
  const { host, port } = hostAndPort(peer)
  const found = await lookup(host, { all: true }).catch(() => [])
  return found.map(({ address }) => `${address}:${port}`)
}
