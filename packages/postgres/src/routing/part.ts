// Routes one part of a statement: finds out which database owns the rows that the part can reach, and lets `routeByOwner`
// (`by-owner.ts`) choose the route for that owner. `route` (`route.ts`) calls this file when the session's database does not own
// every tenant. Most statements are a single part. One that writes a known tenant and reads all tenants has two: the write, and
// the read.
//
// A tenant's owner is the one database that may write it. Other databases may have a replicated copy, which lags. The home is the
// database that owns the global tables. A transaction that has begun changes its database by a replay: the proxy rolls it back,
// and sends its statements again. To forward a statement is to run it in a database with a copy of all tenants, which needs a
// replay only if its transaction has begun. The checks are the proxy's rules against reading an incomplete or old copy, and can
// be switched off.
//
// Finding the owner can cost queries. This code runs none itself: it returns a route of the kind `ask`, and the proxy fetches the
// fact and calls again. Each fact is asked for only if the route depends on it, in this order:
//
// 1. The session's settings.
// 2. Look-ups, which find the tenants of rows that the statement names by their keys, as in `WHERE id = 7`.
// 3. Probes, which are queries with the statement's own conditions, if it would otherwise wait, be forwarded or be refused.
// 4. Obstacles, which are session state that cannot move, such as temporary tables, if the transaction is about to leave.
// 5. Whether some database has current copies of the tenants of a read that would be refused (`partial-copy.ts`).
//
// `routeByOwner` is pure, so it is called again whenever more is known. `routePart` first tries it with an unknown owner, which
// is enough for a read that allows older rows. `routeFound` calls it with the owner that the statement's values name, and again with the owner that
// probes have found. `confirmed.ts` calls it once more if obstacles keep the session from leaving.
//
// A `Situation` is a part with the facts and its `owner`: `here`, `elsewhere`, `frozen` (here, but paused, as for a move),
// `unasked` (a look-up has yet to run), `missing` (a look-up has found no row), or `unknown` (no single owner can be named).
//
// `copyFor` gives the state of this database's copy: `current`, `late`, or `absent` if it lacks tenants. `mayGo` tells whether
// the transaction can still leave. A session `hasTenant` if it has named one. It `keepsSnapshot` under REPEATABLE READ or
// stricter, and `keepsToOwned` if it has limited itself to this database's own tenants. A statement `needsLatest` if it must
// not miss a row that was committed a moment ago.

import type { StatementAnalysis } from '../statements/analysis.ts'
import { mayNeedHome, routeByOwner } from './by-owner.ts'
import { confirmed } from './confirmed.ts'
import { isPlainRead } from './demands.ts'
import { asksOwnership, copyFor, readsExactly } from './facts.ts'
import type { Facts, ProbeExtent, Situation } from './facts.ts'
import { refuse, run, wait } from './outcomes.ts'
import type { Route } from './outcomes.ts'
import { orPartialCopy } from './partial-copy.ts'
import { mayGo } from './pinning.ts'
import { refusal } from './reasons.ts'
import { routeBack } from './returning.ts'
import { routeWorker } from './workers.ts'

/**
 * Returns the route of one part. Its `reach` is `none` if it uses no tenant table, and `open` if it may reach any tenant.
 * `regional` is set if it is tied to its database, as by NOTIFY, and `unproven` if it runs code that the analyzer cannot follow.
 */
export function routePart(analysis: StatementAnalysis, facts: Facts): Route {
  const { reach, locks, regional, unproven } = analysis
  const needsSettings = reach !== 'none' || unproven !== undefined || mayNeedHome(analysis, facts)
  const unknown: Situation = { analysis, facts, owner: 'unknown' }
  if (!needsSettings && locks.size === 0 && regional === undefined)
    return isGlobalReadAway(unknown) ? { ...run('no-tenant-rows'), mayLeaveOut: true } : run('no-tenant-rows')
  // The settings say how old a copy may be (`meridian.max_age`), and which isolation level applies.
  if (needsSettings && facts.database.hasChecks) {
    if (!facts.session.areSettingsKnown && !facts.transaction.hasFailed) return { kind: 'ask', reason: 'settings' }
    if (!facts.session.hasValidMaxAge && reach !== 'none') return refuse(refusal('invalid-max-age'))
  }
  const special = routeBack(unknown) ?? routeWorker(unknown)
  if (special !== undefined) return special
  // First try without knowing the owner. A copy that has all commits that the session must see answers a plain read whoever owns
  // the rows, which saves the look-ups.
  // Only the answer `run` is kept. Any other may change once the owner is known, so `routeFound` decides again.
  const forAnyOwner = mayRunOnCopy(analysis, facts) ? routeByOwner(unknown) : undefined
  if (forAnyOwner?.kind === 'run') return mayLeaveOut(unknown) ? leftOutUnlessStale(unknown, forAnyOwner) : forAnyOwner

  const found = findOwner(unknown)
  const outcome = 'kind' in found ? found : orPartialCopy(found, routeFound(found))
  return mayLeaveOut(unknown) ? { ...outcome, mayLeaveOut: true } : outcome
}

