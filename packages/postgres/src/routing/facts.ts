// The input of `route` (`route.ts`), which decides where a statement runs, besides the analysis of the statement's text. The
// proxy fills these facts in from a real session, and a forecast from an imagined one. A fact that is costly to compute is a
// function, which changes nothing.
//
// Each tenant has one owner, the only database that may write it; triggers (the fence) enforce that. Other databases may have a
// replicated copy, which lags. The home is the database that owns the global tables. A replay rolls a transaction back, and sends
// its messages to another database. A session names a tenant, as by `SET LOCAL meridian.key = 42`, to run at its owner. The
// proxy's checks keep statements from using a copy that is incomplete or too old.

import type { Key } from '@meridian/topology'
import type { StatementAnalysis } from '../statements/analysis.ts'
import type { PerDatabase } from '../statements/effects.ts'
import type { LockStatement } from '../statements/lock-statement.ts'

export interface Facts {
  readonly session: SessionFacts
  readonly transaction: TransactionFacts
  readonly database: DatabaseFacts
  readonly statement: StatementFacts
  readonly answers: Answers
}

interface SessionFacts {
  /** The session or its transaction has named a tenant. */
  readonly hasTenant: boolean
  /** The session has named a tenant that outlasts the transaction. */
  readonly hasLastingTenant: boolean
  /** The session may have state that cannot move to another database, such as temporary tables. */
  readonly mayHaveObstacles: boolean
  /** The session's lock connection, a second connection to the home, holds advisory locks, or has done so in this transaction. */
  readonly usesLockConnection: boolean
  /** The lock connection holds advisory locks now. */
  readonly holdsLocksAtHome: boolean
  /** If this is false, the settings below may be out of date. */
  readonly areSettingsKnown: boolean
  /** `meridian.max_age`, the age that the session allows a copy to have, is a valid time. */
  readonly hasValidMaxAge: boolean
  /** The session has not allowed older rows by that setting, so it must see every commit from before its statement arrived. */
  readonly isExact: boolean
  readonly isSerializable: boolean
  /** All statements of the transaction read one snapshot, as under REPEATABLE READ. */
  readonly keepsSnapshot: boolean
  /** `meridian.rows` is `owned`: the session deals with the rows of this database only. */
  readonly keepsToOwned: boolean
  /**
   * `meridian.regional`: the features, such as advisory locks or NOTIFY, that need to work only among this database's sessions.
   */
  readonly regional: readonly PerDatabase[]
}

export interface TransactionFacts {
  /** A transaction is open in the database. Otherwise the statement begins its transaction. */
  readonly isOpen: boolean
  /** The database has answered every message so far. */
  readonly isAnswered: boolean
  /** After an error, the database rejects statements until a ROLLBACK or a Sync. */
  readonly hasFailed: boolean
  readonly isReplaying: boolean
  /** The transaction is open and has not failed, and the proxy is free to roll it back and begin it again. */
  readonly mayBeginAgain: boolean
  /**
   * The transaction is routed by a tenant of its own: it has named one, as by `SET LOCAL meridian.key = 42`, or the proxy has
   * chosen one for it, as for `UPDATE ... WHERE tenant = 42`.
   */
  readonly isDiverted: boolean
  /**
   * The transaction is in a database that the client has not asked for: the proxy has led it to another owner for that UPDATE, or
   * to the home for a global write. Following a `SET LOCAL` does not count.
   */
  readonly isAway: boolean
  /**
   * The transaction has left a database that lacks some tenants. It may now read even its own region's tenants from a copy, so
   * that copy must have their latest commits.
   */
  readonly isForwarded: boolean
  /** The proxy has sent a write to a database whose fence refused it, and has then replayed the transaction elsewhere. */
  readonly wasRerouted: boolean
  /** The proxy has foreseen that refusal for a global write, and has replayed the transaction at the home without trying. */
  readonly wasSentHome: boolean
  /** How often the transaction has changed its database. */
  readonly hops: number
  /** The transaction has come here because it is this owner's turn to give work to its statement with SKIP LOCKED. */
  readonly isTakingTurn: boolean
  /** What an earlier statement has tied to the region, as a phrase that continues "this transaction", such as `uses NOTIFY`. */
  readonly regional: string | undefined
  /** A statement has locked rows or changed a role in this database. */
  readonly hasLocked: boolean
  /** A command tag has shown that rows were changed. */
  readonly hasWritten: boolean
  /** A statement may have changed tenant rows in this database, also in WITH or in a function, which no command tag shows. */
  readonly mayHaveWritten: boolean
  readonly hasWrittenGlobal: boolean
  /** The transaction has written nothing but global rows, and can write them again in any database. */
  readonly hasWrittenOnlyGlobal: boolean
  /** The transaction runs in another database than the one in which its session would run COMMIT PREPARED. */
  isApartFromSession(): boolean
  /** Going to the owner of this tenant would bring the transaction back to the database from which the proxy has led it away. */
  returnsBy(key: Key): boolean
  /** A replay could not fail: it would repeat no statement whose result has told the client anything about rows. */
  isReplayCertain(): boolean
  /** A statement of the client has taken or used the transaction's snapshot. */
  readonly hasUsedSnapshot: boolean
  /** The transaction keeps a snapshot that was taken while the copy was older than the session allows. */
  hasOldSnapshot(): boolean
  /** The transaction keeps a snapshot that was taken before the copy was known to have the latest commits (`hasLatest`). */
  hasEarlySnapshot(): boolean
  /** The transaction keeps a snapshot that was taken before the database had the global rows that it must see. */
  lacksGlobalRows(): boolean
  /**
   * The transaction may begin again for a newer snapshot, which it does only once. It has not used its snapshot, or belongs to
   * an exact session and has locked no row and shown no generated value. The replay then has to get the same results.
   */
  mayRenewSnapshot(): boolean
  /** If the fence refused this statement for a global write, the proxy would certainly replay the transaction at the home. */
  wouldReplayAtHome(): boolean
}

