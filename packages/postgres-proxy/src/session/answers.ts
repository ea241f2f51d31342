// Handles each message that a database sends to a session: forwards, replaces or drops it, and updates the session's state.
// `session.ts` calls `takeAnswer` for each message. Two cases need more. If the fence (the database's check of tenant
// ownership) refuses a write, the error is held back, so that the transaction can be replayed: rolled back, and run again in
// the database that owns the tenant. During a replay, responses that the client already has are compared and dropped.
//
// Forwarding a message only puts it into the buffer `session.toClient`. The caller writes that buffer to the socket later,
// unless the session's phase holds it back. The phases that matter here:
// - `passing`: the normal phase, in which nothing is held back.
// - `rerouting`: the fence has refused a write that belongs in another database, and the buffer is held back. Once all
//   responses are in, the caller discards them, rolls back, and starts the replay at the owner.
// - `refused`: the fence has refused a write for a reason that may be temporary, such as a move of the tenant. The buffer is
//   held back until ReadyForQuery, when the statement is retried once if that is safe.
// - `replaying`: the recorded messages of the transaction are being sent again.
// - `aborting`: the proxy is rolling the transaction back, and drops responses that may be stale.

import { rejectionError } from '../scan/rejection.ts'
import type { MessageReader } from '../wire/message-reader.ts'
import { errorOf, errorResponse, SERVER } from '../wire/messages.ts'
import type { SessionContext } from './context.ts'
import { countRefusal } from './count-refusal.ts'
import { detailOf } from './exchange.ts'
import { fenceRefusal, restoreRefusal } from './fence-messages.ts'
import type { Refusal } from './fence-messages.ts'
import { checkResponse } from './known-state.ts'
import { lostId } from './lost-id.ts'
import { isPrepared } from './missing-statements.ts'
import { submit } from './mixed-commit.ts'
import { mayAwaitHome } from './moving-home.ts'
import { holdsResponsesBack, PASSING } from './phase.ts'
import type { Phase } from './phase.ts'
import { giveUp, permanentRefusal, repeat, REROUTES_MAX } from './replay/relocation.ts'
import { isAftermath } from './replay/replay.ts'
import type { Replay } from './replay/replay.ts'

const PARAMETER_BYTES_MAX = 1024 * 1024

/**
 * Handles the database's current message according to the session's phase. Returns false until enough of it has arrived. It
 * chooses a replacement if the message needs one, decides whether the client gets it, updates the phase, and then shows the
 * message to each tracker of the session's state.
 *
 * @param isCovered the database is known to have still owned the tenant when the response arrived, so the response is not stale
 */
export function takeAnswer(session: SessionContext, isCovered: boolean): boolean {
  const { phase } = session
  const { reader } = session.server.peer
  // If another connection has run the client's call of an advisory lock function, its result replaces this message.
  session.locks.substitute(reader)
  const guarded = session.router.guardedAnswers.take(reader)
  if (guarded === 'own') reader.pass(undefined)
  if (guarded !== undefined) return guarded === 'own'
  const { type } = reader
  if (type === SERVER.error) restoreRefusal(reader)
  // The detail is the message's command tag, SQLSTATE or transaction status.
  const detail = detailOf(reader)
  if (detail === undefined) return false
  const isError = type === SERVER.error
  checkResponse(session)
  // After a change of the database, type OIDs are rewritten to those that the client knows. `own` marks the response to a
  // Describe that the proxy has sent for itself.
  const translated = session.translation?.answer(reader, session.exchange.oldest)
  if (translated === 'incomplete') return false
  if (translated === 'own') {
    reader.pass(undefined)
    return true
  }
  // The proxy refuses a statement by sending a stand-in, a message that must fail. `ofStandIn` is the real reason.
  const ofStandIn = isError ? session.refusals.errorFor(reader) : undefined
  let replacement = isError ? clientError(session, reader, detail, ofStandIn) : translated
  if (type === SERVER.parameter && !noteParameter(session, reader)) return false
  const replay = phase.name === 'replaying' ? phase.replay : undefined
  // While a replay is checking, it has sent nothing that could commit, so it can still fail safely.
  const wasChecking = replay?.isChecking === true
  const clientHasIt = isKnownToClient(session, reader, type, replay, replacement)
  if (clientHasIt === undefined) return false
  const isGlobalWrite = takeGlobalWrite(session, reader, detail)
  // While the proxy aborts the transaction, `passes` lets a response through only if it cannot show stale rows.
  const isForClient =
    !clientHasIt && !isGlobalWrite && (phase.name !== 'aborting' || phase.aborted.passes(type, detail, isCovered))

  // The phase is updated first, because a refusal is acted on only in `passing`.
  resumePassing(session, phase, type, detail)
  let refusal: Refusal | undefined
  if (isError) {
    refusal = fenceRefusal(reader)
    replacement = onError(session, refusal, replacement, isForClient)
    // A stand-in was counted when it was sent.
    if (ofStandIn === undefined) countError(session, reader, detail, replacement, isForClient)
  }
  track(session, type, detail, isForClient, isGlobalWrite || refusal?.isGlobal === true)
  forward(session, reader, replacement, isForClient)
  concludeAttempt(session, type, replay, wasChecking)
  return true
}

