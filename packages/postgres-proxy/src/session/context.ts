// The shared state of one client session in the proxy. `session.ts` creates it, and passes it to the handlers of the client's
// messages (`requests.ts`) and of the database's responses (`answers.ts`).
//
// A session uses one database at a time. It moves, by connecting to another and restoring its settings there, when that other
// database owns its tenant. A key is an encoded tenant. The home is the database that owns the global tables, which belong to
// no tenant. A batch is what a client sends up to a Sync, or one Query.

import type { Key } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import { SessionLocks } from '../locks/session-locks.ts'
import type { SessionMeter } from '../meter/session-meter.ts'
import { Translation } from '../oids/translation.ts'
import { TypeOids } from '../oids/type-oids.ts'
import type { RoutedSession } from '../routing/routed-session.ts'
import { SessionRouter } from '../routing/session-router.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import { StatementWatch } from '../sql/statement-watch.ts'
import { CLIENT, FAILED, FLUSH, message, SERVER } from '../wire/messages.ts'
import { Outbox } from '../wire/outbox.ts'
import type { Peer } from '../wire/peer.ts'
import type { SqlError } from '../wire/sql-error.ts'
import { isHomeCurrent } from './await-readers.ts'
import type { PendingCancel } from './cancel.ts'
import { EarlyReceipt } from './early-receipt.ts'
import { Exchange } from './exchange.ts'
import { checkRequest } from './known-state.ts'
import { LongTexts } from './long-texts.ts'
import { forgetMissing } from './missing-statements.ts'
import type { PermitEvents } from './permit.ts'
import { abortedIn, PASSING, transition } from './phase.ts'
import type { Phase, Resumed } from './phase.ts'
import { Prelude } from './prelude.ts'
import { Refusals } from './refusals.ts'
import { Recorder } from './replay/recording.ts'
import { acceptsSetting, Replay } from './replay/replay.ts'
import type { ReplayStatistics } from './replay/statistics.ts'
import { Tenancy } from './tenancy.ts'
import { Transaction } from './transaction.ts'
import type { Ahead, Upstream } from './upstream.ts'

/** The callbacks through which the message handlers reach the `Session` that owns the sockets. */
export interface ContextEvents extends PermitEvents {
  /** Called when the transaction may no longer use its database, and must be rolled back. */
  onLoss(why: string | SqlError): void
  /** Called when the session has changed its database. `left` is the former connection. */
  onMove(left: ServerConnection): void
  /** Reports how long a statement has waited in the proxy. */
  onHeld(ms: number): void
  /** Reports why a statement is sent to another database. */
  onRoute(reason: string): void
  /** @param error undefined if the client has ended the session */
  onEnd(error?: unknown): void
}

/**
 * The state of a session, and the steps that several handlers take. Its phase (`phase.ts`) says what happens to the next
 * message: it passes, is replayed, or waits for the proxy. State that lasts for one transaction is in `transaction`.
 */
