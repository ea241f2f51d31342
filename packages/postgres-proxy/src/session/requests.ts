import { systemClock } from '@meridian/loop'
import { CLIENT, IDLE } from '../wire/messages.ts'
import { SqlError, violation } from '../wire/sql-error.ts'
import { answerAborted, isRollback } from './abort.ts'
import { verdictOn } from './admission.ts'
import type { Verdict } from './admission.ts'
import type { Line } from './line.ts'
import { leadTo, nameTenant, setTenant } from './naming.ts'
import type { Recording } from './recording.ts'
import { play } from './relocation.ts'
import { plainBegin, Replay } from './replay.ts'
import { aheadOf } from './send-ahead.ts'
import type { Meaning } from './statement-watch.ts'
import type { Statement } from './statements.ts'

/** For each type of message of a client: 1 if it needs the right database, 0 if any does. */
const NEEDS_OWNER = new Int8Array(256).fill(-1)
for (const name of ['bind', 'close', 'describe', 'execute', 'functionCall', 'parse', 'query'] as const)
  NEEDS_OWNER[CLIENT[name]] = 1
for (const name of ['copyData', 'copyDone', 'copyFail', 'flush', 'sync'] as const) NEEDS_OWNER[CLIENT[name]] = 0

/** Takes the current message of the client, as the phase says. False if it has to wait. @throws what ends the session */
export function takeRequest(line: Line): boolean {
  const { phase } = line
  const { type } = line.client.reader
  if (type === CLIENT.terminate) {
    line.events.onEnd()
    return false
  }
  if (NEEDS_OWNER[type] === -1) throw violation(`a client may not send a message of type ${type}`)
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
  return replay.isWaiting ? line.block() : whilePassing(line)
}

function whileBegun(line: Line, begun: Recording): boolean {
  const { watch, tenancy, prelude } = line
  const meaning = watch.read(line.client.reader)
  if (meaning === 'incomplete') return false
  if (meaning === 'prelude' && prelude.hasRoom) return prelude.add(line.client.reader)
  const key = typeof meaning === 'object' && meaning.isLocal ? tenancy.keyOf(meaning) : undefined
  if (key !== undefined) tenancy.name(key)
  watch.unnamed = undefined
  line.begin()
  play(line, begun)
  line.enter({ name: 'replaying', replay: Replay.ofBegin(begun) })
  return true
}

/** A message goes through four steps: its tenant, its verdict, its database, and the way there. Each may let it wait. */
function whilePassing(line: Line): boolean {
  const { exchange, watch, prelude } = line
  const { reader } = line.client
  if (exchange.isFull) return line.block()
  const meaning = watch.read(reader)
  if (meaning === 'incomplete') return false
  if (line.permit?.maySend() === false && !isRollback(line)) {
    line.upstream.prepare(line.ended.signal)
    return line.block()
  }
  const begun = mayNameTenant(line) ? plainBegin(reader) : undefined
  // Its transaction may have to go elsewhere, so it must not share the database with the one before.
  if (begun !== undefined && !exchange.isAnswered) return line.block()
  if (begun !== undefined && line.tenancy.namesTransactions && line.isIdle) return keepBegin(line, begun)
  if (typeof meaning === 'object' && !(meaning.isLocal ? nameTenant : setTenant)(line, meaning)) return line.block()

  const { statement } = watch
  const refusal = statement && judge(line, statement)
  if (refusal === 'waits') return line.block()

  if ((!exchange.isInBatch || line.permit === undefined) && (NEEDS_OWNER[reader.type] === 1 || !prelude.isEmpty)) {
    if (meaning === 'prelude' && prelude.hasRoom) return prelude.add(reader)
    if (!mayBegin(line, meaning === 'none' && refusal === undefined)) return line.block()
    line.permit ??= line.upstream.permit(line.events)
    if (exchange.isIdle && line.phase.name !== 'replaying') line.begin()
  }
  // Also inside a batch: an error can show that the last one has not ended.
  if (!prelude.isEmpty) line.sendPrelude()
  return refusal === undefined ? send(line, meaning) : sendInPlace(line, line.refusals.standIn(reader.type, refusal))
}

/** Carries the verdict out. @returns undefined if the statement may run, or the error with which it fails */
function judge(line: Line, statement: Statement): SqlError | 'waits' | undefined {
  if (line.exchange.isSkipping) return undefined
  const verdict: Verdict = line.refusals.due ? { kind: 'refuse', error: line.refusals.due } : verdictOn(line, statement)
  switch (verdict.kind) {
    case 'run':
      return undefined
    case 'refuse':
      return verdict.error
    case 'route': {
      const outcome = leadTo(line, verdict.key)
      return outcome === 'stuck' ? verdict.otherwise : outcome === 'waits' ? outcome : undefined
    }
    case 'wait':
      if (line.isAnswered()) void line.aside(() => wait(line, verdict.until))
      return 'waits'
  }
}

async function wait(line: Line, until: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const startMs = systemClock.nowMs()
  const interruption = (line.waiting = new AbortController())
  try {
    await until(AbortSignal.any([line.ended.signal, interruption.signal]))
  } catch (error) {
    if (!interruption.signal.aborted && !(error instanceof SqlError)) throw error
    if (error instanceof SqlError) line.refusals.due = error
  }
  if (interruption.signal.reason instanceof SqlError) line.refusals.due = interruption.signal.reason
  line.waiting = undefined
  line.events.onHeld(systemClock.nowMs() - startMs)
}

function send(line: Line, meaning: Meaning): boolean {
  const { tenancy, translation, watch } = line
  const { reader } = line.client
  const translated = translation?.request(reader, watch.statement, () => line.isAnswered())
  if (translated === 'incomplete') return false
  if (translated === 'waits') return line.block()
  if (translated instanceof SqlError) return sendInPlace(line, line.refusals.standIn(reader.type, translated))
  if (typeof meaning === 'object' && !meaning.isLocal) tenancy.change ??= 'set'
  else if (meaning === 'reset') tenancy.reset()
  watch.sent()
  if (translated !== undefined) return sendInPlace(line, translated)
  line.pass(line.toServer)
  return true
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

/** Whether a batch may go to the present database. If not, it starts what will let it go. @param isPlain its first message only runs */
function mayBegin(line: Line, isPlain: boolean): boolean {
  const { tenancy, exchange, phase } = line
  const isReplayed = phase.name === 'replaying' && phase.replay.hasMore
  // It may belong to the next transaction, which has another place.
  const mayBeNext = tenancy.isDiverted && line.hasSent && !isReplayed && tenancy.key !== undefined
  const isTenantKnown = (tenancy.change === undefined || tenancy.change === 'set') && !mayBeNext
  const isStopped = line.stop !== undefined && !isReplayed
  if (!isStopped && isTenantKnown && line.upstream.isSettled) return true
  if (!exchange.isAnswered) return false
  if (exchange.status !== IDLE) return true
  if (isStopped) throw line.stop
  if (line.isIdle) {
    const startMs = systemClock.nowMs()
    const isAlone = isPlain && line.prelude.isEmpty && !exchange.isInBatch && phase.name === 'passing'
    const ahead = isAlone ? aheadOf(line) : undefined
    void line.aside(() => line.settle(ahead)).then(() => line.events.onHeld(systemClock.nowMs() - startMs))
  }
  return false
}
