// Plays one statement through the proxy's own routing function, in an imagined cluster of two healthy databases: the session's
// `own` and one `other`. `need.ts` uses such trials to learn what a placement of tenants would do to the statement, such as
// whether `UPDATE orders ...` still works after its tenant has moved. No SQL is run.
//
// A tenant's owner is the one database that may write it, and the home is the database that writes global rows. Pins are the
// values that confine a statement to certain tenants. Its `reach` is `open` if it may use any tenant.

import type { Facts, Owned, ProbeExtent } from '../routing/facts.ts'
import type { Route } from '../routing/outcomes.ts'
import { mayGo } from '../routing/pinning.ts'
import { route } from '../routing/route.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'
import type { PerDatabase } from '../statements/effects.ts'
import { lockStatementIn } from '../statements/lock-statement.ts'
import type { ProbePlan } from '../statements/probe-plan.ts'

type Database = 'own' | 'other'

export interface Placement {
  /** The owner of the rows that the statement writes, locks or selects. */
  readonly tenantAt: Database
  readonly homeAt: Database
  /** The databases that have a copy of all tenants. */
  readonly complete: readonly Database[]
  /** The session's tenant has led it out of its proxy's region. */
  readonly isOutsideRegion?: boolean
  /** The session's database counts as the owner of all tenants, so that only the place of the home matters. */
  readonly ownsAll?: boolean
}

/** The session of a statement, and what its transaction has done before. */
export interface Circumstances {
  /** The session has named a tenant. A confined statement is then assumed to use only that. */
  readonly hasTenant: boolean
  /** The things, such as advisory locks, that the session is content to share only within its region. */
  readonly regional: readonly PerDatabase[]
  /**
   * What earlier statements have bound the transaction to: the session's database (`regional`, as after NOTIFY), or the `home` or
   * its `tenant`'s owner, by locking or writing rows there.
   */
  readonly bond?: 'regional' | 'home' | 'tenant' | undefined
}

export interface Outcome {
  readonly isRefused: boolean
  /** The route, if the proxy itself refuses the statement, and not the triggers of a database. */
  readonly refusal?: Extract<Route, { kind: 'refuse' }>
  /** The statement was forwarded to a complete copy, or other databases had to be asked for its rows. */
  readonly needsOthers?: boolean
}

/** Where the transaction is, and what the proxy has asked there. */
interface Position {
  readonly database: Database
  /** How often the transaction has changed its database. */
  readonly hops: number
  /** A database's triggers have refused a write, and the proxy has replayed the transaction here. */
  readonly wasRerouted: boolean
  /** The kinds of questions that the routing function has had answered in this database, such as `probes`. */
  readonly asked: readonly string[]
}

/**
 * Probes are queries with a statement's own conditions, by which the proxy finds its tenants. This returns where they are
 * likely to find them: `local` if global rows lead to the tenants, and `remote` if the other owners must be asked.
 *
 * Rows can change after the probes, so the proxy confirms their result afterwards. But a write outside a transaction block has
 * committed by then. So this returns undefined for a write, unless it writes only tenant rows, and reads none except to write
 * them (`hasOnlyTarget`). A row that such a write misses changes nothing about the others.
 */
export const selectionOf = ({ probePlan, writes }: StatementAnalysis): ProbePlan['selection'] =>
  writes.size === 0 || (writes.size === 1 && probePlan?.hasOnlyTarget === true) ? probePlan?.selection : undefined

/**
 * Follows a statement from database to database, until it has run or is refused. The loop acts as the proxy would: it calls
 * `route`, answers an `ask`, changes the database for a `go`, and for a `run` predicts what the database's triggers would do.
 */
