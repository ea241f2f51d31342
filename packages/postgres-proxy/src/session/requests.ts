import { LinkedAbort, systemClock } from '@meridian/loop'
import { CLIENT, FLUSH, IDLE, IN_TRANSACTION } from '../wire/messages.ts'
import { SqlError, violation } from '../wire/sql-error.ts'
import { answerAborted, isRollback } from './abort.ts'
import { RUN, verdictOn } from './admission.ts'
import { CANCELED, cancellationOf, failHeld, unlessCanceled } from './cancel.ts'
import { holdCommit } from './commit.ts'
import type { Line } from './line.ts'
import { prepareMissing } from './missing-statements.ts'
import { findTenant, followTenant, hasFailed, isRepeated, leadTo, nameTenant } from './naming.ts'
import type { Scope } from './naming.ts'
import type { Resumed } from './phase.ts'
import type { Recording } from './recording.ts'
import { canStandIn } from './refusals.ts'
import { play, relocate } from './relocation.ts'
import { plainBegin, Replay } from './replay.ts'
import type { TenantChange } from './seams.ts'
import { aheadOf } from './send-ahead.ts'
import type { Meaning } from './statement-watch.ts'
import type { Statement } from './statements.ts'
import { verdictOnUnclear } from './unclear-tenant.ts'
import { refusalAway } from './visit.ts'

/** For each type of message of a client: 1 if it needs the right database, 0 if any does. */
const NEEDS_OWNER = new Int8Array(256).fill(-1)
for (const name of ['bind', 'close', 'describe', 'execute', 'functionCall', 'parse', 'query'] as const)
  NEEDS_OWNER[CLIENT[name]] = 1
for (const name of ['copyData', 'copyDone', 'copyFail', 'flush', 'sync'] as const) NEEDS_OWNER[CLIENT[name]] = 0

const RELEASE = /^release [^;]{1,200};?$/i

/** Takes the current message of the client, as the phase says. False if it has to wait. @throws what ends the session */
export function takeRequest(line: Line): boolean {
  const { phase } = line
  const { type } = line.client.reader
  if (type === CLIENT.terminate) {
    line.events.onEnd()
    return false
  }
  if (NEEDS_OWNER[type] === -1) throw violation(`a client may not send a message of type ${type}`)
  if (!line.longTexts.isMessageReady()) return false
  switch (phase.name) {
    case 'passing':
    case 'refused':
      return whilePassing(line)
    case 'replaying':
      return whileReplaying(line, phase.replay)
    case 'begun':
      return whileBegun(line, phase.begun)
    case 'aborted':
      return answerAborted(line, phase.aborted)
    case 'detouring':
    case 'aside':
    case 'ahead':
    case 'committed':
    case 'aborting':
    case 'ended':
      return line.block()
  }
}

function whileReplaying(line: Line, replay: Replay): boolean {
  if (!replay.isWaiting) return whilePassing(line)
  line.isAnswered()
  return line.block()
}

function whileBegun(line: Line, begun: Recording): boolean {
  const { watch, tenancy, prelude } = line
  const meaning = watch.read(line.client.reader)
  if (meaning === 'incomplete') return false
  if (meaning === 'prelude' && prelude.hasRoom) return prelude.add(line.client.reader)
  const key = typeof meaning === 'object' ? tenancy.keyOf(meaning) : undefined
  if (key !== undefined) tenancy.name(key)
  watch.unnamed = undefined
  line.begin()
  play(line, begun)
  line.enter({ name: 'replaying', replay: Replay.ofBegin(begun) })
  return true
}

