// Handles each message of a client: finds the tenant that it names, decides whether and where it may run (`judge`), moves the
// session to that database (`mayBegin`), and sends it. `session.ts` calls `takeRequest` for each message. A handler returns
// false if the message has to wait, and is called again with the same message later. `session.aside` runs work of the proxy
// while the client waits, and causes that next call when it is done.
//
// Terms:
// - A batch is what a client sends up to a Sync, or one Query. `exchange` tracks which messages the database has yet to answer.
// - A key is an encoded tenant. A message's meaning is what it does to the tenant; it is an object if the message names one.
// - The prelude buffers messages until the tenant is known. A plain BEGIN may be answered by the proxy for the same reason.
// - The permit is a transaction's right to use its database, which lasts while that database owns the tenant.
// - The fence is a database's check of tenant ownership. When it refuses a write, the transaction is replayed: rolled back, and
//   run again in the database that owns the tenant. `isRepeated` is true for a message that a replay sends a second time.
// - A boundary is a statement after which the route must be checked although the database is not idle, such as COMMIT AND
//   CHAIN.

import { LinkedAbort, systemClock } from '@meridian/loop'
import { LoginRefused } from '../login/refusals.ts'
import { RUN } from '../routing/admission.ts'
import type { Meaning } from '../sql/statement-watch.ts'
import type { Statement } from '../sql/statements.ts'
import { CLIENT, FLUSH, IDLE, IN_TRANSACTION } from '../wire/messages.ts'
import { ConnectionLost, SqlError, violation } from '../wire/sql-error.ts'
import { answerAborted, isRollback } from './abort.ts'
import { admissionOf } from './admission.ts'
import { CANCELED, cancellationOf, failHeld, unlessCanceled } from './cancel.ts'
import { holdCommit } from './commit.ts'
import type { SessionContext } from './context.ts'
import { countRefusal } from './count-refusal.ts'
import { prepareMissing } from './missing-statements.ts'
import { asksForReplay } from './mixed-commit.ts'
import { findTenant, followTenant, isRepeated, leadTo, nameTenant } from './naming.ts'
import type { Scope } from './naming.ts'
import { messageFor } from './owned-rows.ts'
import type { Resumed } from './phase.ts'
import { canStandIn } from './refusals.ts'
import { asksForHiddenWrite } from './replay/hidden-write.ts'
import type { Recording } from './replay/recording.ts'
import { play, relocate } from './replay/relocation.ts'
import { plainBegin, Replay } from './replay/replay.ts'
import { aheadOf } from './replay/send-ahead.ts'
import type { TenantChange } from './routing-boundaries.ts'
import { admissionOfUnclear } from './unclear-tenant.ts'
import { refusalAway } from './visit.ts'

/** For each type of message of a client: 1 if it needs the right database, 0 if any does, and -1 if the type is invalid. */
const NEEDS_OWNER = new Int8Array(256).fill(-1)
for (const name of ['bind', 'close', 'describe', 'execute', 'functionCall', 'parse', 'query'] as const)
  NEEDS_OWNER[CLIENT[name]] = 1
for (const name of ['copyData', 'copyDone', 'copyFail', 'flush', 'sync'] as const) NEEDS_OWNER[CLIENT[name]] = 0

type Verdict = SqlError | 'waits' | 'incomplete' | undefined

const RELEASE = /^release [^;]{1,200};?$/i

/**
 * Handles the client's current message according to the phase. Returns false if it has to wait.
 *
 * @throws an error that ends the session
 */
