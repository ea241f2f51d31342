import type { Clock } from '@meridian/loop'
import { value } from '../../../db/connection.ts'
import type { Connections } from '../../../db/connections.ts'
import { processText } from '../../../stored/table-locks.ts'

const POLL_EVERY_MS = 250

/**
 * Produces the status line that an operator sees while one database applies a migration: the current activity, and the
 * backend that blocks it, if any.
 */
export class Progress {
  /** Describes the backend that last blocked the current activity. */
  blocker: string | undefined
  readonly #report: (text: string) => void
  #activity = 'reads the database'

  constructor(report: (text: string) => void) {
    this.#report = report
  }

  note(activity: string): void {
    if (activity !== this.#activity) this.blocker = undefined
    this.#activity = activity
    this.#report(activity)
  }

  /**
   * Polls for a blocker of the backend `pid`, from another connection, until the signal aborts. It uses `pg_blocking_pids`,
   * because `CONCURRENTLY` also waits for transactions that hold no lock on its table.
   */
  async watch(pid: number | undefined, connections: Connections, clock: Clock, signal: AbortSignal): Promise<never> {
    for (;;) {
      await clock.sleep(POLL_EVERY_MS, signal)
      const other = await connections
        .use((db) => value<number>(db, 'select (pg_blocking_pids($1))[1]', [pid]))
        .catch(() => undefined)
      signal.throwIfAborted()
      const who = other === undefined ? undefined : processText(other)
      this.blocker = who ?? this.blocker
      this.#report(who === undefined ? this.#activity : `${this.#activity}, and waits for ${who}`)
    }
  }
}