/** A message goes through five steps: what came before it, its tenant, its verdict, its database, and the way there. Each may let it wait. */
function whilePassing(line: Line): boolean {
  const { exchange, watch, prelude } = line
  const { reader } = line.client
  if (exchange.isFull) return line.block()
  const meaning = watch.read(reader)
  if (meaning === 'incomplete') return false
  if (line.permit?.maySend() === false && !isRollback(line)) {
    line.upstream.prepare(line.ended.signal)
    // See `keepAwake`.
    if (exchange.isAnswered) line.toServer.add(FLUSH)
    return line.block()
  }
  if (NEEDS_OWNER[reader.type] === 1 && !mayFollow(line)) return line.block()
  const failure = cancellationOf(line) ?? followFound(line)
  if (failure === 'waits') return line.block()
  const mayName = failure === undefined && watch.isBegin && mayNameTenant(line)
  // Its transaction may have to go elsewhere, so it must not share the database with the one before.
  if (mayName && !exchange.isAnswered) return line.block()
  const begun = mayName ? plainBegin(reader) : undefined
  if (begun !== undefined && line.tenancy.namesTransactions && line.isIdle) return keepBegin(line, begun)
  const followed = failure ?? followTenant(line, meaning)
  if (followed === 'waits') return line.block()

  const { statement } = watch
  const refusal =
    followed instanceof SqlError
      ? followed
      : statement && (judge(line, statement, meaning) ?? refusalAway(line, statement))
  if (refusal === 'incomplete') return false
  if (refusal === 'waits') return line.block()
  // The client has the first answer to it, so the whole transaction fails.
  if (refusal !== undefined && line.phase.name === 'replaying') line.phase.replay.refusal ??= refusal

  if ((!exchange.isInBatch || line.permit === undefined) && (NEEDS_OWNER[reader.type] === 1 || !prelude.isEmpty)) {
    const mayBeMissing = reader.type === CLIENT.describe && line.upstream.missing.size > 0
    if (meaning === 'prelude' && prelude.hasRoom && !mayBeMissing && refusal === undefined) return prelude.add(reader)
    if (!mayBegin(line, meaning, refusal === undefined && line.reads.mayGoAhead)) return line.block()
    line.permit ??= line.upstream.permit(line.events)
    if (exchange.isIdle && line.phase.name !== 'replaying') line.begin()
  }
  // Also inside a batch: an error can show that the last one has not ended.
  if (!prelude.isEmpty) line.sendPrelude()
  const scope = followed instanceof SqlError ? undefined : followed
  // Until now the database had the former value. A refused SET counts too, so that ROLLBACK TO shows a change.
  if (typeof meaning === 'object' && scope !== 'session' && !isRepeated(line)) line.tenancy.noteFollowed(meaning)
  const isSent = refusal === undefined ? send(line, meaning, scope) : refuse(line, refusal)
  if (isSent && statement !== undefined) line.reads.sent(statement, refusal !== undefined)
  return isSent
}

/** Whether the current message may be sent behind those before it. If not, it starts what will let it go. */
function mayFollow(line: Line): boolean {
  const { seams, exchange, watch, phase } = line
  if (seams.due !== undefined && !closeSeam(line)) return false
  if (exchange.isAnswered) return true
  // It would hide a refusal of the fence, or run before the proxy can act on one.
  if (watch.statement?.shape.rewinds === true) return line.isAnswered()
  if (exchange.isInBatch || !mayBeNext(line)) return true
  // In a replay, the proxy's own setting may stand before the BEGIN.
  const isBlock = seams.hasBegin || (phase.name === 'replaying' && phase.replay.isBlock)
  // The answer to a commit can be held back only while nothing follows it.
  const mayHaveEnded = !isBlock || seams.hasEnding
  return !line.shared.hasPipelineFailed && !(mayHaveEnded && line.reads.mayCommitWait)
}

/** Follows the tenant that the database has reported. @returns undefined if the current message may go on */
function followFound(line: Line): SqlError | 'waits' | undefined {
  const { type } = line.client.reader
  if (line.found === undefined) return undefined
  const outcome = nameTenant(line, line.found)
  line.tenancy.noteFollowed(line.found)
  if (outcome !== 'waits' || line.phase.name === 'aside') line.found = undefined
  if (outcome instanceof SqlError && !canStandIn(type)) throw outcome
  return outcome
}

