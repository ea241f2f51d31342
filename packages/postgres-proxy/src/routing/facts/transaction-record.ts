// What a session's router (`routing/session-router.ts`) has learned about one transaction, from which it routes the next
// statement. The record outlives a replay, in which the proxy rolls the transaction back and runs it again in another database. A
// look-up is a query for the tenant of a row that a statement names by its key. A copy is a database's replica of other owners'
// tenants. The home is the database that owns the global tables.

import { systemClock } from '@meridian/loop'
import type { Named, StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../../sql/statements.ts'
import { isAcceptedHere, mayRunAgain, onlyReads } from '../harmless.ts'
import { OpenPortals } from '../open-portals.ts'
import type { RoutedSession } from '../routed-session.ts'
import type { CopyView } from './copy-watch.ts'
import { OwnerSearch } from './owner-search.ts'

/** How many look-ups a transaction remembers. */
const FOUND_MAX = 1_000

const NEEDS_SNAPSHOT = /\b(?:select|table|values|insert|update|delete|merge|copy|call|do|execute|prepare)\b/i

/** A query or data change (`isAtomic`) takes the snapshot, and so does any other text that may contain one. */
export const takesSnapshot = ({ shape }: Statement, analysis: StatementAnalysis): boolean =>
  shape.isAtomic || analysis.reach !== 'none' || NEEDS_SNAPSHOT.test(analysis.shape)

export class TransactionRecord {
  /**
   * How often the transaction has changed its database. Routing limits this, so that no transaction goes back and forth forever.
   */
  hops = 0
  /** What ties the transaction to its region, such as `uses NOTIFY`. */
  regional: string | undefined
  /** A statement has locked rows or changed a role. Routing then keeps the transaction here, because a replay would undo that. */
  hasLocked = false
  /** No statement so far may have changed or locked anything. */
  onlyReads = true
  /** Every statement so far may run again in this database, as for a newer snapshot. */
  mayRunAgain = true
  /** No statement so far can write a row that this database does not own, which would force a replay in another. */
  isAcceptedHere = true
  /** A statement may have changed rows in this database, also in WITH or in a function, which no command tag shows. */
  mayHaveWritten = false
  /**
   * How recent the copy was when the transaction may have taken its first snapshot. Under REPEATABLE READ, the transaction sees
   * no later rows, even if the copy catches up.
   */
  snapshot: { readonly view: CopyView; readonly atMs: number } | undefined
  /** When the client's first statement that takes a snapshot arrived. Under REPEATABLE READ, no later commit need be seen. */
  snapshotDueMs: number | undefined
  /** A statement of the client has used the snapshot. */
  hasUsedSnapshot = false
  /** The transaction has begun again for a newer snapshot, which it does only once. */
  hasRenewedSnapshot = false
  /**
   * When the transaction began to use its first database. Routing compares a copy's age with this time, so that the transaction
   * does not miss commits from before it began.
   */
  sinceMs = -Infinity
  /**
   * When the client's last statement arrived, for a statement that needs all commits from before it. A replay keeps this time,
   * because the client has sent nothing new.
   */
  arrivedAtMs: number | undefined
  /**
   * The proxy has replayed the transaction at the home for a global write, without waiting for its database to refuse that
   * write. The proxy has then waited for the home to catch up, so the transaction may read its own tenant from the home's copy.
   */
  wasSentHome = false
  /**
   * The transaction has left a database that lacks some tenants. It may now read even its own region's tenants from a copy, and
   * must not miss their latest commits. So routing waits for that copy to catch up: under READ COMMITTED, before each
   * statement.
   */
  isForwarded = false
  /** The database that the client's current statement leaves, because it is another owner's turn to serve its SKIP LOCKED. */
  leavesForTurn: string | undefined
  portals: OpenPortals | undefined
  #address: string | undefined
  #found: Map<string, string> | undefined
  #search: OwnerSearch | undefined

  /** The results of look-ups in a current copy, which need not be repeated at the owner. */
  get found(): ReadonlyMap<string, string> | undefined {
    return this.#found
  }

  /** The search for a row in one owner after the other. */
  get search(): OwnerSearch {
    return (this.#search ??= new OwnerSearch())
  }

  /** Notes a statement that arrived at `sinceMs`. Returns whether the transaction is new to the session's present database. */
  arrive({ server, tenancy, isReplaying }: RoutedSession, sinceMs: number): boolean {
    if (!isReplaying || this.arrivedAtMs === undefined) this.arrivedAtMs = sinceMs
    if (this.#address === server.address) return false
    if (this.#address === undefined) this.sinceMs = sinceMs
    // A change of the database counts as a hop only if the proxy has chosen it: the client has named no tenant, or the proxy
    // has led the transaction away from that tenant's database (`isVisiting`).
    else if (tenancy.current === undefined || tenancy.isVisiting) this.hops++
    this.#address = server.address
    this.hasLocked = this.mayHaveWritten = false
    this.portals = this.snapshot = undefined
    return true
  }

  /** Notes a statement that has left the proxy, or was refused. @param named its tenants */
  noteEnded(session: RoutedSession, analysis: StatementAnalysis | undefined, named: Named | undefined): void {
    this.onlyReads &&= onlyReads(analysis)
    this.mayRunAgain &&= mayRunAgain(analysis)
    this.isAcceptedHere &&= isAcceptedHere(session, analysis, named)
    this.#search?.end(named)
  }

  /**
   * Notes a statement that is not a repetition by a replay. After `isForwarded`, reads may alternate between owners, so the
   * limit of hops applies to each statement instead of the whole transaction.
   */
  noteProgress(): void {
    if (this.isForwarded) this.hops = 0
    this.leavesForTurn = undefined
  }

  /**
   * Notes a statement that is about to be routed.
   *
   * @param view given if the database has got a Parse, which may have taken the snapshot
   */
  noteRouted(statement: Statement, analysis: StatementAnalysis, view: CopyView | undefined): void {
    if (!takesSnapshot(statement, analysis)) return
    this.snapshotDueMs ??= this.arrivedAtMs
    if (view !== undefined) this.noteSnapshot(view)
  }

  /** Notes a statement that the database will run. */
  noteRuns(statement: Statement, analysis: StatementAnalysis, view: CopyView): void {
    if (takesSnapshot(statement, analysis)) this.useSnapshot(view)
    this.regional ??= analysis.regional
    this.mayHaveWritten ||= analysis.writes.has('tenant')
    this.hasLocked ||= analysis.locks.size > 0 || analysis.changesRoles === true
  }

  /** Notes that the transaction may take its snapshot now. */
  noteSnapshot(view: CopyView): void {
    this.snapshot ??= { view, atMs: systemClock.nowMs() }
  }

  /** Notes that the transaction takes its snapshot now, and will depend on that. */
  useSnapshot(view: CopyView): void {
    this.noteSnapshot(view)
    this.hasUsedSnapshot = true
  }

  renewSnapshot(): void {
    this.snapshot = undefined
    this.hasRenewedSnapshot = true
  }

  noteTurn(address: string): void {
    this.leavesForTurn = address
  }

  noteForwarded(): void {
    this.isForwarded = true
  }

  /** @param isReplayed the transaction had begun */
  noteSentHome(isReplayed: boolean): void {
    this.wasSentHome = isReplayed
  }

  /** Returns `portals`, and creates it at the first cursor or portal. */
  openPortals(): OpenPortals {
    return (this.portals ??= new OpenPortals())
  }

  /** Stores the tenant that a look-up has found, for the later statements of the transaction. */
  remember(lookUp: string, tenant: string | undefined): void {
    this.#found ??= new Map()
    if (tenant !== undefined && this.#found.size < FOUND_MAX) this.#found.set(lookUp, tenant)
  }
}
