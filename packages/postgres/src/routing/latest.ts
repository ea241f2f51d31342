// Keeps a statement from missing a commit that another region has acknowledged. For example, a deposit is made in eu-west, and
// the next request reads the balance in us-east, whose replicated copy lags a moment. If that request saved the old balance, it
// would erase the deposit. So the read first passes a barrier: it waits until the copy has every commit from before it arrived
// (`hasLatest`), which takes one round trip to the owners.
//
// A session is exact unless it has allowed older rows by `meridian.max_age`. One that `keepsSnapshot`, as under REPEATABLE READ,
// passes the barrier once, before its snapshot. A Parse or a query of the proxy may have taken that snapshot too early. The
// transaction then begins again in the same database, by a replay.

import type { StatementAnalysis } from '../statements/analysis.ts'
import { actionForOwner, isPlainRead, needsLatest } from './demands.ts'
import { readsExactly } from './facts.ts'
import type { Facts, ProbeExtent, Situation } from './facts.ts'
import { refuse, run, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { refusal } from './reasons.ts'
import { causeOf, remedyOf, routeWithoutCopy } from './without-copy.ts'

const NEW_SNAPSHOT: Route = { kind: 'go', to: 'new-snapshot', reason: 'needs-latest-rows' }

/** Routes a statement on a current copy. It runs at once only if older rows will do, or if it has passed the barrier. */
export function onCurrentCopy(at: Situation): Route {
  const { transaction, database } = at.facts
  if (!needsLatest(at)) return run('current-copy')
  if (database.hasLatest)
    return transaction.hasEarlySnapshot() && transaction.mayRenewSnapshot() ? NEW_SNAPSHOT : run('current-copy')
  // A read of known tenants waits only for their owners. With a single source, the barrier that all sessions share does the same.
  if (mayUseTenantCopies(at) && !database.hasOneSource())
    for (const extent of [undefined, 'local'] as const) {
      const outcome = onTenantCopies(at, extent)
      if (outcome !== undefined) return outcome
    }
  return routeWithoutCopy(at, 'late')
}

/** Whether the latest commits of single tenants would do. A snapshot that is kept has to serve later statements too. */
export const mayUseTenantCopies = (at: Situation): boolean =>
  at.facts.statement.isAtomic &&
  isPlainRead(at.analysis) &&
  actionForOwner(at) === undefined &&
  !at.facts.session.keepsSnapshot &&
  !at.facts.transaction.hasFailed

/**
 * Runs a statement once this database has the latest commits of the tenants that its values name or, with `extent`, that those
 * probes have found. Returns undefined if they are not all known, or if this database lacks one.
 */
export function onTenantCopies(at: Situation, extent: ProbeExtent | undefined): Route | undefined {
  const { statement, answers } = at.facts
  const holder = answers.holderOf(at.analysis, extent)
  if (holder === 'current') return extent ? { ...run('tenant-copies'), reliesOnProbes: extent } : run('tenant-copies')
  if (holder !== 'unproven') return undefined
  return statement.isOverdue()
    ? refuse(refusal('copy-is-late', { cause: causeOf(at), remedy: `${remedyOf(at)}.` }))
    : { kind: 'ask', reason: 'tenant-copies', part: at.analysis, extent }
}

/**
 * Returns the route of a statement that uses only its session's tenant. That needs no barrier at the tenant's owner. But a
 * transaction that has gone to the home for a global write (`isAway`) reads a copy there, which was current only when it arrived.
 */
export function onNamedTenant(analysis: StatementAnalysis, facts: Facts): Route {
  const { session, transaction, database } = facts
  if (!transaction.isAway || analysis.reach === 'none' || !readsExactly(facts)) return run('named-tenant')
  if (database.hasLatest || session.keepsSnapshot || transaction.isReplaying || transaction.hasFailed)
    return run('named-tenant')
  const at: Situation = { analysis, facts, owner: 'elsewhere' }
  return onTenantCopies(at, undefined) ?? routeWithoutCopy(at, 'late')
}

/** Whether a statement is the one that takes the snapshot of a transaction block, if its isolation level keeps one. */
export const takesFirstSnapshot = ({ transaction, statement }: Facts): boolean =>
  !transaction.hasUsedSnapshot && !transaction.hasFailed && statement.isInBlock() && statement.takesSnapshot()

/**
 * Makes the first statement of a REPEATABLE READ block pass the barrier even if it needs no copy, because a later one may.
 * Returns undefined if the statement may run. That includes a transaction that is bound to one owner, and one that begins while
 * the copy lags, so that a region's own tenants keep working in an outage.
 */
export function routeFirstSnapshot(facts: Facts): Route | undefined {
  const { session, transaction, database, statement } = facts
  if (session.hasTenant || transaction.isAway || !database.hasChecks || database.ownsAll) return undefined
  const mayBeAffected = session.isExact && session.keepsSnapshot && !session.isSerializable && !session.keepsToOwned
  if ((session.areSettingsKnown && !mayBeAffected) || !takesFirstSnapshot(facts) || !database.isFollowing())
    return undefined
  if (!session.areSettingsKnown) return { kind: 'ask', reason: 'settings' }
  if (!database.hasLatest) return statement.isOverdue() ? undefined : wait('copy')
  return transaction.hasEarlySnapshot() ? renewSnapshot(facts) : undefined
}

/** Returns the route by which a transaction begins again, or undefined if it cannot. */
export function renewSnapshot({ transaction }: Facts): Route | undefined {
  if (!transaction.mayRenewSnapshot()) return undefined
  return transaction.isAnswered ? NEW_SNAPSHOT : wait('responses')
}
