// Checks that the session's database can serve the tenant rows of a statement. It gathers the facts for `decide`, the
// cheap ones first. `read-check.ts` explains the terms.

import { systemClock } from '@meridian/loop'
import { partsOf } from '@meridian/postgres/statements'
import type { AnalyzedText, StatementAnalysis } from '@meridian/postgres/statements'
import { cannotLeave, OBSTACLES_SQL, obstaclesOf } from '../sql/obstacles.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT, FAILED } from '../wire/messages.ts'
import { SqlError } from '../wire/sql-error.ts'
import { RUN } from './admission.ts'
import type { Admission } from './admission.ts'
import { carryOut, renewSnapshot } from './carry-out.ts'
import { isCatalogFresh } from './catalog.ts'
import type { CheckState, Facts, Pending } from './check-state.ts'
import { hasCopyLease } from './copy-watch.ts'
import type { CopyView, CopyWatch } from './copy-watch.ts'
import { decide, isPlainWrite, needsLatest } from './decide.ts'
import type { Situation } from './decide.ts'
import { findOwner, namedIn, NONE } from './find-owner.ts'
import { isPlainRead } from './forwarding.ts'
import { guardedCopy } from './guarded-copy.ts'
import { namesOnly, ownerOf } from './owners.ts'
import { probedOwner } from './probe-check.ts'
import { currentPortal } from './portal-check.ts'
import { areChecksOn, isAtHome, isCopyCurrent, mayNeedHome, noteSnapshot, situationOf } from './situation.ts'
import { AGAIN, ask, askSettings, askValues, awaitPoll, awaitWorker, noCatalog } from './waits.ts'

/** Checks that this database can serve the rows that the statement uses. One that owns all tenants always can. */
export function judgeRows(state: CheckState, statement: Statement, isPlaced: boolean): Admission {
  const { tenancy, destinations, upstream, server, exchange } = state.session
  if (tenancy.current !== undefined && (!isPlaced || server.address !== destinations.reading.address))
    state.write.noteNamed(state.session, statement)
  if (!isPlaced) return RUN
  const copy = destinations.copyAt(server.address)
  if (copy?.ownsAll === true) return RUN
  if (exchange.status === FAILED && exchange.isAnswered && !exchange.isRunningBatch && statement.shape.isAtomic)
    return RUN
  return prepare(state, statement, copy ?? destinations.watch(server.address, upstream.options.login).copy)
}

/** Waits until the copy has been polled and a catalog is loaded, and then checks the statement. */
function prepare(state: CheckState, statement: Statement, copy: CopyWatch): Admission {
  const session = state.session
  const { destinations, server, upstream } = session
  const nowMs = systemClock.nowMs()
  const pending = (state.pending ??= { sinceMs: nowMs })
  arrive(state, pending)
  pending.mayLeaveOut = false
  pending.confirmation = undefined
  pending.portal = session.client.reader.type === CLIENT.bind ? currentPortal(state) : undefined
  const { view } = copy
  const analyzed = (pending.analyzed = destinations.catalog.analyze(statement, server))
  if (analyzed === undefined && destinations.catalog.needsWorker(statement)) return awaitWorker(state, statement)
  const isOff = view !== undefined && !areChecksOn(state, view)
  if (isOff && analyzed === undefined && session.tenancy.current !== undefined) return RUN
  const hasUnknownName = analyzed?.analysis.hasUnknownName === true
  const isFresh = isCatalogFresh(session, hasUnknownName ? pending.sinceMs : undefined)
  const own = analyzed && runIfOwn(state, statement, analyzed, pending, view)
  if (own !== undefined) return own
  destinations.unused.usedAll()
  if (view !== undefined && analyzed !== undefined) {
    const hasRows = statement.shape.isAtomic || analyzed.analysis.reach !== 'none'
    const needsFresh = !isOff && hasRows && server.address === destinations.reading.address
    const facts = { statement, copy, view, pending }
    if (isFresh || !needsFresh) return checkParts(state, analyzed, facts)
    // A current copy answers any read rightly. But a name that the catalog lacks may be a new function that locks, unless
    // the session's database shows that it is a temporary table.
    if (isCopyCurrent(state, view, nowMs, pending.sinceMs)) {
      if (!hasUnknownName || session.hasFailed) return checkParts(state, analyzed, facts)
      const narrowed = state.values.apply(analyzed, copy.fingerprint(nowMs)?.text)
      if (Array.isArray(narrowed)) return askValues(state, view, narrowed)
      if (narrowed.analysis.reach !== 'open') return checkParts(state, analyzed, facts)
    }
  }
  if (isOff || (session.watch.ending() !== undefined && statement.shape.afterEnd !== 'work')) return RUN
  if (nowMs - pending.sinceMs > upstream.options.holdMs)
    return { kind: 'refuse', error: noCatalog(destinations.catalog.failure) }
  destinations.watch(server.address, upstream.options.login)
  return awaitPoll(copy, pending)
}