/**
 * Returns the situation with the owner that the statement's values name. Returns a route instead if a fact has to be fetched
 * first, or if the search for a missing row ends in a refusal.
 */
function findOwner(unknown: Situation): Situation | Route {
  const { analysis, facts } = unknown
  const { session, transaction, database, answers } = facts
  const owned = answers.ownerOf(analysis)
  if (owned.owner === 'here') return { analysis, facts, owner: 'here' }
  // The database would reject a look-up in a failed transaction.
  if (owned.owner === 'unasked') return database.hasChecks && transaction.hasFailed ? unknown : { ...unknown, ...owned }
  // If this database lacks tenants, `completeCopy` is the state of another owner's copy of all, or undefined if none has one.
  const lacksRows = database.hasChecks && copyFor(unknown) === 'absent'
  const at: Situation = { ...unknown, ...owned, completeCopy: lacksRows ? database.completeCopy() : undefined }
  if (at.owner !== 'missing' || transaction.hasFailed) return at

  // A look-up has found no row here. The rest decides whether the row may exist all the same, hidden or in another database.
  const onlyInserts = analysis.onlyInserts === true
  // An application that chooses its own keys (`isReusable`: neither generated nor a UUID) may insert a row before its parent,
  // if the foreign key is deferred. `pins` are the statement's values that name tenants or keys.
  if (onlyInserts && session.hasTenant && analysis.pins.some(({ key }) => key?.isReusable))
    return { ...at, owner: 'unknown' }
  if (answers.visibleRows === undefined) return { kind: 'ask', reason: 'visible-rows', part: analysis }
  // `none`: the session lacks the privilege for the look-up. A view or a SECURITY DEFINER function may reach the row all the
  // same.
  if (answers.visibleRows === 'none' && !onlyInserts) return { ...at, owner: 'unknown' }
  return lacksRows && at.completeCopy === undefined ? searchOwners(at) : at
}

/** If no database has all rows, the transaction visits one owner after the other, until one has the missing row. */
function searchOwners(at: Situation): Situation | Route {
  const { analysis, facts } = at
  const { session, database, answers } = facts
  if (session.keepsToOwned || !mayGo(at, 'next-owner') || !database.hasOwners()) return at
  // Probes ask all owners at once, and need no replay, so they come first unless they have failed to narrow the tenants down.
  // They need conditions to query with (`probePlan`). They are not used if the statement's values have chosen the database for
  // its writes (`targetPins`), or if it calls `meridian.owns`, whose result depends on the database (`asksOwnership`).
  const mayProbe =
    analysis.probePlan !== undefined &&
    analysis.targetPins === undefined &&
    !session.keepsSnapshot &&
    !asksOwnership(at)
  if (mayProbe && answers.probed('remote')?.isConclusive !== false) return at
  const { nextOwner } = answers
  if (nextOwner === undefined) return { kind: 'ask', reason: 'next-owner', part: analysis }
  // `moving`: all available owners were asked, but some tenants are moving or unavailable, and may have the row.
  return nextOwner === 'moving' ? refuse(refusal('row-may-be-moving')) : { ...at, ...nextOwner }
}

/**
 * Routes by the owner that the statement's values name. If the statement would then be forwarded, be refused, or wait for the
 * copy, probes may still find a single owner of its rows, and the statement is routed again by that owner.
 */
function routeFound(at: Situation): Route {
  const outcome = routeByOwner(at)
  if (!at.facts.database.hasChecks) return withoutChecks(at, outcome)
  const extent = probeExtent(at, outcome)
  if (extent === undefined) return confirmed(at, outcome)
  // Probes need the connection, so the database must first answer all earlier messages.
  if (!at.facts.transaction.isAnswered) return wait('responses')
  // For a read, forwarding is preferred to another owner that the probes find, because a copy of all tenants can serve the later
  // reads of the transaction too.
  const probed = routeByProbes(at, extent, isForwarding(outcome) && extent === 'local')
  if (probed !== undefined) return probed
  const otherwise = confirmed(at, outcome)
  if (extent === 'remote' || otherwise.kind === 'ask' || !mayAskOwners(at)) return otherwise
  // The probes of this database have not settled it. If they have found another owner, asking that would tell nothing new.
  if (at.facts.answers.probed('local')?.owner === 'elsewhere') return otherwise
  return routeByProbes(at, 'remote', isForwarding(otherwise)) ?? otherwise
}

