import { systemClock } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import { KEY_SETTING } from '../login/key-names.ts'
import type { SessionMeter } from '../meter/session-meter.ts'
import type { ServerConnection } from '../server-connection.ts'
import { CLIENT, FAILED, fatal, FLUSH, IDLE, message, ready, SERVER } from '../wire/messages.ts'
import { Outbox } from '../wire/outbox.ts'
import { READ_AHEAD_BYTES } from '../wire/peer.ts'
import type { Peer } from '../wire/peer.ts'
import { SqlError, SQLSTATE, violation } from '../wire/sql-error.ts'
import { AbortedTransaction, BEGIN_AND_FAIL, unlessRefused } from './aborted-transaction.ts'
import { awaitReaders, NOT_EVERYWHERE } from './await-readers.ts'
import { detailOf, Exchange } from './exchange.ts'
import { fenceRefusal } from './fence-words.ts'
import type { Refusal } from './fence-words.ts'
import { GlobalWrite } from './global-write.ts'
import type { Permit, PermitEvents } from './permit.ts'
import type { Ahead, Placement } from './placement.ts'
import { Prelude } from './prelude.ts'
import { DETOURS_MAX, relocationOf, undoAttempt } from './relocation.ts'
import type { Detour } from './relocation.ts'
import { failedReplay, isAftermath, plainBegin, Replay } from './replay.ts'
import { AHEAD_MAX, lostAhead, sendAhead } from './send-ahead.ts'
import { readTenant, stateQuestion } from './session-state.ts'
import { KEY_HINT, StatementWatch } from './statement-watch.ts'
import type { Meaning, Naming } from './statement-watch.ts'
import { namedTooLate, Tenancy } from './tenancy.ts'
import { needsUnnamed, Transcript } from './transcript.ts'
import type { Recording } from './transcript.ts'
import { Translation } from './translation.ts'
import { TypeOids } from './type-oids.ts'

const PARAMETER_BYTES_MAX = 1024 * 1024

/** For each type of message of a client: 1 if it needs the right database, 0 if any does. */
const NEEDS_OWNER = new Int8Array(256).fill(-1)
for (const name of ['bind', 'close', 'describe', 'execute', 'functionCall', 'parse', 'query'] as const)
  NEEDS_OWNER[CLIENT[name]] = 1
for (const name of ['copyData', 'copyDone', 'copyFail', 'flush', 'sync'] as const) NEEDS_OWNER[CLIENT[name]] = 0

