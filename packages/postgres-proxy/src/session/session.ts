import { systemClock } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import { KEY_SETTING } from '../login/opening.ts'
import type { ServerConnection } from '../server-connection.ts'
import { CLIENT, FAILED, fatal, FLUSH, IDLE, message, ready, SERVER } from '../wire/messages.ts'
import { Outbox } from '../wire/outbox.ts'
import { READ_AHEAD_BYTES } from '../wire/peer.ts'
import type { Peer } from '../wire/peer.ts'
import { SqlError, SQLSTATE, violation } from '../wire/sql-error.ts'
import { AbortedTransaction, BEGIN_AND_FAIL, unlessRefused } from './aborted-transaction.ts'
import { detailOf, Exchange } from './exchange.ts'
import { isFenceRefusal } from './lone-statement.ts'
import type { Permit, PermitEvents } from './permit.ts'
import type { Ahead, Placement } from './placement.ts'
import { AHEAD_MAX, lostAhead, sendAhead } from './send-ahead.ts'
import { readTenant } from './session-state.ts'
import { KEY_HINT, StatementWatch } from './statement-watch.ts'

const PARAMETER_BYTES_MAX = 1024 * 1024
/** Limit for the messages that wait for a statement that may set the tenant, bytes. */
const PRELUDE_BYTES_MAX = 64 * 1024

/** For each type of message of a client: 1 if it needs the right database, 0 if any does. */
const NEEDS_OWNER = new Int8Array(256).fill(-1)
for (const name of ['bind', 'close', 'describe', 'execute', 'functionCall', 'parse', 'query'] as const)
  NEEDS_OWNER[CLIENT[name]] = 1
for (const name of ['copyData', 'copyDone', 'copyFail', 'flush', 'sync'] as const) NEEDS_OWNER[CLIENT[name]] = 0

export interface SessionEvents {
  /** A transaction had to wait, or a fence was read for it. */
  onHeld(ms: number): void
  onMove(from: string, to: string): void
  /** @param error undefined if the client or the database has ended it */
  onEnd(error: unknown): void
}

