// Chooses the route of a statement from what is known about the owner of its rows, the one database that may write them. The
// statement runs at that owner, or on a complete and current replicated copy of its rows, or not at all. This prevents answers
// such as `DELETE 0` from a copy that does not have the row yet. `part.ts` finds the owner, and calls `routeByOwner`.
//
// The fence is a database's check that refuses writes to tenants that it does not own; the proxy then replays the transaction
// at the owner. The home is the database that owns the global tables. A statement's `pins` are the conditions that confine it
// to tenants, and its `reach` is `none` if it uses no tenant table. An owner is `unasked` until the statement's keys have been
// looked up, `missing` if a key has no row here, and `frozen` if it is this database, but a move has closed its fence.
//
// `keepsToOwned` is set in a session that deals only with this database's own tenants. A session `hasTenant` if it has named
// one, and so runs at its owner. A transaction `isAway` if the proxy has led it out of its session's or tenant's database, and
// `mayGo` tells whether it can still leave. `unproven` describes code that the analyzer cannot follow.
//
// The proxy polls each database for the state of its copy, which is `current`, `late`, or `absent` if it lacks tenants.
// `hasPolled` means that the last poll is newer than the statement. A database `isFollowing` if its copy is complete and hardly
// lags. A statement `isOverdue` once it has waited as long as the proxy allows. An `ask` makes the proxy fetch a fact, and call
// again.