/**
 * Lets a statement run without further checks if it uses only the tenant that its session has named. Otherwise returns
 * undefined.
 */
function runIfOwn(
  state: CheckState,
  statement: Statement,
  analyzed: AnalyzedText,
  pending: Pending,
  view: CopyView | undefined,
): Admission | undefined {
  const { tenancy, destinations, recorder, isReplaying, server } = state.session
  pending.isOwn = false
  if (tenancy.current === undefined || mayNeedHome(state, analyzed, view)) return undefined
  if (tenancy.isVisiting) {
    // A global write has waited until the home had its tenant's rows, and `meridian.check_visit` checks its reads at the commit.
    const { reach, writes, locks, ownerOnly, unproven } = analyzed.analysis
    const wasRerouted = (recorder.reroutes > 0 || state.transaction.wasSentHome) && isAtHome(state)
    const isWriting = isReplaying || state.session.transaction.globalWrite.table !== undefined
    if (!wasRerouted || !isWriting || writes.has('tenant') || (ownerOnly ?? unproven) !== undefined) return undefined
    if (locks.has('tenant') && !isReplaying && state.session.transaction.globalWrite.mayBeReplayed) return undefined
    // The check at the commit would come too late for a read that has found none of a restricted tenant's rows.
    const hasAllRows = view?.state === 'complete' || view?.state === 'coming'
    if (reach !== 'none' && !hasAllRows && !destinations.hasCopyAt(tenancy.current, server.address)) return undefined
  }
  const named = namedIn(state, statement, analyzed)
  if (named === 'incomplete') return { kind: 'incomplete' }
  pending.isOwn = namesOnly(named, tenancy.current, destinations)
  if (!pending.isOwn) return undefined
  pending.named = named
  return RUN
}

/** Narrows the statement by the session's settings, and checks each of its parts. See `partsOf`. */
function checkParts(state: CheckState, given: AnalyzedText, facts: Facts): Admission {
  const [session, { statement, copy, view, pending }] = [state.session, facts]
  // The statement's Parse may have taken the snapshot.
  if (session.client.reader.type === CLIENT.bind && statement.shape.isAtomic) noteSnapshot(state, view)
  const maySettingsConfine = given.analysis.bySettings !== undefined && view.isOn && !session.hasFailed
  const analyzed = maySettingsConfine ? state.values.apply(given, copy.fingerprint(systemClock.nowMs())?.text) : given
  if (Array.isArray(analyzed)) return askValues(state, view, analyzed)
  const isReadLater =
    analyzed !== given && areChecksOn(state, view) && (pending.portal ?? given.analysis.opensCursor) !== undefined
  pending.narrowed = isReadLater && !runsForAnyTenant(state, given, facts) ? analyzed : undefined
  for (const analysis of partsOf(analyzed.analysis)) {
    const part = analysis === analyzed.analysis ? analyzed : { ...analyzed, analysis }
    const own = analysis === given.analysis ? undefined : runIfOwn(state, statement, part, pending, view)
    const outcome = own ?? checkPart(state, part, facts)
    if (outcome.kind !== 'run') return outcome
  }
  return RUN
}

