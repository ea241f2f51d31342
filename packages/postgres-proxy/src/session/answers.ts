import { rejectionError } from '../scan/rejection.ts'
import { errorResponse, SERVER } from '../wire/messages.ts'
import { detailOf } from './exchange.ts'
import { fenceRefusal } from './fence-words.ts'
import type { Refusal } from './fence-words.ts'
import type { Line } from './line.ts'
import { lostId } from './lost-id.ts'
import { isPrepared } from './missing-statements.ts'
import { keepsAnswers, PASSING } from './phase.ts'
import { DETOURS_MAX, forGood, giveUp, repeat } from './relocation.ts'
import { isAftermath } from './replay.ts'
import type { Replay } from './replay.ts'

const PARAMETER_BYTES_MAX = 1024 * 1024

/**
 * Takes the current message of the database, as the phase says. False until enough of it is here.
 *
 * @param isCovered by a read lease
 */
export function takeAnswer(line: Line, isCovered: boolean): boolean {
  const { server, phase, meter } = line
  const { reader } = server.peer
  const { type } = reader
  const detail = detailOf(reader)
  if (detail === undefined) return false
  const isError = type === SERVER.error
  const translated = line.translation?.answer(reader, line.exchange.oldest)
  if (translated === 'incomplete') return false
  if (translated === 'own') {
    reader.pass(undefined)
    return true
  }
  let changed = isError ? (line.refusals.errorFor(reader) ?? rejectionError(reader)) : translated
  if (isError && line.hasMoved) changed ??= lostId(reader, detail)
  if (type === SERVER.parameter) {
    const whole = reader.whole(PARAMETER_BYTES_MAX)
    if (whole === undefined) return false
    server.noteParameter(whole)
  }
  const replay = phase.name === 'replaying' ? phase.replay : undefined
  const wasChecking = replay?.isChecking === true
  const isTold = isPrepared(line, type) || (replay?.isHeard === false ? replay.hear(reader, changed) : false)
  if (isTold === undefined) return false
  const isGlobalWrite = line.globalWrite.heard(reader, detail)
  const passes =
    !isTold && !isGlobalWrite && (phase.name !== 'aborting' || phase.aborted.passes(type, detail, isCovered))

  if (replay !== undefined) leaveReplay(line, replay)
  else if (phase.name === 'detouring' && !isAftermath(type, detail)) {
    line.shared.hasPipelineFailed = true
    line.enter(PASSING)
  }
  const refusal = isError ? fenceRefusal(reader) : undefined
  if (refusal !== undefined) changed = onRefusal(line, refusal, passes)
  if (type === SERVER.commandComplete && detail.endsWith('FUNCTION')) line.destinations.catalog.doubt()

  const isKept = keepsAnswers(line.phase)
  line.hasError = isError
  if (isError && passes && !isKept) line.pendingCancel = undefined
  if (isError || detail === 'ROLLBACK') line.tenancy.change &&= 'undone'
  line.recorder.heard(type, detail, isKept)
  if (isGlobalWrite || refusal?.isGlobal === true) meter?.writesGlobalRows()
  if (passes && !isKept) meter?.heard(type, detail)
  line.exchange.received(type, detail)
  line.watch.heard(type, detail, line.exchange.isAnswered, line.recorder.isKept)
  line.reads.heard(type, detail)
  if (passes && changed !== undefined) line.toClient.add(changed)
  reader.pass(passes && changed === undefined ? line.toClient : undefined)

  if (replay !== undefined && line.phase.name === 'replaying') {
    if (line.exchange.isAnswered) replay.answered()
    if (replay.differs && !replay.isChecking) giveUp(line, replay, wasChecking)
    else leaveReplay(line, replay)
  } else if (type === SERVER.ready && line.phase.name === 'refused') repeat(line)
  return true
}

/** If the client's answers have all come again. */
function leaveReplay(line: Line, replay: Replay): void {
  if (!replay.isHeard || replay.differs || !line.hasSent) return
  if (replay.kind !== '') line.shared.noteReplay(replay.kind, false)
  line.enter(PASSING)
}

/**
 * A global write goes to the home. A session without a tenant goes to the owner of the tenant that it writes first.
 *
 * @returns the error for the client, if the refusal would come again at each repetition
 */
function onRefusal(line: Line, { tenant, second, isGlobal }: Refusal, passes: boolean): Buffer | undefined {
  const { upstream, recorder, destinations } = line
  const isFree = tenant !== undefined && (isGlobal || line.tenancy.current === undefined)
  const written = tenant ?? second
  const key = written === undefined ? undefined : destinations.keyOf(written)
  const isApart = key !== undefined && upstream.staysApartFrom(key)
  if (!isApart && (!isFree || key === upstream.key)) upstream.doubt()
  if (isFree && !isGlobal) line.reads.refused(tenant)
  if (!passes || line.phase.name !== 'passing') return undefined
  const { reader } = line.server.peer
  const error = reader.peek(reader.size)
  if (isFree && key !== undefined && error !== undefined && recorder.isKept && recorder.detours < DETOURS_MAX)
    line.enter({ name: 'detouring', detour: { key, isGlobal, error } })
  else if (isFree && !recorder.isKept && recorder.isShared) line.shared.hasPipelineFailed = true
  else if (isApart && recorder.detours < DETOURS_MAX) return errorResponse('ERROR', forGood(isFree))
  else line.enter({ name: 'refused' })
  return undefined
}