import type { StatementAnalysis } from '../statements/analysis.ts'
import { actionForOwner, needsLatest, RUNS_UNPROVEN } from './demands.ts'
import { copyFor } from './facts.ts'
import type { Facts, Situation } from './facts.ts'
import { onCurrentCopy } from './latest.ts'
import { refuse, run, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { mayGo, needsHome, regionalUseOf } from './pinning.ts'
import { IN_EACH_REGION, refusal, SPLIT } from './reasons.ts'
import type { RouteName } from './reasons.ts'
import { causeOf, routeWithoutCopy } from './without-copy.ts'

const goHome = (reason: RouteName): Route => ({ kind: 'go', to: 'home', reason })
const goToOwner = ({ key }: Situation, reason: RouteName): Route => ({ kind: 'go', to: 'owner', key, reason })
const lookUpKeys = ({ analysis }: Situation): Route => ({ kind: 'ask', reason: 'keys', part: analysis })

/**
 * Returns the route by the first rule that fits. In outline:
 *
 * 1. A statement that needs the home, or the session's own database, goes there.
 * 2. A statement runs here if it needs no tenant rows, if this database owns them, or if the fence can judge each inserted row.
 * 3. A statement that only an owner can serve, such as one that locks rows, goes to that owner or is refused (`atOwner`).
 * 4. A write goes to its owner if it can (`routeWrite`).
 * 5. Anything else uses this database's copy once that has the commits that it must see, or leaves, or is refused (`routeRead`).
 */
export function routeByOwner(at: Situation): Route {
  const { reach, writes, pins, regional, onlyInserts, copyTenant } = at.analysis
  const { session, transaction, statement } = at.facts
  const forHome = routeToHome(at)
  if (forHome !== undefined) return forHome
  // A statement that is tied to its region, as by NOTIFY or a local table, must go back to the session's own database.
  if (regional !== undefined && transaction.isAway)
    return mayGo(at, 'anywhere')
      ? { kind: 'go', to: 'session-database', reason: 'uses-regional-state' }
      : refuse(refusal('tied-to-region', { use: regional }))
  // `action` is set if the statement does what only an owner can do. It is a phrase for errors, such as `locks rows`.
  const action = actionForOwner(at)
  if (reach === 'none')
    return action === undefined || session.keepsToOwned ? run('no-tenant-rows') : atUnknownOwner(at, action)
  // This INSERT creates a tenant whose id the database generates. If another database owns that id, the fence refuses it.
  if (reach === 'insert' && pins.length === 0) return run('fence-decides')
  // The session has promised to use only this database's tenants, so it needs no copy. The promise covers neither global rows,
  // which belong to no tenant, nor a statement that only adds rows (`insert`), which still goes to the owner of those rows.
  if (session.keepsToOwned && reach !== 'insert' && !writes.has('global')) return run('owned-rows-only')
  if (at.owner === 'here') return run('owned-here')
  // The statement only inserts into tenant tables, and most likely for the session's tenant. The fence sees each row.
  if (session.hasTenant && !transaction.isAway && onlyInserts === true && at.owner === 'unknown')
    return run('fence-decides')
  if (action !== undefined) return atOwner(at, action)
  // `copyTenant` is the tenant column of a COPY FROM STDIN. In a simple Query, the proxy adds a condition on that column, which
  // stops the COPY at the first row of another owner.
  if (copyTenant !== undefined && statement.isQuery) return run('fence-decides')
  return routeWrite(at) ?? routeRead(at)
}

/**
 * Whether the fence is certain to refuse the global row that a statement inserts, after which the proxy would replay it at the
 * home. Going there at once keeps that error out of the log. With the proxy's checks switched off, no statement goes early.
 */
const wouldBeRefused = ({ insertsGlobalRow }: StatementAnalysis, facts: Facts): boolean =>
  insertsGlobalRow === true && facts.database.hasChecks && facts.transaction.wouldReplayAtHome()

/**
 * Whether a statement may have to go to the home, although it locks nothing. `searchesGlobal` marks an UPDATE or DELETE of
 * global rows, which could miss one on a lagging copy. `homeOnly` describes what only the home can do, such as changing a role.
 */
export function mayNeedHome(analysis: StatementAnalysis, facts: Facts): boolean {
  if (wouldBeRefused(analysis, facts)) return true
  const mayMissRows = analysis.searchesGlobal === true && !facts.database.isFollowing()
  return (analysis.homeOnly !== undefined || mayMissRows) && facts.database.isHome() !== true
}

/** Returns undefined if the statement need not go to the home, or is there. */
function routeToHome(at: Situation): Route | undefined {
  const { analysis, facts } = at
  const { homeOnly, locks, searchesGlobal, insertsGlobalRow, reach } = analysis
  const { session, transaction, database, statement } = facts
  if (!(needsHome(analysis) || searchesGlobal || insertsGlobalRow) || database.isHome() === true) return undefined
  if (homeOnly !== undefined)
    return mayGo(at, 'home') ? goHome('needs-home') : refuse(refusal('cannot-go-home', { action: homeOnly }))
  // Only a lock at the home keeps the writers of a global row out. But a session with a tenant belongs at that tenant's owner,
  // so it is not sent there: `per-database.ts` decides whether its lock is refused.
  if (locks.has('global') && !session.hasTenant)
    return mayGo(at, 'anywhere') ? goHome('locks-global-rows') : refuse(refusal('global-lock-after-write'))
  // Two kinds of transaction make their global writes here, and send them to the home only at the commit. One has begun to do so
  // already. The other may have written a tenant in a database that lacks some tenants: the home may lack that tenant too, and
  // could then not repeat the write.
  const writesGlobalHere = transaction.hasWrittenGlobal || (transaction.mayHaveWritten && database.state === 'absent')
  // An UPDATE or DELETE of global rows is normally rerouted when the fence refuses a row. A lagging copy may lack that row,
  // so the statement would silently change nothing. `isAtomic` means that the text is a single query or data change.
  const mayMissRows =
    searchesGlobal === true && reach === 'none' && statement.isAtomic && !writesGlobalHere && !database.isFollowing()
  return (mayMissRows || wouldBeRefused(analysis, facts)) && mayGo(at, 'home')
    ? goHome('writes-global-rows')
    : undefined
}

/** A write goes to its owner if it can. Returns undefined if the statement is to be routed like a read. */
function routeWrite(at: Situation): Route | undefined {
  if (!at.analysis.writes.has('tenant')) return undefined
  if (at.owner === 'unasked') return lookUpKeys(at)
  if (at.owner === 'frozen') return awaitFence(at, 'writes-tenant')
  if (at.owner !== 'elsewhere') return undefined
  if (mayGo(at, 'owner')) return goToOwner(at, 'writes-tenant')
  // The transaction cannot leave. With a copy, the write may still run here: it matches no row, or the fence refuses it. The
  // replay after such a refusal could not succeed if the transaction is tied to its region or to the home.
  const mayTryHere = regionalUseOf(at) === undefined && copyFor(at) !== 'absent' && !needsHome(at.analysis)
  return mayTryHere ? undefined : refuseOtherOwner(at, 'writes rows')
}

/** A read uses a current copy, or else goes to its owner. */
function routeRead(at: Situation): Route {
  const { transaction, database, statement } = at.facts
  // `needsLatest`: the statement must not miss a row that was committed a moment ago. This database's own rows spare it the wait.
  if (at.owner === 'unasked' && needsLatest(at)) return lookUpKeys(at)
  const isWaiting = needsLatest(at) && !database.hasLatest
  // A tenant that is paused here is served as soon as its fence opens, which is sooner than its next owner's copy.
  if (isWaiting && at.owner === 'frozen' && mayGo(at, 'owner')) return goToOwner(at, 'late-local-copy')
  // A copy that was young enough when the statement arrived may have stopped since.
  const found = copyFor(at)
  const copy = found === 'current' && isWaiting && !database.isFollowing() ? 'late' : found
  // Under REPEATABLE READ, a current copy is of no use if the snapshot was taken while it lagged (`hasOldSnapshot`).
  if (copy === 'current' && !transaction.hasOldSnapshot()) return onCopy(at)
  // A healthy copy can be `late` for two sessions. One has just got an advisory lock, and must see what the last holder wrote
  // (`isOlderThanLock`). The other has come from a database without all tenants, and must still see the latest commits of its
  // own region (`isForwarded`). A copy that follows all owners has those in a moment, so the statement waits for it.
  const isCatchingUp =
    copy === 'late' && (transaction.isForwarded || database.isOlderThanLock) && database.isFollowing()
  if (isCatchingUp && !statement.isOverdue()) return wait('copy')
  if (at.owner === 'unasked') return lookUpKeys(at)
  // Leaving costs a replay of the transaction. A copy that seems late is polled first, because it may be current after all.
  const isOwnerKnown = at.owner === 'elsewhere' || at.owner === 'frozen'
  if (isOwnerKnown && mayGo(at, 'owner') && (database.hasPolled || copy !== 'late'))
    return goToOwner(at, copy === 'absent' ? 'no-local-copy' : 'late-local-copy')
  return routeWithoutCopy(at, copy)
}

/** Runs a statement on this database's copy if the copy is recent enough for it. Otherwise it waits, is forwarded or is refused. */
function onCopy(at: Situation): Route {
  const copy = copyFor(at)
  if (copy !== 'current' || at.facts.transaction.hasOldSnapshot()) return routeWithoutCopy(at, copy)
  return onCurrentCopy(at)
}

/** Routes a statement that no copy can answer. For example, only the owner's locks keep writers out. */
function atOwner(at: Situation, action: string): Route {
  if (at.owner === 'unasked') return lookUpKeys(at)
  if (at.owner === 'frozen') return awaitFence(at, 'owner-must-run')
  if (at.owner === 'elsewhere')
    return mayGo(at, 'owner') ? goToOwner(at, 'owner-must-run') : refuseOtherOwner(at, action)
  // The statement's key has no row, so there is nothing to lock.
  return at.owner === 'missing' ? onCopy(at) : atUnknownOwner(at, action)
}

/** Going to the owner of a frozen tenant means waiting until its fence opens, here or in the next owner. */
const awaitFence = (at: Situation, reason: RouteName): Route =>
  mayGo(at, 'anywhere') ? goToOwner(at, reason) : run('fence-decides')

/**
 * Handles a statement that needs the owner of tenants that are unknown, so that only a database that owns all tenants could run
 * it. It waits while the proxy's next poll may show that this database does, and is refused otherwise.
 */
function atUnknownOwner(at: Situation, action: string): Route {
  const { database, statement } = at.facts
  // In the state `owner`, the database has all ranges of tenants, but one is frozen, and may open here again.
  if ((!database.hasPolled || database.state === 'owner') && !statement.isOverdue()) return wait('ownership')
  if (action !== RUNS_UNPROVEN) return refuse(refusal('needs-one-owner', { action, cause: causeOf(at) }))
  return refuse(refusal('not-safe-on-copy', { cause: at.analysis.unproven ?? '', remedy: remedyForUnproven(at) }))
}

/** Returns the remedy for code that the analyzer cannot follow, which runs only at the owner of a named tenant. */
function remedyForUnproven({ analysis: { homeOnly, changesRoles }, facts }: Situation): string {
  const stable = 'Declare a function that only reads as STABLE.'
  if (homeOnly !== undefined) {
    const other = changesRoles === true ? 'Or send the command for the role as a statement of its own.' : stable
    return `It also ${homeOnly}, which needs the home. Name a tenant that the home owns, by SET LOCAL meridian.key. ${other}`
  }
  if (facts.session.hasTenant && facts.transaction.isAway)
    return `Its transaction has left the region of its tenant. ${SPLIT} ${stable}`
  return `Name the tenant that it works for, by SET LOCAL meridian.key. ${stable} ${IN_EACH_REGION}`
}

/** Refuses a statement whose rows have an owner to which its transaction cannot go. */
export function refuseOtherOwner(at: Situation, action: string): Route {
  const use = regionalUseOf(at)
  return refuse(use === undefined ? refusal('second-owner', { action }) : refusal('tied-to-region', { use }))
}
