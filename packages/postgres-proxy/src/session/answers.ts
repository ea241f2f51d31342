import { SERVER } from '../wire/messages.ts'
import { detailOf } from './exchange.ts'
import { fenceRefusal } from './fence-words.ts'
import type { Refusal } from './fence-words.ts'
import type { Line } from './line.ts'
import { keepsAnswers, PASSING } from './phase.ts'
import { DETOURS_MAX, giveUp, repeat } from './relocation.ts'
import { isAftermath } from './replay.ts'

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
  const changed = isError ? line.refusals.errorFor(reader) : translated
  if (type === SERVER.parameter) {
    const whole = reader.whole(PARAMETER_BYTES_MAX)
    if (whole === undefined) return false
    server.noteParameter(whole)
  }
  const replay = phase.name === 'replaying' ? phase.replay : undefined
  const wasChecking = replay?.isChecking === true
  const isTold = replay?.isHeard === false ? replay.hear(reader, changed) : false
  if (isTold === undefined) return false
  const isGlobalWrite = line.globalWrite.heard(reader, detail)
  const passes =
    !isTold && !isGlobalWrite && (phase.name !== 'aborting' || phase.aborted.passes(type, detail, isCovered))

  if (replay?.isHeard === true && !replay.differs && line.hasSent) line.enter(PASSING)
  else if (phase.name === 'detouring' && !isAftermath(type, detail)) line.enter(PASSING)
  const refusal = isError ? fenceRefusal(reader) : undefined
  if (refusal !== undefined) onRefusal(line, refusal, passes)

  const isKept = keepsAnswers(line.phase)
  line.hasError = isError
  if (isError || detail === 'ROLLBACK') line.tenancy.change &&= 'undone'
  line.recorder.heard(type, detail, isKept)
  if (isGlobalWrite || refusal?.isGlobal === true) meter?.writesGlobalRows()
  if (passes && !isKept) meter?.heard(type, detail)
  line.exchange.received(type, detail)
  if (passes && changed !== undefined) line.toClient.add(changed)
  reader.pass(passes && changed === undefined ? line.toClient : undefined)

  if (replay?.differs === true && !replay.isChecking) giveUp(line, replay, wasChecking)
  else if (type === SERVER.ready && line.phase.name === 'refused') repeat(line)
  return true
}

/** A global write goes to the home. A session without a tenant goes to the owner of the tenant that it writes first. */
function onRefusal(line: Line, { tenant, isGlobal }: Refusal, passes: boolean): void {
  const { upstream, recorder } = line
  const isFree = isGlobal || line.tenancy.current === undefined
  const key = tenant !== undefined && isFree ? line.destinations.keyOf(tenant) : undefined
  if (key === undefined || key === upstream.key) upstream.doubt()
  if (!passes || line.phase.name !== 'passing') return
  const mayDetour = key !== undefined && recorder.isKept && recorder.detours < DETOURS_MAX
  line.enter(mayDetour ? { name: 'detouring', detour: { key, isGlobal } } : { name: 'refused' })
}