/**
 * Returns the route by the owner that probes find, or undefined if they find none to which the statement should go.
 *
 * @param isForwardable the statement only reads, and is forwarded unless this database owns its rows
 */
function routeByProbes(at: Situation, extent: ProbeExtent, isForwardable: boolean): Route | undefined {
  const [probed, mayGoThere] = [at.facts.answers.probed(extent), mayGo(at, 'probed-owner')]
  const hasFallback = isForwardable && extent === 'remote'
  if (probed === undefined)
    return { kind: 'ask', reason: 'probes', part: at.analysis, extent, mayGo: mayGoThere, hasFallback }
  const there: Situation = { ...at, owner: probed.owner, key: probed.key }
  // `reliesOnProbes` tells the proxy that it may have to repeat the probes before the client gets its result.
  if (probed.owner === 'here' || probed.owner === 'frozen')
    return { ...confirmed(there, routeByOwner(there)), reliesOnProbes: extent }
  return probed.owner === 'elsewhere' && mayGoThere && !isForwardable
    ? confirmed(there, routeByOwner(there))
    : undefined
}

const isForwarding = (outcome: Route): boolean => outcome.kind === 'go' && outcome.to === 'complete-copy'

/**
 * Returns where probes should run first: only in this database (`local`), or at all other owners too (`remote`). Returns undefined if
 * they cannot improve on `outcome`, the route without them.
 */
function probeExtent(at: Situation, outcome: Route): ProbeExtent | undefined {
  const { probePlan, reach, ownerOnly } = at.analysis
  const { session, transaction, database } = at.facts
  if (probePlan === undefined || (at.owner !== 'unknown' && at.owner !== 'missing')) return undefined
  // In the state `owner`, this database owns all ranges of tenants, so there is no other owner to find.
  if (transaction.hasFailed || session.isSerializable || asksOwnership(at) || database.state === 'owner')
    return undefined
  // `local`: the statement selects its tenants through global rows, which this database has, so they likely have one owner.
  const isLocal = probePlan.selection === 'local'
  if (outcome.kind === 'wait') {
    // The copy is still late after a fresh poll, and does not follow all owners, so waiting is unlikely to end soon.
    const isOutage = copyFor(at) === 'late' && database.hasPolled && !database.isFollowing()
    if (!isOutage) return probesBeforeBarrier(at, outcome) ? 'local' : undefined
    // A probe that is unlikely to help must not take the transaction's snapshot before the copy has caught up.
    if (session.keepsSnapshot && !isLocal) return undefined
  } else if (outcome.kind !== 'refuse' && !isForwarding(outcome)) return undefined
  // This statement reads what only an owner has (`ownerOnly`, such as `xmin`) of any tenant, which works only by chance unless
  // global rows select its tenants.
  if (ownerOnly !== undefined && reach === 'open') return isLocal ? 'local' : undefined
  // A read that can be forwarded, or a lock whose tenants global rows select, begins with this database. `routeFound` asks the
  // other owners if that is not enough.
  if (isLocal && locksAnyTenant(at)) return 'local'
  return (outcome.kind === 'refuse' || writesOrLocks(at)) && mayAskOwners(at) ? 'remote' : 'local'
}

const writesOrLocksItself = ({ analysis: { writes, locks } }: Situation): boolean => writes.size + locks.size > 0

/** Whether a statement writes or locks rows, or its transaction has written some. A complete copy need not own those. */
function writesOrLocks(at: Situation): boolean {
  const { isOpen, hasWritten, hasWrittenGlobal } = at.facts.transaction
  return writesOrLocksItself(at) || (isOpen && (hasWritten || hasWrittenGlobal))
}

const locksAnyTenant = ({ analysis }: Situation): boolean => analysis.locks.has('tenant') && analysis.reach === 'open'

