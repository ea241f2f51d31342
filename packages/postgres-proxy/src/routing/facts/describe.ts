// Describes a real session, its transaction and its database as the `Facts` from which `route` decides where a statement runs.
// `routing/admit.ts` calls `describe` for each statement that it routes, so whatever is costly is a function, which `route` calls
// only if necessary.
//
// The home is the database that owns the global tables, and the reading database is where this proxy's sessions without a
// tenant run. A copy is a database's replica of other owners' tenants, and `view` is what polls have shown of it. A replay
// rolls a transaction back, and runs its statements again in another database. The fence is a database's triggers, which refuse
// writes to rows that it does not own. A session or a transaction can name a tenant, and then runs at its owner. An atomic
// statement is a single query or data change.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Facts } from '@meridian/postgres/routing'
import { rangeContains } from '@meridian/topology'
import type { Statement } from '../../sql/statements.ts'
import { asBytes, CLIENT, FAILED, IDLE, IN_TRANSACTION } from '../../wire/messages.ts'
import { restOfBatch, typesOf } from '../first-statement.ts'
import { completeCopyFor } from '../forwarding.ts'
import { isDown, isOverdue } from '../outage.ts'
import type { RoutedSession } from '../routed-session.ts'
import type { RouterView, Subject } from '../router-view.ts'
import { isCatalogFresh } from './catalog.ts'
import { hasCopyLease, isCurrent } from './copy-watch.ts'
import type { CopyView } from './copy-watch.ts'
import type { PendingStatement } from './pending-statement.ts'
import { takesSnapshot } from './transaction-record.ts'

/** Which commits a statement has to see. */
interface Wanted {
  /** The session has not allowed older rows. */
  readonly isExact: boolean
  /** The latest commits are those from before this time: the arrival of the statement, or of the one that takes its snapshot. */
  readonly latestAtMs: number
}

