// Tracks how complete and how recent one database's copy of other owners' tenants is. A database holds the tenants that it owns,
// and logically replicated copies of others. A query over all tenants would silently miss rows if a copy were incomplete or far
// behind. So the proxy polls each database, on the connection of its `FenceWatch`, and routes statements by the resulting
// `CopyView`. A poll that finds the copy complete and at most 2 s old normally grants a copy lease, the right to read it.
//
// Two things prove how recent a copy is. Heartbeats are rows that each owner writes periodically into its replication stream. A
// receipt is an LSN of an owner, up to which the copy has applied that owner's commits. The reading database is where this
// proxy's sessions without a tenant run. A client that allows older rows must still read its own writes there. So while a copy lease runs, the
// proxy acknowledges a commit in another database only once this copy has it, or is too old to be read.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { CopyStatus } from '@meridian/postgres'
import { CATALOG_FINGERPRINT_SQL } from '@meridian/postgres/statements'
import { nextWake } from '../../next-wake.ts'
import type { Row } from '../../server-connection.ts'
import { VisibleCommits } from './visible-commits.ts'

/** The share of a lease's duration on which the proxy relies, because its clock and the database's may each be wrong by 1 %. */
export const SAFE_SHARE = 0.98
/** How long the result of a poll stays valid, ms. */
const POLL_VALID_MS = COPY_LEASE.ageMs * SAFE_SHARE
/** The interval between polls while a statement or a commit waits, ms. */
export const COPY_EVERY_MS = 20
/** Rows arrive together with their receipt, and are applied a moment later. So the first polls for it have this interval, ms. */
export const FIRST_POLLS_EVERY_MS = 4
/**
 * The fingerprint of the schema is read every `everyMs`, for as long as a session has asked for it within `wantedMs`. A result
 * counts for `countsMs`. A migration makes it due at once.
 */
const FINGERPRINT = { everyMs: 4_000, countsMs: 10_000, wantedMs: 60_000 }

/**
 * What the polls of one database have shown. Its times are by `systemClock`.
 *
 * - `isOn`: the proxy's checks of reads are switched on.
 * - `state`: the database is the `owner` of all tenants, or its copy is `complete`, still `coming`, or `absent` for some tenants.
 * - `isUnread`: earlier commits need not wait for this copy. No proxy has a copy lease there, and none will get one until the
 *   copy has those commits.
 *
 * For example, each of these polls leaves the following times, in seconds:
 *
 *     the poll finds the copy          polledAtMs  completeAtMs  currentAtMs  leasedAtMs
 *     0.3 s old, and grants a lease    10          10            9.7          9.7
 *     2.5 s old, and grants none       13          13            10.5         9.7
 *     incomplete                       14          13            10.5         9.7
 */
export interface CopyView extends Pick<CopyStatus, 'isOn' | 'homeNode' | 'state' | 'isUnread' | 'receipts'> {
  /** When the last poll was sent. */
  readonly polledAtMs: number
  /** When the proxy sent the last poll that found the copy complete. A move interrupts completeness for a moment. */
  readonly completeAtMs: number
  /** The copy had all commits from before this time. */
  readonly currentAtMs: number
  /**
   * Like `currentAtMs`, but only from polls that granted a copy lease. Only then do commits elsewhere wait for this copy, so that
   * their clients can read their own writes here.
   */
  readonly leasedAtMs: number
  /**
   * The database has every global write that is acknowledged before this time, which lies in the future while it has the right
   * to read global rows. Infinity if the database does not check that.
   */
  readonly globalAtMs: number
}

/** A period in which the database deletes no copied rows. A statement that reads the copy must begin and end within one era. */
export interface Era {
  untilMs: number
  isOver: boolean
}

/** A value that changes whenever the database's schema does, and when it was read. */
export interface CatalogFingerprint {
  readonly text: string
  readonly atMs: number
}

/** What a statement asks of a copy. */
export interface Demand {
  /** When the statement arrived. */
  readonly sinceMs: number
  readonly maxAgeMs: number
  /** The statement must see all commits before this time, whatever age it allows. */
  readonly floorMs: number
}

