// The router of one client session, which decides in which database each statement runs. It keeps the session from getting wrong
// results from a replicated copy, such as `DELETE 0` for a row that has not arrived yet. The code in `session/` calls, in this
// order: `admit` before each statement, `sent` when the statement leaves, `mayPass` and `noteResponse` for each response,
// `commitWait` at the end of the transaction, and `finish`. From these calls the router keeps the records by which `admit.ts`
// routes the next statement.
//
// The reading database is where this proxy's sessions without a tenant run. The fence is a database's check that refuses writes
// to tenants that it does not own. A look-up is a query for the tenant of a row that a statement names by its key.

import { mayReadGlobalRows, usesOf } from '@meridian/postgres/routing'
import type { Route } from '@meridian/postgres/routing'
import { namedBy } from '@meridian/postgres/statements'
import type { AnalyzedText, StatementAnalysis } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import { SERVER } from '../wire/messages.ts'
import { INCOMPLETE, RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { admit } from './admit.ts'
import type { Admitted } from './admit.ts'
import { isUtf8 } from './facts/catalog.ts'
import { boundOf, namesOnly } from './facts/owners.ts'
import { PendingStatement } from './facts/pending-statement.ts'
import { SettingValues } from './facts/setting-values.ts'
import { ReadSettings } from './facts/settings.ts'
import { SqlPrepared } from './facts/sql-prepared.ts'
import { TransactionRecord } from './facts/transaction-record.ts'
import { firstStatement } from './first-statement.ts'
import { GuardedAnswers } from './guarded-copy.ts'
import { KeyCheck } from './key-check.ts'
import type { KeyVerdict } from './key-check.ts'
import { OwnerRead } from './owner-read.ts'
import { mayBePipelined } from './pipeline.ts'
import { currentPortal, notePortals, recheckPortals } from './portal-check.ts'
import { RemoteWrite } from './remote-write.ts'
import { ResultGate } from './result-gate.ts'
import type { RoutedSession } from './routed-session.ts'
import type { RouterView } from './router-view.ts'
import { StatementCounter } from './statement-counter.ts'

/** The tags of the commands that run other statements, and do not report what those have written. */
const RUNS_STATEMENTS: ReadonlySet<string> = new Set(['CALL', 'DO', 'EXPLAIN'])

export class SessionRouter implements RouterView {
  readonly session: RoutedSession
  /** The isolation level, and Meridian's own settings. */
  readonly settings: Readonly<ReadSettings> = new ReadSettings()
  /** The values of the application's settings that name a tenant, as under row-level security. */
  readonly values: SettingValues = new SettingValues()
  /** These two track writes and reads outside the reading database. */
  readonly write: Readonly<RemoteWrite> = new RemoteWrite()
  readonly ownerRead: OwnerRead = new OwnerRead()
  /** The texts of SQL PREPARE statements. `expand` puts them before an EXECUTE, so that it can be analyzed. */
  readonly #prepared = new SqlPrepared()
  #transaction = new TransactionRecord()
  #results = new ResultGate()
  #keys = new KeyCheck()
  #counter = new StatementCounter()
  /** One entry for each unanswered write: its look-up, if a single look-up is all that names its tenant. See `refused`. */
  #writing: (string | undefined)[] = []
  readonly guardedAnswers = new GuardedAnswers()
  /** The facts that were fetched for the current statement, and its last verdict. Both are dropped when it is sent. */
  #pending: PendingStatement | undefined
  #admitted: Admitted | undefined
  /** Creates `#pending` on demand, because only some statements need facts to be fetched. */
  readonly #waiting = (): PendingStatement => (this.#pending ??= new PendingStatement(this))

  constructor(session: RoutedSession) {
    this.session = session
  }

  get transaction(): Readonly<TransactionRecord> {
    return this.#transaction
  }

  /**
   * Whether the waiting batch (the client's messages up to a Sync) may be sent to its tenant's new owner during a move, without
   * being routed there first. That is so if it uses only the session's own tenant, or if the proxy's checks of reads are
   * switched off (`isOn`). The analysis is skipped if the present database serves the tenant (`isSettled`), because the batch
   * then stays here.
   */
  get mayGoAhead(): boolean {
    const { tenancy, destinations, server, watch, upstream, client } = this.session
    if (destinations.copyAt(server.address)?.view?.isOn === false) return true
    if (tenancy.current === undefined || upstream.isSettled) return false
    // The proxy asks at the first message of a batch, which may be the Parse before the Bind.
    const { statement, bind } = firstStatement(client.reader, watch)
    const analyzed = statement && destinations.catalog.analyze(statement, server)
    if (statement === undefined || analyzed === undefined) return false
    const { analysis } = analyzed
    // Some statements always need routing: those that use something that each database has for itself, such as advisory locks
    // or unreplicated tables (`localNames`). The values of sequences (`ids`) are exempt.
    if (usesOf(analysis, true).some((use) => use !== 'ids') || analysis.localNames?.length) return false
    // So do those that only the owner of the global tables can serve (`homeOnly`), or that update or delete global rows.
    if (analysis.homeOnly !== undefined || analysis.searchesGlobal === true) return false
    // So do those that read global rows, because the new owner may lack the right to read them.
    if (mayReadGlobalRows(analysis) && destinations.copyAt(server.address)?.view?.globalAtMs !== Infinity) return false
    const bound = bind && boundOf(bind, statement.types, isUtf8(server.parameters))
    return namesOnly(namedBy(analyzed, bound), tenancy.current, destinations)
  }

  /** Whether the batch that begins with the client's current message may be sent behind unanswered transactions. */
  get mayBePipelined(): boolean {
    // A pipelined transaction could not begin again for a newer snapshot.
    const mayRenewSnapshot = this.settings.keepsSnapshot && !this.settings.isSerializable && this.settings.isExact
    return mayBePipelined(this.session, this.#transaction.isAcceptedHere && !mayRenewSnapshot)
  }

  /** Returns the Query to send in place of a COPY FROM that has just been admitted, if any, and expects its responses. */
  takeGuardedQuery(): Buffer | undefined {
    const query = this.#admitted?.guardedQuery
    if (query !== undefined) this.guardedAnswers.expect()
    return query
  }

  /** The text to run in place of a statement with SKIP LOCKED that has just been admitted, if any. It takes only owned rows. */
  get ownedSql(): string | undefined {
    return this.#admitted?.ownedSql
  }

  /** The analysis of the statement that has just been admitted, if its route has needed one. */
  get analyzed(): AnalyzedText | undefined {
    return this.#admitted?.analyzed
  }

  /** Whether the statement that has just been admitted uses no other tenant than that of its session. */
  get usesOnlyNamedTenant(): boolean {
    return this.#admitted?.route?.reason === 'named-tenant'
  }

  /** Decides what becomes of the client's current Query or Bind. The session calls this again after each wait. */
  admit(given: Statement): Admission {
    const { session } = this
    const { upstream, transaction, tenancy, destinations, server } = session
    const statement = this.#prepared.expand(given, session.client.reader)
    if (!session.longTexts.isStatementReady(statement)) return INCOMPLETE
    // The session is in the right database if its transaction has a permit (the right to use it), or one could begin now.
    const isPlaced = transaction.permit !== undefined || upstream.isSettled
    // A statement without a tenant may read any shard, so a move of any shard must wait for this proxy (`usedAll`). A statement
    // with a tenant may write outside the reading database, and its commit must then wait for replication (`noteNamed`).
    if (tenancy.current === undefined) destinations.unused.usedAll()
    else if (!isPlaced || server.address !== destinations.reading.address) this.write.noteNamed(session, statement)
    // This database's state says nothing about a statement that will run in another. So `RUN` here only lets the session go on
    // to move to its tenant's database, where it calls `admit` again before it sends the statement.
    this.#admitted = undefined
    if (!isPlaced) return RUN
    const { admission, analyzed, checksRows } = (this.#admitted = admit(this, statement, this.#waiting))
    this.#counter.routed(this.#admitted, this.settings.keepsSnapshot && !session.exchange.isIdle)
    // `checksRows` means that the route depends on the statement's rows, which it does not in a database that owns all tenants.
    // Only then must the open cursors be checked: a changed setting may make them search for a tenant of another database.
    if (admission.kind !== 'run' || analyzed === undefined || checksRows !== true) return admission
    return recheckPortals(this, this.#transaction.portals?.due(analyzed.analysis))
  }

  /** Decides whether the client's current Execute may run, although settings may have changed since its Bind. */
  admitExecute(): Admission {
    const { portals } = this.#transaction
    if (portals === undefined) return RUN
    const portal = currentPortal(this.session)
    const actions = portals.actionsOf(portal)
    const admission = recheckPortals(this, portals.due(actions, portal))
    if (admission.kind === 'run' && actions.changesSettings === true) {
      portals.noteChange()
      this.values.changed()
    }
    return admission
  }

  /**
   * Notes that a statement goes to the database.
   *
   * @param isRefused the proxy has refused it, and sends a message that must fail in its place
   * @param isRepetition the proxy sends the statement again, to repeat its transaction after a rollback
   */
  sent(statement: Statement, isRefused: boolean, isRepetition: boolean): void {
    const [{ session, settings }, admitted, pending] = [this, this.#admitted, this.#pending]
    this.#admitted = this.#pending = undefined
    // Any analysis counts for the statistics. The records for routing use it only if the statement's rows were checked.
    const counted = admitted?.analyzed?.analysis
    const analysis = admitted?.checksRows === true ? counted : undefined
    // `noteEnded` ends the routing of this statement, and records whether the transaction still only reads, or writes only rows
    // that are owned here. `named` has the tenants and the look-ups that were found in the statement.
    this.#transaction.noteEnded(session, analysis, pending?.named)
    if (!isRepetition) this.#transaction.noteProgress()
    // `values` caches the database's answers, also that some relation does not exist. Any session may create it, so these
    // answers are dropped after each statement with a name that the proxy's schema lacks, and the next one asks again.
    if (analysis?.hasUnknownName === true) this.values.forgetMissing()
    if (!isRefused) {
      notePortals(this.#transaction, statement, analysis && admitted)
      settings.sent(statement, analysis?.changesSettings)
      this.values.sent(statement, analysis)
      this.#prepared.sent(statement)
      // Count a statement that runs here only because the checks of reads are switched off.
      if (admitted?.route?.isUnchecked === true) session.destinations.copyAt(session.server.address)?.countUnchecked()
    }
    if (!isRepetition) this.#counter.sent(session, isRefused)
    // Collect statistics for the dry run of a move. They leave out repetitions, and sessions that deal only with their own
    // database's rows (`meridian.rows = owned`). `regional` lists what the session need not share with other regions, such as
    // locks.
    if (!session.isReplaying && !settings.keepsToOwned) {
      if (counted === undefined) this.#counter.sample(session, this.#prepared.expand(statement), settings.regional)
      else this.#counter.count(session, counted, settings.regional)
    }
    if (analysis !== undefined && !isRefused) this.#noteRuns(statement, analysis, admitted?.route, pending)
  }

  /** Whether the database's next message, which has this type, may be handled now. If not, the session is woken later. */
  mayPass(type: number): boolean {
    return this.#results.mayPass(type, this.session) && this.#keys.mayPass(type, this.session)
  }

  /** Returns what becomes of the database's current message, an error, if an outdated copy may have caused it. */
  takeKeyVerdict(): KeyVerdict | undefined {
    return this.#keys.takeVerdict()
  }

  /** Notes each response of the database. @param detail the response's command tag, SQLSTATE or transaction status */
  noteResponse(type: number, detail: string): void {
    const { exchange, recorder, transaction } = this.session
    this.write.noteResponse(type, detail)
    this.#prepared.noteResponse(type, exchange.isAnswered)
    // These command tags do not show whether the statement has written, so the database is asked before the transaction leaves.
    if (type === SERVER.commandComplete && this.#writing.length > 0)
      recorder.mayHideWrite ||=
        RUNS_STATEMENTS.has(detail) || (this.#transaction.mayHaveWritten && detail.startsWith('SELECT'))
    if (type !== SERVER.ready || !exchange.isAnswered) return
    this.#counter.answered()
    this.#writing = []
    // No statement is running any more, so the database may delete replicated rows without spoiling a result.
    transaction.permit?.reads(undefined)
  }

  /**
   * Notes that the fence has refused a row of this tenant. If only one write was under way, the error has revealed the result of
   * its look-up, so the transaction need not run that look-up at the owner.
   */
  refused(tenant: string): void {
    const [lookUp, ...others] = this.#writing
    if (lookUp !== undefined && others.length === 0) this.#transaction.remember(lookUp, tenant)
  }

  /**
   * Whether the response to the transaction's commit may have to wait: for the reading database or, if it writes both a tenant
   * and global tables (`mayBeMixed`), for the owner of those tables.
   */
  get mayCommitWait(): boolean {
    return this.write.mayWait(this.session) || this.write.mayBeMixed
  }

  /** Returns what the last responses of an ended transaction wait for, if it has run outside the reading database. */
  commitWait(): (() => Promise<void>) | undefined {
    return this.write.waitFor(this.session, this.settings.allowsOld)
  }

  /** Resets the transaction's state, once the client knows that it has ended. */
  finish(): void {
    this.#transaction = new TransactionRecord()
    this.#results = new ResultGate()
    this.#keys = new KeyCheck()
    this.#counter = new StatementCounter()
    this.#writing = []
    this.#admitted = this.#pending = undefined
    this.write.clear(this.session.server.address)
    this.ownerRead.clear()
    this.settings.endTransaction()
    this.values.endTransaction()
  }

  /** Notes a statement that runs in a database that does not own every tenant, and sets up the checks that its result needs. */
  #noteRuns(statement: Statement, analysis: StatementAnalysis, route?: Route, pending?: PendingStatement): void {
    const { destinations, server, recorder, transaction } = this.session
    const copy = destinations.copyAt(server.address)
    if (copy?.view === undefined) return
    this.#transaction.noteRuns(statement, analysis, copy.view)
    this.#keys.noteRuns(analysis)
    if (this.write.note(analysis)) {
      const { tenants, lookUps, openIf } = pending?.named ?? {}
      // The children of a global row may have several tenants, so a refused one does not reveal the tenant of its parent.
      const isRevealed = tenants?.length === 0 && lookUps?.length === 1 && openIf === undefined
      this.#writing.push(isRevealed ? lookUps[0] : undefined)
    }
    // The statement must fail if the database purges (deletes) copied rows while it runs, which ends the copy's `era`. It is
    // exempt if it uses no tenant table (`none`), or only the session's own tenant (`named-tenant`), whose rows are no copies.
    if (analysis.reach !== 'none' && copy.view.isOn && route?.reason !== 'named-tenant')
      transaction.permit?.reads(copy.era)
    // A later write may take the transaction to a database that lacks the rows of this read, and so could not repeat it. The
    // route says whether the replay there may skip the read.
    if (route?.mayLeaveOut === true) recorder.mayLeaveOut()
    // Probes are queries of the proxy that have found the statement's tenants. Those may change before the statement takes its
    // snapshot, so its result is held back until the probes have been repeated.
    const confirmation = route?.reliesOnProbes && pending?.confirmationOf(route.reliesOnProbes)
    if (confirmation !== undefined) this.#results.expect(confirmation)
  }
}