export function describe(router: RouterView, pending: PendingStatement, subject: Subject): Facts {
  const nowMs = systemClock.nowMs()
  const session = sessionFacts(router, subject.statement)
  const { snapshotDueMs, arrivedAtMs = Infinity } = router.transaction
  const wanted = {
    isExact: session.isExact,
    latestAtMs: session.isExact && session.keepsSnapshot ? (snapshotDueMs ?? arrivedAtMs) : arrivedAtMs,
  }
  const database = databaseFacts(router, subject, wanted, pending.sinceMs, nowMs)
  return {
    session,
    transaction: transactionFacts(router, wanted),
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
  const { isSerializable, keepsSnapshot, keepsToOwned, isExact } = settings.during(statement)
  return {
    // `current` is the tenant that applies now, and `key` is the session's own, which outlasts the transaction.
    hasTenant: tenancy.current !== undefined,
    hasLastingTenant: tenancy.key !== undefined,
    // Obstacles are session state that cannot move to another database, such as temporary tables.
    mayHaveObstacles: watch.mayHaveObstacle,
    // The lock connection is a second connection, which holds the session's advisory locks at the home.
    usesLockConnection: locks.isInUse,
    holdsLocksAtHome: locks.isHolding,
    areSettingsKnown: settings.isKnown,
    hasValidMaxAge: settings.maxAgeMs !== undefined,
    isExact,
    isSerializable,
    // The level is REPEATABLE READ or SERIALIZABLE.
    keepsSnapshot,
    // The setting `meridian.rows` is `owned`: the session wants only the tenants that this database owns.
    keepsToOwned,
    // The setting `meridian.regional`: the features, such as advisory locks, that need not be shared with other regions.
    regional: settings.regional,
  }
}

function transactionFacts(router: RouterView, wanted: Wanted): Facts['transaction'] {
  const { session, settings, transaction } = router
  const { exchange, tenancy, recorder } = session
  const { globalWrite, hasSent } = session.transaction
  // If all statements read one snapshot, this has the state of the copy when that was taken.
  const snapshot = settings.keepsSnapshot && !exchange.isIdle ? transaction.snapshot : undefined
  // The proxy could roll the transaction back and restart it. `isPassing`: it is doing nothing but relaying messages.
  const mayBeginAgain = !exchange.isIdle && !session.hasFailed && session.isPassing
  const hasEarlySnapshot = (): boolean => snapshot !== undefined && snapshot.view.currentAtMs < wanted.latestAtMs
  const mayRenewSnapshot = (): boolean =>
    mayBeginAgain &&
    recorder.isKept &&
    !transaction.hasRenewedSnapshot &&
    (!transaction.hasUsedSnapshot || (wanted.isExact && transaction.mayRunAgain && globalWrite.table === undefined))
  return {
    isOpen: !exchange.isIdle,
    isAnswered: exchange.isAnswered,
    hasFailed: session.hasFailed,
    isReplaying: session.isReplaying,
    mayBeginAgain,
    // The transaction is routed by another tenant than its session: it has named one, or the proxy has chosen one for it.
    isDiverted: tenancy.isDiverted,
    // The proxy has led the transaction away from the database of its tenant, or of its session.
    isAway: tenancy.isVisiting,
    // The transaction has left a database that lacks some tenants.
    isForwarded: transaction.isForwarded,
    // It was replayed after the fence refused a write, or (`wasSentHome`) at the home before the fence could refuse one.
    wasRerouted: recorder.reroutes > 0,
    wasSentHome: transaction.wasSentHome,
    // How often it has changed its database.
    hops: transaction.hops,
    isTakingTurn: (transaction.leavesForTurn ?? session.server.address) !== session.server.address,
    // What ties it to this database, as a phrase for an error message, such as `uses NOTIFY`.
    regional: transaction.regional,
    hasLocked: transaction.hasLocked,
    // A command tag has shown changed rows. `mayHaveWritten` also covers writes in WITH or in a function.
    hasWritten: hasSent && recorder.hasWritten,
    mayHaveWritten: transaction.mayHaveWritten,
    hasWrittenGlobal: globalWrite.table !== undefined,
    hasWrittenOnlyGlobal: globalWrite.mayBeReplayed,
    // The transaction runs in another database than the one in which its session would run COMMIT PREPARED.
    isApartFromSession: () => tenancy.isDiverted && tenancy.isAwayFrom(tenancy.key),
    returnsBy: (key) => tenancy.returnsBy(key),
    isReplayCertain: () => session.isReplayCertain(),
    hasUsedSnapshot: transaction.hasUsedSnapshot,
    hasOldSnapshot: () =>
      wanted.isExact
        ? hasEarlySnapshot() && !mayRenewSnapshot()
        : snapshot !== undefined && !isCopyCurrent(router, wanted, snapshot.view, snapshot.atMs, snapshot.atMs),
    hasEarlySnapshot,
    lacksGlobalRows: () => snapshot !== undefined && !hasGlobalRows(router, wanted, snapshot.view),
    mayRenewSnapshot,
    wouldReplayAtHome: () => transaction.onlyReads && wouldReplayAtHome(session),
  }
}

/**
 * Whether a transaction that has only read is certain to be replayed at the home if the fence refuses this statement's global
 * write. `route` then sends it there at once, which keeps the fence's error out of the server's log. If in doubt, the answer is
 * false: the statement runs here, and the transaction may yet write its global rows here, by two-phase commit.
 */
function wouldReplayAtHome(session: RoutedSession): boolean {
  const { destinations, upstream, tenancy, recorder, exchange, watch, client } = session
  if (session.isReplaying || session.hasFailed || tenancy.isVisiting || watch.mayHaveObstacle) return false
  if (!upstream.isOwnedElsewhere(destinations.homeKey)) return false
  // A further statement in the batch could write a tenant, which the home would refuse. So the rest of the batch must be one
  // Query, or else Bind, an optional Describe, Execute, an optional Flush (`H`), and Sync.
  const batch = restOfBatch(client.reader)
  if (!/^(?:Q|BD?EH?S)$/.test(typesOf(batch))) return false
  // This statement is the whole transaction.
  if (exchange.status === IDLE && !exchange.isRunningBatch) return true
  // A longer transaction might still stay here, unless all of this holds:
  // - No message waits behind the batch, because that too could write a tenant.
  // - Its messages are recorded in full (`isKept`), because the replay sends them again.
  // - No earlier replay has placed it here (`reroutes`), which it would have done for a write that belongs here.
  // - Every owner has a copy of all tenants, so that the home can repeat the transaction's reads.
  const isLast = batch.reduce((bytes, { length }) => bytes + length, 0) === client.reader.unread
  return isLast && recorder.isKept && recorder.reroutes === 0 && !destinations.hasPartialOwner
}

function databaseFacts(
  router: RouterView,
  subject: Subject,
  wanted: Wanted,
  sinceMs: number,
  nowMs: number,
): Facts['database'] {
  const [{ session, transaction }, { view, analyzed, checksRows }] = [router, subject]
  const { destinations, server, tenancy } = session
  const pausedAtMs = destinations.copyAt(server.address)?.pausedAtMs ?? -Infinity
  return {
    // The database is the `owner` of all tenants, or its copy is `complete`, still `coming`, or `absent` for some tenants.
    state: view?.state,
    ownsAll: destinations.copyAt(server.address)?.ownsAll === true,
    // The checks keep statements from an incomplete or old copy. An operator can switch them off: for all sessions, or only for
    // those that name a tenant.
    hasChecks: view?.isOn === true,
    isReading: server.address === destinations.reading.address,
    // The catalog is the proxy's cached schema. It matters only if the route depends on the statement's rows (`checksRows`),
    // which it does not at the owner of all tenants. A name that the catalog lacks may have been created a moment ago, so only a
    // comparison with the database since the statement arrived (`sinceMs`) counts then.
    isCatalogFresh: checksRows && isCatalogFresh(session, analyzed.analysis.hasUnknownName ? sinceMs : undefined),
    isCatalogOlderThanPause:
      checksRows && destinations.catalog.matchedAtMs < pausedAtMs && !isCatalogFresh(session, pausedAtMs),
    hasPolled: view !== undefined && view.polledAtMs >= sinceMs,
    // `currentAtMs` is the time up to which the copy has all commits.
    hasLatest: view !== undefined && view.currentAtMs >= wanted.latestAtMs,
    hasGlobalRight:
      view !== undefined &&
      view.globalAtMs >= sinceMs &&
      (transaction.snapshot?.view.globalAtMs ?? Infinity) >= (transaction.snapshotDueMs ?? sinceMs),
    hasGlobalRows: () => view !== undefined && hasGlobalRows(router, wanted, view),
    isHomeSilent: () => {
      const home = destinations.find(destinations.homeKey)
      return typeof home === 'string' || isDown(session, home.clientAddress, false)
    },
    // The copy may lack commits from before the session got its last advisory lock. `leasedAtMs` is like `currentAtMs`, but
    // counts only the polls in which the database has allowed reads of its copy. `isCurrent` normally goes by that time too.
    isOlderThanLock: view !== undefined && view.leasedAtMs < session.locks.floorMs,
    isHome: () => {
      const home = destinations.find(destinations.homeKey)
      return typeof home === 'string' ? undefined : home.clientAddress === server.address
    },
    isCurrent: () => view !== undefined && isCopyCurrent(router, wanted, view, nowMs, sinceMs),
    // A recent poll has found the copy complete, and at most about 2 s old.
    isFollowing: () => hasCopyLease(view),
    hasNamedTenant: () => tenancy.current !== undefined && destinations.hasCopyAt(tenancy.current, server.address),
    // Whether all, some or none of the owners keep a copy of every tenant.
    completeOwners: () =>
      !destinations.hasPartialOwner ? 'all' : destinations.owners.some(({ holdsAll }) => holdsAll) ? 'some' : 'none',
    hasOwners: () => destinations.owners.length > 0,
    hasOneSource: () =>
      view?.state === 'complete' && destinations.owners.filter(({ address }) => address !== server.address).length <= 1,
    // Whether another owner's copy of every tenant is `current` or `late`. Undefined if there is none.
    completeCopy: () => completeCopyFor(session, sinceMs)?.state,
  }
}

/**
 * Whether the copy is recent enough for a statement that arrived at `sinceMs`. For an exact session, that holds if the copy
 * has the latest commits, or is so young that they are worth waiting for. Otherwise the copy may lag by `meridian.max_age`, but a
 * client must still see its own writes, and those of the previous holder of its advisory lock. So there is also a floor: the
 * copy must have all commits from before that time. Example: a statement arrives at 10.0 s, and allows an age of 2 s. A copy as
 * of 9.0 s will do, unless the floor is 9.5 s.
 *
 * For the client's own writes, the floor depends on the database:
 *
 * - The reading database needs almost none, because a commit elsewhere is acknowledged only once this copy has it. The floor is
 *   the session's last commit for which that wait gave up, or the time at which this became the reading database, if later.
 * - This proxy's tenant writes wait for no other copy. So elsewhere the floor is the transaction's start, with two exceptions:
 *   - A session that is at its own tenant's owner, and has allowed old rows, needs only its own last commit in another
 *     database.
 *   - A transaction that has left a database without all tenants (`isForwarded`) may read even its own region's tenants from
 *     this copy. Under READ COMMITTED, each statement must see their latest commits, so the floor is its arrival from the
 *     client.
 */
function isCopyCurrent(router: RouterView, wanted: Wanted, view: CopyView, nowMs: number, sinceMs: number): boolean {
  const { destinations, server, tenancy, locks } = router.session
  const latest = { sinceMs, floorMs: Math.max(wanted.latestAtMs, locks.floorMs), maxAgeMs: Infinity }
  if (wanted.isExact && isCurrent(view, nowMs, latest)) return true
  const { reading } = destinations
  const { allowsOld, keepsSnapshot } = router.settings
  const maxAgeMs = wanted.isExact ? COPY_LEASE.ageMs : (router.settings.maxAgeMs ?? 0)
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

function isInBlock({ exchange, transaction, client }: RoutedSession, { shape }: Statement): boolean {
  if (shape.begins) return shape.afterEnd === undefined
  if (exchange.status === IN_TRANSACTION || (!exchange.isIdle && transaction.boundaries.hasBegin)) return true
  return client.reader.type === CLIENT.bind && typesOf(restOfBatch(client.reader)).lastIndexOf('B') > 0
}

/**
 * Whether the session's database had, at the poll `view`, the global rows that the session must see. One that allows older rows
 * must still see its own writes. The home itself has them all for as long as it holds its lease.
 */
function hasGlobalRows({ session, settings, transaction, write }: RouterView, wanted: Wanted, view: CopyView): boolean {
  const { destinations, server, upstream } = session
  const dueMs = settings.keepsSnapshot ? (transaction.snapshotDueMs ?? wanted.latestAtMs) : wanted.latestAtMs
  const allowedMs = wanted.isExact ? 0 : (settings.maxAgeMs ?? 0)
  if (view.globalAtMs >= Math.max(dueMs - allowedMs, write.globalCommitAtMs)) return true
  const { owned } = destinations.watch(server.address, upstream.options.login)
  return owned.some((range) => rangeContains(range, destinations.homeKey))
}

function statementFacts(session: RoutedSession, subject: Subject, sinceMs: number, nowMs: number): Facts['statement'] {
  const { statement, analyzed, view } = subject
  const { isAtomic, rewinds, worksAfterRewind, afterEnd } = statement.shape
  const { localTables } = session.destinations.catalog.forSessions
  const isQuery = session.client.reader.type === CLIENT.query
  return {
    isQuery,
    // The rows of a portal or a cursor are fetched later, perhaps under other settings.
    isReadLater: !isQuery || analyzed.analysis.opensCursor !== undefined,
    isAtomic,
    takesSnapshot: () => takesSnapshot(statement, analyzed.analysis),
    isInBlock: () => isInBlock(session, statement),
    isRejected: isRejected(session, statement),
    canTakeOwnedRows: subject.ownedSql !== undefined,
    // The text has ROLLBACK TO. The next two say whether it has further work after that, or after its COMMIT or ROLLBACK.
    rewinds,
    worksAfterRewind,
    worksAfterEnd: afterEnd === 'work',
    // Set if the text only takes or releases advisory locks.
    lock: session.locks.statement,
    // `holdMs` is the longest wait. A statement is overdue after that time, or sooner if an owner is known to be down.
    hasWaitedFully: nowMs - sinceMs > session.upstream.options.holdMs,
    isOverdue: () => view !== undefined && isOverdue(session, view, sinceMs),
    onlyEnds: () => session.watch.ending() !== undefined && afterEnd !== 'work',
    // A local table is one that is not replicated.
    usesLocalTable: () => analyzed.analysis.localNames?.some((name) => localTables.has(asBytes(name))) === true,
  }
}
