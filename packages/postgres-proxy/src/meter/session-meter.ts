// Measures the latency tax: the time that clients lose because of where their tenants are. A session reports when its client
// starts and stops waiting. The time is split into network distance, synchronous standbys, writes to global tables (which go
// to one region, the home), and holds (waits in the proxy, as during a move). A switch is a change of database for another
// tenant or for a replay. The sums are reported by tenant and owner region after each transaction.

// The global `performance` is a getter, which costs half as much again as the clock.
import { performance } from 'node:perf_hooks'
import type { Key } from '@meridian/topology'
import { SERVER } from '../wire/messages.ts'
import type { Link } from './link.ts'

const WROTE_ROWS = /^(?:INSERT 0|UPDATE|DELETE|MERGE) [1-9]/
/** A pipeline that never runs empty is counted after this many transactions. */
const UNCOUNTED_MAX = 100

/** The counters of a transaction. The protobuf message `TaxUsage` describes the fields. */
class Waits {
  transactions = 0
  roundTrips = 0
  switchRoundTrips = 0
  tenantChanges = 0
  commits = 0
  globalWrites = 0
  globalRoundTrips = 0
  globalEarlyRoundTrips = 0
  waitedMs = 0
  distanceMs = 0
  standbyMs = 0
  globalMs = 0
  holdMs = 0
}

/**
 * Takes what the sessions of a proxy have waited.
 */
export interface ProxyMeter {
  /** The proxy's region. */
  readonly region: string
  /** Adds waits to the sums of a tenant (undefined if the session has none) and of the region that owns it. */
  count(tenant: Key | undefined, owner: string, waits: Readonly<Waits>): void
}

/** For whom a client waits. */
export type Waiting = 'nobody' | 'database' | 'proxy'

/** The proxy's login to the database of a tenant. */
export interface Login {
  readonly tenant: Key
  readonly roundTrips: number
  readonly ms: number
}

/** The round trips for which a session has waited when it changed its database. */
export interface MoveWaits {
  /** Its state was read from the old database. */
  readonly hasRead: boolean
  /** Its state was restored in the new database. */
  readonly hasRestored: boolean
}

/** Splits the time that one client waits by its cause. It reads the clock only when a wait begins or ends. */
export class SessionMeter {
  readonly #meter: ProxyMeter
  #link: Link
  /** The login is counted with the first transaction: then its distance is known, and whether its tenant needed it. */
  #login: (Login & { readonly link: Link }) | undefined
  #waiting: Waiting = 'nobody'
  #sinceMs = 0
  #waits = new Waits()
  #hasWritten = false
  #isUndone = false
  /** A commit is among the responses of the present round trip. */
  #hasCommitted = false
  /** The progress of a replay. `last` means that the present round trip has reached responses that are new to the client. */
  #replay: 'running' | 'last' | undefined
  /** Where the transaction was at its first global write. */
  #globalAt: Link | undefined
  /** The tenant of the previous transaction. */
  #lastTenant: Key | undefined
  #lastOwner: string | undefined
  /** The previous transaction was rerouted to the home for a global write, so the way back counts as a cost of that write. */
  #wasReroutedHome = false

  constructor(meter: ProxyMeter, link: Link, login: Login | undefined) {
    this.#meter = meter
    this.#link = link
    this.#login = login && { ...login, link }
    this.#lastTenant = login?.tenant
  }

  get isOverdue(): boolean {
    return this.#waits.transactions >= UNCOUNTED_MAX
  }

