import type { Key } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import type { ScanContext } from '../scan/scan.ts'
import type { Row, ServerConnection, ServerLogin } from '../server-connection.ts'
import type { StatementWatch } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import type { Era } from './copy-watch.ts'

/** The read-only view of a client session that the read checks need, and the few things that they ask the session to do. */
export interface CheckedSession {
  readonly destinations: Destinations
  /** The connection to the session's present database. */
  readonly server: ServerConnection
  readonly client: { readonly reader: MessageReader }
  readonly watch: StatementWatch
  /** A long or costly statement is ready when a worker thread has scanned its text. */
  readonly longTexts: { isStatementReady(statement: Statement, isCostly?: boolean): boolean; context(): ScanContext }
  /** Whether a second connection holds advisory locks for the session, and the time before which its reads must miss no commit. */
  readonly locks: Readonly<{ isHolding: boolean; floorMs: number }>
  readonly meter: { writesGlobalRows(): void } | undefined
  readonly ended: { readonly signal: AbortSignal }
  /** Messages pass in both directions, and the proxy is doing nothing else. */
  readonly isPassing: boolean
  /** The transaction was rolled back in one database, and its messages are being sent to another. */
  readonly isReplaying: boolean
  /** After an error, the database ignores statements until a ROLLBACK or a Sync. */
  readonly hasFailed: boolean
  /** The state of the wire protocol. `status` is that of the last ReadyForQuery. */
  readonly exchange: Readonly<{ status: number; isAnswered: boolean; isIdle: boolean; isRunningBatch: boolean }>
  /** The transaction's tenant, whether it is routed apart from its session, and whether the proxy has led it away unasked. */
  readonly tenancy: Readonly<{ current: Key | undefined; isDiverted: boolean; isVisiting: boolean }> & {
    /** The session's own tenant. */
    readonly key: Key | undefined
    isAwayFrom(key: Key | undefined): boolean
  }
  /** The key by which the session is routed, and whether the session has reached the database that owns the key. */
  readonly upstream: Readonly<{
    key: Key | undefined
    isSettled: boolean
    isOwnedElsewhere(key: Key): boolean
    options: Readonly<{ login: ServerLogin; holdMs: number }>
  }>
  /** How often a refused write has sent the transaction to another database, and whether the transaction has changed rows. */
  readonly recorder: Readonly<{ reroutes: number; hasWritten: boolean; isKept: boolean }> & {
    /** A statement may have changed tenant rows, and its command tag does not tell. */
    mayHideWrite: boolean
    /** Notes that a replay need not repeat the read that was just sent. */
    mayLeaveOut(): void
  }
  readonly transaction: {
    readonly hasSent: boolean
    readonly globalWrite: { readonly table: string | undefined; readonly mayBeReplayed: boolean }
    readonly permit: { reads(era: Era | undefined): void; lose(why: string): void } | undefined
  }
  /** Runs one round trip to the database under a time limit. */
  step<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T>
  /** Notes that the session uses advisory locks or notifications at the home, the database that owns the global tables. */
  noteHomeUse(): void
  /** Waits until the home, which owns `key`, has applied the present database's commits. Returns false if that takes too long. */
  isHomeCurrent(key: Key): Promise<boolean>
  /** Asks the present database for its node name and for an LSN that covers the session's last commit. */
  askReceipt(): Promise<Row>
}
