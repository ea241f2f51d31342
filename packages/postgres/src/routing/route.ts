// The one rule for where a statement runs. The proxy calls `route` for real statements, and the forecasts of `inspect` and of
// dry runs call it for imagined placements of tenants.
//
// Each tenant has one owner database. Other databases may have a replicated copy, which can give wrong results: `DELETE` there
// misses a row that has not arrived yet, and `SELECT ... FOR UPDATE` keeps no writer out. The home is the database that owns
// the global tables. A statement's `reach` is `none` if it uses no tenant table, and `open` if it may reach any tenant.
//
// A session can name a tenant, as by `SET LOCAL meridian.key = 42`, and then runs at its owner. The catalog is the proxy's
// cached description of the schema. The checks are the proxy's rules against reading an old or incomplete copy, and can be
// switched off. `Facts` describes the session, its transaction, the present database and the client's message, and has the
// `answers` that the proxy has fetched so far.

import type { StatementAnalysis } from '../statements/analysis.ts'
import { partsOf } from '../statements/parts.ts'
import { mayNeedHome, routeByOwner } from './by-owner.ts'
import type { Facts } from './facts.ts'
import { routeGlobalRead } from './global-rows.ts'
import { onNamedTenant, routeFirstSnapshot } from './latest.ts'
import { run, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { routePart } from './part.ts'
import { routeLockStatement, routeUses } from './per-database.ts'

/**
 * Decides whether a statement runs in its present database, goes to another, waits, or is refused. If that depends on a fact
 * that costs a query, it asks for the fact, and the caller calls again with the answer. The function is pure.
 */
export function route(analysis: StatementAnalysis, facts: Facts): Route {
  // A statement that only takes or releases advisory locks has its own route: to the home, on a second connection.
  const ofLock = routeLockStatement(facts)
  if (ofLock !== undefined) return ofLock
  const ofRows = routeRows(analysis, facts)
  const outcome = ofRows.kind === 'run' ? routeUses(analysis, facts, ofRows) : ofRows
  // Probes may find the statement's tenants in global rows.
  if (outcome.reason === 'probes') return routeGlobalRead(analysis, facts) ?? outcome
  if (outcome.kind !== 'run') return outcome
  return routeFirstSnapshot(facts) ?? routeGlobalRead(analysis, facts) ?? outcome
}

/**
 * Routes a statement by the rows that it can reach. The cases that need no search for an owner come first, and `part.ts` handles
 * the rest. `route` then checks, with `routeUses`, the features that databases do not share, such as NOTIFY.
 */
function routeRows(analysis: StatementAnalysis, facts: Facts): Route {
  const { database, statement, transaction, answers } = facts
  // PostgreSQL rejects the statement anyway, because its transaction has failed.
  if (statement.isRejected) return run('transaction-has-failed')
  if (database.ownsAll) return run('owns-all-tenants')
  if (usesOnlyNamedTenant(analysis, facts)) return routeNamed(analysis, facts)

  // A policy such as `tenant_id = current_setting('app.tenant')` confines the statement (`bySettings`). `narrowed` is the
  // analysis with that setting's value, and undefined until the proxy has fetched it.
  const maySettingsConfine = analysis.bySettings !== undefined && database.hasChecks && !transaction.hasFailed
  const narrowed = maySettingsConfine ? answers.underSettings() : analysis
  if (!canTrustCatalog(analysis, narrowed, facts))
    return statement.onlyEnds() ? run('ends-transaction') : wait('catalog')
  if (narrowed === undefined) return { kind: 'ask', reason: 'setting-values' }

  const outcome = routeParts(analysis, narrowed, facts)
  // A cursor or portal (`isReadLater`) evaluates that setting when its rows are fetched, so the proxy must check it again then.
  const isReadLater = narrowed !== analysis && database.hasChecks && statement.isReadLater
  return isReadLater && !runsForAnyTenant(analysis, facts) ? { ...outcome, reliesOnSettings: narrowed } : outcome
}

/** The catalog matters here only after a pause, in which a global table may have become a tenant table. */
function routeNamed(analysis: StatementAnalysis, facts: Facts): Route {
  const isInDoubt = facts.database.isCatalogOlderThanPause && analysis.touches.has('global')
  return isInDoubt && !canTrustCatalog(analysis, analysis, facts) ? wait('catalog') : onNamedTenant(analysis, facts)
}

/** A statement that writes one tenant and reads all has two parts, and runs only where both can. */
function routeParts(analysis: StatementAnalysis, narrowed: StatementAnalysis, facts: Facts): Route {
  let outcome: Route | undefined
  for (const part of partsOf(narrowed)) {
    // If the part is the whole statement, `routeRows` has already tested it for the named tenant.
    const ofPart =
      part !== analysis && usesOnlyNamedTenant(part, facts) ? onNamedTenant(part, facts) : routePart(part, facts)
    if (ofPart.kind !== 'run') return ofPart
    outcome = outcome === undefined ? ofPart : { ...outcome, ...ofPart }
  }
  return outcome ?? run('no-tenant-rows')
}

/** Whether a statement uses only the tenant that its session has named, in a database that can serve that. */
function usesOnlyNamedTenant(analysis: StatementAnalysis, facts: Facts): boolean {
  if (!facts.session.hasTenant || mayNeedHome(analysis, facts)) return false
  // `isAway`: the proxy has led the transaction out of its tenant's database.
  if (facts.transaction.isAway && !mayReadAtHome(analysis, facts)) return false
  return facts.answers.namesOnlySessionTenant(analysis)
}

/**
 * Whether a transaction that the proxy has taken to the home for a global write may read its own tenant from the home's copy.
 * Before the transaction went there, the proxy waited until the home had that tenant's rows. The stored function
 * `meridian.check_visit` checks the transaction's reads at the commit.
 */
function mayReadAtHome(analysis: StatementAnalysis, { transaction, database }: Facts): boolean {
  const { reach, writes, locks, ownerOnly, unproven } = analysis
  // The proxy has replayed the transaction here, after a database refused its write (`wasRerouted`) or in advance
  // (`wasSentHome`).
  if (!(transaction.wasRerouted || transaction.wasSentHome) || database.isHome() !== true) return false
  // The copy is allowed only for the sake of the global write: while the replay leads up to that write, and once it is made.
  if (!transaction.isReplaying && !transaction.hasWrittenGlobal) return false
  // Only the owner can write the tenant, serve reads such as of `xmin` (`ownerOnly`), or run code of unknown effect
  // (`unproven`).
  if (writes.has('tenant') || (ownerOnly ?? unproven) !== undefined) return false
  // The commit would be refused for a lock on the copy. With only global writes, the transaction can still return to the owner.
  if (locks.has('tenant') && !transaction.isReplaying && transaction.hasWrittenOnlyGlobal) return false
  // If the home may not store the tenant, a read would find no rows, and the check at the commit would come too late. In the
  // states `complete` and `coming`, the home has or is getting a copy of all tenants.
  return reach === 'none' || database.state === 'complete' || database.state === 'coming' || database.hasNamedTenant()
}

/**
 * Whether the database has been polled, and an outdated catalog cannot have made the analysis dangerously wrong.
 *
 * @param narrowed the analysis under the session's settings, if those are known
 */
function canTrustCatalog(analysis: StatementAnalysis, narrowed: StatementAnalysis | undefined, facts: Facts): boolean {
  const { database, statement, transaction } = facts
  if (database.state === undefined) return false
  // The proxy loads the catalog from the reading database, in which it runs sessions without a tenant, and `isCatalogFresh`
  // compares it with that database alone. So a statement in another database does not wait for it. The exception is a pause of
  // that database, in which a global table may have become a tenant table, and so lost the rows of other owners.
  if (!database.hasChecks) return true
  if (!database.isCatalogOlderThanPause && (database.isCatalogFresh || !database.isReading)) return true
  // A command such as BEGIN or SET need not wait. `isAtomic` would mean a single query or data change.
  if (!statement.isAtomic && analysis.reach === 'none') return true
  // A current copy answers any read rightly. But a name that the catalog lacks may be a new function that locks rows. That is
  // ruled out once the database has shown the name to be a temporary table, so that `narrowed` is no longer `open`.
  return database.isCurrent() && (!analysis.hasUnknownName || transaction.hasFailed || narrowed?.reach !== 'open')
}

/**
 * Whether this database can serve a statement whichever tenant its settings name, so that they may change before its rows are
 * fetched. A write never qualifies, because it needs its tenant's owner. A read is routed as if its owner were unknown, which
 * proves something only if the proxy knows the settings that routing depends on, such as the isolation level.
 */
const runsForAnyTenant = (analysis: StatementAnalysis, facts: Facts): boolean =>
  facts.session.areSettingsKnown &&
  !analysis.writes.has('tenant') &&
  routeByOwner({ analysis, facts, owner: 'unknown' }).kind === 'run'
