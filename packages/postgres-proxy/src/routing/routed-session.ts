// The interface through which the code in `routing/` sees a client session, so that it need not import `session/`.
// `SessionContext` (`session/context.ts`) implements it. A key is an encoded tenant. The home is the database that owns the
// global tables. A replay rolls a transaction back, and sends its recorded messages to another database.

import type { LockStatement } from '@meridian/postgres/statements'
import type { Key } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import type { ScanContext } from '../scan/scan.ts'
import type { Row, ServerConnection, ServerLogin } from '../server-connection.ts'
import type { StatementWatch } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import type { Admission } from './admission.ts'
import type { Era } from './facts/copy-watch.ts'

/** The session's advisory locks, which a second connection to the home, the database that owns the global tables, can hold. */
interface RoutedLocks {
  /** Set if the client's current statement only takes or releases advisory locks. */
  readonly statement: LockStatement | undefined
  /** The second connection holds locks now. */
  readonly isHolding: boolean
  /** It holds locks, is busy, or has run a statement of this transaction. */
  readonly isInUse: boolean
  /** The session's reads must miss no commit from before this time, at which it got its last lock. */
  readonly floorMs: number
  /** Whether the session's own connection must run the current lock statement. Undefined until `askSettings` has found out. */
  readonly keepsOwnLocks: boolean | undefined
  /** Makes the statement wait while the proxy reads the session's settings that decide `keepsOwnLocks`. */
  askSettings(): Admission
  /** Runs the current lock statement on the second connection. */
  runAtHome(statement: Statement): Admission
  /** Notes that the session's own connection runs the current statement. */
  noteRunsHere(): void
}

/** The read-only view of a client session that its router needs, and the few things that the router asks the session to do. */
export interface RoutedSession {
  /** What all sessions share: the owner of each tenant, the polls of each database, and the catalog. */
  readonly destinations: Destinations
  /** The connection to the session's present database. */
  readonly server: ServerConnection
  readonly client: { readonly reader: MessageReader }
  /** Reads the client's messages for their SQL texts, and for the tenant that they name. */
  readonly watch: StatementWatch
  /**
   * Has worker threads scan SQL texts that are long, or too slow to parse on the main thread (`isCostly`). `isStatementReady`
   * starts the scan, and is false until it has ended.
   */
  readonly longTexts: { isStatementReady(statement: Statement, isCostly?: boolean): boolean; context(): ScanContext }
  readonly locks: RoutedLocks
  /** Gets the reason whenever a statement is sent to another place than its transaction's database. */
  readonly events: { onRoute(reason: string): void }
  /** Measures the latency of the session's transactions, and is told which of them write global tables. */
  readonly meter: { writesGlobalRows(): void } | undefined
  readonly ended: { readonly signal: AbortSignal }
  /** Messages pass in both directions, and the proxy is doing nothing else. */
  readonly isPassing: boolean
  /** The transaction was rolled back in one database, and its messages are being sent to another. */
  readonly isReplaying: boolean
  /** After an error, the database ignores statements until a ROLLBACK or a Sync. */
  readonly hasFailed: boolean
  /**
   * The state of the wire protocol. `status` is that of the last ReadyForQuery. `isAnswered`: no response is outstanding.
   * `isInBatch`: a message was sent since the last Sync, and `isRunningBatch`: a statement has run since. `isIdle`: all is
   * answered, and no statement has begun a transaction.
   */
  readonly exchange: Readonly<{
    status: number
    isAnswered: boolean
    isIdle: boolean
    isInBatch: boolean
    isRunningBatch: boolean
  }>
  /**
   * `current` is the tenant that the client has named for the transaction, or else for the session. For example, in a session
   * without a tenant in eu-west, while us-east owns tenant 42:
   *
   * - After `SET LOCAL meridian.key = 42`, `current` is 42. The transaction `isDiverted`: it is routed by a key of its own.
   * - If the proxy instead sends `UPDATE ... WHERE tenant = 42` to us-east, `current` stays undefined. The transaction is
   *   diverted too, and also `isVisiting`: it is in a database that the client has not asked for.
   */
  readonly tenancy: Readonly<{ current: Key | undefined; isDiverted: boolean; isVisiting: boolean }> & {
    /** The session's own tenant, which outlasts the transaction. It stays undefined in both examples. */
    readonly key: Key | undefined
    /** Whether the transaction is routed to another database than the owner of this key. */
    isAwayFrom(key: Key | undefined): boolean
    /** Whether routing the transaction by this key would end its visit. */
    returnsBy(key: Key): boolean
  }
  /** `key` chooses the session's database now: 42 in both examples above. `isSettled`: the session has reached its owner. */
  readonly upstream: Readonly<{
    key: Key | undefined
    isSettled: boolean
    /**
     * Tells a key that lives in another database from one that is only unavailable during a move. It is true if the session is
     * at the owner of its own key, another database owns the given one, and no move has paused either.
     */
    isOwnedElsewhere(key: Key): boolean
    /** `login` has the session's credentials, and `holdMs` limits how long a statement waits in the proxy. */
    options: Readonly<{ login: ServerLogin; holdMs: number }>
  }>
  /**
   * The recording of the transaction for a replay. `reroutes`: how often a refused write has sent it to another database.
   * `hasWritten`: it has changed rows. `hasParsed`: it has sent a Parse. `isKept`: the recording is complete, so a
   * replay is possible.
   */
  readonly recorder: Readonly<{ reroutes: number; hasWritten: boolean; hasParsed: boolean; isKept: boolean }> & {
    /** A statement may have changed tenant rows, and its command tag does not tell. */
    mayHideWrite: boolean
    /** Lets a replay skip the read that was just sent, because the replay's database may lack the tenants that it reads. */
    mayLeaveOut(): void
  }
  readonly transaction: {
    /** A message of the transaction has gone to the database. */
    readonly hasSent: boolean
    /** `hasBegin`: one of them is a BEGIN. */
    readonly boundaries: { readonly hasBegin: boolean }
    /**
     * `table` is a global table that the transaction has written. `mayBeReplayed`: it can still leave its database after that.
     */
    readonly globalWrite: { readonly table: string | undefined; readonly mayBeReplayed: boolean }
    /**
     * The transaction's right to use its database. `lose` aborts the transaction. `reads` ties a running statement to an era, a
     * period in which the database deletes no replicated rows of other owners. The transaction fails if that era ends first.
     */
    readonly permit: { reads(era: Era | undefined): void; lose(why: string): void } | undefined
  }
  /** Whether a replay would have no results to compare, and so could not fail. No response may be outstanding. */
  isReplayCertain(): boolean
  /** Runs one round trip to the database under a time limit. */
  step<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T>
  /** Notes that the session uses advisory locks or notifications at the home, the database that owns the global tables. */
  noteHomeUse(): void
  /** Waits until the home, which owns `key`, has applied the present database's commits. Returns false if that takes too long. */
  isHomeCurrent(key: Key): Promise<boolean>
  /** Asks the present database for its node name and for an LSN that covers the session's last commit. */
  askReceipt(): Promise<Row>
}