/**
 * Chooses the error that the client gets in place of the database's: the first of these that applies, or undefined for none. A
 * replay compares this error with the one that the client has got before.
 */
function clientError(
  session: SessionContext,
  reader: MessageReader,
  code: string,
  ofStandIn: Buffer | undefined,
): Buffer | undefined {
  // `rejectionError` is the reason for a statement that was too long or too complex for the proxy to check.
  const refused = ofStandIn ?? rejectionError(reader)
  // A commit outside the home (the owner of the global tables) needs the proxy to pass its rows of those tables on, which may
  // have failed (`mixed-commit.ts`).
  const unsent = session.transaction.globalWrite.reasonFor(code)
  if (refused !== undefined) return refused
  if (unsent !== undefined) return errorResponse('ERROR', unsent)
  // After a move, `currval` fails because its value stayed in the former database. `lostId` makes the error say so.
  return session.hasMoved ? lostId(reader, code) : undefined
}

/** Records a ParameterStatus. Returns false until all of it has arrived. */
function noteParameter({ server }: SessionContext, reader: MessageReader): boolean {
  const whole = reader.whole(PARAMETER_BYTES_MAX)
  if (whole !== undefined) server.noteParameter(whole)
  return whole !== undefined
}

/**
 * Whether the client would get the response twice: it is the ParseComplete of a statement that the proxy has prepared again, or
 * a replayed response. The latter is compared with the original, until all have come again (`hasCaughtUp`).
 *
 * @returns undefined for an incomplete message
 */
function isKnownToClient(
  session: SessionContext,
  reader: MessageReader,
  type: number,
  replay: Replay | undefined,
  replacement: Buffer | undefined,
): boolean | undefined {
  if (isPrepared(session, type)) return true
  return replay?.hasCaughtUp === false ? replay.compare(reader, replacement) : false
}

/**
 * Whether the message is the notice, only for the proxy, by which the database reports a write to a global table. At a commit
 * outside the home, such notices carry the changed rows, and `submit` passes them on.
 */
function takeGlobalWrite(session: SessionContext, reader: MessageReader, detail: string): boolean {
  const globalWrite = session.transaction.globalWrite.noteResponse(reader, detail)
  if (typeof globalWrite === 'object') submit(session, globalWrite)
  return globalWrite !== false
}

/** Returns to the phase `passing` if the response completes a replay, or makes one impossible. */
function resumePassing(session: SessionContext, phase: Phase, type: number, detail: string): void {
  if (phase.name === 'replaying') endReplayIfMatched(session, phase.replay)
  else if (phase.name === 'rerouting' && !isAftermath(type, detail)) {
    // The response is more than the aftermath of the refusal, such as ReadyForQuery or "current transaction is aborted". So a
    // statement that was pipelined behind the refused one has run. No replay is possible, and the client gets the refusal.
    session.enter(PASSING)
  }
}

/**
 * Starts a replay or a retry if the error calls for one.
 *
 * @returns the error for the client: `chosen`, unless the fence or a violated key is the cause
 */
