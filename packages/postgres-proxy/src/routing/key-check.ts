// Keeps a lagging copy from causing a false 23505 or 23503. For example, a tenant of eu-west gives up the name `acme`, and a
// moment later one of us-east takes it. The unique index in us-east may still have the copy of the old row, and refuse the name.
//
// So the proxy holds such an error back. If the key can involve another owner's rows, it lets the copy catch up, and looks whether
// the violation remains. If not, the transaction is replayed, once. A real violation needs no replay, which could fail for
// generated ids, and a conflict with one of the database's own tenants needs no other region.

import { systemClock } from '@meridian/loop'
import { refusal } from '@meridian/postgres/routing'
import type { StatementAnalysis } from '@meridian/postgres/statements'
import { fieldsOf } from '../wire/message-reader.ts'
import { SERVER } from '../wire/messages.ts'
import { refusalError } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import { COPY_EVERY_MS } from './facts/copy-watch.ts'
import { lookAt, searchedBy, violationIn } from './facts/violated-key.ts'
import type { Violation } from './facts/violated-key.ts'
import { isOverdue } from './outage.ts'
import type { RoutedSession } from './routed-session.ts'

export interface KeyVerdict {
  readonly isReplayed: boolean
  /** What the client gets in place of the database's error, unless a replay takes place. */
  readonly error?: SqlError
}

const STANDS: KeyVerdict = { isReplayed: false }
const REPLAY: KeyVerdict = { isReplayed: true }
/** A transaction that has more different writes counts as having written every table. */
const WRITES_MAX = 100

/** One for each transaction. The session's router calls `mayPass` for each message of the database. */
export class KeyCheck {
  /** The statement that was sent last, which is most likely the one that has failed. */
  #last: StatementAnalysis | undefined
  #earlierWrites: Set<StatementAnalysis> | undefined
  /** A replay gets the same results for the earlier statements, unless rows have changed. */
  #isRepeatable = true
  #verdict: KeyVerdict | 'pending' | undefined
  #hasReplayed = false

  noteRuns(analysis: StatementAnalysis): void {
    const earlier = this.#last
    this.#last = analysis
    if (earlier === undefined) return
    this.#isRepeatable &&= earlier.isRepeatable === true
    if ((earlier.writes.size > 0 || earlier.isOpaque) && (this.#earlierWrites?.size ?? 0) < WRITES_MAX)
      (this.#earlierWrites ??= new Set()).add(earlier)
  }

  /** Whether the database's next message, which has this type, may be handled now. If not, the session is woken later. */
  mayPass(type: number, session: RoutedSession): boolean {
    if (type !== SERVER.error || this.#verdict !== undefined) return this.#verdict !== 'pending'
    const { destinations, server } = session
    const copy = destinations.copyAt(server.address)
    if (!session.isPassing || copy?.view?.isOn !== true || copy.ownsAll) return true
    const fields = fieldsOf(server.peer.reader)
    const violation = fields && violationIn(fields)
    if (violation === undefined) return true
    this.#verdict = 'pending'
    void this.#judge(session, violation)
      // A tenant that is not valid, as in a row from before a constraint, has no owner to wait for.
      .catch(() => STANDS)
      .then((verdict) => {
        this.#verdict = verdict
        this.#hasReplayed ||= verdict.isReplayed
        server.peer.listener?.onInput()
      })
    return false
  }

  /** Returns the verdict on the error that `mayPass` has held back, once. */
  takeVerdict(): KeyVerdict | undefined {
    const verdict = this.#verdict
    this.#verdict = undefined
    return verdict === 'pending' ? undefined : verdict
  }

  async #judge(session: RoutedSession, violation: Violation): Promise<KeyVerdict> {
    const { destinations, server } = session
    const [sinceMs, { constraint }] = [systemClock.nowMs(), violation]
    const key = await searchedBy(session, violation)
    if (key === undefined || key.isWithinTenant) return STANDS
    // The global rows can be outdated only in a database without the right to read them.
    const hasGlobalRows = (destinations.copyAt(server.address)?.view?.globalAtMs ?? -Infinity) >= sinceMs
    if (key.kind !== 'tenant' && (key.kind !== 'global' || hasGlobalRows)) return STANDS
    const mayTry = this.#isRepeatable && !this.#hasReplayed
    const outdated = {
      isReplayed: !this.#hasReplayed,
      error: refusalError(refusal('key-was-outdated', { constraint })),
    }
    const found = await lookAt(session, violation, key)
    // Either the copy has caught up meanwhile, or the transaction has met its own rows.
    if (found?.isViolated === false) return !this.#mayHaveWritten(key.table) ? outdated : mayTry ? REPLAY : STANDS
    // Without a look at the rows, only the replay can tell.
    if (found === undefined && !mayTry) return STANDS

    const others = otherOwners(session, key.kind === 'global' ? null : found?.tenant)
    if (others.length === 0) return STANDS
    if (!(await catchUp(session, others, sinceMs)))
      return { isReplayed: false, error: refusalError(refusal('key-is-unconfirmed', { constraint })) }
    if (found === undefined) return REPLAY
    return (await lookAt(session, violation, key))?.isViolated === false ? outdated : STANDS
  }

  /** Whether the violation may come from rows that the transaction has written itself, which no other connection sees. */
  #mayHaveWritten(table: string): boolean {
    const writes = this.#earlierWrites ?? new Set()
    if (this.#last?.insertsOneRow !== true || writes.size === WRITES_MAX) return true
    return writes.values().some(({ shape, isOpaque }) => isOpaque || shape.toLowerCase().includes(table.toLowerCase()))
  }
}

/** The other databases that may own a row. @param tenant null for a global row, and undefined if it is not known */
function otherOwners({ destinations, server }: RoutedSession, tenant: string | null | undefined): string[] {
  const owner =
    tenant === undefined
      ? undefined
      : destinations.find(tenant === null ? destinations.homeKey : destinations.keyOf(tenant))
  const sources = typeof owner === 'object' ? [owner.clientAddress] : destinations.owners.map(({ address }) => address)
  return sources.filter((address) => address !== server.address)
}

/** Waits until the session's database has the commits that these owners had at `sinceMs`. Returns false if that takes too long. */
async function catchUp(session: RoutedSession, owners: readonly string[], sinceMs: number): Promise<boolean> {
  const { destinations, server, upstream, ended } = session
  const { copy } = destinations.watch(server.address, upstream.options.login)
  for (let { view } = copy; view !== undefined && !ended.signal.aborted; { view } = copy) {
    const { receipts, currentAtMs } = view
    // An owner that has no stream to this database has no copy here either.
    const applied = copy.receiptsSince(sinceMs).filter(({ node, lsn }) => lsn <= (receipts[node] ?? Infinity))
    if (currentAtMs >= sinceMs || owners.every((owner) => applied.some(({ address }) => address === owner))) return true
    if (isOverdue(session, view, sinceMs)) break
    destinations.receipts.request(server.address, sinceMs, upstream.options.login, owners)
    await copy.next('reader', sinceMs, COPY_EVERY_MS, ended.signal)
  }
  return false
}