/** An LSN of a source database that covers all its commits from before `atMs`. */
export interface Receipt {
  readonly address: string
  readonly node: string
  readonly lsn: number
  readonly atMs: number
  /**
   * The copy is that of the reading database. The commits that wait for it judge its age only by the heartbeats, so the receipt
   * must not extend its lease.
   */
  readonly isReading?: boolean
}

/** The most receipts that are awaited at one time. The oldest are dropped. */
const EXPECTED_MAX = 1024
const NEVER = { completeAtMs: -Infinity, currentAtMs: -Infinity, leasedAtMs: -Infinity, globalAtMs: -Infinity }

/** Whether the copy is complete and recent enough for a statement at `nowMs`. */
export function isCurrent(view: CopyView, nowMs: number, { sinceMs, maxAgeMs, floorMs }: Demand): boolean {
  // A session that allows rows older than `COPY_LEASE.ageMs` (2 s) does not rely on writers having waited for this copy.
  const atMs = maxAgeMs > COPY_LEASE.ageMs ? view.currentAtMs : view.leasedAtMs
  return nowMs < view.completeAtMs + POLL_VALID_MS && atMs >= Math.max(floorMs, sinceMs - maxAgeMs * SAFE_SHARE)
}

/** Whether a database has a copy lease, so that it follows all other databases. */
export function hasCopyLease(view: CopyView | undefined): boolean {
  const nowMs = systemClock.nowMs()
  return (
    view !== undefined && isCurrent(view, nowMs, { sinceMs: nowMs, maxAgeMs: COPY_LEASE.ageMs, floorMs: -Infinity })
  )
}

/**
 * Whether the `poll` of another database is newer than every read of the `copy`. A read may begin as late as a copy lease
 * allows, so the poll must have been sent the length of a further lease later.
 */
export const isAfterReadsOf = (poll: CopyView, copy: CopyView | undefined): boolean =>
  copy !== undefined && poll.polledAtMs > copy.currentAtMs + 2 * COPY_LEASE.ageMs

/** Returns the time up to which the receipts prove that a database has all commits of the source with this node name. */
const provenAtMs = (applied: CopyStatus['receipts'], node: string, expected: readonly Receipt[]): number =>
  expected.findLast((each) => each.node === node && each.lsn <= (applied[node] ?? -1))?.atMs ?? -Infinity

/** Returns the `globalAtMs` of a view by the database's right to read global rows, and by the receipts of the home. */
function globalTimeAfter(beforeMs: number, status: CopyStatus, sentAtMs: number, expected: readonly Receipt[]): number {
  const { globalRightMs, homeNode, receipts } = status
  if (globalRightMs === undefined) return Infinity
  return Math.max(
    beforeMs === Infinity ? -Infinity : beforeMs,
    globalRightMs > 0 ? sentAtMs + globalRightMs * SAFE_SHARE : -Infinity,
    typeof homeNode === 'string' ? provenAtMs(receipts, homeNode, expected) : -Infinity,
  )
}

/** Returns the view after a poll. @param expected receipts that may prove the copy newer than its heartbeats do, oldest first */
export function viewAfter(
  before: typeof NEVER,
  status: CopyStatus,
  sentAtMs: number,
  expected: readonly Receipt[] = [],
): CopyView {
  const { isOn, state, isUnread, receipts, ageMs } = status
  const { completeAtMs, currentAtMs, leasedAtMs } = before
  const seen = {
    isOn,
    state,
    isUnread,
    receipts,
    ...(status.homeNode !== undefined && { homeNode: status.homeNode }),
    polledAtMs: sentAtMs,
    globalAtMs: globalTimeAfter(before.globalAtMs, status, sentAtMs, expected),
  }
  // `ageMs` is the copy's age by its heartbeats. An incomplete copy has none.
  if (ageMs === null) return { ...seen, completeAtMs, currentAtMs, leasedAtMs }
  // Receipts count only if every database that the copy follows has given one.
  const sources = status.followed ?? Object.keys(receipts)
  // The copy has all commits up to the later of two times: that which the heartbeats prove, and that which the receipts do.
  const timeBy = (given: readonly Receipt[]): number => {
    const times = sources.map((node) => provenAtMs(receipts, node, given))
    return Math.max(sentAtMs - ageMs, times.length === 0 ? -Infinity : Math.min(sentAtMs, ...times))
  }
  const [atMs, leasableAtMs] = [timeBy(expected), timeBy(expected.filter(({ isReading }) => isReading !== true))]
  return {
    ...seen,
    completeAtMs: sentAtMs,
    currentAtMs: Math.max(currentAtMs, atMs),
    globalAtMs: Math.max(seen.globalAtMs, atMs),
    leasedAtMs: status.isLeased ? Math.max(leasedAtMs, leasableAtMs) : leasedAtMs,
  }
}