export function takeRequest(session: SessionContext): boolean {
  const { phase } = session
  const { type } = session.client.reader
  if (type === CLIENT.terminate) {
    session.events.onEnd()
    return false
  }
  if (NEEDS_OWNER[type] === -1) throw violation(`a client may not send a message of type ${type}`)
  // A query of the proxy has been sent behind the client's commit, and nothing may follow until that commit is answered.
  if (session.receipt.isDue) return session.block()
  // A long SQL text waits until a worker thread has scanned it.
  if (!session.longTexts.isMessageReady()) return false
  // `passing` is the normal phase, and `refused` differs only in that an error of the fence is held back. In `begun`, the proxy
  // has answered a BEGIN itself. In `aborted`, it has rolled back, and answers the client until that ends the transaction. In
  // the last group of phases, the proxy is busy with work of its own, or the session is over.
  switch (phase.name) {
    case 'passing':
    case 'refused':
      return whilePassing(session)
    case 'replaying':
      return whileReplaying(session, phase.replay)
    case 'begun':
      return whileBegun(session, phase.begun)
    case 'aborted':
      return answerAborted(session, phase.aborted)
    case 'rerouting':
    case 'aside':
    case 'ahead':
    case 'committed':
    case 'aborting':
    case 'ended':
      return session.block()
  }
}

function whileReplaying(session: SessionContext, replay: Replay): boolean {
  if (!replay.isWaiting) return whilePassing(session)
  // The replay waits for responses to compare. This call sends a Flush if they would not come otherwise.
  session.isAnswered()
  return session.block()
}

/** Handles the message after a BEGIN that the proxy has answered itself: takes its tenant, and then sends that BEGIN first. */
function whileBegun(session: SessionContext, begun: Recording): boolean {
  const { watch, tenancy, prelude } = session
  const meaning = watch.read(session.client.reader)
  if (meaning === 'incomplete') return false
  // The meaning `prelude` marks a message, such as a Parse, that must go wherever the next one goes.
  if (meaning === 'prelude' && prelude.hasRoom) return prelude.add(session.client.reader)
  const key = typeof meaning === 'object' ? tenancy.keyOf(meaning) : undefined
  if (key !== undefined) tenancy.name(key)
  // The BEGIN was a simple Query, which destroys the unnamed statement. `play` puts it back in front of the client's input.
  watch.unnamed = undefined
  session.begin()
  play(session, begun)
  session.enter({ name: 'replaying', replay: Replay.ofBegin(begun) })
  return true
}

/**
 * Takes a message through five steps, each of which may make it wait: earlier messages, its tenant, its verdict, its database,
 * and sending.
 */
function whilePassing(session: SessionContext): boolean {
  const { exchange, watch } = session
  // 1. Wait for the permit, and for any earlier messages that must be answered first.
  // `isFull` means that too many messages are unanswered.
  if (exchange.isFull) return session.block()
  const meaning = watch.read(session.client.reader)
  if (meaning === 'incomplete') return false
  if (!hasTurn(session)) return session.block()

  // 2. Apply a pending cancel request, and follow a change of the tenant.
  const failure = cancellationOf(session) ?? followReportedTenant(session)
  if (failure === 'waits') return session.block()
  const isDeferred = failure === undefined && watch.isBegin ? takeBegin(session) : undefined
  if (isDeferred !== undefined) return isDeferred
  // If the message sets the tenant, the route changes now. The result says whether for the session or for the transaction.
  const scopeOrFailure = failure ?? followTenant(session, meaning)
  if (scopeOrFailure === 'waits') return session.block()

  // 3. Get the verdict. A refused message still takes the next steps, because a message that fails is sent in its place.
  const { statement } = watch
  const refusal = scopeOrFailure instanceof SqlError ? scopeOrFailure : verdictOn(session, statement, meaning)
  if (refusal === 'incomplete') return false
  if (refusal === 'waits') return session.block()
  // In a replay, the client may already have a response to this statement, so the whole transaction fails.
  if (refusal !== undefined && session.phase.name === 'replaying') session.phase.replay.refusal ??= refusal

  // 4. Find the database.
  const isBuffered = openBatch(session, meaning, refusal !== undefined)
  if (isBuffered !== undefined) return isBuffered

  // 5. Send.
  return dispatch(session, statement, meaning, scopeOrFailure instanceof SqlError ? undefined : scopeOrFailure, refusal)
}

