import { CLIENT, FAILED, message, SERVER } from '../wire/messages.ts'
import type { SqlError } from '../wire/sql-error.ts'
import { AbortedTransaction, BEGIN_AND_FAIL, unlessRefused } from './aborted-transaction.ts'
import type { Line } from './line.ts'
import { isBusy, PASSING } from './phase.ts'
import type { Resumed } from './phase.ts'
import { failedReplay } from './replay.ts'

/** The transaction has lost its permit. It is rolled back, as soon as the proxy does nothing else with its database. */
export function abort(line: Line, why: string | SqlError): void {
  const { phase, server, tenancy } = line
  if (isBusy(phase)) {
    line.loss = why
    return line.waiting?.abort()
  }
  if (phase.name === 'replaying' && !phase.replay.isHeard)
    return line.events.onEnd(typeof why === 'string' ? failedReplay(why, phase.replay.isChecking) : why)
  const aborted = new AbortedTransaction(why)
  void line.busy({ name: 'aborting', aborted }, async () => {
    const before = new Map(server.parameters)
    line.globalWrite.table = line.refusals.due = line.seams.due = line.found = undefined
    line.sendPrelude()
    line.toServer.flush(server.peer.socket)
    line.events.onResume()
    const isWriting = (): boolean => line.client.reader.isInMessage
    const owed = await line.step((signal) => aborted.rollBack(server, line.exchange, isWriting, signal))
    line.permit = undefined
    line.tellParameters(before)
    for (const whole of owed) line.toClient.add(whole)
    tenancy.change &&= 'undone'
    return aborted.isOver ? PASSING : { name: 'aborted', aborted }
  })
}

/** Whether the current message is a plain ROLLBACK, which needs no owner. */
export function isRollback({ client: { reader }, watch }: Line): boolean {
  return reader.type === CLIENT.query && watch.ending() === 'rollback'
}

/** Takes the current message of a client that has not yet ended a transaction that the proxy has rolled back. */
export function answerAborted(line: Line, aborted: AbortedTransaction): boolean {
  const { client, toClient, watch } = line
  const { reader } = client
  if (watch.read(reader) === 'incomplete') return false
  const ending = watch.ending()
  const close = reader.type === CLIENT.close ? reader.peek(reader.size) : undefined
  if (aborted.isListening && close !== undefined) {
    reader.pass(undefined)
    toClient.add(message(SERVER.closeComplete))
    void line.aside(async () => void (await line.step((signal) => line.server.ask([close], signal))))
    return true
  }
  if (aborted.isListening && ending?.startsWith('rollback') === true && !isRollback(line)) {
    void line.aside(() => abortAtOwner(line))
    return line.block()
  }
  line.pendingCancel = undefined
  for (const whole of aborted.answer(reader.type, ending)) toClient.add(whole)
  reader.pass(undefined)
  toClient.flush(client.socket)
  if (aborted.isOver) line.enter(PASSING)
  return true
}

/** Lets the owner end the aborted transaction: what comes with this ROLLBACK needs a database. */
async function abortAtOwner(line: Line): Promise<Resumed> {
  await line.settle()
  await line.step((signal) => line.server.ask(BEGIN_AND_FAIL, signal)).catch(unlessRefused)
  line.ended.signal.throwIfAborted()
  line.exchange.restart(FAILED)
  line.permit = line.upstream.permit(line.events)
  return PASSING
}