export interface SessionEvents {
  readonly meter: SessionMeter | undefined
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
  readonly #meter: SessionMeter | undefined
  readonly #tenancy: Tenancy
  readonly #loginAddress: string
  readonly #exchange = new Exchange()
  readonly #watch = new StatementWatch(
    () => this.#destinations.keyNames,
    () => this.#server.parameters.get('standard_conforming_strings') === 'off',
  )
  readonly #transcript = new Transcript()
  readonly #toServer = new Outbox()
  readonly #toClient = new Outbox()
  readonly #ended = new AbortController()
  #server: ServerConnection
  readonly #prelude = new Prelude()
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
  /** A BEGIN that the proxy has answered, and not sent: the next statement may name the tenant. */
  #begun: Recording | undefined
  /** The answers of the transaction are kept back, to play it again there. */
  #detour: Detour | undefined
  #detours = 0
  #replay: Replay | undefined
  /** A message has gone to the database since the last transaction ended. */
  #hasSent = false
  readonly #globalWrite = new GlobalWrite()
  #translation: Translation | undefined
  /** Ends the session after its transaction. */
  #stop: SqlError | undefined

  constructor(client: Peer, destinations: Destinations, placement: Placement, events: SessionEvents) {
    this.#client = client
    this.#destinations = destinations
    this.#placement = placement
    this.#events = events
    this.#meter = events.meter
    this.#tenancy = new Tenancy(placement, destinations)
    this.#server = placement.server
    this.#loginAddress = placement.server.address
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
    if (this.#isBetweenTransactions) this.end(reason)
  }

  end(error?: unknown): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#meter?.close(this.#tenancy.current)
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

  /** As the client sees it. */
  get #isBetweenTransactions(): boolean {
    return this.#isIdle && (this.#begun ?? this.#replay) === undefined && !this.#globalWrite.isAwaited
  }

  #noteWait(): void {
    if (this.#meter === undefined) return
    const exchange = this.#exchange
    if (!exchange.isAnswered && !exchange.isCopying) return this.#meter.wait(this.#isWithheld ? 'proxy' : 'database')
    const isHeld = this.#isBlocked || this.#globalWrite.isAwaited || (this.#isSettling && this.#replay !== undefined)
    this.#meter.wait(isHeld ? 'proxy' : 'nobody')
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
    this.#noteWait()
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
    if (this.#isSettling || exchange.isFull || this.#detour !== undefined || this.#replay?.isWaiting === true)
      return this.#block()
    const meaning = this.#watch.read(reader)
    if (meaning === 'incomplete') return false
    if (this.#aborted !== undefined) return this.#answerAborted(this.#aborted)
    if (this.#permit?.maySend() === false && !this.#isRollback()) {
      this.#placement.prepare(this.#ended.signal)
      return this.#block()
    }
    if (this.#begun !== undefined) return this.#sendBegun(this.#begun, meaning)
    const begun = this.#mayNameTenant ? plainBegin(reader) : undefined
    // Its transaction may have to go elsewhere, so it must not share the database with the one before.
    if (begun !== undefined && !exchange.isAnswered) return this.#block()
    if (begun !== undefined && this.#tenancy.namesTransactions && this.#isIdle) return this.#keepBegin(begun)
    if (typeof meaning === 'object' && !(meaning.isLocal ? this.#nameTenant(meaning) : this.#setTenant(meaning)))
      return this.#block()
    if ((!exchange.isInBatch || this.#permit === undefined) && (NEEDS_OWNER[type] === 1 || !this.#prelude.isEmpty)) {
      if (meaning === 'prelude' && this.#prelude.hasRoom) return this.#postpone()
      if (!this.#mayBegin(meaning === 'none')) return this.#block()
      this.#permit ??= this.#placement.permit(this.#permitEvents)
      if (exchange.isIdle && this.#replay === undefined) this.#begin()
    }
    // Also inside a batch: an error can show that the last one has not ended.
    if (!this.#prelude.isEmpty) this.#sendPrelude()
    if (typeof meaning === 'object' && !meaning.isLocal) this.#tenancy.change ??= 'set'
    else if (meaning === 'reset') this.#tenancy.reset()
    if (this.#translation !== undefined) return this.#translate(this.#translation)
    this.#pass(this.#toServer)
    return true
  }

  /** A transaction begins with the prelude, or with the current message of the client. */
  #begin(): void {
    if (this.#prelude.isEmpty) this.#watch.lone.begin()
    this.#transcript.begin(this.#watch.unnamed)
    this.#detours = 0
  }

  /** @param out undefined: the database has the current message of the client already */
  #pass(out: Outbox | undefined): void {
    const { reader } = this.#client
    this.#watch.lone.sent(reader)
    this.#transcript.sending(reader)
    this.#replay?.sent(reader.type)
    this.#exchange.sent(reader.type)
    this.#hasSent = true
    this.#placement.stateRows = undefined
    reader.pass(out)
  }

  /** As `#pass`. False if the message has to wait. */
  #translate(translation: Translation): boolean {
    const { reader } = this.#client
    const query = this.#watch.typeQuery(reader)
    if (query === 'incomplete') return false
    if (query !== undefined && !this.#isAnswered()) return this.#block()
    const translated = translation.request(reader, query)
    if (translated === 'incomplete') return false
    if (translated !== undefined) this.#toServer.add(translated)
    this.#pass(translated === undefined ? this.#toServer : undefined)
    return true
  }

  /** If not, it asks for the answers. */
  #isAnswered(): boolean {
    if (!this.#exchange.isAnswered && this.#exchange.isInBatch) this.#toServer.add(FLUSH)
    return this.#exchange.isAnswered
  }

  /** Whether a transaction that begins now is likely to. */
  get #mayNameTenant(): boolean {
    if (!this.#tenancy.namesTransactions && this.#tenancy.key !== undefined) return false
    return (this.#stop ?? this.#replay) === undefined && !this.#exchange.isInBatch && this.#prelude.isEmpty
  }

  #keepBegin(begun: Recording): true {
    this.#begun = begun
    this.#client.reader.pass(undefined)
    this.#client.socket.write(Buffer.concat(begun.told))
    return true
  }

  #sendBegun(begun: Recording, meaning: Meaning): boolean {
    if (meaning === 'prelude' && this.#prelude.hasRoom) return this.#postpone()
    const key = typeof meaning === 'object' && meaning.isLocal ? this.#tenancy.keyOf(meaning) : undefined
    if (key !== undefined) this.#tenancy.name(key)
    this.#begun = undefined
    this.#detours = 0
    this.#watch.unnamed = undefined
    this.#play(begun, Replay.of(begun))
    return true
  }

  /** Takes the messages as if the client had only just sent them. */
  #play({ sent, told }: Recording, replay: Replay | undefined): void {
    this.#replay = replay
    this.#hasSent = false
    this.#transcript.begin(this.#watch.unnamed, told)
    this.#watch.lone.forget()
    this.#client.reader.unshift(Buffer.concat([...sent, ...this.#prelude.take()]))
  }

  /**
   * Rolls the transaction back, to play it again at the owner of `key`. All must be answered. False if that cannot be done.
   *
   * @param visitor the tenant of a transaction that goes to the home
   */
  #relocate(key: Key, visitor?: Key): boolean {
    const { unnamed } = this.#transcript
    const isPlain = this.#tenancy.change === undefined && !this.#client.reader.isInMessage
    const taken = isPlain ? this.#transcript.take((name) => this.#watch.lone.isAtomic(name)) : undefined
    const relocation = taken && relocationOf(taken, visitor)
    if (relocation === undefined) return false
    const { recording, replay } = relocation
    const server = this.#server
    const before = new Map(server.parameters)
    this.#toClient.clear()
    this.#permit?.end()
    this.#permit = this.#globalWrite.table = undefined
    this.#tenancy.divert(key)
    this.#meter?.replays()
    this.#watch.unnamed = needsUnnamed(recording.sent) ? unnamed : undefined
    this.#play(recording, replay)
    void this.#aside(async () => {
      await this.#step((signal) => undoAttempt(server, recording, this.#exchange.isSkipping, signal))
      this.#exchange.restart(IDLE)
      this.#tellParameters(before)
      // It may read its tenant there.
      const home = visitor === undefined ? undefined : this.#destinations.find(key)
      if (typeof home === 'object') await this.#step((signal) => awaitReaders(server, signal, { reader: home.leader }))
      await this.#settle()
    })
    return true
  }

  /** The answers of a replay differ from those that the client has. */
  #giveUp(replay: Replay, wasChecking: boolean): void {
    const why = 'the transaction had to go to another database, and got other answers there'
    this.#replay = undefined
    if (wasChecking && !replay.hasPrepared) this.#permit?.lose(why)
    else this.end(failedReplay(why, wasChecking))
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
    if (this.#replay?.isHeard === false) throw failedReplay(why, this.#replay.isChecking)
    const aborted = (this.#aborted = new AbortedTransaction(why))
    this.#replay = this.#detour = this.#globalWrite.table = undefined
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
    this.#tenancy.change &&= 'undone'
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

  /** For the session. False until it is known whether a transaction runs. */
  #setTenant(naming: Naming): boolean {
    const tenancy = this.#tenancy
    const key = tenancy.keyOf(naming)
    tenancy.setting = naming.setting
    if (key === undefined) tenancy.reset()
    if (key === undefined || key === tenancy.key) return true
    if (!this.#exchange.isRunningBatch && !this.#isAnswered()) return false
    if (!this.#exchange.isIdle)
      throw new SqlError(SQLSTATE.inTransaction, `${KEY_SETTING} cannot change inside a transaction`, KEY_HINT)
    tenancy.set(key)
    return true
  }

  /** For the transaction. False if the message has to wait. */
  #nameTenant(naming: Naming): boolean {
    const [tenancy, exchange, placement] = [this.#tenancy, this.#exchange, this.#placement]
    const key = tenancy.keyOf(naming)
    if (key === undefined || key === tenancy.named) return true
    const found = this.#destinations.find(key)
    const isHere = typeof found !== 'string' && found.clientAddress === this.#server.address
    if (!(isHere && tenancy.named === undefined && exchange.isRunningBatch) && !this.#isAnswered()) return false
    if (exchange.status === FAILED || exchange.isSkipping) return true
    if (tenancy.named !== undefined && !exchange.isIdle)
      throw new SqlError(SQLSTATE.inTransaction, 'a transaction cannot name a second tenant', KEY_HINT)
    tenancy.name(key)
    if (this.#permit === undefined) return true
    if (placement.isSettled || exchange.isIdle) {
      this.#permit.end()
      this.#permit = placement.isSettled ? placement.permit(this.#permitEvents) : undefined
      return true
    }
    if (!this.#isAnswered()) {
      tenancy.named = undefined
      return false
    }
    if (!isHere && (this.#transcript.hasWritten || this.#globalWrite.table !== undefined))
      throw namedTooLate(this.#globalWrite.table)
    if (!this.#relocate(key)) {
      if (!isHere) throw namedTooLate(undefined)
      this.#permit.lose('its tenant is not open')
    }
    return false
  }

  /** Whether a batch may go to the present database. If not, it starts what will let it go. @param keepsTenant by its first message */
  #mayBegin(keepsTenant: boolean): boolean {
    const tenancy = this.#tenancy
    const isReplayed = this.#replay?.hasMore === true
    // It may belong to the next transaction, which has another place.
    const mayBeNext = tenancy.isDiverted && this.#hasSent && !isReplayed && tenancy.key !== undefined
    const isTenantKnown = (tenancy.change === undefined || tenancy.change === 'set') && !mayBeNext
    const isStopped = this.#stop !== undefined && !isReplayed
    if (!isStopped && isTenantKnown && this.#placement.isSettled) return true
    if (!this.#exchange.isAnswered) return false
    if (this.#exchange.status !== IDLE) return true
    if (isStopped) throw this.#stop
    if (this.#isIdle) {
      const startMs = systemClock.nowMs()
      const isAlone = keepsTenant && this.#prelude.isEmpty && !this.#exchange.isInBatch && this.#replay === undefined
      const ahead = isAlone ? this.#sendAhead : undefined
      void this.#aside(() => this.#settle(ahead)).then(() => this.#events.onHeld(systemClock.nowMs() - startMs))
    }
    return false
  }

  #postpone(): boolean {
    this.#watch.lone.forget()
    return this.#prelude.add(this.#client.reader)
  }

  #sendPrelude(): void {
    for (const whole of this.#prelude.take()) {
      this.#exchange.sent(whole.readUInt8())
      this.#transcript.sent(whole)
      this.#toServer.add(whole[0] === CLIENT.parse ? (this.#translation?.oids.request(whole) ?? whole) : whole)
    }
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
    if (this.#translation?.changes(batch) === true) return false
    const onPassed = (): void => {
      this.#ended.signal.throwIfAborted()
      this.#permit = permit(this.#permitEvents)
      this.#begin()
      for (let left = batch.length; left > 0 && reader.advance(); left -= reader.size) this.#pass(undefined)
      this.#noteWait()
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
    this.#meter?.finish(this.#tenancy.current)
    if (this.#hasSent) this.#tenancy.endTransaction()
    this.#hasSent = false
    if (this.#tenancy.change === 'undone') void this.#aside(() => this.#readTenant())
    this.#tenancy.change = undefined
  }

  async #readTenant(): Promise<void> {
    const { setting } = this.#tenancy
    const tenant = await this.#step((signal) => readTenant(this.#server, setting, signal)).catch((error: unknown) => {
      throw new SqlError(SQLSTATE.connectionFailure, `the database did not tell the tenant: ${messageOf(error)}`)
    })
    this.#tenancy.set(tenant === '' ? undefined : this.#destinations.keyOf(tenant))
  }

  /** The application then reads its own write in every region. */
  #awaitReaders(): void {
    if (!this.#globalWrite.end()) return
    this.#permit?.end()
    this.#permit = undefined
    void this.#aside(async () => {
      const server = this.#server
      // Its way back then needs no further round trip.
      const more = this.#detours > 0 ? stateQuestion(this.#watch, this.#destinations.typeLists, server.address) : []
      const rows = await this.#step((signal) => awaitReaders(server, signal, { more }))
      if (rows === undefined) this.#toClient.add(NOT_EVERYWHERE)
      else if (more.length > 0) this.#placement.stateRows = rows
      this.#globalWrite.isAwaited = false
    })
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
    this.#meter?.moved(this.#destinations.link(this.#server.address), this.#tenancy.current)
    this.#tellParameters(left.parameters)
    const { typeLists } = this.#destinations
    const oids = TypeOids.between(typeLists.of(this.#loginAddress), typeLists.of(this.#server.address))
    this.#translation = oids && new Translation(oids)
    this.#events.onMove(left.address, this.#server.address)
    this.#listen()
  }

  #fromServer(): void {
    if (this.#hasEnded) return
    const server = this.#server
    const aborting = this.#aborted?.isRolledBack === false ? this.#aborted : undefined
    // All that is here has arrived before this look at the clock.
    const isCovered = this.#permit?.mayAnswer() !== false
    this.#isWithheld = !isCovered && aborting === undefined
    const mayRead = (): boolean => !server.isAsking && !this.#isWithheld && !this.#hasEnded
    try {
      while (server.peer.reader.advance(this.#toClient) && mayRead() && this.#answer(aborting, isCovered));
      if (this.#detour !== undefined && !this.#isSettling && this.#isAnswered()) this.#takeDetour(this.#detour)
    } catch (error) {
      return this.end(error)
    }
    if (this.#hasEnded) return
    if (this.#detour !== undefined) this.#toServer.flush(server.peer.socket)
    // Without a Sync on its way, the client waits for the error.
    this.#isRefused &&= !this.#exchange.isInBatch
    if (this.#globalWrite.table !== undefined && !this.#isSettling && this.#isIdle) this.#awaitReaders()
    this.#noteWait()
    if (!this.#isRefused && this.#detour === undefined && !this.#globalWrite.isAwaited && !this.#toClient.isEmpty) {
      const bytes = this.#toClient.take()
      this.#watch.lone.forget()
      this.#transcript.told(bytes)
      this.#client.socket.write(bytes)
    }
    if (!this.#isSettling && this.#isIdle && this.#replay === undefined) this.#finish()
    else if (this.#meter?.isOverdue === true) this.#meter.finish(this.#tenancy.current)
    if (this.#stop !== undefined && this.#isBetweenTransactions) this.end(this.#stop)
    else if (this.#isBlocked && !this.#isSettling) this.#fromClient()
    else this.#regulate()
  }

  /** Takes the current message of the database. False until enough of it is here. */
  #answer(aborting: AbortedTransaction | undefined, isCovered: boolean): boolean {
    const { reader } = this.#server.peer
    const { type } = reader
    const detail = detailOf(reader)
    const translated = this.#translation?.answer(reader)
    if (detail === undefined || translated === 'incomplete') return false
    if (type === SERVER.parameter) {
      const whole = reader.whole(PARAMETER_BYTES_MAX)
      if (whole === undefined) return false
      this.#server.noteParameter(whole)
    }
    const replay = this.#replay
    const wasChecking = replay?.isChecking === true
    const isTold = replay?.isHeard === false ? replay.hear(reader, translated) : false
    if (isTold === undefined) return false
    const isGlobalWrite = this.#globalWrite.heard(reader, detail)
    this.#hasError = type === SERVER.error
    if (this.#hasError || detail === 'ROLLBACK') this.#tenancy.change &&= 'undone'
    const passes = !isTold && !isGlobalWrite && aborting?.passes(type, detail, isCovered) !== false
    if (!passes || type === SERVER.notification) this.#watch.lone.forget()
    if (this.#detour !== undefined && !isAftermath(type, detail)) this.#detour = undefined
    const refusal = this.#hasError ? fenceRefusal(reader) : undefined
    if (refusal !== undefined) this.#refused(refusal, passes && aborting === undefined)
    this.#transcript.heard(type, detail, this.#detour !== undefined)
    if (isGlobalWrite || refusal?.isGlobal === true) this.#meter?.writesGlobalRows()
    if (passes && this.#detour === undefined && !this.#isRefused) this.#meter?.heard(type, detail)
    this.#exchange.received(type, detail)
    if (passes && translated !== undefined) this.#toClient.add(translated)
    reader.pass(passes && translated === undefined ? this.#toClient : undefined)
    if (replay?.differs === true && !replay.isChecking) this.#giveUp(replay, wasChecking)
    else if (replay?.isHeard === true && this.#hasSent) this.#replay = undefined
    if (type === SERVER.ready && this.#isRefused) this.#repeat()
    return true
  }

  /** A global write goes to the home. A session without a tenant goes to the owner of the tenant that it writes first. */
  #refused({ tenant, isGlobal }: Refusal, mayGoOn: boolean): void {
    const isFree = isGlobal || this.#tenancy.current === undefined
    const key = tenant !== undefined && isFree ? this.#destinations.keyOf(tenant) : undefined
    if (key === undefined || key === this.#placement.key) this.#placement.doubt()
    if (key === undefined || !mayGoOn || !this.#transcript.isKept || this.#detours >= DETOURS_MAX)
      this.#isRefused = true
    else this.#detour = { key, isGlobal }
  }

  #takeDetour({ key, isGlobal }: Detour): void {
    this.#detour = undefined
    this.#detours++
    this.#relocate(key, isGlobal ? this.#tenancy.current : undefined)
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
