import { unlessAborted } from '@meridian/loop'
import type { Destinations } from '../destinations.ts'
import type { SessionMeter } from '../meter/session-meter.ts'
import { isCatalogFresh } from '../reads/catalog.ts'
import { TimeSlice } from '../scan/time-slice.ts'
import type { ServerConnection } from '../server-connection.ts'
import { fatal, IDLE, message, ready, SERVER } from '../wire/messages.ts'
import { READ_AHEAD_BYTES } from '../wire/peer.ts'
import type { Peer } from '../wire/peer.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { abort } from './abort.ts'
import { takeAnswer } from './answers.ts'
import { cancel, isClientWaiting } from './cancel.ts'
import { finish, holdCommit } from './commit.ts'
import { leaveFormerHome } from './former-home.ts'
import { Line } from './line.ts'
import { abortedIn, isBusy, keepsAnswers, PASSING, resumed } from './phase.ts'
import { takeDetour } from './relocation.ts'
import { takeRequest } from './requests.ts'
import { lostAhead } from './send-ahead.ts'
import { Translation } from './translation.ts'
import { TypeOids } from './type-oids.ts'
import type { Upstream } from './upstream.ts'

export interface SessionEvents {
  readonly meter: SessionMeter | undefined
  /** A transaction had to wait, or a fence was read for it. */
  onHeld(ms: number): void
  onMove(from: string, to: string): void
  /** @param error undefined if the client or the database has ended it */
  onEnd(error: unknown): void
}

/**
 * Passes messages between a client and the database of its tenant, while that database owns the tenant. This class moves the
 * bytes. `phase.ts` has the phases, and `requests.ts` and `answers.ts` decide about each message.
 */
export class Session {
  readonly #line: Line
  readonly #events: SessionEvents
  readonly #slice = new TimeSlice(() => this.#fromServer())
  #oids = TypeOids.NONE
  /** The next answer waits for a read lease. */
  #isWithheld = false
  /** A COPY has failed while data was passing. Nothing answers that data, so its end must finish the transaction. */
  #isEndDue = false

