// Keeps a session from getting wrong results from a replicated copy, such as `DELETE 0` for a row that has not arrived yet.
// Before each statement, `judge` analyzes it, finds the owners of its tenants and the age of the local copy, and has it run,
// wait, go to another database, or fail.
//
// The reading database is where this proxy's sessions without a tenant run. The home owns the global tables. The fence is a
// database's check that refuses writes to tenants that it does not own. A copy lease is a recent poll that found the copy
// complete and current. A look-up is a query for the tenant of a row that a statement names by its key.

import { namedBy, usesOf } from '@meridian/postgres/statements'
import type { Statement } from '../sql/statements.ts'
import { SERVER } from '../wire/messages.ts'
import { RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { isUtf8 } from './catalog.ts'
import { CheckedTransaction, CheckState } from './check-state.ts'
import type { CheckedSession } from './checked-session.ts'
import { remember } from './find-owner.ts'
import { firstStatement } from './first-statement.ts'
import { onlyReads } from './forwarding.ts'
import { boundOf, namesOnly } from './owners.ts'
import { isAcceptedHere, mayBePipelined } from './pipeline.ts'
import { currentPortal, notePortals, recheckPortals } from './portal-check.ts'
import type { RemoteWrite } from './remote-write.ts'
import { judgeRows } from './row-check.ts'
import type { ReadSettings } from './settings.ts'
import { areChecksOn, noteSnapshot } from './situation.ts'
import { SqlPrepared } from './sql-prepared.ts'
import { judgeUses } from './use-check.ts'

/** The tags of the commands that run other statements, and do not report what those have written. */
const RUNS_STATEMENTS: ReadonlySet<string> = new Set(['CALL', 'DO', 'EXPLAIN'])

/** Gathers what `decide` needs to know about the statements of one session, and lets its writes wait for the reading database. */
export class ReadCheck {
  readonly #state: CheckState
  readonly #prepared = new SqlPrepared()

  constructor(session: CheckedSession) {
    this.#state = new CheckState(session)
  }

  /** Whether a statement may run in a database before it is judged there. */
  get mayGoAhead(): boolean {
    const { tenancy, destinations, server, watch } = this.#state.session
    if (destinations.copyAt(server.address)?.view?.isOn === false) return true
    if (tenancy.current === undefined || this.#state.session.upstream.isSettled) return false
    const { reader } = this.#state.session.client
    // The proxy asks at the first message of a batch, which may be the Parse before the Bind.
    const { statement, bind } = firstStatement(reader, watch)
    const analyzed = statement && destinations.catalog.analyze(statement, server)
    if (statement === undefined || analyzed === undefined) return false
    const { analysis } = analyzed
    if (usesOf(analysis, true).some((use) => use !== 'ids') || analysis.localNames?.length) return false
    if (analysis.homeOnly !== undefined || analysis.searchesGlobal === true) return false
    const bound = bind && boundOf(bind, statement.types, isUtf8(server.parameters))
    return namesOnly(namedBy(analyzed, bound), tenancy.current, destinations)
  }

  /** Whether the batch that begins with the client's current message may be sent behind unanswered transactions. */
  get mayBePipelined(): boolean {
    return mayBePipelined(this.#state)
  }

  /** The session's isolation level and related settings, as far as they are known. */
  get settings(): Pick<ReadSettings, 'isKnown' | 'keepsSnapshot' | 'note'> {
    return this.#state.settings
  }

  /** The Query that must be sent in place of the statement that has just been admitted, if any. */
  get guardedQuery(): Buffer | undefined {
    return this.#state.pending?.guardedQuery
  }

  /** Decides what becomes of the client's current statement. The session calls this again after each wait. */
  judge(given: Statement): Admission {
    const statement = this.#prepared.expand(given, this.#state.session.client.reader)
    if (!this.#state.session.longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
    const { upstream, transaction, tenancy, destinations } = this.#state.session
    if (tenancy.current === undefined) destinations.unused.usedAll()
    // A session that has yet to reach its database gets `run`, moves, and is judged again there.
    const isPlaced = transaction.permit !== undefined || upstream.isSettled
    const admission = judgeRows(this.#state, statement, isPlaced)
    if (admission.kind !== 'run' || !isPlaced) return admission
    const analysis = this.#state.pending?.analyzed?.analysis
    const ofCursors = recheckPortals(this.#state, analysis && this.#state.transaction.portals?.due(analysis))
    return ofCursors.kind === 'run' ? judgeUses(this.#state, statement) : ofCursors
  }

  /** Decides whether the client's current Execute may run, although settings may have changed since its Bind. */
  judgeExecute(): Admission {
    const { portals } = this.#state.transaction
    if (portals === undefined) return RUN
    const portal = currentPortal(this.#state)
    const actions = portals.actionsOf(portal)
    const admission = recheckPortals(this.#state, portals.due(actions, portal))
    if (admission.kind === 'run' && actions.changesSettings === true) {
      portals.changes++
      this.#state.values.changed()
    }
    return admission
  }

  /** Notes that a statement goes to the database, or that a failing stand-in does if it is refused. */
  sent(statement: Statement, isRefused: boolean): void {
    const [session, transaction, pending] = [this.#state.session, this.#state.transaction, this.#state.pending]
    this.#state.pending = undefined
    const analysis = pending?.analyzed?.analysis
    transaction.onlyReads &&= onlyReads(analysis)
    transaction.isAcceptedHere &&= isAcceptedHere(session, analysis, pending?.named)
    transaction.search?.end(pending?.named)
    // Reads of different owners may alternate, so only the hops for one statement are limited.
    if (transaction.isForwarded && !session.isReplaying) transaction.hops = 0
    if (analysis?.hasUnknownName === true) this.#state.values.forgetMissing()
    if (!isRefused) {
      notePortals(this.#state, statement, pending)
      this.#state.settings.sent(statement, analysis?.changesSettings)
      this.#state.values.sent(statement, analysis)
      this.#prepared.sent(statement)
    }
    const { destinations, server } = session
    const { regional } = this.#state.settings
    if (pending?.isUnchecked === true && !isRefused) destinations.copyAt(server.address)?.countUnchecked()
    if (!session.isReplaying && !this.#state.settings.keepsToOwned) {
      const counted = analysis ?? pending?.perDatabase?.analysis
      if (counted === undefined) transaction.counter.sample(session, this.#prepared.expand(statement), regional)
      else transaction.counter.count(session, counted, regional)
    }
    const copy = destinations.copyAt(server.address)
    if (analysis === undefined || copy?.view === undefined || isRefused) return
    if (statement.shape.isAtomic || analysis.reach !== 'none') noteSnapshot(this.#state, copy.view)
    transaction.isSnapshotFinal ||= statement.shape.isAtomic || analysis.reach !== 'none'
    transaction.regional ??= analysis.regional
    transaction.mayHaveWritten ||= analysis.writes.has('tenant')
    transaction.hasLocked ||= analysis.locks.size > 0 || analysis.changesRoles === true
    if (this.#state.write.note(analysis)) {
      const { tenants, lookUps } = pending?.named ?? {}
      transaction.writing.push(tenants?.length === 0 && lookUps?.length === 1 ? lookUps[0] : undefined)
    }
    if (analysis.reach !== 'none' && areChecksOn(this.#state, copy.view) && pending?.isOwn !== true)
      session.transaction.permit?.reads(copy.era)
    if (pending?.mayLeaveOut === true) session.recorder.mayLeaveOut()
    if (pending?.confirmation !== undefined) transaction.results.expect(pending.confirmation)
  }

  /** Whether the database's next message, which has this type, may be handled now. If not, the session is woken later. */
  mayPass(type: number): boolean {
    return this.#state.transaction.results.mayPass(type, this.#state.session)
  }

  /** Notes each response of the database. @param detail the response's command tag, SQLSTATE or transaction status */
  noteResponse(type: number, detail: string): void {
    this.#state.write.noteResponse(type, detail)
    this.#prepared.noteResponse(type, this.#state.session.exchange.isAnswered)
    const { mayHaveWritten, writing } = this.#state.transaction
    if (type === SERVER.commandComplete && writing.length > 0)
      this.#state.session.recorder.mayHideWrite ||=
        RUNS_STATEMENTS.has(detail) || (mayHaveWritten && detail.startsWith('SELECT'))
    if (type !== SERVER.ready || !this.#state.session.exchange.isAnswered) return
    this.#state.transaction.writing = []
    this.#state.session.transaction.permit?.reads(undefined)
  }

  /** Notes that the fence has refused a row of this tenant. That answers the look-up of its statement. */
  refused(tenant: string): void {
    const [lookUp, ...others] = this.#state.transaction.writing
    if (lookUp !== undefined && others.length === 0) remember(this.#state, lookUp, tenant)
  }

  /** What the transaction has written outside the reading database. */
  get write(): RemoteWrite {
    return this.#state.write
  }

  /** Whether the response to the transaction's commit may have to wait for the reading database. */
  get mayCommitWait(): boolean {
    return this.#state.write.mayWait(this.#state.session) || this.#state.write.mayBeMixed
  }

  /** Returns what the last responses of an ended transaction wait for, if it has written outside the reading database. */
  commitWait(): (() => Promise<void>) | undefined {
    return this.#state.write.waitFor(this.#state.session, this.#state.settings.allowsOld)
  }

  /** Resets the transaction's state, once the client knows that it has ended. */
  finish(): void {
    this.#state.transaction = new CheckedTransaction()
    this.#state.pending = undefined
    this.#state.write.clear(this.#state.session.server.address)
    this.#state.settings.endTransaction()
    this.#state.values.endTransaction()
  }
}
