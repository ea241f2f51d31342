// Routes a statement that needs rows of other owners, in a database whose replicated copy cannot serve it. For example, after a
// tenant is restricted to eu-west, us-east lacks its rows, and cannot answer `SELECT count(*) FROM accounts`. If another owner
// keeps a copy of every tenant, the transaction is forwarded there. A copy that only lags is awaited. The rest is refused.
//
// `by-owner.ts` calls this file as its last resort. A tenant's owner is the one database that may write it. A copy is `current`,
// `late` if it lags, or `absent` if it lacks tenants. The proxy learns that state by polling the database. A statement is overdue
// once it has waited as long as the proxy allows. A bond is a reason why a transaction cannot leave its database.
//
// In a `Situation`, the `owner` of the statement's rows is `elsewhere` if it is one other database, `missing` if a key has no row
// here, and `unknown` if no single one can be named. `completeCopy` is the state of another owner's copy of all tenants, if any.

import { alwaysNeedsLatest } from './demands.ts'
import { asksOwnership } from './facts.ts'
import type { Situation } from './facts.ts'
import { refuse, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { mayGo, regionalUseOf, whyPinned } from './pinning.ts'
import { ALLOW_OLDER_ROWS, NAME_TENANT, refusal } from './reasons.ts'
import type { Refusal } from './reasons.ts'

/** Returns why a statement needs more than its database owns, as a phrase that continues "it". */
export function causeOf({ analysis, owner }: Situation): string {
  if (owner === 'missing') return 'names a row that this database lacks'
  // `why` is the analyzer's reason why the statement may reach any tenant. The reach `none` means that it uses no tenant table.
  if (owner === 'unknown' || analysis.reach === 'none') return analysis.why ?? 'does not name tenants of one owner'
  return 'names a tenant of another region, in a transaction that cannot go there'
}

/**
 * Returns the hint for a refusal. If the statement's owner is known, a narrower WHERE would not help: the earlier statements of
 * its transaction keep it from going there.
 */
export const remedyOf = ({ owner }: Situation): string => (owner === 'elsewhere' ? 'Use two transactions' : NAME_TENANT)

/**
 * Forwards the statement, makes it wait for the copy, or refuses it.
 *
 * @param copy the state of this database's copy. `current` means that only the transaction's snapshot is too old
 */
export function routeWithoutCopy(at: Situation, copy: 'current' | 'late' | 'absent'): Route {
  const { database, statement } = at.facts
  if (copy === 'current') return refuse(refusalOfSnapshot(at))
  if (copy === 'absent') {
    const obstacle = whyNotForwarded(at)
    if (obstacle === undefined)
      return at.completeCopy === 'current' || !statement.isOverdue()
        ? { kind: 'go', to: 'complete-copy', reason: 'needs-complete-copy' }
        : refuse(refusal('complete-copy-is-late', { cause: causeOf(at), remedy: remedyOf(at) }))
    // The next poll may show that a copy is coming after all.
    if (database.hasPolled) return refuse(obstacle)
  }
  if (!statement.isOverdue()) return wait('copy')
  // Older rows are no remedy for a statement that must see the latest commits, such as an UPDATE that searches for its rows.
  const remedy = alwaysNeedsLatest(at) ? `${remedyOf(at)}.` : `${remedyOf(at)}. ${ALLOW_OLDER_ROWS}`
  return refuse(refusal('copy-is-late', { cause: causeOf(at), remedy }))
}

/**
 * Returns the error for a REPEATABLE READ transaction whose snapshot is older than the copy. `snapshot-before-copy` asks the
 * client to retry, and `old-snapshot` does not.
 */
function refusalOfSnapshot(at: Situation): Refusal {
  const { session, transaction, database } = at.facts
  const [cause, remedy] = [causeOf(at), `${remedyOf(at)}, or use READ COMMITTED.`]
  // `isAway`: the proxy has led the transaction out of its session's or tenant's database.
  if (transaction.isAway) return refusal('old-snapshot', { cause, remedy })
  // A session that has named a tenant takes its snapshot without waiting for the copy. So a retry can succeed only if it allows
  // older rows, and runs in the proxy's own (reading) database, for whose copy writers wait.
  return session.hasTenant && (session.isExact || !database.isReading)
    ? refusal('old-snapshot', { cause, remedy: `${remedy} ${ALLOW_OLDER_ROWS}` })
    : refusal('snapshot-before-copy', { cause })
}

/** Returns why a statement cannot be forwarded to another owner's complete copy, or undefined if it can. */
function whyNotForwarded(at: Situation): Refusal | undefined {
  const bond = whyPinned(at, 'complete-copy')
  // `asksOwnership`: the statement calls `meridian.owns`, which would give another result in another database.
  if (bond === undefined && at.completeCopy !== undefined && !asksOwnership(at)) return undefined
  // The transaction cannot leave for any destination, as after it has written or locked rows.
  const mustStay = !mayGo(at, 'anywhere')
  const database =
    mustStay && at.facts.transaction.isAway
      ? 'the database that owns what this transaction writes or locks'
      : 'this database'
  const values = { database, cause: causeOf(at), remedy: remedyOf(at) }
  if (asksOwnership(at)) return refusal('owns-not-forwarded', values)
  if (at.completeCopy === undefined) return refusal('no-complete-copy', values)
  if (mustStay) return refusal('read-after-write', values)
  if (bond === 'regional-use') return refusal('read-tied-to-region', { ...values, use: regionalUseOf(at) ?? '' })
  return refusal('write-needs-all-tenants', values)
}