export class SessionContext implements RoutedSession {
  readonly client: Peer
  /** What all sessions share: which database owns each tenant, the polls of those databases, and the schema. */
  readonly destinations: Destinations
  /** The connection to the present database, and the means to move the session to another. */
  readonly upstream: Upstream
  /** Measures where the time of the session's transactions goes. */
  readonly meter: SessionMeter | undefined
  readonly events: ContextEvents
  /** The tenants of the session and of its transaction. */
  readonly tenancy: Tenancy
  /** Reads the client's messages for their SQL texts, and for the tenant that they name. */
  readonly watch: StatementWatch
  /** Shared by all sessions: which kinds of transactions get different responses whenever they are replayed. */
  readonly replayStatistics: ReplayStatistics
  /** Which messages the database has not answered yet, and its transaction status. */
  readonly exchange = new Exchange()
  /** Records the transaction for a replay, in which the proxy rolls it back and runs it again in another database. */
  readonly recorder = new Recorder()
  /** Messages that wait until a later one shows the tenant, such as a Parse before its Bind. */
  readonly prelude = new Prelude()
  /** Makes a statement that the proxy refuses fail in the database too, and swaps in the proxy's error. */
  readonly refusals = new Refusals()
  /** Decides which database can answer each statement correctly. */
  readonly router: SessionRouter = new SessionRouter(this)
  /** Runs the session's advisory lock calls on a second connection to the home. */
  readonly locks: SessionLocks = new SessionLocks(this)
  /** Has long SQL texts scanned by a worker thread. */
  readonly longTexts: LongTexts = new LongTexts(this)
  /** Asks for the LSN of a commit in another region, so that the response can wait until this region has applied it. */
  readonly receipt: EarlyReceipt = new EarlyReceipt(this)
  /** The buffers of outgoing messages, which `Session` writes to the sockets. */
  readonly toServer = new Outbox()
  readonly toClient = new Outbox()
  readonly ended = new AbortController()
  #phase: Phase = PASSING
  #transaction = new Transaction()
  /** Maps the OIDs of user-defined types that the client knows to those of the present database. */
  #oids = TypeOids.NONE
  #translation: Translation | undefined
  #isBlocked = false
  #hasMoved = false
  #stopReason: SqlError | undefined
  #isAfterError = false
  /** Interrupts a statement's wait for something that the router or the locks have asked for, such as replication. */
  #waiting: AbortController | undefined
  /** Interrupts the hold, which is the wait for the tenant's database. */
  #holding: AbortController | undefined
  #pendingCancel: PendingCancel | undefined
  /** Why the transaction lost its permit (its right to use the database) while the proxy was busy. */
  #loss: string | SqlError | undefined
  #preparing: string | undefined
  #homeUsedAt: string | undefined

  constructor(
    client: Peer,
    destinations: Destinations,
    upstream: Upstream,
    meter: SessionMeter | undefined,
    events: ContextEvents,
  ) {
    this.client = client
    this.destinations = destinations
    this.upstream = upstream
    this.meter = meter
    this.events = events
    this.replayStatistics = destinations.replayStatistics
    this.tenancy = new Tenancy(upstream, destinations)
    this.watch = new StatementWatch(
      () => destinations.keyNames,
      () => upstream.server.parameters.get('standard_conforming_strings') === 'off',
      destinations.catalog.forSessions,
      this.longTexts,
    )
  }

  get phase(): Phase {
    return this.#phase
  }

  enter(phase: Phase): void {
    this.#phase = transition(this.#phase, phase)
  }

  get isPassing(): boolean {
    return this.#phase.name === 'passing'
  }

  get isReplaying(): boolean {
    return this.#phase.name === 'replaying'
  }

  /**
   * Whether the database ignores statements after an error: until a ROLLBACK in a block, or until the next Sync (`isSkipping`).
   */
  get hasFailed(): boolean {
    return this.exchange.status === FAILED || this.exchange.isSkipping
  }

  get transaction(): Transaction {
    return this.#transaction
  }

  endTransaction(): void {
    this.#transaction = new Transaction()
  }

  /** Translates the OIDs of types. Undefined while the database has the OIDs that the client knows. */
  get translation(): Translation | undefined {
    return this.#translation
  }

  /** Whether the session has ever changed its database. */
  get hasMoved(): boolean {
    return this.#hasMoved
  }

  /** Notes that the session has left this connection for another database, whose types may have other OIDs. */
  noteMove(left: ServerConnection): void {
    const { typeLists } = this.destinations
    this.#hasMoved = true
    this.#oids = this.#oids.next(typeLists.of(left.address), typeLists.of(this.server.address))
    this.#translation = this.#oids.changesNothing ? undefined : new Translation(this.#oids)
  }

  /** The error with which the session ends as soon as its transaction is over. */
  get stopReason(): SqlError | undefined {
    return this.#stopReason
  }

  stopAfterTransaction(reason: SqlError): void {
    this.#stopReason = reason
  }

  /** Whether the database's last message was an error. If the connection closes now, the client already has the reason. */
  get isAfterError(): boolean {
    return this.#isAfterError
  }

  noteResponse(type: number): void {
    this.#isAfterError = type === SERVER.error
  }

  /** The client's cancel request, until it has taken effect. */
  get pendingCancel(): PendingCancel | undefined {
    return this.#pendingCancel
  }

