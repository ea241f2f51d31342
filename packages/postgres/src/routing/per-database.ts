// Each region's database has its own advisory locks, notifications, sequences and local tables. Two sessions in different
// regions could both get `pg_advisory_lock(1)`. So locks and notifications are allowed only in one database, the home, and
// ids are generated only at the owner of their rows. Likewise, a change of the schema would reach one database only, and a
// prepared transaction is found only where it was prepared. A session can opt out with `SET meridian.regional`.
//
// This file routes or refuses the statements that use such features. `route` (`route.ts`) calls it, and a "use" is the name of
// one feature, such as `notify`. The home is the database that writes the global tables, and an owner is the one database that
// may write a tenant. A local table is not replicated. A route of the kind `ask` makes the proxy fetch a fact, and call again.
//
// A session `hasTenant` if it or its transaction has named a tenant, and then runs at that owner. With `hasLastingTenant`, that
// name outlasts the transaction. An operator can switch the proxy's checks off (`hasChecks`). The proxy then runs and counts
// what it would refuse.

import { quoteName } from '../db/quoting.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'
import type { PerDatabase } from '../statements/effects.ts'
import type { Facts } from './facts.ts'
import { refuse, run, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { LOCK_ALONE, refusal } from './reasons.ts'
import type { Refusal } from './reasons.ts'

/** Describes the use of each thing that databases do not share, as a phrase that continues "This statement". */
export const USES: Readonly<Record<PerDatabase, string>> = {
  locks: 'takes an advisory lock',
  'row-locks': 'locks global rows',
  notify: 'uses LISTEN or NOTIFY',
  ids: 'generates an id in advance with nextval()',
  tables: 'uses a local table',
  'large-objects': 'uses a large object',
  'two-phase': 'prepares a transaction',
  schema: 'changes the schema or a privilege',
  roles: 'makes a change of a role that the agents do not copy',
}

/**
 * Whether the database owns all tenants. A no can fail a statement for good, so the answer is undefined while it may still
 * become yes. That is so if the proxy has not polled the database since the statement arrived. It is also so in the state
 * `owner`, in which the database has all ranges, but a move may have paused one.
 */
const ownsAll = ({ database }: Facts): boolean | undefined =>
  database.ownsAll || (database.state === 'owner' || !database.hasPolled ? undefined : false)
const isHome = ({ database }: Facts): boolean | undefined => database.isHome()

/** For each use, whether it works in this database as it would in a single PostgreSQL. Undefined if that is not known yet. */
const IS_SAFE: Readonly<Record<PerDatabase, (facts: Facts) => boolean | undefined>> = {
  locks: isHome,
  'row-locks': isHome,
  notify: isHome,
  'large-objects': isHome,
  // An id from another database's sequence could be lower than the ids that the tenant's owner has generated.
  ids: (facts) => facts.session.hasTenant || facts.session.hasLastingTenant || ownsAll(facts),
  // Every later session of the same tenant finds the prepared transaction, through any proxy.
  'two-phase': (facts) => facts.session.hasLastingTenant || ownsAll(facts),
  schema: ownsAll,
  roles: ownsAll,
  // `routeUses` adds this use only where it is unsafe.
  tables: () => false,
}

/**
 * A statement that only takes or releases advisory locks runs at the home, on a second connection, so that it works in every
 * region. Returns undefined for any other statement, and for one that the session's own connection has to run.
 */
export function routeLockStatement({
  statement: { lock },
  session,
  transaction,
  database,
  answers,
}: Facts): Route | undefined {
  if (lock === undefined) return undefined
  const takes = lock.takesSessionLock || lock.takesTransactionLock
  // A session that uses the second connection keeps to it, because its locks are there. Any other session has nothing to
  // release there, so it needs that connection only to take a lock, and not if its own database owns all tenants, and so is the
  // home.
  if (!session.usesLockConnection && (!takes || database.ownsAll || !database.hasChecks)) return undefined
  if (!transaction.isAnswered) return wait('responses')
  if (transaction.hasFailed) return run('transaction-has-failed')
  // `keepsOwnLocks`: the session's own connection keeps its locks, because it has some already, or the session has asked for
  // that.
  if (answers.keepsOwnLocks === undefined) return { kind: 'ask', reason: 'lock-settings' }
  if (!answers.keepsOwnLocks) return { kind: 'go', to: 'lock-connection', reason: 'advisory-lock' }
  // One connection has all locks of a session, because two would block each other.
  return session.holdsLocksAtHome ? refuse(refusal('locks-are-split')) : undefined
}

/**
 * Returns what a statement uses that databases do not share. A lock of global rows does not count if the proxy sends it to the
 * home, as it does in a session without a tenant, and for any statement that writes global rows.
 */
export const usesOf = ({ perDatabase, locks, writes }: StatementAnalysis, hasTenant: boolean): readonly PerDatabase[] =>
  hasTenant && locks.has('global') && !writes.has('global') ? [...perDatabase, 'row-locks'] : perDatabase

/** Routes a statement by what it uses that databases do not share. @param ofRows its route if all those uses are safe here */
export function routeUses(analysis: StatementAnalysis, facts: Facts, ofRows: Route): Route {
  const { session, transaction, database, statement, answers } = facts
  let uses = usesOf(analysis, session.hasTenant)
  // All sessions of this proxy without a tenant run in one database, the reading database. A tenant that leads a session
  // elsewhere would show it other rows in a local table than those sessions see.
  if (session.hasTenant && !database.isReading && statement.usesLocalTable()) uses = [...uses, 'tables']
  // Some uses depend on the database's state: `CREATE TABLE IF NOT EXISTS t` changes the schema only if `t` is missing. The
  // proxy runs a query for each of these possible uses, and `confirmedUses` are those that it has not ruled out.
  const { possibleUses = [] } = analysis
  if (uses.length === 0 && possibleUses.length === 0) return ofRows
  // A failed transaction runs nothing, unless the text first ends it or returns to a savepoint.
  if (transaction.hasFailed && transaction.isAnswered && !statement.rewinds && !statement.worksAfterEnd) return ofRows
  // The session would run COMMIT PREPARED in another database than the one in which the transaction is.
  if (uses.includes('two-phase') && transaction.isApartFromSession()) return refuse(refusal('prepare-elsewhere'))
  // The proxy has not polled this database yet.
  if (database.state === undefined) return wait('catalog')
  if (uses.includes('locks') && session.holdsLocksAtHome) return refuse(refusal('locks-are-split'))
  if (possibleUses.length > 0 && !database.ownsAll) {
    if (answers.confirmedUses === undefined && !transaction.hasFailed) return { kind: 'ask', reason: 'possible-uses' }
    uses = [...uses, ...(answers.confirmedUses ?? possibleUses.map(({ use }) => use))]
  }
  return routeCertainUses(
    analysis,
    // DDL on a temporary relation that shadows a permanent name changes no schema.
    answers.isShadowed === true ? uses.filter((use) => use !== 'schema') : uses,
    facts,
    ofRows,
  )
}

/**
 * Refuses a statement for one of its uses, or lets it keep the route `ofRows`. Take NOTIFY as an example:
 *
 * - It is `unsafe` unless this database is known to be the home.
 * - It is also `unmet` unless the session has accepted regional notifications with `meridian.regional`.
 * - It is also `checked` unless the proxy's checks are off. Only such a use stops the statement.
 * - It is `refused` if this database is known not to be the home. While that is unknown, as during a move, the statement waits,
 *   and fails only if the wait runs out.
 */
function routeCertainUses(
  analysis: StatementAnalysis,
  uses: readonly PerDatabase[],
  facts: Facts,
  ofRows: Route,
): Route {
  const { session, transaction, database, statement, answers } = facts
  const unsafe = uses.filter((use) => IS_SAFE[use](facts) !== true)
  if (unsafe.length > 0 && database.hasChecks && !session.areSettingsKnown && !transaction.hasFailed)
    return { kind: 'ask', reason: 'settings' }
  const unmet = unsafe.filter((use) => !session.regional.includes(use))
  const checked = database.hasChecks ? unmet : []
  const refused = checked.find((use) => IS_SAFE[use](facts) === false)
  const use = refused ?? checked[0]
  if (use === undefined) {
    // `usesHome` tells the proxy that the session has locks or notifications that end if the home moves.
    const usesHome = database.hasChecks && (uses.includes('locks') || uses.includes('notify')) && isHome(facts) === true
    return { ...ofRows, usesHome, isUnchecked: ofRows.isUnchecked === true || unmet.length > 0 }
  }
  if (refused === undefined && !statement.hasWaitedFully) return wait('ownership')
  // The relation whose definition the statement changes may be a temporary one. The query `shadowedSql` finds that out.
  if (analysis.shadowedSql !== undefined && answers.isShadowed === undefined && !transaction.hasFailed)
    return { kind: 'ask', reason: 'shadowing' }
  if (refused === undefined) return refuse(refusal('range-without-owner', { use: USES[use] }))
  return { ...refuse(refusalOf(use, analysis, facts)), use }
}

/**
 * Returns the error for a use. `shadowableName` is the target of a DDL statement, if that name may also mean a temporary
 * relation.
 */
function refusalOf(
  use: PerDatabase,
  { shadowableName: name }: StatementAnalysis,
  { session, answers }: Facts,
): Refusal {
  const allow = `SET meridian.regional = '${[...session.regional, use].join(', ')}'`
  switch (use) {
    case 'tables':
      return refusal('local-table-elsewhere', { allow })
    case 'schema': {
      // Once the database has answered, there is no doubt about what the name means.
      if (name === undefined || answers.isShadowed !== undefined)
        return refusal('schema-change', { allow, temporary: '' })
      const quoted = /^[a-z_][a-z\d_]*$/.test(name) ? name : quoteName(name)
      return refusal('schema-change', { allow, temporary: ` If you mean a temporary table, write pg_temp.${quoted}.` })
    }
    case 'roles':
      return refusal('role-change', { allow })
    case 'two-phase':
      return refusal('prepare-without-tenant', { allow })
    case 'ids':
      return refusal('id-in-advance', { allow })
    default:
      return refusal('outside-home', {
        use: USES[use],
        allow,
        remedy: use === 'locks' ? `${LOCK_ALONE}. Or use` : 'Use',
      })
  }
}