/** See `Seam`. False until it is seen to. */
function closeSeam(line: Line): boolean {
  const { seams, exchange, watch } = line
  const { type } = line.client.reader
  if (type === CLIENT.close || type === CLIENT.describe) return true
  // Drivers send RELEASE after ROLLBACK TO. It does the same for every tenant, and may be all that is left before the commit.
  if (seams.due === 'tenant' && type === CLIENT.query && RELEASE.test(watch.statement?.sql ?? '')) return true
  if (!line.isAnswered()) return false
  if (seams.due !== 'tenant') {
    line.isBlocked = true
    if (line.phase.name === 'passing') holdCommit(line)
    if (line.phase.name === 'committed') return false
    line.isBlocked = false
  } else if (!exchange.isIdle && !hasFailed(line) && !isRepeated(line) && watch.ending() === undefined)
    void line.aside(() => findTenant(line))
  seams.due = undefined
  return line.phase.name !== 'aside'
}

/** Whether a batch that begins now may belong to another transaction than those on their way. */
const mayBeNext = ({ exchange, seams, hasSent }: Line): boolean =>
  hasSent && (exchange.status !== IN_TRANSACTION || seams.hasEnding)

/** Carries the verdict out. @returns undefined if the statement may run, or the error with which it fails */
function judge(line: Line, statement: Statement, meaning: Meaning): SqlError | 'waits' | 'incomplete' | undefined {
  if (line.exchange.isSkipping) return undefined
  if (line.refusals.due !== undefined) return line.refusals.due
  const ofTenant = meaning === 'unclear' ? verdictOnUnclear(line) : RUN
  const verdict = ofTenant.kind === 'run' ? verdictOn(line, statement) : ofTenant
  switch (verdict.kind) {
    case 'run':
      return undefined
    case 'incomplete':
      return verdict.kind
    case 'refuse':
      return verdict.error
    case 'route': {
      const outcome = leadTo(line, verdict.key, verdict.reason)
      return outcome === 'stuck' ? verdict.otherwise : outcome === 'waits' ? outcome : undefined
    }
    case 'restart':
      return relocate(line, verdict.key, 'rows') === undefined ? 'waits' : verdict.otherwise
    case 'wait':
      if (line.isAnswered()) void line.aside(() => wait(line, verdict.until))
      return 'waits'
  }
}

async function wait(line: Line, until: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const startMs = systemClock.nowMs()
  using interruption = new LinkedAbort(line.ended.signal)
  line.waiting = interruption
  try {
    await until(interruption.signal)
  } catch (error) {
    if (!interruption.signal.aborted && !(error instanceof SqlError)) throw error
    if (error instanceof SqlError) line.refusals.due = error
  }
  line.waiting = undefined
  line.events.onHeld(systemClock.nowMs() - startMs)
}

function send(line: Line, meaning: Meaning, scope: Scope | undefined): boolean {
  const { tenancy, translation, watch } = line
  const { reader } = line.client
  const translated = translation?.request(reader, watch.statement, () => line.isAnswered())
  if (translated === 'incomplete') return false
  if (translated === 'waits') return line.block()
  if (translated instanceof SqlError) return refuse(line, translated)
  if (line.upstream.missing.size > 0 && !prepareMissing(line)) return false
  line.seams.sent(reader, watch.statement, changeBy(line, meaning, scope))
  if (scope !== 'session') line.seams.isUnsure ||= mayChangeSession(line, meaning)
  else if (meaning === 'reset') tenancy.reset()
  else tenancy.hasSet()
  watch.sent()
  if (translated !== undefined) return sendInPlace(line, translated)
  line.pass(line.toServer)
  return true
}

