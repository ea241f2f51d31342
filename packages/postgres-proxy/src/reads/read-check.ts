// Keeps a session from getting wrong results from a replicated copy, such as `DELETE 0` for a row that has not arrived yet.
// Before each statement, `judge` analyzes it, finds the owners of its tenants and the age of the local copy, and has it run,
// wait, go to another database, or fail.
//
// The reading database is where this proxy's sessions without a tenant run. The home owns the global tables. The fence is a
// database's check that refuses writes to tenants that it does not own. A copy lease is a recent poll that found the copy
// complete and current. A look-up is a query for the tenant of a row that a statement names by its key.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import { namedBy, partsOf, usesOf } from '@meridian/postgres/statements'
import type { AnalyzedText, Named, PerDatabase, StatementAnalysis } from '@meridian/postgres/statements'
import { messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { statement as question } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'
import { cannotLeave, OBSTACLES_SQL, obstaclesOf } from '../sql/obstacles.ts'
import { SHORT_BYTES_MAX, STATEMENT_BYTES_MAX } from '../sql/statement-watch.ts'
import { NAME_BYTES } from '../sql/statements.ts'
import type { Statement } from '../sql/statements.ts'
import { portalName } from '../wire/bind.ts'
import { asBytes, CLIENT, FAILED, SERVER } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { HOME_IS_BEHIND, RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { isCatalogFresh, isUtf8 } from './catalog.ts'
import { CheckedTransaction } from './check-state.ts'
import type { Facts, Pending } from './check-state.ts'
import type { CheckedSession } from './checked-session.ts'
import { COPY_EVERY_MS, hasCopyLease, isCurrent } from './copy-watch.ts'
import type { CopyView, CopyWatch } from './copy-watch.ts'
import { decide, needsLatest } from './decide.ts'
import type { Decision, Situation } from './decide.ts'
import { firstStatement } from './first-statement.ts'
import { awaitCommits, callsOwns, completeCopyFor, isCatchingUp, isPlainRead } from './forwarding.ts'
import { guardedCopy } from './guarded-copy.ts'
import { OpenPortals, settingChanged } from './open-portals.ts'
import type { Reliance } from './open-portals.ts'
import { OwnerSearch } from './owner-search.ts'
import { boundOf, hasReusableKey, lookUpList, namesOnly, ownerOf, tenantIn } from './owners.ts'
import type { Found, Owned } from './owners.ts'
import { decideUses } from './per-database.ts'
import { RemoteWrite } from './remote-write.ts'
import { SettingValues } from './setting-values.ts'
import { ReadSettings, SETTINGS_SQL } from './settings.ts'
import { SqlPrepared } from './sql-prepared.ts'

/** A transaction changes its database at most so often. */
const HOPS_MAX = 3
/** Makes the session judge the statement again as soon as all earlier messages are answered. */
const AGAIN: Admission = { kind: 'wait', until: () => Promise.resolve() }
const NONE: Found = new Map()
/** How many look-ups a transaction remembers. */
const FOUND_MAX = 1_000

const cannotGo = (): SqlError =>
  new SqlError(
    SQLSTATE.notSupported,
    'meridian: this statement needs another database, and its transaction cannot be replayed there',
    'Begin the transaction with SET LOCAL meridian.key, or use two transactions.',
  )

const noCatalog = (why = 'it has no answer yet'): SqlError =>
  new SqlError(SQLSTATE.notNow, `meridian: the proxy cannot read the catalog: ${why}`, 'See: meridian status')

/** Ends the session after a query of the proxy has failed inside the client's transaction, which closes the connection. */
function unanswered(error: unknown): never {
  throw new SqlError(SQLSTATE.connectionFailure, `the database did not answer the proxy: ${messageOf(error)}`)
}

const FIRST_SEEN_MS = new WeakMap<object, number>()

/** Returns when a statement of this shape first arrived, since the catalog was loaded. */
function firstSeenMs({ verdict: analysis }: AnalyzedText, arrivedAtMs: number): number {
  if (!FIRST_SEEN_MS.has(analysis)) FIRST_SEEN_MS.set(analysis, arrivedAtMs)
  return FIRST_SEEN_MS.get(analysis) ?? arrivedAtMs
}

/** Gathers what `decide` needs to know about the statements of one session, and lets its writes wait for the reading database. */
export class ReadCheck {
  readonly #session: CheckedSession
  readonly #settings = new ReadSettings()
  readonly #values = new SettingValues()
  readonly #write = new RemoteWrite()
  readonly #prepared = new SqlPrepared()
  #transaction = new CheckedTransaction()
  #pending: Pending | undefined

  constructor(session: CheckedSession) {
    this.#session = session
  }

  /** Whether a statement may run in a database before it is judged there. */
  get mayGoAhead(): boolean {
    const { tenancy, destinations, server, watch } = this.#session
    if (destinations.copyAt(server.address)?.view?.isOn === false) return true
    if (tenancy.current === undefined || this.#session.upstream.isSettled) return false
    const { reader } = this.#session.client
    // The proxy asks at the first message of a batch, which may be the Parse before the Bind.
    const { statement, bind } = firstStatement(reader, watch)
    const analyzed = statement && destinations.catalog.analyze(statement, server)
    if (statement === undefined || analyzed === undefined) return false
    const { verdict: analysis } = analyzed
    if (usesOf(analysis, true).some((use) => use !== 'ids') || analysis.localNames?.length) return false
    if (analysis.homeOnly !== undefined || analysis.searchesGlobal === true) return false
    const bound = bind && boundOf(bind, statement.types, isUtf8(server.parameters))
    return namesOnly(namedBy(analyzed, bound), tenancy.current, destinations)
  }

  /** The Query that must be sent in place of the statement that has just been admitted, if any. */
  get guardedQuery(): Buffer | undefined {
    return this.#pending?.guardedQuery
  }

  /** Decides what becomes of the client's current statement. The session calls this again after each wait. */
  judge(given: Statement): Admission {
    const statement = this.#prepared.expand(given, this.#session.client.reader)
    if (!this.#session.longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
    const { upstream, transaction, tenancy, destinations } = this.#session
    if (tenancy.current === undefined) destinations.unused.usedAll()
    // A session that has yet to reach its database gets `run`, moves, and is judged again there.
    const isPlaced = transaction.permit !== undefined || upstream.isSettled
    const admission = this.#judgeRows(statement, isPlaced)
    if (admission.kind !== 'run' || !isPlaced) return admission
    const analysis = this.#pending?.analyzed?.verdict
    const ofCursors = this.#recheck(analysis && this.#transaction.portals?.due(analysis))
    return ofCursors.kind === 'run' ? this.#judgeUses(statement) : ofCursors
  }

  /** Decides whether the client's current Execute may run, although settings may have changed since its Bind. */
  judgeExecute(): Admission {
    const { portals } = this.#transaction
    if (portals === undefined) return RUN
    const portal = this.#portalName()
    const actions = portals.actionsOf(portal)
    const admission = this.#recheck(portals.due(actions, portal))
    if (admission.kind === 'run' && actions.changesSettings === true) {
      portals.changes++
      this.#values.changed()
    }
    return admission
  }

  /** Returns the portal of the current Bind or Execute, whose beginning has arrived. */
  #portalName(): string {
    const { reader } = this.#session.client
    const start = reader.peek(Math.min(reader.size, SHORT_BYTES_MAX))
    return start === undefined ? '' : portalName(start).slice(0, NAME_BYTES)
  }

  /** Checks that the settings of open cursors and portals still name tenants of this database. */
  #recheck(due: Reliance[] | 'unknowable' | undefined): Admission {
    if (due === undefined || due.length === 0) return RUN
    const { destinations, server, exchange, hasFailed } = this.#session
    // Earlier responses may end the transaction.
    if (!exchange.isAnswered) return AGAIN
    const view = destinations.copyAt(server.address)?.view
    if (due === 'unknowable' || view === undefined) return { kind: 'refuse', error: settingChanged() }
    for (const reliance of hasFailed ? [] : due) {
      const analyzed = this.#values.apply(reliance.analyzed, undefined)
      if (Array.isArray(analyzed)) return this.#askValues(view, analyzed)
      const { owner } = ownerOf(namedBy(analyzed, [], this.#values.answers), NONE, server.address, destinations)
      if (owner !== 'here' && owner !== 'frozen') return { kind: 'refuse', error: settingChanged() }
      reliance.checkedAt = this.#transaction.portals?.changes ?? 0
    }
    return RUN
  }

  #notePortals({ shape }: Statement, { analyzed, narrowed, portal }: Partial<Pending> = {}): void {
    const transaction = this.#transaction
    if (analyzed !== undefined && (narrowed ?? portal) !== undefined) transaction.portals ??= new OpenPortals()
    const { portals } = transaction
    if (portals === undefined) return
    if (shape.rewinds) portals.changes++
    portals.sent(analyzed?.verdict ?? { changesSettings: true }, narrowed, portal)
  }

  /**
   * Checks the statement's use of what each database has for itself: advisory locks, notifications, sequences and local
   * tables.
   */
  #judgeUses(statement: Statement): Admission {
    const session = this.#session
    const { tenancy, destinations, upstream, server, exchange } = session
    const { catalog } = destinations
    let analyzed = this.#pending?.analyzed
    const { localTables } = catalog.forSessions
    const hasOtherTables =
      tenancy.current !== undefined && localTables.size > 0 && server.address !== destinations.reading.address
    if (analyzed === undefined && !hasOtherTables && !catalog.mayNeedHome(statement)) return RUN
    analyzed ??= catalog.analyze(statement, server)
    if (analyzed === undefined && catalog.needsWorker(statement)) return this.#awaitWorker(statement)
    let uses: readonly PerDatabase[] | undefined = analyzed && usesOf(analyzed.verdict, tenancy.current !== undefined)
    if (hasOtherTables && analyzed?.verdict.localNames?.some((name) => localTables.has(asBytes(name))))
      uses = [...(uses ?? []), 'tables']
    if (uses?.length === 0 || (session.hasFailed && exchange.isAnswered && statement.shape.isAtomic)) return RUN

    const nowMs = systemClock.nowMs()
    const pending = (this.#pending ??= { sinceMs: nowMs })
    pending.perDatabase = analyzed
    const { copy } = destinations.watch(server.address, upstream.options.login)
    const { view } = copy
    const isOverdue = nowMs - pending.sinceMs > upstream.options.holdMs
    if (view === undefined || uses === undefined) {
      if (view?.isOn === false) return RUN
      isCatalogFresh(session)
      return isOverdue ? { kind: 'refuse', error: noCatalog(catalog.failure) } : this.#wait(copy, pending)
    }
    const home = destinations.find(destinations.homeKey)
    const isHome = typeof home === 'string' ? undefined : home.clientAddress === server.address
    const mayOwnAll = view.state === 'owner' || view.polledAtMs < pending.sinceMs
    const ownsRows = tenancy.current !== undefined || copy.ownsAll || (mayOwnAll ? undefined : false)
    const place = { isHome, ownsRows, isOverdue, regional: [] }
    const { isKnown, regional } = this.#settings
    if (view.isOn && !isKnown && !session.hasFailed && decideUses(uses, place) !== 'run') return this.#askSettings(view)
    if (view.checksNamed !== true && uses.includes('tables')) {
      pending.isUnchecked ||= !regional.includes('tables')
      uses = uses.filter((use) => use !== 'tables')
    }
    const decision = decideUses(uses, { ...place, regional })
    if (!view.isOn) pending.isUnchecked ||= decision !== 'run'
    else if (decision === 'wait') return this.#wait(copy, pending)
    else if (decision !== 'run') return { kind: 'refuse', error: decision }
    else if (isHome === true && (uses.includes('locks') || uses.includes('notify'))) session.noteHomeUse()
    return RUN
  }

  /** Checks that this database can serve the rows that the statement uses. One that owns all tenants always can. */
  #judgeRows(statement: Statement, isPlaced: boolean): Admission {
    const { tenancy, destinations, upstream, server, exchange } = this.#session
    if (tenancy.current !== undefined && (!isPlaced || server.address !== destinations.reading.address))
      this.#write.noteNamed(this.#session, statement)
    if (!isPlaced) return RUN
    const copy = destinations.copyAt(server.address)
    if (copy?.ownsAll === true) return RUN
    if (exchange.status === FAILED && exchange.isAnswered && !exchange.isRunningBatch && statement.shape.isAtomic)
      return RUN
    return this.#prepare(statement, copy ?? destinations.watch(server.address, upstream.options.login).copy)
  }

  /** Notes that a statement goes to the database, or that a failing stand-in does if it is refused. */
  sent(statement: Statement, isRefused: boolean): void {
    const [session, transaction, pending] = [this.#session, this.#transaction, this.#pending]
    this.#pending = undefined
    const analysis = pending?.analyzed?.verdict
    transaction.search?.end(pending?.named)
    // Reads of different owners may alternate, so only the hops for one statement are limited.
    if (transaction.isForwarded && !session.isReplaying) transaction.hops = 0
    if (analysis?.hasUnknownName === true) this.#values.forgetMissing()
    if (!isRefused) {
      this.#notePortals(statement, pending)
      this.#settings.sent(statement, analysis?.changesSettings)
      this.#values.sent(statement, analysis)
      this.#prepared.sent(statement)
    }
    const { destinations, server } = session
    const { regional } = this.#settings
    if (pending?.isUnchecked === true && !isRefused) destinations.copyAt(server.address)?.countUnchecked()
    if (!session.isReplaying && !this.#settings.keepsToOwned) {
      const counted = analysis ?? pending?.perDatabase?.verdict
      if (counted === undefined) transaction.counter.sample(session, this.#prepared.expand(statement), regional)
      else transaction.counter.count(session, counted, regional)
    }
    const copy = destinations.copyAt(server.address)
    if (analysis === undefined || copy?.view === undefined || isRefused) return
    if (statement.shape.isAtomic || analysis.reach !== 'none') this.#noteSnapshot(copy.view)
    transaction.isSnapshotFinal ||= statement.shape.isAtomic || analysis.reach !== 'none'
    transaction.regional ??= analysis.regional
    transaction.mayHaveWritten ||= analysis.writes.has('tenant')
    transaction.hasLocked ||= analysis.locks.size > 0
    if (this.#write.note(analysis)) {
      const { tenants, lookUps } = pending?.named ?? {}
      transaction.writing.push(tenants?.length === 0 && lookUps?.length === 1 ? lookUps[0] : undefined)
    }
    if (analysis.reach !== 'none' && this.#isOn(copy.view) && pending?.isOwn !== true)
      session.transaction.permit?.reads(copy.era)
    if (pending?.mayLeaveOut === true) session.recorder.mayLeaveOut()
  }

  /** Notes each response of the database. @param detail the response's command tag, SQLSTATE or transaction status */
  noteResponse(type: number, detail: string): void {
    this.#write.noteResponse(type, detail)
    this.#prepared.noteResponse(type, this.#session.exchange.isAnswered)
    if (type !== SERVER.ready || !this.#session.exchange.isAnswered) return
    this.#transaction.writing.length = 0
    this.#session.transaction.permit?.reads(undefined)
  }

  /** Notes that the fence has refused a row of this tenant. That answers the look-up of its statement. */
  refused(tenant: string): void {
    const [lookUp, ...others] = this.#transaction.writing
    if (lookUp !== undefined && others.length === 0) this.#remember(lookUp, tenant)
  }

  /** Whether the response to the transaction's commit may have to wait for the reading database. */
  get mayCommitWait(): boolean {
    return this.#write.mayWait(this.#session)
  }

  /** Returns what the last responses of an ended transaction wait for, if it has written outside the reading database. */
  commitWait(): (() => Promise<void>) | undefined {
    return this.#write.waitFor(this.#session, this.#settings.allowsOld)
  }

  /** Resets the transaction's state, once the client knows that it has ended. */
  finish(): void {
    this.#transaction = new CheckedTransaction()
    this.#pending = undefined
    this.#write.clear(this.#session.server.address)
    this.#settings.endTransaction()
    this.#values.endTransaction()
  }

  /** Holds the statement until a worker thread has analyzed it. */
  #awaitWorker(statement: Statement): Admission {
    return this.#session.longTexts.isStatementReady(statement, true) ? AGAIN : { kind: 'incomplete' }
  }

  /** Waits until the copy has been polled and a catalog is loaded, and then checks the statement. */
  #prepare(statement: Statement, copy: CopyWatch): Admission {
    const session = this.#session
    const { destinations, server, upstream } = session
    const nowMs = systemClock.nowMs()
    const pending = (this.#pending ??= { sinceMs: nowMs })
    this.#arrive(pending)
    pending.mayLeaveOut = false
    pending.portal = session.client.reader.type === CLIENT.bind ? this.#portalName() : undefined
    const { view } = copy
    const analyzed = (pending.analyzed = destinations.catalog.analyze(statement, server))
    if (analyzed === undefined && destinations.catalog.needsWorker(statement)) return this.#awaitWorker(statement)
    const isOff = view !== undefined && !this.#isOn(view)
    if (isOff && analyzed === undefined && session.tenancy.current !== undefined) return RUN
    const hasUnknownName = analyzed?.verdict.hasUnknownName === true
    const isFresh = isCatalogFresh(session, hasUnknownName ? pending.sinceMs : undefined)
    const own = analyzed && this.#runIfOwn(statement, analyzed, pending, view)
    if (own !== undefined) return own
    destinations.unused.usedAll()
    if (view !== undefined && analyzed !== undefined) {
      const hasRows = statement.shape.isAtomic || analyzed.verdict.reach !== 'none'
      const needsFresh = !isOff && hasRows && server.address === destinations.reading.address
      // A current copy answers any read rightly. But a name that the catalog lacks may be a new function that locks.
      const mayBeNew = (): boolean => hasUnknownName && !isCatalogFresh(session, firstSeenMs(analyzed, pending.sinceMs))
      if (isFresh || !needsFresh || (this.#isCurrent(view, nowMs, pending.sinceMs) && !mayBeNew()))
        return this.#checkParts(analyzed, { statement, copy, view, pending })
    }
    if (isOff || (session.watch.ending() !== undefined && statement.shape.afterEnd !== 'work')) return RUN
    if (nowMs - pending.sinceMs > upstream.options.holdMs)
      return { kind: 'refuse', error: noCatalog(destinations.catalog.failure) }
    destinations.watch(server.address, upstream.options.login)
    return this.#wait(copy, pending)
  }

  /** Whether the checks apply to this session. Otherwise its statements are only counted. */
  #isOn(view: CopyView): boolean {
    return this.#session.tenancy.current === undefined ? view.isOn : view.checksNamed === true
  }

  get #isAtHome(): boolean {
    const { destinations, server } = this.#session
    const home = destinations.find(destinations.homeKey)
    return typeof home !== 'string' && home.clientAddress === server.address
  }

  /** Whether a statement may have to go to the home, although it locks nothing. */
  #mayNeedHome({ verdict: analysis }: AnalyzedText, view: CopyView | undefined): boolean {
    return (
      (analysis.homeOnly !== undefined || (analysis.searchesGlobal === true && !hasCopyLease(view))) && !this.#isAtHome
    )
  }

  /**
   * Lets a statement run without further checks if it uses only the tenant that its session has named. Otherwise returns
   * undefined.
   */
  #runIfOwn(
    statement: Statement,
    analyzed: AnalyzedText,
    pending: Pending,
    view: CopyView | undefined,
  ): Admission | undefined {
    const { tenancy, destinations, recorder, isReplaying, server } = this.#session
    pending.isOwn = false
    if (tenancy.current === undefined || this.#mayNeedHome(analyzed, view)) return undefined
    if (tenancy.isVisiting) {
      // A global write has waited until the home had its tenant's rows, and `meridian.check_visit` checks its reads at the commit.
      const { reach, writes, ownerOnly, unproven } = analyzed.verdict
      const wasRerouted = (recorder.reroutes > 0 || this.#transaction.wasSentHome) && this.#isAtHome
      const isWriting = isReplaying || this.#session.transaction.globalWrite.table !== undefined
      if (!wasRerouted || !isWriting || writes.has('tenant') || (ownerOnly ?? unproven) !== undefined) return undefined
      // The check at the commit would come too late for a read that has found none of a restricted tenant's rows.
      const hasAllRows = view?.state === 'complete' || view?.state === 'coming'
      if (reach !== 'none' && !hasAllRows && !destinations.hasCopyAt(tenancy.current, server.address)) return undefined
    }
    const named = this.#namedBy(statement, analyzed)
    if (named === 'incomplete') return { kind: 'incomplete' }
    pending.isOwn = namesOnly(named, tenancy.current, destinations)
    return pending.isOwn ? RUN : undefined
  }

  /** Narrows the statement by the session's settings, and checks each of its parts. See `partsOf`. */
  #checkParts(given: AnalyzedText, facts: Facts): Admission {
    const [session, { statement, copy, view, pending }] = [this.#session, facts]
    // The statement's Parse may have taken the snapshot.
    if (session.client.reader.type === CLIENT.bind && statement.shape.isAtomic) this.#noteSnapshot(view)
    const maySettingsConfine = given.verdict.bySettings !== undefined && view.isOn && !session.hasFailed
    const analyzed = maySettingsConfine ? this.#values.apply(given, copy.fingerprint(systemClock.nowMs())?.text) : given
    if (Array.isArray(analyzed)) return this.#askValues(view, analyzed)
    const isReadLater =
      analyzed !== given && this.#isOn(view) && (pending.portal ?? given.verdict.opensCursor) !== undefined
    pending.narrowed = isReadLater && !this.#runsForAnyTenant(given, facts) ? analyzed : undefined
    for (const analysis of partsOf(analyzed.verdict)) {
      const part = { ...analyzed, verdict: analysis }
      const own = analysis === given.verdict ? undefined : this.#runIfOwn(statement, part, pending, view)
      const outcome = own ?? this.#check(part, facts)
      if (outcome.kind !== 'run') return outcome
    }
    return RUN
  }

  /** Decides for one part of a statement. It gathers costly facts only when needed: settings, then owners, then obstacles. */
  #check(analyzed: AnalyzedText, facts: Facts): Admission {
    const session = this.#session
    const { exchange } = session
    const [{ verdict: analysis }, { statement, view, pending }] = [analyzed, facts]
    const isOn = this.#isOn(view)
    const needsSettings =
      analysis.reach !== 'none' || analysis.unproven !== undefined || this.#mayNeedHome(analyzed, view)
    if (!needsSettings && analysis.locks.size === 0 && analysis.regional === undefined) return RUN

    const { maxAgeMs, isKnown } = this.#settings
    if (!isKnown && isOn && needsSettings && !session.hasFailed) return this.#askSettings(view)
    if (maxAgeMs instanceof SqlError && isOn && analysis.reach !== 'none') return { kind: 'refuse', error: maxAgeMs }
    const { copyTenant } = analysis
    const isGuarded = copyTenant !== undefined && session.client.reader.type === CLIENT.query
    const general = this.#situation(analyzed, facts)
    pending.guardedQuery =
      isGuarded && isOn && view.state !== 'complete' ? guardedCopy(statement.sql ?? '', copyTenant) : undefined
    // Most reads run whoever owns their rows.
    const onlyReads = !analysis.writes.has('tenant') && analysis.unproven === undefined && analysis.needsLatest !== true
    const runsAnywhere = onlyReads && decide(analysis, general).kind === 'run'
    pending.mayLeaveOut = isOn && this.#mayLeaveOut(analysis, facts)
    // A read from a copy that may be stale is repeated at its owner, where a different result prevents a lost update.
    const mayBeStale = runsAnywhere && pending.mayLeaveOut && !this.#transaction.isForwarded
    if (runsAnywhere && !mayBeStale) return RUN
    const named = this.#namedBy(statement, analyzed)
    if (named === 'incomplete') return { kind: 'incomplete' }
    pending.named = named
    const owned = this.#ownerOf(analysis, general, facts)
    if ('kind' in owned) return owned
    const { owner, key } = owned
    if (mayBeStale) {
      pending.mayLeaveOut = owner !== 'elsewhere'
      return owner === 'unasked' ? this.#carryOut({ kind: 'look-up' }, facts, key, true) : RUN
    }
    const situation: Situation = {
      ...general,
      owner: owner === 'unasked' && isOn && session.hasFailed ? 'unknown' : owner,
      completeCopy: pending.completeCopy?.state,
      mayLeave: general.mayLeave && !(pending.completeCopy !== undefined && this.#transaction.mayHaveWritten),
      isGuarded,
    }
    const decision = decide(analysis, situation)
    if (!isOn) {
      // With the checks off, the statement runs, and is counted if they would have intervened. A write that the fence would
      // refuse and have rerouted to its owner does not count.
      const isReroutedAnyway = decision.kind === 'go-to-owner' || (decision.kind === 'look-up' && hasCopyLease(view))
      pending.isUnchecked ||= decision.kind !== 'run' && !(isReroutedAnyway && analysis.writes.has('tenant'))
      return RUN
    }
    if (decision.kind === 'run') {
      const isOnCopy = owner !== 'here' && owner !== 'frozen' && situation.hasLatest && !situation.keepsToOwned
      return isOnCopy && needsLatest(analysis, situation) ? this.#renewSnapshot(pending) : RUN
    }
    // Earlier responses may end the transaction, or show that it has written.
    if (!exchange.isAnswered) return AGAIN
    const hasLease = situation.copy === 'current'
    const leaves =
      decision.kind === 'go-home' ||
      decision.kind === 'forward' ||
      (decision.kind === 'go-to-owner' && owner === 'elsewhere')
    if (!leaves || !session.watch.mayHaveObstacle || session.hasFailed)
      return this.#carryOut(decision, facts, key, hasLease)
    // Obstacles are session state that cannot move to another database, such as temporary tables.
    const { obstacles } = pending
    if (obstacles === undefined)
      return this.#ask(view, OBSTACLES_SQL, [], (rows) => void (pending.obstacles = obstaclesOf(rows, session.watch)))
    if (obstacles.length === 0) return this.#carryOut(decision, facts, key, hasLease)
    // The statement's table may be a temporary one of the same name. If not, the fence refuses the write.
    const staying = decide(analysis, { ...situation, mayLeave: false })
    if (staying.kind === 'refuse') return { kind: 'refuse', error: cannotLeave(obstacles) }
    return this.#carryOut(staying, facts, key, hasLease)
  }

  /** Finds the owner of a statement's rows, and a complete copy if this database lacks one. It may first have to ask the database. */
  #ownerOf(analysis: StatementAnalysis, at: Situation, { view, pending }: Facts): Owned | Admission {
    const [session, transaction, { named }] = [this.#session, this.#transaction, pending]
    // A row that an earlier look-up missed may have arrived since.
    if (
      at.hasLatest &&
      pending.isFoundLatest === false &&
      pending.found?.values().some((tenant) => tenant === undefined)
    )
      pending.found = undefined
    const isReusable = hasReusableKey(analysis)
    const found = pending.found ?? (at.isReading || isReusable ? undefined : transaction.found) ?? NONE
    const owned = ownerOf(named, found, session.server.address, session.destinations)
    const lacksRows = this.#isOn(view) && at.copy === 'absent' && owned.owner !== 'here' && owned.owner !== 'unasked'
    pending.completeCopy = lacksRows ? completeCopyFor(session, pending.sinceMs) : undefined
    if (owned.owner !== 'missing' || named === undefined || session.hasFailed) return owned
    // An application that chooses its own keys may insert a row before its parent, if the foreign key is deferred.
    if (isReusable && at.hasTenant && analysis.onlyInserts === true) return { owner: 'unknown' }
    if (pending.visible === undefined) return this.#askVisibility(analysis, view, pending)
    // A view or a SECURITY DEFINER function may reach a row that the session itself cannot read.
    if (pending.visible === 'none' && analysis.onlyInserts !== true) return { owner: 'unknown' }
    if (!lacksRows || pending.completeCopy !== undefined || at.keepsToOwned) return owned
    if (!at.mayLeave || at.regional !== undefined || session.destinations.owners.length === 0) return owned
    return (transaction.search ??= new OwnerSearch()).next(session, analysis, named, found, pending.visible === 'all')
  }

  /** Whether a statement is a read that a replay can leave out, in a transaction whose next database may lack its rows. */
  #mayLeaveOut(analysis: StatementAnalysis, { statement, view }: Facts): boolean {
    const { exchange, recorder, destinations, hasFailed } = this.#session
    const { keepsSnapshot, keepsToOwned } = this.#settings
    if (exchange.isIdle || hasFailed || recorder.hasWritten || keepsSnapshot || keepsToOwned) return false
    if (!statement.shape.isAtomic || analysis.targetPins !== undefined || !isPlainRead(analysis)) return false
    if (view.state === 'absent') return !analysis.touches.has('global') || this.#isAtHome
    return destinations.owners.some(({ holdsAll }) => !holdsAll)
  }

  /**
   * Under REPEATABLE READ, a Parse or a look-up takes the snapshot before the copy has the latest commits. If the client has read
   * nothing from that snapshot, the transaction begins again.
   */
  #renewSnapshot(pending: Pending): Admission {
    const [session, transaction] = [this.#session, this.#transaction]
    const { exchange, destinations, upstream } = session
    if (!this.#settings.keepsSnapshot || transaction.isSnapshotFinal || transaction.snapshot === undefined) return RUN
    if (!exchange.isAnswered) return AGAIN
    if (exchange.isIdle || session.hasFailed || !session.isPassing) return RUN
    transaction.isSnapshotFinal = true
    transaction.snapshot = pending.found = undefined
    return { kind: 'restart', key: destinations.routedKey(upstream.key), otherwise: cannotGo() }
  }

  /** A global write goes to the home only when the home has this database's commits, to which its rows may refer. */
  #goHome(pending: Pending): Admission {
    const session = this.#session
    const route = { kind: 'route', key: session.destinations.homeKey, otherwise: cannotGo() } as const
    if (pending.analyzed?.verdict.searchesGlobal !== true) return route
    session.meter?.writesGlobalRows()
    this.#transaction.wasSentHome = !session.exchange.isIdle
    // A running transaction is replayed, and the replay has its own wait for the home.
    if (!session.exchange.isIdle || pending.isHomeCurrent === true) return { ...route, reason: 'global' }
    const until = async (): Promise<void> => {
      pending.isHomeCurrent = await session.isHomeCurrent(route.key)
      if (!pending.isHomeCurrent) throw HOME_IS_BEHIND
    }
    return { kind: 'wait', until }
  }

  /** Turns a decision into an admission for the session. @param key the key of a tenant that the statement names */
  #carryOut(decision: Decision, { copy, view, pending }: Facts, key: Key | undefined, hasLease: boolean): Admission {
    const [session, transaction] = [this.#session, this.#transaction]
    const { destinations, tenancy } = session
    switch (decision.kind) {
      case 'run':
        return RUN
      case 'refuse':
        return decision
      case 'wait':
        return transaction.isForwarded
          ? awaitCommits(session, session.server.address, pending.sinceMs)
          : this.#wait(copy, pending)
      case 'forward': {
        const { completeCopy } = pending
        if (completeCopy === undefined) throw new Error('a statement is forwarded without a complete copy')
        if (completeCopy.state === 'late') return awaitCommits(session, completeCopy.address, pending.sinceMs)
        transaction.isForwarded = true
        return { kind: 'route', key: completeCopy.key, otherwise: cannotGo() }
      }
      case 'go-home':
        return this.#goHome(pending)
      case 'go-back':
      case 'go-to-owner':
        // A snapshot that is taken on the complete copy may have to serve a later read of all tenants too.
        if (
          this.#settings.keepsSnapshot &&
          !session.exchange.isIdle &&
          isCatchingUp(session, pending.completeCopy, key)
        )
          return awaitCommits(session, pending.completeCopy.address, pending.sinceMs)
        transaction.isForwarded ||= view.state === 'absent'
        return {
          kind: 'route',
          key: destinations.routedKey(decision.kind === 'go-back' ? tenancy.current : key),
          otherwise: cannotGo(),
        }
      case 'look-up': {
        const lookUps = pending.named?.lookUps ?? []
        return this.#ask(view, COPY_LEASE.lookUpSql, [lookUpList(lookUps)], (rows) => {
          pending.found = new Map(lookUps.map((sql, at) => [sql, tenantIn(rows[at])]))
          pending.isFoundLatest = this.#hasLatest(view)
          if (hasLease) for (const [sql, tenant] of pending.found) this.#remember(sql, tenant)
        })
      }
    }
  }

  #remember(lookUp: string, tenant: string | undefined): void {
    const found = (this.#transaction.found ??= new Map())
    if (tenant !== undefined && found.size < FOUND_MAX) found.set(lookUp, tenant)
  }

  /** Notices that the transaction is in another database now. */
  #arrive(pending: Pending): void {
    const [transaction, { server, tenancy, isReplaying }] = [this.#transaction, this.#session]
    if (!isReplaying || transaction.arrivedAtMs === undefined) transaction.arrivedAtMs = pending.sinceMs
    if (transaction.address === server.address) return
    const isFirst = transaction.address === undefined
    if (isFirst) transaction.sinceMs = pending.sinceMs
    else if (tenancy.current === undefined || tenancy.isVisiting) transaction.hops++
    transaction.address = server.address
    transaction.hasLocked = transaction.mayHaveWritten = false
    transaction.portals = undefined
    transaction.snapshot = undefined
    pending.found = pending.visible = undefined
  }

  #hasLatest({ currentAtMs }: CopyView): boolean {
    return currentAtMs >= (this.#transaction.arrivedAtMs ?? Infinity)
  }

  /** Returns the situation of a statement as long as the owner of its rows is not known. */
  #situation({ verdict: analysis }: AnalyzedText, { statement, view, pending: { sinceMs } }: Facts): Situation {
    const { destinations, server, tenancy, recorder, isReplaying, upstream } = this.#session
    const [transaction, settings, nowMs] = [this.#transaction, this.#settings, systemClock.nowMs()]
    const { snapshot } = transaction
    const wasRerouted = recorder.reroutes > 0 && tenancy.isDiverted
    const hasWrittenOrLocked =
      transaction.hasLocked ||
      (this.#session.transaction.hasSent && recorder.hasWritten) ||
      this.#session.transaction.globalWrite.table !== undefined
    // A failed transaction is not replayed, so what follows its ROLLBACK in the same text would run here.
    const resumesHere =
      this.#session.hasFailed && (statement.shape.worksAfterRewind || statement.shape.afterEnd === 'work')
    const { isSerializable, keepsToOwned } = settings.during(statement)
    const usesHome = analysis.locks.has('global') || analysis.homeOnly !== undefined || analysis.searchesGlobal === true
    const asksOwnership = (transaction.isForwarded || view.state === 'absent') && callsOwns(analysis)
    const copy = this.#isCurrent(view, nowMs, sinceMs) ? 'current' : view.state === 'absent' ? 'absent' : 'late'
    return {
      owner: 'unknown',
      hasLatest: this.#hasLatest(view),
      mayLackGlobalRows: usesHome && !hasCopyLease(view) && statement.shape.isAtomic,
      hasTenant: tenancy.current !== undefined,
      isReading: server.address === destinations.reading.address,
      copy: asksOwnership ? 'absent' : copy,
      asksOwnership,
      staysOnCopy: transaction.isForwarded && hasCopyLease(view),
      hasPolled: view.polledAtMs >= sinceMs,
      mayOwnAll: view.state === 'owner',
      isOverdue: nowMs - sinceMs > upstream.options.holdMs,
      isAtHome: usesHome && this.#isAtHome,
      isAway: tenancy.isVisiting,
      mayLeave:
        !hasWrittenOrLocked &&
        !resumesHere &&
        !wasRerouted &&
        !(isReplaying && tenancy.isDiverted) &&
        transaction.hops < HOPS_MAX,
      regional: transaction.regional ?? analysis.regional,
      isSerializable,
      hasOldSnapshot:
        settings.keepsSnapshot &&
        snapshot !== undefined &&
        !this.#isCurrent(snapshot.view, snapshot.atMs, snapshot.atMs),
      keepsToOwned,
    }
  }

  /**
   * Whether the copy is recent enough for this session. Writers wait only for the reading database. So any other must be
   * newer than the transaction, unless a named session allows old rows. A forwarded transaction under READ COMMITTED reads
   * even its own region's tenants from the copy, which must therefore be newer than each statement.
   */
  #isCurrent(view: CopyView, nowMs: number, sinceMs: number): boolean {
    const { destinations, server, tenancy } = this.#session
    const { reading } = destinations
    const { maxAgeMs, allowsOld, keepsSnapshot } = this.#settings
    const { isForwarded, arrivedAtMs = sinceMs, sinceMs: beganAtMs } = this.#transaction
    const neededAtMs = isForwarded && !keepsSnapshot ? arrivedAtMs : beganAtMs
    const acceptsOldRows = allowsOld && tenancy.current !== undefined && !tenancy.isVisiting
    const floorMs =
      server.address === reading.address
        ? Math.max(this.#write.floorMs, reading.sinceMs)
        : acceptsOldRows
          ? this.#write.lastCommitOutside(server.address)
          : neededAtMs
    return isCurrent(view, nowMs, { sinceMs, floorMs, maxAgeMs: typeof maxAgeMs === 'number' ? maxAgeMs : 0 })
  }

  #noteSnapshot(view: CopyView): void {
    this.#transaction.snapshot ??= { view, atMs: systemClock.nowMs() }
  }

  #namedBy({ types }: Statement, analyzed: AnalyzedText): Named | 'incomplete' | undefined {
    const { client, server } = this.#session
    const { reader } = client
    if (reader.type !== CLIENT.bind || analyzed.verdict.pins.length === 0)
      return namedBy(analyzed, [], this.#values.answers)
    const start = reader.peek(Math.min(reader.size, STATEMENT_BYTES_MAX))
    return start === undefined
      ? 'incomplete'
      : namedBy(analyzed, boundOf(start, types, isUtf8(server.parameters)), this.#values.answers)
  }

  /**
   * Makes the statement wait for a query of the proxy. That runs in the client's session and transaction, whose privileges
   * and rows it needs.
   */
  #ask(view: CopyView, sql: string, values: readonly string[], onRows: (rows: Row[]) => void): Admission {
    const session = this.#session
    const until = async (): Promise<void> => {
      const { exchange, server } = session
      if (session.hasFailed) return
      if (exchange.isIdle) return onRows(await session.step((signal) => server.ask([question(sql, values)], signal)))
      this.#noteSnapshot(view)
      onRows(await session.step((signal) => server.peek(sql, values, signal)).catch(unanswered))
    }
    return { kind: 'wait', until }
  }

  /** Whether this database can serve the statement whichever tenant its settings name. */
  #runsForAnyTenant(analyzed: AnalyzedText, facts: Facts): boolean {
    const { verdict: analysis } = analyzed
    return (
      this.#settings.isKnown &&
      !analysis.writes.has('tenant') &&
      decide(analysis, this.#situation(analyzed, facts)).kind === 'run'
    )
  }

  #askValues(view: CopyView, queries: readonly string[]): Admission {
    return this.#ask(view, COPY_LEASE.lookUpSql, [lookUpList(queries)], (rows) => {
      for (const [at, sql] of queries.entries()) this.#values.answers.set(sql, tenantIn(rows[at]))
    })
  }

  #askVisibility({ pins }: StatementAnalysis, view: CopyView, pending: Pending): Admission {
    const queries = [...new Set(pins.flatMap(({ key }) => key?.mayHideSql ?? []))]
    return this.#ask(view, COPY_LEASE.lookUpSql, [lookUpList(queries)], (rows) => {
      const mayHide = rows.map((row) => tenantIn(row))
      pending.visible = mayHide.includes(undefined) ? 'none' : mayHide.includes('true') ? 'some' : 'all'
    })
  }

  #askSettings(view: CopyView): Admission {
    return this.#ask(view, SETTINGS_SQL, [], ([row = []]) => this.#settings.note(row))
  }

  #wait(copy: CopyWatch, { sinceMs }: Pending): Admission {
    return { kind: 'wait', until: (signal) => copy.next('reader', sinceMs, COPY_EVERY_MS, signal) }
  }
}