/** Decides for one part of a statement. It gathers costly facts only when needed: settings, then owners, then obstacles. */
function checkPart(state: CheckState, analyzed: AnalyzedText, facts: Facts): Admission {
  const session = state.session
  const { exchange } = session
  const [{ analysis }, { statement, view, pending }] = [analyzed, facts]
  const isOn = areChecksOn(state, view)
  const needsSettings =
    analysis.reach !== 'none' || analysis.unproven !== undefined || mayNeedHome(state, analyzed, view)
  if (!needsSettings && analysis.locks.size === 0 && analysis.regional === undefined) return RUN

  const { maxAgeMs, isKnown } = state.settings
  if (!isKnown && isOn && needsSettings && !session.hasFailed) return askSettings(state, view)
  if (maxAgeMs instanceof SqlError && isOn && analysis.reach !== 'none') return { kind: 'refuse', error: maxAgeMs }
  const { copyTenant } = analysis
  if (copyTenant === undefined && isLocalWrite(state, analyzed, facts)) return RUN
  const isGuarded = copyTenant !== undefined && session.client.reader.type === CLIENT.query
  const general = situationOf(state, analyzed, facts)
  pending.guardedQuery =
    isGuarded && isOn && view.state !== 'complete' ? guardedCopy(statement.sql ?? '', copyTenant) : undefined
  // Most reads run whoever owns their rows.
  const onlyReads = !analysis.writes.has('tenant') && analysis.unproven === undefined && analysis.needsLatest !== true
  const runsAnywhere = onlyReads && decide(analysis, general).kind === 'run'
  pending.mayLeaveOut = isOn && mayLeaveOut(state, analysis, facts)
  // A read from a copy that may be stale is repeated at its owner, where a different result prevents a lost update.
  const mayBeStale = runsAnywhere && pending.mayLeaveOut && !state.transaction.isForwarded
  if (runsAnywhere && !mayBeStale) return RUN
  const named = namedIn(state, statement, analyzed)
  if (named === 'incomplete') return { kind: 'incomplete' }
  pending.named = named
  const owned = findOwner(state, analysis, general, facts)
  if ('kind' in owned) return owned
  if (mayBeStale) {
    pending.mayLeaveOut = owned.owner !== 'elsewhere'
    return owned.owner === 'unasked' ? carryOut(state, { kind: 'look-up' }, facts, owned.key, true) : RUN
  }
  const unprobed: Situation = {
    ...general,
    owner: owned.owner === 'unasked' && isOn && session.hasFailed ? 'unknown' : owned.owner,
    completeCopy: pending.completeCopy?.state,
    mayLeave:
      general.mayLeave &&
      !(
        pending.completeCopy !== undefined &&
        state.transaction.mayHaveWritten &&
        !session.transaction.globalWrite.mayBeReplayed
      ),
    isGuarded,
  }
  const fallback = decide(analysis, unprobed)
  const probed = isOn ? probedOwner(state, analyzed, unprobed, fallback, facts) : undefined
  if (probed !== undefined && 'kind' in probed) return probed
  const { owner, key } = probed ?? owned
  const situation = probed ? { ...unprobed, owner } : unprobed
  const decision = probed ? decide(analysis, situation) : fallback
  if (!isOn) {
    // With the checks off, the statement runs, and is counted if they would have intervened. A write that the fence would
    // refuse and have rerouted to its owner does not count.
    const isReroutedAnyway = decision.kind === 'go-to-owner' || (decision.kind === 'look-up' && hasCopyLease(view))
    pending.isUnchecked ||= decision.kind !== 'run' && !(isReroutedAnyway && analysis.writes.has('tenant'))
    return RUN
  }
  if (decision.kind === 'run') {
    const isOnCopy = owner !== 'here' && owner !== 'frozen' && situation.hasLatest && !situation.keepsToOwned
    return isOnCopy && needsLatest(analysis, situation) ? renewSnapshot(state, pending) : RUN
  }
  // Earlier responses may end the transaction, or show that it has written.
  if (!exchange.isAnswered) return AGAIN
  const hasLease = situation.copy === 'current'
  const leaves =
    decision.kind === 'go-home' ||
    decision.kind === 'forward' ||
    (decision.kind === 'go-to-owner' && owner === 'elsewhere')
  if (!leaves || !session.watch.mayHaveObstacle || session.hasFailed)
    return carryOut(state, decision, facts, key, hasLease)
  // Obstacles are session state that cannot move to another database, such as temporary tables.
  const { obstacles } = pending
  if (obstacles === undefined)
    return ask(state, view, OBSTACLES_SQL, [], (rows) => void (pending.obstacles = obstaclesOf(rows, session.watch)))
  if (obstacles.length === 0) return carryOut(state, decision, facts, key, hasLease)
  // The statement's table may be a temporary one of the same name. If not, the fence refuses the write.
  const staying = decide(analysis, { ...situation, mayLeave: false })
  if (staying.kind === 'refuse') return { kind: 'refuse', error: cannotLeave(obstacles) }
  return carryOut(state, staying, facts, key, hasLease)
}

