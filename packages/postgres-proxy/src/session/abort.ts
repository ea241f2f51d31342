// Rolls back a client's transaction that may no longer use its database, for example because its tenant has moved to another
// region and further reads would be stale. The proxy then answers the client itself, with errors, until the client ends the
// transaction. The session survives.

import { CLIENT, FAILED, message, SERVER } from '../wire/messages.ts'
import { unlessRefused } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'
import { AbortedTransaction, BEGIN_AND_FAIL } from './aborted-transaction.ts'
import type { SessionContext } from './context.ts'
import { isBusy, PASSING } from './phase.ts'
import type { Resumed } from './phase.ts'
import { failedReplay } from './replay/replay.ts'

/**
 * Rolls back a transaction that has lost its permit (its right to use the database), as soon as the proxy is not using the
 * connection itself.
 */
export function abort(session: SessionContext, why: string | SqlError): void {
  const { phase, server, tenancy } = session
  if (isBusy(phase)) return session.deferLoss(why)
  // A replay (a second run in another database) that has not yet reproduced all the client's responses ends the session
  // instead.
  if (phase.name === 'replaying' && !phase.replay.hasCaughtUp)
    return session.events.onEnd(typeof why === 'string' ? failedReplay(why, phase.replay.isChecking) : why)
  const aborted = new AbortedTransaction(why)
  void session.busy({ name: 'aborting', aborted }, async () => {
    const before = new Map(server.parameters)
    session.transaction.beginAbort()
    session.refusals.dropDue()
    session.sendPrelude()
    session.toServer.flush(server.peer.socket)
    session.events.onResume()
    const isWriting = (): boolean => session.client.reader.isInMessage
    // The rollback returns the errors and ReadyForQuery messages that the client gets in place of dropped responses.
    const owed = await session.step((signal) => aborted.rollBack(server, session.exchange, isWriting, signal))
    session.transaction.finishAbort()
    session.reportParameters(before)
    for (const whole of owed) session.toClient.add(whole)
    tenancy.noteRollback()
    return aborted.isOver ? PASSING : { name: 'aborted', aborted }
  })
}

/** Whether the client's current message is a plain ROLLBACK, which may run even in a database that has lost the tenant. */
export function isRollback({ client: { reader }, watch }: SessionContext): boolean {
  return reader.type === CLIENT.query && watch.ending() === 'rollback'
}

/** Answers the client's current message while its transaction is aborted. Returns false if the message has to wait. */
export function answerAborted(session: SessionContext, aborted: AbortedTransaction): boolean {
  const { client, toClient, watch } = session
  const { reader } = client
  if (watch.read(reader) === 'incomplete') return false
  const ending = watch.ending()
  const close = reader.type === CLIENT.close ? reader.peek(reader.size) : undefined
  // `isListening`: the client is in the failed block, and its messages are not being skipped up to a Sync. A Close works in
  // that state, and must reach the database, because prepared statements outlive the transaction.
  if (aborted.isListening && close !== undefined) {
    reader.pass(undefined)
    session.upstream.known = undefined
    toClient.add(message(SERVER.closeComplete))
    void session.aside(async () => void (await session.step((signal) => session.server.ask([close], signal))))
    return true
  }
  if (aborted.isListening && ending?.startsWith('rollback') === true && !isRollback(session)) {
    void session.aside(() => abortAtOwner(session))
    return session.block()
  }
  session.endCancel()
  for (const whole of aborted.answer(reader.type, ending)) toClient.add(whole)
  reader.pass(undefined)
  toClient.flush(client.socket)
  if (aborted.isOver) session.enter(PASSING)
  return true
}

/**
 * Recreates the aborted transaction at the tenant's owner, because what comes with the client's ROLLBACK needs a real
 * database.
 */
async function abortAtOwner(session: SessionContext): Promise<Resumed> {
  await session.settle()
  await session.step((signal) => session.server.ask(BEGIN_AND_FAIL, signal)).catch(unlessRefused)
  session.ended.signal.throwIfAborted()
  session.exchange.restart(FAILED)
  session.transaction.admit(session.upstream.permit(session.events))
  return PASSING
}