/** Whether probes at the other owners can help: this database keeps no copy of some tenants, or a copy cannot serve a lock. */
function mayAskOwners(at: Situation): boolean {
  const { session, transaction, database } = at.facts
  // Other owners cannot tell what they had when the transaction took its snapshot.
  if ((session.keepsSnapshot && transaction.isOpen) || !database.hasOwners()) return false
  if (at.analysis.ownerOnly !== undefined && at.analysis.reach === 'open') return false
  return copyFor(at) === 'absent' || locksAnyTenant(at)
}

/** With the checks off, every statement runs, and is counted if they would have intervened. */
function withoutChecks({ analysis, facts }: Situation, outcome: Route): Route {
  if (outcome.kind === 'run') return outcome
  // The database's triggers (the fence) refuse a write of another owner's rows, and the proxy then reroutes it anyway. So a
  // write that would only have gone to its owner, or have looked its keys up, is not counted.
  const findsOwner =
    outcome.kind === 'go' ? outcome.to === 'owner' : outcome.reason === 'keys' && facts.database.isFollowing()
  return findsOwner && analysis.writes.has('tenant')
    ? run('fence-decides')
    : { ...run('checks-are-off'), isUnchecked: true }
}

/**
 * Whether a later replay of the transaction may skip this statement. That matters for a plain read if some database lacks
 * tenants: the transaction may go there for a write, and could not repeat the read there.
 */
function mayLeaveOut({ analysis, facts }: Situation): boolean {
  const { session, transaction, database, statement } = facts
  // A transaction that has written a tenant is never replayed elsewhere. Global rows can be written again in any database.
  const mustStay = transaction.hasWritten && !transaction.hasWrittenOnlyGlobal
  if (!transaction.isOpen || transaction.hasFailed || mustStay || !database.hasChecks) return false
  // A read can be skipped only under READ COMMITTED, where no later statement shares its snapshot, and only if it is the whole
  // text (`isAtomic`), because a replay skips whole messages.
  if (session.keepsSnapshot || session.keepsToOwned || !statement.isAtomic || !isPlainRead(analysis)) return false
  // If `all` owners keep a copy of every tenant (`completeOwners`), the read can be repeated wherever the transaction goes.
  if (database.state !== 'absent') return database.completeOwners() !== 'all'
  // This database lacks tenants, so the read is skipped, unless it has used global rows outside the home. Those are a copy that
  // may be stale, which only a repetition would reveal. But if no database has all tenants, no other could repeat the read.
  return !analysis.touches.has('global') || database.isHome() === true || database.completeOwners() === 'none'
}

/**
 * Whether a forwarded transaction reads global rows in a database that has their latest values, and a later replay may skip that
 * read. Most transactions have such reads, and could not return if a replay had to get the same results.
 */
function isGlobalReadAway(at: Situation): boolean {
  const { session, transaction, database } = at.facts
  if (!transaction.isForwarded || !transaction.isAway || !session.areSettingsKnown) return false
  return database.isFollowing() && mayLeaveOut(at)
}

/**
 * Marks a read that runs here as one that a later replay may skip, unless another database owns its rows. Such a read uses a copy
 * that may be stale, so the replay must repeat it to prevent a lost update. Telling the two apart may need a look-up.
 */
function leftOutUnlessStale(unknown: Situation, outcome: Route): Route {
  // A transaction that has left a database without all tenants (`isForwarded`) normally reads a copy only after that has caught
  // up with the statement. So the read does not count as stale, and the look-up is saved.
  if (unknown.facts.transaction.isForwarded) return { ...outcome, mayLeaveOut: true }
  const found = findOwner(unknown)
  if ('kind' in found) return found
  if (found.owner === 'unasked') return { kind: 'ask', reason: 'keys', part: unknown.analysis }
  return { ...outcome, mayLeaveOut: found.owner !== 'elsewhere' }
}

/** Whether a statement only reads, and a copy needs no barrier to answer it. */
function mayRunOnCopy({ writes, unproven, needsLatest, reach }: StatementAnalysis, facts: Facts): boolean {
  if (writes.has('tenant') || unproven !== undefined || needsLatest === true) return false
  return facts.database.hasLatest || !readsExactly(facts) || reach === 'none' || facts.session.keepsToOwned
}

/** Local probes cost less than the round trip of the barrier. A block that keeps its snapshot passes that in any case. */
function probesBeforeBarrier(at: Situation, { reason }: Route): boolean {
  const { session, statement } = at.facts
  if (reason !== 'copy' || !readsExactly(at.facts)) return false
  return !(session.keepsSnapshot && statement.isInBlock()) && !writesOrLocksItself(at)
}