/** Whether the permit and the earlier messages let the current one go on. If not, it starts what will let it go. */
function hasTurn(session: SessionContext): boolean {
  if (session.transaction.permit?.maySend() === false && !isRollback(session)) {
    // The tenant may be moving, so log in early to the databases that may become its owner.
    session.upstream.prepare(session.ended.signal)
    // A Flush stops the database's idle timeouts while the client's message waits.
    if (session.exchange.isAnswered) session.toServer.add(FLUSH)
    return false
  }
  return NEEDS_OWNER[session.client.reader.type] !== 1 || mayFollow(session)
}

/**
 * Holds back or answers a BEGIN whose transaction may name a tenant of its own.
 *
 * @returns the handler's result, or undefined if the BEGIN goes on like any other message
 */
function takeBegin(session: SessionContext): boolean | undefined {
  if (!mayNameTenant(session)) return undefined
  // The new transaction may have to go elsewhere, so it must not share the database with the one before.
  if (!session.exchange.isAnswered) return session.block()
  const begun = plainBegin(session.client.reader)
  // `namesTransactions` means that an earlier transaction of the session has named its own tenant, as by SET LOCAL.
  if (begun !== undefined && session.tenancy.namesTransactions && session.isIdle) return deferBegin(session, begun)
  return undefined
}

/** Judges the current message, if it has a statement or runs one. The result is that of `judge`. */
function verdictOn(session: SessionContext, statement: Statement | undefined, meaning: Meaning): Verdict {
  if (session.client.reader.type === CLIENT.execute) return judge(session, undefined, meaning)
  // `refusalAway` refuses what a transaction must not do outside its session's database, such as NOTIFY.
  return statement && (judge(session, statement, meaning) ?? refusalAway(session, statement))
}

/**
 * At the start of a batch, buffers the message until its tenant is known, or moves to the right database and gets a permit.
 *
 * @returns the handler's result, or undefined if the message can be sent now
 */
function openBatch(session: SessionContext, meaning: Meaning, isRefused: boolean): boolean | undefined {
  const { exchange, prelude } = session
  const { reader } = session.client
  if (exchange.isInBatch && session.transaction.permit !== undefined) return undefined
  if (NEEDS_OWNER[reader.type] !== 1 && prelude.isEmpty) return undefined
  // `missing` has the client's prepared statements that this database lacks. A Describe may need one of them prepared first,
  // which does not happen for buffered messages.
  const mayBeMissing = reader.type === CLIENT.describe && session.upstream.missing.size > 0
  if (meaning === 'prelude' && prelude.hasRoom && !mayBeMissing && !isRefused) return prelude.add(reader)
  // If its tenant is moving, the batch may wait at the new owner. It is not judged again there, which a session with advisory
  // locks needs: its reads must first wait until that database has the commits of the lock's previous holder.
  const mayGoAhead = !isRefused && !session.locks.held.isInUse && session.router.mayGoAhead
  if (!mayBegin(session, meaning, mayGoAhead)) return session.block()
  if (session.transaction.permit === undefined) session.transaction.admit(session.upstream.permit(session.events))
  if (exchange.isIdle && session.phase.name !== 'replaying') session.begin()
  return undefined
}

