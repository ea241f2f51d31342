// Carries out a client's CancelRequest. `session.ts` calls `cancel` when one arrives, and `requests.ts` calls `cancellationOf`
// before it sends each message of the client.
//
// A database ignores a cancel request unless it is running a statement. So a request must not simply be forwarded: an UPDATE
// that is on its way to another region runs nowhere at that moment, and would commit although its client has canceled it.
//
// The session therefore remembers the request until the client has got an error, or waits for nothing any more. Meanwhile:
// - A statement that is running is canceled in its database.
// - The next statement that the client has no response to is refused instead of being sent, also in a replay.
// - A hold (the wait for the tenant's database) that does not end soon is interrupted, and the proxy itself fails the
//   transaction.
//
// A replay runs a rolled-back transaction again in another database. A stand-in is a message that must fail, which the proxy
// sends in place of one that it refuses. In this file, to forward a request means to send it to the session's database.

import { systemClock } from '@meridian/loop'
import { CLIENT, FAILED, IDLE, messagesOf } from '../wire/messages.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { abort } from './abort.ts'
import { AbortedTransaction } from './aborted-transaction.ts'
import type { SessionContext } from './context.ts'
import { resumed } from './phase.ts'
import type { Phase, Resumed } from './phase.ts'
import { canStandIn } from './refusals.ts'

/** A hold gets this long to end by itself, ms. Only the statement fails then, and the savepoints of its transaction survive. */
const GRACE_MS = 500
const POLL_EVERY_MS = 10

export const CANCELED: SqlError = new SqlError(SQLSTATE.canceled, 'canceling statement due to user request')

/** A cancel request that has not taken effect yet. */
export interface PendingCancel {
  /** The last statement was a BEGIN that the request has let pass, so its Execute passes too. */
  hasSparedBegin: boolean
}

/**
 * Whether the client has sent a request whose outcome is still open. That includes a replay, and a statement that waits at its
 * tenant's new owner for a move to end (`ahead`). `resumed` looks past work of the proxy, to the phase that follows it.
 */
export function isClientWaiting({ exchange, client, phase }: SessionContext): boolean {
  const { name } = resumed(phase)
  return !exchange.isAnswered || client.reader.unread > 0 || name === 'replaying' || name === 'ahead'
}

/** Cancels what the client is waiting for. Resolves when a database has the request, or when it has taken effect in the proxy. */
export function cancel(session: SessionContext): Promise<void> {
  if (!isClientWaiting(session)) return Promise.resolve()
  const request = session.requestCancel()
  return new Promise((resolve) => {
    void enforce(session, request, resolve)
      .catch((error: unknown) => session.events.onEnd(error))
      .finally(resolve)
  })
}

/**
 * Polls the session until the request is no longer pending, and does what the session's phase allows: interrupts the proxy's
 * own waits, forwards the request, or rolls the transaction back. The grace time starts anew in each phase.
 */
async function enforce(session: SessionContext, request: PendingCancel, onForwarded: () => void): Promise<void> {
  let seen: Phase | undefined
  let [sinceMs, forwards] = [0, 0]
  while (session.pendingCancel === request && !session.hasEnded) {
    const { phase, server, exchange } = session
    if (phase !== seen) [seen, sinceMs, forwards] = [phase, systemClock.nowMs(), 0]
    const isOverdue = systemClock.nowMs() - sinceMs >= GRACE_MS
    const isSending = phase.name === 'passing' || phase.name === 'replaying'
    // A replay is checking while it repeats statements whose responses the client already has, and compares those. An error
    // among them fails the whole transaction, so they are canceled only after the grace time.
    const checking = phase.name === 'replaying' && phase.replay.isChecking ? phase.replay : undefined
    // In the phase `ahead`, the statement has been sent to the tenant's new owner, and waits there for the move to end.
    const isRunning = phase.name === 'ahead' || (isSending && !exchange.isAnswered && !server.hasBackgroundRequest)
    // A wait for a check of the statement, as for replication, ends at once. A hold first gets its grace time.
    session.interruptWait()
    if (isOverdue) session.interruptHold(CANCELED)
    // The request is forwarded a second time, because the first may have overtaken a statement that was only just sent.
    const forwardsDue = isOverdue ? 2 : checking === undefined ? 1 : 0
    if (isRunning && forwards < forwardsDue) {
      // The canceled statement will make the replay differ. `refusal` is the error that the client then gets.
      if (checking !== undefined) checking.refusal ??= CANCELED
      forwards = forwardsDue
      await session.step((signal) => server.cancel(signal)).catch(() => {})
      onForwarded()
      session.events.onResume()
    } else if (isOverdue && isSending && exchange.isAnswered && session.transaction.permit?.maySend() === false) {
      session.endCancel()
      // The statement is waiting for its permit, the proof that the database still owns its tenant, so not even a failing
      // stand-in can be sent.
      session.transaction.permit.end()
      abort(session, CANCELED)
    } else await systemClock.sleep(POLL_EVERY_MS, session.ended.signal)
  }
}

