// A statement that reads a replicated copy must see every commit from before it arrived. Heartbeats, the rows that each owner
// writes periodically into its replication stream, prove that only after a round trip and up to 0.4 s. A receipt is quicker: on
// request, an owner writes its present LSN into its stream, and the copy has that owner's commits as soon as it has applied this
// LSN. If a receipt cannot be had, the statement just waits for the heartbeats.

import { systemClock, withTimeLimit } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import { getOrInsert } from '@meridian/topology'
import type { Destinations } from '../../destinations.ts'
import { CONNECTIONS_MAX, OwnConnections } from '../../own-connections.ts'
import { statement } from '../../server-connection.ts'
import type { ServerLogin } from '../../server-connection.ts'

/** Asks a database for its node name, and for an LSN that covers all its commits so far. */
export const RECEIPT: Buffer = statement(COPY_LEASE.receiptSql, [])
/** An unused connection is closed after this time, ms. It is long, because a login takes several round trips. */
const IDLE_MS = 600_000
/** The pause after a request has failed, ms. */
const AGAIN_MS = 200

/** The requests to one source on behalf of one copy. */
interface Requests {
  /** When the last one began that has not failed. */
  askedAtMs: number
  /** No further one begins before this time. */
  nextAtMs: number
  /** How long the quickest of the recent ones took. */
  roundTripMs: number
  running: number
  /** Set while a statement waits for the next one to begin. */
  timer?: NodeJS.Timeout | undefined
}

/**
 * Requests receipts for all sessions of a proxy, which share them. Each source is asked by itself, so that a distant or silent
 * one delays only the statements that need it. A request commits, which may be slow. So it does not use the connections on which
 * the proxy polls each database's ownership, because all sessions depend on those polls.
 *
 * A connection runs one request at a time. Overlapping requests are therefore spread evenly over the round trip, or a burst
 * would take all connections, and the next statement would wait for two round trips.
 */
export class Receipts {
  readonly #destinations: Destinations
  readonly #connections = new OwnConnections('meridian receipts', IDLE_MS, 'proxy')
  readonly #requests = new Map<string, Requests>()
  readonly #closed = new AbortController()

  constructor(destinations: Destinations) {
    this.#destinations = destinations
  }

  /**
   * Asks each source for a receipt that the copy at `address` will look for, unless it was asked since `sinceMs`. A request may
   * be skipped or fail, so call this again while the wait lasts.
   *
   * @param sources their addresses. By default, all owners
   */
  request(
    address: string,
    sinceMs: number,
    login: ServerLogin,
    sources: readonly string[] = this.#destinations.owners.map((owner) => owner.address),
  ): void {
    for (const source of sources) if (source !== address) this.#request(address, source, sinceMs, login)
  }

  /** Closes the connections. The next request opens one again. */
  disconnect(): void {
    this.#connections.close()
  }

  close(): void {
    this.#closed.abort()
    this.disconnect()
  }

  #request(address: string, source: string, sinceMs: number, login: ServerLogin): void {
    const requests = getOrInsert(this.#requests, `${address} ${source}`, (): Requests => ({
      askedAtMs: -Infinity,
      nextAtMs: -Infinity,
      roundTripMs: Infinity,
      running: 0,
    }))
    if (requests.askedAtMs >= sinceMs || requests.running === CONNECTIONS_MAX || this.#closed.signal.aborted) return
    const nowMs = systemClock.nowMs()
    if (nowMs < requests.nextAtMs) {
      requests.timer ??= setTimeout(() => {
        requests.timer = undefined
        this.#request(address, source, sinceMs, login)
      }, requests.nextAtMs - nowMs).unref()
      return
    }
    // If a database's right to write (its write leases) may have ended, another may be writing its tenants. Its receipt would
    // then prove nothing.
    if (this.#destinations.watch(source, login).hasWriteLeasesAt(nowMs))
      void this.#ask(requests, address, source, login, nowMs)
  }

  async #ask(requests: Requests, address: string, source: string, login: ServerLogin, atMs: number): Promise<void> {
    const destinations = this.#destinations
    requests.askedAtMs = atMs
    requests.nextAtMs = atMs + (Number.isFinite(requests.roundTripMs) ? requests.roundTripMs / CONNECTIONS_MAX : 0)
    requests.running++
    try {
      const ask = (signal: AbortSignal) => this.#connections.ask(source, login, [RECEIPT], signal)
      const [[node = '', lsn] = []] = await withTimeLimit(systemClock, COPY_LEASE.ageMs, ask, this.#closed.signal)
      // The estimate rises only slowly, because a request that has logged in says little about the next.
      requests.roundTripMs = Math.min(systemClock.nowMs() - atMs, requests.roundTripMs * 1.1)
      if (requests.running === 1) requests.nextAtMs = -Infinity
      const isReading = address === destinations.reading.address
      destinations.copyAt(address)?.expect({ address: source, node, lsn: Number(lsn), atMs, isReading })
    } catch {
      if (requests.askedAtMs === atMs) requests.askedAtMs = -Infinity
      requests.nextAtMs = systemClock.nowMs() + AGAIN_MS
    } finally {
      requests.running--
    }
  }
}