/** Recognizes the usual write, which names tenants that this database owns. Its decision needs no further facts. */
function isLocalWrite(state: CheckState, analyzed: AnalyzedText, { statement, pending }: Facts): boolean {
  const { server, destinations } = state.session
  if (!isPlainWrite(analyzed.analysis) || analyzed.analysis.reach === 'keyed') return false
  const named = namedIn(state, statement, analyzed)
  if (named === 'incomplete' || ownerOf(named, NONE, server.address, destinations).owner !== 'here') return false
  pending.named = named
  pending.completeCopy = undefined
  return true
}

/** Whether a statement is a read that a replay can leave out, in a transaction whose next database may lack its rows. */
function mayLeaveOut(state: CheckState, analysis: StatementAnalysis, { statement, view }: Facts): boolean {
  const { exchange, recorder, destinations, hasFailed } = state.session
  const { keepsSnapshot, keepsToOwned } = state.settings
  const mustStay = recorder.hasWritten && !state.session.transaction.globalWrite.mayBeReplayed
  if (exchange.isIdle || hasFailed || mustStay || keepsSnapshot || keepsToOwned) return false
  if (!statement.shape.isAtomic || analysis.targetPins !== undefined || !isPlainRead(analysis)) return false
  // A read of copied global rows is repeated, unless no database has all tenants, in which case no other could run it.
  if (view.state === 'absent')
    return (
      !analysis.touches.has('global') ||
      isAtHome(state) ||
      (destinations.owners.length > 0 && destinations.owners.every(({ holdsAll }) => !holdsAll))
    )
  return destinations.hasPartialOwner
}

/** Whether this database can serve the statement whichever tenant its settings name. */
function runsForAnyTenant(state: CheckState, analyzed: AnalyzedText, facts: Facts): boolean {
  const { analysis } = analyzed
  return (
    state.settings.isKnown &&
    !analysis.writes.has('tenant') &&
    decide(analysis, situationOf(state, analyzed, facts)).kind === 'run'
  )
}

/** Notices that the transaction is in another database now. */
function arrive(state: CheckState, pending: Pending): void {
  const [transaction, { server, tenancy, isReplaying }] = [state.transaction, state.session]
  if (!isReplaying || transaction.arrivedAtMs === undefined) transaction.arrivedAtMs = pending.sinceMs
  if (transaction.address === server.address) return
  const isFirst = transaction.address === undefined
  if (isFirst) transaction.sinceMs = pending.sinceMs
  else if (tenancy.current === undefined || tenancy.isVisiting) transaction.hops++
  transaction.address = server.address
  transaction.hasLocked = transaction.mayHaveWritten = false
  transaction.portals = undefined
  transaction.snapshot = undefined
  pending.found = pending.visible = pending.probed = undefined
}