/** Sends the message, or a stand-in for a refused one, and shows it to each tracker of the session's state. */
function dispatch(
  session: SessionContext,
  statement: Statement | undefined,
  meaning: Meaning,
  scope: Scope | undefined,
  refusal: SqlError | undefined,
): boolean {
  // The prelude is sent inside a batch too: an error can show that the previous batch has not ended.
  if (!session.prelude.isEmpty) session.sendPrelude()
  // Record the setting's new value only now, because the database had the former one until this message. A refused SET may have
  // changed the route too, so it is recorded as well. After ROLLBACK TO, the proxy then finds that the database has another
  // value than the recorded one, and corrects the route.
  if (typeof meaning === 'object' && scope !== 'session' && !isRepeated(session)) session.tenancy.noteFollowed(meaning)
  const isCall = session.client.reader.type === CLIENT.functionCall
  const isRepetition = isRepeated(session)
  const isSent = refusal === undefined ? send(session, meaning, scope) : refuse(session, refusal)
  if (!isSent) return false
  if (statement !== undefined) {
    session.router.sent(statement, refusal !== undefined, isRepetition)
    session.refusals.sent(statement, session.isReplaying)
    session.transaction.globalWrite.noteStatement(statement.shape)
  }
  if (statement !== undefined || isCall) session.transaction.commitRisk.sent(statement)
  session.locks.sent(refusal !== undefined)
  // Behind a commit, this may add a query for the commit's LSN, by which the response waits for replication.
  session.receipt.sendAfterCommit()
  return true
}

/** Whether the current message may be sent behind those before it. If not, it starts what will let it go. */
function mayFollow(session: SessionContext): boolean {
  const { exchange, watch, phase } = session
  const { boundaries } = session.transaction
  if (boundaries.due !== undefined && !closeBoundary(session)) return false
  if (exchange.isAnswered) return true
  // A commit is sending rows of global tables to the database that owns them, and a statement right behind it would miss them.
  if (session.transaction.globalWrite.hasRequest) return session.isAnswered()
  // A ROLLBACK TO would hide a refusal of the fence, or run before the proxy can act on one.
  if (watch.statement?.shape.rewinds === true) return session.isAnswered()
  // The rest concerns only a batch that may begin a new transaction. One that continues an open transaction block may go.
  if (exchange.isInBatch || !mayBeNext(session)) return true
  // A replay may send a SET of the proxy before the client's BEGIN, which then need not wait for that SET's response.
  const isBlock = boundaries.hasBegin || (phase.name === 'replaying' && phase.replay.isBlock)
  if (isBlock && !boundaries.hasEnding) return true
  // The response to a commit can be held back, for replication or to release advisory locks, only while nothing follows it. And
  // a pipelined transaction cannot be replayed, so `mayBePipelined` demands that the fence cannot refuse any of them.
  return !session.router.mayCommitWait && !session.locks.hasRun && session.router.mayBePipelined
}

/**
 * Routes the transaction by the tenant that `findTenant` has read from the database's settings.
 *
 * @returns undefined if the current message may go on
 */
function followReportedTenant(session: SessionContext): SqlError | 'waits' | undefined {
  const { type } = session.client.reader
  if (session.transaction.reportedTenant === undefined) return undefined
  const outcome = nameTenant(session, session.transaction.reportedTenant)
  session.tenancy.noteFollowed(session.transaction.reportedTenant)
  // If the message only waits for earlier responses, keep the reported tenant for the next call. Otherwise it is dealt with:
  // the route has changed, the change has failed, or a replay at the tenant's owner has begun (the phase is then `aside`).
  if (outcome !== 'waits' || session.phase.name === 'aside') session.transaction.dropReportedTenant()
  // Only a Query, Parse, Bind or Execute can be refused. For any other message, the error ends the session.
  if (outcome instanceof SqlError && !canStandIn(type)) throw outcome
  return outcome
}

/**
 * Rechecks the route after a statement that may have ended the transaction or changed its tenant. Returns false until that
 * is done.
 */
function closeBoundary(session: SessionContext): boolean {
  const { exchange, watch } = session
  const { boundaries } = session.transaction
  const { type } = session.client.reader
  // These two messages run nothing, so the check can wait for a later one.
  if (type === CLIENT.close || type === CLIENT.describe) return true
  // Drivers send RELEASE after ROLLBACK TO. It does the same for every tenant, and may be all that is left before the commit.
  if (boundaries.due === 'tenant' && type === CLIENT.query && RELEASE.test(watch.statement?.sql ?? '')) return true
  if (!session.isAnswered()) return false
  // At the boundaries `end` and `chain`, a transaction has ended, and `holdCommit` makes the database idle. It acts only if a
  // message is waiting, hence `block`. At the boundary `tenant`, the database is asked for the tenant, unless the transaction
  // is over, has failed, is being replayed, or is about to end.
  if (boundaries.due !== 'tenant') {
    session.block()
    if (session.phase.name === 'passing') holdCommit(session)
    if (session.phase.name === 'committed') return false
    session.unblock()
  } else if (!exchange.isIdle && !session.hasFailed && !isRepeated(session) && watch.ending() === undefined)
    void session.aside(() => findTenant(session))
  boundaries.close()
  return session.phase.name !== 'aside'
}