/** Sends a query on the proxy's own monitoring connection to the database. */
export type Ask = (sql: string, onRow: (row: Row, sentAtMs: number) => void) => void

/** Polls one database for the state of its copy, and so renews the copy lease. */
export class CopyWatch {
  /** What the polls have shown. Undefined before the first result. */
  view: CopyView | undefined
  era: Era = { untilMs: -Infinity, isOver: false }
  /** Whether the last poll found that commits wait for another region. */
  isSynchronous = false
  /** When a poll last found the database paused, as for a migration. */
  pausedAtMs = -Infinity
  readonly visibleCommits: VisibleCommits
  readonly #ask: Ask
  readonly #listeners = new Set<() => void>()
  #expected: readonly Receipt[] = []
  /** When the last receipt came. */
  #expectedAtMs = -Infinity
  #isQuickPollDue = false
  /** The monitoring connection has sent its first poll, and has not ended. */
  #isPolling = false
  /** How many statements `countUnchecked` has counted since the last poll. */
  #unchecked = 0
  /** A commit has begun to wait for this copy since the last poll. The next poll tells the database so. */
  #hasWriter = false
  #needsFingerprint = false
  #purges: number | undefined
  #askedAtMs = -Infinity
  #ownershipStaleAtMs = -Infinity
  #fingerprint: CatalogFingerprint | undefined
  #fingerprintWantedAtMs = -Infinity

  constructor(ask: Ask) {
    this.#ask = ask
    this.visibleCommits = new VisibleCommits(ask)
  }

  /** Whether the database owns every tenant, and no move has begun to take one away since the last poll. */
  get ownsAll(): boolean {
    const { view } = this
    // An owner counts as complete only while it may write all its tenants, so the last poll must have found it complete.
    return view?.state === 'owner' && view.completeAtMs >= view.polledAtMs && view.polledAtMs > this.#ownershipStaleAtMs
  }

  /** Returns the catalog's fingerprint, if a poll has read it since `sinceMs`. Later polls keep reading it. */
  fingerprint(nowMs: number, sinceMs = nowMs - FINGERPRINT.countsMs): CatalogFingerprint | undefined {
    this.#fingerprintWantedAtMs = nowMs
    const isKnown = this.#fingerprint !== undefined && this.#fingerprint.atMs >= sinceMs
    this.#needsFingerprint ||= !isKnown
    return isKnown ? this.#fingerprint : undefined
  }