/** Passes messages between a client and the database of its tenant, while that database owns the tenant. */
export class Session {
  readonly #client: Peer
  readonly #destinations: Destinations
  readonly #placement: Placement
  readonly #events: SessionEvents
  readonly #loginKey: Key | undefined
  readonly #exchange = new Exchange()
  readonly #watch = new StatementWatch(() => this.#server.parameters.get('standard_conforming_strings') === 'off')
  readonly #toServer = new Outbox()
  readonly #toClient = new Outbox()
  readonly #ended = new AbortController()
  #server: ServerConnection
  #prelude: Buffer[] = []
  #preludeBytes = 0
  /** The next message of the client waits for answers, or for the placement. */
  #isBlocked = false
  /** The proxy itself works with the database. */
  #isSettling = false
  #hasEnded = false
  /** The last message of the database is an error. If it closes now, that is the reason. */
  #hasError = false
  /** The fence has refused the batch. Its answer is kept back until it is known whether the batch is repeated. */
  #isRefused = false
  /** From the first message of a transaction to its last answer. */
  #permit: Permit | undefined
  readonly #permitEvents: PermitEvents = {
    onResume: () => this.#fromServer(),
    onLoss: (why) => void this.#aside(() => this.#abort(why)),
  }
  /** The next answer waits for a read lease. */
  #isWithheld = false
  /** While a batch waits in the database for its fence. */
  #ahead: Promise<boolean> | undefined
  #aborted: AbortedTransaction | undefined
  /** What the running transaction has done to the tenant. `undone`: a rollback may have taken that back. */
  #tenantChange: 'set' | 'reset' | 'undone' | undefined
  /** Ends the session after its transaction. */
  #stop: SqlError | undefined

  constructor(client: Peer, destinations: Destinations, placement: Placement, events: SessionEvents) {
    this.#client = client
    this.#destinations = destinations
    this.#placement = placement
    this.#events = events
    this.#loginKey = placement.key
    this.#server = placement.server
  }

  /** Ends the login. @param cancelKey process id and secret for the client */
  start(cancelKey: Buffer): void {
    const parameters = [...this.#server.parameters].map((pair) => message(SERVER.parameter, ...pair))
    const rest = [message(SERVER.backendKey, cancelKey), ready(IDLE)]
    this.#client.socket.write(Buffer.concat([...parameters, ...rest]))
    this.#client.listener = {
      onInput: () => (this.#isBlocked ? this.#regulate() : this.#fromClient()),
      onDrain: () => this.#regulate(),
      onClose: () => this.end(),
    }
    this.#listen()
    if (this.#client.isClosed) this.end()
    else this.#fromClient()
  }

  /**
   * Follows the tenant without waiting for the next statement: nobody may go on listening, or hold a lock, at a former
   * owner.
   *
   * @returns the move, if one has begun
   */
  review(): Promise<void> | undefined {
    if (this.#hasEnded || this.#isSettling || !this.#isIdle || !this.#placement.isLeftBehind) return undefined
    return this.#aside(() => this.#settle())
  }

  /** See `Placement.prepare`. */
  prepare(): boolean {
    return !this.#isSettling && this.#placement.prepare(this.#ended.signal)
  }

  async cancel(signal: AbortSignal): Promise<void> {
    if (this.#ahead !== undefined) {
      await this.#server.cancel(signal)
      await this.#ahead?.catch(() => {})
    }
    if (!this.#exchange.isAnswered) return this.#server.cancel(signal)
    // An error alone would not do: a driver sends BEGIN and its first statement together, which would then run alone.
    if (this.#isBlocked) this.end(new SqlError(SQLSTATE.canceled, 'canceled while it waited for the tenant'))
  }

  /** Ends the session as soon as it is outside a transaction. */
  stop(reason: SqlError): void {
    this.#stop = reason
    if (this.#isIdle) this.end(reason)
  }

  end(error?: unknown): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#permit?.end()
    this.#ended.abort(new Error('the session has ended'))
    this.#toServer.flush(this.#server.peer.socket)
    this.#toClient.flush(this.#client.socket)
    const told =
      error instanceof SqlError ? error : new SqlError(SQLSTATE.internal, 'the proxy has failed; see its log')
    this.#client.end(
      error === undefined || this.#server.peer.reader.isInMessage ? undefined : fatal(this.#ahead ? lostAhead() : told),
    )
    this.#placement.close(this.#client.reader.isInMessage)
    this.#events.onEnd(error)
  }

  get #isIdle(): boolean {
    if (this.#ahead !== undefined) return false
    return this.#exchange.isIdle && !this.#client.reader.isInMessage && !this.#server.peer.reader.isInMessage
  }

  #listen(): void {
    const server = this.#server
    const onClose = (): void => {
      // Whoever asks learns of it, and knows better what to tell.
      if (server.isAsking) return
      if (this.#aborted !== undefined) return this.end(this.#aborted.lastError(this.#exchange))
      const lost = `the connection to the database at ${server.address} was lost`
      this.end(this.#hasError ? undefined : new SqlError(SQLSTATE.connectionFailure, lost))
    }
    server.onNotification = (whole) => this.#client.socket.write(whole)
    server.peer.listener = { onInput: () => this.#fromServer(), onDrain: () => this.#regulate(), onClose }
    this.#fromServer()
    if (server.peer.isClosed) onClose()
  }

  #fromClient(): void {
    const { reader } = this.#client
    this.#isBlocked = false
    try {
      while (!this.#hasEnded && reader.advance(this.#toServer) && this.#admit());
    } catch (error) {
      this.end(error)
    }
    if (this.#hasEnded) return
    this.#toServer.flush(this.#server.peer.socket)
    this.#regulate()
  }

  /** Takes the current message of the client. False if it has to wait. */
  #admit(): boolean {
    const { reader } = this.#client
    const { type } = reader
    const exchange = this.#exchange
    if (type === CLIENT.terminate) {
      this.end()
      return false
    }
    if (NEEDS_OWNER[type] === -1) throw violation(`a client may not send a message of type ${type}`)
    if (this.#isSettling || exchange.isFull) return this.#block()
    const meaning = this.#watch.read(reader)
    if (meaning === 'incomplete') return false
    if (this.#aborted !== undefined) return this.#answerAborted(this.#aborted)
    if (this.#permit?.maySend() === false && !this.#isRollback()) {
      this.#placement.prepare(this.#ended.signal)
      return this.#block()
    }
    if (typeof meaning === 'object' && !this.#setTenant(meaning.tenant)) return this.#block()
    if ((!exchange.isInBatch || this.#permit === undefined) && (NEEDS_OWNER[type] === 1 || this.#preludeBytes > 0)) {
      if (meaning === 'prelude' && this.#preludeBytes < PRELUDE_BYTES_MAX) return this.#postpone()
      if (!this.#mayBegin(meaning === 'none')) return this.#block()
      this.#permit ??= this.#placement.permit(this.#permitEvents)
      if (this.#preludeBytes === 0 && exchange.isIdle) this.#watch.lone.begin()
    }
    // Also inside a batch: an error can show that the last one has not ended.
    if (this.#preludeBytes > 0) this.#sendPrelude()
    if (typeof meaning === 'object') this.#tenantChange ??= 'set'
    else if (meaning === 'reset' && this.#placement.key !== this.#loginKey) {
      this.#placement.key = this.#loginKey
      if (this.#tenantChange !== 'undone') this.#tenantChange = 'reset'
    }
    this.#pass(this.#toServer)
    return true
  }

  /** @param out undefined: the database has the current message of the client already */
  #pass(out: Outbox | undefined): void {
    const { reader } = this.#client
    this.#watch.lone.sent(reader)
    this.#exchange.sent(reader.type)
    reader.pass(out)
  }

  /** Whether the current message is a plain ROLLBACK, which needs no owner. */
  #isRollback(): boolean {
    const { reader } = this.#client
    return reader.type === CLIENT.query && this.#watch.ending(reader) === 'rollback'
  }

  /** As `#admit`, for a client that has not yet ended a transaction that the proxy has rolled back. */
  #answerAborted(aborted: AbortedTransaction): boolean {
    const { reader } = this.#client
    const ending = this.#watch.ending(reader)
    if (ending === 'incomplete') return false
    const close = reader.type === CLIENT.close ? reader.peek(reader.size) : undefined
    if (aborted.isListening && close !== undefined) {
      reader.pass(undefined)
      this.#toClient.add(message(SERVER.closeComplete))
      void this.#aside(() => this.#step((signal) => this.#server.ask([close], signal)))
      return true
    }
    if (aborted.isListening && ending?.startsWith('rollback') === true && !this.#isRollback()) {
      void this.#aside(() => this.#abortAtOwner())
      return this.#block()
    }
    for (const whole of aborted.answer(reader.type, ending)) this.#toClient.add(whole)
    reader.pass(undefined)
    this.#toClient.flush(this.#client.socket)
    if (aborted.isOver) this.#aborted = undefined
    return true
  }

  async #abort(why: string): Promise<void> {
    const aborted = (this.#aborted = new AbortedTransaction(why))
    const server = this.#server
    const before = new Map(server.parameters)
    this.#sendPrelude()
    this.#toServer.flush(server.peer.socket)
    this.#fromServer()
    const isWriting = (): boolean => this.#client.reader.isInMessage
    const owed = await this.#step((signal) => aborted.rollBack(server, this.#exchange, isWriting, signal))
    this.#permit = undefined
    this.#isRefused = false
    this.#tellParameters(before)
    for (const whole of owed) this.#toClient.add(whole)
    this.#tenantChange &&= 'undone'
    if (aborted.isOver) this.#aborted = undefined
  }

  /** Lets the owner end the aborted transaction: what comes with this ROLLBACK needs a database. */
  async #abortAtOwner(): Promise<void> {
    await this.#settle()
    await this.#step((signal) => this.#server.ask(BEGIN_AND_FAIL, signal)).catch(unlessRefused)
    this.#ended.signal.throwIfAborted()
    this.#exchange.restart(FAILED)
    this.#aborted = undefined
    this.#permit = this.#placement.permit(this.#permitEvents)
  }

  /** False until it is known whether a transaction runs. */
  #setTenant(tenant: string): boolean {
    const key = this.#destinations.keyOf(tenant)
    if (key === this.#placement.key) return true
    if (!this.#exchange.isRunningBatch && !this.#exchange.isAnswered) {
      if (this.#exchange.isInBatch) this.#toServer.add(FLUSH)
      return false
    }
    if (!this.#exchange.isIdle)
      throw new SqlError(SQLSTATE.inTransaction, `${KEY_SETTING} cannot change inside a transaction`, KEY_HINT)
    this.#placement.key = key
    return true
  }

  /** Whether a batch may go to the present database. If not, it starts what will let it go. @param keepsTenant by its first message */
  #mayBegin(keepsTenant: boolean): boolean {
    const isTenantKnown = this.#tenantChange === undefined || this.#tenantChange === 'set'
    if (this.#stop === undefined && isTenantKnown && this.#placement.isSettled) return true
    if (!this.#exchange.isAnswered) return false
    if (this.#exchange.status !== IDLE) return true
    if (this.#stop !== undefined) throw this.#stop
    if (this.#isIdle) {
      const startMs = systemClock.nowMs()
      const ahead = keepsTenant && this.#preludeBytes === 0 && !this.#exchange.isInBatch ? this.#sendAhead : undefined
      void this.#aside(() => this.#settle(ahead)).then(() => this.#events.onHeld(systemClock.nowMs() - startMs))
    }
    return false
  }

  #postpone(): boolean {
    this.#watch.lone.forget()
    const { reader } = this.#client
    const whole = reader.peek(reader.size)
    if (whole === undefined) return false
    reader.take(whole.length)
    this.#prelude.push(Buffer.from(whole))
    this.#preludeBytes += whole.length
    return true
  }

  #sendPrelude(): void {
    for (const whole of this.#prelude) {
      this.#exchange.sent(whole.readUInt8())
      this.#toServer.add(whole)
    }
    this.#prelude = []
    this.#preludeBytes = 0
  }

  #block(): false {
    this.#isBlocked = true
    return false
  }

  /** The client waits meanwhile. A failure ends the session. */
  async #aside(work: () => Promise<unknown>): Promise<void> {
    this.#isSettling = true
    this.#toServer.flush(this.#server.peer.socket)
    try {
      await work()
    } catch (error) {
      this.end(this.#aborted?.lastError(this.#exchange) ?? error)
    }
    this.#isSettling = false
    this.#isBlocked = true
    this.#fromServer()
  }

  #step<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.#placement.steps(this.#ended.signal)(call)
  }

  #settle(ahead?: Ahead): Promise<void> {
    return this.#placement.settle(this.#watch, () => this.#moved(), this.#ended.signal, ahead)
  }

  readonly #sendAhead: Ahead = async (wait, permit) => {
    const [{ reader }, destinations] = [this.#client, this.#destinations]
    const batch = this.#watch.lone.waiting(reader)
    if (batch === undefined || this.#hasEnded || destinations.ahead >= AHEAD_MAX) return false
    const onPassed = (): void => {
      this.#ended.signal.throwIfAborted()
      this.#permit = permit(this.#permitEvents)
      this.#watch.lone.begin()
      for (let left = batch.length; left > 0 && reader.advance(); left -= reader.size) this.#pass(undefined)
    }
    destinations.ahead++
    this.#ahead = this.#step((signal) => sendAhead(this.#server, wait, batch, onPassed, signal))
    try {
      return await this.#ahead
    } catch (error) {
      this.end(lostAhead())
      throw error
    } finally {
      this.#ahead = undefined
      destinations.ahead--
    }
  }

  /** No transaction runs any more. */
  #finish(): void {
    this.#permit?.end()
    this.#permit = undefined
    if (this.#tenantChange === 'undone') void this.#aside(() => this.#readTenant())
    this.#tenantChange = undefined
  }

  async #readTenant(): Promise<void> {
    const tenant = await this.#step((signal) => readTenant(this.#server, signal)).catch((error: unknown) => {
      throw new SqlError(SQLSTATE.connectionFailure, `the database did not tell the tenant: ${messageOf(error)}`)
    })
    this.#placement.key = tenant === '' ? this.#loginKey : this.#destinations.keyOf(tenant)
  }

  #tellParameters(told: ReadonlyMap<string, string>): void {
    for (const [name, value] of this.#server.parameters)
      if (told.get(name) !== value) this.#toClient.add(message(SERVER.parameter, name, value))
  }

  #moved(): void {
    const left = this.#server
    left.peer.listener = left.onNotification = undefined
    this.#server = this.#placement.server
    if (this.#hasEnded) return this.#server.close()
    this.#tellParameters(left.parameters)
    this.#events.onMove(left.address, this.#server.address)
    this.#listen()
  }

  #fromServer(): void {
    if (this.#hasEnded) return
    const server = this.#server
    const { reader } = server.peer
    const aborting = this.#aborted?.isRolledBack === false ? this.#aborted : undefined
    // All that is here has arrived before this look at the clock.
    const isCovered = this.#permit?.mayAnswer() !== false
    this.#isWithheld = !isCovered && aborting === undefined
    try {
      while (reader.advance(this.#toClient) && !server.isAsking && !this.#isWithheld) {
        const { type } = reader
        const detail = detailOf(reader)
        if (detail === undefined) break
        if (type === SERVER.parameter) {
          const whole = reader.whole(PARAMETER_BYTES_MAX)
          if (whole === undefined) break
          server.noteParameter(whole)
        }
        this.#hasError = type === SERVER.error
        if (this.#hasError || detail === 'ROLLBACK') this.#tenantChange &&= 'undone'
        const passes = aborting?.passes(type, detail, isCovered) !== false
        if (!passes) this.#watch.lone.forget()
        if (this.#hasError && isFenceRefusal(reader)) {
          this.#isRefused = true
          this.#placement.doubt()
        } else if (type === SERVER.notification) this.#watch.lone.forget()
        this.#exchange.received(type, detail)
        reader.pass(passes ? this.#toClient : undefined)
        if (type === SERVER.ready && this.#isRefused) this.#repeat()
      }
    } catch (error) {
      return this.end(error)
    }
    // Without a Sync on its way, the client waits for the error.
    this.#isRefused &&= !this.#exchange.isInBatch
    if (!this.#isRefused && !this.#toClient.isEmpty) {
      this.#watch.lone.forget()
      this.#toClient.flush(this.#client.socket)
    }
    if (!this.#isSettling && this.#isIdle) this.#finish()
    if (this.#stop !== undefined && this.#isIdle) this.end(this.#stop)
    else if (this.#isBlocked && !this.#isSettling) this.#fromClient()
    else this.#regulate()
  }

  /** Takes a refused statement as if the client had only just sent it. */
  #repeat(): void {
    const { reader } = this.#client
    this.#isRefused = false
    const batch = this.#isIdle && reader.unread === 0 ? this.#watch.lone.take() : undefined
    if (batch === undefined) return
    this.#toClient.clear()
    reader.push(batch)
    this.#isBlocked = true
  }

  /** Each side is read only as fast as the other takes. A client that waits is read a little, to notice when it leaves. */
  #regulate(): void {
    const client = this.#client
    const { peer: server, isAsking } = this.#server
    const isDropped = this.#aborted !== undefined && this.#permit?.mayAnswer() === false
    const isFull = client.socket.writableNeedDrain || (this.#isWithheld && server.reader.unread > READ_AHEAD_BYTES)
    server.flow(isAsking || isDropped || !isFull)
    const taker = this.#aborted?.isRolledBack === true ? client : server
    client.flow(!taker.socket.writableNeedDrain && !(this.#isBlocked && client.reader.unread > READ_AHEAD_BYTES))
  }
}