/** Whether a batch that begins now may belong to a later transaction than the messages that were already sent. */
const mayBeNext = ({ exchange, transaction: { boundaries, hasSent } }: SessionContext): boolean =>
  hasSent && (exchange.status !== IN_TRANSACTION || boundaries.hasEnding)

/**
 * Gets the verdict on a statement (its admission) from `admission.ts`, and acts on it. For the verdict `route`, `leadTo` in
 * `naming.ts` changes the transaction's key, or starts a replay. So undefined does not mean that the session is in the right
 * database: the caller's next step, `mayBegin`, moves it if necessary, and the statement is then judged again there.
 *
 * @param statement undefined for an Execute
 * @returns undefined if the caller may go on, `waits` if the message is to be handled again later, `incomplete` if more of it
 *   must arrive or be scanned, or the error with which it fails
 */
function judge(session: SessionContext, statement: Statement | undefined, meaning: Meaning): Verdict {
  // After an error, the database ignores all messages up to the next Sync, so they need no verdict.
  if (session.exchange.isSkipping) return undefined
  // `due` is the error with which this statement's last wait has ended.
  if (session.refusals.due !== undefined) return session.refusals.due
  // An `unclear` text changes the tenant in a way that the proxy cannot read, and then uses rows.
  const ofTenant = meaning === 'unclear' ? admissionOfUnclear(session) : RUN
  const admission = ofTenant.kind === 'run' ? admissionOf(session, statement) : ofTenant
  switch (admission.kind) {
    case 'run':
      return undefined
    case 'incomplete':
      return admission.kind
    case 'refuse':
      return admission.error
    case 'route': {
      // Before the transaction leaves, its database may have to be asked what it has written: only global rows, which a replay
      // can repeat, or rows that no command tag has shown. `otherwise` is the error for a transaction that cannot leave
      // (`stuck`).
      if (asksForReplay(session) || asksForHiddenWrite(session, admission.key)) return 'waits'
      const outcome = leadTo(session, admission.key, admission.reason)
      return outcome === 'stuck' ? admission.otherwise : outcome === 'waits' ? outcome : undefined
    }
    // The transaction needs a new snapshot, so it is replayed even if it is in the right database.
    case 'restart':
      return relocate(session, admission.key, 'rows') === undefined ? 'waits' : admission.otherwise
    case 'wait':
      if (session.isAnswered()) void session.aside(() => wait(session, admission.until))
      return 'waits'
  }
}

/** Runs the wait that a verdict has asked for. If it fails with an SqlError, `judge` refuses the statement with that error. */
async function wait(session: SessionContext, until: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const startMs = systemClock.nowMs()
  using interruption = new LinkedAbort(session.ended.signal)
  session.beginWait(interruption)
  try {
    await until(interruption.signal)
  } catch (error) {
    // A query of the proxy that fails or is interrupted may have closed the connection, so no statement can follow.
    if (session.server.isAsking && session.server.peer.socket.destroyed)
      throw error instanceof SqlError ? error : new ConnectionLost(error)
    if (error instanceof LoginRefused || (!interruption.signal.aborted && !(error instanceof SqlError))) throw error
    if (error instanceof SqlError) session.refusals.failCurrent(error)
  }
  session.endWait()
  session.events.onHeld(systemClock.nowMs() - startMs)
}