export function tryOut(analysis: StatementAnalysis, circumstances: Circumstances, placement: Placement): Outcome {
  const { bond } = circumstances
  const start = bond === 'tenant' ? placement.tenantAt : bond === 'home' ? placement.homeAt : 'own'
  const destinations = {
    owner: placement.tenantAt,
    home: placement.homeAt,
    'session-database': 'own',
    'complete-copy': 'other',
  } as const
  let position: Position = { database: start, hops: 0, wasRerouted: false, asked: [] }
  let needsOthers = false
  for (;;) {
    const facts = factsOf(analysis, circumstances, placement, position)
    const next = route(analysis, facts)
    if (next.kind === 'refuse') return { isRefused: true, refusal: next }
    // Nothing lags in a trial, so a wait would never end.
    if (next.kind === 'wait') return { isRefused: true }
    if (next.kind === 'ask') {
      // A question needs other databases, unless local probes answer it and the tenant is here too. Probes do not count for a
      // statement with `targetPins`, which names the tenants that it writes, but may read any.
      const findsLocally = selectionOf(analysis) === 'local' && analysis.targetPins === undefined
      needsOthers ||= !findsLocally || position.database !== placement.tenantAt
      position = { ...position, asked: [...position.asked, next.reason] }
    } else if (next.kind === 'go') {
      // Neither moves the transaction: advisory locks are taken on a second connection, or it begins again in the same database.
      if (next.to === 'lock-connection' || next.to === 'new-snapshot') return { isRefused: false }
      needsOthers ||= next.to === 'complete-copy'
      position = { database: destinations[next.to], hops: position.hops + 1, wasRerouted: false, asked: [] }
    } else {
      const verdict = fenceVerdict(analysis, facts, placement, position.database)
      if (verdict === 'accepted' || verdict === 'refused') return { isRefused: verdict === 'refused', needsOthers }
      position = { database: verdict, hops: position.hops + 1, wasRerouted: true, asked: [] }
    }
  }
}

/**
 * Returns what becomes of a statement that the proxy lets run. The triggers of a database (its fence) refuse rows that it does
 * not own, and the proxy then replays the transaction at their owner if it can.
 */
function fenceVerdict(
  analysis: StatementAnalysis,
  facts: Facts,
  { tenantAt, homeAt, ownsAll }: Placement,
  database: Database,
): 'accepted' | 'refused' | Database {
  const { writes, locks, copyTenant } = analysis
  const at = { analysis, facts, owner: 'unknown' } as const
  // `mayGo` says whether the transaction is free to be replayed there. A COPY FROM, which has `copyTenant`, never is.
  if (writes.has('tenant') && database !== tenantAt)
    return copyTenant === undefined && mayGo(at, 'owner') ? tenantAt : 'refused'
  // A session with a tenant may write global rows in its own database. `transaction-needs.ts` reports that need separately.
  if (!writes.has('global') || database === homeAt || (facts.session.hasTenant && database === 'own')) return 'accepted'
  // Global rows must be written at the home, and a statement that also writes or locks a tenant cannot leave its owner for that.
  const holdsTenant = ownsAll !== true && (writes.has('tenant') || locks.has('tenant'))
  return !holdsTenant && mayGo(at, 'home') ? homeAt : 'refused'
}

const [yes, no] = [(): boolean => true, (): boolean => false]

/**
 * Invents what the proxy would know at this point of the trial. The constant facts describe the plain case: a single statement in
 * a sound READ COMMITTED transaction, default settings, and databases that answer and do not lag.
 */
