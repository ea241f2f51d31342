import { systemClock } from '@meridian/loop'
import type { ServerConnection, ServerLogin } from './server-connection.ts'

const UNUSED_MS = 10_000

/**
 * Finds the databases that a proxy need not poll any more. Global writes wait for every database that a proxy polls. So one
 * visit to a distant region, or one move, would otherwise slow them down for as long as the proxy has any session.
 */
export class WatchUse {
  readonly #connections = new Map<ServerConnection, ServerLogin>()
  readonly #used = new Set<string>()
  readonly #usedAtMs = new Map<string, number>()

  /** The open connections of sessions, each with its credentials. */
  get connections(): ReadonlyMap<ServerConnection, ServerLogin> {
    return this.#connections
  }

  used(address: string): void {
    this.#used.add(address)
  }

  /** Counts a session's connection as a use of its database until it closes. */
  connected(server: ServerConnection, login: ServerLogin): void {
    this.#connections.set(server, login)
    server.peer.socket.once('close', () => this.#connections.delete(server))
  }

  /** Returns the addresses of the databases that have not been used lately. Call it periodically. */
  unused(nowMs: number = systemClock.nowMs()): string[] {
    for (const { address } of this.#connections.keys()) this.#used.add(address)
    for (const address of this.#used) this.#usedAtMs.set(address, nowMs)
    this.#used.clear()
    return [...this.#usedAtMs].filter(([, atMs]) => nowMs - atMs > UNUSED_MS).map(([address]) => address)
  }
}
