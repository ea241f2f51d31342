// Describes a statement's session, transaction and database for `decide`. The home is the database that owns the global
// tables, and the reading database is where this proxy's sessions without a tenant run.

import { systemClock } from '@meridian/loop'
import type { AnalyzedText, StatementAnalysis } from '@meridian/postgres/statements'
import { IDLE } from '../wire/messages.ts'
import type { CheckState, Facts } from './check-state.ts'
import { hasCopyLease, isCurrent } from './copy-watch.ts'
import type { CopyView } from './copy-watch.ts'
import type { Situation } from './decide.ts'
import { restOfBatch, typesOf } from './first-statement.ts'
import { isOverdue } from './outage.ts'

/** A transaction changes its database at most so often. */
const HOPS_MAX = 3

/** Returns the situation of a statement as long as the owner of its rows is not known. */
export function situationOf(
  state: CheckState,
  { analysis }: AnalyzedText,
  { statement, view, pending: { sinceMs } }: Facts,
): Situation {
  const { destinations, server, tenancy, recorder, isReplaying } = state.session
  const [transaction, settings, nowMs] = [state.transaction, state.settings, systemClock.nowMs()]
  const { snapshot } = transaction
  // A transaction that has written only global rows can write them again in any database.
  const { globalWrite, hasSent } = state.session.transaction
  const isMovable = globalWrite.mayBeReplayed && !state.session.hasFailed
  const wasRerouted = recorder.reroutes > 0 && tenancy.isDiverted && !isMovable
  const hasWritten = (hasSent && recorder.hasWritten) || globalWrite.table !== undefined
  const hasWrittenOrLocked = transaction.hasLocked || (hasWritten && !isMovable)
  // A failed transaction is not replayed, so what follows its ROLLBACK in the same text would run here.
  const resumesHere =
    state.session.hasFailed && (statement.shape.worksAfterRewind || statement.shape.afterEnd === 'work')
  const { isSerializable, keepsToOwned } = settings.during(statement)
  const usesHome = analysis.locks.has('global') || analysis.homeOnly !== undefined || analysis.searchesGlobal === true
  // Without a complete copy here, the home may lack a tenant too, and could not repeat even a write that has found no row.
  const writesGlobalHere = globalWrite.table !== undefined || (transaction.mayHaveWritten && view.state === 'absent')
  const asksOwnership = (transaction.isForwarded || view.state === 'absent') && analysis.callsOwns === true
  const copy = isCopyCurrent(state, view, nowMs, sinceMs) ? 'current' : view.state === 'absent' ? 'absent' : 'late'
  return {
    owner: 'unknown',
    hasLatest: hasLatest(state, view),
    mayLackGlobalRows: usesHome && !hasCopyLease(view) && statement.shape.isAtomic && !writesGlobalHere,
    wouldBeRefused: wouldBeRefused(state, analysis, view),
    hasTenant: tenancy.current !== undefined,
    isReading: server.address === destinations.reading.address,
    copy: asksOwnership ? 'absent' : copy,
    asksOwnership,
    staysOnCopy: (transaction.isForwarded || view.leasedAtMs < state.session.locks.floorMs) && hasCopyLease(view),
    hasPolled: view.polledAtMs >= sinceMs,
    mayOwnAll: view.state === 'owner',
    isOverdue: isOverdue(state.session, view, sinceMs),
    isAtHome: usesHome && isAtHome(state),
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
      !isCopyCurrent(state, snapshot.view, snapshot.atMs, snapshot.atMs),
    keepsToOwned,
  }
}

/** Whether the checks apply to this session. Otherwise its statements are only counted. */
export function areChecksOn(state: CheckState, view: CopyView): boolean {
  return state.session.tenancy.current === undefined ? view.isOn : view.checksNamed === true
}

export function isAtHome(state: CheckState): boolean {
  const { destinations, server } = state.session
  const home = destinations.find(destinations.homeKey)
  return typeof home !== 'string' && home.clientAddress === server.address
}

/** Whether a statement may have to go to the home, although it locks nothing. */
export function mayNeedHome(state: CheckState, { analysis }: AnalyzedText, view: CopyView | undefined): boolean {
  if (view !== undefined && wouldBeRefused(state, analysis, view)) return true
  return (
    (analysis.homeOnly !== undefined || (analysis.searchesGlobal === true && !hasCopyLease(view))) && !isAtHome(state)
  )
}

/**
 * Whether the fence is certain to refuse the client's current statement, and the proxy to replay its transaction at the home.
 * That is not so if the transaction also writes or locks a tenant, even by a statement that waits behind this one, or if
 * the home may lack the rows that it has read. Such a transaction may have to write its global rows where it is.
 */
function wouldBeRefused(state: CheckState, analysis: StatementAnalysis, view: CopyView): boolean {
  const { session, transaction } = state
  if (analysis.insertsGlobalRow !== true || !transaction.onlyReads || !areChecksOn(state, view)) return false
  const { destinations, upstream, tenancy, recorder, exchange, watch, client } = session
  if (session.isReplaying || session.hasFailed || tenancy.isVisiting || watch.mayHaveObstacle) return false
  if (!upstream.isOwnedElsewhere(destinations.homeKey)) return false
  // The letters are the types of one Query, or of a Bind whose statement is the last of its batch.
  const batch = restOfBatch(client.reader)
  if (!/^(?:Q|BD?EH?S)$/.test(typesOf(batch))) return false
  if (exchange.status === IDLE && !exchange.isRunningBatch) return true
  const isLast = batch.reduce((bytes, { length }) => bytes + length, 0) === client.reader.unread
  return isLast && recorder.isKept && recorder.reroutes === 0 && !destinations.hasPartialOwner
}

export function hasLatest(state: CheckState, { currentAtMs }: CopyView): boolean {
  return currentAtMs >= (state.transaction.arrivedAtMs ?? Infinity)
}

/**
 * Whether the copy is recent enough for this session. Writers wait only for the reading database. So any other must be
 * newer than the transaction, unless a named session allows old rows. A forwarded transaction under READ COMMITTED reads
 * even its own region's tenants from the copy, which must therefore be newer than each statement.
 */
export function isCopyCurrent(state: CheckState, view: CopyView, nowMs: number, sinceMs: number): boolean {
  const { destinations, server, tenancy } = state.session
  const { reading } = destinations
  const { maxAgeMs, allowsOld, keepsSnapshot } = state.settings
  const { isForwarded, arrivedAtMs = sinceMs, sinceMs: beganAtMs } = state.transaction
  const neededAtMs = isForwarded && !keepsSnapshot ? arrivedAtMs : beganAtMs
  const acceptsOldRows = allowsOld && tenancy.current !== undefined && !tenancy.isVisiting
  const floorMs =
    server.address === reading.address
      ? Math.max(state.write.floorMs, reading.sinceMs)
      : acceptsOldRows
        ? state.write.lastCommitOutside(server.address)
        : neededAtMs
  return isCurrent(view, nowMs, {
    sinceMs,
    floorMs: Math.max(floorMs, state.session.locks.floorMs),
    maxAgeMs: typeof maxAgeMs === 'number' ? maxAgeMs : 0,
  })
}

export function noteSnapshot(state: CheckState, view: CopyView): void {
  state.transaction.snapshot ??= { view, atMs: systemClock.nowMs() }
}
