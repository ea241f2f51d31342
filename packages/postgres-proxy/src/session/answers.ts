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
  const { server, phase, meter } = session
  const { reader } = server.peer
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
  // The proxy refuses a statement by sending a stand-in, a message that must fail. The database's error for that is replaced by
  // the real reason.
  const ofStandIn = isError ? session.refusals.errorFor(reader) : undefined
  // `rejectionError` does the same for a statement that was too long or too complex for the proxy to check.
  let replacement = isError ? (ofStandIn ?? rejectionError(reader)) : translated
  // A commit outside the home (the owner of the global tables) needs the proxy to pass its rows of those tables on. If that has
  // failed (`mixed-commit.ts`), the client gets the real reason instead of the database's error.
  const unsent = isError ? session.transaction.globalWrite.reasonFor(detail) : undefined
  if (unsent !== undefined) replacement ??= errorResponse('ERROR', unsent)
  // After a move, `currval` fails because its value stayed in the former database. `lostId` makes the error say so.
  if (isError && session.hasMoved) replacement ??= lostId(reader, detail)
  if (type === SERVER.parameter) {
    const whole = reader.whole(PARAMETER_BYTES_MAX)
    if (whole === undefined) return false
    server.noteParameter(whole)
  }
  const replay = phase.name === 'replaying' ? phase.replay : undefined
  // While a replay is checking, it has sent nothing that could commit, so it can still fail safely.
  const wasChecking = replay?.isChecking === true
  // The client must not get a response twice: neither the ParseComplete of a statement that the proxy has prepared again, nor
  // a replayed response. `compare` compares the latter with the original, until all have come again (`hasCaughtUp`). It returns
  // undefined for an incomplete message.
  const clientHasIt =
    isPrepared(session, type) || (replay?.hasCaughtUp === false ? replay.compare(reader, replacement) : false)
  if (clientHasIt === undefined) return false
  // The database reports a write to a global table, which every region copies, with a notice that is only for the proxy. At a
  // commit outside the home, such notices carry the changed rows, and `submit` passes them on.
  const globalWrite = session.transaction.globalWrite.noteResponse(reader, detail)
  if (typeof globalWrite === 'object') submit(session, globalWrite)
  const isGlobalWrite = globalWrite !== false
  // While the proxy aborts the transaction, `passes` lets a response through only if it cannot show stale rows.
  const isForClient =
    !clientHasIt && !isGlobalWrite && (phase.name !== 'aborting' || phase.aborted.passes(type, detail, isCovered))

  // The phase is updated first, because a refusal is acted on only in `passing`.
  if (replay !== undefined) endReplayIfMatched(session, replay)
  else if (phase.name === 'rerouting' && !isAftermath(type, detail)) {
    // The response is more than the aftermath of the refusal, such as ReadyForQuery or "current transaction is aborted". So a
    // statement that was pipelined behind the refused one has run. No replay is possible, and the client gets the refusal.
    session.enter(PASSING)
  }
  const refusal = isError ? fenceRefusal(reader) : undefined
  if (refusal !== undefined) replacement = onRefusal(session, refusal, isForClient)
  if (isError) replacement = onViolatedKey(session, isForClient) ?? replacement
  // Count permanent refusals for `meridian status`, with the statement that has caused them (`suspect`). A stand-in was counted
  // when it was sent. An error without a detail is too long to be one of Meridian's.
  if (isError && isForClient && ofStandIn === undefined && detail !== '') {
    const whole = replacement ?? reader.peek(reader.size)
    if (whole !== undefined) countRefusal(session, errorOf(whole), session.refusals.suspect)
  }
  // CREATE, ALTER or DROP FUNCTION may have made the proxy's cached catalog stale.
  if (type === SERVER.commandComplete && detail.endsWith('FUNCTION')) session.destinations.catalog.doubt()
  if (type === SERVER.commandComplete && (detail === 'ALTER ROLE' || detail === 'DROP ROLE'))
    session.transaction.changesLogin = true

  // Each `noteResponse` below shows the response to one tracker of the session's state, and sends nothing.
  const isHeldBack = holdsResponsesBack(session.phase)
  session.noteResponse(type)
  // An error that reaches the client also satisfies its pending cancel request.
  if (isError && isForClient && !isHeldBack) session.endCancel()
  if (isError || detail === 'ROLLBACK') session.tenancy.noteRollback()
  session.recorder.noteResponse(type, detail, isHeldBack)
  if (isGlobalWrite || refusal?.isGlobal === true) meter?.writesGlobalRows()
  if (isForClient && !isHeldBack) meter?.noteResponse(type, detail)
  session.exchange.received(type, detail)
  session.receipt.noteResponse(type)
  if (type === SERVER.ready && session.exchange.isAnswered) session.refusals.answered()
  // `recorder.isKept` means that the recording of the transaction is complete, so that it can still be replayed.
  session.watch.noteResponse(type, detail, session.exchange.isAnswered, session.recorder.isKept)
  session.router.noteResponse(type, detail)
  session.locks.noteResponse(type, detail)
  if (isForClient && replacement !== undefined) session.toClient.add(replacement)
  // This consumes the original message. Without a destination, it is dropped.
  reader.pass(isForClient && replacement === undefined ? session.toClient : undefined)

  // A replay that has got a different response fails (`giveUp`) once all responses that it compares are in. In the phase
  // `refused`, `repeat` retries the statement, or releases the error.
  if (replay !== undefined && session.phase.name === 'replaying') {
    if (session.exchange.isAnswered) replay.answered()
    if (replay.differs && !replay.isChecking) giveUp(session, replay, wasChecking)
    else endReplayIfMatched(session, replay)
  } else if (type === SERVER.ready && session.phase.name === 'refused') repeat(session)
  return true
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
function onRefusal(
  session: SessionContext,
  { tenant, second, isGlobal, replayValue }: Refusal,
  isForClient: boolean,
): Buffer | undefined {
  const { upstream, recorder, destinations } = session
  // A transaction that has written another tenant must stay at that tenant's owner. The error then names the refused row's tenant
  // as `second`, and otherwise as `tenant`. With `tenant`, the transaction may follow the row in three cases: the row is global,
  // the transaction has written only global rows (`replayValue`), or the client has named no tenant that would keep it here.
  const mayChangeDatabase =
    tenant !== undefined && (isGlobal || replayValue !== undefined || session.tenancy.current === undefined)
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
  if (mayChangeDatabase && !isGlobal) session.router.refused(tenant)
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
