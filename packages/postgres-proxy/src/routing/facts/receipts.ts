// A forwarded read, or a DELETE that names no tenant, runs on a replicated copy, and must see every commit from before it arrived.
// Heartbeats, the rows that each owner writes periodically into its replication stream, prove that only after a round trip and
// up to 0.4 s. A receipt is quicker: on request, each other owner writes its present LSN into its stream, and the copy is
// current as soon as it has applied them all. If a receipt cannot be had, the statement just waits for the heartbeats.

import { systemClock, withTimeLimit } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Destinations } from '../../destinations.ts'
import { OwnConnections } from '../../own-connections.ts'
import { statement } from '../../server-connection.ts'
import type { ServerLogin } from '../../server-connection.ts'

/** Asks a database for its node name, and for an LSN that covers all its commits so far. */
export const RECEIPT: Buffer = statement(COPY_LEASE.receiptSql, [])
/** An unused connection is closed after this time, ms. */
const IDLE_MS = 3_000
/** The most rounds at one time. A statement that has to wait for a free one pays up to a round trip more. */
const ROUNDS_MAX = 4

/**
 * Requests receipts for all sessions of a proxy, in rounds. A round asks every owner but the copy's own database. A
 * request commits, which may be slow. So it does not use the connections on which the proxy polls each database's ownership,
 * because all sessions depend on those polls.
 */
export class Receipts {
  readonly #destinations: Destinations
  readonly #connections = new OwnConnections('meridian receipts', IDLE_MS, 'proxy')
  /** When the last round for each copy began. */
  readonly #askedAtMs = new Map<string, number>()
  readonly #closed = new AbortController()
  #running = 0

  constructor(destinations: Destinations) {
    this.#destinations = destinations
  }

  /** Starts a round for the copy at `address`, unless one has begun since `sinceMs`, or too many are running. */
  request(address: string, sinceMs: number, login: ServerLogin): void {
    if (this.#running === ROUNDS_MAX || (this.#askedAtMs.get(address) ?? -Infinity) >= sinceMs) return
    this.#running++
    void this.#round(address, login).finally(() => this.#running--)
  }

  close(): void {
    this.#closed.abort()
    this.#connections.close()
  }

  async #round(copyAddress: string, login: ServerLogin): Promise<void> {
    const [destinations, atMs] = [this.#destinations, systemClock.nowMs()]
    this.#askedAtMs.set(copyAddress, atMs)
    // If a database's right to write (its write leases) may have ended, another may be writing its tenants. Its receipt would
    // then prove nothing.
    const sources = destinations.owners.filter(
      ({ address }) => address !== copyAddress && destinations.watch(address, login).hasWriteLeasesAt(atMs),
    )
    const results = await Promise.allSettled(
      sources.map(({ address }) =>
        withTimeLimit(
          systemClock,
          COPY_LEASE.ageMs,
          (signal) => this.#ask(address, login, signal),
          this.#closed.signal,
        ),
      ),
    )
    const lsns = new Map(results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : [])))
    // Once a poll of the copy shows all these LSNs as applied, the copy counts as having every commit from before `atMs`.
    destinations.copyAt(copyAddress)?.expect({ atMs, lsns, isReading: copyAddress === destinations.reading.address })
  }

  /** Returns a database's node name, and an LSN that covers all its commits so far. */
  async #ask(address: string, login: ServerLogin, signal: AbortSignal): Promise<[string, number]> {
    const [[node = '', lsn] = []] = await this.#connections.ask(address, login, [RECEIPT], signal)
    return [node, Number(lsn)]
  }
}
