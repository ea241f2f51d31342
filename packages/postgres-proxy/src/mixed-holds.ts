// What a proxy knows of the holds of one database. A hold has the tenants of a mixed transaction whose global rows have not come
// back from the home yet. `postgres/src/stored/mixed/hold-sql.ts` has the protocol. `fence-watch.ts` reports the holds, and
// `session/held-tenants.ts` lets statements wait for them.

import { InterruptibleSleep, systemClock } from '@meridian/loop'
import { MIXED_HOLD } from '@meridian/postgres'
import { keyOfHex } from '@meridian/topology'
import type { Key } from '@meridian/topology'

/** Some tenants, by their keys, or any of them. */
export type Tenants = readonly Key[] | 'any'

export class MixedHolds {
  /** The tenants of each hold, by the id of its request. */
  readonly #holds = new Map<string, Tenants>()
  readonly #waiters = new Set<InterruptibleSleep>()
  readonly #send: (sql: string) => void

  /** @param send runs a statement on the proxy's own connection to the database */
  constructor(send: (sql: string) => void) {
    this.#send = send
  }

  get isEmpty(): boolean {
    return this.#holds.size === 0
  }

  begin(request: string, keys: string): void {
    this.#holds.set(request, keys === MIXED_HOLD.all ? 'any' : keys.split(',').map((key) => keyOfHex(key.slice(1))))
  }

  end(request: string): void {
    if (this.#holds.delete(request)) for (const waiter of this.#waiters) waiter.interrupt()
  }

  /** Takes the holds that a poll has returned, in place of all earlier ones. */
  replace(all: Readonly<Record<string, string>>): void {
    for (const request of this.#holds.keys()) if (!(request in all)) this.end(request)
    for (const [request, keys] of Object.entries(all)) this.begin(request, keys)
  }

  has(request: string): boolean {
    return this.#holds.has(request)
  }

  /** The requests that hold one of these tenants. */
  on(tenants: Tenants): string[] {
    const overlaps = (held: Tenants): boolean =>
      tenants === 'any' || (held === 'any' ? tenants.length > 0 : held.some((key) => tenants.includes(key)))
    return [...this.#holds].flatMap(([request, held]) => (overlaps(held) ? [request] : []))
  }

  /**
   * Waits until `holding` returns no request. If later requests take the place of the first ones, it asks the database for a gap.
   *
   * @returns false if that has not happened within `ms`
   */
  async awaitEnd(holding: () => readonly string[], ms: number, signal: AbortSignal): Promise<boolean> {
    const [first, endMs, waiter] = [holding(), systemClock.nowMs() + ms, new InterruptibleSleep(systemClock)]
    let hasAsked = false
    this.#waiters.add(waiter)
    try {
      while (holding().length > 0) {
        if (systemClock.nowMs() >= endMs) return false
        if (!hasAsked && !first.some((request) => this.has(request))) {
          hasAsked = true
          this.#send(MIXED_HOLD.askForGapSql)
        }
        await waiter.wait(endMs - systemClock.nowMs(), signal)
      }
      return true
    } finally {
      this.#waiters.delete(waiter)
      if (hasAsked) this.#send(MIXED_HOLD.endGapSql)
    }
  }
}