  /**
   * Starts a cancel request. `hasSparedBegin` will be set if it lets a BEGIN pass, and fails the statement behind that instead.
   */
  requestCancel(): PendingCancel {
    return (this.#pendingCancel = { hasSparedBegin: false })
  }

  /** Forgets the cancel request, because it has taken effect or came too late. */
  endCancel(): void {
    this.#pendingCancel = undefined
  }

  beginWait(interruption: AbortController): void {
    this.#waiting = interruption
  }

  interruptWait(): void {
    this.#waiting?.abort()
  }

  endWait(): void {
    this.#waiting = undefined
  }

  beginHold(): void {
    this.#holding = new AbortController()
  }

  interruptHold(reason: SqlError): void {
    this.#holding?.abort(reason)
  }

  endHold(): void {
    this.#holding = undefined
  }

  /** Postpones the rollback of a transaction that has lost its permit until the work of {@link busy} is over. */
  deferLoss(why: string | SqlError): void {
    this.#loss = why
    this.interruptWait()
  }

  /**
   * Notes that the next response answers a Parse that the proxy has sent, to prepare this statement of the client again in the
   * present database. The client must not get that ParseComplete.
   */
  beginPreparing(name: string): void {
    this.#preparing = name
  }

  /** Returns and forgets the name that {@link beginPreparing} got. */
  endPreparing(): string | undefined {
    const name = this.#preparing
    this.#preparing = undefined
    return name
  }

  /**
   * The address of the home in which the session has used advisory locks or notifications. If the home moves away, a lock there
   * excludes nobody any more, so `former-home.ts` ends a session that still holds one, or listens.
   */
  get homeUsedAt(): string | undefined {
    return this.#homeUsedAt
  }

  noteHomeUse(): void {
    this.#homeUsedAt = this.server.address
  }

  forgetHomeUse(): void {
    this.#homeUsedAt = undefined
  }

  /** Waits until the owner of `key` has applied the present database's commits. Resolves to false if it is unknown or too slow. */
  isHomeCurrent(key: Key): Promise<boolean> {
    return isHomeCurrent(this, key, this.#holding?.signal)
  }

  /** Returns the present database's node name, and an LSN that covers the last commit. The row is empty after a failure. */
  askReceipt(): Promise<Row> {
    return this.receipt.take()
  }

  get server(): ServerConnection {
    return this.upstream.server
  }

  get hasEnded(): boolean {
    return this.#phase.name === 'ended'
  }

  /** Whether no transaction runs in the database, and no message is in flight. */
  get isIdle(): boolean {
    return this.exchange.isIdle && this.isQuiet
  }

  /** Whether no message is in flight in either direction. */
  get isQuiet(): boolean {
    // In this phase, a batch is waiting at the new owner of a moving tenant, and `exchange` does not count it yet.
    if (this.#phase.name === 'ahead') return false
    return this.exchange.isAnswered && !this.client.reader.isInMessage && !this.server.peer.reader.isInMessage
  }

  /** Whether the database has answered every message. If not, an open batch gets a Flush, so that the responses come. */
  isAnswered(): boolean {
    if (!this.exchange.isAnswered && this.exchange.isInBatch) this.toServer.add(FLUSH)
    return this.exchange.isAnswered
  }

  /** Whether a replay would have no results to compare, and so could not fail. No response may be outstanding. */
  isReplayCertain(): boolean {
    const recording = this.tenancy.change === undefined ? this.recorder.readShortened() : undefined
    return recording !== undefined && acceptsSetting(recording) && Replay.of(recording)?.isChecking === false
  }

  /** Makes the client's current message wait until something has changed. Returns false, for a handler to return. */
  block(): false {
    this.#isBlocked = true
    return false
  }

  unblock(): void {
    this.#isBlocked = false
  }

  /** Whether the client's current message waits for responses, or for the proxy. */
  get isBlocked(): boolean {
    return this.#isBlocked
  }

  /**
   * Starts recording a transaction. It begins with the prelude (messages held until the tenant is known), or the current
   * message. The recorder gets the Parse of the unnamed statement, because a driver may bind one that it has prepared earlier.
   */
  begin(): void {
    this.recorder.begin(this.watch.unnamed)
  }

  /**
   * Records and forwards the client's current message.
   *
   * @param out undefined if the caller sends it, or a replacement, by itself
   */
  pass(out: Outbox | undefined): void {
    const { reader } = this.client
    this.recorder.sending(reader)
    if (this.#phase.name === 'replaying') this.#phase.replay.sent(reader.type)
    // `known` is the proxy's copy of the session's settings and prepared statements. It is dropped if this message may change
    // them.
    if (this.upstream.known !== undefined) checkRequest(this, reader.start())
    this.receipt.noteRequest()
    this.exchange.sent(reader.type)
    this.#transaction.noteSent()
    // A cached result of the query for those settings and statements is outdated by any message.
    this.upstream.forgetState()
    reader.pass(out)
  }

  /** Records and forwards the messages that were buffered until the tenant is known. */
  sendPrelude(): void {
    for (const whole of this.prelude.take()) {
      checkRequest(this, whole)
      this.receipt.notePreparation(whole)
      this.exchange.sent(whole.readUInt8())
      this.recorder.sent(whole)
      // If the client closes or prepares a statement itself, the proxy need not prepare the old one in this database any more.
      forgetMissing(this, whole)
      if (this.#phase.name === 'replaying') this.#phase.replay.sent(whole.readUInt8())
      const translated = whole[0] === CLIENT.parse ? this.translation?.parse(whole) : undefined
      this.toServer.add(translated ?? whole)
    }
  }

  /** Sends the client a ParameterStatus for each parameter of the database that differs from `reported`. */
  reportParameters(reported: ReadonlyMap<string, string>): void {
    for (const [name, value] of this.server.parameters)
      if (reported.get(name) !== value) this.toClient.add(message(SERVER.parameter, name, value))
  }

  /** Runs one round trip to the database under a time limit. */
  step<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return this.upstream.steps(this.ended.signal)(call)
  }

  /**
   * Waits, and moves the session if necessary, until it is in the database that owns `upstream.key`. Every change of the
   * database goes through here.
   *
   * @param ahead while the tenant is moving, this may send the waiting batch to the new owner just before that accepts writes:
   *   see `replay/send-ahead.ts`
   */
  settle(ahead?: Ahead): Promise<void> {
    return this.upstream.settle(
      this.watch,
      (left) => this.events.onMove(left),
      this.ended.signal,
      ahead,
      this.#holding?.signal,
      this.prelude.describesUnnamed,
    )
  }

  /** Lets the client wait for `work`. Then the session goes on in the phase that `work` returns, or else in `next`. */
  aside(work: () => Promise<Resumed | void>, next: Resumed = this.#resumable()): Promise<void> {
    return this.busy({ name: 'aside', next }, async () => (await work()) ?? next)
  }

  /** Stays in a phase that takes no client messages until `work` returns the next phase. A failure ends the session. */
  async busy(phase: Phase, work: () => Promise<Resumed>): Promise<void> {
    try {
      this.enter(phase)
      this.toServer.flush(this.server.peer.socket)
      this.enter(await work())
    } catch (error) {
      // If the proxy was aborting the transaction, `lastError` tells the client whether it may have committed.
      this.events.onEnd(abortedIn(this.#phase)?.lastError(this.exchange) ?? error)
    }
    // A permit that was lost during the work is acted on now. `#isBlocked` makes the session offer the client's message again.
    const loss = this.#loss
    this.#isBlocked = true
    this.#loss = undefined
    if (loss !== undefined && this.#transaction.permit !== undefined && !this.hasEnded) this.events.onLoss(loss)
    else this.events.onResume()
  }

  /**
   * Returns the phase to go on in after work of the proxy. Three phases outlast such work: a BEGIN that the proxy has answered
   * and not sent yet (`begun`), a replay, and a failed transaction in which the proxy answers the client itself (`aborted`).
   */
  #resumable(): Resumed {
    const phase = this.#phase
    return phase.name === 'begun' || phase.name === 'replaying' || phase.name === 'aborted' ? phase : PASSING
  }
}
