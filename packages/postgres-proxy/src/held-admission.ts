import { systemClock } from '@meridian/loop'
import type { ServerConnection } from './server-connection.ts'

/** How long a connection is left out after a database has waited for its transaction, ms. */
const EXCLUDED_MS = 5_000

/**
 * Prevents a deadlock before a move, a migration or a restore point. The database waits for a running transaction, and the
 * proxy holds new ones back. But a job may finish its transaction only after it has run another on a second connection. So
 * the database asks now and then to admit the transactions that are held.
 *
 * An admission is no risk to the data: a transaction still needs a read lease, and the fence still checks its writes. It is
 * open for one turn of the event loop, so the job's next transaction is held again.
 */
export class HeldAdmission {
  /** `preparing`: the proxy polls for the read leases that it had given up. `open`: held transactions may begin. */
  state: 'closed' | 'preparing' | 'open' = 'closed'
  #awaitedAtMs = new WeakMap<ServerConnection, number>()

  /** @param running the connections whose transactions the database still waits for */
  open(running: Iterable<ServerConnection>, onClosed: () => void): void {
    for (const server of running) this.#awaitedAtMs.set(server, systemClock.nowMs())
    this.state = 'open'
    setImmediate(() => {
      this.state = 'closed'
      onClosed()
    })
  }

  /** Ends all exclusions, for a new pause. A pool may have handed an excluded connection out as a job's second one since. */
  forgetAwaited(): void {
    this.#awaitedAtMs = new WeakMap()
  }

  /** Whether this connection stays held. Its last transaction has kept the database waiting, and its next probably would too. */
  excludes(server: ServerConnection): boolean {
    return this.state === 'open' && systemClock.nowMs() - (this.#awaitedAtMs.get(server) ?? -Infinity) < EXCLUDED_MS
  }
}