/** The database in which the statement is about to run. The proxy polls it for the state of its copy. */
interface DatabaseFacts {
  /**
   * What the last poll has found, if there was one:
   *
   * - `owner`: the database owns every range of tenants, though one may be frozen (paused) for a move.
   * - `complete`: it has a copy of all tenants that it does not own.
   * - `coming`: it has or is getting such a copy, but some part does not follow its owner now.
   * - `absent`: it keeps no copy of some tenants.
   */
  readonly state: 'owner' | 'complete' | 'coming' | 'absent' | undefined
  /** The database owns every tenant, and no move has begun. */
  readonly ownsAll: boolean
  /** Whether the proxy's checks are switched on. If not, statements are only counted. */
  readonly hasChecks: boolean
  /** This is the reading database, in which the proxy runs sessions without a tenant. */
  readonly isReading: boolean
  /**
   * The proxy's catalog, its cached description of the schema by which it has analyzed the statement, is known to be up to
   * date.
   */
  readonly isCatalogFresh: boolean
  /** The database has been paused, as for a migration, and the catalog has not been compared with the schema since. */
  readonly isCatalogOlderThanPause: boolean
  /** The last poll was sent after the statement had arrived. */
  readonly hasPolled: boolean
  /**
   * The copy has every commit from before the statement arrived. If an exact session keeps a snapshot, the first statement of
   * its transaction counts, as in PostgreSQL.
   */
  readonly hasLatest: boolean
  /** The database and the transaction's snapshot have every acknowledged global write, so no session needs to wait for one. */
  readonly hasGlobalRight: boolean
  /** The database has the global rows that this session must see, with or without that right. */
  hasGlobalRows(): boolean
  /** The home has not answered for some seconds, or no database is the home. */
  isHomeSilent(): boolean
  /** The copy may lack commits from before the session got its last advisory lock. */
  readonly isOlderThanLock: boolean
  /** Undefined while no home is known. */
  isHome(): boolean | undefined
  /** The copy is complete, and young enough for this session. An exact session also needs `hasLatest` to read it. */
  isCurrent(): boolean
  /** A recent poll has found the copy complete and within the default age, so it follows all other databases. */
  isFollowing(): boolean
  /** The database has the rows of the tenant that the session or its transaction has named. */
  hasNamedTenant(): boolean
  /** Whether all, some or none of the owners keep a copy of every tenant. */
  completeOwners(): 'all' | 'some' | 'none'
  /** Some owner of tenants has a database at the moment. */
  hasOwners(): boolean
  /** The copy is complete, and follows a single other owner. */
  hasOneSource(): boolean
  /** The state of another owner's copy of all tenants. Undefined if there is none. */
  completeCopy(): 'current' | 'late' | undefined
}

/** The client's message, which is a Query or a Bind. */
interface StatementFacts {
  /** The message is a simple Query. */
  readonly isQuery: boolean
  /** The statement's result may be read later: it is a Bind, or opens a cursor. */
  readonly isReadLater: boolean
  /** The text is a single query or data change. */
  readonly isAtomic: boolean
  /** The text may take a snapshot, unlike BEGIN or SET. */
  takesSnapshot(): boolean
  /** Further statements may follow in the same transaction, which has a BEGIN or is a batch of several. */
  isInBlock(): boolean
  /** The database is certain to reject the statement, because its transaction has failed. */
  readonly isRejected: boolean
  /** The statement takes rows by SKIP LOCKED, and the proxy can make it skip the rows of other owners too. */
  readonly canTakeOwnedRows: boolean
  /** The text returns to a savepoint. */
  readonly rewinds: boolean
  /** The text has further statements after ROLLBACK TO, or after the end of the transaction. */
  readonly worksAfterRewind: boolean
  readonly worksAfterEnd: boolean
  /** Set if the text only takes or releases advisory locks. */
  readonly lock: LockStatement | undefined
  /** The statement has waited for the whole hold time, the longest that the proxy lets a statement wait before it fails. */
  readonly hasWaitedFully: boolean
  /** The statement has waited for the whole hold time, or briefly for a region that is known to be down. */
  isOverdue(): boolean
  /** The text ends the transaction, and does nothing else. */
  onlyEnds(): boolean
  /** The statement names a local table, which is not replicated. */
  usesLocalTable(): boolean
}