/** Forwards an admitted message, with its type OIDs translated if necessary, and records what it does to the tenant. */
function send(session: SessionContext, meaning: Meaning, scope: Scope | undefined): boolean {
  const { tenancy, translation, watch } = session
  const { reader } = session.client
  // `placeholder` replaces an advisory lock call that a second connection has run already.
  const translated =
    session.locks.placeholder ?? translation?.request(reader, watch.statement, () => session.isAnswered())
  if (translated === 'incomplete') return false
  if (translated === 'waits') return session.block()
  if (translated instanceof SqlError) return refuse(session, translated)
  // If the message uses a prepared statement that this database lacks, that is prepared first.
  if (session.upstream.missing.size > 0 && !prepareMissing(session)) return false
  const { ownedSql } = session.router
  const limited =
    ownedSql === undefined || watch.statement === undefined ? undefined : messageFor(session, ownedSql, translated)
  if (limited === 'incomplete') return false
  if (limited === 'waits') return session.block()
  session.transaction.boundaries.sent(reader, watch.statement, changeBy(session, meaning, scope))
  // A SET or RESET for the session takes effect now. Inside a transaction, it may yet be rolled back, so the database is asked
  // for the session's tenant afterwards (`doubtSessionTenant`).
  if (scope !== 'session') {
    if (!session.transaction.boundaries.isUnsure && mayChangeSession(session, meaning))
      session.transaction.boundaries.doubtSessionTenant()
  } else if (meaning === 'reset') tenancy.reset()
  else tenancy.confirmSet()
  watch.sent()
  const replacement = limited ?? translated ?? session.router.takeGuardedQuery()
  if (replacement !== undefined) return sendInPlace(session, replacement)
  session.pass(session.toServer)
  return true
}

/** Returns how a message changes its transaction's tenant: it `names` one, or the database has to be asked (`unread`). */
function changeBy({ tenancy }: SessionContext, meaning: Meaning, scope: Scope | undefined): TenantChange | undefined {
  if (meaning === 'unclear') return 'unread'
  if (scope !== 'transaction' || (typeof meaning === 'object' && meaning.isComment === true)) return undefined
  if (typeof meaning === 'object' && tenancy.keyOf(meaning) !== undefined) return 'names'
  // The message resets or empties the setting. That matters only if the session or the transaction is routed by a tenant.
  return tenancy.key === undefined && !tenancy.isDiverted ? undefined : 'unread'
}

/** Whether a message inside a transaction may leave the session with another tenant. */
function mayChangeSession({ tenancy }: SessionContext, meaning: Meaning): boolean {
  if (typeof meaning !== 'object') return meaning === 'reset' || meaning === 'unclear'
  if (meaning.isLocal) return false
  const key = tenancy.keyOf(meaning)
  return key !== tenancy.key || key !== tenancy.keyIn(meaning.setting)
}

const namesTenant = ({ tenancy }: SessionContext, meaning: Meaning): boolean =>
  typeof meaning === 'object' && meaning.isLocal && tenancy.keyOf(meaning) !== undefined

/**
 * Refuses the current message. The database gets a stand-in, a message that must fail, so that it aborts the transaction by its
 * own rules. The client gets `error` in place of that failure.
 */
function refuse(session: SessionContext, error: SqlError): true {
  const shape = session.watch.statement?.shape
  // A canceled text such as `BEGIN; UPDATE ...` must leave a failed block behind, as it would in PostgreSQL.
  const begins = error === CANCELED && shape?.begins === true && !shape.isBegin
  session.endCancel()
  session.transaction.dropReportedTenant()
  // The statement will not run, so the change of the session's tenant that was made for it is undone. If it sets a tenant
  // (`effect`), the transaction may have followed that already, so a later ROLLBACK TO must recheck the route.
  session.tenancy.takeBack()
  if (session.watch.statement?.effect !== undefined) session.transaction.boundaries.refused()
  countRefusal(session, error, session.watch.statement)
  return sendInPlace(session, session.refusals.standIn(session.client.reader, error, begins))
}