function changeBy({ tenancy }: Line, meaning: Meaning, scope: Scope | undefined): TenantChange | undefined {
  if (meaning === 'unclear') return 'unread'
  if (scope !== 'transaction' || (typeof meaning === 'object' && meaning.isComment === true)) return undefined
  if (typeof meaning === 'object' && tenancy.keyOf(meaning) !== undefined) return 'names'
  return tenancy.key === undefined && !tenancy.isDiverted ? undefined : 'unread'
}

/** Whether a message inside a transaction may leave the session with another tenant. */
function mayChangeSession({ tenancy }: Line, meaning: Meaning): boolean {
  if (typeof meaning !== 'object') return meaning === 'reset' || meaning === 'unclear'
  if (meaning.isLocal) return false
  const key = tenancy.keyOf(meaning)
  return key !== tenancy.key || key !== tenancy.keyIn(meaning.setting)
}

const namesTenant = ({ tenancy }: Line, meaning: Meaning): boolean =>
  typeof meaning === 'object' && meaning.isLocal && tenancy.keyOf(meaning) !== undefined

function refuse(line: Line, error: SqlError): true {
  const shape = line.watch.statement?.shape
  const begins = error === CANCELED && shape?.begins === true && !shape.isBegin
  line.pendingCancel = line.found = undefined
  line.tenancy.takeBack()
  if (line.watch.statement?.effect !== undefined) line.seams.refused()
  return sendInPlace(line, line.refusals.standIn(line.client.reader, error, begins))
}

function sendInPlace(line: Line, whole: Buffer): true {
  line.toServer.add(whole)
  line.pass(undefined)
  return true
}

/** Whether a transaction that begins now is likely to. */
function mayNameTenant({ tenancy, stop, phase, exchange, prelude }: Line): boolean {
  if (!tenancy.namesTransactions && tenancy.key !== undefined) return false
  return stop === undefined && phase.name !== 'replaying' && !exchange.isInBatch && prelude.isEmpty
}

function keepBegin(line: Line, begun: Recording): true {
  line.enter({ name: 'begun', begun })
  line.client.reader.pass(undefined)
  line.client.socket.write(Buffer.concat(begun.told))
  return true
}

/** Whether a batch may go to the present database. If not, it starts what will let it go. @param meaning, runs of its first message */
function mayBegin(line: Line, meaning: Meaning, runs: boolean): boolean {
  const { tenancy, exchange, phase } = line
  const isReplayed = phase.name === 'replaying' && (!line.hasSent || (phase.replay.isBlock && !line.seams.hasEnding))
  // The next transaction has another place, unless it names this tenant too.
  const mayLeave =
    tenancy.isDiverted && !isReplayed && mayBeNext(line) && (tenancy.isVisiting || !namesTenant(line, meaning))
  const isTenantKnown = (tenancy.change === undefined || tenancy.change === 'set') && !mayLeave && !line.seams.isUnsure
  const isStopped = line.stop !== undefined && !isReplayed
  if (!isStopped && isTenantKnown && line.upstream.isSettled) return true
  if (!exchange.isAnswered) return false
  if (exchange.status !== IDLE) return true
  if (isStopped) throw line.stop
  if (line.isIdle) {
    const startMs = systemClock.nowMs()
    const isAlone =
      runs && meaning === 'none' && line.prelude.isEmpty && !exchange.isInBatch && phase.name === 'passing'
    const ahead = isAlone ? aheadOf(line) : undefined
    const isBegun = phase.name === 'replaying' && phase.replay.isOnlyBegin
    const settle = async (): Promise<Resumed | void> => {
      // The client has answers to the messages that any other replay begins with, so those cannot fail.
      if (phase.name === 'replaying' && !isBegun) return line.settle()
      const isSettled = await unlessCanceled(line, () => line.settle(ahead).then(() => true))
      return isSettled === true ? undefined : failHeld(line, isBegun)
    }
    void line.aside(settle).then(() => line.events.onHeld(systemClock.nowMs() - startMs))
  }
  return false
}
