// Handles each message that a database sends to a session: forwards, replaces or drops it, and updates the session's state.
// Two cases need more. If the fence (the database's check of tenant ownership) refuses a write, the error is held back so
// that the transaction can be sent to the owner. During such a replay, responses that the client already has are compared
// and dropped.

import { rejectionError } from '../scan/rejection.ts'
import { errorResponse, SERVER } from '../wire/messages.ts'
import type { SessionContext } from './context.ts'
import { detailOf } from './exchange.ts'
import { fenceRefusal } from './fence-messages.ts'
import type { Refusal } from './fence-messages.ts'
import { lostId } from './lost-id.ts'
import { isPrepared } from './missing-statements.ts'
import { keepsAnswers, PASSING } from './phase.ts'
import { giveUp, permanentRefusal, repeat, REROUTES_MAX } from './replay/relocation.ts'
import { isAftermath } from './replay/replay.ts'
import type { Replay } from './replay/replay.ts'

const PARAMETER_BYTES_MAX = 1024 * 1024

/**
 * Handles the database's current message according to the session's phase. Returns false until enough of it has arrived.
 *
 * @param isCovered a read lease shows that the database still owned the tenant when the response arrived
 */
export function takeAnswer(session: SessionContext, isCovered: boolean): boolean {
  const { server, phase, meter } = session
  const { reader } = server.peer
  const { type } = reader
  const detail = detailOf(reader)
  if (detail === undefined) return false
  const isError = type === SERVER.error
  const translated = session.translation?.answer(reader, session.exchange.oldest)
  if (translated === 'incomplete') return false
  if (translated === 'own') {
    reader.pass(undefined)
    return true
  }
  let changed = isError ? (session.refusals.errorFor(reader) ?? rejectionError(reader)) : translated
  if (isError && session.hasMoved) changed ??= lostId(reader, detail)
  if (type === SERVER.parameter) {
    const whole = reader.whole(PARAMETER_BYTES_MAX)
    if (whole === undefined) return false
    server.noteParameter(whole)
  }
  const replay = phase.name === 'replaying' ? phase.replay : undefined
  const wasChecking = replay?.isChecking === true
  const clientHasIt = isPrepared(session, type) || (replay?.isHeard === false ? replay.hear(reader, changed) : false)
  if (clientHasIt === undefined) return false
  const isGlobalWrite = session.transaction.globalWrite.heard(reader, detail)
  const passes =
    !clientHasIt && !isGlobalWrite && (phase.name !== 'aborting' || phase.aborted.passes(type, detail, isCovered))

  if (replay !== undefined) leaveReplay(session, replay)
  else if (phase.name === 'rerouting' && !isAftermath(type, detail)) {
    session.replayStatistics.hasPipelineFailed = true
    session.enter(PASSING)
  }
  const refusal = isError ? fenceRefusal(reader) : undefined
  if (refusal !== undefined) changed = onRefusal(session, refusal, passes)
  if (type === SERVER.commandComplete && detail.endsWith('FUNCTION')) session.destinations.catalog.doubt()

  const isKept = keepsAnswers(session.phase)
  session.noteResponse(type)
  if (isError && passes && !isKept) session.endCancel()
  if (isError || detail === 'ROLLBACK') session.tenancy.noteRollback()
  session.recorder.heard(type, detail, isKept)
  if (isGlobalWrite || refusal?.isGlobal === true) meter?.writesGlobalRows()
  if (passes && !isKept) meter?.heard(type, detail)
  session.exchange.received(type, detail)
  session.watch.heard(type, detail, session.exchange.isAnswered, session.recorder.isKept)
  session.reads.heard(type, detail)
  if (passes && changed !== undefined) session.toClient.add(changed)
  reader.pass(passes && changed === undefined ? session.toClient : undefined)

  if (replay !== undefined && session.phase.name === 'replaying') {
    if (session.exchange.isAnswered) replay.answered()
    if (replay.differs && !replay.isChecking) giveUp(session, replay, wasChecking)
    else leaveReplay(session, replay)
  } else if (type === SERVER.ready && session.phase.name === 'refused') repeat(session)
  return true
}

/** Ends the replay if every response that the client already has has come again unchanged. */
function leaveReplay(session: SessionContext, replay: Replay): void {
  if (!replay.isHeard || replay.differs || !session.transaction.hasSent) return
  if (replay.kind !== '') session.replayStatistics.noteReplay(replay.kind, false)
  session.enter(PASSING)
}

/**
 * Reacts to a write that the fence has refused. A write to a global table goes to the home, the region that owns those
 * tables. A session without a tenant goes to the owner of the first tenant that it writes.
 *
 * @returns the error for the client, if the refusal would come again at each retry
 */
function onRefusal(
  session: SessionContext,
  { tenant, second, isGlobal }: Refusal,
  passes: boolean,
): Buffer | undefined {
  const { upstream, recorder, destinations } = session
  const isFree = tenant !== undefined && (isGlobal || session.tenancy.current === undefined)
  const written = tenant ?? second
  const key = written === undefined ? undefined : destinations.keyOf(written)
  const isApart = key !== undefined && upstream.staysApartFrom(key)
  if (!isApart && (!isFree || key === upstream.key)) upstream.doubt()
  if (isFree && !isGlobal) session.reads.refused(tenant)
  if (!passes || session.phase.name !== 'passing') return undefined
  const { reader } = session.server.peer
  const error = reader.peek(reader.size)
  if (isFree && key !== undefined && error !== undefined && recorder.isKept && recorder.reroutes < REROUTES_MAX)
    session.enter({ name: 'rerouting', reroute: { key, isGlobal, error } })
  else if (isFree && !recorder.isKept && recorder.isShared) session.replayStatistics.hasPipelineFailed = true
  else if (isApart && recorder.reroutes < REROUTES_MAX) return errorResponse('ERROR', permanentRefusal(isFree))
  else session.enter({ name: 'refused' })
  return undefined
}
