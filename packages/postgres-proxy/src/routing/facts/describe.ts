// Describes a real session, its transaction and its database as the `Facts` from which `route` decides where a statement runs.
// `routing/admit.ts` calls `describe` for each statement that it routes, so whatever is costly is a function, which `route` calls
// only if necessary. `postgres/src/routing/facts.ts` explains each field.
//
// The home is the database that owns the global tables, and the reading database is where this proxy's sessions without a
// tenant run. A copy is a database's replica of other owners' tenants, and `view` is what polls have shown of it. A replay
// rolls a transaction back, and runs its statements again in another database.

import { systemClock } from '@meridian/loop'
import type { Facts } from '@meridian/postgres/routing'
import type { Statement } from '../../sql/statements.ts'
import { asBytes, CLIENT, FAILED, IDLE } from '../../wire/messages.ts'
import { restOfBatch, typesOf } from '../first-statement.ts'
import { completeCopyFor } from '../forwarding.ts'
import { isOverdue } from '../outage.ts'
import type { RoutedSession } from '../routed-session.ts'
import type { RouterView, Subject } from '../router-view.ts'
import { isCatalogFresh } from './catalog.ts'
import { hasCopyLease, isCurrent } from './copy-watch.ts'
import type { CopyView } from './copy-watch.ts'
import type { PendingStatement } from './pending-statement.ts'

export function describe(router: RouterView, pending: PendingStatement, subject: Subject): Facts {
  const nowMs = systemClock.nowMs()
  const database = databaseFacts(router, subject, pending.sinceMs, nowMs)
  return {
    session: sessionFacts(router, subject.statement),
    transaction: transactionFacts(router, subject, nowMs),
    database,
    statement: statementFacts(router.session, subject, pending.sinceMs, nowMs),
    answers: pending.answers(subject, database.hasLatest),
  }
}

/** Whether the database is certain to reject a statement, because its transaction has failed. */
export const isRejected = ({ exchange }: RoutedSession, { shape }: Statement): boolean =>
  exchange.status === FAILED && exchange.isAnswered && !exchange.isRunningBatch && shape.isAtomic

function sessionFacts({ session, settings }: RouterView, statement: Statement): Facts['session'] {
  const { tenancy, watch, locks } = session
  const { isSerializable, keepsToOwned } = settings.during(statement)
  return {
    hasTenant: tenancy.current !== undefined,
    hasLastingTenant: tenancy.key !== undefined,
    mayHaveObstacles: watch.mayHaveObstacle,
    usesLockConnection: locks.isInUse,
    holdsLocksAtHome: locks.isHolding,
    areSettingsKnown: settings.isKnown,
    hasValidMaxAge: settings.maxAgeMs !== undefined,
    isSerializable,
    keepsSnapshot: settings.keepsSnapshot,
    keepsToOwned,
    regional: settings.regional,
  }
}

function transactionFacts(router: RouterView, { statement, view }: Subject, nowMs: number): Facts['transaction'] {
  const { session, settings, transaction } = router
  const { exchange, tenancy, recorder } = session
  const { globalWrite, hasSent } = session.transaction
  // The Parse before a Bind may have taken the snapshot.
  const hasParsed = session.client.reader.type === CLIENT.bind && statement.shape.isAtomic
  const keptSnapshot = (): typeof transaction.snapshot =>
    settings.keepsSnapshot
      ? (transaction.snapshot ?? (hasParsed && view ? { view, atMs: nowMs } : undefined))
      : undefined
  return {
    isOpen: !exchange.isIdle,
    isAnswered: exchange.isAnswered,
    hasFailed: session.hasFailed,
    isReplaying: session.isReplaying,
    mayBeginAgain: !exchange.isIdle && !session.hasFailed && session.isPassing,
    isDiverted: tenancy.isDiverted,
    isAway: tenancy.isVisiting,
    isForwarded: transaction.isForwarded,
    wasRerouted: recorder.reroutes > 0,
    wasSentHome: transaction.wasSentHome,
    hops: transaction.hops,
    regional: transaction.regional,
    hasLocked: transaction.hasLocked,
    hasWritten: hasSent && recorder.hasWritten,
    mayHaveWritten: transaction.mayHaveWritten,
    hasWrittenGlobal: globalWrite.table !== undefined,
    hasWrittenOnlyGlobal: globalWrite.mayBeReplayed,
    isApartFromSession: () => tenancy.isDiverted && tenancy.isAwayFrom(tenancy.key),
    hasOldSnapshot: () => {
      const snapshot = keptSnapshot()
      return snapshot !== undefined && !isCopyCurrent(router, snapshot.view, snapshot.atMs, snapshot.atMs)
    },
    hasUnusedSnapshot: () => !transaction.isSnapshotFinal && keptSnapshot() !== undefined,
    wouldReplayAtHome: () => transaction.onlyReads && wouldReplayAtHome(session),
  }
}

/**
 * Whether a transaction that has only read is certain to be replayed at the home if this statement writes global rows. It is
 * not if a statement that waits behind this one could write a tenant, or if the home may lack the rows that it has read. It may
 * then have to write its global rows where it is.
 */