  wait(waiting: Waiting): void {
    if (waiting === this.#waiting) return
    this.#endWait()
    this.#waiting = waiting
  }

  /** Notes a response that the client gets. @param detail the response's command tag, SQLSTATE or transaction status */
  noteResponse(type: number, detail: string): void {
    if (this.#replay === 'running') this.#replay = 'last'
    if (type === SERVER.commandComplete) {
      this.#isUndone = detail === 'ROLLBACK'
      if (detail === 'COMMIT') this.#commit()
      // The first letter spares the frequent SELECT a regular expression.
      else if (detail[0] !== 'S') this.#hasWritten ||= WROTE_ROWS.test(detail)
    } else if (type === SERVER.error) this.#isUndone = true
    else if (type === SERVER.ready && detail === 'I') {
      this.#waits.transactions++
      this.#commit()
    }
  }

  /** Notes that the database has accepted or refused a global write. */
  writesGlobalRows(): void {
    if (this.#globalAt !== undefined) return
    this.#globalAt = this.#link
    this.#waits.globalEarlyRoundTrips = this.#waits.roundTrips - this.#waits.switchRoundTrips + 1
  }

  /** Counts the proxy's query for the LSN of a commit as a round trip of the tenant, if the client has waited for it. */
  gotReceipt(): void {
    if (this.#waiting === 'proxy' && this.#globalAt === undefined) this.#roundTrip(this.#lap())
  }

  /** Notes that the transaction is rolled back, to be replayed in another database. */
  replays(): void {
    this.wait('proxy')
    this.#replay = 'running'
    this.#hasWritten = false
  }

  /**
   * Notes that the session goes on in another database. That may have taken a round trip to read its state, and another to
   * restore it. If its tenant has moved, they are part of a hold. Otherwise each is the tax of the tenant that is
   * there.
   */
  moved(to: Link, tenant: Key | undefined, { hasRead, hasRestored }: MoveWaits): void {
    const from = this.#link
    const isReturn = this.#wasReroutedHome && tenant === this.#lastTenant
    const isSwitch = tenant !== this.#lastTenant || this.#replay !== undefined
    this.#link = to
    if (this.#waiting !== 'proxy' || this.#globalAt !== undefined || !(isSwitch || isReturn)) return
    const ms = this.#lap()
    const leavingMs = hasRead ? Math.min(ms, from.distanceMs) : 0
    const comingMs = hasRestored ? Math.min(ms - leavingMs, to.distanceMs) : 0
    // Leaving is charged to the previous transaction, and arriving to the next. The remaining time counts as a hold.
    const before = new Waits()
    if (this.#wasReroutedHome) before.waitedMs = before.globalMs = isReturn ? leavingMs + comingMs : leavingMs
    else if (hasRead) addSwitch(before, leavingMs)
    // A tenant that was only named at the login has not brought the session there.
    const leaver = this.#lastOwner === undefined ? undefined : this.#lastTenant
    if (hasRead || before.waitedMs > 0) this.#meter.count(leaver, this.#lastOwner ?? from.region, before)
    if (hasRestored && !isReturn) addSwitch(this.#waits, comingMs)
    this.#hold(ms - leavingMs - comingMs)
    this.#wasReroutedHome = false
  }

  /** Reports the transaction that has ended. A hold before the next transaction counts with that one. */
  finish(tenant: Key | undefined): void {
    const waits = this.#waits
    if (waits.transactions > 0 || waits.roundTrips > waits.switchRoundTrips) this.#count(tenant, 1)
  }

  /** Reports what is left when the session ends. */
  close(tenant: Key | undefined): void {
    this.wait('nobody')
    this.finish(tenant)
    if (this.#waits.waitedMs > 0) this.#count(tenant, 0)
  }

  /** Reports the counters, and resets them. @param transactionsMin 1 counts a transaction even if its end was not seen */
  #count(tenant: Key | undefined, transactionsMin: number): void {
    if (this.#waiting !== 'nobody') this.#endWait()
    const [waits, globalAt] = [this.#waits, this.#globalAt]
    waits.transactions = Math.max(waits.transactions, transactionsMin)
    this.#countLogin(waits.transactions > 0 ? tenant : undefined)
    if (tenant !== this.#lastTenant && this.#lastOwner !== undefined) waits.tenantChanges = 1
    if (globalAt !== undefined) asGlobalWrite(waits)
    this.#lastTenant = tenant
    this.#lastOwner = (globalAt ?? this.#link).region
    this.#wasReroutedHome = globalAt !== undefined && globalAt !== this.#link
    this.#waits = new Waits()
    this.#globalAt = this.#replay = undefined
    this.#meter.count(tenant, this.#lastOwner, waits)
  }

  #commit(): void {
    if (this.#hasWritten && !this.#isUndone) {
      this.#waits.commits++
      this.#hasCommitted = true
    }
    this.#hasWritten = this.#isUndone = false
  }

  /** Returns the milliseconds since the previous call. */
  #lap(): number {
    const sinceMs = this.#sinceMs
    this.#sinceMs = performance.now()
    return this.#sinceMs - sinceMs
  }

  #endWait(): void {
    const ms = this.#lap()
    if (this.#waiting === 'database') this.#roundTrip(ms)
    else if (this.#waiting === 'proxy') this.#hold(ms)
  }

  #hold(ms: number): void {
    this.#waits.waitedMs += ms
    if (this.#globalAt === undefined) this.#waits.holdMs += ms
    else this.#waits.globalMs += ms
  }

  #roundTrip(ms: number): void {
    const [waits, link] = [this.#waits, this.#link]
    const distanceMs = Math.min(ms, link.distanceMs)
    waits.roundTrips++
    waits.waitedMs += ms
    waits.distanceMs += distanceMs
    // This is an upper bound. The region server knows how far the standby is.
    if (this.#hasCommitted && link.isSynchronous) waits.standbyMs += ms - distanceMs
    this.#hasCommitted = false
    if (this.#replay !== undefined) waits.switchRoundTrips++
    if (this.#replay === 'last') this.#replay = undefined
  }

  /** If the first transaction is of another tenant, the login is only in the sums: no tenant's work has needed it. */
  #countLogin(first: Key | undefined): void {
    if (this.#login === undefined) return
    const { tenant, roundTrips, ms, link } = this.#login
    const distanceMs = Math.min(ms, roundTrips * link.distanceMs)
    this.#login = undefined
    const waits = Object.assign(new Waits(), { roundTrips, waitedMs: ms, distanceMs })
    this.#meter.count(first === tenant ? tenant : undefined, link.region, waits)
  }
}

function addSwitch(waits: Waits, ms: number): void {
  waits.roundTrips++
  waits.switchRoundTrips++
  waits.waitedMs += ms
  waits.distanceMs += ms
}

/** Moves a transaction's distance and standby costs to the counters for global writes. */
function asGlobalWrite(waits: Waits): void {
  waits.globalWrites = 1
  waits.globalRoundTrips = Math.max(waits.roundTrips - waits.switchRoundTrips, waits.globalEarlyRoundTrips)
  waits.globalMs += waits.distanceMs + waits.standbyMs
  waits.roundTrips = waits.switchRoundTrips = waits.commits = waits.distanceMs = waits.standbyMs = 0
}