/** Returns what a cancel request does to the client's current message: an error, `waits`, or undefined for nothing. */
export function cancellationOf(session: SessionContext): SqlError | 'waits' | undefined {
  const { pendingCancel, phase, watch } = session
  const { type } = session.client.reader
  // A request that is still on its way to the database could hit this message. `canStandIn` is true for the messages that the
  // proxy can refuse: Query, Parse, Bind and Execute.
  if (session.server.isCanceling && canStandIn(type)) return 'waits'
  if (pendingCancel === undefined || !canStandIn(type)) return undefined
  const replay = phase.name === 'replaying' ? phase.replay : undefined
  // The client already has the responses to the messages that a replay is checking, so these must not be refused.
  if (replay?.isChecking === true) return undefined
  // An earlier statement may still fail, and one request cancels only one statement.
  if (!session.isAnswered()) return 'waits'
  if (type !== CLIENT.execute) pendingCancel.hasSparedBegin = watch.isBegin && isFollowed(session)
  // Three messages must not fail:
  // - a BEGIN with statements behind it, which would otherwise each commit by themselves;
  // - a ROLLBACK, whose failure would leave the transaction block open;
  // - a replayed message whose response the client already has, and which cannot get a second one.
  if (pendingCancel.hasSparedBegin || watch.ending() === 'rollback' || replay?.letFail(type) === false) return undefined
  return CANCELED
}

/** Whether the client has sent a statement behind the current one. After a failed BEGIN, that statement would commit by itself. */
function isFollowed({ client: { reader } }: SessionContext): boolean {
  const types = messagesOf(reader.peek(reader.unread) ?? Buffer.of()).map(([type]) => type)
  const end = types.findIndex((type) => type === CLIENT.query || type === CLIENT.execute)
  return types.length === 0 || (end >= 0 && types.slice(end + 1).some(canStandIn))
}

/** Runs a hold that a cancel request may interrupt. @returns undefined if it was interrupted */
export async function unlessCanceled<T>(session: SessionContext, hold: () => Promise<T>): Promise<T | undefined> {
  session.beginHold()
  try {
    return await hold()
  } catch (error) {
    if (error !== CANCELED) throw error
    session.endCancel()
    return undefined
  } finally {
    session.endHold()
  }
}

/**
 * Fails the first statement of a transaction, whose hold was interrupted. No database has got the statement. The result is the
 * phase `aborted`, in which the proxy itself answers the client's messages until the transaction is over.
 *
 * @param isBegun the current message is a BEGIN that the proxy has answered already
 */
export async function failHeld(session: SessionContext, isBegun: boolean): Promise<Resumed> {
  const { exchange, watch, server } = session
  const { reader } = session.client
  const isBlock = isBegun || ((watch.isBegin || watch.statement?.shape.begins === true) && isFollowed(session))
  if (isBegun) reader.pass(undefined)
  // The prelude has the messages that were buffered until the tenant is known. They go back into the input, to be answered too.
  reader.unshift(Buffer.concat(session.prelude.take()))
  // The database will not get the client's Sync.
  if (exchange.isInBatch) await session.step((signal) => server.ask([], signal))
  exchange.restart(IDLE)
  // The statement will not run, so a change of the session's tenant that the proxy has made for it is undone.
  session.tenancy.takeBack()
  session.tenancy.endTransaction()
  session.router.finish()
  // After a BEGIN, the client sees a failed transaction block. Otherwise it sees an idle session.
  return { name: 'aborted', aborted: AbortedTransaction.after(CANCELED, isBlock ? FAILED : IDLE, false) }
}