function wouldReplayAtHome(session: RoutedSession): boolean {
  const { destinations, upstream, tenancy, recorder, exchange, watch, client } = session
  if (session.isReplaying || session.hasFailed || tenancy.isVisiting || watch.mayHaveObstacle) return false
  if (!upstream.isOwnedElsewhere(destinations.homeKey)) return false
  // The letters are the types of one Query, or of a Bind whose statement is the last of its batch.
  const batch = restOfBatch(client.reader)
  if (!/^(?:Q|BD?EH?S)$/.test(typesOf(batch))) return false
  if (exchange.status === IDLE && !exchange.isRunningBatch) return true
  const isLast = batch.reduce((bytes, { length }) => bytes + length, 0) === client.reader.unread
  return isLast && recorder.isKept && recorder.reroutes === 0 && !destinations.hasPartialOwner
}

function databaseFacts(router: RouterView, subject: Subject, sinceMs: number, nowMs: number): Facts['database'] {
  const [{ session, transaction }, { view, analyzed, checksRows }] = [router, subject]
  const { destinations, server, tenancy } = session
  return {
    state: view?.state,
    ownsAll: destinations.copyAt(server.address)?.ownsAll === true,
    hasChecks: view?.isOn === true,
    hasChecksForTenants: view?.checksNamed === true,
    isReading: server.address === destinations.reading.address,
    // A name that the catalog lacks may have been created a moment ago.
    isCatalogFresh: checksRows && isCatalogFresh(session, analyzed.analysis.hasUnknownName ? sinceMs : undefined),
    hasPolled: view !== undefined && view.polledAtMs >= sinceMs,
    hasLatest: view !== undefined && view.currentAtMs >= (transaction.arrivedAtMs ?? Infinity),
    isOlderThanLock: view !== undefined && view.leasedAtMs < session.locks.floorMs,
    isHome: () => {
      const home = destinations.find(destinations.homeKey)
      return typeof home === 'string' ? undefined : home.clientAddress === server.address
    },
    isCurrent: () => view !== undefined && isCopyCurrent(router, view, nowMs, sinceMs),
    isFollowing: () => hasCopyLease(view),
    hasNamedTenant: () => tenancy.current !== undefined && destinations.hasCopyAt(tenancy.current, server.address),
    completeOwners: () =>
      !destinations.hasPartialOwner ? 'all' : destinations.owners.some(({ holdsAll }) => holdsAll) ? 'some' : 'none',
    hasOwners: () => destinations.owners.length > 0,
    completeCopy: () => completeCopyFor(session, sinceMs)?.state,
  }
}

/**
 * Whether the copy is recent enough for this session. Besides respecting `meridian.max_age`, the copy must have all commits from
 * before `floorMs`, which depends on the database:
 *
 * - In the reading database, commits elsewhere normally wait for the copy. The floor is the session's last commit whose wait
 *   ended without proof, or the time at which this became the reading database.
 * - Elsewhere, a session that has a tenant and allows old rows needs only its own commits in other databases.
 * - Otherwise the copy must be newer than the transaction. A transaction that has left a database without all tenants
 *   (`isForwarded`) may read even its own region's tenants from this copy. Under READ COMMITTED, the copy must then be newer than
 *   each statement.
 *
 * In all cases the copy must also be newer than the session's last advisory lock.
 */
function isCopyCurrent(router: RouterView, view: CopyView, nowMs: number, sinceMs: number): boolean {
  const { destinations, server, tenancy, locks } = router.session
  const { reading } = destinations
  const { maxAgeMs = 0, allowsOld, keepsSnapshot } = router.settings
  const { isForwarded, arrivedAtMs = sinceMs, sinceMs: beganAtMs } = router.transaction
  const neededAtMs = isForwarded && !keepsSnapshot ? arrivedAtMs : beganAtMs
  const acceptsOldRows = allowsOld && tenancy.current !== undefined && !tenancy.isVisiting
  const floorMs =
    server.address === reading.address
      ? Math.max(router.write.floorMs, reading.sinceMs)
      : acceptsOldRows
        ? router.write.lastCommitOutside(server.address)
        : neededAtMs
  return isCurrent(view, nowMs, { sinceMs, floorMs: Math.max(floorMs, locks.floorMs), maxAgeMs })
}

function statementFacts(session: RoutedSession, subject: Subject, sinceMs: number, nowMs: number): Facts['statement'] {
  const { statement, analyzed, view } = subject
  const { isAtomic, rewinds, worksAfterRewind, afterEnd } = statement.shape
  const { localTables } = session.destinations.catalog.forSessions
  const isQuery = session.client.reader.type === CLIENT.query
  return {
    isQuery,
    isReadLater: !isQuery || analyzed.analysis.opensCursor !== undefined,
    isAtomic,
    isRejected: isRejected(session, statement),
    rewinds,
    worksAfterRewind,
    worksAfterEnd: afterEnd === 'work',
    lock: session.locks.statement,
    hasWaitedFully: nowMs - sinceMs > session.upstream.options.holdMs,
    isOverdue: () => view !== undefined && isOverdue(session, view, sinceMs),
    onlyEnds: () => session.watch.ending() !== undefined && afterEnd !== 'work',
    usesLocalTable: () => analyzed.analysis.localNames?.some((name) => localTables.has(asBytes(name))) === true,
  }
}
