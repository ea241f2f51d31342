// Finds the owner of the rows of a statement, the one database that may write them, and routes the statement by that. It asks
// for the cheapest facts first, and for each only if the route depends on it:
//
// 1. The session's settings.
// 2. Look-ups, which find the tenants of rows that the statement names by their keys, as in `WHERE id = 7`.
// 3. Probes, which are queries with the statement's own conditions, if it would otherwise be forwarded or refused.
// 4. Obstacles, which are session state that cannot move, such as temporary tables, if the transaction is about to leave.
//
// Other databases may have a lagging copy of the rows. A transaction leaves by a replay: it is rolled back, and sent again
// elsewhere. Forwarding is a replay at a database with a copy of all tenants. The checks are the proxy's rules against using an
// incomplete or old copy, and can be switched off. `facts.ts` defines the values of `owner`.

import type { StatementAnalysis } from '../statements/analysis.ts'
import { mayNeedHome, routeByOwner } from './by-owner.ts'
import { needsLatest } from './demands.ts'
import { areChecksOn, asksOwnership, copyFor } from './facts.ts'
import type { Facts, ProbeExtent, Situation } from './facts.ts'
import { refuse, run, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { mayGo } from './pinning.ts'
import { refusal } from './reasons.ts'

/**
 * Routes a statement in a database that does not own every tenant. One that writes a known tenant and reads all tenants is routed
 * as two parts, the write and the read.
 */
export function routePart(analysis: StatementAnalysis, facts: Facts): Route {
  const { reach, writes, locks, regional, unproven } = analysis
  const needsSettings = reach !== 'none' || unproven !== undefined || mayNeedHome(analysis, facts)
  if (!needsSettings && locks.size === 0 && regional === undefined) return run('no-tenant-rows')
  if (needsSettings && areChecksOn(facts)) {
    if (!facts.session.areSettingsKnown && !facts.transaction.hasFailed) return { kind: 'ask', reason: 'settings' }
    if (!facts.session.hasValidMaxAge && reach !== 'none') return refuse(refusal('invalid-max-age'))
  }
  // Most reads run whoever owns their rows.
  const unknown: Situation = { analysis, facts, owner: 'unknown' }
  const onlyReads = !writes.has('tenant') && unproven === undefined && analysis.needsLatest !== true
  const forAnyOwner = onlyReads ? routeByOwner(unknown) : undefined
  if (forAnyOwner?.kind === 'run') return mayLeaveOut(unknown) ? leftOutUnlessStale(unknown, forAnyOwner) : forAnyOwner

  const found = findOwner(unknown)
  const outcome = 'kind' in found ? found : routeFound(found)
  return mayLeaveOut(unknown) ? { ...outcome, mayLeaveOut: true } : outcome
}

/** Returns the situation with the owner that the statement's values name, or the question that comes first. */
function findOwner(unknown: Situation): Situation | Route {
  const { analysis, facts } = unknown
  const { session, transaction, database, answers } = facts
  const owned = answers.ownerOf(analysis)
  if (owned.owner === 'here') return { analysis, facts, owner: 'here' }
  // The database would reject a look-up in a failed transaction.
  if (owned.owner === 'unasked') return areChecksOn(facts) && transaction.hasFailed ? unknown : { ...unknown, ...owned }
  const lacksRows = areChecksOn(facts) && copyFor(unknown) === 'absent'
  const at: Situation = { ...unknown, ...owned, completeCopy: lacksRows ? database.completeCopy() : undefined }
  if (at.owner !== 'missing' || transaction.hasFailed) return at

  const onlyInserts = analysis.onlyInserts === true
  // An application that chooses its own keys may insert a row before its parent, if the foreign key is deferred.
  if (onlyInserts && session.hasTenant && analysis.pins.some(({ key }) => key?.isReusable))
    return { ...at, owner: 'unknown' }
  if (answers.visibleRows === undefined) return { kind: 'ask', reason: 'visible-rows', part: analysis }
  // A view or a SECURITY DEFINER function may reach a row that the session itself cannot read.
  if (answers.visibleRows === 'none' && !onlyInserts) return { ...at, owner: 'unknown' }
  return lacksRows && at.completeCopy === undefined ? searchOwners(at) : at
}

/** If no database has all rows, the transaction visits one owner after the other, until one has the missing row. */
function searchOwners(at: Situation): Situation | Route {
  const { analysis, facts } = at
  const { session, database, answers } = facts
  if (session.keepsToOwned || !mayGo(at, 'next-owner') || !database.hasOwners()) return at
  // Probes ask all owners at once, and need no replay of the transaction.
  const mayProbe =
    analysis.probePlan !== undefined &&
    analysis.targetPins === undefined &&
    !session.keepsSnapshot &&
    !asksOwnership(at)
  if (mayProbe && answers.probed('remote')?.isConclusive !== false) return at
  const { nextOwner } = answers
  if (nextOwner === undefined) return { kind: 'ask', reason: 'next-owner', part: analysis }
  return nextOwner === 'moving' ? refuse(refusal('row-may-be-moving')) : { ...at, ...nextOwner }
}

/** Routes by the owner that the statement's values name, or else by the one that probes find. */
function routeFound(at: Situation): Route {
  const outcome = routeByOwner(at)
  if (!areChecksOn(at.facts)) return withoutChecks(at, outcome)
  const extent = probeExtent(at, outcome)
  if (extent === undefined) return confirmed(at, outcome)

  if (!at.facts.transaction.isAnswered) return wait('responses')
  const [probed, mayGoThere] = [at.facts.answers.probed(extent), mayGo(at, 'probed-owner')]
  if (probed === undefined) return { kind: 'ask', reason: 'probes', part: at.analysis, extent, mayGo: mayGoThere }
  const there: Situation = { ...at, owner: probed.owner, key: probed.key }
  if (probed.owner === 'here' || probed.owner === 'frozen')
    return { ...confirmed(there, routeByOwner(there)), reliesOnProbes: extent }
  // A complete copy can serve the later reads of the transaction too.
  const prefersCopy = isForwarding(outcome) && extent === 'local'
  return probed.owner === 'elsewhere' && mayGoThere && !prefersCopy
    ? confirmed(there, routeByOwner(there))
    : confirmed(at, outcome)
}

const isForwarding = (outcome: Route): boolean => outcome.kind === 'go' && outcome.to === 'complete-copy'

/** Returns where probes should run, or undefined if they cannot improve on this outcome. */
function probeExtent(at: Situation, outcome: Route): ProbeExtent | undefined {
  const { probePlan, reach, locks, ownerOnly } = at.analysis
  const { session, transaction, database } = at.facts
  if (probePlan === undefined || (at.owner !== 'unknown' && at.owner !== 'missing')) return undefined
  if (transaction.hasFailed || session.isSerializable || asksOwnership(at) || database.state === 'owner')
    return undefined
  const isLocal = probePlan.selection === 'local'
  if (outcome.kind === 'wait') {
    const isOutage = copyFor(at) === 'late' && database.hasPolled && !database.isFollowing()
    // A probe that is unlikely to help must not take the transaction's snapshot before the copy has caught up.
    if (!isOutage || (session.keepsSnapshot && !isLocal)) return undefined
  } else if (outcome.kind !== 'refuse' && !isForwarding(outcome)) return undefined
  // A queue's FOR UPDATE would work only until two regions have jobs at once, so it is better refused from the start.
  if ((locks.has('tenant') || ownerOnly !== undefined) && reach === 'open') return isLocal ? 'local' : undefined
  return shouldAskOwners(at, outcome) ? 'remote' : 'local'
}

function shouldAskOwners(at: Situation, outcome: Route): boolean {
  const { session, transaction, database } = at.facts
  // Other owners cannot tell what they had when the transaction took its snapshot.
  if (copyFor(at) !== 'absent' || (session.keepsSnapshot && transaction.isOpen) || !database.hasOwners()) return false
  // Forwarding serves a read whoever owns its rows. A write would have to come back, and an earlier one be replayed.
  return outcome.kind === 'refuse' || at.analysis.writes.size > 0 || (transaction.isOpen && transaction.hasWritten)
}

/** With the checks off, every statement runs, and is counted if they would have intervened. */
function withoutChecks({ analysis, facts }: Situation, outcome: Route): Route {
  if (outcome.kind === 'run') return outcome
  // The database's triggers refuse a write of another owner's rows, and the proxy then reroutes it anyway.
  const findsOwner =
    outcome.kind === 'go' ? outcome.to === 'owner' : outcome.reason === 'keys' && facts.database.isFollowing()
  return findsOwner && analysis.writes.has('tenant')
    ? run('fence-decides')
    : { ...run('checks-are-off'), isUnchecked: true }
}

/** Returns the outcome if the transaction's snapshot, its outstanding responses and the session's state allow it. */
function confirmed(at: Situation, outcome: Route): Route {
  const { session, transaction, answers } = at.facts
  if (outcome.kind === 'run' && !needsNewSnapshot(at)) return outcome
  // Earlier responses may end the transaction, or show that it has written.
  if (!transaction.isAnswered) return wait('responses')
  if (outcome.kind === 'run')
    return transaction.mayBeginAgain ? { kind: 'go', to: 'new-snapshot', reason: 'needs-latest-rows' } : outcome
  const leaves =
    outcome.kind === 'go' && (outcome.to === 'owner' ? at.owner !== 'frozen' : outcome.to !== 'session-database')
  if (!leaves || !session.mayHaveObstacles || transaction.hasFailed) return outcome
  if (answers.obstacles === undefined) return { kind: 'ask', reason: 'obstacles' }
  if (answers.obstacles.length === 0) return outcome
  // The statement's table may be a temporary one of the same name. If not, the database's triggers refuse the write.
  const staying = routeByOwner({ ...at, hasObstacles: true })
  const state = answers.obstacles.join(' and ')
  return staying.kind === 'refuse' ? refuse(refusal('session-cannot-leave', { state })) : staying
}

/** Under REPEATABLE READ, a Parse or a look-up may have taken the snapshot before the copy had the latest commits. */
function needsNewSnapshot(at: Situation): boolean {
  const { session, transaction, database } = at.facts
  const isOnCopy = at.owner !== 'here' && at.owner !== 'frozen' && database.hasLatest && !session.keepsToOwned
  return isOnCopy && needsLatest(at) && transaction.hasUnusedSnapshot()
}

/** Whether a statement is a read that a replay can leave out, in a transaction whose next database may lack its rows. */
function mayLeaveOut({ analysis, facts }: Situation): boolean {
  const { session, transaction, database, statement } = facts
  const mustStay = transaction.hasWritten && !transaction.hasWrittenOnlyGlobal
  if (!transaction.isOpen || transaction.hasFailed || mustStay || !areChecksOn(facts)) return false
  if (session.keepsSnapshot || session.keepsToOwned || !statement.isAtomic || !isPlainRead(analysis)) return false
  if (database.state !== 'absent') return database.completeOwners() !== 'all'
  // A read of copied global rows is repeated, unless no database has all tenants, in which case no other could run it.
  return !analysis.touches.has('global') || database.isHome() === true || database.completeOwners() === 'none'
}

/** Whether a statement reads rows of tenants, and leaves nothing behind on which the rest of its transaction could depend. */
function isPlainRead(analysis: StatementAnalysis): boolean {
  const { reach, writes, locks, perDatabase, regional, unproven, ownerOnly, homeOnly, opensCursor } = analysis
  if (reach === 'none' || analysis.isOpaque || analysis.changesSettings || analysis.readsCursor) return false
  if (writes.size + locks.size + perDatabase.length > 0) return false
  return (analysis.targetPins ?? regional ?? unproven ?? ownerOnly ?? homeOnly ?? opensCursor) === undefined
}

/**
 * Decides whether a later replay may skip this read. It must repeat a read of another owner's rows, because the copy may have
 * been stale, and repeating the read prevents a lost update.
 */
function leftOutUnlessStale(unknown: Situation, outcome: Route): Route {
  if (unknown.facts.transaction.isForwarded) return { ...outcome, mayLeaveOut: true }
  const found = findOwner(unknown)
  if ('kind' in found) return found
  if (found.owner === 'unasked') return { kind: 'ask', reason: 'keys', part: unknown.analysis }
  return { ...outcome, mayLeaveOut: found.owner !== 'elsewhere' }
}