  constructor(client: Peer, destinations: Destinations, upstream: Upstream, events: SessionEvents) {
    this.#events = events
    this.#line = new Line(client, destinations, upstream, events.meter, {
      onResume: () => this.#fromServer(),
      onLoss: (why) => abort(this.#line, why),
      onMove: (left) => this.#moved(left),
      onHeld: (ms) => events.onHeld(ms),
      onEnd: (error) => this.end(error),
    })
  }

  /** Ends the login. @param cancelKey process id and secret for the client */
  start(cancelKey: Buffer): void {
    const line = this.#line
    const { client } = line
    const parameters = [...line.server.parameters].map((pair) => message(SERVER.parameter, ...pair))
    client.socket.write(Buffer.concat([...parameters, message(SERVER.backendKey, cancelKey), ready(IDLE)]))
    client.listener = {
      onInput: () => (line.isBlocked ? this.#regulate() : this.#fromClient()),
      onDrain: () => this.#regulate(),
      onClose: () => this.end(),
    }
    this.#listen()
    if (client.isClosed) this.end()
    else this.#fromClient()
  }

  /**
   * Follows the tenant without waiting for the next statement: nobody may go on listening, or hold a lock, at a former
   * owner.
   *
   * @returns the move, if one has begun
   */
  review(): Promise<void> | undefined {
    const line = this.#line
    if (line.hasEnded) return undefined
    isCatalogFresh(line)
    if (isBusy(line.phase) || !line.isIdle || !line.upstream.isLeftBehind) return leaveFormerHome(line)
    return line.aside(async () => {
      await line.settle()
      // A ReadyForQuery starts the idle timeouts there.
      if (line.client.reader.unread === 0 && !line.exchange.isInBatch)
        await line.step((signal) => line.server.ask([], signal))
    })
  }

  /** See `Upstream.prepare`. */
  prepare(): boolean {
    const { phase, upstream, ended } = this.#line
    return !isBusy(phase) && upstream.prepare(ended.signal)
  }

  /** Carries out a cancel request of the client. It stays in force if `signal` aborts. */
  cancel(signal: AbortSignal): Promise<void> {
    return unlessAborted(cancel(this.#line), signal)
  }

  /** Ends the session as soon as it is outside a transaction. */
  stop(reason: SqlError): void {
    this.#line.stop = reason
    if (this.#isBetweenTransactions) this.end(reason)
  }

  end(error?: unknown): void {
    const line = this.#line
    const { client, server, phase } = line
    if (line.hasEnded) return
    line.enter({ name: 'ended' })
    line.meter?.close(line.tenancy.current)
    line.permit?.end()
    line.ended.abort(new Error('the session has ended'))
    line.toServer.flush(server.peer.socket)
    // A commit is not acknowledged before its wait is over.
    if (phase.name !== 'committed' || error === undefined) line.toClient.flush(client.socket)
    const isSilent = error === undefined || server.peer.reader.isInMessage
    client.end(isSilent ? undefined : fatal(lastError(error, phase.name)))
    line.upstream.close(client.reader.isInMessage)
    this.#events.onEnd(error)
  }

  /** As the client sees it. */
  get #isBetweenTransactions(): boolean {
    const { name } = resumed(this.#line.phase)
    return this.#line.isIdle && name !== 'begun' && name !== 'replaying' && name !== 'committed'
  }

  /** A cancel request that came too late must not hit the client's next statement. */
  #expireCancel(): void {
    const line = this.#line
    if (line.pendingCancel !== undefined && !isClientWaiting(line)) line.pendingCancel = undefined
  }

  #noteWait(): void {
    const { meter, exchange, phase, isBlocked, server } = this.#line
    if (meter === undefined) return
    if (!exchange.isAnswered && !exchange.isCopying)
      return meter.wait(this.#isWithheld && server.peer.reader.unread > 0 ? 'proxy' : 'database')
    const isHeld =
      isBlocked || phase.name === 'committed' || (phase.name === 'aside' && phase.next.name === 'replaying')
    meter.wait(isHeld ? 'proxy' : 'nobody')
  }

  #listen(): void {
    const line = this.#line
    const { server } = line
    const onClose = (): void => {
      // Whoever asks learns of it, and knows better what to tell.
      if (server.isAsking) return
      const lost = `the connection to the database at ${server.address} was lost`
      const error = line.hasError ? undefined : new SqlError(SQLSTATE.connectionFailure, lost)
      this.end(abortedIn(line.phase)?.lastError(line.exchange) ?? error)
    }
    server.onNotification = (whole) => line.client.socket.write(whole)
    server.peer.listener = { onInput: () => this.#fromServer(), onDrain: () => this.#regulate(), onClose }
    this.#fromServer()
    if (server.peer.isClosed) onClose()
  }

  #moved(left: ServerConnection): void {
    const line = this.#line
    const { server, destinations } = line
    left.peer.listener = left.onNotification = undefined
    if (line.hasEnded) return server.close()
    line.hasMoved = true
    line.meter?.moved(destinations.link(server.address), line.tenancy.current)
    line.tellParameters(left.parameters)
    const { typeLists } = destinations
    this.#oids = this.#oids.next(typeLists.of(left.address), typeLists.of(server.address))
    line.translation = this.#oids.changesNothing ? undefined : new Translation(this.#oids)
    this.#events.onMove(left.address, server.address)
    this.#listen()
  }

  #fromClient(): void {
    const line = this.#line
    const { reader } = line.client
    line.isBlocked = false
    try {
      while (!line.hasEnded) {
        const hasNext = reader.advance(line.toServer)
        if (this.#isEndDue && !reader.isInMessage) this.#tellAnswers()
        if (!hasNext || !(this.#slice.isOver ? line.block() : takeRequest(line))) break
        this.#slice.count(Math.max(reader.size, line.watch.statement?.sql?.length ?? 0))
        line.longTexts.taken()
      }
    } catch (error) {
      this.end(error)
    }
    if (line.hasEnded) return
    this.#expireCancel()
    this.#noteWait()
    line.toServer.flush(line.server.peer.socket)
    this.#regulate()
  }

  #fromServer(): void {
    const line = this.#line
    if (line.hasEnded) return
    try {
      this.#readAnswers()
      if (line.hasEnded) return
      this.#tellAnswers()
    } catch (error) {
      return this.end(error)
    }
    this.#expireCancel()
    if (line.stop !== undefined && this.#isBetweenTransactions) this.end(line.stop)
    else if (line.isBlocked && !isBusy(line.phase)) this.#fromClient()
    else this.#regulate()
  }

  #readAnswers(): void {
    const line = this.#line
    const { server, toClient } = line
    // All that is here has arrived before this look at the clock.
    const isCovered = line.permit?.mayAnswer() !== false
    this.#isWithheld = !isCovered && line.phase.name !== 'aborting'
    const mayRead = (): boolean => !server.isAsking && !server.isTelling && !this.#isWithheld && !line.hasEnded
    while (server.peer.reader.advance(toClient) && mayRead() && takeAnswer(line, isCovered));
    const { phase } = line
    if (phase.name === 'detouring') {
      if (line.isAnswered()) takeDetour(line, phase.detour)
      else line.toServer.flush(server.peer.socket)
    }
    // Without a Sync on its way, the client waits for the error.
    else if (phase.name === 'refused' && line.exchange.isInBatch) line.enter(PASSING)
  }

  #tellAnswers(): void {
    const line = this.#line
    const { toClient, meter } = line
    this.#isEndDue = line.exchange.isIdle && line.client.reader.isInMessage
    if (line.phase.name === 'passing' && line.hasSent && line.isQuiet) holdCommit(line)
    this.#noteWait()
    if (!keepsAnswers(line.phase) && !toClient.isEmpty) {
      const bytes = toClient.take()
      line.recorder.told(bytes)
      line.client.socket.write(bytes)
    }
    if (!isBusy(line.phase) && line.phase.name !== 'replaying' && line.isIdle) finish(line)
    else if (meter?.isOverdue === true) meter.finish(line.tenancy.current)
  }

  /** Each side is read only as fast as the other takes. A client that waits is read a little, to notice when it leaves. */
  #regulate(): void {
    const { client, phase, permit, isBlocked } = this.#line
    const { peer: server, isAsking } = this.#line.server
    const isDropped = phase.name === 'aborting' && permit?.mayAnswer() === false
    const isFull = client.socket.writableNeedDrain || (this.#isWithheld && server.reader.unread > READ_AHEAD_BYTES)
    server.flow(isAsking || isDropped || !isFull)
    const taker = phase.name === 'aborted' ? client : server
    client.flow(!taker.socket.writableNeedDrain && !(isBlocked && client.reader.unread > READ_AHEAD_BYTES))
  }
}

/** What the client is told when its session ends in that phase. */
function lastError(error: unknown, phase: string): SqlError {
  if (phase === 'ahead') return lostAhead()
  if (phase === 'committed') {
    const why = error instanceof SqlError ? error.message : 'the database did not answer'
    const hint = 'Connect again, and find out before you repeat it.'
    return new SqlError(SQLSTATE.outcomeUnknown, `the session has ended while its commit waited: ${why}`, hint)
  }
  return error instanceof SqlError ? error : new SqlError(SQLSTATE.internal, 'the proxy has failed; see its log')
}