function factsOf(
  analysis: StatementAnalysis,
  { hasTenant, regional, bond }: Circumstances,
  placement: Placement,
  position: Position,
): Facts {
  const { database, hops, wasRerouted } = position
  const isComplete = placement.complete.includes(database)
  return {
    session: {
      hasTenant,
      hasLastingTenant: hasTenant,
      // Obstacles are session state that cannot move. `conditions` has an entry for each table name that the catalog lacks, and
      // such a name is assumed to be a temporary table.
      mayHaveObstacles: (analysis.bySettings?.conditions?.length ?? 0) > 0,
      // The proxy may take the session's advisory locks on a second connection, to the home.
      usesLockConnection: true,
      holdsLocksAtHome: false,
      areSettingsKnown: true,
      hasValidMaxAge: true,
      isExact: true,
      isSerializable: false,
      keepsSnapshot: false,
      // The session has not limited itself to the rows that its database owns.
      keepsToOwned: false,
      regional,
    },
    transaction: {
      isOpen: bond !== undefined,
      isAnswered: true,
      hasFailed: false,
      isReplaying: wasRerouted,
      mayBeginAgain: false,
      // A transaction is diverted once the proxy has chosen a database for it, away while that is not its session's, and
      // forwarded if it has left a database that lacks some tenants.
      isDiverted: hops > 0,
      isAway: database !== 'own',
      isForwarded: hops > 0 && !placement.complete.includes('own'),
      wasRerouted,
      wasSentHome: false,
      hops,
      isTakingTurn: false,
      regional: bond === 'regional' ? 'is tied to its region' : undefined,
      hasLocked: bond === 'home',
      hasWritten: bond === 'tenant',
      mayHaveWritten: bond === 'tenant',
      hasWrittenGlobal: false,
      hasWrittenOnlyGlobal: false,
      isApartFromSession: no,
      returnsBy: no,
      isReplayCertain: no,
      hasUsedSnapshot: bond !== undefined,
      hasOldSnapshot: no,
      hasEarlySnapshot: no,
      lacksGlobalRows: no,
      mayRenewSnapshot: no,
      wouldReplayAtHome: no,
    },
    database: {
      state: isComplete ? 'complete' : 'absent',
      ownsAll: placement.ownsAll === true,
      // The proxy's checks, which keep statements off an incomplete or stale copy, are switched on.
      hasChecks: true,
      // Whether this is the database in which the proxy runs sessions without a tenant.
      isReading: database === 'own' && placement.isOutsideRegion !== true,
      isCatalogFresh: true,
      isCatalogOlderThanPause: false,
      hasPolled: true,
      hasLatest: true,
      hasGlobalRight: true,
      hasGlobalRows: yes,
      isHomeSilent: no,
      isOlderThanLock: false,
      isHome: () => database === placement.homeAt,
      isCurrent: () => isComplete,
      isFollowing: () => isComplete,
      hasNamedTenant: no,
      // How many of the two databases have a copy of all tenants.
      completeOwners: () => (['none', 'some', 'all'] as const)[placement.complete.length] ?? 'all',
      hasOwners: yes,
      hasOneSource: () => isComplete,
      completeCopy: () => (placement.complete.length > 0 ? 'current' : undefined),
    },
    statement: {
      isQuery: true,
      isReadLater: false,
      isAtomic: true,
      takesSnapshot: yes,
      isInBlock: () => bond !== undefined,
      isRejected: false,
      canTakeOwnedRows: analysis.queueTenant !== undefined,
      rewinds: false,
      worksAfterRewind: false,
      worksAfterEnd: false,
      // Set if the statement only takes or releases advisory locks.
      lock: lockStatementIn(analysis.shape),
      hasWaitedFully: false,
      isOverdue: no,
      onlyEnds: no,
      usesLocalTable: () => analysis.writes.has('local') && (analysis.localNames?.length ?? 0) > 0,
    },
    answers: answersOf(analysis, hasTenant, placement, position),
  }
}

/** Invents the answers to the questions that the routing function may ask. */
function answersOf(
  analysis: StatementAnalysis,
  hasTenant: boolean,
  { tenantAt, complete }: Placement,
  { database, asked }: Position,
): Facts['answers'] {
  const owned: Owned = { owner: database === tenantAt ? 'here' : 'elsewhere' }
  const hasRows = database === tenantAt || complete.includes(database)
  const selection = selectionOf(analysis)
  // Probes run in this database (`local`) or at all owners (`remote`). They are conclusive if they reach as far as the selection.
  const probed = (extent: ProbeExtent): Owned & { isConclusive: boolean } =>
    selection === 'local' || selection === extent
      ? { ...owned, isConclusive: true }
      : { owner: 'unknown', isConclusive: false }
  return {
    // Only a session that has named a tenant is known to have the settings that confine its statements.
    underSettings: () => (hasTenant ? { ...analysis, ...analysis.bySettings } : analysis),
    namesOnlySessionTenant: no,
    // Without pins, the statement uses no tenant or inserts new ones. A pin with a `key` is a unique value, as in `where id = 7`,
    // whose tenant only a database with that row can tell.
    ownerOf: ({ reach, pins }) => {
      if (reach === 'open') return { owner: 'unknown' }
      if (pins.length === 0) return { owner: 'here' }
      return hasRows || !pins.some(({ key }) => key) ? owned : { owner: 'missing' }
    },
    // Row-level security hides no row from such a look-up. If the row is missing, `nextOwner` is the database to search next.
    visibleRows: 'all',
    nextOwner: asked.includes('next-owner') ? owned : undefined,
    probed: (extent) => (asked.includes('probes') ? probed(extent) : undefined),
    // The tenant of a trial is one that a database without all tenants lacks, so no partial copy can serve it.
    holderOf: () => undefined,
    turn: asked.includes('probes') ? owned : undefined,
    // This is asked only if `mayHaveObstacles` is true.
    obstacles: ['temporary tables'],
    // Features that the statement only possibly uses are ruled out, its DDL is not on a temporary table (`isShadowed`), and the
    // session does not insist on keeping advisory locks on its own connection.
    confirmedUses: [],
    isShadowed: false,
    keepsOwnLocks: false,
  }
}
