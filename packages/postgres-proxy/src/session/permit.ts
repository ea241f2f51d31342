// Stops a transaction from reading stale rows in a database that no longer owns its tenant. Each transaction gets a `Permit`
// from `upstream.ts` when it begins. A key is an encoded tenant, and `destinations` knows which database owns each key.

import { systemClock } from '@meridian/loop'
import { formatMs } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import type { Destinations, Running } from '../destinations.ts'
import { continues, FENCE_EVERY_MS, isValid } from '../fence-watch.ts'
import type { ReadLease } from '../fence-watch.ts'
import type { Era } from '../routing/facts/copy-watch.ts'
import type { ServerConnection, ServerLogin } from '../server-connection.ts'

const MOVED = 'the tenant has left this database during the transaction'

export interface PermitOptions {
  readonly destinations: Destinations
  readonly login: ServerLogin
  /** How long a session waits for its tenant, and a transaction for a read lease. */
  readonly holdMs: number
}

export interface PermitEvents {
  /** Called when the transaction has a valid read lease again. */
  onResume(): void
  /** Called when the transaction must be rolled back. */
  onLoss(why: string): void
}

/**
 * The right of a running transaction to use its database. The session calls `maySend` before it passes a statement on, and
 * `mayAnswer` before it passes a response on.
 *
 * The permit rests on a read lease, the database's short-lived promise that it still owns the tenant, which the proxy renews by
 * polling (`fence-watch.ts`). When the lease lapses, the transaction waits, and takes the next lease if no other database has
 * owned the tenant in between. Otherwise the permit is lost, and the transaction is rolled back. The permit is also lost if the
 * database purges (deletes) its replicated rows of other owners while a statement may be reading them.
 */
export class Permit implements Running {
  readonly server: ServerConnection
  readonly #key: Key
  readonly #options: PermitOptions
  readonly #events: PermitEvents
  #lease: ReadLease
  /**
   * The era: a period without a purge, which each poll extends. Set while a statement that may read copied rows is unanswered.
   */
  #era: Era | undefined
  /** When the transaction began to wait. Undefined while it does not wait. */
  #lapsedAtMs: number | undefined
  #timer: NodeJS.Timeout | undefined
  #hasEnded = false

  constructor(server: ServerConnection, key: Key, lease: ReadLease, options: PermitOptions, events: PermitEvents) {
    this.server = server
    this.#key = key
    this.#lease = lease
    this.#options = options
    this.#events = events
    // When a shard moves away, its lease is given back once it has no users. `running` has the permits to review when routes
    // change.
    lease.users++
    options.destinations.running.add(this)
  }

  /** Notes that a statement that may read any tenant was sent in `era`. Undefined means that all such statements are answered. */
  reads(era: Era | undefined): void {
    this.#era = era && (this.#era ?? era)
  }

  /** Whether a statement may go to the database. If not, `onResume` or `onLoss` follows, unless the permit has ended. */
  maySend(): boolean {
    return (!this.#hasEnded && isValid(this.#lease)) || this.#wait()
  }

  /**
   * Whether responses may go to the client. A move of the tenant recalls the lease, which stops new statements. But the lease
   * still covers responses until it runs out: their statements were sent before the move could finish, so they have read
   * nothing stale. A move therefore need not wait for them, and a commit from before the move is still acknowledged.
   */
  mayAnswer(): boolean {
    const { state, untilMs } = this.#lease
    if (this.#mayMeetPurge) return this.#wait()
    return state === 'recalled' ? systemClock.nowMs() < untilMs || this.#wait() : this.maySend()
  }

  /**
   * Checks the permit after the routes or leases may have changed: the transaction resumes, goes on waiting, or is rolled
   * back.
   */
  review(): void {
    if (this.#hasEnded) return
    const { destinations, login, holdMs } = this.#options
    const { address } = this.server
    const found = destinations.find(this.#key)
    // `find` returns a text if the key has no owner at the moment, which does not show that the tenant has left.
    if (typeof found !== 'string' && found.clientAddress !== address) return this.lose(MOVED)
    if (!isValid(this.#lease)) {
      const watch = destinations.watch(address, login)
      const next = watch.leaseOf(this.#key)
      // `expired` refers to the database's own lease, its time-limited right to write, and not to the read lease.
      if (next?.state === 'expired') return this.lose('the lease of this database has ended during the transaction')
      if (next === undefined || !isValid(next)) {
        if (systemClock.nowMs() - (this.#lapsedAtMs ?? Infinity) > holdMs)
          return this.lose(`this database has not shown for ${formatMs(holdMs)} that it owns the tenant`)
        watch.poll(this.#key)
        return void this.#wait()
      }
      // `continues` is true if no other database can have owned the tenant between the two leases.
      if (!continues(this.#lease, next, this.#key)) return this.lose(MOVED)
      this.#lease = next
      next.users++
    }
    if (this.#mayMeetPurge)
      return this.#era?.isOver === true
        ? this.lose('this database has dropped rows while the statement ran')
        : void this.#wait()
    if (this.#lapsedAtMs === undefined) return
    this.#lapsedAtMs = undefined
    this.#events.onResume()
  }

  lose(why: string): void {
    this.end()
    this.#events.onLoss(why)
  }

  end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    clearTimeout(this.#timer)
    this.#lease.users--
    this.#options.destinations.finished(this, this.#lease)
  }

  /** Whether no recent poll rules out that the database has deleted copied rows under a running statement. */
  get #mayMeetPurge(): boolean {
    return this.#era !== undefined && systemClock.nowMs() >= this.#era.untilMs
  }

  /** Schedules a review, and returns false for the caller to return. */
  #wait(): false {
    if (this.#hasEnded) return false
    this.#lapsedAtMs ??= systemClock.nowMs()
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      this.review()
    }, FENCE_EVERY_MS)
    return false
  }
}