  /** Sends the periodic poll. */
  renew(): void {
    const isDue = systemClock.nowMs() - (this.#fingerprint?.atMs ?? -Infinity) > FINGERPRINT.everyMs
    this.#poll(isDue || !this.#isPolling)
    this.#isPolling = true
  }

  /** Lets the next polls look for this receipt. */
  expect(receipt: Receipt): void {
    this.#expected = [...this.#expected.slice(1 - EXPECTED_MAX), receipt].toSorted((a, b) => a.atMs - b.atMs)
    this.#expectedAtMs = systemClock.nowMs()
    if (this.#isPolling) this.#poll(false)
    for (const wake of this.#listeners) wake()
  }

  /** Returns the receipts that were requested since `sinceMs`, and have come, oldest first. */
  receiptsSince(sinceMs: number): Receipt[] {
    return this.#expected.filter(({ atMs }) => atMs >= sinceMs)
  }

  /** Counts a statement that ran only because the read checks are off. The next poll reports the count to the database. */
  countUnchecked(): void {
    this.#unchecked++
  }

  /** Forgets the fingerprint, because the schema may be changing in a pause. */
  forgetFingerprint(): void {
    this.#fingerprint = undefined
    this.pausedAtMs = systemClock.nowMs()
  }

  /** Notes that some tenants are about to leave the database, so `ownsAll` needs a new poll. */
  doubt(): void {
    this.#ownershipStaleAtMs = systemClock.nowMs()
  }

  /** Invalidates the view, because the monitoring connection has ended. */
  end(): void {
    this.era.isOver = true
    this.#isPolling = false
    this.view = undefined
    this.#expected = []
  }

  /**
   * Polls, unless the last poll was sent after `sinceMs` and within `COPY_EVERY_MS`. Resolves at the next result, or after `ms`.
   *
   * @param who whether a statement or a commit is waiting
   */
  next(who: 'reader' | 'writer', sinceMs: number, ms: number, signal: AbortSignal): Promise<void> {
    const isDue = this.#askedAtMs < sinceMs || systemClock.nowMs() - this.#askedAtMs >= COPY_EVERY_MS
    this.#hasWriter ||= who === 'writer'
    if (this.#isPolling && isDue) this.#poll(this.#needsFingerprint)
    else if (this.#needsFingerprint && isDue) this.#readFingerprint()
    return nextWake(this.#listeners, ms, signal)
  }

  #poll(mayReadFingerprint: boolean): void {
    this.#askedAtMs = systemClock.nowMs()
    if (mayReadFingerprint) this.#readFingerprint()
    this.#ask(COPY_LEASE.pollSql(this.#hasWriter, this.#unchecked), ([json = '', isSynchronous], sentAtMs) => {
      this.isSynchronous = isSynchronous === 't'
      this.#note(JSON.parse(json) as CopyStatus, sentAtMs)
    })
    this.#unchecked = 0
    this.#hasWriter = false
  }

  #readFingerprint(): void {
    this.#askedAtMs = systemClock.nowMs()
    this.#needsFingerprint = false
    if (this.#askedAtMs - this.#fingerprintWantedAtMs < FINGERPRINT.wantedMs)
      this.#ask(CATALOG_FINGERPRINT_SQL, ([text = ''], atMs) => void (this.#fingerprint = { text, atMs }))
  }

  #note(status: CopyStatus, sentAtMs: number): void {
    // `purges` changes when the database deletes copied rows. Earlier polls then say nothing about the copy.
    const isSame = status.purges === this.#purges
    if (!isSame) {
      this.era.isOver = true
      this.era = { untilMs: -Infinity, isOver: false }
    }
    this.#purges = status.purges
    this.era.untilMs = sentAtMs + POLL_VALID_MS
    const view = viewAfter((isSame && this.view) || NEVER, status, sentAtMs, this.#expected)
    // Of the receipts that are applied, only each source's last one is still of use.
    const proven = new Map(
      Object.keys(status.receipts).map((node) => [node, provenAtMs(status.receipts, node, this.#expected)]),
    )
    this.#expected = this.#expected.filter(({ node, atMs }) => atMs >= (proven.get(node) ?? view.currentAtMs))
    if (this.#expected.some(({ node, atMs }) => atMs > (proven.get(node) ?? Infinity))) this.#pollSoon()
    this.#publish(view)
  }

  /** Polls again without the usual pause, if a poll has just missed a receipt for which a statement waits. */
  #pollSoon(): void {
    if (this.#listeners.size === 0 || systemClock.nowMs() - this.#expectedAtMs > COPY_EVERY_MS) return
    if (this.#isQuickPollDue) return
    this.#isQuickPollDue = true
    setTimeout(() => {
      this.#isQuickPollDue = false
      if (this.#isPolling) this.#poll(false)
    }, FIRST_POLLS_EVERY_MS).unref()
  }

  #publish(view: CopyView): void {
    this.view = view
    for (const wake of this.#listeners) wake()
  }
}