function onError(
  session: SessionContext,
  refusal: Refusal | undefined,
  chosen: Buffer | undefined,
  isForClient: boolean,
): Buffer | undefined {
  const error = refusal === undefined ? chosen : onRefusal(session, refusal, isForClient)
  return onViolatedKey(session, isForClient) ?? error
}

/** Counts a permanent refusal for `meridian status`, with the statement that has caused it (`suspect`). */
function countError(
  session: SessionContext,
  reader: MessageReader,
  code: string,
  replacement: Buffer | undefined,
  isForClient: boolean,
): void {
  // An error without a code is too long to be one of Meridian's.
  if (!isForClient || code === '') return
  const whole = replacement ?? reader.peek(reader.size)
  if (whole !== undefined) countRefusal(session, errorOf(whole), session.refusals.suspect)
}

/** Shows the response to each tracker of the session's state. It sends nothing. */
function track(session: SessionContext, type: number, detail: string, isForClient: boolean, isGlobal: boolean): void {
  const { meter } = session
  const isError = type === SERVER.error
  if (type === SERVER.commandComplete) {
    // CREATE, ALTER or DROP FUNCTION may have made the proxy's cached catalog stale.
    if (detail.endsWith('FUNCTION')) session.destinations.catalog.doubt()
    if (detail === 'ALTER ROLE' || detail === 'DROP ROLE') session.transaction.changesLogin = true
  }
  const isHeldBack = holdsResponsesBack(session.phase)
  session.noteResponse(type)
  // An error that reaches the client also satisfies its pending cancel request.
  if (isError && isForClient && !isHeldBack) session.endCancel()
  if (isError || detail === 'ROLLBACK') session.tenancy.noteRollback()
  session.recorder.noteResponse(type, detail, isHeldBack)
  if (isGlobal) meter?.writesGlobalRows()
  if (isForClient && !isHeldBack) meter?.noteResponse(type, detail)
  session.exchange.received(type, detail)
  session.receipt.noteResponse(type)
  if (type === SERVER.ready && session.exchange.isAnswered) session.refusals.answered()
  // `recorder.isKept` means that the recording of the transaction is complete, so that it can still be replayed.
  session.watch.noteResponse(type, detail, session.exchange.isAnswered, session.recorder.isKept)
  session.router.noteResponse(type, detail)
  session.locks.noteResponse(type, detail)
}

/** Consumes the message. The client gets it, its replacement, or nothing. */
function forward(
  { toClient }: SessionContext,
  reader: MessageReader,
  replacement: Buffer | undefined,
  isForClient: boolean,
): void {
  if (isForClient && replacement !== undefined) toClient.add(replacement)
  reader.pass(isForClient && replacement === undefined ? toClient : undefined)
}

/**
 * Fails a replay that has got a different response (`giveUp`), once all responses that it compares are in. In the phase
 * `refused`, `repeat` retries the statement, or releases the error.
 */
function concludeAttempt(
  session: SessionContext,
  type: number,
  replay: Replay | undefined,
  wasChecking: boolean,
): void {
  if (replay !== undefined && session.phase.name === 'replaying') {
    if (session.exchange.isAnswered) replay.answered()
    if (replay.differs && !replay.isChecking) giveUp(session, replay, wasChecking)
    else endReplayIfMatched(session, replay)
  } else if (type === SERVER.ready && session.phase.name === 'refused') repeat(session)
}

/** Ends the replay if every response that the client already has has come again unchanged. */
function endReplayIfMatched(session: SessionContext, replay: Replay): void {
  if (!replay.hasCaughtUp || replay.differs || !session.transaction.hasSent) return
  // Count a replay that did not differ (`false`), so that such transactions are not taken for ones that always do. `kind` is a
  // hash of the statements, or empty if this replay is not counted.
  if (replay.kind !== '') session.replayStatistics.noteReplay(replay.kind, false)
  session.enter(PASSING)
}

/**
 * Replays the transaction if the router has found that its error for a violated key may come from an outdated copy.
 *
 * @returns the error for the client, if that is another than the database's
 */