function sendInPlace(session: SessionContext, whole: Buffer): true {
  session.toServer.add(whole)
  session.pass(undefined)
  return true
}

/** Whether a transaction that begins now is likely to name a tenant of its own. */
function mayNameTenant({ tenancy, stopReason, phase, exchange, prelude }: SessionContext): boolean {
  if (!tenancy.namesTransactions && tenancy.key !== undefined) return false
  return stopReason === undefined && phase.name !== 'replaying' && !exchange.isInBatch && prelude.isEmpty
}

/** Answers a BEGIN in place of a database, because only the next statement may show which database must get it. */
function deferBegin(session: SessionContext, begun: Recording): true {
  session.enter({ name: 'begun', begun })
  session.client.reader.pass(undefined)
  session.client.socket.write(Buffer.concat(begun.received))
  return true
}

/**
 * Whether a batch may go to the present database. If not, and the session is idle, this starts its move: `session.settle` waits
 * for the owner of the present key, connects there, and restores the session's settings and prepared statements. The result is
 * false meanwhile, and the same message is handled again afterwards.
 *
 * @param meaning what the batch's first message means for the route
 * @param maySendAhead if the tenant is moving, that message may wait at the new owner instead of in the proxy
 *   (`replay/send-ahead.ts`)
 */
function mayBegin(session: SessionContext, meaning: Meaning, maySendAhead: boolean): boolean {
  const { tenancy, exchange, phase } = session
  // The batch belongs to a transaction that is being replayed: it is its first, or continues its block.
  const isReplayed =
    phase.name === 'replaying' &&
    (!session.transaction.hasSent || (phase.replay.isBlock && !session.transaction.boundaries.hasEnding))
  // The previous transaction had a key of its own (`isDiverted`), so a batch that begins the next one may belong in another
  // database. If the batch names a tenant for itself, the route has followed that already. That does not suffice if the proxy
  // had led the previous transaction away unasked (`isVisiting`). `isSettled` means that the present database serves the key.
  const mayLeave =
    tenancy.isDiverted && !isReplayed && mayBeNext(session) && (tenancy.isVisiting || !namesTenant(session, meaning))
  // After a RESET of the tenant, a rollback of its SET, or a change that the proxy could not read (`isUnsure`), the route is
  // known only once the earlier messages are answered.
  const isTenantKnown =
    (tenancy.change === undefined || tenancy.change === 'set') && !mayLeave && !session.transaction.boundaries.isUnsure
  const isStopped = session.stopReason !== undefined && !isReplayed
  if (!isStopped && isTenantKnown && session.upstream.isSettled) return true
  if (!exchange.isAnswered) return false
  // An open transaction block continues where it is. The session moves or stops only between transactions.
  if (exchange.status !== IDLE) return true
  if (isStopped) throw session.stopReason
  if (session.isIdle) {
    const startMs = systemClock.nowMs()
    // Only a whole batch that does nothing to the tenant (`none`), with nothing buffered before it, can be sent ahead.
    const isAlone =
      maySendAhead && meaning === 'none' && session.prelude.isEmpty && !exchange.isInBatch && phase.name === 'passing'
    const ahead = isAlone ? aheadOf(session) : undefined
    const isBegun = phase.name === 'replaying' && phase.replay.isOnlyBegin
    const settle = async (): Promise<Resumed | void> => {
      // A cancel request may end this wait by failing the transaction's first message. That is impossible in a replay, unless
      // it is only a deferred BEGIN, because the client already has the responses to the first messages.
      if (phase.name === 'replaying' && !isBegun) return session.settle()
      const isSettled = await unlessCanceled(session, () => session.settle(ahead).then(() => true))
      return isSettled === true ? undefined : failHeld(session, isBegun)
    }
    void session.aside(settle).then(() => session.events.onHeld(systemClock.nowMs() - startMs))
  }
  return false
}
