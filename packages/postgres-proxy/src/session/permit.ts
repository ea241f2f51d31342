import { systemClock } from '@meridian/loop'
import { formatMs } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import type { Destinations, Running } from '../destinations.ts'
import { continues, FENCE_EVERY_MS, isValid } from '../fence-watch.ts'
import type { ReadLease } from '../fence-watch.ts'
import type { Era } from '../reads/copy-watch.ts'
import type { ServerConnection, ServerLogin } from '../server-connection.ts'

const MOVED = 'the tenant has left this database during the transaction'

export interface PermitOptions {
  readonly destinations: Destinations
  readonly login: ServerLogin
  /** How long a session waits for its tenant, and a transaction for a read lease. */
  readonly holdMs: number
}

export interface PermitEvents {
  /** It has a valid lease again. */
  onResume(): void
  /** The transaction must be rolled back. */
  onLoss(why: string): void
}

/**
 * The right of a running transaction to use its database. It rests on a read lease. Without one it waits, and takes the next
 * lease if no other database has owned the tenant in between.
 */
export class Permit implements Running {
  readonly server: ServerConnection
  readonly #key: Key
  readonly #options: PermitOptions
  readonly #events: PermitEvents
  #lease: ReadLease
  /** Set while an answer is due that may rest on the rows of other tenants. */
  #era: Era | undefined
  #lapsedAtMs: number | undefined
  #timer: NodeJS.Timeout | undefined
  #hasEnded = false

  constructor(server: ServerConnection, key: Key, lease: ReadLease, options: PermitOptions, events: PermitEvents) {
    this.server = server
    this.#key = key
    this.#lease = lease
    this.#options = options
    this.#events = events
    lease.users++
    options.destinations.running.add(this)
  }

  /** @param era in which a statement was sent that reads any tenant. Undefined: all are answered */
  reads(era: Era | undefined): void {
    this.#era = era && (this.#era ?? era)
  }

  maySend(): boolean {
    return (!this.#hasEnded && isValid(this.#lease)) || this.#wait()
  }

  /**
   * A recalled lease still covers answers, until it runs out. Their statements were sent before the barrier, and have seen
   * nothing older than it. So a freeze does not wait for them, and no commit before it loses its acknowledgement.
   */
  mayAnswer(): boolean {
    const { state, untilMs } = this.#lease
    if (this.#mayMeetPurge) return this.#wait()
    return state === 'recalled' ? systemClock.nowMs() < untilMs || this.#wait() : this.maySend()
  }

  review(): void {
    if (this.#hasEnded) return
    const { destinations, login, holdMs } = this.#options
    const { address } = this.server
    const found = destinations.find(this.#key)
    if (typeof found !== 'string' && found.clientAddress !== address) return this.lose(MOVED)
    if (!isValid(this.#lease)) {
      const watch = destinations.watch(address, login)
      const next = watch.leaseOf(this.#key)
      if (next?.state === 'expired') return this.lose('the lease of this database has ended during the transaction')
      if (next === undefined || !isValid(next)) {
        if (systemClock.nowMs() - (this.#lapsedAtMs ?? Infinity) > holdMs)
          return this.lose(`this database has not shown for ${formatMs(holdMs)} that it owns the tenant`)
        watch.look(this.#key)
        return void this.#wait()
      }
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

  get #mayMeetPurge(): boolean {
    return this.#era !== undefined && systemClock.nowMs() >= this.#era.untilMs
  }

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
