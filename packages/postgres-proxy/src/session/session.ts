// The event loop of one client session in the proxy. `proxy.ts` creates a `Session` for each client after its login.
//
// `#fromClient` gives each message of the client to `requests.ts`, and `#fromServer` gives each response of the database to
// `answers.ts`. Those decide about the message, and fill the buffers `toServer` and `toClient`, which this file writes to the
// sockets. A message that has to wait stays in the input (`isBlocked`), and `#fromServer` offers it again when something has
// changed. All shared state is in a `SessionContext`. Its `upstream` is the connection to the present database, which changes
// (the session moves) when another database owns the session's tenant.

import { unlessAborted } from '@meridian/loop'
import type { Destinations } from '../destinations.ts'
import type { SessionMeter } from '../meter/session-meter.ts'
import { isCatalogFresh } from '../routing/facts/catalog.ts'
import { TimeSlice } from '../scan/time-slice.ts'
import type { ServerConnection } from '../server-connection.ts'
import type { Statement } from '../sql/statements.ts'
import { fatal, IDLE, message, ready, SERVER } from '../wire/messages.ts'
import { READ_AHEAD_BYTES } from '../wire/peer.ts'
import type { Peer } from '../wire/peer.ts'
import { ConnectionLost, SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { abort } from './abort.ts'
import { takeAnswer } from './answers.ts'
import { cancel, isClientWaiting } from './cancel.ts'
import { finish, holdCommit } from './commit.ts'
import { SessionContext } from './context.ts'
import { leaveFormerHome } from './former-home.ts'
import { abortedIn, holdsResponsesBack, isBusy, PASSING, resumed } from './phase.ts'
import { reroute } from './replay/relocation.ts'
import { lostAhead } from './replay/send-ahead.ts'
import { takeRequest } from './requests.ts'
import type { Upstream } from './upstream.ts'

export interface SessionEvents {
  readonly meter: SessionMeter | undefined
  /** Called when a transaction has waited in the proxy, for its tenant's database or for a check of that database. */
  onHeld(ms: number): void
  /** Called with the name of the reason when a statement is sent to another place than its transaction's database. */
  onRoute(reason: string): void
  onMove(from: string, to: string): void
  /** @param error undefined if the client or the database has ended it */
  onEnd(error: unknown): void
}

/**
 * Passes messages between a client and the database of its tenant, while that database owns the tenant.
 *
 * The session is in one phase at a time (`phase.ts`):
 * - `passing`: the normal phase.
 * - `begun`: the proxy has answered a BEGIN itself, because only the next statement may show the database.
 * - `replaying`: a rolled-back transaction runs again in another database.
 * - `aside`, `committed`, `ahead`: the client waits for work of the proxy, for the replication of its commit, or for its
 *   statement that was sent to the new owner of a moving tenant.
 * - `aborting`, `aborted`: the proxy rolls back a transaction that may no longer use its database, and then answers the client
 *   itself until the client ends that transaction.
 */
export class Session {
  readonly #context: SessionContext
  readonly #events: SessionEvents
  /** Limits how long this session's messages are handled without a pause, so that other sessions get their turn. */
  readonly #slice = new TimeSlice(() => this.#fromServer())
  /** The next response waits for a read lease, the database's promise that it still owns the tenant. */
  #isWithheld = false
  /**
   * A COPY has failed while a message with its data was still passing. No response will follow that message, so the transaction
   * has to be finished when the message ends.
   */
  #isEndDue = false

  constructor(client: Peer, destinations: Destinations, upstream: Upstream, events: SessionEvents) {
    this.#events = events
    this.#context = new SessionContext(client, destinations, upstream, events.meter, {
      onResume: () => this.#fromServer(),
      onLoss: (why) => abort(this.#context, why),
      onMove: (left) => this.#moved(left),
      onHeld: (ms) => events.onHeld(ms),
      onRoute: (reason) => events.onRoute(reason),
      onEnd: (error) => this.end(error),
    })
  }

  /** Completes the client's login, and starts passing messages. @param cancelKey process id and secret for the client */
  start(cancelKey: Buffer): void {
    const context = this.#context
    const { client } = context
    const parameters = [...context.server.parameters].map((pair) => message(SERVER.parameter, ...pair))
    client.socket.write(Buffer.concat([...parameters, message(SERVER.backendKey, cancelKey), ready(IDLE)]))
    client.listener = {
      onInput: () => (context.isBlocked ? this.#applyBackpressure() : this.#fromClient()),
      onDrain: () => this.#applyBackpressure(),
      onClose: () => this.end(),
    }
    this.#listen()
    if (client.isClosed) this.end()
    else this.#fromClient()
  }

  /**
   * Called periodically. If the tenant of an idle session has moved, the session follows without waiting for its next
   * statement, because nobody may go on listening for notifications, or hold an advisory lock, at a former owner.
   *
   * @returns the move, if one has begun
   */
  review(): Promise<void> | undefined {
    const context = this.#context
    if (context.hasEnded) return undefined
    // The call is made for its side effect: it starts to load the schema again if the proxy's copy is outdated.
    isCatalogFresh(context)
    // Check the advisory locks that a second connection holds for this session.
    context.locks.held.review()
    // `isLeftBehind` means that the tenant has left this database. A session that does not move now is still checked:
    // `leaveFormerHome` ends it if it listens or holds advisory locks in a database that no longer owns the global tables.
    if (isBusy(context.phase) || !context.isIdle || !context.upstream.isLeftBehind) return leaveFormerHome(context)
    return context.aside(async () => {
      await context.settle()
      // Send a bare Sync, because the new database starts its idle timeouts only with a ReadyForQuery.
      if (context.client.reader.unread === 0 && !context.exchange.isInBatch)
        await context.step((signal) => context.server.ask([], signal))
    })
  }

  /** Logs in early to the databases to which the tenant may be moving. Returns whether a login has begun. */
  prepare(): boolean {
    const { phase, upstream, ended } = this.#context
    return !isBusy(phase) && upstream.prepare(ended.signal)
  }

  /** Carries out a cancel request of the client. It stays in force if `signal` aborts. */
  cancel(signal: AbortSignal): Promise<void> {
    return unlessAborted(cancel(this.#context), signal)
  }

  /** Ends the session as soon as it is outside a transaction. */
  stop(reason: SqlError): void {
    this.#context.stopAfterTransaction(reason)
    if (this.#isBetweenTransactions) this.end(reason)
  }

  end(error?: unknown): void {
    const context = this.#context
    const { client, server, phase } = context
    if (context.hasEnded) return
    context.enter({ name: 'ended' })
    context.meter?.close(context.tenancy.current)
    context.transaction.permit?.end()
    context.ended.abort(new Error('the session has ended'))
    context.toServer.flush(server.peer.socket)
    // A commit is not acknowledged before its wait is over.
    if (phase.name !== 'committed' || error === undefined) context.toClient.flush(client.socket)
    // A FATAL message cannot be inserted while the client has only a part of another message.
    const isSilent = error === undefined || server.peer.reader.isInMessage
    client.end(isSilent ? undefined : fatal(unlessHarmless(context, lastError(error, phase.name))))
    context.locks.held.close()
    context.upstream.close(client.reader.isInMessage)
    this.#events.onEnd(error)
  }

  /** Whether no transaction is open from the client's point of view. */
  get #isBetweenTransactions(): boolean {
    const { name } = resumed(this.#context.phase)
    return this.#context.isIdle && name !== 'begun' && name !== 'replaying' && name !== 'committed'
  }

  /** A cancel request that came too late must not hit the client's next statement. */
  #expireCancel(): void {
    const context = this.#context
    if (context.pendingCancel !== undefined && !isClientWaiting(context)) context.endCancel()
  }

  /** Reports to the latency meter what the client is waiting for now. */
  #noteWait(): void {
    const { meter, exchange, phase, isBlocked, server } = this.#context
    if (meter === undefined) return
    if (!exchange.isAnswered && !exchange.isCopying)
      return meter.wait(this.#isWithheld && server.peer.reader.unread > 0 ? 'proxy' : 'database')
    // The client waits for the proxy if its message is blocked, its commit awaits replication, or a replay is being prepared.
    const isHeld =
      isBlocked || phase.name === 'committed' || (phase.name === 'aside' && phase.next.name === 'replaying')
    meter.wait(isHeld ? 'proxy' : 'nobody')
  }

  #listen(): void {
    const context = this.#context
    const { server } = context
    const onClose = (): void => {
      // The proxy's own running query fails too, and its caller can report a better error.
      if (server.isAsking) return
      const lost = `the connection to the database at ${server.address} was lost`
      // If the database's last message was an error, the client has the reason already. If the proxy was aborting the
      // transaction, `lastError` says whether that may have committed.
      const error = context.isAfterError ? undefined : new SqlError(SQLSTATE.connectionFailure, lost)
      this.end(abortedIn(context.phase)?.lastError(context.exchange) ?? error)
    }
    server.onNotification = (whole) => context.client.socket.write(whole)
    server.peer.listener = { onInput: () => this.#fromServer(), onDrain: () => this.#applyBackpressure(), onClose }
    this.#fromServer()
    if (server.peer.isClosed) onClose()
  }

  #moved(left: ServerConnection): void {
    const context = this.#context
    const { server, destinations } = context
    left.peer.listener = left.onNotification = undefined
    if (context.hasEnded) return server.close()
    context.noteMove(left)
    context.meter?.moved(destinations.link(server.address), context.tenancy.current, context.upstream.lastMove)
    context.reportParameters(left.parameters)
    this.#events.onMove(left.address, server.address)
    this.#listen()
  }

  #fromClient(): void {
    const context = this.#context
    const { reader } = context.client
    context.unblock()
    try {
      while (!context.hasEnded) {
        // `advance` passes on the rest of a message that has been forwarded in part, and reports whether the next one has
        // begun.
        const hasNext = reader.advance(context.toServer)
        if (this.#isEndDue && !reader.isInMessage) this.#forwardAnswers()
        if (!hasNext || !(this.#slice.isOver ? context.block() : takeRequest(context))) break
        this.#slice.count(Math.max(reader.size, context.watch.statement?.sql?.length ?? 0))
        context.longTexts.taken()
      }
    } catch (error) {
      this.end(error)
    }
    if (context.hasEnded) return
    this.#expireCancel()
    this.#noteWait()
    context.toServer.flush(context.server.peer.socket)
    this.#applyBackpressure()
  }

  #fromServer(): void {
    const context = this.#context
    if (context.hasEnded) return
    try {
      this.#readAnswers()
      if (context.hasEnded) return
      this.#forwardAnswers()
    } catch (error) {
      return this.end(error)
    }
    this.#expireCancel()
    if (context.stopReason !== undefined && this.#isBetweenTransactions) this.end(context.stopReason)
    else if (context.isBlocked && !isBusy(context.phase)) this.#fromClient()
    else this.#applyBackpressure()
  }

  #readAnswers(): void {
    const context = this.#context
    const { server, toClient } = context
    // The permit is the transaction's right to use its database, which rests on the read lease. Every buffered response arrived
    // before this check of the lease, so one check covers them all. While `aborting`, responses are read anyway, to be dropped.
    const isCovered = context.transaction.permit?.mayAnswer() !== false
    this.#isWithheld = !isCovered && context.phase.name !== 'aborting'
    // Responses to the proxy's own queries (`isAsking`, `hasBackgroundRequest`) are read elsewhere.
    const mayRead = (): boolean =>
      !server.isAsking && !server.hasBackgroundRequest && !this.#isWithheld && !context.hasEnded
    // The router withholds a result while it has yet to confirm that this database was the right one for the statement.
    const isConfirmed = (): boolean => {
      this.#isWithheld = !context.router.mayPass(server.peer.reader.type)
      return !this.#isWithheld
    }
    while (server.peer.reader.advance(toClient) && mayRead() && isConfirmed())
      if (!takeAnswer(context, isCovered)) break
    const { phase } = context
    // In `rerouting` and `refused`, the database has refused a write for a tenant that it does not serve, and the error is
    // held back. `reroute` replays the transaction at the owner, once all responses are in.
    if (phase.name === 'rerouting') {
      if (context.isAnswered()) reroute(context, phase.reroute)
      else context.toServer.flush(server.peer.socket)
    }
    // The error is normally held back until ReadyForQuery. The client has sent no Sync, so none would come: release the error.
    else if (phase.name === 'refused' && context.exchange.isInBatch) context.enter(PASSING)
  }

  /** Writes the buffered responses to the client, unless the phase holds them back, as while a commit waits for replication. */
  #forwardAnswers(): void {
    const context = this.#context
    const { toClient, meter } = context
    this.#isEndDue = context.exchange.isIdle && context.client.reader.isInMessage
    if (context.phase.name === 'passing' && context.transaction.hasSent && context.isQuiet) holdCommit(context)
    this.#noteWait()
    const { exchange, transaction } = context
    // A write to a global table raises a notice that is only for the proxy, and that makes the database send the first results
    // of a batch early. They wait for the rest, because a transaction whose client has a part of a response cannot be replayed.
    const isEarly =
      transaction.globalWrite.isFlushEarly && !exchange.isAnswered && !exchange.hasLaterStatement && !exchange.isInBatch
    if (!holdsResponsesBack(context.phase) && !isEarly && !toClient.isEmpty) {
      const bytes = toClient.take()
      context.recorder.received(bytes)
      context.client.socket.write(bytes)
    }
    // `finish` resets the transaction's state. A pipelining client may never be idle, so its meter is also closed when too many
    // transactions have piled up (`isOverdue`).
    if (!isBusy(context.phase) && context.phase.name !== 'replaying' && context.isIdle) finish(context)
    else if (meter?.isOverdue === true) meter.finish(context.tenancy.current)
  }

  /**
   * Applies backpressure. Each side is read only as fast as the other takes. A client that waits is read a little, to notice
   * when it leaves.
   */
  #applyBackpressure(): void {
    const { client, phase, isBlocked } = this.#context
    const { permit } = this.#context.transaction
    const { peer: server, isAsking } = this.#context.server
    // Responses that go to the proxy itself, or are dropped, cannot fill the client's socket, so they are always read.
    const isDropped = phase.name === 'aborting' && permit?.mayAnswer() === false
    const isFull = client.socket.writableNeedDrain || (this.#isWithheld && server.reader.unread > READ_AHEAD_BYTES)
    server.flow(isAsking || isDropped || !isFull)
    // In an aborted transaction the proxy itself responds, so the client's own socket is the one that can fill up.
    const taker = phase.name === 'aborted' ? client : server
    client.flow(!taker.socket.writableNeedDrain && !(isBlocked && client.reader.unread > READ_AHEAD_BYTES))
  }
}

/** Returns the error for a client whose session ends in this phase. */
function lastError(error: unknown, phase: string): SqlError {
  if (phase === 'ahead') return lostAhead()
  if (phase === 'committed') {
    const why = error instanceof SqlError ? error.message : 'the database did not answer'
    const hint = 'Connect again, and find out before you repeat it.'
    return new SqlError(SQLSTATE.outcomeUnknown, `the session has ended while its commit waited: ${why}`, hint)
  }
  if (error instanceof ConnectionLost)
    return new SqlError(SQLSTATE.connectionFailure, `the database did not answer: ${error.message}`, 'Connect again.')
  return error instanceof SqlError ? error : new SqlError(SQLSTATE.internal, 'the proxy has failed; see its log')
}

/** Replaces 08007 (the outcome is unknown) by a plain loss of the connection if no statement can have committed a change. */
function unlessHarmless({ transaction, exchange, destinations, server }: SessionContext, error: SqlError): SqlError {
  if (error.code !== SQLSTATE.outcomeUnknown) return error
  const analyze = (statement: Statement) => destinations.catalog.analyze(statement, server)?.analysis
  if (transaction.commitRisk.mayHaveCommitted(exchange.status !== IDLE, analyze)) return error
  return new SqlError(
    SQLSTATE.connectionFailure,
    `the session has lost the database at ${server.address}, and its transaction has changed nothing`,
    'Connect again, and run the transaction again.',
  )
}