function onViolatedKey(session: SessionContext, isForClient: boolean): Buffer | undefined {
  const { router, recorder, destinations, upstream, server } = session
  const verdict = router.takeKeyVerdict()
  if (verdict === undefined || !isForClient) return undefined
  const replacement = verdict.error && errorResponse('ERROR', verdict.error)
  const error = replacement ?? server.peer.reader.peek(server.peer.reader.size)
  if (verdict.isReplayed && error !== undefined && recorder.isKept && session.phase.name === 'passing') {
    const key = destinations.routedKey(upstream.key)
    session.enter({ name: 'rerouting', reroute: { key, isGlobal: false, staysFor: 'copy', error } })
  }
  return replacement
}

/**
 * Reacts to a write that the fence has refused. A write to a global table goes to the home, the region that owns those
 * tables. A session without a tenant goes to the owner of the first tenant that it writes.
 *
 * @returns the error for the client, if the refusal would come again at each retry
 */
function onRefusal(session: SessionContext, refusal: Refusal, isForClient: boolean): Buffer | undefined {
  const { upstream, recorder, destinations } = session
  const { tenant, second, isGlobal, replayValue } = refusal
  const mayChangeDatabase = mayFollowRow(session, refusal)
  // The replay must write those global rows with the same generated ids, so the database has encoded them in `replayValue`.
  if (replayValue !== undefined) session.transaction.globalWrite.noteReplayValue(replayValue)
  const refusedTenant = tenant ?? second
  // A key is an encoded tenant, and `upstream.key` is the one by which the session is routed.
  const key = refusedTenant === undefined ? undefined : destinations.keyOf(refusedTenant)
  // True if the session is in its proper database, the row belongs in another, and neither tenant is paused for a move.
  const isOwnedElsewhere = key !== undefined && upstream.isOwnedElsewhere(key)
  // A refusal is expected if the row belongs elsewhere, or if the transaction can follow it to another key. Any other may mean
  // that the fence has closed without the proxy's knowledge. So new transactions wait until it is seen open again (`doubt`).
  if (!isOwnedElsewhere && (!mayChangeDatabase || key === upstream.key)) upstream.doubt()
  // The error has revealed the row's tenant, which may save the router a query for it.
  if (mayChangeDatabase && tenant !== undefined && !isGlobal) session.router.refused(tenant)
  if (!isForClient || session.phase.name !== 'passing') return undefined
  const { reader } = session.server.peer
  const error = reader.peek(reader.size)
  // The home cannot take the write just now, as during its move. The transaction waits for it, and is replayed where it is.
  if (error !== undefined && mayAwaitHome(session)) {
    const own = destinations.routedKey(upstream.key)
    session.enter({ name: 'rerouting', reroute: { key: own, isGlobal: false, staysFor: 'home', error } })
    return undefined
  }
  // The four other outcomes, in order:
  // 1. The transaction can be replayed at the row's owner.
  // 2. It has no recording, because it was pipelined behind another (`isShared`) just before a move. The client gets the
  //    fence's retryable error.
  // 3. Every retry would be refused too, so the client gets a permanent error.
  // 4. The refusal may be temporary.
  if (
    mayChangeDatabase &&
    key !== undefined &&
    error !== undefined &&
    recorder.isKept &&
    recorder.reroutes < REROUTES_MAX
  )
    session.enter({ name: 'rerouting', reroute: { key, isGlobal, error } })
  else if (mayChangeDatabase && !recorder.isKept && recorder.isShared) return undefined
  else if (isOwnedElsewhere && recorder.reroutes < REROUTES_MAX)
    return errorResponse('ERROR', permanentRefusal(mayChangeDatabase))
  else session.enter({ name: 'refused' })
  return undefined
}

/**
 * A transaction that has written another tenant must stay at that tenant's owner. The error then names the refused row's tenant
 * as `second`, and otherwise as `tenant`. With `tenant`, the transaction may follow the row in three cases: the row is global,
 * the transaction has written only global rows (`replayValue`), or the client has named no tenant that would keep it here.
 */
const mayFollowRow = ({ tenancy }: SessionContext, { tenant, isGlobal, replayValue }: Refusal): boolean =>
  tenant !== undefined && (isGlobal || replayValue !== undefined || tenancy.current === undefined)