/**
 * Who owns the tenants that a statement names.
 *
 * - `here`: this database. Also if its values can match no row.
 * - `frozen`: this database, but its fence admits no writes at the moment, as during a move.
 * - `elsewhere`: one other database.
 * - `unasked`: it names rows by their keys, whose tenants have not been looked up yet.
 * - `missing`: this database has no row with one of its keys.
 * - `unknown`: it names none, or they have several owners.
 */
export type Owner = 'here' | 'frozen' | 'elsewhere' | 'unasked' | 'missing' | 'unknown'

/**
 * An owner, and the encoded tenant by which a transaction is routed there.
 */
export interface Owned {
  readonly owner: Owner
  readonly key?: Key | undefined
}

/**
 * Probes are queries with a statement's own conditions, which find the tenants whose rows it can reach. They run only in the
 * statement's database, or at the other owners too.
 */
export type ProbeExtent = 'local' | 'remote'

/**
 * A database that has the rows of some tenants, as their owner or a standby. If it is the statement's database, it is `current`
 * once it is known to have all their commits from before the statement arrived, and `unproven` until then. Another is given by a
 * tenant that it owns.
 */
export type Holder = 'current' | 'unproven' | { readonly key: Key }

/** What the statement's values and the database have told so far. While an answer is undefined, `route` may ask for it. */
interface Answers {
  /** The analysis under the session's settings, which may confine the statement, as under row-level security. */
  underSettings(): StatementAnalysis | undefined
  /** Whether a statement, or one part of it (its write or its read), names no other tenant than that of the session. */
  namesOnlySessionTenant(part: StatementAnalysis): boolean
  ownerOf(part: StatementAnalysis): Owned
  /**
   * Which rows the look-ups, the queries that find a key's tenant, can see: `some` under row-level security, and `none` for
   * lack of a privilege.
   */
  readonly visibleRows: 'all' | 'some' | 'none' | undefined
  /** The next owner at which to look for a missing row. `moving`: all have been asked, but some tenants were unavailable. */
  readonly nextOwner: Owned | 'moving' | undefined
  /**
   * The owner of the tenants that the probes have found. `isConclusive` is false if the probes could not narrow the tenants
   * down.
   */
  probed(extent: ProbeExtent): (Owned & { readonly isConclusive: boolean }) | undefined
  /**
   * An owner that has all tenants that the statement's values name or, with `extent`, that those probes have found. Undefined if
   * the tenants are not all known, or no owner has them.
   */
  holderOf(part: StatementAnalysis, extent: ProbeExtent | undefined): Holder | undefined
  /** One of the owners at which probes have found work for a statement with SKIP LOCKED, or `here` if none has any. */
  readonly turn: Owned | undefined
  /** The session's state that cannot move, in words. */
  readonly obstacles: readonly string[] | undefined
  /**
   * Of the per-database features that the statement may or may not use (`possibleUses`), those that a query has not ruled out.
   */
  readonly confirmedUses: readonly PerDatabase[] | undefined
  /**
   * The statement's DDL changes only temporary relations, and so not the schema that all databases share. For example, the name
   * in `DROP TABLE t` means a temporary table, which hides (shadows) any permanent `t`.
   */
  readonly isShadowed: boolean | undefined
  /** The session keeps its advisory locks on its own connection, because it has some there, or has asked for that. */
  readonly keepsOwnLocks: boolean | undefined
}

/**
 * One part of a statement, with the facts and with the owner of its rows as far as that is known. Most statements are one part.
 * One that writes a known tenant and reads all tenants has two: the write and the read.
 */
export interface Situation extends Owned {
  readonly analysis: StatementAnalysis
  readonly facts: Facts
  /** The state of another owner's copy of all tenants, if this database lacks rows that the statement may need. */
  readonly completeCopy?: 'current' | 'late' | undefined
  /** The session is known to have state that cannot move. */
  readonly hasObstacles?: boolean
}

/** Whether the session's statements must see every commit that was acknowledged before they arrived. */
export const readsExactly = (facts: Facts): boolean => facts.session.isExact && facts.database.hasChecks

/**
 * Whether a statement calls `meridian.owns`, which tells whether the running database owns a tenant, and would get its answer
 * from the wrong database: the transaction has left its own, or would have to because that lacks tenants.
 */
export const asksOwnership = ({ analysis, facts }: Situation): boolean =>
  analysis.callsOwns === true && (facts.transaction.isForwarded || facts.database.state === 'absent')

/**
 * Returns the state of the copy of other owners' tenants that the statement may use in this database: `late` if it lags or is
 * still being built, and `absent` if it lacks tenants for good, or the statement may not use it.
 */
export function copyFor(at: Situation): 'current' | 'late' | 'absent' {
  if (asksOwnership(at)) return 'absent'
  const { database } = at.facts
  return database.isCurrent() ? 'current' : database.state === 'absent' ? 'absent' : 'late'
}
